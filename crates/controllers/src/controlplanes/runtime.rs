//! The interface between the control plane controller and a runtime.

use std::error::Error;
use std::fmt::Debug;
use std::sync::Arc;

use allotment_api::controlplanes::{Component, ComponentKind, ComponentSpec, ComponentSummary, RuntimeKind};
use allotment_core::controlplanes::joinable::{Addresses, NetworkPlan};
use allotment_core::controlplanes::{ControlPlane, Network, Problem, Secrets, Workload, WorkloadState};
use allotment_core::nodes::{NodeNetwork, NodeProblem};
use allotment_framework::{ObjectKey, Queue};
use async_trait::async_trait;
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::Client;

use crate::runtimes::etcd::Snapshot;

/// A way to run the workloads of control planes.
///
/// The controller calls the runtime on every reconcile, and never concurrently for one control plane. Calls must be
/// idempotent, write nothing when nothing has changed, and return without waiting for a workload to start or stop.
#[async_trait]
pub trait Runtime: Debug + Send + Sync + 'static {
    /// Returns the name under which control planes select this runtime.
    fn kind(&self) -> RuntimeKind;

    /// Returns whether the runtime can run this version of a component.
    fn has_program(&self, _kind: ComponentKind, _version: &str) -> bool {
        true
    }

    /// Returns the command that installs missing programs, if the runtime needs installed programs.
    fn install_command(&self) -> Option<String> {
        None
    }

    /// Predicts for admission which settings the runtime will ignore, each as `field: reason`. `running` lists the
    /// components of the control plane, if it has a status.
    async fn ignored_settings(
        &self,
        _role: ComponentKind,
        _spec: &ComponentSpec,
        _running: &[ComponentSummary],
    ) -> Vec<String> {
        Vec::new()
    }

    /// Returns a runtime with the same storage, for the control planes of another API server, such as a Seed's.
    fn fork(&self) -> Option<Arc<dyn Runtime>> {
        None
    }

    /// Like [`Runtime::fork`], for the API server with the permanent ID `host`. The runtime can then find the control
    /// planes that an earlier process ran for it. It keeps its own records on `platform`.
    fn fork_for(&self, _host: &str, _platform: &Client) -> Option<Arc<dyn Runtime>> {
        self.fork()
    }

    /// Replaces the data of `target` with that of `source`. Both sleep, and belong to this runtime or its forks.
    async fn copy_data(&self, _source: &ControlPlane, _target: &ControlPlane) -> Result<(), RuntimeError> {
        Err(RuntimeError::other(format!("the {} runtime cannot copy data directly", self.kind())))
    }

    /// Does background work and reports state changes. Each start of the controllers calls it, possibly after other
    /// methods, and drops the future when they stop.
    async fn run(&self, _notifier: Notifier) {}

    /// Reserves the API server's addresses, so that certificates can be issued before anything starts.
    ///
    /// `service` is the API server's rendered Service, if there is one.
    async fn prepare(&self, plane: &ControlPlane, service: Option<&Service>) -> Result<Network, RuntimeError>;

    /// Starts, updates or scales a workload, and returns its current state.
    async fn ensure(&self, desired: &DesiredWorkload<'_>) -> Result<WorkloadState, RuntimeError>;

    /// Returns the state of a workload without changing it.
    async fn observe(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<WorkloadState, RuntimeError>;

    /// Stops and removes a workload, but keeps its data.
    async fn remove(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<Progress, RuntimeError>;

    /// Stops the control planes with this key whose UID is not `live_uid`, but keeps their data. They were deleted
    /// without their finalizer.
    async fn stop_orphans(&self, _key: &ObjectKey, _live_uid: Option<&str>) {}

    /// Records on `host` the data that [`Runtime::stop_orphans`] kept for this key, and applies the `stored` records.
    /// A fork uses the records on the platform instead.
    async fn reconcile_orphans(
        &self,
        _host: &Client,
        _key: &ObjectKey,
        _stored: &[Arc<Secret>],
    ) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Replaces the data of a sleeping control plane with a snapshot from this version of etcd.
    ///
    /// A migration calls this, not the controller, so it may take minutes and overlap with other calls.
    async fn restore(&self, _plane: &ControlPlane, _version: &str, _snapshot: Snapshot) -> Result<(), RuntimeError> {
        Err(RuntimeError::other(format!("the {} runtime cannot restore an etcd snapshot", self.kind())))
    }

    /// Removes everything that is left of a control plane, including its data.
    async fn purge(&self, plane: &ControlPlane) -> Result<Progress, RuntimeError>;

    /// Returns the runtime's support for nodes. Only a runtime with it receives schedulers in [`Runtime::ensure`].
    fn nodes(&self) -> Option<&dyn NodeRuntime> {
        None
    }
}

/// Internal: what a [`Runtime`] does for a control plane with nodes. The same rules apply to its calls.
#[async_trait]
pub trait NodeRuntime: Send + Sync {
    /// Checks that the programs of a control plane with this API server version can serve nodes.
    async fn check_programs(
        &self,
        _plane: &ControlPlane,
        _version: &str,
        _has_tunnel: bool,
    ) -> Result<(), NodeProblem> {
        Ok(())
    }

    /// Returns the DNS name at which nodes reach the control plane, if the runtime has no address for them.
    async fn host_name(&self, _plane: &ControlPlane) -> Option<String> {
        None
    }

    /// Returns where nodes will reach the control plane. It follows [`Runtime::prepare`].
    async fn addresses(&self, plane: &ControlPlane, plan: &NetworkPlan) -> Result<Addresses, NodeProblem>;

    /// Serves the addresses of `network`, or stops doing so. It fails until they accept connections.
    async fn expose(
        &self,
        _plane: &ControlPlane,
        _network: Option<&NodeNetwork>,
        _tunnel: Option<&Secret>,
    ) -> Result<(), NodeProblem> {
        Ok(())
    }
}

/// Everything that a runtime needs to run one component. It holds keys, so it does not implement `Debug`.
#[derive(Clone, Copy)]
pub struct DesiredWorkload<'a> {
    /// The control plane.
    pub plane: &'a ControlPlane,
    /// The component, with the spec from which `workload` was rendered.
    pub component: &'a Component,
    /// The rendered objects.
    pub workload: &'a Workload,
    /// The control plane's Secrets. If one is missing, the workload keeps the content that it has.
    pub secrets: &'a Secrets,
    /// A hash that changes when the workload must restart to load its Secrets.
    pub secrets_revision: &'a str,
    /// Whether an external controller provides etcd. The API server must then use the rendered `--etcd-servers`.
    pub external_etcd: bool,
}

/// The progress of a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Nothing is left.
    Done,
    /// The removal has begun. The controller calls again.
    Pending,
}

/// The reason why a runtime call failed. The controller reports it in a condition and retries.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// An expected problem with its own condition reason.
    #[error(transparent)]
    Blocked(#[from] Problem),
    /// A request to the hosting API server failed.
    #[error("API request failed")]
    Api(#[from] kube::Error),
    /// Any other failure. Its text must not contain secrets.
    #[error(transparent)]
    Other(Box<dyn Error + Send + Sync>),
}

/// A handle with which a runtime requests a reconcile. The default handle is not connected to a controller.
#[derive(Clone, Debug, Default)]
pub struct Notifier(pub(super) Arc<Queue<ObjectKey>>);

impl RuntimeError {
    /// Wraps any error or message.
    pub fn other(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        RuntimeError::Other(error.into())
    }
}

impl Notifier {
    /// Enqueues the NestedControlPlane with this key. It does not block.
    pub fn notify(&self, control_plane: &ObjectKey) {
        self.0.add(control_plane.clone());
    }
}
