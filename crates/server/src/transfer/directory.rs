//! A data directory as the source or target of a transfer.
//!
//! The marker is a file. Earlier releases do not know it, so a marked directory also lacks `store/`: an import writes
//! to `incoming/`, and a migration moves its source to `migrated/`.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::Path;

use allotment_core::instance::Instance;
use allotment_store::{
    Embedded, OpenError, Options, Records, Revision, Store as _, TransferError, read_directory, write_directory,
};
use allotment_system::daemon::CONFIG_FLAG;
use allotment_system::data_dir::marker::{MARKER_FILE, Marker};
use allotment_system::data_dir::{DataDir, MIGRATED, unusable};
use allotment_system::exit::{Code, Failure};
use allotment_system::files::{create_private_dir, private_temp_dir, sync_dir};
use allotment_system::paths;
use anyhow::Context as _;
use async_trait::async_trait;

use super::{Content, Location, PlatformData, cannot_write, no_platform, restored, taken};
use crate::listen::DEFAULT_ADDRESS;
use crate::shared_identity::SharedIdentity;
use crate::store_errors::{offline_store_failure, store_failure};

const INCOMING: &str = "incoming";

/// A copy of a running store is rarely inconsistent, so repeated failures mean that the store is damaged.
const MAX_COPY_ATTEMPTS: usize = 5;

/// A data directory, which may not exist yet.
pub struct DirectoryLocation {
    dir: DataDir,
    /// The store, while it is kept open to hold its lock.
    source: Option<Embedded>,
    /// The lock that excludes other imports.
    import_lock: Option<File>,
}

impl DirectoryLocation {
    pub fn new(dir: DataDir) -> Self {
        DirectoryLocation { dir, source: None, import_lock: None }
    }

    fn identity(&self) -> Result<SharedIdentity, Failure> {
        let (Some(identity), Some(address)) = (self.dir.identity()?, self.dir.address()?) else {
            return Err(no_platform(self));
        };
        let url = self.dir.url()?.unwrap_or_else(|| format!("https://{address}"));
        Ok(SharedIdentity {
            identity,
            url,
            former_urls: self.dir.former_urls()?,
            listen: Some(address),
            platform: self.dir.platform()?,
        })
    }

    /// Opens the store, which keeps servers out until the location is closed.
    async fn open(&mut self) -> Result<&Embedded, Failure> {
        if !self.dir.has_initialized_store() {
            return Err(no_platform(self));
        }
        // A keyring would encrypt a plain store for good, even if the migration then fails.
        let path = self.dir.store();
        let keyring = self.dir.keyring().cloned();
        let opened = match Embedded::open(&path, Options::default()).await {
            Err(OpenError::Io { .. }) if keyring.is_some() => {
                Embedded::open_with(&path, Options::default(), keyring).await
            }
            opened => opened,
        };
        Ok(self.source.insert(opened.map_err(offline_store_failure)?))
    }

    fn lock_for_import(&mut self) -> Result<(), Failure> {
        let root = self.dir.root();
        create_private_dir(root).map_err(|error| unusable("create", root, &error))?;
        let lock = File::open(root).map_err(|error| unusable("read", root, &error))?;
        if lock.try_lock().is_err() || (self.dir.has_platform() && self.dir.marker()?.is_none()) {
            return Err(taken(self));
        }
        self.import_lock = Some(lock);
        Ok(())
    }

    /// Reads a copy of the store in `copy`. Like a crash, a running writer leaves at most a torn write at its end.
    async fn read_copy(&self, copy: &Path) -> Result<(Revision, Records), OpenError> {
        let store = self.dir.store();
        let copied = copy_store(&store, copy);
        copied.map_err(|source| OpenError::Io { action: "copy", path: store.display().to_string(), source })?;
        read_directory(copy, self.dir.keyring().cloned()).await
    }
}

impl fmt::Display for DirectoryLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "data directory {}", paths::resolve(self.dir.root()).display())
    }
}

#[async_trait(?Send)]
impl Location for DirectoryLocation {
    async fn content(&self) -> Result<Content, Failure> {
        let unmarked = if self.dir.has_platform() { Content::Platform } else { Content::Empty };
        Ok(self.dir.marker()?.map_or(unmarked, Content::Marked))
    }

    async fn read(&self) -> Result<PlatformData, Failure> {
        let identity = self.identity()?;
        let mut attempts = 1;
        loop {
            let copy = private_temp_dir("allot-backup-").context("cannot create a temporary directory")?;
            match self.read_copy(copy.path()).await {
                Ok((revision, objects)) => {
                    return Ok(PlatformData {
                        objects: objects.holding(copy),
                        revision,
                        identity,
                        has_api_objects: self.dir.is_unbound(),
                    });
                }
                Err(_) if attempts < MAX_COPY_ATTEMPTS => attempts += 1,
                Err(error) => return Err(store_failure(error)),
            }
        }
    }

    async fn read_exclusively(&mut self) -> Result<PlatformData, Failure> {
        let identity = self.identity()?;
        let export = self.open().await?.export().await?;
        Ok(PlatformData {
            revision: export.revision(),
            objects: export.into(),
            identity,
            has_api_objects: self.dir.is_unbound(),
        })
    }

    async fn import(&mut self, data: PlatformData, marker: &Marker) -> Result<(), Failure> {
        self.lock_for_import()?;
        self.dir.set_marker(marker)?;
        let incoming = self.dir.root().join(INCOMING);
        for dir in [&incoming, &self.dir.store(), &self.dir.pki()] {
            ignore_missing(fs::remove_dir_all(dir)).map_err(|error| unusable("remove", dir, &error))?;
        }
        let keyring = self.dir.keyring().cloned();
        let revision = data.import_revision();
        match write_directory(&incoming, keyring, revision, data.objects).await {
            Err(TransferError::Directory(error)) if !matches!(error, OpenError::Io { action: "write", .. }) => {
                return Err(store_failure(error));
            }
            written => written.with_context(|| cannot_write(self))?,
        }

        let SharedIdentity { identity, url, former_urls, listen, platform } = &data.identity;
        self.dir.save_identity(identity)?;
        let address = listen.unwrap_or_else(|| listen_address(url));
        self.dir.set_address(address)?;
        self.dir.set_url((*url != format!("https://{address}")).then_some(url))?;
        self.dir.set_former_urls(former_urls)?;
        // The directory may have belonged to a replica. Its next restart must use the embedded store.
        if let Ok(mut flags) = self.dir.flags() {
            flags.retain(|flag| !flag.starts_with("--etcd-") && !flag.starts_with("--url="));
            // With a configuration file, a restart keeps only a URL that is among the flags.
            if flags.iter().any(|flag| flag.starts_with(CONFIG_FLAG)) {
                flags.extend(self.dir.url()?.map(|url| format!("--url={url}")));
            }
            self.dir.set_flags(&flags)?;
        }
        self.dir.restore_platform(platform.as_deref(), data.has_api_objects)?;
        let synced = sync_dir(&self.dir.pki()).and_then(|()| sync_dir(self.dir.root()));
        synced.map_err(|error| unusable("write", self.dir.root(), &error))
    }

    async fn discard(&mut self, marker: &Marker) -> Result<(), Failure> {
        // Any other failure, such as damage, is a reason to replace the store.
        if let Err(failure) = self.open().await
            && failure.code == Code::DataDirInUse
        {
            return Err(failure);
        }
        self.dir.set_marker(marker)?;
        self.close().await;
        Ok(())
    }

    async fn activate(&mut self) -> Result<(), Failure> {
        let root = self.dir.root();
        let activate = || {
            ignore_missing(fs::rename(root.join(INCOMING), self.dir.store()))?;
            sync_dir(root)?;
            fs::remove_file(root.join(MARKER_FILE))?;
            sync_dir(root)
        };
        activate().map_err(|error| unusable("write", root, &error))
    }

    async fn retire(&mut self, marker: &Marker) -> Result<(), Failure> {
        self.dir.set_marker(marker)?;
        // A replica that reuses this directory gets the URL from etcd.
        self.dir.set_url(None)?;
        let root = self.dir.root();
        let migrated = self.dir.root().join(MIGRATED);
        let move_aside = || {
            if self.dir.has_initialized_store() {
                ignore_missing(fs::remove_dir_all(&migrated))?;
                create_private_dir(&migrated)?;
                fs::rename(self.dir.store(), migrated.join("store"))?;
            }
            ignore_missing(fs::rename(self.dir.pki(), migrated.join("pki")))?;
            sync_dir(root)
        };
        move_aside().map_err(|error| unusable("write", root, &error))
    }

    async fn mark_restored(&mut self, instance: &Instance) -> Result<(), Failure> {
        let marked = restored::mark(self.open().await?, instance).await;
        Ok(marked.with_context(|| cannot_write(self))?)
    }

    async fn close(&mut self) {
        if let Some(store) = self.source.take() {
            store.close().await;
        }
        self.import_lock = None;
    }
}

/// Derives a listen address from a URL. A host name yields loopback, so that a guess never exposes the server.
fn listen_address(url: &str) -> SocketAddr {
    let authority = url.trim_start_matches("https://");
    let port = authority.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    authority.parse().unwrap_or(SocketAddr::new(DEFAULT_ADDRESS.ip(), port.unwrap_or(DEFAULT_ADDRESS.port())))
}

/// Copies the format marker, the log and the snapshots.
fn copy_store(from: &Path, to: &Path) -> io::Result<()> {
    fs::copy(from.join("FORMAT"), to.join("FORMAT"))?;
    let names = fs::read_dir(from)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    for name in names {
        if ["log-", "snapshot-"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            fs::copy(from.join(&name), to.join(&name))?;
        }
    }
    Ok(())
}

fn ignore_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_a_listen_address_from_any_url() {
        for (url, expect) in [
            ("https://192.0.2.1:8443", "192.0.2.1:8443"),
            ("https://[::1]:8443", "[::1]:8443"),
            ("https://allot.example:8443", "127.0.0.1:8443"),
            ("https://allot.example", "127.0.0.1:7443"),
        ] {
            assert_eq!(listen_address(url).to_string(), expect);
        }
    }
}
