//! Maintains the MachineDeployment of a pool whose machines come from Cluster API.
//!
//! The objects are polled instead of watched, because Cluster API can be absent.

use allotment_api::controlplanes::names::CLUSTER_API_GROUP;
use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeReason;
use allotment_core::controlplanes::owning_cluster;
use allotment_core::nodes::NodeProblem;
use allotment_core::nodes::cluster_api::{
    BOOTSTRAP_API, CORE_API, contains, decide_replicas, has_outdated_machines, render_bootstrap_template,
    render_machine_deployment, replaces_machines,
};
use allotment_core::nodes::rollout::{DrainCause, ObservedPool};
use allotment_core::nodes::templates::{Templates, check_cluster};
use allotment_fields::Fields as _;
use allotment_framework::{Operation, error_chain, is_not_found};
use kube::ResourceExt as _;
use kube::api::ListParams;
use serde_json::Value;

use super::controller::{Cluster, Pass, PoolController};
use super::rest::Rest;
use super::rollout::{check_no_pod_is_lost, observe_kept_nodes};
use super::templates::PoolObjects;
use crate::controlplanes::Progress;

/// The result of maintaining a MachineDeployment.
#[derive(Default)]
pub(super) struct Deployment {
    /// Why it keeps its previous machine template.
    pub(super) refusal: Option<NodeProblem>,
}

impl Pass<'_> {
    pub(super) async fn ensure_machine_deployment(
        &mut self,
        target: &Cluster,
        observed: &ObservedPool<'_>,
    ) -> Result<Deployment, NodeProblem> {
        let controller = self.controller;
        let pool = observed.pool;
        let network = &target.settings.network;
        let Some(source) = &pool.spec.template.source.cluster_api else { return Ok(Deployment::default()) };
        if owning_cluster(self.ncp).is_none() && source.template_namespace.is_none() {
            let message = format!(
                "no Cluster API Cluster owns {}; name it in a Cluster's spec.controlPlaneRef, or recreate the pool with \
                 spec.source.clusterAPI.templateNamespace",
                self.plane.name
            );
            return Err(NodeProblem::new(NodeReason::ClusterApiUnavailable, message));
        }
        let name = self.cluster_api_name().to_owned();
        let cluster = controller.collection(pool, CORE_API, "clusters").get(&name).await.map_err(failed)?;
        cluster.as_ref().map_or(Ok(()), |cluster| check_cluster(cluster, &self.plane))?;
        let api = controller.collection(pool, CORE_API, "machinedeployments");
        let live = get_owned(&api, pool).await?;
        let current = live.field("spec.template.spec.version").as_str().map(str::to_owned);
        let Some(version) = observed.version.map(|version| format!("v{version}")).or(current) else {
            return Ok(Deployment::default());
        };
        let templates = Templates { plane: &self.plane, cluster: &name, version: &version, network };
        let machine = pool.spec.template.machine.clone().unwrap_or_default();
        let input = PoolObjects { source, machine: &machine, cluster: cluster.as_ref(), deployment: &live };
        let instance = controller.instantiate(&templates, &input, &mut self.copies).await?;
        let source = &instance.source;
        if source.bootstrap_template.is_none() {
            let api = controller.collection(pool, BOOTSTRAP_API, "kubeadmconfigtemplates");
            apply(&api, &get_owned(&api, pool).await?, &render_bootstrap_template(pool, &name, network)).await?;
        }
        let machines = self.remove_machines(observed).await?;
        let wanted = pool.spec.template.replicas().unsigned_abs().into();
        let mut desired = render_machine_deployment(pool, source, &name, &version);
        if replaces_machines(&live, &desired) {
            let kept = observe_kept_nodes(&target.client, &controller.options.instance, pool, &observed.nodes).await;
            kept.into_iter().next().map_or(Ok(()), |(_, problem)| Err(problem))?;

            let is_upgrade = live.text("spec.template.spec.version") != version;
            let api_version = &target.settings.version;
            let cause = if is_upgrade { DrainCause::Upgrade { api_version } } else { DrainCause::PoolChange };
            check_no_pod_is_lost(&target.client, observed, cause).await?;
        }

        let live_replicas = live.field("spec.replicas").as_u64();
        let replicas = decide_replicas(wanted, live_replicas, machines);
        if live_replicas > Some(replicas) {
            check_no_pod_is_lost(&target.client, observed, DrainCause::PoolChange).await?;
        }
        desired.set("spec.replicas", replicas);
        if machines != wanted || replicas != wanted {
            self.poll();
        }
        apply(&api, &live, &desired).await?;
        self.check_rollout(pool, &desired).await?;
        Ok(Deployment { refusal: instance.refusal })
    }

    /// Deletes the MachineDeployment of a terminating pool, once its nodes have no Pod that must stay.
    pub(super) async fn release_machines(
        &mut self,
        target: &Cluster,
        observed: &ObservedPool<'_>,
    ) -> Result<Progress, NodeProblem> {
        if observed.pool.spec.template.source.cluster_api.is_some() {
            check_no_pod_is_lost(&target.client, observed, DrainCause::PoolChange).await?;
        }
        self.controller.delete_machine_deployment(observed.pool).await
    }

    /// Returns the name of the Cluster that owns the control plane, or that the platform creates for it.
    pub(super) fn cluster_api_name(&self) -> &str {
        owning_cluster(self.ncp).map_or(&self.plane.cluster_name, |owner| &owner.name)
    }

    /// Fails while Cluster API replaces the Machines of another template. A Node does not show its template.
    async fn check_rollout(&self, pool: &NodePool, desired: &Value) -> Result<(), NodeProblem> {
        let sets = match self.controller.collection(pool, CORE_API, "machinesets").list(of_deployment(pool)).await {
            // The roles of earlier releases lack this permission, and their pools must keep working.
            Err(kube::Error::Api(status)) if status.code == 403 && pool.spec.template.machine.is_none() => Vec::new(),
            result => result.map_err(failed)?,
        };
        if !sets.iter().any(|set| has_outdated_machines(set, desired)) {
            return Ok(());
        }
        let message = format!(
            "Cluster API is replacing the machines one at a time; if this lasts, see the conditions of \
             MachineDeployment {}",
            pool.name_any()
        );
        Err(NodeProblem::new(NodeReason::Outdated, message))
    }

    /// Deletes the next Machine whose Node a user has asked to remove. Returns the number of Machines.
    async fn remove_machines(&mut self, observed: &ObservedPool<'_>) -> Result<u64, NodeProblem> {
        let api = self.controller.collection(observed.pool, CORE_API, "machines");
        let machines = api.list(of_deployment(observed.pool)).await.map_err(failed)?;
        let is_requested = |machine: &&Value| {
            observed.node(machine.text("status.nodeRef.name")).is_some_and(|node| node.is_removal_requested())
        };
        if machines.iter().any(|machine| machine.field("metadata.deletionTimestamp").is_string()) {
            self.poll();
        } else if let Some(machine) = machines.iter().find(is_requested) {
            api.delete(machine.field("metadata")).await.map_err(failed)?;
        }
        Ok(machines.len() as u64)
    }
}

impl PoolController {
    /// Deletes the pool's MachineDeployment, which stays until its Machines are gone, and then its bootstrap template.
    pub(super) async fn delete_machine_deployment(&self, pool: &NodePool) -> Result<Progress, NodeProblem> {
        if pool.spec.template.source.cluster_api.is_none() {
            return Ok(Progress::Done);
        }
        let uid = pool.uid().unwrap_or_default();
        // The Cluster also owns the template, so the garbage collector would keep it.
        for (version, resource) in [(CORE_API, "machinedeployments"), (BOOTSTRAP_API, "kubeadmconfigtemplates")] {
            let api = self.collection(pool, version, resource);
            if let Some(live) = api.get(&pool.name_any()).await.map_err(failed)?.filter(|live| is_owned(live, &uid)) {
                return api.delete(live.field("metadata")).await.map(|()| Progress::Pending).map_err(failed);
            }
        }
        Ok(Progress::Done)
    }

    fn collection(&self, pool: &NodePool, api: &str, resource: &str) -> Rest<'_> {
        Rest::new(&self.client, format!("/apis/{api}/namespaces/{}/{resource}", pool.namespace().unwrap_or_default()))
    }
}

/// Selects the MachineSets or Machines of a pool.
fn of_deployment(pool: &NodePool) -> ListParams {
    ListParams::default().labels(&format!("{CLUSTER_API_GROUP}/deployment-name={}", pool.name_any()))
}

/// Returns the object with the pool's name, or null.
async fn get_owned(api: &Rest<'_>, pool: &NodePool) -> Result<Value, NodeProblem> {
    match api.get(&pool.name_any()).await.map_err(failed)? {
        Some(live) if !is_owned(&live, &pool.uid().unwrap_or_default()) => {
            let kind = live.text("kind");
            let name = pool.name_any();
            let message = format!("{kind} {name} does not belong to this pool; give the pool another name");
            Err(NodeProblem::new(NodeReason::InvalidPool, message))
        }
        live => Ok(live.unwrap_or_default()),
    }
}

async fn apply(api: &Rest<'_>, live: &Value, desired: &Value) -> Result<(), NodeProblem> {
    if contains(live.field("spec"), desired.field("spec")) {
        return Ok(());
    }
    api.write(desired.text("metadata.name"), &Operation::Apply(&desired.to_string())).await.map_err(failed)
}

pub(super) fn is_owned(object: &Value, owner_uid: &str) -> bool {
    object.list("metadata.ownerReferences").iter().any(|owner| owner.text("uid") == owner_uid)
}

pub(super) fn failed(error: kube::Error) -> NodeProblem {
    let message = if is_not_found(&error) {
        format!(
            "{CORE_API} or {BOOTSTRAP_API} is not served; install Cluster API 1.11 or later with its kubeadm bootstrap provider"
        )
    } else if matches!(&error, kube::Error::Api(status) if status.code == 403) {
        format!("{}; check that the platform has the permissions in deploy/cluster-api/rbac.yaml", error_chain(&error))
    } else {
        format!("a request to Cluster API failed: {}", error_chain(&error))
    };
    NodeProblem::new(NodeReason::ClusterApiUnavailable, message)
}
