//! Computes a Deployment's status: its counters, its conditions and its progress deadline.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use jiff::{SignedDuration, Timestamp};

use super::Set;
use crate::replica_set::REPLICA_FAILURE;
use crate::sleep::{self, SLEEPING};
use crate::{Object, Observed, status};

const PROGRESSING: &str = "Progressing";
pub(super) const CREATE_ERROR: &str = "ReplicaSetCreateError";
const COMPLETE: &str = "NewReplicaSetAvailable";
const PAUSED: &str = "DeploymentPaused";
const ASLEEP: &str = "ClusterAsleep";
const RESUMED: &str = "DeploymentResumed";
const TIMED_OUT: &str = "ProgressDeadlineExceeded";

/// The next status of a Deployment.
pub(super) struct Progress<'a> {
    deployment: &'a Object,
    status: Value,
    now: Timestamp,
    /// The time that a rollout may go without progress. Without it, there is no `Progressing` condition.
    deadline: Option<SignedDuration>,
    awaits_visit: bool,
}

/// Returns whether `status` shows that all replicas are current and available.
pub(super) fn is_complete(deployment: &Object, status: &Value) -> bool {
    let desired = deployment.int("spec.replicas").unwrap_or(1);
    let is_desired = |field| status.int(field).unwrap_or_default() == desired;
    ["replicas", "updatedReplicas", "availableReplicas"].into_iter().all(is_desired)
        && status.int("observedGeneration") >= deployment.int("metadata.generation")
}

impl<'a> Progress<'a> {
    pub(super) fn new(observed: &Observed<'a>) -> Self {
        let Observed { object: deployment, now, awaits_visit, .. } = *observed;
        let seconds = deployment.int("spec.progressDeadlineSeconds").filter(|seconds| *seconds != i64::from(i32::MAX));
        let deadline = seconds.map(SignedDuration::from_secs);
        Progress { deployment, status: deployment.field("status").clone(), now, deadline, awaits_visit }
    }

    pub(super) fn into_status(self) -> Value {
        self.status
    }

    /// Counts a hash collision, which gives the next ReplicaSet another name.
    pub(super) fn into_collision_status(mut self) -> Value {
        let count = self.status.int("collisionCount").unwrap_or_default();
        self.status.set("collisionCount", count + 1);
        self.status
    }

    pub(super) fn into_creation_failure_status(mut self, message: &str) -> Value {
        self.set_progressing("False", CREATE_ERROR, message);
        self.status
    }

    /// Records a pause, or the end of a pause or a sleep, so that the deadline restarts when the rollout resumes.
    pub(super) fn record_pause(&mut self) {
        match (self.deployment.flag("spec.paused"), self.reason()) {
            (_, TIMED_OUT) => {}
            (true, _) => self.set_progressing("Unknown", PAUSED, "Deployment is paused"),
            (false, PAUSED) => self.set_progressing("Unknown", RESUMED, "Deployment is resumed"),
            (false, ASLEEP) if !self.awaits_visit => self.set_progressing("Unknown", RESUMED, "The cluster is awake"),
            (false, _) => {}
        }
    }

    pub(super) fn record_creation(&mut self, name: &str) {
        self.restart_deadline("NewReplicaSetCreated", &format!("Created new replica set {name:?}"));
    }

    pub(super) fn record_existing(&mut self, name: &str) {
        if status::condition(&self.status, PROGRESSING).is_none() {
            self.set_progressing("True", "FoundNewReplicaSet", &format!("Found new replica set {name:?}"));
        }
    }

    pub(super) fn record_counts(&mut self, sets: &[Set<'_>], new: Option<&Set<'_>>, min_available: i64) {
        let sum = |path: &str| sets.iter().map(|set| set.count(path)).sum::<i64>();
        let available = sum("status.availableReplicas");
        for (field, count) in [
            ("observedGeneration", self.deployment.int("metadata.generation").unwrap_or_default()),
            ("replicas", sum("status.replicas")),
            ("updatedReplicas", new.map_or(0, |new| new.count("status.replicas"))),
            ("readyReplicas", sum("status.readyReplicas")),
            ("availableReplicas", available),
            ("unavailableReplicas", (sum("spec.replicas") - available).clamp(0, i32::MAX.into())),
        ] {
            status::set_count(&mut self.status, field, count);
        }
        self.status.set("terminatingReplicas", sum("status.terminatingReplicas"));
        let (status, reason, message) = match available >= min_available {
            true => ("True", "MinimumReplicasAvailable", "Deployment has minimum availability."),
            false => ("False", "MinimumReplicasUnavailable", "Deployment does not have minimum availability."),
        };
        self.set_condition(self.condition("Available", status, reason, message));

        let is_sleeping = new.is_some_and(|new| status::condition(new.value.field("status"), SLEEPING).is_some());
        sleep::record(&mut self.status, is_sleeping, self.now);
    }

    /// Sets the conditions of a rollout from the recorded counts. Returns the time at which it would time out.
    pub(super) fn record_rollout(&mut self, sets: &[Set<'_>], new: Option<&Set<'_>>) -> Option<Timestamp> {
        let subject = match new {
            Some(new) => format!("ReplicaSet {:?}", new.name()),
            None => format!("Deployment {:?}", self.deployment.name()),
        };
        let has_old_replicas = self.status.int("replicas") != self.status.int("updatedReplicas");
        if self.deadline.is_none() {
            status::replace_condition(&mut self.status, PROGRESSING, None);
        } else if self.reason() == COMPLETE && !has_old_replicas {
            // Pods that fail after a rollout do not reopen it.
        } else if is_complete(self.deployment, &self.status) {
            self.set_progressing("True", COMPLETE, &format!("{subject} has successfully progressed."));
        } else if self.awaits_visit {
            // A rollout that timed out before the sleep has still failed.
            if self.reason() != TIMED_OUT || self.has_progressed() {
                self.set_progressing("Unknown", ASLEEP, "The cluster sleeps. The Pods start when it wakes.");
            }
        } else if self.has_progressed() {
            self.restart_deadline("ReplicaSetUpdated", &format!("{subject} is progressing."));
        } else if self.expiry().is_some_and(|expiry| expiry <= self.now) {
            self.set_progressing("False", TIMED_OUT, &format!("{subject} has timed out progressing."));
        }
        let mut failures = new.into_iter().chain(sets).map(|set| set.value.field("status"));
        match failures.find_map(|status| status::condition(status, REPLICA_FAILURE)) {
            Some(failure) => {
                let mut condition = failure.clone();
                condition.set("lastUpdateTime", failure.field("lastTransitionTime").clone());
                self.set_condition(condition);
            }
            None => status::replace_condition(&mut self.status, REPLICA_FAILURE, None),
        }
        self.expiry()
    }

    fn has_progressed(&self) -> bool {
        let before = self.deployment.field("status");
        let gain = |field| self.status.int(field).unwrap_or_default() - before.int(field).unwrap_or_default();
        ["updatedReplicas", "readyReplicas", "availableReplicas"].into_iter().any(|field| gain(field) > 0)
            || gain("replicas") < gain("updatedReplicas")
    }

    /// Returns the end of a running deadline. It adds the second that the stored time may have lost.
    fn expiry(&self) -> Option<Timestamp> {
        if matches!(self.reason(), COMPLETE | TIMED_OUT | ASLEEP) {
            return None;
        }
        let since = status::condition(&self.status, PROGRESSING)?.time("lastUpdateTime")?;
        since.checked_add(self.deadline? + SignedDuration::from_secs(1)).ok()
    }

    fn reason(&self) -> &str {
        status::condition(&self.status, PROGRESSING).map_or("", |condition| condition.text("reason"))
    }

    fn restart_deadline(&mut self, reason: &str, message: &str) {
        if self.deadline.is_some() {
            let condition = self.condition(PROGRESSING, "True", reason, message);
            status::replace_condition(&mut self.status, PROGRESSING, Some(condition));
        }
    }

    fn set_progressing(&mut self, status: &str, reason: &str, message: &str) {
        if self.deadline.is_some() {
            self.set_condition(self.condition(PROGRESSING, status, reason, message));
        }
    }

    /// Replaces a condition unless its status and reason are unchanged.
    fn set_condition(&mut self, condition: Value) {
        let type_ = condition.text("type").to_owned();
        let is_same = |current: &Value| ["status", "reason"].iter().all(|it| current.text(it) == condition.text(it));
        if !status::condition(&self.status, &type_).is_some_and(is_same) {
            status::replace_condition(&mut self.status, &type_, Some(condition));
        }
    }

    fn condition(&self, type_: &str, status: &str, reason: &str, message: &str) -> Value {
        let now = Value::from(time::format(self.now));
        let current = status::condition(&self.status, type_).filter(|current| current.text("status") == status);
        let since = current.map_or(&now, |current| current.field("lastTransitionTime")).clone();
        json!({
            "type": type_, "status": status, "reason": reason, "message": message,
            "lastUpdateTime": now, "lastTransitionTime": since
        })
    }
}
