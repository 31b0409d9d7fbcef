//! Keeps the newest backups in a directory.

use std::fs;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use jiff::Timestamp;
use jiff::civil::DateTime;

use crate::output::note;

/// The name of a file, in UTC. Files with other names are never deleted.
const NAME_FORMAT: &str = "platform-%Y%m%dT%H%M%S%.3fZ.backup";

pub(super) struct Rotation {
    dir: PathBuf,
    count: NonZeroUsize,
}

impl Rotation {
    pub(super) fn open(dir: &Path, count: NonZeroUsize) -> Result<Self> {
        ensure!(dir.is_dir(), "--keep needs a directory, but {} is none; create it first", dir.display());
        Ok(Rotation { dir: dir.to_owned(), count })
    }

    pub(super) fn next_path(&self) -> PathBuf {
        self.dir.join(Timestamp::now().strftime(NAME_FORMAT).to_string())
    }

    /// Deletes the oldest files. Call it only once `latest` is verified. That file stays even if the clock has gone back.
    pub(super) fn delete_surplus(&self, latest: &Path) -> Result<()> {
        let mut earlier = Vec::new();
        for entry in fs::read_dir(&self.dir).with_context(|| format!("cannot read {}", self.dir.display()))? {
            let entry = entry?;
            let is_backup = DateTime::strptime(NAME_FORMAT, entry.file_name().as_encoded_bytes()).is_ok();
            if is_backup && entry.path() != latest {
                earlier.push(entry.path());
            }
        }
        earlier.sort();

        for path in earlier.iter().rev().skip(self.count.get() - 1) {
            fs::remove_file(path).with_context(|| format!("cannot delete the old backup {}", path.display()))?;
            note(&format!("Deleted {}.", path.display()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_newest_and_the_latest_and_other_files() {
        let dir = tempfile::tempdir().unwrap();
        let rotation = Rotation::open(dir.path(), NonZeroUsize::new(2).unwrap()).unwrap();
        let dated = |year: u32| dir.path().join(format!("platform-{year}0101T000000.000Z.backup"));
        let paths =
            [dated(2001), dated(2998), dated(2999), dir.path().join("platform-old.backup"), rotation.next_path()];
        paths.iter().for_each(|path| fs::write(path, "").unwrap());

        rotation.delete_surplus(&paths[4]).unwrap();
        assert_eq!(paths.map(|path| path.exists()), [false, false, true, true, true]);
    }
}
