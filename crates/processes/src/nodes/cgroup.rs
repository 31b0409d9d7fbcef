//! The host's view of machines' cgroups. A machine creates its own, in `guest::cgroup`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use anyhow::{Context as _, Result, ensure};
use rustix::fs::{Access, access};
use rustix::process::geteuid;
use tokio::time::sleep;

use super::layout;
use crate::control_planes::directory::if_exists;
use crate::user_namespace;

pub(super) const MOUNT: &str = "/sys/fs/cgroup";
/// The file in which a machine lists the parents of its cgroups before it creates them.
pub(super) const PARENTS: &str = "cgroups.json";
const V1_CONTROLLERS: [&str; 7] = ["cpu", "cpuacct", "cpuset", "devices", "freezer", "memory", "pids"];
pub(super) const V2_CONTROLLERS: [&str; 4] = ["cpu", "cpuset", "memory", "pids"];
/// systemd gives these to each user.
const DELEGATED_CONTROLLERS: [&str; 3] = ["cpu", "memory", "pids"];
/// Time for the kernel to end the killed processes of a machine.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(30);
const REMOVE_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn is_v2() -> bool {
    Path::new(MOUNT).join("cgroup.controllers").exists()
}

/// Returns whether systemd owns the hierarchy. It then creates and removes a scope for each machine.
pub(super) fn uses_systemd() -> bool {
    is_v2() && Path::new("/run/systemd/system").exists()
}

/// Returns whether machines can have cgroups. An ordinary user needs a delegated part of cgroup v2.
pub(super) fn is_available() -> bool {
    if !user_namespace::is_needed() {
        return true;
    }
    let user = geteuid().as_raw();
    let parent = match uses_systemd() {
        true => Some(Path::new(MOUNT).join(format!("user.slice/user-{user}.slice/user@{user}.service"))),
        false => own_v2().map(|own| Path::new(MOUNT).join(own.with_file_name(""))),
    };
    parent.filter(|parent| access(parent, Access::WRITE_OK).is_ok()).is_some_and(|parent| {
        let offered = fs::read_to_string(parent.join("cgroup.controllers")).unwrap_or_default();
        DELEGATED_CONTROLLERS.iter().all(|name| offered.split_whitespace().any(|it| it == *name))
    })
}

/// Returns this process's cgroup, relative to the root of the hierarchy.
pub(super) fn own_v2() -> Option<PathBuf> {
    fs::read_to_string("/proc/self/cgroup").ok()?.lines().find_map(|line| line.strip_prefix("0::/")).map(PathBuf::from)
}

/// Checks that the kernel has the controllers that the kubelet needs.
pub(super) fn check() -> Result<()> {
    let missing: Vec<_> = match fs::read_to_string(Path::new(MOUNT).join("cgroup.controllers")) {
        Ok(list) => V2_CONTROLLERS.into_iter().filter(|name| !list.split_whitespace().any(|it| it == *name)).collect(),
        Err(_) => V1_CONTROLLERS.into_iter().filter(|name| !Path::new(MOUNT).join(name).exists()).collect(),
    };
    ensure!(
        missing.is_empty(),
        "local nodes need cgroup controllers that {MOUNT} lacks; enable {} in the kernel",
        missing.join(", ")
    );
    Ok(())
}

/// Removes the cgroups of a machine that has been stopped, once its last process has exited.
pub(super) async fn remove(machine: &Path) -> Result<()> {
    let Some(parents) = layout::load::<Vec<PathBuf>>(&machine.join(PARENTS))? else { return Ok(()) };
    let mut name = layout::kernel_name(machine)?;
    if uses_systemd() {
        name.push_str(".scope");
    }
    let started = Instant::now();
    for cgroup in parents.iter().map(|parent| parent.join(&name)) {
        while let Err(error) = remove_tree(&cgroup) {
            if started.elapsed() > REMOVE_TIMEOUT {
                return Err(error).with_context(|| format!("cannot remove the cgroup {}", cgroup.display()));
            }
            sleep(REMOVE_INTERVAL).await;
        }
    }
    layout::delete(&machine.join(PARENTS))
}

fn remove_tree(cgroup: &Path) -> io::Result<()> {
    let Some(entries) = if_exists(fs::read_dir(cgroup))? else { return Ok(()) };
    if uses_systemd() {
        // systemd removes the scope when it sees it empty. It would miss that event if the directory were gone.
        return Err(io::ErrorKind::ResourceBusy.into());
    }
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_tree(&entry.path())?;
        }
    }
    fs::remove_dir(cgroup)
}
