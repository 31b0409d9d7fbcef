//! Derives grants, denials and revocations from changes to requests, for Events and the log.

use allotment_api::names;
use allotment_api::reasons::{AccessReason, EventReason, Verdict};
use allotment_api::requests::{AccessRequest, ClusterRequest, ObjectRef};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// A grant, denial or revocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// `Granted`, `Denied` or `Revoked`.
    pub outcome: EventReason,
    /// The creator of an AccessRequest, or the namespace of a ClusterRequest.
    pub requester: String,
    /// The Cluster or, if there is none, the requested target.
    pub target: String,
    /// The reason in the request's status, or `Deleted`.
    pub reason: String,
    /// The explanation of the reason.
    pub message: String,
}

/// Returns the decision that a change to a ClusterRequest reflects. `after` is `None` if it was deleted.
pub fn request_decision(before: &ClusterRequest, after: Option<&ClusterRequest>) -> Option<Decision> {
    fn status(request: &ClusterRequest) -> Status<'_> {
        let Some(status) = &request.status else { return Status::default() };
        Status { verdict: status.status, generation: None, reason: &status.reason, message: &status.message }
    }
    let current = after.map_or(deleted("the ClusterRequest was deleted"), status);
    let outcome = outcome(status(before), current)?;
    let request = after.filter(|_| outcome != EventReason::Revoked).unwrap_or(before);
    let target = match request.status.as_ref().and_then(|status| status.cluster_ref.as_ref()) {
        Some(cluster) => describe("Cluster", cluster, &request.metadata),
        None => format!("Purpose {}", request.spec.purposes.join(",")),
    };
    let requester = format!("namespace {}", request.metadata.namespace.as_deref().unwrap_or_default());
    Some(Decision { outcome, requester, target, reason: current.reason.into(), message: current.message.into() })
}

/// Returns the decision that a change to an AccessRequest reflects. `after` is `None` if it was deleted.
pub fn access_decision(before: &AccessRequest, after: Option<&AccessRequest>) -> Option<Decision> {
    fn status(request: &AccessRequest) -> Status<'_> {
        let Some(status) = &request.status else { return Status::default() };
        let generation = status.observed_generation;
        Status { verdict: status.status, generation, reason: &status.reason, message: &status.message }
    }
    let current = after.map_or(deleted("the AccessRequest was deleted"), status);
    // Access stays in effect while a provider applies a change.
    let outcome = outcome(status(before), current).filter(|_| current.reason != AccessReason::NotProvided.as_str())?;
    let AccessRequest { metadata, spec, .. } = after.unwrap_or(before);
    let active_in = metadata.annotations.as_ref().and_then(|all| all.get(names::LIVE_IN_NAME));
    let target = match (active_in, &spec.cluster_ref, &spec.request_ref) {
        (Some(cluster), ..) => format!("Cluster {cluster}"),
        (None, Some(cluster), _) => describe("Cluster", cluster, metadata),
        (None, None, Some(request)) => describe("ClusterRequest", request, metadata),
        (None, None, None) => "none".to_owned(),
    };
    let requester = spec.requested_by.as_ref().map_or("unknown", |creator| &creator.username).to_owned();
    Some(Decision { outcome, requester, target, reason: current.reason.into(), message: current.message.into() })
}

#[derive(Clone, Copy, Default)]
struct Status<'a> {
    verdict: Option<Verdict>,
    /// Set if each generation of the spec is decided separately.
    generation: Option<i64>,
    reason: &'a str,
    message: &'a str,
}

/// Returns the state of a deleted request: no longer granted, but not denied.
fn deleted(message: &str) -> Status<'_> {
    Status { verdict: Some(Verdict::Pending), generation: None, reason: "Deleted", message }
}

fn outcome(before: Status<'_>, after: Status<'_>) -> Option<EventReason> {
    let is_new = (before.verdict, before.generation) != (after.verdict, after.generation);
    // A wiped status has no verdict, and revokes nothing.
    match after.verdict? {
        Verdict::Granted => is_new.then_some(EventReason::Granted),
        _ if before.verdict == Some(Verdict::Granted) => Some(EventReason::Revoked),
        Verdict::Denied => (is_new || before.reason != after.reason).then_some(EventReason::Denied),
        Verdict::Pending => None,
    }
}

fn describe(kind: &str, target: &ObjectRef, owner: &ObjectMeta) -> String {
    let namespace = target.namespace.as_deref().or(owner.namespace.as_deref()).unwrap_or_default();
    format!("{kind} {namespace}/{}", target.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_each_transition_once() {
        let status = |verdict, reason| Status { verdict: Some(verdict), reason, ..Status::default() };
        let (empty, granted) = (Status::default(), status(Verdict::Granted, "Success"));
        let (pending, denied) = (status(Verdict::Pending, "ClusterNotReady"), status(Verdict::Denied, "Expired"));
        for (before, after, expected) in [
            (empty, pending, None),
            (pending, granted, Some(EventReason::Granted)),
            (granted, granted, None),
            (granted, Status { generation: Some(2), ..granted }, Some(EventReason::Granted)),
            (granted, empty, None),
            (granted, denied, Some(EventReason::Revoked)),
            (granted, deleted(""), Some(EventReason::Revoked)),
            (empty, denied, Some(EventReason::Denied)),
            (denied, denied, None),
            (denied, deleted(""), None),
        ] {
            assert_eq!(outcome(before, after), expected, "{:?} to {:?}", before.reason, after.reason);
        }
    }
}
