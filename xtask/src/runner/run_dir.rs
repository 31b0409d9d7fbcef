//! Gives each of several simultaneous runs a directory of its own.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context as _, Result};

/// Returns the directory for the files of this run. No other run uses it until this process ends.
pub(crate) fn run_dir() -> Result<&'static Path> {
    static LOCKED: OnceLock<(PathBuf, File)> = OnceLock::new();
    if let Some((dir, _)) = LOCKED.get() {
        return Ok(dir);
    }
    let locked = lock_unused(&super::results_dir()?)?;
    Ok(&LOCKED.get_or_init(|| locked).0)
}

/// Locks `results` or, if that is in use, the first unused of its subdirectories `2`, `3` and so on.
fn lock_unused(results: &Path) -> Result<(PathBuf, File)> {
    let (mut dir, mut number) = (results.to_owned(), 1);
    loop {
        fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let lock = File::open(&dir).with_context(|| format!("cannot open {}", dir.display()))?;
        match lock.try_lock() {
            Ok(()) => return Ok((dir, lock)),
            Err(TryLockError::WouldBlock) => number += 1,
            Err(error) => return Err(error).with_context(|| format!("cannot lock {}", dir.display())),
        }
        dir = results.join(number.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::lock_unused;

    #[test]
    fn simultaneous_runs_get_different_directories() {
        let results = tempfile::tempdir().unwrap();
        let runs = [(); 3].map(|()| lock_unused(results.path()).unwrap());
        let expected = ["", "2", "3"].map(|name| results.path().join(name));
        assert_eq!(runs.map(|(dir, _)| dir), expected);
    }
}
