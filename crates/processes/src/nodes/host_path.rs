//! Opens paths in a mounted directory, in which Pods can replace any name with a link.

use std::fs::File;
use std::path::PathBuf;

use allotment_api::nodes::Mount;
use anyhow::{Context as _, Result, bail, ensure};
use rustix::fs::{CWD, FileType, Mode, OFlags, ResolveFlags, fchmod, fstat, mkdirat, openat2};
use rustix::io::Errno;

const LOOK_UP: OFlags = OFlags::PATH.union(OFlags::CLOEXEC);
/// The mode that a kubelet gives to such a file.
const NEW_FILE_MODE: Mode = Mode::from_raw_mode(0o644);

/// Opens a directory that has no link in its path.
pub(super) fn open_directory(directory: &str) -> Result<File> {
    let opened = openat2(CWD, directory, LOOK_UP | OFlags::DIRECTORY, Mode::empty(), ResolveFlags::NO_SYMLINKS);
    opened.map(File::from).with_context(|| format!("cannot open the mounted directory {directory}"))
}

/// Checks that a path in a mount has the `hostPath` type `kind`, or can be created.
pub(super) fn prepare(mount: &Mount, relative: &str, kind: &str) -> Result<()> {
    let directory = open_directory(&mount.directory)?;
    let relative = if relative.is_empty() { "." } else { relative };
    let found = match openat2(&directory, relative, LOOK_UP, Mode::empty(), ResolveFlags::BENEATH) {
        Ok(file) => FileType::from_raw_mode(fstat(file)?.st_mode),
        Err(Errno::NOENT) => return create(&directory, mount, relative, kind),
        Err(Errno::XDEV) => bail!("a link in the path is absolute or leaves the mount; mount its target too"),
        // A Pod may own a directory of the path, which the kubelet can still read.
        Err(Errno::ACCESS) => return Ok(()),
        Err(error) => bail!("cannot read it: {error}"),
    };
    let expected = match kind {
        "" => found,
        "Directory" | "DirectoryOrCreate" => FileType::Directory,
        "File" | "FileOrCreate" => FileType::RegularFile,
        "Socket" => FileType::Socket,
        "CharDevice" => FileType::CharacterDevice,
        _ => FileType::BlockDevice,
    };
    ensure!(found == expected, "it does not have the type {kind}; correct the path or the type");
    Ok(())
}

fn create(directory: &File, mount: &Mount, relative: &str, kind: &str) -> Result<()> {
    let may_create = matches!(kind, "" | "DirectoryOrCreate" | "FileOrCreate") && !mount.read_only;
    ensure!(may_create, "it does not exist in {}; create it", mount.directory);
    match kind {
        "FileOrCreate" => create_file(directory, relative),
        // Another volume of the Pod may be a file in this directory.
        "DirectoryOrCreate" => match create_directories(directory, relative) {
            // A Pod may own the parent, in which the kubelet can still create it.
            Ok(()) | Err(Errno::ACCESS) => Ok(()),
            Err(error) => bail!("cannot create it: {error}; check its parent directories"),
        },
        // The kubelet creates a missing `subPath` as a directory.
        _ => Ok(()),
    }
}

/// Creates the missing directories of a path. They get the mode of `root`, like those of a kubelet's `subPath`.
fn create_directories(root: &File, relative: &str) -> Result<(), Errno> {
    let mode = Mode::from_raw_mode(fstat(root)?.st_mode);
    let mut path = PathBuf::from(".");
    for name in relative.split('/') {
        let parent = openat2(root, &path, LOOK_UP | OFlags::DIRECTORY, Mode::empty(), ResolveFlags::BENEATH)?;
        path.push(name);
        match mkdirat(&parent, name, mode) {
            Err(Errno::EXIST) => continue,
            result => result?,
        }

        // The umask has narrowed the mode.
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let created = openat2(&parent, name, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS)?;
        fchmod(created, mode)?;
    }
    Ok(())
}

fn create_file(directory: &File, relative: &str) -> Result<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    match openat2(directory, relative, flags, NEW_FILE_MODE, ResolveFlags::BENEATH) {
        Ok(file) => Ok(fchmod(file, NEW_FILE_MODE)?),
        Err(error) => bail!("cannot create it: {error}; check that its directory exists"),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn checks_the_type_and_stays_in_the_directory() {
        let temporary = tempfile::tempdir().unwrap();
        let outside = temporary.path().canonicalize().unwrap();
        let directory = outside.join("src");
        fs::create_dir_all(directory.join("dir")).unwrap();
        fs::set_permissions(&directory, fs::Permissions::from_mode(0o775)).unwrap();
        fs::write(directory.join("file"), "").unwrap();
        symlink("..", directory.join("out")).unwrap();
        symlink("dir", directory.join("in")).unwrap();
        let mount = Mount::new(directory.to_str().unwrap(), "/src");
        for (relative, kind, is_accepted) in [
            ("", "Directory", true),
            ("in", "Directory", true),
            ("file", "File", true),
            ("file", "", true),
            ("file", "DirectoryOrCreate", false),
            ("dir", "File", false),
            ("missing", "File", false),
            ("missing", "Directory", false),
            ("missing", "", true),
            ("missing/log", "FileOrCreate", false),
            ("in/state/logs", "DirectoryOrCreate", true),
            ("in/state/logs/log", "FileOrCreate", true),
            ("new", "FileOrCreate", true),
            ("out", "", false),
            ("out/new", "FileOrCreate", false),
            ("out/new", "DirectoryOrCreate", false),
        ] {
            assert_eq!(prepare(&mount, relative, kind).is_ok(), is_accepted, "{relative} {kind}");
        }
        assert!(directory.join("new").is_file());
        assert_eq!(fs::metadata(directory.join("dir/state")).unwrap().permissions().mode() & 0o777, 0o775);
        assert!(!directory.join("missing").exists() && !outside.join("new").exists());
    }
}
