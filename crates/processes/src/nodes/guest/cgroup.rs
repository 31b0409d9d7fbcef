//! Creates a machine's cgroup, and makes it the root of the hierarchies that the machine sees.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use rustix::thread::UnshareFlags;

use super::mounts::mount;
use crate::nodes::cgroup::{MOUNT, PARENTS, V2_CONTROLLERS, is_v2, own_v2, uses_systemd};
use crate::nodes::layout;

/// Moves this process into the machine's cgroup, and this thread into a new cgroup namespace.
pub(super) fn enter() -> Result<()> {
    let name = layout::kernel_name(Path::new("."))?;
    let membership = fs::read_to_string("/proc/self/cgroup")?;
    if is_v2() { enter_v2(&name) } else { enter_v1(&name, &membership) }
}

/// Mounts the host's hierarchies at `target`.
pub(super) fn mount_hierarchies(target: &Path) -> Result<()> {
    if is_v2() {
        return mount("cgroup2", target, "");
    }
    mount("tmpfs", target, "mode=755")?;
    for Hierarchy { controllers, dir, .. } in v1_hierarchies(&fs::read_to_string("/proc/self/cgroup")?) {
        mount("cgroup", &target.join(dir), controllers)?;
        for alias in dir.split(',').filter(|alias| *alias != dir) {
            symlink(dir, target.join(alias))?;
        }
    }
    Ok(())
}

/// A line of `/proc/self/cgroup`.
struct Hierarchy<'a> {
    controllers: &'a str,
    /// The name of its mount point.
    dir: &'a str,
    own: &'a str,
}

fn v1_hierarchies(membership: &str) -> impl Iterator<Item = Hierarchy<'_>> {
    let all = membership.lines().filter_map(|line| {
        let (controllers, own) = line.split_once(':')?.1.split_once(":/")?;
        Some(Hierarchy { controllers, dir: controllers.trim_start_matches("name="), own })
    });
    all.filter(|it| !it.dir.is_empty() && Path::new(MOUNT).join(it.dir).exists())
}

/// Stays below the platform's cgroups, so that their limits apply.
fn enter_v1(name: &str, membership: &str) -> Result<()> {
    let parent = |hierarchy: Hierarchy<'_>| {
        // A container without a cgroup namespace has its own cgroup at the mount point.
        let root = Path::new(MOUNT).join(hierarchy.dir);
        Some(root.join(hierarchy.own)).filter(|own| own.exists()).unwrap_or(root)
    };
    let parents: Vec<PathBuf> = v1_hierarchies(membership).map(parent).collect();
    layout::save(Path::new(PARENTS), &parents)?;
    for parent in parents {
        let cgroup = parent.join(name);
        for file in ["cpuset.cpus", "cpuset.mems"] {
            if let Ok(value) = fs::read_to_string(parent.join(file)) {
                write(&cgroup, file, &value)?;
            }
        }
        join(&cgroup)?;
    }
    unshare()
}

/// A cgroup with processes cannot pass controllers on. The machine's cgroup is therefore a sibling of the platform's, and
/// its own processes are in a leaf.
fn enter_v2(name: &str) -> Result<()> {
    let own = own_v2().context("no v2 cgroup found")?;
    let parent = Path::new(MOUNT).join(own.with_file_name(""));
    layout::save(Path::new(PARENTS), &[&parent])?;
    let cgroup = if uses_systemd() {
        Path::new(MOUNT).join(own)
    } else {
        let offered = fs::read_to_string(parent.join("cgroup.controllers"))?;
        delegate(&parent, offered.split_whitespace().filter(|name| V2_CONTROLLERS.contains(name))).with_context(
            || {
                format!(
                    "move the processes of the cgroup {} into a child of it, and restart the platform",
                    parent.display()
                )
            },
        )?;
        parent.join(name)
    };
    join(&cgroup)?;
    unshare()?;
    join(&cgroup.join("init"))?;
    delegate(&cgroup, fs::read_to_string(cgroup.join("cgroup.controllers"))?.split_whitespace())
}

fn delegate<'a>(cgroup: &Path, controllers: impl IntoIterator<Item = &'a str>) -> Result<()> {
    let changes: Vec<_> = controllers.into_iter().map(|name| format!("+{name}")).collect();
    write(cgroup, "cgroup.subtree_control", &changes.join(" "))
}

fn join(cgroup: &Path) -> Result<()> {
    write(cgroup, "cgroup.procs", "0")
}

fn write(cgroup: &Path, file: &str, value: &str) -> Result<()> {
    let written = fs::create_dir_all(cgroup).and_then(|()| fs::write(cgroup.join(file), value));
    written.with_context(|| format!("cannot write {}", cgroup.join(file).display()))
}

#[expect(deprecated, reason = "only the flag FILES is unsafe")]
fn unshare() -> Result<()> {
    rustix::thread::unshare(UnshareFlags::NEWCGROUP).context("cannot create a cgroup namespace")
}
