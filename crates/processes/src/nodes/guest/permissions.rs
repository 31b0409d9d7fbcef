//! Lets the platform's user delete what Pods write in a mounted directory.
//!
//! Root in a Pod is that user, but other users are its subordinate IDs. Deleting a file takes only permission in its
//! directory. So each directory of a subordinate ID gets the user's group and full access for it, and the Pod stays its
//! owner.
//!
//! # Guarantees
//! The walk follows no link, and changes neither a file nor a directory that the user owns.

use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use rustix::fs::{
    AtFlags, Dir, FileType, Gid, Mode, OFlags, ResolveFlags, Statx, StatxFlags, fchmod, fchown, openat2, statx,
};
use rustix::io::Errno;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use crate::nodes::host_path::open_directory;
use crate::nodes::mounts::{Desired, load_desired};

const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a walk, as a multiple of its duration. A large tree then takes 2% of a core.
const PAUSE_FACTOR: u32 = 50;
/// The first walk of a tree reads the disk, and says little about the next one.
const MAX_INTERVAL: Duration = Duration::from_secs(60);
/// Each level holds two file descriptors.
const MAX_DEPTH: usize = 256;

/// Walks the writable mounts of the machine in the working directory, until SIGTERM has caused a last walk.
pub(super) async fn keep_deletable() -> Result<()> {
    let mut terminations = signal(SignalKind::terminate())?;
    let mut mounts = load_desired(Path::new("."))?;
    mounts.retain(Desired::is_writable);
    // Many clusters can have the same directory.
    mounts.sort_by(|first, second| first.mount.directory.cmp(&second.mount.directory));
    mounts.dedup_by(|first, second| first.mount.directory == second.mount.directory);
    loop {
        let started = Instant::now();
        walk_all(&mounts);
        let pause = (started.elapsed() * PAUSE_FACTOR).clamp(MIN_INTERVAL, MAX_INTERVAL);
        if timeout(pause, terminations.recv()).await.is_ok() {
            walk_all(&mounts);
            return Ok(());
        }
    }
}

fn walk_all(mounts: &[Desired]) {
    for desired in mounts {
        // The pool reports a directory that has gone.
        if let Ok(directory) = open_directory(&desired.mount.directory) {
            let _ = open(&directory, c".").and_then(|directory| walk(&directory, desired.since, 0));
        }
    }
}

fn walk(directory: &OwnedFd, since: i64, depth: usize) -> rustix::io::Result<()> {
    // This fails for an owner outside the user namespace, whose directories no Pod has created.
    let _ = open_to_user(directory, since);
    if depth == MAX_DEPTH {
        return Ok(());
    }
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let may_be_directory = matches!(entry.file_type(), FileType::Directory | FileType::Unknown);
        if may_be_directory && name != c"." && name != c".." {
            // Pods and the user change the tree meanwhile.
            let _ = open(directory, name).and_then(|child| walk(&child, since, depth + 1));
        }
    }
    Ok(())
}

fn open(parent: impl AsFd, name: &std::ffi::CStr) -> rustix::io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let resolve = ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_XDEV;
    match openat2(&parent, name, flags | OFlags::NOATIME, Mode::empty(), resolve) {
        // Only a directory's owner can keep its access time.
        Err(Errno::PERM) => openat2(&parent, name, flags, Mode::empty(), resolve),
        result => result,
    }
}

fn open_to_user(directory: &OwnedFd, since: i64) -> rustix::io::Result<()> {
    let status = read_status(directory)?;
    // An older directory of a subordinate ID comes from another program, such as Podman.
    if status.stx_uid == 0 || !is_created_since(&status, since) {
        return Ok(());
    }
    if status.stx_gid != 0 {
        fchown(directory, None, Some(Gid::ROOT))?;
    }
    let current = Mode::from_raw_mode(status.stx_mode.into());
    // In a sticky directory, only the owner of a file can delete it.
    let desired = current.union(Mode::RWXG).difference(Mode::SVTX);
    if desired != current {
        fchmod(directory, desired)?;
    }
    Ok(())
}

fn read_status(directory: &OwnedFd) -> rustix::io::Result<Statx> {
    statx(directory, c"", AtFlags::EMPTY_PATH, StatxFlags::BASIC_STATS | StatxFlags::BTIME)
}

/// Returns false if the file system has no birth times. The other times also change when a directory gets an entry.
fn is_created_since(status: &Statx, since: i64) -> bool {
    StatxFlags::from_bits_retain(status.stx_mask).contains(StatxFlags::BTIME) && status.stx_btime.tv_sec >= since
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_birth_time_makes_a_directory_new() {
        let directory = tempfile::tempdir().unwrap();
        let mut status = read_status(&std::fs::File::open(directory.path()).unwrap().into()).unwrap();
        status.stx_ctime.tv_sec = 30;
        for (mask, birth, expected) in
            [(StatxFlags::BTIME, 20, true), (StatxFlags::BTIME, 19, false), (StatxFlags::CTIME, 20, false)]
        {
            status.stx_mask = mask.bits();
            status.stx_btime.tv_sec = birth;
            assert_eq!(is_created_since(&status, 20), expected, "{mask:?} {birth}");
        }
    }
}
