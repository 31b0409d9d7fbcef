//! Applies CPU and memory limits through cgroup v2.
//!
//! A cgroup that holds processes cannot limit its children, so each member's cgroup is a sibling of the server's.

use std::fs;
use std::path::{Path, PathBuf};

use allotment_machinery::quantity::Quantity;
use anyhow::{Context as _, Result, ensure};
use k8s_openapi::api::core::v1::Container;
use serde::{Deserialize, Serialize};

use super::directory::MemberId;

const MOUNT: &str = "/sys/fs/cgroup";
const CPU_PERIOD_MICROS: i128 = 100_000;
/// The smallest quota that the kernel accepts.
const MIN_CPU_QUOTA_MICROS: i128 = 1000;

/// The limits of one process, in the formats of `cpu.max` and `memory.max`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Limits {
    cpu: Option<String>,
    memory: Option<String>,
}

impl Limits {
    pub(super) fn of(container: &Container) -> Self {
        let limit = |name: &str| {
            let quantity: Quantity = container.resources.as_ref()?.limits.as_ref()?.get(name)?.0.parse().ok()?;
            (quantity.nanos() > 0).then_some(quantity)
        };
        let quota = |cores: Quantity| (cores.nanos() / (1_000_000_000 / CPU_PERIOD_MICROS)).max(MIN_CPU_QUOTA_MICROS);
        Limits {
            cpu: limit("cpu").map(|cores| format!("{} {CPU_PERIOD_MICROS}", quota(cores))),
            memory: limit("memory").map(|bytes| bytes.units().to_string()),
        }
    }

    /// Moves a process into a cgroup with these limits. Does nothing if there are none.
    pub(super) fn apply(&self, dir: &Path, member: MemberId, pid: u32) -> Result<()> {
        if *self == Limits::default() { Ok(()) } else { self.write(&path(dir, member)?, pid) }
    }

    fn write(&self, cgroup: &Path, pid: u32) -> Result<()> {
        let write = |path: PathBuf, text: &str| {
            fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))
        };
        fs::create_dir_all(cgroup).with_context(|| format!("cannot create {}", cgroup.display()))?;
        for (controller, limit) in [("memory", &self.memory), ("cpu", &self.cpu)] {
            let file = cgroup.join(format!("{controller}.max"));
            if !file.exists() {
                if limit.is_none() {
                    continue;
                }
                write(cgroup.with_file_name("cgroup.subtree_control"), &format!("+{controller}"))?;
            }
            write(file, limit.as_deref().unwrap_or("max"))?;
        }
        write(cgroup.join("cgroup.procs"), &pid.to_string())
    }
}

/// Deletes the cgroup of a member that has exited.
pub(super) fn remove(dir: &Path, member: MemberId) {
    // Most members have none, and an empty cgroup that stays behind is harmless.
    let _ = path(dir, member).map(fs::remove_dir);
}

fn path(dir: &Path, member: MemberId) -> Result<PathBuf> {
    ensure!(Path::new(MOUNT).join("cgroup.controllers").exists(), "cgroup v2 is not mounted at {MOUNT}");
    let cgroups = fs::read_to_string("/proc/self/cgroup")?;
    let own = cgroups.lines().find_map(|line| line.strip_prefix("0::/")).context("the server is not in a v2 cgroup")?;
    let name = format!("allot-{}-{member}", dir.file_name().unwrap_or_default().display());
    Ok(Path::new(MOUNT).join(Path::new(own).with_file_name(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_limits_in_the_kernel_formats() {
        let container = serde_json::json!({"name": "etcd", "resources": {"limits": {"cpu": "250m", "memory": "1Gi"}}});
        let parent = tempfile::tempdir().unwrap();
        let cgroup = parent.path().join("member");
        Limits::of(&serde_json::from_value(container).unwrap()).write(&cgroup, 7).unwrap();
        let files =
            ["cpu.max", "memory.max", "cgroup.procs"].map(|file| fs::read_to_string(cgroup.join(file)).unwrap());
        assert_eq!(files, ["25000 100000", "1073741824", "7"]);
    }
}
