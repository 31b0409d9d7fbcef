//! A runtime whose workloads take simulated time to start and stop. It outlives the controllers, as real workloads do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use allotment_api::controlplanes::{ApiEndpoint, ComponentKind, RuntimeKind};
use allotment_api::reasons::ControlPlaneReason;
use allotment_controllers::controlplanes::{DesiredWorkload, Progress, Runtime, RuntimeError};
use allotment_core::controlplanes::{ControlPlane, Network, Problem, Readiness, Workload, WorkloadState};
use async_trait::async_trait;
use k8s_openapi::api::core::v1::Service;
use tokio::time::Instant;

const START_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct SimulatedRuntime(Mutex<Machine>);

#[derive(Debug, Default)]
pub(super) struct Machine {
    /// The running workloads by name.
    pub(super) running: BTreeMap<String, Running>,
    /// The UIDs of the control planes that have data.
    pub(super) data: BTreeSet<String>,
    /// Whether workloads ignore changes, as during a stuck rollout.
    pub(super) is_frozen: bool,
    /// Every start and stop, such as `start a-etcd`.
    pub(super) log: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Running {
    pub(super) workload: Workload,
    revision: String,
    ready_at: Instant,
}

impl SimulatedRuntime {
    pub(super) fn machine(&self) -> MutexGuard<'_, Machine> {
        self.0.lock().unwrap()
    }

    fn start(&self, &DesiredWorkload { plane, workload, secrets_revision, .. }: &DesiredWorkload<'_>) {
        let (mut machine, name) = (self.machine(), plane.workload_name(workload.kind));
        if machine.is_frozen
            || machine
                .running
                .get(&name)
                .is_some_and(|old| old.workload == *workload && old.revision == secrets_revision)
        {
            return;
        }
        for earlier in ComponentKind::REFERENCED.into_iter().filter(|kind| *kind < workload.kind && !plane.initialized)
        {
            let earlier = machine.running.get(&plane.workload_name(earlier));
            assert!(earlier.is_none_or(|earlier| earlier.ready_at <= Instant::now()), "{name} started too early");
        }
        machine.data.insert(plane.uid.clone());
        machine.log.push(format!("start {name}"));
        let (revision, ready_at) = (secrets_revision.to_owned(), Instant::now() + START_TIME);
        machine.running.insert(name, Running { workload: workload.clone(), revision, ready_at });
    }
}

#[async_trait]
impl Runtime for SimulatedRuntime {
    fn kind(&self) -> RuntimeKind {
        RuntimeKind::Process
    }

    async fn prepare(&self, _: &ControlPlane, _: Option<&Service>) -> Result<Network, RuntimeError> {
        let endpoint = ApiEndpoint { host: "127.0.0.1".to_owned(), port: 1 };
        Ok(Network { internal_url: endpoint.url(), endpoint, ..Network::default() })
    }

    async fn ensure(&self, desired: &DesiredWorkload<'_>) -> Result<WorkloadState, RuntimeError> {
        if desired.component.spec.replicas() == 0 {
            self.remove(desired.plane, desired.workload.kind).await?;
        } else if serde_json::json!(desired.workload.stateful_set).to_string().contains("--mistyped") {
            return Err(Problem::new(ControlPlaneReason::PatchInvalid, "spec.patches: unknown flag").into());
        } else {
            self.start(desired);
        }
        self.observe(desired.plane, desired.workload.kind).await
    }

    async fn observe(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<WorkloadState, RuntimeError> {
        let mut state = WorkloadState::default();
        match self.machine().running.get(&plane.workload_name(kind)) {
            Some(running) if running.ready_at > Instant::now() => {
                state.readiness = Readiness::NotReady(Problem::new(ControlPlaneReason::Starting, "starting"));
                state.recheck_after = Some(START_TIME);
            }
            Some(running) => {
                state.readiness = Readiness::Ready;
                state.version = Some(running.workload.version.clone());
                state.secrets_revision = Some(running.revision.clone());
            }
            None => {}
        }
        Ok(state)
    }

    async fn remove(&self, plane: &ControlPlane, kind: ComponentKind) -> Result<Progress, RuntimeError> {
        let (mut machine, name) = (self.machine(), plane.workload_name(kind));
        if machine.running.remove(&name).is_none() {
            return Ok(Progress::Done);
        }
        machine.log.push(format!("stop {name}"));
        Ok(Progress::Pending)
    }

    async fn purge(&self, plane: &ControlPlane) -> Result<Progress, RuntimeError> {
        self.machine().data.remove(&plane.uid);
        Ok(Progress::Done)
    }
}
