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

mod keys;
pub mod marker;
mod settings;

use std::fs;
use std::io::{self};
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use allotment_pki::{BACKDATE_SECS, CertificateAuthority, KeySource, PkiError, PrivateKey};
use allotment_store::Keyring;

use self::keys::{CA_KEY, SERVICE_ACCOUNT_KEY};
use self::marker::MARKER_FILE;
use crate::exit::{Code, Failure};
use crate::files::{create_private_dir, write_private};
use crate::paths;

const STORE: &str = "store";
/// The store's format marker, which is the first file that it writes.
const STORE_FORMAT: &str = "FORMAT";
const PKI: &str = "pki";
/// The directory to which a migration moves the store and the keys of its source.
pub const MIGRATED: &str = "migrated";
const ADDRESS: &str = "address";
const PLATFORM: &str = "platform";
/// The file that marks a restored directory, which can still choose its API server.
const UNBOUND: &str = "unbound";
const MOVED: &str = "moved";
const PROVIDERS: &str = "providers";
/// A directory at the root of every new ext4 volume.
const LOST_AND_FOUND: &str = "lost+found";
/// The CA's lifetime: ten years, as in kubeadm.
pub const CA_LIFETIME_SECS: i64 = 10 * 365 * 24 * 3600;

/// A data directory.
#[derive(Clone, Debug)]
pub struct DataDir {
    root: PathBuf,
    /// The keys that encrypt the store and the private keys.
    keyring: Option<Keyring>,
}

/// The platform's long-lived keys.
pub struct Identity {
    pub authority: CertificateAuthority,
    /// The key that signs service account tokens.
    pub service_account_key: PrivateKey,
}

impl Identity {
    /// Returns the CA's creation time, which is the only lasting record of when the data directory was created.
    pub fn created(&self) -> anyhow::Result<jiff::Timestamp> {
        Ok(jiff::Timestamp::from_second(self.authority.certificate().not_before() + BACKDATE_SECS)?)
    }
}

impl DataDir {
    /// Checks that the directory is missing, empty or an Allotment data directory. Does not modify it.
    pub fn inspect(root: &Path) -> Result<Self, Failure> {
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
    pub fn with_keyring(self, keyring: Option<Keyring>) -> Self {
        DataDir { keyring, ..self }
    }

    pub fn keyring(&self) -> Option<&Keyring> {
        self.keyring.as_ref()
    }

    pub fn has_initialized_store(&self) -> bool {
        self.store().join(STORE_FORMAT).exists()
    }

    /// Returns whether the directory holds a platform's objects or keys.
    pub fn has_platform(&self) -> bool {
        self.has_initialized_store() || self.pki().exists()
    }

    pub fn pki(&self) -> PathBuf {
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
    pub fn is_new(&self) -> bool {
        !self.store().exists()
    }

    /// Creates the directory, accessible only to the current user.
    pub fn create(&self) -> Result<(), Failure> {
        create_private_dir(&self.root).map_err(|error| unusable("create", &self.root, &error))?;
        create_private_dir(&self.store()).map_err(|error| unusable("create", &self.store(), &error))
    }

    /// Removes the group access that Kubernetes adds to the store and the keys when it mounts a volume with `fsGroup`.
    ///
    /// Errors are ignored: opening the store and loading the keys check the modes, and name the fix.
    pub fn undo_fs_group(&self) {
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
    pub fn providers(&self) -> io::Result<PathBuf> {
        std::path::absolute(self.root.join(PROVIDERS))
    }

    pub fn store(&self) -> PathBuf {
        self.root.join(STORE)
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the path of the admin kubeconfig.
    pub fn kubeconfig(&self) -> PathBuf {
        paths::kubeconfig(&self.root)
    }

    /// Returns the last listen address. Issued kubeconfigs contain it, so an unreadable file is an error rather than a
    /// reason to pick a new address.
    pub fn address(&self) -> Result<Option<SocketAddr>, Failure> {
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
    pub fn platform(&self) -> Result<Option<String>, Failure> {
        let path = self.root.join(PLATFORM);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(Some(text.trim().to_owned())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(unusable("read", &path, &error)),
        }
    }

    /// Rejects a directory that belongs to `allot up`, or to an API server other than `uid`.
    pub fn check_platform(&self, uid: Option<&str>) -> Result<(), Failure> {
        self.check_not_moved()?;
        let root = self.root.display();
        let message = match (self.platform()?, uid) {
            (Some(recorded), Some(uid)) if recorded != uid && !self.is_unbound() => format!(
                "data directory {root} belongs to another API server (its kube-system namespace has UID {recorded}, \
                 not {uid}); select another one with --data-dir, or restore a backup of the whole platform"
            ),
            (None, _) if self.kubeconfig().exists() => {
                format!("data directory {root} belongs to `allot up`; select another one with --data-dir")
            }
            _ => return Ok(()),
        };
        Err(Failure::new(Code::DataDirForeign, message))
    }

    /// Rejects a directory that belongs to `allot controllers`.
    pub fn check_embedded(&self) -> Result<(), Failure> {
        let Some(_) = self.platform()? else { return Ok(()) };
        let root = self.root.display();
        let message =
            format!("data directory {root} belongs to `allot controllers`; select another one with --data-dir");
        Err(Failure::new(Code::DataDirForeign, message))
    }

    /// Rejects a directory whose landscape `allot bootstrap` has moved. The record in the store is authoritative, and
    /// this file allows the check before the store is opened.
    pub fn check_not_moved(&self) -> Result<(), Failure> {
        fs::read_to_string(self.root.join(MOVED)).map_or(Ok(()), |destination| Err(self.moved_to(destination.trim())))
    }

    /// Returns the error for a directory whose landscape is at `destination`.
    pub fn moved_to(&self, destination: &str) -> Failure {
        let root = self.root.display();
        let kubeconfig = self.moved_kubeconfig();
        let message = format!(
            "the landscape in {root} has moved to {destination}; use the kubeconfig {}, or select another directory \
             with --data-dir",
            kubeconfig.display()
        );
        Failure::new(Code::DataDirForeign, message)
    }

    /// Records that the landscape has moved.
    pub fn set_moved(&self, destination: &str) -> Result<(), Failure> {
        let path = self.root.join(MOVED);
        write_private(&path, format!("{destination}\n").as_bytes()).map_err(|error| unusable("write", &path, &error))
    }

    /// Returns the data directory of the controllers that run on this machine after the landscape has moved.
    pub fn moved_controllers(&self) -> PathBuf {
        self.root.join("controllers")
    }

    /// Returns the path of the admin kubeconfig of the cluster that the landscape moves to.
    pub fn moved_kubeconfig(&self) -> PathBuf {
        self.root.join("platform.kubeconfig")
    }

    /// Records the external API server's identity on first use, and on the first use after a restore.
    pub fn set_platform(&self, uid: &str) -> Result<(), Failure> {
        if self.platform()?.is_some() && !self.is_unbound() {
            return Ok(());
        }
        self.restore_platform(Some(uid), false)
    }

    /// Replaces the record of the API server. With `is_unbound`, the next server that uses the directory can change it.
    pub fn restore_platform(&self, uid: Option<&str>, is_unbound: bool) -> Result<(), Failure> {
        for (name, content) in [(PLATFORM, uid), (UNBOUND, is_unbound.then_some(""))] {
            let path = self.root.join(name);
            let written = match content {
                Some(content) => write_private(&path, format!("{content}\n").as_bytes()),
                None if path.exists() => fs::remove_file(&path),
                None => Ok(()),
            };
            written.map_err(|error| unusable("write", &path, &error))?;
        }
        Ok(())
    }

    /// Returns whether the directory was restored with the objects of its API server, and has not been used since.
    pub fn is_unbound(&self) -> bool {
        self.root.join(UNBOUND).exists()
    }

    /// Records the listen address.
    pub fn set_address(&self, address: SocketAddr) -> Result<(), Failure> {
        if self.address().is_ok_and(|before| before == Some(address)) {
            return Ok(());
        }
        let path = self.root.join(ADDRESS);
        write_private(&path, format!("{address}\n").as_bytes()).map_err(|error| unusable("write", &path, &error))
    }

    /// Loads the platform's keys, if they exist. This is read-only, so it can run before anything modifies the
    /// directory.
    pub fn identity(&self) -> Result<Option<Identity>, Failure> {
        self.check_unmarked()?;
        let dir = self.pki();
        let ca_crt = dir.join("ca.crt");
        let ca_key = dir.join(CA_KEY);
        let sa_key = dir.join(SERVICE_ACCOUNT_KEY);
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
    pub fn new_identity(&self, keys: &dyn KeySource, now: i64) -> Result<Identity, Failure> {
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

    pub fn save_identity(&self, identity: &Identity) -> Result<(), Failure> {
        let dir = self.pki();
        let pair = identity.authority.pair();
        create_private_dir(&dir).map_err(|error| unusable("create", &dir, &error))?;
        self.write_key(SERVICE_ACCOUNT_KEY, &identity.service_account_key.to_pem())?;
        self.write_key(CA_KEY, &pair.key_pem())?;
        // Write the certificate last, so that its presence implies that the keys exist.
        let path = dir.join("ca.crt");
        write_private(&path, pair.certificate_pem().as_bytes()).map_err(|error| unusable("write", &path, &error))
    }
}

pub fn unusable(verb: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new(Code::DataDirUnusable, format!("cannot {verb} {}: {error}", path.display()))
}

/// Rejects key files and directories that other users can access.
fn check_private(path: &Path) -> Result<(), Failure> {
    let mode = fs::metadata(path).map_err(|error| unusable("read", path, &error))?.permissions().mode();
    if mode & 0o077 == 0 {
        return Ok(());
    }
    let path = path.display();
    let required = if mode & 0o111 == 0 { "0600" } else { "0700" };
    let message = format!(
        "{path} contains private keys but is accessible to other users (mode {:04o}); run: chmod {required} {path}",
        mode & 0o7777
    );
    Err(Failure::new(Code::DataDirUnusable, message))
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
