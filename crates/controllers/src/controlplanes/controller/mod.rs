//! The controller that reconciles a NestedControlPlane together with its components.
//!
//! # Flow
//! A [`Pass`] claims the cluster name, adopts the components, renders their workloads, reserves addresses, issues
//! certificates, hands each workload to the runtime, and then writes the statuses. No step waits for a workload.
//!
//! # Guarantees
//! Finalizers and annotations are stored before the effects that they describe, so a pass can stop at any point.

mod adoption;
mod deletion;
mod network;
mod nodes;
mod patches;
mod secrets;
mod status;
mod workloads;

use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::{Component, NestedControlPlane, RuntimeKind, names};
use allotment_api::nodes::NodePool;
use allotment_api::reasons::ControlPlaneReason as Reason;
use allotment_core::controlplanes::ownership::{is_external, is_paused};
use allotment_core::controlplanes::status::{ComponentReport, Report};
use allotment_core::controlplanes::{ControlPlane, Problem};
use allotment_core::instance::NotHolder;
use allotment_core::nodes::NodeNetwork;
use allotment_framework::{Env, Next, ObjectKey, Reconcile, ReconcileError, error_chain};
use allotment_macros::async_impl;
use allotment_pki::KeySource;
use kube::{Client, ResourceExt};

use self::nodes::Nodes;
use super::cache::State;
use super::certificates::AllSecrets;
use super::cluster_api::{Cluster, find_cluster};
use super::writes::Writes;
use super::{ControlPlaneOptions, Runtime, RuntimeError};
use crate::area::Cache;
use crate::dependents::DeletionGuard;

/// Interval for retrying after a problem, and for reading objects that no watch covers.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// Timeout for one runtime call, so that a stuck control plane cannot keep a worker.
const RUNTIME_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct ControlPlaneController {
    pub(super) cache: Arc<Cache<State>>,
    pub(super) client: Client,
    pub(super) writes: Writes,
    pub(super) options: ControlPlaneOptions,
    pub(super) keys: Arc<dyn KeySource>,
    pub(super) env: Env,
    pub(super) guard: DeletionGuard,
    /// Held from checking a cluster name to recording it, so that two control planes cannot both claim it.
    pub(super) name_lock: tokio::sync::Mutex<()>,
}

/// The state of one reconcile. Its objects include the pass's own writes.
struct Pass<'a> {
    controller: &'a ControlPlaneController,
    ncp: NestedControlPlane,
    plane: ControlPlane,
    cluster: Option<Cluster>,
    secrets: AllSecrets,
    nodes: Nodes,
    report: Report,
    requeue: Option<Duration>,
}

#[async_impl]
impl Reconcile for ControlPlaneController {
    fn name(&self) -> &'static str {
        "control-planes"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let ncp = self.cache.read().control_planes.get(key).cloned();
        for runtime in &self.options.runtimes {
            runtime.stop_orphans(key, ncp.as_ref().and_then(|ncp| ncp.metadata.uid.as_deref())).await;
        }
        // A failure is returned last, so that it does not hold up a new control plane with the same name.
        let orphans = self.reconcile_orphans(key).await;
        let Some(ncp) = ncp else { return orphans.map(|()| Next::Change) };
        let is_remote = |pool: &Arc<NodePool>| pool.spec.template.source.local.is_none();
        let needs_range =
            self.cache.read().pools_of(key).iter().any(is_remote) && NodeNetwork::recorded(&ncp).is_none();
        let cluster = find_cluster(&self.client, &ncp, needs_range).await?;
        let mut pass = Pass::new(self, Arc::unwrap_or_clone(ncp), cluster);
        pass.run().await?;
        orphans.map(|()| pass.requeue.map_or(Next::Change, Next::After))
    }
}

impl<'a> Pass<'a> {
    fn new(controller: &'a ControlPlaneController, ncp: NestedControlPlane, cluster: Option<Cluster>) -> Self {
        let mut plane = ControlPlane::of(&ncp, controller.options.default_runtime);
        if let Some(cluster) = cluster.as_ref().filter(|_| !ncp.annotations().contains_key(names::CLUSTER_NAME)) {
            plane.cluster_name.clone_from(&cluster.name);
        }
        let owned = controller.cache.read().owned_by(&plane);
        let components = owned.into_iter().map(|component| controller.report_of(component)).collect();
        let report = Report { components, ..Report::default() };
        let requeue = cluster.as_ref().map(|_| POLL_INTERVAL);
        let nodes = Nodes::new(&ncp, controller.cache.read().pools_of(&plane.key()));
        Pass { controller, ncp, plane, cluster, secrets: AllSecrets::new(), nodes, report, requeue }
    }

    async fn run(&mut self) -> Result<(), ReconcileError> {
        // With the same keys and addresses, this instance would reach the original's etcd members.
        let instance = &self.controller.options.instance;
        if self.plane.runtime != RuntimeKind::Logical && instance.awaits_takeover(&self.ncp.metadata).await? {
            self.requeue_after(POLL_INTERVAL);
            self.write_paused(&NotHolder::Restored.to_string()).await?;
            return Ok(());
        }
        if let Some(message) = self.pause_message() {
            self.write_paused(&message).await?;
            return self.keep_serving().await.map_err(ReconcileError::other);
        }
        let is_deleting = self.ncp.metadata.deletion_timestamp.is_some();
        let orphaning = self.controller.cache.read().orphaning(&self.ncp);
        let blocker = is_deleting.then(|| self.controller.guard.blocker_of_part(&self.ncp.metadata)).flatten();
        let is_stopping = is_deleting && orphaning.is_none() && blocker.is_none();
        let result = match (orphaning, blocker) {
            (Some(orphaning), _) => self.keep_orphaned(orphaning).await,
            (None, Some(message)) => self.keep_for_dependents(message).await,
            (None, None) if is_deleting => self.delete().await,
            (None, None) => self.converge().await,
        };
        match result {
            Ok(()) if is_stopping => return Ok(()),
            Ok(()) => {}
            Err(error) => {
                let problem = self.problem_from(error)?;
                let problem = if is_deleting { Problem::new(Reason::Deleting, problem.message) } else { problem };
                self.observe_workloads(&problem).await?;
                self.nodes.problem.get_or_insert_with(|| problem.clone().into());
                self.report.problem = Some(problem);
            }
        }
        Ok(self.write_statuses().await?)
    }

    async fn converge(&mut self) -> Result<(), RuntimeError> {
        self.read_secrets().await?;
        self.claim_secrets().await?;
        self.adopt_components().await?;
        self.finalize_components().await?;
        self.hand_over_components().await?;
        self.plan_updates();
        self.plan_nodes().await;
        let mut network = self.ensure_network().await?;
        self.ensure_node_network().await?;
        network.extra_sans.extend(self.nodes.network.as_ref().map(NodeNetwork::host));
        self.ensure_scheduler().await?;
        self.sync_node_secrets().await?;
        let certificates = self.ensure_certificates(&network, &self.unknown_revisions()).await?;
        self.ensure_workloads(&certificates.revisions).await?;
        self.expose_to_nodes(&certificates.revisions).await;
        // A rotation moves to its next phase once the workloads have loaded the current Secrets.
        if certificates.awaits_workloads {
            self.ensure_certificates(&network, &self.loaded_revisions()).await?;
        }
        Ok(())
    }

    fn pause_message(&self) -> Option<String> {
        if is_paused(&self.ncp.metadata) {
            return Some(format!("remove the annotation {} from the NestedControlPlane to resume", names::PAUSED));
        }
        let cluster = self.cluster.as_ref().filter(|cluster| cluster.is_paused)?;
        Some(format!("unset spec.paused of Cluster {} to resume", cluster.name))
    }

    fn runtime(&self) -> Result<&'a dyn Runtime, Problem> {
        let kind = self.plane.runtime;
        self.controller.options.runtime(kind).map(Arc::as_ref).ok_or_else(|| {
            let message = format!("this installation has no {kind} runtime; recreate the control plane on another one");
            Problem::new(Reason::RuntimeMismatch, message)
        })
    }

    /// Converts an error for the status and schedules a retry. Transient API errors end the pass instead, because they
    /// say nothing about the control plane's health.
    fn problem_from(&mut self, error: RuntimeError) -> Result<Problem, kube::Error> {
        self.requeue_after(POLL_INTERVAL);
        match error {
            RuntimeError::Blocked(problem) => Ok(problem),
            RuntimeError::Api(error) if !is_rejection(&error) => Err(error),
            error => Ok(Problem::new(Reason::RuntimeFailed, error_chain(&error))),
        }
    }

    fn requeue_after(&mut self, delay: Duration) {
        self.requeue = Some(self.requeue.map_or(delay, |earlier| earlier.min(delay)));
    }
}

impl ControlPlaneController {
    async fn reconcile_orphans(&self, key: &ObjectKey) -> Result<(), ReconcileError> {
        let records = self.cache.read().orphan_records_of(key);
        for runtime in &self.options.runtimes {
            bounded(runtime.reconcile_orphans(&self.client, key, &records)).await.map_err(ReconcileError::other)?;
        }
        Ok(())
    }

    fn report_of(&self, component: Component) -> ComponentReport {
        let is_external = is_external(&component, &self.options.disabled);
        ComponentReport::new(component, is_external)
    }
}

/// Limits a runtime call to [`RUNTIME_TIMEOUT`].
async fn bounded<T>(call: impl Future<Output = Result<T, RuntimeError>>) -> Result<T, RuntimeError> {
    tokio::time::timeout(RUNTIME_TIMEOUT, call).await.map_err(|_| RuntimeError::other("the runtime timed out"))?
}

/// Returns whether the API server would reject the request again, for example because of a quota or a policy.
fn is_rejection(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if matches!(status.code, 400 | 403 | 413 | 422))
}
