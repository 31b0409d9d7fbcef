//! File handling for `--merge`: symlink resolution, kubectl's lock file and atomic replacement.

use std::collections::BTreeSet;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use allotment_machinery::yaml;
use allotment_system::files::write_private;
use anyhow::{Context as _, bail};

/// The delay between lock attempts. All attempts together take one second.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(20);
const MAX_LOCK_ATTEMPTS: usize = 50;
/// The maximum length of a symlink chain, as on Linux.
const MAX_SYMLINKS: usize = 40;

/// Removes duplicate paths. Shell profiles often append the same file to `KUBECONFIG` repeatedly.
pub(super) fn distinct(paths: Vec<PathBuf>) -> Vec<PathBuf> {
    let mut known = BTreeSet::new();
    let canonical =
        |path: &PathBuf| fs::canonicalize(path).or_else(|_| std::path::absolute(path)).unwrap_or(path.clone());
    paths.into_iter().filter(|path| known.insert(canonical(path))).collect()
}

/// Follows symlinks, even if the final target does not exist.
fn resolve_symlinks(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..MAX_SYMLINKS {
        let Ok(target) = fs::read_link(&path) else { break };
        path = path.parent().unwrap_or(Path::new("")).join(target);
    }
    path
}

/// Reads a file in any encoding that kubectl reads, or returns `None` if it does not exist.
pub(crate) fn read_optional(path: &Path) -> anyhow::Result<Option<String>> {
    let context = || format!("cannot read the kubeconfig {}", path.display());
    match allotment_pki::input::read_file(path) {
        Ok(bytes) => Ok(Some(yaml::decode(&bytes).with_context(context)?.into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(context),
    }
}

/// Replaces the file under kubectl's lock, preserving symlinks. Returns `false`, without writing, if its content
/// differs from `before`.
///
/// # Errors
/// Fails if the file is locked, unreadable or unwritable.
pub(crate) fn replace(given_path: &Path, before: Option<&str>, text: &str) -> anyhow::Result<bool> {
    let path = resolve_symlinks(given_path);
    // kubectl locks the path that it was given, so lock both the symlink and its target.
    let mut locks = Vec::new();
    for path in [given_path, &path] {
        if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(dir);
            created.with_context(|| format!("cannot create directory {}", dir.display()))?;
        }
        if locks.is_empty() || path != given_path {
            locks.push(Lock::acquire(path)?);
        }
    }
    if read_optional(&path)?.as_deref() != before {
        return Ok(false);
    }
    write_private(&path, text.as_bytes()).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(true)
}

/// The `.lock` file that kubectl creates while it modifies a kubeconfig.
struct Lock(PathBuf);

impl Lock {
    fn acquire(path: &Path) -> anyhow::Result<Self> {
        let mut name = path.as_os_str().to_owned();
        name.push(".lock");
        let lock = PathBuf::from(name);
        // A lock is held for only milliseconds, unless its owner crashed.
        for _ in 0..MAX_LOCK_ATTEMPTS {
            match fs::OpenOptions::new().write(true).create_new(true).open(&lock) {
                Ok(_) => return Ok(Lock(lock)),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => std::thread::sleep(LOCK_RETRY_INTERVAL),
                Err(error) => return Err(error).with_context(|| format!("cannot create {}", lock.display())),
            }
        }
        bail!(
            "{} is locked by another command; try again, or remove {} if that command crashed",
            path.display(),
            lock.display()
        )
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // If this fails, the next attempt reports which file to remove.
        let _ = fs::remove_file(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preserves_symlink_and_locks_both_paths() {
        let temp = tempfile::tempdir().unwrap();
        let (link, target) = (temp.path().join("config"), temp.path().join("dotfiles/kubeconfig"));
        std::os::unix::fs::symlink("dotfiles/kubeconfig", &link).unwrap();
        let is_link = || fs::symlink_metadata(&link).unwrap().is_symlink();
        // The symlink is still dangling.
        assert!(replace(&link, None, "one").unwrap());
        assert_eq!((read_optional(&target).unwrap().as_deref(), is_link()), (Some("one"), true));
        for lock in ["config.lock", "dotfiles/kubeconfig.lock"] {
            let lock = temp.path().join(lock);
            fs::write(&lock, "").unwrap();
            let error = replace(&link, Some("one"), "two").unwrap_err();
            assert!(error.to_string().contains("locked by another command"), "{error:#}");
            assert_eq!(read_optional(&target).unwrap().as_deref(), Some("one"));
            fs::remove_file(&lock).unwrap();
        }
        assert!(!replace(&link, Some("another"), "two").unwrap(), "the content has changed");
        assert!(replace(&link, Some("one"), "two").unwrap());
        assert_eq!((read_optional(&target).unwrap().as_deref(), is_link()), (Some("two"), true));
        assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 2, "a lock file was left behind");
    }

    #[test]
    fn concurrent_writers_lose_no_updates() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("config");
        let add = |line: &str| loop {
            let before = read_optional(&path).unwrap();
            let after = format!("{}{line}\n", before.as_deref().unwrap_or_default());
            if replace(&path, before.as_deref(), &after).unwrap() {
                break;
            }
        };
        let lines: Vec<String> = (0..8).map(|number| format!("line {number}")).collect();
        std::thread::scope(|scope| {
            for line in &lines {
                scope.spawn(|| add(line));
            }
        });
        let text = read_optional(&path).unwrap().unwrap();
        let mut found: Vec<&str> = text.lines().collect();
        found.sort_unstable();
        assert_eq!(found, lines);
    }

    #[test]
    fn deduplicates_paths() {
        let temp = tempfile::tempdir().unwrap();
        let path = |name: &str| temp.path().join(name);
        fs::write(path("a"), "").unwrap();
        std::os::unix::fs::symlink("a", path("link")).unwrap();
        let twice = [path("a"), path("none"), path("."), path("link"), path("./a"), path("none")].to_vec();
        assert_eq!(distinct(twice), [path("a"), path("none"), path(".")]);
    }
}
