//! Lets other users reach paths below closed directories, such as root's home, without changing the machine.
//!
//! In a private mount namespace, an empty file system covers each closed directory. Only the entries that lead to the
//! requested paths are mounted into it again, and they keep their owners and modes.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};

use crate::run::output;

/// The bits of a directory's mode that let other users pass through it, and also list it.
const OTHERS_ENTER: u32 = 0o001;
const OTHERS_LIST: u32 = 0o005;

/// Covers the directory `$0` and restores the entries `$@`. The working directory still refers to the covered one.
const OPEN_DIRECTORY: &str = r#"
set -e
cd "$0"
mount --no-mtab --types tmpfs --options mode=755 open "$0"
for entry; do
    if [ -L "./$entry" ]; then
        cp --no-dereference "./$entry" "$0"
        continue
    fi
    if [ -d "./$entry" ]; then mkdir "$0/$entry"; else touch "$0/$entry"; fi
    mount --no-mtab --no-canonicalize --rbind "./$entry" "$0/$entry"
done
"#;

/// Closed directories, with the entries that must be visible in each. A directory sorts before those below it.
type ClosedDirectories = BTreeMap<PathBuf, BTreeSet<OsString>>;

/// A mount namespace that exists while this value does, or while a process is in it.
pub(super) struct MountNamespace(File);

impl MountNamespace {
    /// Creates a namespace in which every user can reach the absolute `paths`. Returns `None` if they already can.
    pub(super) fn opening(paths: &BTreeSet<PathBuf>) -> Result<Option<Self>> {
        let closed = find_closed_directories(paths)?;
        if closed.is_empty() {
            return Ok(None);
        }

        let namespace = MountNamespace::create()?;
        for (dir, entries) in closed {
            let [nsenter, argument] = namespace.prefix();
            let mut open = Command::new(nsenter);
            open.arg(argument).args(["sh", "-c", OPEN_DIRECTORY]).arg(&dir).args(entries);
            output(&mut open).with_context(|| format!("cannot make {} reachable", dir.display()))?;
        }
        Ok(Some(namespace))
    }

    /// Returns the words that run a command in the namespace. The command starts in `/`.
    pub(super) fn prefix(&self) -> [String; 2] {
        ["nsenter".to_owned(), format!("--mount=/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())]
    }

    fn create() -> Result<Self> {
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "--propagation=private", "sh", "-c", "echo; exec cat"]);
        unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = unshare.spawn().context("cannot run unshare")?;

        // Until it prints its line, the child may still be in the machine's namespace.
        let stdout = child.stdout.as_mut().context("cannot read the output of unshare")?;
        if stdout.read_exact(&mut [0]).is_err() {
            let errors = child.wait_with_output()?.stderr;
            bail!("cannot create a mount namespace: {}", String::from_utf8_lossy(&errors).trim());
        }

        let namespace = File::open(format!("/proc/{}/ns/mnt", child.id()));
        // This closes the child's standard input.
        child.wait()?;
        Ok(MountNamespace(namespace.context("cannot open the new mount namespace")?))
    }
}

/// Finds the directories that keep other users from `paths`. Ignores paths that do not exist.
fn find_closed_directories(paths: &BTreeSet<PathBuf>) -> Result<ClosedDirectories> {
    let mut closed = ClosedDirectories::new();
    for path in paths {
        let Ok(resolved) = path.canonicalize() else { continue };

        // A symbolic link and its target can be below different closed directories.
        for step in path.ancestors().chain(resolved.ancestors()) {
            let (Some(parent), Some(name)) = (step.parent(), step.file_name()) else { continue };
            if !permits(parent, OTHERS_ENTER)? {
                closed.entry(parent.canonicalize()?).or_default().insert(name.to_owned());
            }
        }

        if resolved.is_dir() && !permits(&resolved, OTHERS_LIST)? {
            let names = closed.entry(resolved.clone()).or_default();
            for entry in fs::read_dir(&resolved)? {
                names.insert(entry?.file_name());
            }
        }
    }
    Ok(closed)
}

fn permits(dir: &Path, bits: u32) -> Result<bool> {
    let metadata = dir.metadata().with_context(|| format!("cannot read the mode of {}", dir.display()))?;
    Ok(metadata.mode() & bits == bits)
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn opens_only_the_entries_that_lead_to_a_path() {
        let temporary = tempfile::tempdir().unwrap();
        let base = temporary.path().canonicalize().unwrap();
        for (dir, mode) in [
            ("home", 0o700),
            ("home/python", 0o755),
            ("home/private", 0o755),
            ("parent", 0o750),
            ("parent/clone", 0o700),
            ("parent/clone/src", 0o755),
            ("passage", 0o711),
        ] {
            fs::create_dir(base.join(dir)).unwrap();
            fs::set_permissions(base.join(dir), Permissions::from_mode(mode)).unwrap();
        }
        symlink("../home/python", base.join("passage/link")).unwrap();

        let paths = ["passage/link", "parent/clone", "home/missing"].map(|path| base.join(path));
        let mut closed = find_closed_directories(&paths.into()).unwrap();
        // The modes of the temporary directory and its parents depend on the machine.
        closed.retain(|dir, _| !base.starts_with(dir));

        let expected = [("home", "python"), ("parent", "clone"), ("parent/clone", "src")];
        let expected = expected.map(|(dir, entry)| (base.join(dir), BTreeSet::from([OsString::from(entry)])));
        assert_eq!(closed, ClosedDirectories::from(expected));
    }
}
