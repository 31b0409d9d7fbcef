//! Derives a component's state from its StatefulSet and Pods.

use std::collections::BTreeMap;
use std::sync::Arc;

use allotment_api::controlplanes::{ComponentKind, EtcdAddress, Exit, Member};
use allotment_api::reasons::ControlPlaneReason::{DataLoss, ProbeFailed, Starting};
use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetStatus};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, PersistentVolumeClaim, Pod};

use super::{SECRETS_REVISION, VERSION, has_empty_volume};
use crate::controlplanes::{ControlPlane, ETCD_CLIENT_PORT, Problem, Readiness, WorkloadState};
use crate::metadata::annotation;

/// The existing objects of one component.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The StatefulSet.
    pub stateful_set: Option<Arc<StatefulSet>>,
    /// The Pods by ordinal.
    pub pods: BTreeMap<u32, Arc<Pod>>,
    /// The claims for etcd's data by ordinal.
    pub claims: BTreeMap<u32, Arc<PersistentVolumeClaim>>,
}

impl Observed {
    /// Returns whether the current StatefulSet has replicas, and all of them are ready.
    pub fn is_ready(&self) -> bool {
        self.replicas() > 0
            && self.current_status().is_some_and(|status| status.ready_replicas == Some(self.replicas()))
    }

    /// Returns the state to report.
    pub fn state(&self, plane: &ControlPlane, kind: ComponentKind) -> WorkloadState {
        let version = self.running_version();
        let mut state = WorkloadState {
            readiness: self.readiness(plane, kind),
            version: version.map(str::to_owned),
            program: version.map(|version| format!("{} {version}", kind.program())),
            members: self.pods.values().map(|pod| member(pod, kind)).collect(),
            secrets_revision: self.rolled_out(SECRETS_REVISION).map(str::to_owned),
            ..WorkloadState::default()
        };
        if kind != ComponentKind::Etcd {
            return state;
        }
        let mut ordinals = 0..self.replicas().unsigned_abs();
        let hosts = ordinals.clone().map(|ordinal| plane.etcd_member_host(ordinal as usize));
        state.addresses =
            hosts.map(|host| EtcdAddress { ip: None, hostname: Some(host), port: ETCD_CLIENT_PORT }).collect();
        if !ordinals.is_empty()
            && ordinals.all(|ordinal| self.pods.get(&ordinal).is_some_and(|pod| has_empty_volume(pod)))
        {
            let message = format!(
                "all volumes of StatefulSet {} are empty, so etcd does not start; restore the volumes, or run `allot controlplane restore BACKUP`",
                plane.workload_name(kind)
            );
            state.readiness = Readiness::NotReady(Problem::new(DataLoss, &message));
            state.data_loss = Some(message);
        }
        state
    }

    /// Returns the version of the last completed rollout.
    pub(super) fn running_version(&self) -> Option<&str> {
        self.rolled_out(VERSION).or_else(|| annotation(&self.stateful_set.as_ref()?.metadata, VERSION))
    }

    fn replicas(&self) -> i32 {
        self.stateful_set.as_ref().and_then(|set| set.spec.as_ref()?.replicas).unwrap_or(0)
    }

    /// Returns the StatefulSet's status, unless it describes an earlier generation.
    fn current_status(&self) -> Option<&StatefulSetStatus> {
        let set = self.stateful_set.as_ref()?;
        set.status.as_ref().filter(|status| status.observed_generation >= set.metadata.generation)
    }

    /// Returns an annotation of the Pod template once all Pods run that template and are ready.
    fn rolled_out(&self, key: &str) -> Option<&str> {
        let status = self.current_status().filter(|_| self.is_ready())?;
        if status.update_revision.is_some() && status.updated_replicas != Some(self.replicas()) {
            return None;
        }
        annotation(self.stateful_set.as_ref()?.spec.as_ref()?.template.metadata.as_ref()?, key)
    }

    fn readiness(&self, plane: &ControlPlane, kind: ComponentKind) -> Readiness {
        if self.is_ready() {
            return Readiness::Ready;
        }
        if self.replicas() == 0 && self.pods.is_empty() {
            return Readiness::Stopped;
        }
        let namespace = &plane.namespace;
        let name = plane.workload_name(kind);
        let problem = self.pods.values().find_map(|pod| pod_problem(pod, kind, namespace));
        Readiness::NotReady(problem.unwrap_or_else(|| {
            Problem::new(Starting, format!("waiting for StatefulSet {name}; run `kubectl describe -n {namespace} statefulset/{name}` for details"))
        }))
    }
}

pub(super) fn container(pod: &Pod, role: impl Into<ComponentKind>) -> Option<&ContainerStatus> {
    let program = role.into().program();
    pod.status.as_ref()?.container_statuses.as_ref()?.iter().find(|container| container.name == program)
}

pub(super) fn last_exit(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.state.iter().chain(&container.last_state).find_map(|state| state.terminated.as_ref())
}

fn member(pod: &Pod, kind: ComponentKind) -> Member {
    let container = container(pod, kind);
    let exit = container.and_then(last_exit);
    Member {
        name: pod.metadata.name.clone().unwrap_or_default(),
        restart_count: container.map_or(0, |container| container.restart_count),
        last_exit: exit.and_then(|exit| Some(Exit { code: exit.exit_code, at: exit.finished_at.clone()? })),
    }
}

/// Explains why a Pod is stuck. The kubelet's messages are left out, because they change with every retry.
fn pod_problem(pod: &Pod, kind: ComponentKind, namespace: &str) -> Option<Problem> {
    let name = pod.metadata.name.as_deref().filter(|_| pod.metadata.deletion_timestamp.is_none())?;
    let problem = |reason, cause: &str, verb: &str| {
        Problem::new(reason, format!("Pod {name} {cause}; run `kubectl {verb} -n {namespace} pod/{name}` for details"))
    };
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    if conditions.any(|condition| condition.type_ == "PodScheduled" && condition.status == "False") {
        return Some(problem(Starting, "is waiting for a node or a volume", "describe"));
    }
    let container = container(pod, kind).filter(|container| !container.ready)?;
    let waiting = container.state.as_ref().and_then(|state| state.waiting.as_ref()?.reason.as_deref());
    if waiting.is_some_and(|reason| reason.contains("Image")) {
        return Some(problem(Starting, "cannot pull its image: check --image-registry and spec.patches", "describe"));
    }
    if container.started == Some(true) {
        return Some(problem(ProbeFailed, "has not passed its readiness probe", "logs"));
    }
    last_exit(container).map(|exit| problem(ProbeFailed, &format!("exited with code {}", exit.exit_code), "logs"))
}
