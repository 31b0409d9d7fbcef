//! The workloads of a cluster, and why they cannot create their Pods.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// The reason of the Event with which a controller reports a rejected Pod or Job.
pub const FAILED_CREATE: &str = "FailedCreate";
const REPLICA_FAILURE: &str = "ReplicaFailure";

/// A Deployment, StatefulSet, DaemonSet, Job or CronJob.
#[derive(Clone, Debug)]
pub struct Workload {
    pub kind: &'static str,
    pub namespace: String,
    pub name: String,
    pub created: Option<Timestamp>,
    pub state: WorkloadState,
    /// The ready Pods of the desired ones, a Job's completions, or a CronJob's schedule.
    pub progress: String,
    uid: Option<String>,
    /// Whether the workload has yet to create a Pod or Job. An Event outlasts its cause, so it counts only then.
    is_incomplete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkloadState {
    Ready,
    NotReady,
    /// The cluster rejects its Pods, with this message.
    Blocked(String),
    Running,
    Complete,
    Failed,
    Scheduled,
    Suspended,
}

/// The numbers of Pods of a workload that keeps them running.
struct Replicas {
    desired: i32,
    existing: i32,
    ready: i32,
}

impl Workload {
    /// Marks the workload as blocked if it still lacks Pods, and one of the `FailedCreate` Events says why.
    pub fn explain(&mut self, failures: &[Event]) {
        if !self.is_incomplete {
            return;
        }
        let own = failures.iter().filter(|event| event.involved_object.uid == self.uid);
        if let Some(latest) = own.max_by_key(|event| last_seen(event)) {
            self.state = WorkloadState::Blocked(latest.message.clone().unwrap_or_default());
        }
    }

    fn new(kind: &'static str, metadata: ObjectMeta, state: WorkloadState, progress: String) -> Self {
        Workload {
            kind,
            namespace: metadata.namespace.unwrap_or_default(),
            name: metadata.name.unwrap_or_default(),
            created: metadata.creation_timestamp.map(|time| time.0),
            state,
            progress,
            uid: metadata.uid,
            is_incomplete: false,
        }
    }

    fn replicated(kind: &'static str, metadata: ObjectMeta, replicas: &Replicas) -> Self {
        let state = if replicas.ready >= replicas.desired { WorkloadState::Ready } else { WorkloadState::NotReady };
        let mut workload = Workload::new(kind, metadata, state, format!("{}/{}", replicas.ready, replicas.desired));
        workload.is_incomplete = replicas.existing < replicas.desired;
        workload
    }
}

impl From<Deployment> for Workload {
    /// The Events of a Deployment's Pods name a ReplicaSet, so the cause comes from its condition.
    fn from(deployment: Deployment) -> Self {
        let status = deployment.status.unwrap_or_default();
        let replicas = Replicas {
            desired: deployment.spec.and_then(|spec| spec.replicas).unwrap_or(1),
            existing: status.replicas.unwrap_or(0),
            ready: status.ready_replicas.unwrap_or(0),
        };
        let mut workload = Workload::replicated("Deployment", deployment.metadata, &replicas);
        let mut conditions = status.conditions.into_iter().flatten();
        if let Some(failure) = conditions.find(|it| it.type_ == REPLICA_FAILURE && it.status == "True") {
            workload.state = WorkloadState::Blocked(failure.message.unwrap_or_default());
        }
        workload
    }
}

impl From<StatefulSet> for Workload {
    fn from(set: StatefulSet) -> Self {
        let status = set.status.unwrap_or_default();
        let replicas = Replicas {
            desired: set.spec.and_then(|spec| spec.replicas).unwrap_or(1),
            existing: status.replicas,
            ready: status.ready_replicas.unwrap_or(0),
        };
        Workload::replicated("StatefulSet", set.metadata, &replicas)
    }
}

impl From<DaemonSet> for Workload {
    fn from(set: DaemonSet) -> Self {
        let status = set.status.unwrap_or_default();
        let replicas = Replicas {
            desired: status.desired_number_scheduled,
            existing: status.current_number_scheduled,
            ready: status.number_ready,
        };
        Workload::replicated("DaemonSet", set.metadata, &replicas)
    }
}

impl From<Job> for Workload {
    fn from(job: Job) -> Self {
        let spec = job.spec.unwrap_or_default();
        let status = job.status.unwrap_or_default();
        let has = |kind: &str| status.conditions.iter().flatten().any(|it| it.type_ == kind && it.status == "True");
        let state = if has("Complete") {
            WorkloadState::Complete
        } else if has("Failed") {
            WorkloadState::Failed
        } else if spec.suspend == Some(true) {
            WorkloadState::Suspended
        } else {
            WorkloadState::Running
        };
        let progress = format!("{}/{}", status.succeeded.unwrap_or(0), spec.completions.unwrap_or(1));
        let mut workload = Workload::new("Job", job.metadata, state, progress);
        workload.is_incomplete = workload.state == WorkloadState::Running && status.active.unwrap_or(0) == 0;
        workload
    }
}

impl From<CronJob> for Workload {
    fn from(cron_job: CronJob) -> Self {
        let spec = cron_job.spec;
        if spec.suspend == Some(true) {
            return Workload::new("CronJob", cron_job.metadata, WorkloadState::Suspended, spec.schedule);
        }
        let mut workload = Workload::new("CronJob", cron_job.metadata, WorkloadState::Scheduled, spec.schedule);
        // The status has the scheduled time of the last Job, which may have been created after failures. Only a
        // CronJob that has never started one is certain to be blocked still.
        workload.is_incomplete = cron_job.status.is_none_or(|status| status.last_schedule_time.is_none());
        workload
    }
}

fn last_seen(event: &Event) -> Option<Timestamp> {
    event.last_timestamp.as_ref().or(event.metadata.creation_timestamp.as_ref()).map(|time| time.0)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn event_explains_only_its_own_workload_and_only_while_pods_are_missing() {
        let event = |uid: &str, time: &str, message: &str| -> Event {
            let event =
                json!({"metadata": {}, "involvedObject": {"uid": uid}, "message": message, "lastTimestamp": time});
            from_value(event).unwrap()
        };
        let failures = [
            event("db", "2027-01-01T00:02:00Z", "latest"),
            event("db", "2027-01-01T00:01:00Z", "earlier"),
            event("other", "2027-01-01T00:03:00Z", "foreign"),
        ];
        let cases = [
            (1, 1, WorkloadState::Blocked("latest".to_owned())),
            (2, 1, WorkloadState::NotReady),
            (2, 2, WorkloadState::Ready),
        ];
        for (existing, ready, expect) in cases {
            let set = json!({
                "metadata": {"uid": "db"},
                "spec": {"replicas": 2},
                "status": {"replicas": existing, "readyReplicas": ready},
            });
            let mut workload = Workload::from(from_value::<StatefulSet>(set).unwrap());
            workload.explain(&failures);
            assert_eq!(workload.state, expect);
        }
    }
}
