//! Creates files and directories that only their owner can read.

use std::fs;
use std::io::{self, Write};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, linkat};
use tempfile::NamedTempFile;

/// Creates a directory that only the current user can access.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & 0o077 != 0 && fs::read_dir(path)?.next().is_none() {
        // Restrict an existing directory only if it is empty.
        fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
    }
    Ok(())
}

/// Creates a temporary directory that only the current user can access.
pub fn private_temp_dir(prefix: &str) -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(fs::Permissions::from_mode(0o700)).tempdir()
}

/// Makes the creation, renaming and removal of a directory's entries durable.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    fs::File::open(path)?.sync_all()
}

/// Atomically writes a file with mode 0600.
pub fn write_private(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}", std::process::id()));
    let temporary = path.with_file_name(name);
    let _ = fs::remove_file(&temporary);
    let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    let written = file.write_all(content).and_then(|()| file.sync_data()).and_then(|()| fs::rename(&temporary, path));
    if written.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    written
}

/// A file with mode 0600 that gets its name only once it is complete, and never replaces another.
pub struct NewFile {
    path: PathBuf,
    content: Content,
}

enum Content {
    /// The kernel removes such a file even if the process is killed.
    Unnamed(fs::File),
    Named(NamedTempFile),
}

impl NewFile {
    /// Starts the file. Fails with [`io::ErrorKind::AlreadyExists`] if the path is taken.
    pub fn create(path: &Path) -> io::Result<Self> {
        if path.symlink_metadata().is_ok() {
            return Err(exists());
        }
        let content = match open_unnamed(parent(path)) {
            Some(file) => Content::Unnamed(file),
            None => Content::Named(NamedTempFile::with_prefix_in(".allot-", parent(path))?),
        };
        Ok(NewFile { path: path.to_owned(), content })
    }

    pub fn as_file(&self) -> &fs::File {
        match &self.content {
            Content::Unnamed(file) => file,
            Content::Named(file) => file.as_file(),
        }
    }

    /// Gives the file its name, durably.
    pub fn publish(self) -> io::Result<()> {
        self.as_file().sync_all()?;
        let linked = match self.content {
            Content::Unnamed(file) => {
                linkat(CWD, descriptor_path(&file), CWD, &self.path, AtFlags::SYMLINK_FOLLOW).map_err(io::Error::from)
            }
            Content::Named(file) => file.persist_noclobber(&self.path).map(drop).map_err(io::Error::from),
        };
        match linked {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Err(exists()),
            linked => linked.and_then(|()| sync_dir(parent(&self.path))),
        }
    }
}

/// Opens a file without a name, if the system and the directory's file system can name it later.
#[cfg(target_os = "linux")]
fn open_unnamed(dir: &Path) -> Option<fs::File> {
    use rustix::fs::{Mode, OFlags};
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    let file = fs::File::from(rustix::fs::open(dir, flags, Mode::RUSR | Mode::WUSR).ok()?);
    descriptor_path(&file).exists().then_some(file)
}

#[cfg(not(target_os = "linux"))]
fn open_unnamed(_dir: &Path) -> Option<fs::File> {
    None
}

fn descriptor_path(file: &fs::File) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()))
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn exists() -> io::Error {
    io::Error::new(io::ErrorKind::AlreadyExists, "the file exists; choose another name")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_file_is_private_appears_last_and_replaces_nothing() {
        let dir = private_temp_dir("test").unwrap();
        let path = dir.path().join("file");
        drop(NewFile::create(&path).unwrap());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);

        let first = NewFile::create(&path).unwrap();
        let second = NewFile::create(&path).unwrap();
        first.as_file().write_all(b"first").unwrap();
        assert!(!path.exists());
        first.publish().unwrap();
        assert_eq!(second.publish().unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
