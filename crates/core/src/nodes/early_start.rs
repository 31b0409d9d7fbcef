//! Decides which local machines start before their API server responds.
//!
//! Such a machine *waits*: it runs containerd and imports its images, but its kubelet has no credentials and does not run.
//! It holds no data, so it is removed as soon as the control plane's first start no longer makes progress.

use allotment_api::controlplanes::{Component, NestedControlPlane};
use allotment_api::nodes::NodePool;
use allotment_api::reasons::ControlPlanePhase;
use allotment_machinery::version::Version;

use super::rollout::ObservedPool;
use super::{Machine, NodeProblem};
use crate::controlplanes::update::applied_spec;

/// The changes to one pool's machines while its cluster is unavailable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EarlyStart {
    /// The machines that should run and wait.
    pub run: Vec<String>,
    /// The waiting machines that are no longer needed.
    pub remove: Vec<String>,
}

impl EarlyStart {
    /// Plans the changes to a pool's `machines`. It never touches one whose kubelet has got credentials.
    pub fn decide(pool: &NodePool, machines: &[Machine], may_start: bool) -> Self {
        let mut plan = EarlyStart::default();
        if may_start {
            let empty = ObservedPool { pool, version: None, machines: Vec::new(), nodes: Vec::new(), is_last: false };
            plan.run = empty.desired_machines();
        }
        for machine in machines {
            if !machine.is_waiting {
                plan.run.retain(|name| *name != machine.name);
            } else if !plan.run.contains(&machine.name) {
                plan.remove.push(machine.name.clone());
            }
        }
        plan
    }
}

/// Returns the version of an API server that is starting for the first time, unless something has gone wrong.
///
/// `problem` is the reason why the cluster is unavailable.
pub fn starting_version(ncp: &NestedControlPlane, apiserver: &Component, problem: &NodeProblem) -> Option<Version> {
    // The other problems include a pool that has bypassed admission.
    if !problem.ends_without_help() || ncp.metadata.deletion_timestamp.is_some() {
        return None;
    }
    let status = &ncp.status.as_ref()?.common;
    let is_provisioning = status.phase.as_deref() == Some(ControlPlanePhase::Provisioning.as_str());
    // A program that keeps exiting has no error during each new attempt, but it keeps its count of restarts.
    let has_restarted = status.members.iter().any(|member| member.restart_count > 0);
    if !is_provisioning || has_restarted || !status.errors.is_empty() {
        return None;
    }
    // The API server has an applied spec once etcd is ready.
    let spec = applied_spec(apiserver)?;
    // The status has a version only after the API server was ready.
    let version = status.version.as_deref().or(spec.version())?;
    version.parse().ok()
}
