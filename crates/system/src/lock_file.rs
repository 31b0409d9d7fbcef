//! A lock file that prevents two instances of a provider from running at once.
//!
//! # Guarantees
//! There is at most one holder, even if the file is deleted and recreated concurrently.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Creates and locks the file, or returns `None` if it is already locked. Dropping the file releases the lock.
///
/// # Errors
/// Fails if the file cannot be created or the file system does not support locks.
pub fn try_lock(path: &Path) -> io::Result<Option<File>> {
    loop {
        let file = File::create(path)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        // A lock on a file that was deleted after it was opened protects nothing, so retry in that case.
        if is_same_file(&file, path)? {
            return Ok(Some(file));
        }
    }
}

/// Deletes a held lock file, then releases the lock.
///
/// # Errors
/// Fails if the file cannot be deleted. A leftover file is harmless.
pub fn remove(held: File, path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;
    drop(held);
    Ok(())
}

fn is_same_file(file: &File, path: &Path) -> io::Result<bool> {
    let opened = file.metadata()?;
    match fs::metadata(path) {
        Ok(found) => Ok((found.dev(), found.ino()) == (opened.dev(), opened.ino())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_is_exclusive_across_deletion() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("lock");
        let first = try_lock(&path).unwrap().expect("the lock is free");
        assert!(try_lock(&path).unwrap().is_none(), "the lock is held");
        let waiter = File::open(&path).unwrap();
        remove(first, &path).unwrap();
        // The waiter can lock the deleted file, which must not count as holding the lock.
        waiter.try_lock().unwrap();
        assert!(!is_same_file(&waiter, &path).unwrap());
        let next = try_lock(&path).unwrap().expect("the lock is free");
        assert!(!is_same_file(&waiter, &path).unwrap() && is_same_file(&next, &path).unwrap());
        remove(next, &path).unwrap();
        assert!(!path.exists());
    }
}
