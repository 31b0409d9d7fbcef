//! Mounts file systems, and creates their mount points.

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use anyhow::{Context as _, Result};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::mount::{self, MountFlags};

/// In a user namespace, a remount must repeat these flags.
const LOCKED_FLAGS: [(StatVfsMountFlags, MountFlags); 3] = [
    (StatVfsMountFlags::NOSUID, MountFlags::NOSUID),
    (StatVfsMountFlags::NODEV, MountFlags::NODEV),
    (StatVfsMountFlags::NOEXEC, MountFlags::NOEXEC),
];

pub(super) fn mount(kind: &str, target: &Path, options: &str) -> Result<()> {
    mount_with(kind, target, MountFlags::empty(), options)
}

pub(super) fn mount_read_only(kind: &str, target: &Path) -> Result<()> {
    mount_with(kind, target, MountFlags::RDONLY, "")
}

fn mount_with(kind: &str, target: &Path, flags: MountFlags, options: &str) -> Result<()> {
    let failure = || format!("cannot mount {kind} at {}", target.display());
    fs::create_dir_all(target).with_context(failure)?;
    mount::mount(kind, target, kind, flags, CString::new(options)?.as_c_str()).with_context(failure)
}

/// Shows `lower` at `target`, and keeps changes in `scratch`.
pub(super) fn overlay(lower: &Path, scratch: &Path, target: &Path) -> Result<()> {
    let [upper, work] = ["upper", "work"].map(|dir| scratch.join(dir));
    [&upper, &work].into_iter().try_for_each(fs::create_dir_all)?;
    let options = format!("lowerdir={},upperdir={},workdir={}", lower.display(), upper.display(), work.display());
    mount("overlay", target, &options)
}

pub(super) fn bind(source: &Path, target: &Path) -> Result<()> {
    let failure = || format!("cannot mount {} at {}", source.display(), target.display());
    create_mount_point(target, source.is_dir()).with_context(failure)?;
    mount::mount_bind_recursive(source, target).with_context(failure)
}

pub(super) fn bind_read_only(source: &Path, target: &Path) -> Result<()> {
    bind(source, target)?;
    make_read_only(target)
}

/// Changes only this mount, and neither its file system nor the mounts below it.
pub(super) fn make_read_only(target: &Path) -> Result<()> {
    let current = statvfs(target)?.f_flag;
    let kept = LOCKED_FLAGS.into_iter().filter(|(flag, _)| current.contains(*flag)).map(|(_, flag)| flag);
    mount::mount_remount(target, kept.chain([MountFlags::BIND, MountFlags::RDONLY]).collect(), "")
        .with_context(|| format!("cannot make {} read-only", target.display()))
}

fn create_mount_point(path: &Path, is_dir: bool) -> io::Result<()> {
    match (path.exists(), is_dir) {
        (true, _) => Ok(()),
        (false, true) => fs::create_dir_all(path),
        (false, false) => fs::create_dir_all(path.with_file_name("")).and_then(|()| File::create(path).map(drop)),
    }
}
