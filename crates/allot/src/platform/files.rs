//! The layout, permissions and validation of the data directory.
//!
//! - `store/`: the object store.
//! - `pki/`: the platform's CA and service account key.
//! - `providers/`: the working directories of provider processes.
//! - `address`, `url`, `flags`: the last listen address, `--url`, and other flags of `allot up`.
//! - `etcd`: the marker of a replica on etcd, which has an empty `store/` and no `pki/`.
//! - `kubeconfig`: the admin kubeconfig, in embedded mode only.
//! - `server.lock`, `server.log`: the lock of a ready `allot up`, and its log if it runs in the background.
//! - `platform`: the identity of the external API server. In external mode, the store holds only logical clusters.
//! - `transfer`, `incoming/`, `migrated/`: the state of a restore or a migration.
//! - `moved`: where `allot bootstrap` has moved the landscape.

use std::fs;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use allotment_pki::{BACKDATE_SECS, CertificateAuthority, KeySource, PkiError, PrivateKey};
use allotment_store::Keyring;

use super::keys::{CA_KEY, SERVICE_ACCOUNT_KEY};
use super::transfer::MARKER_FILE;
use crate::exit::{Code, Failure};

const STORE: &str = "store";
/// The store's format marker, which is the first file that it writes.
const STORE_FORMAT: &str = "FORMAT";
const PKI: &str = "pki";
const ADDRESS: &str = "address";
const PLATFORM: &str = "platform";
const MOVED: &str = "moved";
const PROVIDERS: &str = "providers";
/// A directory at the root of every new ext4 volume.
const LOST_AND_FOUND: &str = "lost+found";
/// The CA's lifetime: ten years, as in kubeadm.
pub(super) const CA_LIFETIME_SECS: i64 = 10 * 365 * 24 * 3600;

/// A data directory.
#[derive(Clone, Debug)]
pub(crate) struct DataDir {
    root: PathBuf,
    /// The keys that encrypt the store and the private keys.
    keyring: Option<Keyring>,
}

/// The platform's long-lived keys.
pub(crate) struct Identity {
    pub(crate) authority: CertificateAuthority,
    /// The key that signs service account tokens.
    pub(crate) service_account_key: PrivateKey,
}

impl Identity {
    /// Returns the CA's creation time, which is the only lasting record of when the data directory was created.
    pub(crate) fn created(&self) -> anyhow::Result<jiff::Timestamp> {
        Ok(jiff::Timestamp::from_second(self.authority.certificate().not_before() + BACKDATE_SECS)?)
    }
}

impl DataDir {
    /// Checks that the directory is missing, empty or an Allotment data directory. Does not modify it.
    pub(crate) fn inspect(root: &Path) -> Result<Self, Failure> {
        let dir = DataDir { root: root.to_owned(), keyring: None };
        let entries = match fs::read_dir(root) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(dir),
            Err(error) => return Err(unusable("read", root, &error)),
        };
        let mut first = None;
        for entry in entries {
            let name = entry.map_err(|error| unusable("read", root, &error))?.file_name();
            if name == MARKER_FILE || (name == STORE && dir.has_store()?) {
                return Ok(dir);
            }
            if name != LOST_AND_FOUND {
                first.get_or_insert(name);
            }
        }
        match first {
            None => Ok(dir),
            Some(found) => Err(Failure::new(
                Code::DataDirForeign,
                format!(
                    "{} is not an Allotment data directory: it contains {}; select another one with --data-dir",
                    root.display(),
                    found.to_string_lossy()
                ),
            )),
        }
    }

    /// Sets the keys for reading and writing the directory.
    pub(crate) fn with_keyring(self, keyring: Option<Keyring>) -> Self {
        DataDir { keyring, ..self }
    }

    pub(crate) fn keyring(&self) -> Option<&Keyring> {
        self.keyring.as_ref()
    }

    pub(super) fn has_initialized_store(&self) -> bool {
        self.store().join(STORE_FORMAT).exists()
    }

    /// Returns whether the directory holds a platform's objects or keys.
    pub(super) fn has_platform(&self) -> bool {
        self.has_initialized_store() || self.pki().exists()
    }

    pub(super) fn pki(&self) -> PathBuf {
        self.root.join(PKI)
    }

    /// Returns whether `store/` is empty or has a format marker.
    fn has_store(&self) -> Result<bool, Failure> {
        let store = self.store();
        if !store.is_dir() {
            return Ok(false);
        }
        let mut entries = fs::read_dir(&store).map_err(|error| unusable("read", &store, &error))?;
        Ok(entries.next().is_none() || store.join(STORE_FORMAT).exists())
    }

    /// Returns whether the directory has no store yet.
    pub(crate) fn is_new(&self) -> bool {
        !self.store().exists()
    }

    /// Creates the directory, accessible only to the current user.
    pub(crate) fn create(&self) -> Result<(), Failure> {
        create_private_dir(&self.root).map_err(|error| unusable("create", &self.root, &error))?;
        create_private_dir(&self.store()).map_err(|error| unusable("create", &self.store(), &error))
    }

    /// Removes the group access that Kubernetes adds to the store and the keys when it mounts a volume with `fsGroup`.
    ///
    /// Errors are ignored: opening the store and loading the keys check the modes, and name the fix.
    pub(crate) fn undo_fs_group(&self) {
        let mut groups = rustix::process::getgroups().unwrap_or_default();
        groups.push(rustix::process::getegid());
        let dirs = [self.store(), self.root.join(PKI)];
        let files = dirs.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
        for path in files.chain(dirs.clone()) {
            let Ok(metadata) = fs::symlink_metadata(&path) else { continue };
            // The kubelet grants read and write access to one of the Pod's groups, and nothing to other users.
            if metadata.mode() & 0o067 == 0o060 && groups.iter().any(|group| group.as_raw() == metadata.gid()) {
                let _ = fs::set_permissions(&path, fs::Permissions::from_mode(metadata.mode() & 0o700));
            }
        }
    }

    /// Returns the parent of the providers' working directories. The path is absolute, because providers run elsewhere.
    pub(crate) fn providers(&self) -> io::Result<PathBuf> {
        std::path::absolute(self.root.join(PROVIDERS))
    }

    pub(crate) fn store(&self) -> PathBuf {
        self.root.join(STORE)
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the path of the admin kubeconfig.
    pub(crate) fn kubeconfig(&self) -> PathBuf {
        crate::paths::kubeconfig(&self.root)
    }

    /// Returns the last listen address. Issued kubeconfigs contain it, so an unreadable file is an error rather than a
    /// reason to pick a new address.
    pub(crate) fn address(&self) -> Result<Option<SocketAddr>, Failure> {
        let path = self.root.join(ADDRESS);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(unusable("read", &path, &error)),
        };
        text.trim().parse().map(Some).map_err(|_| {
            let message =
                format!("{}: invalid address; restore the previous HOST:PORT, or delete the file", path.display());
            Failure::new(Code::DataDirUnusable, message)
        })
    }

    /// Returns the `kube-system` UID of the external API server, or `None` for a new or embedded-mode directory.
    pub(super) fn platform(&self) -> Result<Option<String>, Failure> {
        let path = self.root.join(PLATFORM);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(Some(text.trim().to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(unusable("read", &path, &error)),
        }
    }

    /// Rejects a directory that belongs to `allot up`, or to an API server other than `uid`.
    pub(crate) fn check_platform(&self, uid: Option<&str>) -> Result<(), Failure> {
        self.check_not_moved()?;
        let root = self.root.display();
        let message = match (self.platform()?, uid) {
            (Some(recorded), Some(uid)) if recorded != uid => format!(
                "data directory {root} belongs to another API server (its kube-system namespace has UID {recorded}, \
                 not {uid}); select another one with --data-dir"
            ),
            (None, _) if self.kubeconfig().exists() => {
                format!("data directory {root} belongs to `allot up`; select another one with --data-dir")
            }
            _ => return Ok(()),
        };
        Err(Failure::new(Code::DataDirForeign, message))
    }

    /// Rejects a directory that belongs to `allot controllers`.
    pub(crate) fn check_embedded(&self) -> Result<(), Failure> {
        let Some(_) = self.platform()? else { return Ok(()) };
        let root = self.root.display();
        let message =
            format!("data directory {root} belongs to `allot controllers`; select another one with --data-dir");
        Err(Failure::new(Code::DataDirForeign, message))
    }

    /// Rejects a directory whose landscape `allot bootstrap` has moved. The record in the store is authoritative, and
    /// this file allows the check before the store is opened.
    pub(crate) fn check_not_moved(&self) -> Result<(), Failure> {
        fs::read_to_string(self.root.join(MOVED)).map_or(Ok(()), |destination| Err(self.moved_to(destination.trim())))
    }

    /// Returns the error for a directory whose landscape is at `destination`.
    pub(crate) fn moved_to(&self, destination: &str) -> Failure {
        let (root, kubeconfig) = (self.root.display(), self.moved_kubeconfig());
        let message = format!(
            "the landscape in {root} has moved to {destination}; use the kubeconfig {}, or select another directory \
             with --data-dir",
            kubeconfig.display()
        );
        Failure::new(Code::DataDirForeign, message)
    }

    /// Records that the landscape has moved.
    pub(crate) fn set_moved(&self, destination: &str) -> Result<(), Failure> {
        let path = self.root.join(MOVED);
        write_private(&path, format!("{destination}\n").as_bytes()).map_err(|error| unusable("write", &path, &error))
    }

    /// Returns the path of the admin kubeconfig of the cluster that the landscape moves to.
    pub(crate) fn moved_kubeconfig(&self) -> PathBuf {
        self.root.join("platform.kubeconfig")
    }

    /// Records the external API server's identity on first use.
    pub(crate) fn set_platform(&self, uid: &str) -> Result<(), Failure> {
        if self.platform()?.is_some() {
            return Ok(());
        }
        let path = self.root.join(PLATFORM);
        write_private(&path, format!("{uid}\n").as_bytes()).map_err(|error| unusable("write", &path, &error))
    }

    /// Records the listen address.
    pub(crate) fn set_address(&self, address: SocketAddr) -> Result<(), Failure> {
        if self.address().is_ok_and(|before| before == Some(address)) {
            return Ok(());
        }
        let path = self.root.join(ADDRESS);
        write_private(&path, format!("{address}\n").as_bytes()).map_err(|error| unusable("write", &path, &error))
    }

    /// Loads the platform's keys, if they exist. This is read-only, so it can run before anything modifies the
    /// directory.
    pub(crate) fn identity(&self) -> Result<Option<Identity>, Failure> {
        self.check_unmarked()?;
        let dir = self.pki();
        let (ca_crt, ca_key, sa_key) = (dir.join("ca.crt"), dir.join(CA_KEY), dir.join(SERVICE_ACCOUNT_KEY));
        let invalid = |path: &Path| {
            let path = path.display().to_string();
            move |error: PkiError| {
                Failure::new(Code::DataDirUnusable, format!("{path}: {error}; restore it from a backup"))
            }
        };
        let has_ca = ca_crt.try_exists().map_err(|error| unusable("read", &ca_crt, &error))?;
        // The kubeconfig is written last, so its presence means that the missing CA has signed certificates.
        if !has_ca && self.kubeconfig().exists() {
            let message = format!(
                "{} is missing, and all issued kubeconfigs and tokens depend on it; restore it from a backup",
                ca_crt.display()
            );
            return Err(Failure::new(Code::DataDirUnusable, message));
        }
        if !has_ca {
            return Ok(None);
        }
        for path in [&dir, &ca_key, &sa_key] {
            check_private(path)?;
        }
        let certificate = fs::read_to_string(&ca_crt).map_err(|error| unusable("read", &ca_crt, &error))?;
        let ca_pem = self.read_key(CA_KEY)?;
        // Parse the key separately, so that an error names the right file.
        PrivateKey::from_pem(&ca_pem).map_err(invalid(&ca_key))?;
        let authority = CertificateAuthority::from_pem(&certificate, &ca_pem).map_err(invalid(&ca_crt))?;
        let service_account_key =
            PrivateKey::from_pem(&self.read_key(SERVICE_ACCOUNT_KEY)?).map_err(invalid(&sa_key))?;
        Ok(Some(Identity { authority, service_account_key }))
    }

    /// Generates the platform's keys in parallel and saves them.
    pub(crate) fn new_identity(&self, keys: &dyn KeySource, now: i64) -> Result<Identity, Failure> {
        let (ca, service_account) = std::thread::scope(|scope| {
            let other = scope.spawn(|| keys.generate());
            let ca = keys.generate();
            (ca, other.join().unwrap_or_else(|_| keys.generate()))
        });
        let authority = CertificateAuthority::new("allotment", ca?, now, CA_LIFETIME_SECS)?;
        let identity = Identity { authority, service_account_key: service_account? };
        self.save_identity(&identity)?;
        Ok(identity)
    }

    pub(super) fn save_identity(&self, identity: &Identity) -> Result<(), Failure> {
        let (dir, pair) = (self.pki(), identity.authority.pair());
        create_private_dir(&dir).map_err(|error| unusable("create", &dir, &error))?;
        self.write_key(SERVICE_ACCOUNT_KEY, &identity.service_account_key.to_pem())?;
        self.write_key(CA_KEY, &pair.key_pem())?;
        // Write the certificate last, so that its presence implies that the keys exist.
        let path = dir.join("ca.crt");
        write_private(&path, pair.certificate_pem().as_bytes()).map_err(|error| unusable("write", &path, &error))
    }
}

pub(super) fn unusable(verb: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new(Code::DataDirUnusable, format!("cannot {verb} {}: {error}", path.display()))
}

/// Rejects key files and directories that other users can access.
fn check_private(path: &Path) -> Result<(), Failure> {
    let mode = fs::metadata(path).map_err(|error| unusable("read", path, &error))?.permissions().mode();
    if mode & 0o077 == 0 {
        return Ok(());
    }
    let (path, required) = (path.display(), if mode & 0o111 == 0 { "0600" } else { "0700" });
    let message = format!(
        "{path} contains private keys but is accessible to other users (mode {:04o}); run: chmod {required} {path}",
        mode & 0o7777
    );
    Err(Failure::new(Code::DataDirUnusable, message))
}

/// Creates a directory that only the current user can access.
pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & 0o077 != 0 && fs::read_dir(path)?.next().is_none() {
        // Restrict an existing directory only if it is empty.
        fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
    }
    Ok(())
}

/// Creates a temporary directory that only the current user can access.
pub(crate) fn private_temp_dir(prefix: &str) -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(fs::Permissions::from_mode(0o700)).tempdir()
}

/// Makes the creation, renaming and removal of a directory's entries durable.
pub(crate) fn sync_dir(path: &Path) -> io::Result<()> {
    fs::File::open(path)?.sync_all()
}

/// Atomically writes a file with mode 0600.
pub(crate) fn write_private(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}", std::process::id()));
    let temporary = path.with_file_name(name);
    let _ = fs::remove_file(&temporary);
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    let written = file.write_all(content).and_then(|()| file.sync_data()).and_then(|()| fs::rename(&temporary, path));
    if written.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_keys_readable_by_others() {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().join("data");
        create_private_dir(&root).unwrap();
        let key = root.join("ca.key");
        write_private(&key, b"x").unwrap();
        assert!(check_private(&root).is_ok() && check_private(&key).is_ok());
        fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
        let message = format!("{:#}", check_private(&key).unwrap_err().error);
        assert!(message.ends_with(&format!("chmod 0600 {}", key.display())), "{message}");
    }

    #[test]
    fn write_private_replaces_file_with_mode_0600() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        create_private_dir(&dir).unwrap();
        let path = dir.join("f");
        write_private(&path, b"one").unwrap();
        write_private(&path, b"two").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1, "a temporary file was left");
    }
}
