//! The rules for the directories of the platform's machine that local nodes have (docs/adr/nodes.md#mounts).
//!
//! A pool has two sorts of mounts. Those of its own ClusterRequest keep their paths. Those of the virtual clusters that it
//! hosts are below [`HOSTED_ROOT`]. The provider `nested` writes the first sort, and the syncer the second.

use std::path::Path as FilePath;

use allotment_api::nodes::{Mount, NodePool};
use allotment_api::reasons::{NodeCondition, NodeReason};
use allotment_api::requests::Cluster;
use allotment_machinery::field::{FieldError, Path};
use serde::{Deserialize, Serialize};

use super::{Machine, NodeProblem};
use crate::metadata::annotation;

/// The trait of the hosts whose clusters can have mounts.
pub const MOUNTS_TRAIT: &str = "virtual.allotment.dev/feature/mounts";
/// The directory of a node that holds the mounts of virtual clusters.
pub const HOSTED_ROOT: &str = "/mnt/allot";
/// Label on the volume and the claim through which a virtual cluster uses a mount.
pub const VOLUME_LABEL: &str = "virtual.allotment.dev/mount";
/// The start of such a claim's name. The copy of a tenant's claim has no dot in its name, so no tenant can name one.
pub const CLAIM_PREFIX: &str = "mount.";
/// Annotation on a virtual Cluster: its [`MountReport`].
pub const REPORT: &str = "cluster.openmcp.cloud/mounts";
/// The key of the [`MountReport`] in the `status.providerStatus` of a Cluster with nodes.
pub const REPORT_KEY: &str = "mounts";
/// The denial for a request whose mounts would have no effect.
pub const NOT_OFFERED: &str = "a mount needs a cluster whose Pods run on the platform's machine; pass --pods on a local \
    host that serves only its owner or has `mounts` in spec.owner.keep, or pass --nodes 1 for a new cluster";

/// The directories that a node needs for itself. A mount can be neither above nor below them.
const NODE_DIRECTORIES: [&str; 16] = [
    "/bin",
    "/dev",
    "/etc",
    "/lib",
    "/lib64",
    "/opt/cni",
    "/proc",
    "/run",
    "/sbin",
    "/sys",
    "/usr",
    "/var/lib/allot",
    "/var/lib/containerd",
    "/var/lib/kubelet",
    "/var/log",
    "/var/run",
];
/// These directories of the machine would give a Pod its processes, devices and kernel settings.
const KERNEL_DIRECTORIES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The owner of a list of mounts, which decides the paths that they can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// The paths exist only in the cluster's Pod specs.
    VirtualCluster,
    ClusterWithNodes,
    Pool,
}

/// The result of attaching a mount to one machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountState {
    pub mount: Mount,
    /// Why the machine does not have the directory.
    pub problem: Option<String>,
}

/// The state of a request's mounts, for users who cannot read the pool. It is absent while they are being attached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountReport {
    /// The `spec.mounts` that this report reflects.
    pub mounts: Vec<Mount>,
    /// Why Pods cannot use one of them.
    pub problem: Option<String>,
}

impl MountReport {
    /// Returns the report that a Cluster's provider has written.
    pub fn of(cluster: &Cluster) -> Option<Self> {
        match annotation(&cluster.metadata, REPORT) {
            Some(text) => serde_json::from_str(text).ok(),
            None => Self::deserialize(cluster.status.as_ref()?.provider_status.as_ref()?.get(REPORT_KEY)?).ok(),
        }
    }

    /// Returns the report about the mounts that a pool has from its request.
    pub fn of_pool(pool: &NodePool) -> Option<Self> {
        let mounts: Vec<Mount> = of_pool(pool).iter().filter(|mount| !is_hosted(mount)).cloned().collect();
        let mut conditions = pool.status.as_ref()?.conditions.iter();
        let condition = conditions.find(|it| it.type_ == NodeCondition::MountsAttached.as_str())?;
        if mounts.is_empty() || condition.observed_generation != pool.metadata.generation {
            return None;
        }
        if condition.status == "True" {
            return Some(MountReport { mounts, problem: None });
        }
        let has_failed = condition.reason == NodeReason::MountFailed.as_str();
        has_failed.then(|| MountReport { mounts, problem: Some(condition.message.clone()) })
    }
}

/// Returns why a Cluster's Pods cannot use one of its mounts.
pub fn problem(cluster: &Cluster) -> Option<String> {
    MountReport::of(cluster)?.problem
}

/// Returns the mounts in a pool's spec.
pub fn of_pool(pool: &NodePool) -> &[Mount] {
    pool.spec.template.source.local.as_ref().map_or(&[], |local| &local.mounts)
}

/// Returns whether a mount of a pool belongs to a virtual cluster.
pub fn is_hosted(mount: &Mount) -> bool {
    is_within(&mount.path, HOSTED_ROOT)
}

/// Replaces the mounts that a local pool has from its request.
pub fn set_requested(pool: &mut NodePool, requested: &[Mount]) {
    let Some(local) = &mut pool.spec.template.source.local else { return };
    let current = local.mounts.iter().filter(|mount| !is_hosted(mount));
    // The syncer orders the list in its own way, and the two must not undo each other's writes.
    if !current.eq(requested) {
        local.mounts.retain(is_hosted);
        local.mounts.extend_from_slice(requested);
    }
}

/// Returns a mount as the flag `--mount` takes it.
pub fn describe(mount: &Mount) -> String {
    let option = if mount.read_only { ":ro" } else { "" };
    format!("{}:{}{option}", mount.directory, mount.path)
}

/// Returns the invalid fields of the mounts at `at`.
pub fn validate(at: &Path, mounts: &[Mount], holder: Holder) -> Vec<FieldError> {
    let mut errors = Vec::new();
    for (index, mount) in mounts.iter().enumerate() {
        let at = at.index(index);
        if let Some(fault) = directory_fault(&mount.directory) {
            errors.push(FieldError::invalid(&at.child("directory"), &mount.directory, fault));
        }
        if let Some(fault) = path_fault(&mount.path, &mounts[..index], holder) {
            errors.push(FieldError::invalid(&at.child("path"), &mount.path, fault));
        }
    }
    errors
}

/// Returns why a directory without links in its path must not be mounted.
pub fn refusal(directory: &str, data_dir: &FilePath, mount_points: &[String]) -> Option<String> {
    if data_dir.starts_with(directory) || FilePath::new(directory).starts_with(data_dir) {
        return Some(format!(
            "directory {directory} overlaps the platform's data directory {}, which holds its keys and its nodes; mount \
             another directory, such as that of one project",
            data_dir.display()
        ));
    }
    // A read-only mount would leave the inner file system writable, and the kubelet could not bind a part of the tree.
    let inner = mount_points.iter().find(|point| *point != directory && is_within(point, directory))?;
    Some(format!("directory {directory} contains the mount point {inner}; mount directories that contain none"))
}

/// Decides the condition `MountsAttached` of a local pool.
///
/// # Errors
/// Fails while one of the machines lacks a mount of the spec, or has another.
pub(crate) fn check_machines(pool: &NodePool, machines: &[&Machine]) -> Result<(), NodeProblem> {
    let desired = of_pool(pool);
    let pending = || NodeProblem::new(NodeReason::WaitingForNodes, "the nodes are changing their mounts");
    if machines.is_empty() && !desired.is_empty() {
        return Err(pending());
    }
    for machine in machines {
        let states = machine.mounts.as_ref().ok_or_else(pending)?;
        if !states.iter().map(|state| &state.mount).eq(desired) {
            return Err(pending());
        }
        if let Some(problem) = states.iter().find_map(|state| state.problem.as_ref()) {
            return Err(NodeProblem::new(NodeReason::MountFailed, problem));
        }
    }
    Ok(())
}

fn directory_fault(directory: &str) -> Option<String> {
    if let Some(fault) = syntax_fault(directory) {
        return Some(fault.to_owned());
    }
    let kernel = KERNEL_DIRECTORIES.into_iter().find(|kernel| is_within(directory, kernel))?;
    Some(format!("{kernel} would give Pods control of the machine; mount a directory with ordinary files"))
}

fn path_fault(path: &str, earlier: &[Mount], holder: Holder) -> Option<String> {
    if let Some(fault) = syntax_fault(path) {
        return Some(fault.to_owned());
    }
    let overlaps = |other: &str| is_within(path, other) || is_within(other, path);
    if let Some(other) = earlier.iter().find(|other| overlaps(&other.path)) {
        return Some(format!("overlaps the mount at {}; choose paths of which neither contains the other", other.path));
    }
    let reserved = match holder {
        Holder::VirtualCluster => None,
        Holder::ClusterWithNodes if overlaps(HOSTED_ROOT) => Some(HOSTED_ROOT),
        _ if path == "/tmp" => Some("/tmp"),
        _ => NODE_DIRECTORIES.into_iter().find(|directory| overlaps(directory)),
    };
    Some(format!("the nodes need {} for themselves; choose another path, such as /src", reserved?))
}

fn syntax_fault(path: &str) -> Option<&'static str> {
    let Some(relative) = path.strip_prefix('/') else { return Some("must be an absolute path") };
    if relative.is_empty() {
        return Some("must be a directory below /");
    }
    if relative.split('/').any(|name| matches!(name, "" | "." | "..")) || path.contains(char::is_control) {
        return Some("must have no `.`, `..`, control character, double slash or final slash");
    }
    None
}

fn is_within(path: &str, directory: &str) -> bool {
    FilePath::new(path).starts_with(directory)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn pool(mounts: &[Mount]) -> NodePool {
        let spec = json!({"controlPlane": "c", "source": {"local": {"mounts": mounts}}});
        from_value(json!({"metadata": {}, "spec": spec})).unwrap()
    }

    #[test]
    fn rejects_unsafe_and_ambiguous_paths() {
        for (directory, path, holder, expected) in [
            ("/home/a/src", "/src", Holder::ClusterWithNodes, None),
            ("/home/a/src", "/usr/src/app", Holder::VirtualCluster, None),
            ("/home/a/src", "/usr/src/app", Holder::ClusterWithNodes, Some("path")),
            ("/home/a/src", "/var", Holder::Pool, Some("path")),
            ("/home/a/src", "/mnt/allot/other/x", Holder::ClusterWithNodes, Some("path")),
            ("/home/a/src", "/mnt/allot/other/x", Holder::Pool, None),
            ("/home/a/src", "/first/inner", Holder::VirtualCluster, Some("path")),
            ("/home/a/src", "/first-2", Holder::VirtualCluster, None),
            ("/home/a/src", "/src/../etc", Holder::VirtualCluster, Some("path")),
            ("/home/a/src", "/", Holder::VirtualCluster, Some("path")),
            ("src", "/src", Holder::VirtualCluster, Some("directory")),
            ("/", "/src", Holder::VirtualCluster, Some("directory")),
            ("/proc/1/root", "/src", Holder::VirtualCluster, Some("directory")),
        ] {
            let mounts = [Mount::new("/home/a/first", "/first"), Mount::new(directory, path)];
            let errors = validate(&Path::new("mounts"), &mounts, holder);
            let fields: Vec<String> = errors.iter().map(|error| error.path.to_string()).collect();
            let expected = Vec::from_iter(expected.map(|field| format!("mounts[1].{field}")));
            assert_eq!(fields, expected, "{directory}:{path}");
        }
    }

    #[test]
    fn refuses_the_data_directory_and_inner_file_systems() {
        let mount_points = ["/".to_owned(), "/work".to_owned(), "/home/a/big/disk".to_owned()];
        for (directory, is_refused) in [
            ("/home/a", true),
            ("/home/a/data/control-planes", true),
            ("/home/a/big", true),
            ("/home/a/data-2", false),
            ("/work", false),
        ] {
            let refusal = refusal(directory, FilePath::new("/home/a/data"), &mount_points);
            assert_eq!(refusal.is_some(), is_refused, "{directory}");
        }
    }

    #[test]
    fn request_replaces_only_its_own_mounts() {
        let hosted = Mount::new("/a", "/mnt/allot/namespace/claim");
        let mut pool = pool(&[Mount::new("/b", "/old"), hosted.clone()]);
        let requested = Mount::new("/c", "/src");
        set_requested(&mut pool, std::slice::from_ref(&requested));
        assert_eq!(of_pool(&pool), [hosted, requested]);
    }

    #[test]
    fn condition_is_true_only_for_exactly_the_mounts_of_the_spec() {
        let mount = Mount::new("/a", "/src");
        let state = |problem: Option<&str>| MountState { mount: mount.clone(), problem: problem.map(str::to_owned) };
        let one = std::slice::from_ref(&mount);
        for (desired, mounts, expected) in [
            (one, Some(vec![state(None)]), None),
            (one, Some(vec![state(Some("missing"))]), Some(NodeReason::MountFailed)),
            (one, None, Some(NodeReason::WaitingForNodes)),
            (&[], Some(vec![state(None)]), Some(NodeReason::WaitingForNodes)),
            (&[], Some(Vec::new()), None),
        ] {
            let name = String::new;
            let machine = Machine {
                name: name(),
                pool: name(),
                version: name(),
                problem: None,
                started: None,
                mounts,
                is_waiting: false,
            };
            let result = check_machines(&pool(desired), &[&machine]);
            assert_eq!(result.err().map(|problem| problem.reason), expected, "{machine:?}");
        }
    }
}
