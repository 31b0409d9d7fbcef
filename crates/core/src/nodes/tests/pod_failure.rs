//! The warnings of Pods that do not run, with the Events that a kubelet writes.

use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use crate::nodes::PodWarning;

const NODE_START: i64 = 100;
const NOW: i64 = 115;

fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn event(reason: &str, message: &str, second: i64) -> Value {
    let type_ = if reason == "Pulling" { "Normal" } else { "Warning" };
    json!({"involvedObject": {"uid": "pod"}, "type": type_, "reason": reason, "message": message,
        "firstTimestamp": time(second), "lastTimestamp": time(second)})
}

fn sandbox_error(id: &str, second: i64) -> Value {
    let message = format!("rpc error: code = Unknown desc = no network for sandbox \"{}\"", id.repeat(64));
    event("FailedCreatePodSandBox", &message, second)
}

fn waiting(reason: &str) -> Value {
    json!({"name": "main", "state": {"waiting": {"reason": reason, "message": "from the status"}}})
}

#[track_caller]
fn check(container: &Value, events: &[Value], expected: Option<(&str, bool)>) {
    let pod = json!({"metadata": {"uid": "pod"}, "status": {"containerStatuses": [container]}});
    let warning = PodWarning::of(&pod, events, time(NODE_START), time(NOW));
    assert_eq!(warning.as_ref().map(|it| (it.message.as_str(), it.is_failure)), expected);
}

#[test]
fn sandbox_fails_only_if_its_error_repeats() {
    let creating = waiting("ContainerCreating");
    let message = "no network for sandbox \"…\"";
    let repeated = [sandbox_error("a", 101), sandbox_error("b", 112)];
    check(&creating, &repeated[..1], Some((message, false)));
    check(&creating, &repeated, Some((message, true)));
    check(&creating, &[&repeated[..], &[event("Pulling", "", 113)]].concat(), None);
}

#[test]
fn ignores_the_events_of_an_earlier_start_and_of_other_pods() {
    let mut foreign = sandbox_error("c", 110);
    foreign["involvedObject"]["uid"] = json!("other");
    check(&waiting("ContainerCreating"), &[sandbox_error("a", 50), sandbox_error("b", 70), foreign], None);
    check(&waiting("ImagePullBackOff"), &[event("Failed", "Failed to pull image", 50)], None);
}

#[test]
fn failed_pull_is_quoted_with_its_cause() {
    let backoff = waiting("ImagePullBackOff");
    let cause = "Failed to pull image: no such host";
    let summary = event("Failed", "Error: ImagePullBackOff", 104);
    check(&backoff, &[event("Failed", cause, 112)], Some((cause, false)));
    check(&backoff, &[event("Failed", cause, 103), summary.clone(), event("Failed", cause, 114)], Some((cause, true)));
    check(&backoff, &[summary], Some(("from the status", true)));
}

#[test]
fn pull_fails_only_if_its_second_attempt_fails() {
    let backoff = waiting("ImagePullBackOff");
    let cause = "Failed to pull image: connection reset by peer";
    let mut failed = event("Failed", cause, 101);
    check(&backoff, &[failed.clone(), event("Failed", "Error: ImagePullBackOff", 114)], Some((cause, false)));

    failed["lastTimestamp"] = json!(time(113));
    check(&backoff, &[failed], Some((cause, true)));
}

#[test]
fn crashing_container_is_quoted_with_its_last_output() {
    let mut crashing = waiting("CrashLoopBackOff");
    crashing["lastState"] = json!({"terminated": {"exitCode": 1, "message": "starting\nLoop detected\n"}});
    let expected = "container main keeps exiting with code 1: Loop detected";
    check(&crashing, &[event("BackOff", "Back-off restarting failed container", 102)], Some((expected, true)));
}
