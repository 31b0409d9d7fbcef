//! Reports on a workload that its Pods are stopped because its cluster sleeps.
//!
//! The counters of a sleeping workload are those of one whose Pods fail. A health check, such as Argo CD's, sees only the
//! workload, and tells the two apart by this condition.

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use jiff::Timestamp;

use crate::well_known::SLEEPING_REASON;
use crate::{Object, status};

/// The type of the condition. It is either true or absent.
pub(crate) const SLEEPING: &str = "virtual.allotment.dev/Sleeping";

/// Gives a status the condition if the workload has Pods and all of them sleep, and otherwise removes it.
pub(crate) fn record_pods<'a>(status: &mut Value, pods: impl IntoIterator<Item = &'a Object>, now: Timestamp) {
    let mut pods = pods.into_iter().peekable();
    let has_pods = pods.peek().is_some();
    let is_sleeping = has_pods && pods.all(|pod| pod.text("status.reason") == SLEEPING_REASON);
    record(status, is_sleeping, now);
}

pub(crate) fn record(status: &mut Value, is_sleeping: bool, now: Timestamp) {
    if is_sleeping == status::condition(status, SLEEPING).is_some() {
        return;
    }
    let condition = json!({
        "type": SLEEPING, "status": "True", "reason": "ClusterAsleep",
        "message": "The cluster sleeps. The Pods start when it wakes.", "lastTransitionTime": (time::format(now))
    });
    status::replace_condition(status, SLEEPING, is_sleeping.then_some(condition));
}
