//! Keeps the newest backups in a directory.

use std::fs::{self, File};
use std::io::{BufReader, ErrorKind};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use allotment_controllers::providers::host_name::digest;
use allotment_store::verify_archive;
use anyhow::{Context as _, Result, ensure};
use jiff::Timestamp;
use jiff::civil::DateTime;

use crate::output::note;

/// The start of a file's name, in UTC. Files with other names are never deleted.
const STEM_FORMAT: &str = "platform-%Y%m%dT%H%M%S%.3fZ";

pub(super) struct Rotation {
    dir: PathBuf,
    count: NonZeroUsize,
}

/// The backups of one platform. A new, empty platform on the same directory must not displace those of a lost one.
pub(super) struct Series {
    suffix: String,
}

impl Series {
    /// `ca` is the certificate of the platform's CA as PEM, which a restore keeps.
    pub(super) fn of(ca: &str) -> Self {
        Series { suffix: format!("-{}.backup", digest(ca.trim().as_bytes())) }
    }

    /// Renames a file from [`Rotation::next_path`], and returns its new path.
    pub(super) fn adopt(&self, path: &Path) -> Result<PathBuf> {
        let mut adopted = path.with_extension("").into_os_string();
        adopted.push(&self.suffix);
        fs::rename(path, &adopted).with_context(|| format!("cannot rename {}", path.display()))?;
        Ok(adopted.into())
    }

    fn has(&self, path: &Path) -> bool {
        let stem = path.file_name().and_then(|name| name.to_str()?.strip_suffix(&self.suffix));
        stem.is_some_and(|stem| DateTime::strptime(STEM_FORMAT, stem).is_ok())
    }
}

impl Rotation {
    pub(super) fn open(dir: &Path, count: NonZeroUsize) -> Result<Self> {
        ensure!(dir.is_dir(), "--keep needs a directory, but {} is none; create it first", dir.display());
        Ok(Rotation { dir: dir.to_owned(), count })
    }

    /// Returns the path for a backup whose platform is not known yet.
    pub(super) fn next_path(&self) -> PathBuf {
        self.dir.join(format!("{}.backup", Timestamp::now().strftime(STEM_FORMAT)))
    }

    /// Deletes the oldest files of the same platform. Call it only once `latest` is verified.
    pub(super) fn delete_surplus(&self, latest: &Path, series: &Series) -> Result<()> {
        let mut kept = 1;
        for path in self.list_before(latest, series)?.iter().rev() {
            if kept == self.count.get() {
                delete(path)?;
            } else if is_intact(path) {
                kept += 1;
            } else {
                note(&format!("warning: the backup {} is damaged or unreadable, and does not count", path.display()));
            }
        }
        Ok(())
    }

    /// Returns the earlier files, oldest first. Leaving the later ones keeps two runs from deleting each other's.
    fn list_before(&self, latest: &Path, series: &Series) -> Result<Vec<PathBuf>> {
        let mut earlier = Vec::new();
        for entry in fs::read_dir(&self.dir).with_context(|| format!("cannot read {}", self.dir.display()))? {
            let path = entry?.path();
            if series.has(&path) && path.is_file() && path.as_path() < latest {
                earlier.push(path);
            }
        }
        earlier.sort();
        Ok(earlier)
    }
}

fn is_intact(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| verify_archive(BufReader::new(file)).is_ok())
}

fn delete(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        // Another run was faster.
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        result => result.with_context(|| format!("cannot delete the old backup {}", path.display()))?,
    }
    note(&format!("Deleted {}.", path.display()));
    Ok(())
}
