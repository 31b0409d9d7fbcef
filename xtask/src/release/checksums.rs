//! `cargo xtask checksums`: one `SHA256SUMS` for all files of a release.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use super::archive::sha256;
use crate::run::info;

/// Writes `SHA256SUMS` for the archives, images and charts in `dir`.
pub(super) fn write(dir: &Path) -> Result<()> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("cannot read {}", dir.display()))? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name.starts_with("allot") && [".tar", ".tar.gz", ".tgz"].iter().any(|end| name.ends_with(end)));
    names.sort();
    ensure!(!names.is_empty(), "{} has no files of a release; run `cargo xtask dist`", dir.display());
    let lines = names.iter().map(|name| Ok(format!("{}  {name}\n", sha256(&dir.join(name))?)));
    let file = dir.join("SHA256SUMS");
    fs::write(&file, lines.collect::<Result<String>>()?)?;
    info(&format!("wrote {}", file.display()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_only_the_files_of_a_release() {
        let dir = tempfile::tempdir().unwrap();
        assert!(write(dir.path()).is_err());
        let released = ["allot-1-linux.tar.gz", "allot-image.tar", "allotment-1.tgz"];
        for name in released.iter().chain(&["SHA256SUMS", "allot", "other.tar"]) {
            fs::write(dir.path().join(name), "abc").unwrap();
        }
        write(dir.path()).unwrap();
        let line = |name| format!("ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad  {name}\n");
        assert_eq!(fs::read_to_string(dir.path().join("SHA256SUMS")).unwrap(), released.map(line).concat());
    }
}
