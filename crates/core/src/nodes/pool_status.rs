//! Computes the status of a NodePool.

use allotment_api::nodes::{NodePool, NodePoolStatus, SourceKind};
use allotment_api::reasons::{NodeCondition, NodeReason};
use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;

use super::pool::{check_skew, name};
use super::rollout::ObservedPool;
use super::{NodeProblem, Start, condition, mounts};
use crate::providers::node_pool::runs_pods_unaided;

/// What a reconcile found out about a pool.
#[derive(Clone, Debug, PartialEq)]
pub struct PoolReport {
    joined: usize,
    ready_nodes: usize,
    version: Option<String>,
    ready: Result<(), NodeProblem>,
    up_to_date: Result<(), NodeProblem>,
    /// Why the pool keeps its previous machine template. The pool still works, so only one condition reports it.
    pub refusal: Option<NodeProblem>,
    /// Whether the observed local machines have the pool's mounts.
    mounts: Option<Result<(), NodeProblem>>,
}

/// What a reconcile found out about the cluster of all pools.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterReport {
    pub add_ons: Result<(), NodeProblem>,
    /// The conditions that depend on the sort of nodes, each with its message.
    pub further: Vec<(NodeCondition, Result<&'static str, NodeProblem>)>,
    pub start: Start,
    /// An add-on or a Pod that is starting without an error.
    pub awaited: Option<String>,
}

impl From<Result<(), NodeProblem>> for ClusterReport {
    fn from(add_ons: Result<(), NodeProblem>) -> Self {
        let awaited = add_ons.as_ref().err().map(|problem| problem.message.clone());
        ClusterReport { add_ons, further: Vec::new(), start: Start::Unknown, awaited }
    }
}

impl PoolReport {
    /// Reports a pool whose nodes cannot be observed. It keeps the last known size and version.
    pub fn blocked(pool: &NodePool, problem: &NodeProblem) -> Self {
        let NodePoolStatus { replicas, version, .. } = pool.status.clone().unwrap_or_default();
        let ready = Err(problem.clone());
        let up_to_date = Err(problem.clone());
        PoolReport {
            joined: replicas.try_into().unwrap_or_default(),
            ready_nodes: 0,
            version,
            ready,
            up_to_date,
            refusal: None,
            mounts: None,
        }
    }

    /// Reports the nodes. `problem` is what keeps the pool from changing them.
    pub fn new(observed: &ObservedPool<'_>, api_version: &Version, problem: Option<NodeProblem>) -> Self {
        let versions = || observed.nodes.iter().filter_map(|node| node.version.as_ref());
        let ready_nodes = observed.nodes.iter().filter(|node| observed.is_ready(node.name())).count();
        let mounts = observed.pool.spec.template.source.local.as_ref().map(|_| match &problem {
            Some(problem) if problem.reason == NodeReason::MountFailed => Err(problem.clone()),
            _ => mounts::check_machines(observed.pool, &observed.machines),
        });
        let problem = problem.or_else(|| observed.machines.iter().find_map(|machine| machine.problem.clone()));
        let has_enough = ready_nodes >= observed.pool.spec.template.replicas().try_into().unwrap_or_default();
        let ready =
            if has_enough { Ok(()) } else { Err(problem.clone().unwrap_or_else(|| waiting(observed, ready_nodes))) };
        let up_to_date = problem.map_or_else(|| check_nodes(observed, api_version), Err).and(ready.clone());
        let version = versions().min().map(Version::to_string);
        PoolReport { joined: versions().count(), ready_nodes, version, ready, up_to_date, refusal: None, mounts }
    }

    /// Returns whether running machines have yet to report a change of their mounts.
    pub fn awaits_mounts(&self) -> bool {
        self.ready.is_ok() && matches!(&self.mounts, Some(Err(problem)) if problem.ends_without_help())
    }

    pub fn status(&self, pool: &NodePool, cluster: &ClusterReport, now: Timestamp) -> NodePoolStatus {
        let mut status = pool.status.clone().unwrap_or_default();
        let generation = pool.metadata.generation;
        status.replicas = self.joined.try_into().unwrap_or(i32::MAX);
        status.ready_replicas = self.ready_nodes.try_into().unwrap_or(i32::MAX);
        status.version.clone_from(&self.version);
        status.observed_generation = generation;
        let outcomes = [
            (NodeCondition::Ready, &self.ready, count(pool, self.ready_nodes)),
            (NodeCondition::UpToDate, &self.up_to_date, "the nodes match the spec".to_owned()),
            (NodeCondition::AddOnsReady, &cluster.add_ons, "the add-ons are available".to_owned()),
        ];
        let conditions = outcomes.map(|(kind, outcome, success)| {
            condition(kind, outcome.as_ref().map(|()| success.as_str()), &status.conditions, generation, now)
        });
        let mut further = cluster.further.clone();
        if runs_pods_unaided(&pool.spec.template) {
            let started = cluster.start.decide(pool, &self.ready, &cluster.add_ons, cluster.awaited.as_deref(), now);
            further.push((NodeCondition::Started, started.map(|()| "the nodes and their add-ons have started")));
        }
        if pool.spec.template.machine.is_some() {
            let applied = self.refusal.clone().map_or_else(|| self.up_to_date.clone(), Err);
            further
                .push((NodeCondition::MachineSettingsApplied, applied.map(|()| "the machines have the pool's values")));
        }
        if let Some(attached) = self.mounts.clone() {
            further.push((NodeCondition::MountsAttached, attached.map(|()| "the nodes have the mounts of the spec")));
        }
        let further = further
            .iter()
            .map(|(kind, outcome)| condition(*kind, outcome.as_ref().copied(), &status.conditions, generation, now));
        status.conditions = conditions.into_iter().chain(further).collect();
        status
    }
}

fn count(pool: &NodePool, ready: usize) -> String {
    format!("{ready} of {} nodes are ready", pool.spec.template.replicas())
}

fn waiting(observed: &ObservedPool<'_>, ready: usize) -> NodeProblem {
    let pool = observed.pool;
    let unready = observed.nodes.iter().find(|node| node.version.is_some() && !node.is_ready);
    let detail = match (unready, pool.spec.template.source.kind()) {
        (Some(node), _) => format!("node {} reports: {}", node.name(), node.message),
        (None, Some(SourceKind::Manual)) => "to add one, run `allot node join-command`".to_owned(),
        (None, Some(SourceKind::ClusterApi)) => format!("see the conditions of MachineDeployment {}", name(pool)),
        (None, _) => "the machines are starting".to_owned(),
    };
    NodeProblem::new(NodeReason::WaitingForNodes, format!("{}; {detail}", count(pool, ready)))
}

fn check_nodes(observed: &ObservedPool<'_>, api_version: &Version) -> Result<(), NodeProblem> {
    let spec = &observed.pool.spec;
    let is_manual = spec.template.source.manual.is_some();
    if let Some((node, progress)) = observed.nodes.iter().find_map(|node| Some((node.name(), node.draining()?))) {
        return Err(NodeProblem::new(NodeReason::Draining, format!("node {node}: {progress}")));
    }
    let requested = spec.version.as_ref().and_then(|text| text.parse::<Version>().ok());
    for node in &observed.nodes {
        let Some(version) = &node.version else { continue };
        let name = node.name();
        check_skew(&format!("the kubelet of node {name}"), version, api_version)?;
        let Some(target) = requested.as_ref().or(observed.version).filter(|target| !node.runs(target)) else {
            continue;
        };
        let fix = match observed.version {
            _ if is_manual => "drain it and change its kubelet, or set spec.version".to_owned(),
            Some(installed) if installed != target => format!("run `allot assets install --version {target}`"),
            _ => "the pool upgrades one node at a time".to_owned(),
        };
        return Err(NodeProblem::new(NodeReason::Outdated, format!("node {name} runs {version}, not {target}; {fix}")));
    }
    if !is_manual && observed.nodes.len() > spec.template.replicas().try_into().unwrap_or_default() {
        return Err(NodeProblem::new(NodeReason::Draining, "the pool is removing its extra nodes"));
    }
    Ok(())
}
