//! Chooses the source for a payload reference.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use allotment_core::releases::{Payload, PayloadSource, SourceError};
use anyhow::{Context as _, Result, bail, ensure};
use async_trait::async_trait;

use super::docker_archive::{self, MANIFEST, saved_images};
use super::files::{self, Files};
use super::layers::Layers;
use super::layout::{INDEX, Layout};
use super::tar_file::TarFile;
use super::{directory, registry};

const NO_TAGS: &str = "it is not an OCI layout, so it has no tags";

/// The [`PayloadSource`] of the binary. It uses the files and registry credentials of the process's user.
#[derive(Clone, Copy, Debug)]
pub struct Loader;

#[async_trait]
impl PayloadSource for Loader {
    async fn load(&self, reference: &str) -> Result<Arc<Payload>, SourceError> {
        let owned = reference.to_owned();
        let task = tokio::task::spawn_blocking(move || read(&owned).map(|(image, files)| files::parse(&image, files)));
        let reference = reference.to_owned();
        match task.await.unwrap_or_else(|panic| Err(panic.into())) {
            Ok(Ok(payload)) => Ok(Arc::new(payload)),
            Ok(Err(error)) => Err(SourceError::Invalid { reference, error }),
            Err(cause) => Err(SourceError::Unavailable { reference, cause: format!("{cause:#}") }),
        }
    }
}

/// Returns whether a payload came from the file system rather than a registry.
pub fn is_local(payload: &Payload) -> bool {
    payload.info.image.starts_with('/') || payload.info.image.starts_with("oci:/")
}

/// Returns the files, with a reference to them that depends on no working directory or registry tag.
fn read(reference: &str) -> Result<(String, Files)> {
    if Path::new(reference).try_exists()? {
        return read_path(reference, None);
    }
    match reference.split_once(':') {
        Some(("docker" | "oci" | "https" | "http", rest)) if rest.starts_with("//") => {
            registry::pull(&rest[2..], reference.starts_with("http:"))
        }
        Some(("oci" | "oci-archive" | "docker-archive", rest)) => match rest.split_once(':') {
            Some((path, tag)) => read_path(path, Some(tag)),
            None => read_path(rest, None),
        },
        _ if is_image_reference(reference) => registry::pull(reference, false),
        _ => bail!("no such file or directory; for an image, use HOST/REPOSITORY:TAG or HOST/REPOSITORY@DIGEST"),
    }
}

/// Requires a host and a tag or digest, so that a mistyped path is not sent to a registry.
fn is_image_reference(text: &str) -> bool {
    text.split_once('/').is_some_and(|(host, rest)| {
        (host == "localhost" || host.contains(['.', ':'])) && !host.starts_with('.') && rest.contains(':')
    })
}

fn read_path(path: &str, tag: Option<&str>) -> Result<(String, Files)> {
    let path = Path::new(path).canonicalize()?;
    ensure!(path.is_dir() || path.is_file(), "it is neither a directory nor a regular file");
    let files = if path.is_dir() { read_directory(&path, tag)? } else { read_archive(&path, tag)? };
    let path = path.to_str().context("the path is not UTF-8")?;
    Ok((tag.map_or_else(|| path.to_owned(), |tag| format!("oci:{path}:{tag}")), files))
}

fn read_directory(path: &Path, tag: Option<&str>) -> Result<Files> {
    if path.join(directory::OCI_MARKER).exists() {
        return Layout::Directory(path.to_owned()).read(tag);
    }
    ensure!(tag.is_none(), NO_TAGS);
    directory::read(path)
}

/// Reads a tar file that contains a saved image, or the payload's files directly.
fn read_archive(path: &Path, tag: Option<&str>) -> Result<Files> {
    let archive = TarFile::index(path)?;
    if archive.size(directory::OCI_MARKER).is_some() {
        return Layout::Archive(archive).read(tag);
    }
    if let Some(images) = archive.open(MANIFEST).ok().and_then(saved_images) {
        return docker_archive::read(&archive, images, tag);
    }
    ensure!(tag.is_none(), NO_TAGS);
    let mut layers = Layers::default();
    layers.add(File::open(path)?)?;
    let files = layers.into_files();
    let is_image = files.contains_key(INDEX) || files.get(MANIFEST).and_then(|it| saved_images(&it[..])).is_some();
    ensure!(!is_image, "it is a compressed OCI layout or Docker archive; decompress it with gunzip or unzstd");
    Ok(files)
}
