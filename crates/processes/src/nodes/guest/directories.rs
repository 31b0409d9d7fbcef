//! Attaches the directories of a pool's mounts to a machine.
//!
//! A mount's path is a link to a directory in `/run`, which exists only while the mount is attached. A kubelet creates a
//! missing `hostPath`, but fails at a link that leads nowhere. So no Pod starts with an empty directory.
//!
//! # Guarantees
//! Nothing here removes a directory with its content.

use std::fs::{self, File};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use allotment_core::nodes::mounts::{HOSTED_ROOT, is_hosted};
use anyhow::{Context as _, Result, ensure};
use rustix::fs::CWD;
use rustix::mount::{MoveMountFlags, OpenTreeFlags, UnmountFlags, move_mount, open_tree, unmount};
use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};

use super::containerd::RUNC_WRAPPER;
use super::mounts::make_read_only;
use super::permissions;
use crate::control_planes::directory::{self, if_exists};
use crate::nodes::mounts::{APPLIED, Applied, Desired, Identity, load_desired};
use crate::nodes::{host_path, layout};

/// Has a slot for each attached mount: a directory with [`MOUNT_POINT`] and [`CONTENT`].
const SLOTS: &str = "/run/allot/mounts";
const MOUNT_POINT: &str = "directory";
/// The [`Desired`] that a slot holds.
const CONTENT: &str = "mount.json";
/// Has a link to each path that may be a link to a slot. Unlike the slots, those links survive a restart.
const PATHS: &str = "/var/lib/allot/mount-paths";

/// A mount, with a clone of its directory that can enter another mount namespace.
pub(super) struct Tree {
    desired: Desired,
    clone: Result<OwnedFd>,
}

/// Runs `allot local-mounts` in a machine's directory. With the PID of that machine, it attaches the mounts and exits.
/// Without one, it keeps the directories that Pods create in them deletable.
///
/// # Errors
/// Fails if it cannot enter the machine. The failure of one mount is only recorded.
pub async fn run_mounts(attach_to: Option<u32>) -> Result<()> {
    let Some(pid) = attach_to else { return permissions::keep_deletable().await };
    let trees = clone_trees()?;
    let namespace = File::open(format!("/proc/{pid}/ns/mnt")).context("cannot open the machine's namespace")?;
    #[expect(deprecated, reason = "only the flag FILES is unsafe, and a thread that shares its root cannot move")]
    rustix::thread::unshare(UnshareFlags::FS)?;
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Mount)).context("cannot enter the machine")?;
    attach(trees)
}

/// Clones the directories of the machine in the working directory. The host's file systems must still be visible.
pub(super) fn clone_trees() -> Result<Vec<Tree>> {
    let all = load_desired(Path::new("."))?;
    Ok(all.into_iter().map(|desired| Tree { clone: clone_tree(&desired), desired }).collect())
}

/// Gives the machine exactly these mounts, and records the results. The working directory must be its root.
pub(super) fn attach(trees: Vec<Tree>) -> Result<()> {
    for record in directory::entries(Path::new(PATHS))? {
        let path = fs::read_link(&record)?;
        if trees.iter().all(|tree| Path::new(&tree.desired.mount.path) != path) {
            detach(&slot_of(&path))?;
            remove_link(&path)?;
            layout::delete(&record)?;
        }
    }
    let mut results = Vec::new();
    for Tree { desired, clone } in trees {
        let problem = ensure_attached(&desired, clone).err().map(|error| format!("{error:#}"));
        results.push(Applied { desired, problem });
    }
    layout::save(Path::new(APPLIED), &results)
}

fn clone_tree(desired: &Desired) -> Result<OwnedFd> {
    let name = &desired.mount.directory;
    let identity = desired.directory.clone()?;
    let directory = host_path::open_directory(name)?;
    ensure!(Identity::of(&directory.metadata()?) == identity, "directory {name} has just been replaced");
    let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC | OpenTreeFlags::AT_EMPTY_PATH;
    open_tree(&directory, "", flags).with_context(|| format!("cannot mount directory {name}"))
}

fn ensure_attached(desired: &Desired, clone: Result<OwnedFd>) -> Result<()> {
    let path = Path::new(&desired.mount.path);
    let slot = slot_of(path);
    ensure_link(path).with_context(|| {
        format!("cannot mount at {}, which the node may use already; choose another path", path.display())
    })?;
    if layout::load::<Desired>(&slot.join(CONTENT))?.as_ref() == Some(desired) {
        return Ok(());
    }
    detach(&slot)?;

    let clone = clone?;
    // The claim of a virtual cluster's mount is read-only by itself.
    let needs_wrapper = desired.mount.read_only && !is_hosted(&desired.mount);
    ensure!(
        !needs_wrapper || Path::new(RUNC_WRAPPER).exists(),
        "a node that an earlier release has started cannot keep a mount read-only; run `allot down` and `allot up`"
    );

    // The slot gets its name last, so the link never leads to an empty or a writable mount point.
    let staged = staged(&slot);
    let mount_point = staged.join(MOUNT_POINT);
    fs::create_dir_all(&mount_point)?;
    move_mount(clone, "", CWD, &mount_point, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)
        .with_context(|| format!("cannot mount directory {}", desired.mount.directory))?;
    if desired.mount.read_only {
        make_read_only(&mount_point)?;
    }
    layout::save(&staged.join(CONTENT), desired)?;
    Ok(fs::rename(staged, slot)?)
}

/// Empties a slot, and whatever an interrupted change has left of it.
fn detach(slot: &Path) -> Result<()> {
    let staged = staged(slot);
    remove_staged(&staged)?;
    if_exists(fs::rename(slot, &staged))?;
    remove_staged(&staged)
}

fn remove_staged(staged: &Path) -> Result<()> {
    let mount_point = staged.join(MOUNT_POINT);
    // The mount may be missing. If it stays, the next step fails.
    let _ = unmount(&mount_point, UnmountFlags::DETACH);
    if_exists(fs::remove_dir(&mount_point)).context("cannot detach a directory")?;
    layout::delete(&staged.join(CONTENT))?;
    if_exists(fs::remove_dir(staged))?;
    Ok(())
}

fn ensure_link(path: &Path) -> Result<()> {
    if is_linked(path) {
        return Ok(());
    }
    let record = Path::new(PATHS).join(name_of(path));
    if !record.is_symlink() {
        fs::create_dir_all(PATHS)?;
        symlink(path, record)?;
    }
    fs::create_dir_all(path.with_file_name(""))?;
    // A Pod that ran before the mount existed has left an empty directory.
    if_exists(fs::remove_dir(path))?;
    Ok(symlink(slot_of(path).join(MOUNT_POINT), path)?)
}

fn remove_link(path: &Path) -> Result<()> {
    if is_linked(path) {
        layout::delete(path)?;
    }
    if path.starts_with(HOSTED_ROOT) {
        // The directory of a virtual cluster stays while it has other mounts.
        let _ = fs::remove_dir(path.with_file_name(""));
    }
    Ok(())
}

fn is_linked(path: &Path) -> bool {
    fs::read_link(path).is_ok_and(|target| target == slot_of(path).join(MOUNT_POINT))
}

fn name_of(path: &Path) -> String {
    layout::fingerprint(&path.to_string_lossy())
}

fn slot_of(path: &Path) -> PathBuf {
    Path::new(SLOTS).join(name_of(path))
}

fn staged(slot: &Path) -> PathBuf {
    slot.with_extension("staged")
}
