//! The rules for marking an object as terminating and for removing it, including the grace period of a Pod.

use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::{metadata_mut, metadata_str};
use jiff::Timestamp;

use super::metadata::format_time;
use crate::registry::Strategy;

const TIMESTAMP: &str = "deletionTimestamp";
const GRACE_PERIOD: &str = "deletionGracePeriodSeconds";

/// Returns whether the object is terminating and neither a finalizer nor a grace period delays its removal.
pub(crate) fn is_finalized(strategy: Option<&dyn Strategy>, object: &Map) -> bool {
    metadata_str(object, TIMESTAMP).is_some() && grace_period(object) == 0 && !is_held(strategy, object)
}

/// Returns whether a finalizer blocks the object's removal.
pub(super) fn is_held(strategy: Option<&dyn Strategy>, object: &Map) -> bool {
    let finalizers = object.get("metadata").and_then(|metadata| metadata.get("finalizers")).and_then(Value::as_array);
    !finalizers.unwrap_or_default().is_empty() || strategy.is_some_and(|strategy| strategy.holds_deletion(object))
}

/// Returns the grace period of a terminating object, in seconds.
pub(super) fn grace_period(object: &Map) -> i64 {
    let seconds = object.get("metadata").and_then(|metadata| metadata.get(GRACE_PERIOD)).and_then(Value::as_i64);
    non_negative(seconds.unwrap_or_default())
}

/// Marks an object as terminating. Returns false if it already was.
pub(super) fn mark(object: &mut Map, now: Timestamp, grace_period: i64) -> bool {
    let Some(metadata) = metadata_mut(object).filter(|metadata| !metadata.contains_key(TIMESTAMP)) else {
        return false;
    };
    set_deadline(metadata, now.as_second().saturating_add(grace_period), grace_period);
    if let Some(generation) = metadata.get("generation").and_then(Value::as_i64).filter(|count| *count > 0) {
        metadata.insert("generation", generation + 1);
    }
    true
}

/// Starts or shortens a Pod's grace period. Returns false if a running period already ends as early as `requested`.
pub(super) fn terminate_pod(pod: &mut Map, now: Timestamp, requested: Option<i64>) -> bool {
    let requested = requested.map(non_negative);
    let Some(deadline) = metadata_str(pod, TIMESTAMP).and_then(|text| text.parse::<Timestamp>().ok()) else {
        let field = |parent: &str, name: &str| pod.get(parent).and_then(|parent| parent.get(name));
        let is_bound = field("spec", "nodeName").and_then(Value::as_str).is_some_and(|name| !name.is_empty());
        let has_finished = matches!(field("status", "phase").and_then(Value::as_str), Some("Succeeded" | "Failed"));
        let default = field("spec", "terminationGracePeriodSeconds").and_then(Value::as_i64).map(non_negative);
        let seconds = requested.or(default).filter(|_| is_bound && !has_finished);
        return mark(pod, now, seconds.unwrap_or_default());
    };
    let running = grace_period(pod);
    let Some(seconds) = requested.filter(|seconds| *seconds < running) else { return running == 0 };
    // The shorter period counts from the first deletion. If it has passed, only an explicit 0 skips the kubelet.
    let deadline = deadline.as_second().saturating_sub(running - seconds);
    let seconds = if deadline < now.as_second() { seconds.min(1) } else { seconds };
    if let Some(metadata) = metadata_mut(pod) {
        set_deadline(metadata, deadline.max(now.as_second()), seconds);
    }
    true
}

fn set_deadline(metadata: &mut Map, second: i64, grace_period: i64) {
    metadata.insert(TIMESTAMP, format_time(Timestamp::from_second(second).unwrap_or(Timestamp::MAX)));
    metadata.insert(GRACE_PERIOD, grace_period);
}

/// Replaces a negative period with one second, as Kubernetes does.
fn non_negative(seconds: i64) -> i64 {
    if seconds < 0 { 1 } else { seconds }
}
