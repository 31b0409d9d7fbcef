//! The observed state of a local node's machine.

use k8s_openapi::jiff::Timestamp;

use super::NodeProblem;
use super::mounts::MountState;

/// Maximum number of local nodes in one cluster. Each takes about 100 MiB and several inotify instances.
pub const MAX_LOCAL_NODES: usize = 16;

/// The consequence of a missing cgroup, and its fix.
pub const NO_CGROUPS: &str = "Pods get no CPU or memory limits and no metrics, because the platform's user has no \
    cgroup; use cgroup v2 with systemd 252 or later, or delegate the controllers cpu, memory and pids";

/// A local machine. It exists until it is removed, also while it is stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// The name of the machine and of its Node.
    pub name: String,
    /// The name of its NodePool.
    pub pool: String,
    /// The version of its kubelet.
    pub version: String,
    /// Why it does not run. A machine that is starting has no problem.
    pub problem: Option<NodeProblem>,
    /// When it last started, in whole seconds like the times in the API. `None` while it is stopped.
    /// The end of a wait for the API server counts as a start.
    pub started: Option<Timestamp>,
    /// Its mounts, unless it has yet to attach them.
    pub mounts: Option<Vec<MountState>>,
    /// Whether it was created before its API server responded, and its kubelet has never run.
    pub is_waiting: bool,
}
