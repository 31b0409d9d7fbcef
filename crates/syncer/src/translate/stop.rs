//! Stops a tenant's Pod without deleting it, for a sleep or a move (docs/adr/virtual-clusters.md#sleep).
//!
//! A Pod keeps its phase for as long as its copy runs, so nothing replaces it before its work has ended.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use allotment_workloads::well_known::SLEEPING_REASON;
use allotment_workloads::{Kind, Object, is_finished};
use jiff::Timestamp;

use super::reset::reset_pod;
use super::{claim_deletion, images, items_mut, list_of, pick, readiness, restarts, status};

/// The exit code of a container whose result is not known.
const KILLED: i64 = 137;
const RESULT_FIELDS: &[&str] = &["image", "imageID", "name", "ready", "restartCount", "started", "state"];

/// The `status.reason` of a Pod that does not simply follow its copy. Only the platform can change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// The copy is being stopped. The Pod holds its room until that has ended.
    Stopping,
    /// The cluster sleeps. The Pod holds no room.
    Sleeping,
    /// The Pod has not passed admission, or a quota was lowered before it started. It holds no room.
    AwaitingQuota,
    /// The cluster moves. The Pod keeps its room.
    Moving,
    /// The Pod gets a new copy, in the room that it has kept.
    Restarting,
    /// A snapshot or a move reads the cluster's volumes. The Pod keeps its room.
    Held,
}

impl Mark {
    const ALL: [Mark; 6] =
        [Mark::Stopping, Mark::Sleeping, Mark::AwaitingQuota, Mark::Moving, Mark::Restarting, Mark::Held];

    pub(crate) fn of(pod: &Value) -> Option<Mark> {
        if has_final_phase(pod) {
            return None;
        }
        Mark::ALL.into_iter().find(|mark| pod.text("status.reason") == mark.reason())
    }

    pub(crate) fn set(self, pod: &mut Value) {
        pod.set("status.reason", self.reason());
        pod.set("status.message", self.message());
    }

    pub(crate) fn clear(pod: &mut Value) {
        pod.take_field("status.reason");
        pod.take_field("status.message");
    }

    fn reason(self) -> &'static str {
        match self {
            Mark::Stopping => "Stopping",
            Mark::Sleeping => SLEEPING_REASON,
            Mark::AwaitingQuota => "AwaitingQuota",
            Mark::Moving => "Moving",
            Mark::Restarting => "Restarting",
            Mark::Held => "HeldForTransfer",
        }
    }

    fn message(self) -> &'static str {
        match self {
            Mark::Stopping => "the host stops the Pod, because the cluster sleeps, moves or has its volumes copied",
            Mark::Sleeping => "the cluster sleeps",
            Mark::AwaitingQuota => "the Pod waits for room in a quota",
            Mark::Moving => "the cluster moves to another host",
            Mark::Restarting => "the Pod starts again after a move, a restore or a copy of its volumes",
            Mark::Held => "a snapshot or a move copies the cluster's volumes",
        }
    }
}

pub(super) fn has_final_phase(pod: &Value) -> bool {
    matches!(pod.text("status.phase"), "Succeeded" | "Failed")
}

/// Returns whether a Pod does its work once, and must not be started a second time.
pub(crate) fn runs_to_completion(pod: &Value) -> bool {
    pod.text("spec.restartPolicy") != "Always"
}

/// Returns whether a Pod must not have a copy. It survives the loss of one.
pub(crate) fn is_stopped(pod: &Value) -> bool {
    match Mark::of(pod) {
        Some(Mark::Sleeping | Mark::AwaitingQuota | Mark::Moving | Mark::Held) => true,
        Some(Mark::Stopping | Mark::Restarting) => false,
        None => has_final_phase(pod) && !pod.has("spec.nodeName"),
    }
}

/// Names the Job or the Pod whose work would fail if this Pod stopped, such as `Job shop/seed`.
pub(crate) fn describe_running_work(pod: &Object) -> Option<String> {
    if !runs_to_completion(pod) || is_finished(pod) || is_stopped(pod) || pod.is_terminating() {
        return None;
    }
    Some(match pod.controller().filter(|owner| owner.kind == Kind::Job.name()) {
        Some(job) => format!("Job {}/{}", pod.namespace(), job.name),
        None => format!("Pod {}/{}", pod.namespace(), pod.name()),
    })
}

/// Takes a Pod one step toward the mark `goal`. `copy` is the last known state of its copy, unless that is gone.
pub(crate) fn stop_pod(pod: &mut Value, goal: Mark, copy: Option<&Object>, now: Timestamp) {
    if !has_final_phase(pod) && !is_stopped(pod) {
        let is_stopping = Mark::of(pod) == Some(Mark::Stopping);
        if !is_stopping {
            readiness::remember(pod, now);
        }

        let may_have_started = is_stopping || pod.has("status.startTime");
        match copy {
            Some(copy) if !is_finished(copy) => {
                Mark::Stopping.set(pod);
                status::set_not_ready(pod.field_mut("status"), now);
                return;
            }
            Some(copy) if runs_to_completion(pod) => take_result(pod, copy, goal, now),
            None if runs_to_completion(pod) && may_have_started => presume_killed(pod, goal, now),
            Some(_) | None => {}
        }
    }
    detach(pod, goal);
}

fn take_result(pod: &mut Value, copy: &Object, goal: Mark, now: Timestamp) {
    let containers = copy.list("status.containerStatuses").iter().map(|status| pick(status, RESULT_FIELDS));
    let is_declared =
        |status: &Value| pod.list("spec.containers").iter().any(|it| it.text("name") == status.text("name"));
    let mut containers: Vec<Value> = containers.filter(is_declared).collect();
    // The host has another name for a loaded image.
    for container in &mut containers {
        if let Some(earlier) = images::find_status(pod, container.text("name")) {
            container.set("image", earlier.field("image").clone());
        }
    }
    let containers = list_of(containers);
    let was_stopped = Mark::of(pod) == Some(Mark::Stopping);
    let phase = if was_stopped && has_succeeded_late(copy) { "Succeeded" } else { copy.text("status.phase") };
    pod.set("status.containerStatuses", containers);
    pod.set("status.phase", phase);
    Mark::clear(pod);
    status::set_not_ready(pod.field_mut("status"), now);
    if was_stopped && phase == "Failed" {
        report_disruption(pod, goal, now);
    }
}

/// Returns whether a copy has done its work in the grace period after its deadline. A kubelet reports that as a failure.
fn has_succeeded_late(copy: &Object) -> bool {
    let statuses = copy.list("status.containerStatuses");
    copy.text("status.reason") == "DeadlineExceeded"
        && !statuses.is_empty()
        && statuses.iter().all(|status| status.int("state.terminated.exitCode") == Some(0))
}

fn presume_killed(pod: &mut Value, goal: Mark, now: Timestamp) {
    pod.set("status.phase", "Failed");
    for container in items_mut(pod, "status.containerStatuses") {
        container.set("ready", false);
        container.set("state", json!({"terminated": {"exitCode": KILLED, "reason": "Terminated"}}));
    }
    report_disruption(pod, goal, now);
}

/// Lets a Job's failure policy tell that the Pod did not fail by itself.
fn report_disruption(pod: &mut Value, goal: Mark, now: Timestamp) {
    let cause = if goal == Mark::Restarting { "the platform was restored" } else { goal.message() };
    let message = format!("the Pod was stopped, because {cause}");
    let condition = json!({
        "type": "DisruptionTarget", "status": "True", "reason": "TerminationByKubelet", "message": (message.as_str()),
        "lastProbeTime": null, "lastTransitionTime": (time::format(now)),
    });
    pod.set("status.reason", "Terminated");
    pod.set("status.message", message);
    pod.set("status.conditions", vec![condition]);
}

/// Removes what the host has given to a Pod. One that stays on its host keeps the Node that its author has named.
fn detach(pod: &mut Value, goal: Mark) {
    claim_deletion::remember_scheduling(pod);
    if !has_final_phase(pod) {
        restarts::count_stop(pod);
    }

    let is_named = pod.list("metadata.managedFields").iter().any(|it| it.has("fieldsV1.f:spec.f:nodeName"));
    let node = pod.take_field("spec.nodeName");
    let gate = pod.list("status.conditions").iter().find(|it| it.text("reason") == "SchedulingGated").cloned();
    // A move gives no room to a Pod that holds none.
    let mark = match (Mark::of(pod), goal) {
        (Some(waiting @ (Mark::Sleeping | Mark::AwaitingQuota)), Mark::Moving) => waiting,
        _ => goal,
    };
    reset_pod(pod);
    if has_final_phase(pod) {
        return;
    }
    if is_named && goal != Mark::Moving {
        pod.set("spec.nodeName", node);
    }
    mark.set(pod);
    pod.set("status.conditions", list_of(gate));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn pod_ends_only_with_its_copy_and_gets_its_result() {
        for (policy, copies, phase, mark) in [
            ("Never", &[Some("Running")][..], "Running", Some(Mark::Stopping)),
            ("Never", &[Some("Running"), Some("Succeeded")], "Succeeded", None),
            ("Never", &[Some("Running"), None], "Failed", None),
            ("Always", &[Some("Running")], "Running", Some(Mark::Stopping)),
            ("Always", &[Some("Running"), Some("Failed")], "Pending", Some(Mark::Sleeping)),
            ("Always", &[Some("Running"), None], "Pending", Some(Mark::Sleeping)),
        ] {
            let text = format!("spec: {{nodeName: a, restartPolicy: {policy}}}, status: {{phase: Running}}");
            let mut pod = object(Kind::Pod, &text).to_value();
            for copy in copies {
                let copy = copy.map(|phase| object(Kind::Pod, &format!("status: {{phase: {phase}}}")));
                stop_pod(&mut pod, Mark::Sleeping, copy.as_ref(), Timestamp::UNIX_EPOCH);
            }
            assert_eq!((pod.text("status.phase"), Mark::of(&pod)), (phase, mark), "{policy}: {copies:?}");
            assert_eq!(is_stopped(&pod), mark != Some(Mark::Stopping), "{policy}: {copies:?}");
        }
    }
}
