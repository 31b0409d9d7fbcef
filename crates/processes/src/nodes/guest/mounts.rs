//! Mounts file systems, and creates their mount points.

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use anyhow::{Context as _, Result};
use rustix::mount::{self, MountFlags};

pub(super) fn mount(kind: &str, target: &Path, options: &str) -> Result<()> {
    let failure = || format!("cannot mount {kind} at {}", target.display());
    fs::create_dir_all(target).with_context(failure)?;
    mount::mount(kind, target, kind, MountFlags::empty(), CString::new(options)?.as_c_str()).with_context(failure)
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
    mount::mount_remount(target, MountFlags::BIND | MountFlags::RDONLY, "")
        .with_context(|| format!("cannot make {} read-only", target.display()))
}

fn create_mount_point(path: &Path, is_dir: bool) -> io::Result<()> {
    match (path.exists(), is_dir) {
        (true, _) => Ok(()),
        (false, true) => fs::create_dir_all(path),
        (false, false) => fs::create_dir_all(path.with_file_name("")).and_then(|()| File::create(path).map(drop)),
    }
}
