//! Stores each manifest, configuration and layer once, in a file with the name of its hash.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use allotment_core::loaded_images::hash_of;
use allotment_system::files::{create_private_dir, sync_dir};
use anyhow::{Context as _, Result};
use aws_lc_rs::digest::{self, SHA256};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};

use super::layout::{self, BLOBS, INCOMING};
use crate::control_planes::directory;

pub(super) const BUFFER_BYTES: usize = 256 * 1024;

/// The identity of a file's content.
pub(super) struct Blob {
    pub(super) digest: String,
    pub(super) size: u64,
}

/// The blobs of one archive, before it is known which of them its images need. Dropping it deletes them.
pub(super) struct Staging {
    dir: TempDir,
    /// The directory of the stored blobs.
    blobs: PathBuf,
}

impl Blob {
    pub(super) fn descriptor(&self, media_type: &str) -> Value {
        json!({"mediaType": media_type, "digest": self.digest, "size": self.size})
    }
}

impl Staging {
    /// Creates a directory below `images`, the directory of a cluster's images.
    pub(super) fn new(images: &Path) -> Result<Self> {
        let blobs = images.join(BLOBS);
        let incoming = images.join(INCOMING);
        create_private_dir(&blobs)?;
        create_private_dir(&incoming)?;
        Ok(Staging { dir: TempDir::new_in(incoming)?, blobs })
    }

    /// Copies and hashes a file.
    pub(super) fn add(&self, content: impl Read) -> Result<Blob> {
        let mut copy = NamedTempFile::new_in(&self.dir)?;
        let mut reader = BufReader::with_capacity(BUFFER_BYTES, content);
        let mut hash = digest::Context::new(&SHA256);
        let mut size = 0;
        while let count @ 1.. = reader.fill_buf()?.len() {
            hash.update(reader.buffer());
            copy.write_all(reader.buffer())?;
            reader.consume(count);
            size += count as u64;
        }
        let hash = allotment_pki::hex(hash.finish().as_ref());
        if !self.blobs.join(&hash).exists() {
            copy.persist(self.dir.path().join(&hash))?;
        }
        Ok(Blob { digest: format!("sha256:{hash}"), size })
    }

    /// Returns the staged or stored blob with this digest.
    pub(super) fn find(&self, digest: &str) -> Option<Blob> {
        let size = fs::metadata(self.path(digest)?).ok()?.len();
        Some(Blob { digest: digest.to_owned(), size })
    }

    pub(super) fn open(&self, blob: &Blob) -> Result<File> {
        Ok(File::open(self.path(&blob.digest).context("the digest is invalid")?)?)
    }

    /// Stores these blobs durably. Concurrent loads of a blob write the same content, so either can win.
    pub(super) fn commit<'a>(self, digests: impl Iterator<Item = &'a String>) -> Result<()> {
        for hash in digests.filter_map(|digest| hash_of(digest)) {
            let staged = self.dir.path().join(hash);
            if staged.exists() {
                File::open(&staged)?.sync_data()?;
                fs::rename(staged, self.blobs.join(hash))?;
            }
        }
        Ok(sync_dir(&self.blobs)?)
    }

    fn path(&self, digest: &str) -> Option<PathBuf> {
        let hash = hash_of(digest)?;
        let staged = self.dir.path().join(hash);
        Some(if staged.exists() { staged } else { self.blobs.join(hash) })
    }
}

/// Deletes the blobs that are not `needed`, and the files of interrupted loads. No load must run.
pub(super) fn sweep(images: &Path, needed: &BTreeMap<&str, u64>) -> Result<()> {
    for file in directory::entries(&images.join(BLOBS))? {
        let digest = format!("sha256:{}", file.file_name().unwrap_or_default().display());
        if !needed.contains_key(digest.as_str()) {
            layout::delete(&file)?;
        }
    }
    directory::remove(&images.join(INCOMING))
}
