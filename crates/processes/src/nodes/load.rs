//! Adds an archive's images to a cluster's store, and waits for its machines to import them. The server takes no part.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use allotment_core::nodes::image_catalog::Entry;
use anyhow::{Context as _, Result, bail, ensure};
use jiff::Timestamp;
use tempfile::{NamedTempFile, TempPath};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::archive;
use super::layout::{IMPORTS, INCOMING};
use super::machine::MachineDir;
use super::node_image::NodeImage;
use super::store::{ImageStore, Imported, POLL_INTERVAL, Reader, TRANSFER_PREFIX};
use crate::control_planes::directory::if_exists;

/// The result of a load.
#[derive(Debug)]
pub struct Loaded {
    /// The digest of each image, by its full name.
    pub images: BTreeMap<String, String>,
    /// The number of running nodes. Other nodes import the images when they start.
    pub nodes: usize,
}

/// The clusters for which images are loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// All that use the nodes. The images stay until they are replaced, or deleted by name.
    Nodes,
    /// A virtual cluster. The caller records the images on its Cluster, before it drops the store.
    OneCluster,
}

/// Loads an archive for all users of the local nodes of the control plane `uid`.
///
/// # Errors
/// See [`ImageStore::open`] and [`ImageStore::load`].
pub async fn load_image(data_dir: &Path, uid: &str, archive: &Path, name: Option<&str>) -> Result<Loaded> {
    ImageStore::open(data_dir, uid).await?.load(archive, name, Audience::Nodes).await
}

impl ImageStore {
    /// Loads an archive into the nodes. `name` replaces the name of its only image. The caller sets the timeout.
    ///
    /// # Errors
    /// Fails if the archive is invalid or a node rejects it. Its names then stand for their earlier images.
    pub async fn load(&self, archive: &Path, name: Option<&str>, audience: Audience) -> Result<Loaded> {
        let failure = || format!("cannot load {}", archive.display());
        let images = self.unpack(archive, name).await.with_context(failure)?;
        let now = Timestamp::now();
        let added: Vec<Entry> =
            self.edit(|catalog| images.into_iter().map(|image| catalog.add(image, now)).collect()).await?;

        let nodes = match self.wait_for_imports(&added).await {
            Ok(nodes) => nodes,
            Err(error) => {
                self.withdraw(&added).await?;
                return Err(error.context(failure()));
            }
        };
        let is_shared = audience == Audience::Nodes;
        self.edit(|catalog| added.iter().for_each(|entry| catalog.confirm(entry, is_shared))).await?;
        let images = added.into_iter().map(|entry| (entry.image.name, entry.image.digest)).collect();
        Ok(Loaded { images, nodes })
    }

    /// Returns the number of machines that have imported the entries.
    async fn wait_for_imports(&self, added: &[Entry]) -> Result<usize> {
        let mut transfer = None;
        let mut nodes = 0;
        for machine in MachineDir::all(&self.cluster)? {
            loop {
                let result = match Reader::of(&machine)? {
                    Reader::Stopped => break,
                    Reader::Booting => Ok(false),
                    Reader::Catalog => has_imported(&Imported::of(&machine)?, added),
                    Reader::Archives => {
                        let archive = match transfer.take() {
                            Some(archive) => archive,
                            None => self.write_transfer(added).await?,
                        };
                        has_receipt(&machine, transfer.insert(archive))
                    }
                };
                if result.with_context(|| format!("node {} rejects it", machine.name()))? {
                    nodes += 1;
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(nodes)
    }

    /// Removes the entries of a failed load, and waits until their names stand for the earlier images again.
    async fn withdraw(&self, added: &[Entry]) -> Result<()> {
        let serials: BTreeSet<u64> = added.iter().map(|entry| entry.serial).collect();
        self.edit(|catalog| catalog.remove(&serials)).await?;
        for machine in MachineDir::all(&self.cluster)? {
            while Reader::of(&machine)? == Reader::Catalog {
                let imported = Imported::of(&machine)?;
                let remains = imported.names.values().any(|import| serials.contains(&import.serial));
                if !remains || imported.removal_error.is_some() {
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Writes a whole archive for the machines of an earlier release. Dropping the result deletes it.
    async fn write_transfer(&self, added: &[Entry]) -> Result<TempPath> {
        let mut named = BTreeMap::new();
        for entry in added {
            let on_node = NodeImage::new(&self.dir, entry)?;
            for name in entry.image.references.iter().chain([&entry.image.name]) {
                named.insert(name.clone(), on_node.clone());
            }
        }
        // Those machines import the archives in the order of their names.
        let serial = added.first().map_or(0, |entry| entry.serial);
        let path = self.dir.join(format!("{TRANSFER_PREFIX}{serial:020}.tar"));
        let dir = self.dir.clone();
        spawn_blocking(move || {
            let file = NamedTempFile::new_in(dir.join(INCOMING))?;
            archive::export(&dir, &named, &BTreeSet::new(), file.as_file())?;
            file.persist(&path)?;
            Ok(TempPath::try_from_path(path)?)
        })
        .await?
    }
}

/// Returns whether a machine has imported the entries, or fails with containerd's message.
fn has_imported(imported: &Imported, added: &[Entry]) -> Result<bool> {
    for Entry { serial, image, .. } in added {
        for name in image.references.iter().chain([&image.name]) {
            // A concurrent load can have given the name to a later image.
            let Some(import) = imported.names.get(name).filter(|import| import.serial >= *serial) else {
                return Ok(false);
            };
            if let Some(error) = &import.error
                && import.digest == image.digest
            {
                bail!("{error}");
            }
        }
    }
    Ok(true)
}

/// Works like [`has_imported`] for an archive.
fn has_receipt(machine: &MachineDir, archive: &Path) -> Result<bool> {
    let receipt = machine.root().join(IMPORTS).join(archive.file_name().unwrap_or_default());
    let Some(error) = if_exists(fs::read_to_string(receipt))? else { return Ok(false) };
    ensure!(error.is_empty(), error);
    Ok(true)
}
