//! The images of a cluster's local nodes: a catalog and the blobs. Commands write them, and the machines read them.
//!
//! # Guarantees
//! - The catalog lists an image only after its blobs are durable, and a blob is deleted only after its last entry.
//! - Loads run concurrently. A deletion waits for them, and they wait for it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, TryLockError};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use allotment_core::nodes::image_catalog::{Image, ImageCatalog};
use allotment_system::files::{create_private_dir, sync_dir};
use anyhow::{Context as _, Result, bail, ensure};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::archive;
use super::blobs::{self, Staging};
use super::layout::{self, BOOTING, CATALOG, IMAGES, IMPORTED, READS_CATALOG};
use super::machine::MachineDir;
use crate::control_planes::directory::if_exists;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The start of the archives through which a machine of release 0.4 or earlier gets a new image.
pub(super) const TRANSFER_PREFIX: &str = "transfer-";
/// The start of the archives in which those releases stored the images.
const LEGACY_PREFIX: &str = "loaded-";
const STORE_LOCK: &str = "store.lock";
const CATALOG_LOCK: &str = "catalog.lock";

/// The images of one cluster's nodes. No other command deletes an image while this exists.
#[derive(Debug)]
pub struct ImageStore {
    pub(super) cluster: PathBuf,
    pub(super) dir: PathBuf,
    _lock: File,
}

/// An [`ImageStore`] that no other command uses.
#[derive(Debug)]
pub struct ExclusiveImageStore(ImageStore);

/// A machine's report of the catalog's names that it has given to containerd.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Imported {
    pub(super) names: BTreeMap<String, Import>,
    /// The reason why containerd still has names that the catalog has lost.
    pub(super) removal_error: Option<String>,
}

/// The last attempt to import one name.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Import {
    pub(super) serial: u64,
    /// The digest in the catalog.
    pub(super) digest: String,
    /// The digest of the manifest that containerd got.
    pub(super) node_digest: Option<String>,
    pub(super) error: Option<String>,
}

/// The way in which a machine gets images at present.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    /// It reads the catalog when it starts again.
    Stopped,
    Booting,
    Catalog,
    /// It runs release 0.4 or an earlier one, which knows only archives.
    Archives,
}

#[derive(Clone, Copy)]
enum Access {
    Shared,
    Exclusive,
}

impl Reader {
    pub(super) fn of(machine: &MachineDir) -> Result<Self> {
        let Some(started) = machine.started() else { return Ok(Reader::Stopped) };
        if machine.root().join(BOOTING).exists() {
            return Ok(Reader::Booting);
        }
        // The file says nothing about a machine that was started after it was written.
        let marker = if_exists(fs::metadata(machine.root().join(READS_CATALOG)))?;
        let is_current = marker.is_some_and(|marker| marker.mtime() >= started.as_second());
        Ok(if is_current { Reader::Catalog } else { Reader::Archives })
    }
}

impl Imported {
    pub(super) fn of(machine: &MachineDir) -> Result<Self> {
        Ok(layout::load(&machine.root().join(IMPORTED))?.unwrap_or_default())
    }
}

impl ImageStore {
    /// Opens the images of the control plane `uid`. The caller sets the timeout.
    ///
    /// # Errors
    /// Fails if the data directory does not have the control plane's nodes.
    pub async fn open(data_dir: &Path, uid: &str) -> Result<Self> {
        ImageStore::open_with(data_dir, uid, Access::Shared).await
    }

    /// Reads the list of images.
    ///
    /// # Errors
    /// Fails if it is damaged.
    pub fn catalog(&self) -> Result<ImageCatalog> {
        Ok(layout::load(&self.dir.join(CATALOG))?.unwrap_or_default())
    }

    async fn open_with(data_dir: &Path, uid: &str, access: Access) -> Result<Self> {
        let cluster = layout::cluster(data_dir, uid)?;
        let unreadable = || format!("cannot read {}; run this as the platform's user", data_dir.display());
        ensure!(
            cluster.try_exists().with_context(unreadable)?,
            "the cluster's nodes are not in {}; run this on the platform's machine, with its --data-dir",
            data_dir.display()
        );
        let dir = cluster.join(IMAGES);
        create_private_dir(&dir).with_context(unreadable)?;
        let store = ImageStore { _lock: lock(&dir.join(STORE_LOCK), access).await?, cluster, dir };
        store.convert_archives().await?;
        Ok(store)
    }

    /// Stores the blobs of an archive, and returns its images.
    pub(super) async fn unpack(&self, archive: &Path, name: Option<&str>) -> Result<Vec<Image>> {
        let input = File::open(archive)?;
        let staging = Staging::new(&self.dir)?;
        let name = name.map(str::to_owned);
        spawn_blocking(move || archive::unpack(input, staging, name.as_deref())).await?
    }

    /// Changes the catalog, while no other command does.
    pub(super) async fn edit<T>(&self, change: impl FnOnce(&mut ImageCatalog) -> T) -> Result<T> {
        let _lock = lock(&self.dir.join(CATALOG_LOCK), Access::Exclusive).await?;
        let mut catalog = self.catalog()?;
        let result = change(&mut catalog);
        self.save(&catalog)?;
        Ok(result)
    }

    fn save(&self, catalog: &ImageCatalog) -> Result<()> {
        layout::save(&self.dir.join(CATALOG), catalog)?;
        Ok(sync_dir(&self.dir)?)
    }

    /// Moves the images of an earlier release into the catalog. It gave each of them to all clusters.
    async fn convert_archives(&self) -> Result<()> {
        if self.archives(LEGACY_PREFIX)?.is_empty() {
            return Ok(());
        }
        let _lock = lock(&self.dir.join(CATALOG_LOCK), Access::Exclusive).await?;
        let mut catalog = self.catalog()?;
        for archive in self.archives(LEGACY_PREFIX)? {
            // An archive that cannot be converted stays, and the machines import it as before.
            let Ok(images) = self.unpack(&archive, None).await else { continue };
            let loaded_at = Timestamp::from_second(fs::metadata(&archive)?.mtime())?;
            for image in images {
                let entry = catalog.add(image, loaded_at);
                catalog.confirm(&entry, true);
            }
            self.save(&catalog)?;
            layout::delete(&archive)?;
        }
        Ok(())
    }

    fn archives(&self, prefix: &str) -> Result<Vec<PathBuf>> {
        let names = layout::archives(&self.dir)?;
        Ok(names.iter().filter(|name| name.starts_with(prefix)).map(|name| self.dir.join(name)).collect())
    }
}

impl ExclusiveImageStore {
    /// Works like [`ImageStore::open`], and waits until no load runs.
    ///
    /// # Errors
    /// See [`ImageStore::open`].
    pub async fn open(data_dir: &Path, uid: &str) -> Result<Self> {
        ImageStore::open_with(data_dir, uid, Access::Exclusive).await.map(ExclusiveImageStore)
    }

    /// See [`ImageStore::catalog`].
    ///
    /// # Errors
    /// Fails if the catalog is damaged.
    pub fn catalog(&self) -> Result<ImageCatalog> {
        self.0.catalog()
    }

    /// Deletes entries with their blobs, and waits until the running machines have too. Returns the blobs' size.
    ///
    /// # Errors
    /// Fails if a machine cannot delete them.
    pub async fn remove(&self, serials: &BTreeSet<u64>) -> Result<u64> {
        let store = &self.0;
        let machines = MachineDir::all(&store.cluster)?;
        for machine in &machines {
            ensure!(
                serials.is_empty() || Reader::of(machine)? != Reader::Archives,
                "node {} runs an earlier release, which cannot delete images; run `allot down` and `allot up` first",
                machine.name()
            );
        }
        let size_before = store.catalog()?.size();
        store.edit(|catalog| catalog.remove(serials)).await?;
        let catalog = store.catalog()?;
        blobs::sweep(&store.dir, &catalog.blobs())?;
        for archive in store.archives(TRANSFER_PREFIX)? {
            layout::delete(&archive)?;
        }
        for machine in &machines {
            wait_for_removal(machine, &catalog).await?;
        }
        Ok(size_before - catalog.size())
    }
}

async fn wait_for_removal(machine: &MachineDir, catalog: &ImageCatalog) -> Result<()> {
    let references = catalog.references();
    while Reader::of(machine)? == Reader::Catalog {
        let imported = Imported::of(machine)?;
        if imported.names.keys().all(|name| references.contains_key(name.as_str())) {
            break;
        }
        if let Some(error) = imported.removal_error {
            bail!("node {} has not deleted the images yet, and keeps trying: {error}", machine.name());
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Waits for a lock, which lasts until the file is closed. It polls, so that the caller's timeout can end the wait.
async fn lock(path: &Path, access: Access) -> Result<File> {
    let failure = || format!("cannot lock {}", path.display());
    let file = File::options().create(true).append(true).read(true).open(path).with_context(failure)?;
    loop {
        let result = match access {
            Access::Shared => file.try_lock_shared(),
            Access::Exclusive => file.try_lock(),
        };
        match result {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) => sleep(POLL_INTERVAL).await,
            Err(TryLockError::Error(error)) => return Err(error).with_context(failure),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tempfile::TempDir;

    use super::*;
    use crate::nodes::archive::tests::docker_archive;
    use crate::nodes::layout::BLOBS;
    use crate::nodes::load::Audience;

    fn data_dir() -> TempDir {
        let dir = TempDir::new().unwrap();
        fs::create_dir_all(layout::cluster(dir.path(), "uid").unwrap().join(IMAGES)).unwrap();
        dir
    }

    #[tokio::test]
    async fn concurrent_loads_store_each_blob_once_and_a_removal_frees_it() {
        let dir = data_dir();
        let archive = dir.path().join("web.tar");
        fs::write(&archive, docker_archive("build")).unwrap();
        let load = async |tag: u8| {
            let store = ImageStore::open(dir.path(), "uid").await.unwrap();
            store.load(&archive, Some(&format!("web:{tag}")), Audience::OneCluster).await.unwrap();
        };
        join_all([1, 2, 3, 4, 5, 5].map(load)).await;

        let store = ExclusiveImageStore::open(dir.path(), "uid").await.unwrap();
        let count_blobs = || fs::read_dir(store.0.dir.join(BLOBS)).unwrap().count();
        let catalog = store.catalog().unwrap();
        let mut serials: BTreeSet<u64> = catalog.entries().iter().map(|entry| entry.serial).collect();
        assert_eq!(serials.len(), 5);
        assert_eq!(count_blobs(), 3, "the manifest, the configuration and the layer");

        let last = serials.pop_last().unwrap();
        assert_eq!(store.remove(&serials).await.unwrap(), 0);
        assert_eq!(count_blobs(), 3);
        assert_eq!(store.remove(&[last].into()).await.unwrap(), catalog.size());
        assert_eq!(count_blobs(), 0);
    }

    #[tokio::test]
    async fn archives_of_an_earlier_release_become_shared_images() {
        let dir = data_dir();
        let images = layout::cluster(dir.path(), "uid").unwrap().join(IMAGES);
        fs::write(images.join("loaded-1-a.tar"), docker_archive("old")).unwrap();
        fs::write(images.join("loaded-2-b.tar"), docker_archive("new")).unwrap();
        fs::write(images.join("loaded-3-c.tar"), "damaged").unwrap();

        let catalog = ImageStore::open(dir.path(), "uid").await.unwrap().catalog().unwrap();
        let shared: Vec<bool> = catalog.entries().iter().map(|entry| entry.is_shared).collect();
        assert_eq!(shared, [false, true]);
        assert_eq!(layout::archives(&images).unwrap(), ["loaded-3-c.tar"]);
    }
}
