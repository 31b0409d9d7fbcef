//! Makes a control plane joinable while it has NodePools.
//!
//! Workloads and certificates follow only the recorded [`NodeNetwork`]. A problem leaves the record as it is, so it
//! changes the condition `Joinable` and restarts nothing.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::ComponentKind;
use allotment_api::controlplanes::names::RUNTIME;
use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind};
use allotment_api::nodes::{NodePool, names};
use allotment_api::reasons::{ControlPlaneReason, NodeCondition, NodeReason};
use allotment_core::controlplanes::joinable::{
    NetworkPlan, SchedulerStep, check_components, decide_scheduler, joinable_condition,
};
use allotment_core::controlplanes::{Problem, SecretKind};
use allotment_core::nodes::{NodeNetwork, NodeProblem};
use allotment_framework::with_timeout;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::net::lookup_host;

use super::deletion::REMOVAL_POLL_INTERVAL;
use super::secrets::Revisions;
use super::{POLL_INTERVAL, Pass, RUNTIME_TIMEOUT};
use crate::contract::records::entry;
use crate::controlplanes::{NodeRuntime, Progress};

/// Interval for resolving the control plane's name. The records of AWS's load balancers are valid for a minute.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(30);
/// Timeout for one lookup, which delays the rest of the reconcile.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(3);

/// What one pass knows about the control plane's nodes.
pub(super) struct Nodes {
    pools: Vec<Arc<NodePool>>,
    plan: Option<NetworkPlan>,
    /// The recorded network.
    pub(super) network: Option<NodeNetwork>,
    /// The first reason why nodes cannot join.
    pub(super) problem: Option<NodeProblem>,
}

impl Nodes {
    pub(super) fn new(ncp: &NestedControlPlane, pools: Vec<Arc<NodePool>>) -> Self {
        Nodes { pools, plan: None, network: NodeNetwork::recorded(ncp), problem: None }
    }

    /// Returns whether the recorded or the planned network has a tunnel.
    pub(super) fn has_tunnel(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.has_tunnel)
            || self.network.as_ref().is_some_and(|network| network.tunnel.is_some())
    }

    pub(super) fn condition(&self, ncp: &NestedControlPlane, now: Timestamp) -> Option<Condition> {
        (!self.pools.is_empty() || self.network.is_some()).then(|| joinable_condition(ncp, self.problem.as_ref(), now))
    }
}

impl<'a> Pass<'a> {
    pub(super) fn node_runtime(&self) -> Result<&'a dyn NodeRuntime, Problem> {
        self.runtime()?.nodes().ok_or_else(|| {
            let message = format!(
                "the {} runtime cannot have a scheduler or nodes; recreate the control plane with the annotation \
                 {RUNTIME} set to process or kubernetes",
                self.plane.runtime,
            );
            Problem::new(ControlPlaneReason::RuntimeMismatch, message)
        })
    }

    pub(super) async fn plan_nodes(&mut self) {
        let trust = self.controller.cache.read().trust.clone();
        if let Err(problem) = self.nodes.pools.iter().try_for_each(|pool| trust.check_pool(pool)) {
            // The recorded network stays.
            self.nodes.problem = Some(problem);
        } else if !self.nodes.pools.is_empty() {
            let plan = bounded(self.decide_plan()).await;
            self.nodes.plan = self.or_report(plan);
        }
    }

    /// Records the planned network, or removes the record once the last pool is gone.
    pub(super) async fn ensure_node_network(&mut self) -> Result<(), kube::Error> {
        let network = if let Some(plan) = self.nodes.plan.clone() {
            let network = bounded(self.complete_plan(plan)).await;
            if network.as_ref().is_ok_and(|network| network.advertised.is_some()) {
                self.requeue_after(RESOLVE_INTERVAL);
            }
            network.map(Some)
        } else if self.has_lost_pools().await? {
            self.withdraw().await.map(|()| None)
        } else {
            return Ok(());
        };
        let Some(network) = self.or_report(network) else { return Ok(()) };
        let record = |ncp: &mut NestedControlPlane| {
            match &network {
                Some(network) => ncp.annotations_mut().insert(names::NODE_NETWORK.into(), json!(network).to_string()),
                None => ncp.annotations_mut().remove(names::NODE_NETWORK),
            };
        };
        self.controller.writes.edit(&mut self.ncp, record).await?;
        self.nodes.network = network;
        Ok(())
    }

    /// Returns the condition `ClusterNetworkApplied`, if the cluster has nodes and its Cluster names a network.
    pub(super) fn cluster_network_condition(&self, now: Timestamp) -> Option<Condition> {
        Some(self.cluster.as_ref()?.network.as_ref()?.condition(&self.ncp, self.nodes.network.as_ref()?, now))
    }

    /// Creates or deletes the default scheduler. The next pass acts on the change.
    pub(super) async fn ensure_scheduler(&self) -> Result<(), kube::Error> {
        if self.controller.options.nodes.is_none() {
            return Ok(());
        }
        let step = {
            let state = self.controller.cache.read();
            let plane = &self.plane;
            let is_name_taken = state.schedulers.get(&plane.key()).is_some();
            decide_scheduler(plane, &state.schedulers_of(plane), self.nodes.network.is_some(), is_name_taken)
        };
        match step {
            Some(SchedulerStep::Create(scheduler)) => self.controller.writes.create(&scheduler).await.map(drop),
            Some(SchedulerStep::Delete(scheduler)) => self.controller.writes.delete(&scheduler).await,
            None => Ok(()),
        }
    }

    /// Serves the recorded addresses, and finds out whether nodes can join.
    pub(super) async fn expose_to_nodes(&mut self, revisions: &Revisions) {
        let Some(network) = &self.nodes.network else { return };
        let revision = revisions.get(&ComponentKind::ApiServer);
        let is_served = revision.is_some() && !self.is_apiserver_asleep();
        let network = is_served.then_some(network);
        let tunnel = self.secrets.get(&SecretKind::Tunnel).map(Arc::as_ref);
        let exposed = bounded(async { self.node_runtime()?.expose(&self.plane, network, tunnel).await }).await;
        // A change of a component causes a reconcile, so this problem needs no retry.
        if let Err(problem) = check_components(&self.report, revision.and_then(|it| it.as_deref().ok())) {
            self.nodes.problem.get_or_insert(problem);
        }
        self.or_report(exposed);
    }

    /// Removes the local machines and their network. It fails until they are gone.
    pub(super) async fn purge_machines(&mut self) -> Result<(), NodeProblem> {
        let machines = self.controller.options.nodes.as_ref().and_then(|nodes| nodes.machines.as_ref());
        if self.plane.runtime == RuntimeKind::Process
            && let Some(machines) = machines
            && bounded(machines.purge(&self.plane)).await? == Progress::Pending
        {
            self.requeue_after(REMOVAL_POLL_INTERVAL);
            return Err(waiting("waiting for the local nodes to be removed"));
        }
        Ok(())
    }

    async fn decide_plan(&self) -> Result<NetworkPlan, NodeProblem> {
        let runtime = self.node_runtime()?;
        let unsupported = |message: &str| Err(NodeProblem::new(NodeReason::RuntimeUnsupported, message));
        if self.report.get(ComponentKind::ApiServer).is_some_and(|report| report.is_external) {
            return unsupported("an external controller runs the API server; add nodes through that controller");
        }
        let ca = self.secrets.get(&SecretKind::Ca);
        if let Some(ca) = ca.filter(|ca| entry(ca, "tls.key").is_none_or(str::is_empty)) {
            return unsupported(&format!("Secret {} has no tls.key to sign for nodes; add it", ca.name_any()));
        }
        let [Some(apiserver), manager] =
            [ComponentKind::ApiServer, ComponentKind::ControllerManager].map(|it| self.report.workload(it))
        else {
            return Err(waiting("the control plane has no usable NestedAPIServer; see `allot explain controlplane`"));
        };
        let mut plan = NetworkPlan::decide(&self.nodes.pools, self.nodes.network.as_ref(), apiserver, manager)?;
        if let Some(network) = self.cluster.as_ref().and_then(|cluster| cluster.network.as_ref()) {
            plan.default_to(network);
        }
        if plan.is_local && self.plane.runtime != RuntimeKind::Process {
            return unsupported("local nodes need the process runtime; use manual nodes or Cluster API");
        }
        runtime.check_programs(&self.plane, &apiserver.version, plan.has_tunnel).await?;
        Ok(plan)
    }

    async fn complete_plan(&self, mut plan: NetworkPlan) -> Result<NodeNetwork, NodeProblem> {
        let runtime = self.node_runtime()?;
        let recorded = self.nodes.network.as_ref();
        let has_address = plan.address.is_some() || plan.host.is_some();
        if plan.is_local
            && let Some(options) = &self.controller.options.nodes
        {
            let local = options.local()?.ensure_network(&self.plane, plan.pod_cidr.as_deref()).await?;
            plan.address = Some(local.address);
            plan.pod_cidr = Some(local.pod_cidr);
            plan.ingress_port.get_or_insert(local.ingress_port);
            plan.rootless = local.rootless;
        } else if !has_address && self.plane.runtime == RuntimeKind::Process {
            // The pool that named the address may be gone, and this runtime has no default.
            plan.address = recorded.map(|network| *network.api_server.ip());
            plan.host = recorded.and_then(|network| Some(network.advertised.clone()?.host));
        } else if !has_address {
            plan.host = runtime.host_name(&self.plane).await;
        }
        if let Some(host) = plan.host.clone() {
            let addresses = resolve(&host).await;
            plan.advertise(host, addresses, recorded)?;
        }
        plan.complete(runtime.addresses(&self.plane, &plan).await?)
    }

    /// Asks the API server, because the cache can see a restored or moved control plane before its pools.
    async fn has_lost_pools(&self) -> Result<bool, kube::Error> {
        let mut conditions = self.ncp.status.iter().flat_map(|status| &status.common.conditions);
        let had_pools =
            self.nodes.network.is_some() || conditions.any(|it| it.type_ == NodeCondition::Joinable.as_str());
        if !had_pools || !self.nodes.pools.is_empty() || self.controller.options.nodes.is_none() {
            return Ok(false);
        }
        let api = Api::<NodePool>::namespaced(self.controller.client.clone(), &self.plane.namespace);
        let pools = with_timeout(api.list(&ListParams::default())).await?;
        Ok(pools.iter().all(|pool| pool.spec.control_plane != self.plane.name))
    }

    async fn withdraw(&mut self) -> Result<(), NodeProblem> {
        self.purge_machines().await?;
        match self.node_runtime() {
            Ok(runtime) => bounded(runtime.expose(&self.plane, None, None)).await,
            Err(_) => Ok(()),
        }
    }

    /// Keeps a problem for the condition, and schedules a retry.
    fn or_report<T>(&mut self, result: Result<T, NodeProblem>) -> Option<T> {
        if let Err(problem) = &result {
            self.nodes.problem.get_or_insert_with(|| problem.clone());
            self.requeue_after(POLL_INTERVAL);
        }
        result.ok()
    }
}

/// Returns the IPv4 addresses of a name, or none if the lookup fails.
async fn resolve(host: &str) -> Vec<Ipv4Addr> {
    let Ok(Ok(found)) = tokio::time::timeout(RESOLVE_TIMEOUT, lookup_host((host, 0))).await else { return Vec::new() };
    found.filter_map(|address| if let IpAddr::V4(ip) = address.ip() { Some(ip) } else { None }).collect()
}

async fn bounded<T>(call: impl Future<Output = Result<T, NodeProblem>>) -> Result<T, NodeProblem> {
    tokio::time::timeout(RUNTIME_TIMEOUT, call).await.map_err(|_| waiting("the runtime timed out"))?
}

fn waiting(message: &str) -> NodeProblem {
    NodeProblem::new(NodeReason::WaitingForControlPlane, message)
}
