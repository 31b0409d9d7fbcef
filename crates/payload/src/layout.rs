//! Reads an OCI image layout from a directory or, without unpacking it, from a tar file.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};

use super::digest::Digest;
use super::directory;
use super::files::Files;
use super::image::{self, BlobStore, Descriptor, ImageManifest, read_json};
use super::tar_file::TarFile;

pub(super) const INDEX: &str = "index.json";

/// An OCI image layout.
pub(super) enum Layout {
    Directory(PathBuf),
    Archive(TarFile),
}

impl Layout {
    /// Reads the image with the given tag, or the only image.
    pub(super) fn read(&self, tag: Option<&str>) -> Result<Files> {
        if let Layout::Archive(TarFile { link: Some(link), .. }) = self {
            bail!("{link} is a link; replace it with a copy of its target");
        }
        let mut index: ImageManifest = read_json(self.file(INDEX)?)?;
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
            Layout::Archive(archive) => archive.open(name),
        }
    }
}

impl BlobStore for Layout {
    fn blob(&self, digest: &Digest) -> Result<Box<dyn Read + '_>> {
        self.file(&format!("blobs/{}", digest.to_string().replace(':', "/")))
    }

    fn has_image(&self, manifest: &Digest) -> bool {
        let Ok(blob) = self.blob(manifest) else { return false };
        // A damaged manifest counts as present, so that the damage is reported.
        let layers = read_json::<ImageManifest>(blob).map(|manifest| manifest.layers).unwrap_or_default();
        layers.iter().all(|layer| self.blob(&layer.digest).is_ok())
    }
}
