//! Reads why one of the platform's own Pods does not run. The host often says that only in an Event.

use allotment_core::nodes::{PodWarning, claim_warning};
use allotment_fields::Fields as _;
use allotment_workloads::{Kind, Object};
use http::Method;
use jiff::Timestamp;

use crate::api::Api;

/// Returns the latest warning about a Pod, or about a claim for which it waits. Returns `None` if the host does not answer.
pub(crate) async fn read_warning(api: &Api, pod: &Object, now: Timestamp) -> Option<PodWarning> {
    let events = api.send(Method::GET, &Kind::Event.path(pod.namespace(), ""), None).await.ok()?;
    let events = convert(&events)?;
    let events = events.list("items");
    let is_scheduled = pod.has("spec.nodeName");
    let pod = convert(pod)?;

    // The scheduler says only that a claim is unbound.
    if !is_scheduled && let Some(message) = claim_warning(&pod, events) {
        return Some(PodWarning { message, is_failure: false });
    }
    PodWarning::of(&pod, events, Timestamp::MIN, now)
}

/// Returns an object in the JSON type of `core`.
fn convert(object: &Object) -> Option<serde_json::Value> {
    serde_json::from_slice(&object.to_value().to_vec()).ok()
}
