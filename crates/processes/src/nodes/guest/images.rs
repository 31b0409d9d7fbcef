//! Makes a machine's containerd have the images of the cluster's catalog, and no longer those that it has lost.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::{Instant, SystemTime};
use std::{fs, io};

use allotment_core::loaded_images::hash_of;
use allotment_core::nodes::image_catalog::{Entry, ImageCatalog};
use anyhow::{Context as _, Result, ensure};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::containerd::{Containerd, RETRY_INTERVAL, WATCH_INTERVAL, ctr};
use super::root::IMAGE_DIR;
use super::service;
use crate::nodes::layout::{self, CATALOG, IMPORTED, READS_CATALOG};
use crate::nodes::node_image::NodeImage;
use crate::nodes::store::{Import, Imported};
use crate::nodes::{archive, host};

/// The importer of one machine.
pub(super) struct Importer<'a> {
    containerd: &'a Containerd,
    /// The catalog that was applied last.
    applied: Option<FileVersion>,
    /// The time at which everything that has failed is tried again.
    retry_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct FileVersion {
    inode: u64,
    length: u64,
    modified: SystemTime,
}

impl<'a> Importer<'a> {
    /// Tells the commands that this machine reads the catalog.
    pub(super) fn announce(containerd: &'a Containerd) -> Result<Self> {
        fs::write(READS_CATALOG, "\n").with_context(|| format!("cannot write /{READS_CATALOG}"))?;
        Ok(Importer { containerd, applied: None, retry_at: Instant::now() })
    }

    pub(super) async fn watch(&mut self) {
        loop {
            sleep(WATCH_INTERVAL).await;
            self.import_all().await;
        }
    }

    /// Imports the archives, and then the catalog, whose images are newer.
    pub(super) async fn import_all(&mut self) {
        self.containerd.import_archives().await;
        let version = fs::metadata(Path::new(IMAGE_DIR).join(CATALOG)).ok().and_then(|file| {
            Some(FileVersion { inode: file.ino(), length: file.len(), modified: file.modified().ok()? })
        });
        let is_retry = Instant::now() >= self.retry_at;
        if version.is_none() || (version == self.applied && !is_retry) {
            return;
        }
        let result = self.apply_catalog(is_retry).await;
        service::report("catalog", result.context("cannot import the loaded images"));
        self.applied = version;
        if is_retry {
            self.retry_at = Instant::now() + RETRY_INTERVAL;
        }
    }

    async fn apply_catalog(&self, is_retry: bool) -> Result<()> {
        let catalog: ImageCatalog = layout::load(&Path::new(IMAGE_DIR).join(CATALOG))?.unwrap_or_default();
        let desired = catalog.references();
        // A damaged report only causes imports that change nothing.
        let mut imported: Imported = layout::load(Path::new(IMPORTED)).ok().flatten().unwrap_or_default();

        // One call of ctr imports all names of an entry. Each load gets its answer without waiting for later ones.
        for entry in catalog.entries() {
            let names = pending_names(entry, &desired, &imported, is_retry);
            if names.is_empty() {
                continue;
            }
            let image = NodeImage::new(Path::new(IMAGE_DIR), entry);
            let node_digest = image.as_ref().ok().map(|image| image.manifest.digest.clone());
            let result = match image {
                Ok(image) => self.import(&image, &names).await,
                Err(error) => Err(error),
            };
            let error = result.err().map(|error| format!("{error:#}"));
            let import = Import { serial: entry.serial, digest: entry.image.digest.clone(), node_digest, error };
            imported.names.extend(names.into_iter().map(|name| (name, import.clone())));
            layout::save(Path::new(IMPORTED), &imported)?;
        }

        let mut lost = imported.names.clone();
        lost.retain(|name, _| !desired.contains_key(name.as_str()));
        let result = if lost.is_empty() { Ok(()) } else { remove(&lost).await };
        if result.is_ok() {
            imported.names.retain(|name, _| !lost.contains_key(name));
        }
        imported.removal_error = result.err().map(|error| format!("{error:#}"));
        layout::save(Path::new(IMPORTED), &imported)
    }

    /// Sends containerd only the layers that it lacks, so that a change of one small layer takes little time.
    async fn import(&self, image: &NodeImage, names: &[String]) -> Result<()> {
        let listed = host::run(ctr().await.args(["content", "list", "--quiet"])).await.unwrap_or_default();
        let present: BTreeSet<String> =
            listed.lines().filter(|digest| image.layers.contains(*digest)).map(str::to_owned).collect();
        // containerd can collect one of those layers before the import refers to it. The whole image then follows.
        if !present.is_empty() && self.send(image, names, present).await.is_ok() {
            return Ok(());
        }
        self.send(image, names, BTreeSet::new()).await
    }

    async fn send(&self, image: &NodeImage, names: &[String], omitted: BTreeSet<String>) -> Result<()> {
        let (reader, writer) = io::pipe()?;
        let mut command = self.containerd.import_command(Path::new("-")).await;
        let child = command.stdin(reader).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
        // The command has the pipe open too, so the writer would not notice if ctr exits.
        drop(command);
        let child = child.context("cannot run ctr")?;

        let named = names.iter().map(|name| (name.clone(), image.clone())).collect();
        let export = spawn_blocking(move || archive::export(Path::new(IMAGE_DIR), &named, &omitted, writer));
        let output = child.wait_with_output().await?;
        let exported = export.await?;
        // ctr need not read the end of the archive, and its own error says more than a broken pipe.
        let is_broken_pipe = |error: &anyhow::Error| {
            error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
        };
        if let Err(error) = exported
            && !is_broken_pipe(&error)
        {
            return Err(error);
        }
        ensure!(output.status.success(), host::last_line(&output.stderr));
        Ok(())
    }
}

/// Returns the names that stand for an entry in the catalog, but not yet in containerd.
fn pending_names(entry: &Entry, desired: &BTreeMap<&str, &Entry>, imported: &Imported, is_retry: bool) -> Vec<String> {
    let image = &entry.image;
    let mut pending = Vec::new();
    for name in image.references.iter().chain([&image.name]) {
        let is_own = desired.get(name.as_str()).is_some_and(|newest| newest.serial == entry.serial);
        let import = imported.names.get(name).filter(|import| import.serial == entry.serial);
        let is_due = import.is_none_or(|import| is_retry && import.error.is_some());
        if is_own && is_due {
            pending.push(name.clone());
        }
    }
    pending
}

/// Deletes names from containerd, and waits until it has freed the content and the snapshots that only they held.
async fn remove(lost: &BTreeMap<String, Import>) -> Result<()> {
    let listing = host::run(ctr().await.args(["images", "list"])).await?;
    let names = removable_names(&listing, lost);
    if !names.is_empty() {
        // This has no timeout, because the files of a large image can take minutes.
        let output = ctr().await.args(["images", "delete", "--sync"]).args(names).output().await?;
        ensure!(output.status.success(), host::last_line(&output.stderr));
    }
    Ok(())
}

/// Selects the names to delete from the output of `ctr images list`.
fn removable_names<'a>(listing: &'a str, lost: &BTreeMap<String, Import>) -> Vec<&'a str> {
    let mut removable = Vec::new();
    let mut ids = BTreeMap::new();
    let mut named_digests = BTreeSet::new();
    for line in listing.lines() {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let [name, _, digest, ..] = columns[..] else { continue };
        if hash_of(name).is_some() {
            ids.insert(name, digest);
        } else if lost.get(name).is_some_and(|import| import.node_digest.as_deref() == Some(digest)) {
            removable.push(name);
        } else {
            // This includes a tag that a Pod has pulled from a registry since the import.
            named_digests.insert(digest);
        }
    }
    // containerd also names each image after its configuration. That name alone would keep the layers.
    removable.extend(ids.into_iter().filter(|(_, digest)| !named_digests.contains(digest)).map(|(id, _)| id));
    removable
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletes_the_id_with_the_last_name_and_keeps_a_pulled_tag() {
        let [old_id, kept_id] = ["a", "b"].map(|digit| format!("sha256:{}", digit.repeat(64)));
        let listing = format!(
            "REF TYPE DIGEST SIZE\nweb:1 t old 1 MiB\n{old_id} t old 1 MiB\nweb:2 t kept 1 MiB\nweb:3 t kept 1 MiB\n\
             {kept_id} t kept 1 MiB\nweb:4 t pulled 1 MiB\n"
        );
        let import = |digest: &str| Import {
            serial: 1,
            digest: String::new(),
            node_digest: Some(digest.to_owned()),
            error: None,
        };
        let lost = [("web:1", "old"), ("web:2", "kept"), ("web:4", "old")];
        let lost = lost.map(|(name, digest)| (name.to_owned(), import(digest))).into();
        assert_eq!(removable_names(&listing, &lost), ["web:1", "web:2", old_id.as_str()]);
    }
}
