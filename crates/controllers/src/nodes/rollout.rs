//! Applies the planned changes to one pool's machines and Nodes.

use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeReason;
use allotment_core::dependents::volumes::removal_problem;
use allotment_core::metadata::is_forced;
use allotment_core::nodes::rollout::{Action, DrainCause, ObservedPool, delays_drain, describe_lost_pods};
use allotment_core::nodes::validation::validate_pool;
use allotment_core::nodes::{Node, NodeNetwork, NodeProblem, PoolReport, ROOTLESS_LABEL, mounts, target_version};
use allotment_fields::Fields as _;
use allotment_framework::{error_chain, is_conflict, is_not_found};
use allotment_machinery::version::Version;
use kube::api::ListParams;
use kube::{Client, ResourceExt as _};
use serde_json::{Value, json};

use super::DesiredMachine;
use super::certificates::forget_node;
use super::controller::{Cluster, JoinSettings, Outcome, Pass, cannot};
use super::rest::Rest;
use crate::controlplanes::Progress;
use crate::instance::CurrentInstance;

const EVICTING: &str = "evicting its Pods";

impl Pass<'_> {
    pub(super) async fn reconcile_pool(&mut self, cluster: &Cluster, pool: &NodePool) -> Outcome {
        let name = pool.name_any();
        let machines = self.machines.clone();
        let version = self.select_version(pool, &cluster.settings.version);
        let labeled = self.with_machine_labels(pool);
        let observed = ObservedPool {
            pool: &labeled,
            version: version.as_ref().ok(),
            machines: machines.iter().filter(|machine| machine.pool == name).collect(),
            nodes: cluster.nodes.iter().filter(|node| node.pool() == Some(&name)).collect(),
            is_last: self.is_last(),
        };
        let instance = &self.controller.options.instance;
        let endangered = observed.endangered_nodes();
        let (kept, problems): (Vec<_>, Vec<_>) =
            observe_kept_nodes(&cluster.client, instance, pool, &endangered).await.into_iter().unzip();
        let mut result = Ok(());
        // One failing node must not hold up the others.
        for action in observed.decide(&kept) {
            result = result.and(self.apply(cluster, &observed, action).await);
        }
        let mut refusal = None;
        if let Some(problem) = problems.into_iter().next() {
            result = result.and(Err(problem));
        } else if pool.metadata.deletion_timestamp.is_none() {
            match self.ensure_machine_deployment(cluster, &observed).await {
                Ok(deployment) => refusal = deployment.refusal,
                Err(problem) => result = result.and(Err(problem)),
            }
        } else {
            self.hurry();
            let is_empty = observed.nodes.is_empty() && observed.machines.is_empty();
            match self.release_machines(cluster, &observed).await {
                Ok(Progress::Done) if is_empty || pool.spec.template.source.cluster_api.is_some() => {
                    return Outcome::Finalize;
                }
                deletion => result = result.and(deletion.map(drop)),
            }
        }
        if result.is_err() {
            self.poll();
        }
        let problem = version.as_ref().err().cloned().or(result.err());
        let mut report = PoolReport::new(&observed, &cluster.settings.version, problem);
        report.refusal = refusal;
        if report.awaits_mounts() {
            self.hurry();
        }
        Outcome::Report(report.into())
    }

    /// Adds the labels that describe a local pool's machines. A kubelet cannot, because its Node exists before it starts.
    fn with_machine_labels(&self, pool: &NodePool) -> NodePool {
        let mut labeled = pool.clone();
        let is_rootless = NodeNetwork::recorded(self.ncp).is_some_and(|network| network.rootless.is_some());
        if is_rootless && pool.spec.template.source.local.is_some() {
            labeled.spec.template.labels.insert(ROOTLESS_LABEL.to_owned(), "true".to_owned());
        }
        labeled
    }

    pub(super) fn select_version(&self, pool: &NodePool, api_version: &Version) -> Result<Version, NodeProblem> {
        let target = target_version(pool, api_version)?;
        if pool.spec.template.source.local.is_none() {
            return Ok(target);
        }
        Ok(self.controller.nodes.local()?.check(&target.to_string())?.parse().unwrap_or(target))
    }

    async fn apply(
        &mut self,
        cluster: &Cluster,
        observed: &ObservedPool<'_>,
        mut action: Action<'_>,
    ) -> Result<(), NodeProblem> {
        let nodes = Rest::nodes(&cluster.client);
        let pool = observed.pool;
        loop {
            return match action {
                Action::CreateNode(node) => match nodes.create(&node).await {
                    // The kubelet has registered again, or the Node has lost its label.
                    Err(error) if is_conflict(&error) => {
                        nodes.patch(node.text("metadata.name"), &json!({"metadata": node.field("metadata")})).await
                    }
                    result => result,
                }
                .map_err(cannot("create a Node")),
                Action::PatchNode(node, patch) => patch_node(&cluster.client, node, patch).await,
                Action::Run { name, version } => {
                    let pod_cidr = observed.node(&name).and_then(|node| node.pod_cidr.as_deref());
                    self.run_machine(&cluster.settings, pool, (&name, &version), pod_cidr).await
                }
                Action::Remove(name) => self.remove_node(cluster, observed, name).await,
                Action::Drain(node, next) => {
                    self.hurry();
                    let cause = DrainCause::of(node, &next, &cluster.settings.version);
                    if drain(&cluster.client, observed, node, cause).await? == Progress::Done {
                        action = *next;
                        continue;
                    }
                    Ok(())
                }
            };
        }
    }

    pub(super) async fn run_machine(
        &self,
        settings: &JoinSettings,
        pool: &NodePool,
        (name, version): (&str, &str),
        pod_cidr: Option<&str>,
    ) -> Result<(), NodeProblem> {
        // The machines of a pool that has bypassed admission keep running, but get no directory from it.
        let is_admitted = self.controller.cache.read().trust.check_pool(pool).is_ok() && validate_pool(pool).is_empty();
        let desired = DesiredMachine {
            name,
            pool: &pool.name_any(),
            version,
            network: &settings.network,
            pod_cidr,
            has_pod_network: pool.spec.template.source.local.as_ref().is_some_and(|it| !it.disable_pod_network),
            mounts: is_admitted.then(|| mounts::of_pool(pool)),
            ca: &settings.ca,
            registry: self.controller.registry(),
            proxy_version: &settings.version.to_string(),
            may_join: settings.may_join,
        };
        self.controller.nodes.local()?.ensure(&self.plane, &desired).await?;
        let has_joined = self.machines.iter().any(|machine| machine.name == name && !machine.is_waiting);
        if settings.may_join && !has_joined {
            self.controller.emit(pool, NodeReason::NodeAdded, &format!("created node {name}")).await;
        }
        Ok(())
    }

    pub(super) async fn remove_machine(&mut self, name: &str) -> Result<Progress, NodeProblem> {
        self.hurry();
        self.controller.nodes.local()?.remove(&self.plane, name).await
    }

    async fn remove_node(
        &mut self,
        cluster: &Cluster,
        observed: &ObservedPool<'_>,
        name: &str,
    ) -> Result<(), NodeProblem> {
        let has_machine = observed.machines.iter().any(|machine| machine.name == name);
        if has_machine && self.remove_machine(name).await? == Progress::Pending {
            return Ok(());
        }
        let Some(node) = observed.node(name) else { return Ok(()) };
        forget_node(cluster, name).await?;
        Rest::nodes(&cluster.client).delete(&json!(node.metadata)).await.map_err(cannot("delete a Node"))?;
        self.controller.emit(observed.pool, NodeReason::NodeRemoved, &format!("removed node {name}")).await;
        Ok(())
    }
}

/// Returns those of `nodes` that the pool must not remove, each with the reason.
pub(super) async fn observe_kept_nodes<'a>(
    client: &Client,
    instance: &CurrentInstance,
    pool: &NodePool,
    nodes: &[&'a Node],
) -> Vec<(&'a str, NodeProblem)> {
    if nodes.is_empty() || is_forced(&pool.metadata) {
        return Vec::new();
    }
    let volumes = Rest::new(client, "/api/v1/persistentvolumes").list(ListParams::default()).await;
    let volumes = volumes.map_err(cannot("list the PersistentVolumes"));
    let (volumes, until) = match instance.in_doubt_until(&pool.metadata).await {
        // Only a user's decision or the end of a Cluster's own retention deletes a pool.
        Ok(_) if pool.metadata.deletion_timestamp.is_some() => (volumes, None),
        Ok(until) => (volumes, until),
        Err(error) => (Err(cannot("read the platform's instance")(error)), None),
    };
    nodes.iter().filter_map(|&node| Some((node.name(), removal_problem(node, volumes.as_deref(), until)?))).collect()
}

/// Patches a Node. A conflict is no error, because the other write triggers a reconcile.
pub(super) async fn patch_node(client: &Client, node: &Node, mut patch: Value) -> Result<(), NodeProblem> {
    *patch.field_mut("metadata.resourceVersion") = json!(node.metadata.resource_version);
    match Rest::nodes(client).patch(node.name(), &patch).await {
        Err(error) if is_conflict(&error) || is_not_found(&error) => Ok(()),
        result => result.map_err(cannot("update a Node")),
    }
}

/// Takes one step of a drain, and records on the Node what it waits for.
async fn drain(
    client: &Client,
    observed: &ObservedPool<'_>,
    node: &Node,
    cause: DrainCause<'_>,
) -> Result<Progress, NodeProblem> {
    let is_cordoned = node.is_unschedulable && node.draining().is_some();
    let mut refusal = None;
    if is_cordoned {
        let mut pods = list_pods(client, node).await?;
        pods.retain(|pod| delays_drain(pod, node));
        if pods.is_empty() {
            return Ok(Progress::Done);
        }

        // As with `kubectl drain`, one such Pod spares all the others, so that the change can still be reverted.
        if !observed.may_lose_pods(cause) {
            refusal = describe_lost_pods(&pods);
        }
        if refusal.is_none() {
            for pod in pods.iter().filter(|pod| !pod.has("metadata.deletionTimestamp")) {
                refusal = refusal.or(evict(client, pod.field("metadata")).await.err());
            }
        }
    }
    let progress = refusal.as_deref().unwrap_or(EVICTING);
    if !is_cordoned || node.draining() != Some(progress) {
        patch_node(client, node, Node::drain_patch(Some(progress))).await?;
    }
    Ok(Progress::Pending)
}

/// Fails while Cluster API, which chooses and drains the nodes itself, could delete a Pod without a controller unasked.
pub(super) async fn check_no_pod_is_lost(
    client: &Client,
    observed: &ObservedPool<'_>,
    cause: DrainCause<'_>,
) -> Result<(), NodeProblem> {
    if observed.may_lose_pods(cause) {
        return Ok(());
    }

    for node in &observed.nodes {
        if let Some(loss) = describe_lost_pods(&list_pods(client, node).await?) {
            return Err(NodeProblem::new(NodeReason::Draining, format!("node {}: {loss}", node.name())));
        }
    }
    Ok(())
}

async fn list_pods(client: &Client, node: &Node) -> Result<Vec<Value>, NodeProblem> {
    let selector = ListParams::default().fields(&format!("spec.nodeName={}", node.name()));
    Rest::new(client, "/api/v1/pods").list(selector).await.map_err(cannot("list Pods"))
}

/// Evicts a Pod, or returns why the cluster refuses.
async fn evict(client: &Client, metadata: &Value) -> Result<(), String> {
    let namespace = metadata.text("namespace");
    let name = metadata.text("name");
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": name},
        "deleteOptions": {"preconditions": {"uid": metadata.field("uid")}},
    });
    match Rest::new(client, format!("/api/v1/namespaces/{namespace}/pods/{name}/eviction")).create(&eviction).await {
        Err(kube::Error::Api(status)) if status.code == 429 => Err(format!(
            "a disruption budget protects Pod {namespace}/{name}; if this lasts, add nodes or replicas, or relax the budget"
        )),
        Err(error) if !is_not_found(&error) && !is_conflict(&error) => {
            Err(format!("cannot evict Pod {namespace}/{name}: {}", error_chain(&error)))
        }
        _ => Ok(()),
    }
}
