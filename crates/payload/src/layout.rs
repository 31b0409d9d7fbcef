//! Reads an OCI image layout from a directory or, without unpacking it, from a tar file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use super::digest::Digest;
use super::directory;
use super::files::Files;
use super::image::{self, BlobStore, Descriptor, ImageManifest, MAX_MANIFEST_BYTES};
use super::layers::{MAX_IMAGE_BYTES, invalid_archive, relative_path};

pub(super) const INDEX: &str = "index.json";
const MARKER: &str = "oci-layout";

/// An OCI image layout.
pub(super) enum Layout {
    Directory(PathBuf),
    Archive { path: PathBuf, entries: BTreeMap<String, Extent> },
}

/// The position of an entry's content in a tar file.
pub(super) struct Extent {
    offset: u64,
    size: u64,
}

impl Layout {
    /// Returns the layout at a canonical path, or `None` if there is something else.
    pub(super) fn open(path: &Path) -> Result<Option<Layout>> {
        if path.is_dir() {
            return Ok(path.join(MARKER).exists().then(|| Layout::Directory(path.to_owned())));
        }
        let file = File::open(path)?;
        ensure!(
            file.metadata()?.len() <= MAX_IMAGE_BYTES,
            "the file exceeds the limit of {} GiB",
            MAX_IMAGE_BYTES >> 30
        );
        let (mut archive, mut entries, mut link) = (tar::Archive::new(file), BTreeMap::new(), None);
        for entry in archive.entries_with_seek()? {
            let entry = match entry {
                Err(_) if entries.is_empty() => return Ok(None),
                entry => entry.map_err(invalid_archive)?,
            };
            let name = relative_path(&entry.path_bytes())?;
            if entry.link_name_bytes().is_some() {
                link = Some(name);
            } else {
                entries.insert(name, Extent { offset: entry.raw_file_position(), size: entry.size() });
            }
        }
        if !entries.contains_key(MARKER) {
            return Ok(None);
        }
        ensure!(link.is_none(), "{} is a link; replace it with a copy of its target", link.unwrap_or_default());
        Ok(Some(Layout::Archive { path: path.to_owned(), entries }))
    }

    /// Reads the image with the given tag, or the only image.
    pub(super) fn read(&self, tag: Option<&str>) -> Result<Files> {
        let mut bytes = Vec::new();
        self.file(INDEX)?.take(MAX_MANIFEST_BYTES + 1).read_to_end(&mut bytes)?;
        let mut index = ImageManifest::parse(&bytes)?;
        let tags: BTreeSet<_> = index.manifests.iter().filter_map(Descriptor::tag).collect();
        if let Some(tag) = tag {
            ensure!(tags.contains(tag), "the layout has no tag {tag:?}, only {tags:?}");
            index.manifests.retain(|image| image.tag() == Some(tag));
        } else {
            ensure!(index.is_one_image(), "the layout has several images; choose one of {tags:?} with oci:PATH:TAG");
        }
        image::read(self, index)
    }

    fn file(&self, name: &str) -> Result<Box<dyn Read>> {
        match self {
            Layout::Directory(root) => Ok(Box::new(directory::open(root, name)?)),
            Layout::Archive { path, entries } => {
                let extent = entries.get(name).with_context(|| format!("the archive has no {name}"))?;
                let mut file = File::open(path)?;
                file.seek(SeekFrom::Start(extent.offset))?;
                Ok(Box::new(file.take(extent.size)))
            }
        }
    }
}

impl BlobStore for Layout {
    fn blob(&self, digest: &Digest) -> Result<Box<dyn Read + '_>> {
        self.file(&format!("blobs/{}", digest.to_string().replace(':', "/")))
    }
}
