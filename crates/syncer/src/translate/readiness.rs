//! Remembers which Pods were ready before a sleep or a transfer stopped them, because a Job waits for those after the wake.
//!
//! Any other Pod may be broken, or may itself be waiting for the Job.

use allotment_fields::Fields as _;
use allotment_lifecycle::READINESS_TIMEOUT;
use allotment_machinery::json::Value;
use jiff::Timestamp;

use super::remove_annotation;
use super::stop::{has_final_phase, runs_to_completion};
use crate::views::Pod;

/// Annotation on a tenant's Pod: it was ready before its last stop. It stays after the wake, which saves a write.
const WAS_READY: &str = "virtual.allotment.dev/was-ready";

/// Returns whether a Pod was ready before its last stop, and still has time to become ready again.
pub(crate) fn is_returning(pod: &Value, now: Timestamp) -> bool {
    let was_ready = pod.entry("metadata.annotations", WAS_READY).is_some();
    if !was_ready || is_ready(pod) || has_final_phase(pod) {
        return false;
    }

    let Some(started) = pod.time("status.startTime") else { return true };
    now.duration_since(started).unsigned_abs() < READINESS_TIMEOUT
}

/// Records the readiness of a Pod whose stop begins.
pub(super) fn remember(pod: &mut Value, now: Timestamp) {
    // A stop that interrupts a wake must not make the next wake forget a slow server.
    let is_healthy = is_ready(pod) || is_returning(pod, now);
    if is_healthy && !runs_to_completion(pod) {
        pod.set_entry("metadata.annotations", WAS_READY, "true");
    } else {
        forget(pod);
    }
}

pub(super) fn forget(pod: &mut Value) {
    remove_annotation(pod, WAS_READY);
}

fn is_ready(pod: &Value) -> bool {
    Pod(pod).conditions().iter().any(|it| it.text("type") == "Ready" && it.text("status") == "True")
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;
    use crate::translate::reset::copy_rule;
    use crate::translate::stop::{Mark, is_stopped, stop_pod};
    use crate::translate::tests::{object, parse};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn server() -> Value {
        parse("{spec: {restartPolicy: Always}}")
    }

    fn start(pod: &mut Value, second: i64, ready: &str) {
        let conditions = format!("[{{type: Ready, status: '{ready}'}}]");
        pod.set("status", parse(&format!("{{phase: Running, startTime: '{}', conditions: {conditions}}}", at(second))));
    }

    fn sleep(pod: &mut Value, second: i64) {
        let copy = object(Kind::Pod, "status: {phase: Running}");
        stop_pod(pod, Mark::Sleeping, Some(&copy), at(second));
        stop_pod(pod, Mark::Sleeping, None, at(second));
        assert!(is_stopped(pod));
    }

    #[test]
    fn only_a_server_that_was_ready_returns() {
        for (policy, ready, expected) in
            [("Always", "True", true), ("Always", "False", false), ("Never", "True", false)]
        {
            let mut pod = parse(&format!("{{spec: {{restartPolicy: {policy}}}}}"));
            start(&mut pod, 0, ready);
            sleep(&mut pod, 600);
            assert_eq!(is_returning(&pod, at(9000)), expected, "{policy}, {ready}");
        }
    }

    #[test]
    fn server_returns_until_it_is_ready_or_has_had_its_time() {
        for (ready, second, expected) in [("False", 1059, true), ("False", 1060, false), ("True", 1001, false)] {
            let mut pod = server();
            start(&mut pod, 0, "True");
            sleep(&mut pod, 600);

            start(&mut pod, 1000, ready);
            assert_eq!(is_returning(&pod, at(second)), expected, "{ready}, {second}");
        }
    }

    #[test]
    fn next_sleep_forgets_a_broken_server_but_not_one_that_is_starting() {
        for (second, expected) in [(1010, true), (2000, false)] {
            let mut pod = server();
            start(&mut pod, 0, "True");
            sleep(&mut pod, 600);

            start(&mut pod, 1000, "False");
            sleep(&mut pod, second);
            assert_eq!(is_returning(&pod, at(9000)), expected, "{second}");
        }
    }

    #[test]
    fn pod_of_a_copied_cluster_has_never_been_ready() {
        let mut pod = server();
        start(&mut pod, 0, "True");
        sleep(&mut pod, 600);

        assert!(copy_rule("pods").unwrap()(&mut pod));
        assert!(!is_returning(&pod, at(9000)));
    }
}
