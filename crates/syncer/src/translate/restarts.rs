//! Counts each stop of a Pod as a restart of its containers.
//!
//! A stopped Pod keeps its identity, but gets a new copy on the host, with new containers and an empty `emptyDir`. The
//! host counts from zero again, so the tenant's Pod remembers the earlier restarts.

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

use super::{items_mut, remove_annotation};

/// Annotation on a tenant's Pod: the restarts of each container before its present copy, as a JSON object.
const EARLIER_RESTARTS: &str = "virtual.allotment.dev/earlier-restarts";
/// A stop removes the ephemeral containers.
const STATUS_LISTS: [&str; 2] = ["initContainerStatuses", "containerStatuses"];

/// Records the restarts of a Pod that is about to lose its status.
pub(super) fn count_stop(pod: &mut Value) {
    let mut counts = earlier_restarts(pod);
    for container in STATUS_LISTS.iter().flat_map(|list| pod.field("status").list(list)) {
        let has_run = ["state.running", "state.terminated", "lastState.terminated"].iter().any(|it| container.has(it));
        if has_run {
            counts.insert(container.text("name").to_owned(), restart_count(container).saturating_add(1));
        }
    }

    if !counts.is_empty() {
        pod.set_entry("metadata.annotations", EARLIER_RESTARTS, serde_json::json!(counts).to_string());
    }
}

/// Adds the earlier restarts of `pod` to the status that its host has reported.
pub(super) fn add_earlier(pod: &Value, status: &mut Value) {
    let earlier = earlier_restarts(pod);
    for list in STATUS_LISTS {
        for container in items_mut(status, list) {
            if let Some(count) = earlier.get(container.text("name")) {
                container.set("restartCount", i64::from(restart_count(container).saturating_add(*count)));
            }
        }
    }
}

/// Returns how often a container has restarted in the Pod's present copy. Only these restarts can be its own fault.
pub(crate) fn since_last_stop(pod: &Value, container: &Value) -> i32 {
    let earlier = earlier_restarts(pod).remove(container.text("name")).unwrap_or(0);
    restart_count(container).saturating_sub(earlier)
}

/// Returns whether a Pod had run before a sleep or a transfer stopped it.
pub(crate) fn has_run_before(pod: &Value) -> bool {
    !earlier_restarts(pod).is_empty()
}

/// Removes the record from the Pod of a copied cluster, which has never run.
pub(super) fn forget(pod: &mut Value) {
    remove_annotation(pod, EARLIER_RESTARTS);
}

/// The tenant can edit the annotation. Sums of these numbers always fit the status, so that misleads only the tenant.
fn earlier_restarts(pod: &Value) -> BTreeMap<String, i32> {
    let text = pod.entry("metadata.annotations", EARLIER_RESTARTS).unwrap_or_default();
    let mut counts: BTreeMap<String, i32> = serde_json::from_str(text).unwrap_or_default();
    counts.retain(|_, count| *count > 0);
    counts
}

fn restart_count(container: &Value) -> i32 {
    container.int("restartCount").and_then(|count| count.try_into().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    #[test]
    fn each_stop_of_a_container_that_has_run_is_a_restart() {
        let reported = |count: i64| {
            let running = json!({"name": "db", "restartCount": count, "state": {"running": {"startedAt": "now"}}});
            json!({"containerStatuses": [running, {"name": "late", "restartCount": 0_i64, "state": {"waiting": {}}}]})
        };
        let mut pod = json!({"status": (reported(2))});
        for (on_host, expected) in [(0, 3), (1, 5)] {
            count_stop(&mut pod);
            let mut status = reported(on_host);
            add_earlier(&pod, &mut status);
            assert_eq!(status, reported(expected));
            pod.set("status", status);
        }
    }
}
