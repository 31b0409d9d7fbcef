//! Reads a payload from a directory.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use allotment_core::releases::{PAYLOAD_DIRECTORIES, retain_payload_files};
use anyhow::{Context as _, Result, ensure};

use super::files::{Budget, Files};

/// Reads the payload under a canonical path.
pub(super) fn read(root: &Path) -> Result<Files> {
    let mut paths = BTreeMap::new();
    for directory in std::iter::once("").chain(PAYLOAD_DIRECTORIES) {
        let Ok(metadata) = root.join(directory.trim_end_matches('/')).symlink_metadata() else { continue };
        if metadata.is_file() {
            continue;
        }
        paths.insert(directory.to_owned(), ());
        for entry in fs::read_dir(resolve(root, directory)?).with_context(|| format!("cannot list ./{directory}"))? {
            let entry = entry?;
            if !entry.file_type()?.is_dir() {
                paths.insert(format!("{directory}{}", entry.file_name().to_string_lossy()), ());
            }
        }
    }
    retain_payload_files(&mut paths);

    let (mut files, mut budget) = (Files::new(), Budget::default());
    for path in paths.into_keys() {
        let bytes = if path.ends_with('/') {
            Vec::new()
        } else {
            let file = open(root, &path)?;
            budget.read(&path, file.metadata()?.len(), file)?
        };
        files.insert(path, bytes);
    }
    Ok(files)
}

/// Opens a regular file under a canonical path.
pub(super) fn open(root: &Path, path: &str) -> Result<File> {
    let resolved = resolve(root, path)?;
    ensure!(resolved.is_file(), "{path} is not a regular file");
    File::open(resolved).with_context(|| format!("cannot open {path}"))
}

/// Follows links that stay under the root, as those of a mounted ConfigMap do.
fn resolve(root: &Path, path: &str) -> Result<PathBuf> {
    let resolved = root.join(path).canonicalize().with_context(|| format!("cannot open {path}"))?;
    ensure!(resolved.starts_with(root), "{path} is a link that escapes the payload; replace it with a copy");
    Ok(resolved)
}
