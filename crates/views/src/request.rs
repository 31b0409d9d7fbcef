//! The explanation of a ClusterRequest: its decision, its cluster and the rejected candidates.

use allotment_api::reasons::{LifecycleCondition, LifecycleReason};
use allotment_api::requests::{ClusterRequest, ClusterRequestGrant, GrantedCluster, Purpose};
use allotment_api::traits::VIRTUAL;
use allotment_core::sleep::policy_of_request;
use jiff::Timestamp;
use kube::ResourceExt;
use serde_json::json;

use crate::denial::Denial;
use crate::lifetimes::{deadline, describe};
use crate::offer::granted_lines;
use crate::rejection::Rejections;

/// The result of fetching a request's Grant.
pub enum GrantLookup {
    Found(Box<ClusterRequestGrant>),
    NotFound,
    Forbidden,
}

impl GrantLookup {
    /// Returns the Cluster reference from the Grant, or from the request's status if reading the Grant is forbidden.
    fn cluster(&self, request: &ClusterRequest) -> serde_json::Value {
        let from_status = request.status.as_ref().and_then(|status| status.cluster_ref.as_ref());
        match self {
            GrantLookup::Found(grant) => json!(grant.spec.cluster_ref),
            GrantLookup::Forbidden => json!(from_status),
            GrantLookup::NotFound => serde_json::Value::Null,
        }
    }

    fn grant(&self) -> Option<&ClusterRequestGrant> {
        match self {
            GrantLookup::Found(grant) => Some(grant),
            GrantLookup::NotFound | GrantLookup::Forbidden => None,
        }
    }
}

/// Returns a request's `status.granted`.
pub fn granted(request: &ClusterRequest) -> Option<&GrantedCluster> {
    request.status.as_ref()?.granted.as_ref()
}

/// Returns the reason and the message of a condition about an upgrade, a sleep or a move.
pub fn lifecycle_condition(request: &ClusterRequest, type_: LifecycleCondition) -> Option<(LifecycleReason, &str)> {
    let found = request.status.as_ref()?.conditions.iter().find(|it| it.type_ == type_.as_str())?;
    Some((LifecycleReason::from_text(&found.reason)?, &found.message))
}

/// Returns the state of a cluster whose API is ready, if its Pods are stopped or wait for volumes, or its version changes.
pub fn lifecycle_state(request: &ClusterRequest) -> Option<(&'static str, &str)> {
    if let Some((reason, message)) = lifecycle_condition(request, LifecycleCondition::VolumesFilled) {
        return Some((if reason == LifecycleReason::CopyingVolumes { "Filling" } else { "FillFailed" }, message));
    }
    [LifecycleCondition::Moving, LifecycleCondition::Sleeping, LifecycleCondition::VersionApplied].into_iter().find_map(
        |type_| {
            let (reason, message) = lifecycle_condition(request, type_)?;
            let state = match reason {
                LifecycleReason::HostDrained | LifecycleReason::MoveRequested | LifecycleReason::CopyingVolumes => {
                    "Moving"
                }
                LifecycleReason::StoppingPods => "Stopping",
                LifecycleReason::SleepRequested | LifecycleReason::Idle => "Sleeping",
                LifecycleReason::HeldForTransfer => "Held",
                LifecycleReason::Waking => "Waking",
                LifecycleReason::Upgrading => "Upgrading",
                _ => return None,
            };
            Some((state, message))
        },
    )
}

/// Returns whether the request has got a virtual cluster.
pub fn has_virtual_cluster(request: &ClusterRequest) -> bool {
    granted(request).is_some_and(|granted| granted.traits.iter().any(|name| name == VIRTUAL))
}

/// Returns whether a visit wakes the request's cluster. `purposes` are those of the platform that the user can read.
pub fn wakes_on_visit(request: &ClusterRequest, purposes: &[Purpose]) -> bool {
    let is_virtual = has_virtual_cluster(request);
    let applies = |purpose: &&Purpose| is_virtual && request.spec.purposes.contains(&purpose.name_any());
    let defaults: Vec<_> = purposes.iter().filter(applies).map(|purpose| &purpose.spec).collect();
    let own = request.spec.sleep.as_ref();
    policy_of_request(request.metadata.namespace.as_deref(), own, &defaults).wakes_on_visit()
}

/// Returns why a copy lacks the volumes of its snapshot, if waiting may not help.
pub fn failed_filling(request: &ClusterRequest) -> Option<&str> {
    let (reason, message) = lifecycle_condition(request, LifecycleCondition::VolumesFilled)?;
    (reason != LifecycleReason::CopyingVolumes).then_some(message)
}

/// Returns why the move that a request asks for was refused, or has failed.
pub fn failed_move(request: &ClusterRequest) -> Option<&str> {
    match lifecycle_condition(request, LifecycleCondition::Moving)? {
        (LifecycleReason::MoveRefused | LifecycleReason::TransferFailed, message) => Some(message),
        _ => None,
    }
}

pub fn as_value(request: &ClusterRequest, grant: &GrantLookup, purposes: &[Purpose]) -> serde_json::Value {
    let status = request.status.clone().unwrap_or_default();
    let mut value = json!({
        "namespace": request.namespace(),
        "name": request.name_any(),
        "current": status.observed_generation == request.metadata.generation,
        "status": status.status,
        "reason": status.reason,
        "message": status.message,
        "grantSeen": !matches!(grant, GrantLookup::Forbidden),
        "cluster": grant.cluster(request),
        "prefix": grant.grant().map(|grant| &grant.spec.prefix),
        "resolved": grant.grant().map(|grant| &grant.spec.resolved),
        "granted": granted(request),
        "expiresAt": deadline(request),
        "conditions": status.conditions,
        "findings": status.findings,
        "findingsOmitted": status.findings_omitted.unwrap_or(0),
    });
    if wakes_on_visit(request, purposes) {
        value["wakesOnVisit"] = json!(true);
    }
    value
}

pub fn as_text(
    request: &ClusterRequest,
    grant: &GrantLookup,
    purposes: &[Purpose],
    advice: &[String],
    wide: bool,
    now: Timestamp,
) -> String {
    let status = request.status.clone().unwrap_or_default();
    let mut lines = vec![format!("ClusterRequest {}/{}", request.namespace().unwrap_or_default(), request.name_any())];
    lines.push(format!("  purposes   {}", request.spec.purposes.join(", ")));
    let verdict = status.status.map_or("not decided yet", |verdict| verdict.as_str());
    match (status.reason.as_str(), Denial::of(&status)) {
        ("", _) => lines.push(format!("  status     {verdict}")),
        (reason, Some(denial)) => {
            lines.push(format!("  status     {verdict} ({reason})"));
            lines.extend(denial.with_advice(advice).as_lines());
        }
        (reason, None) => lines.push(format!("  status     {verdict} ({reason}): {}", status.message)),
    }
    if status.observed_generation != request.metadata.generation {
        lines.push("             this status is outdated; the latest spec has not been scheduled yet".to_owned());
    }
    match grant {
        GrantLookup::Found(grant) => {
            let cluster = &grant.spec.cluster_ref;
            lines.push(format!("  cluster    {}/{} ({})", cluster.namespace, cluster.name, cluster.uid));
            let dedicated = grant.spec.prefix.is_empty();
            let prefix = if dedicated { "none, the cluster is dedicated" } else { &grant.spec.prefix };
            lines.push(format!("  prefix     {prefix}"));
        }
        GrantLookup::Forbidden => {
            if let Some(cluster) = &status.cluster_ref {
                let namespace = cluster.namespace.as_deref().unwrap_or_default();
                lines.push(format!("  cluster    {namespace}/{}", cluster.name));
            }
        }
        GrantLookup::NotFound => {}
    }
    lines.extend(granted(request).into_iter().flat_map(granted_lines));
    lines.extend(describe(request, now).map(|deadline| format!("  expires    {deadline}")));
    if wakes_on_visit(request, purposes) {
        lines.push("  wakes on   a visit to one of its URLs".to_owned());
    }
    for condition in &status.conditions {
        let text = format!("{}={} ({}) {}", condition.type_, condition.status, condition.reason, condition.message);
        lines.push(format!("  condition  {}", text.trim_end()));
    }
    lines.extend(Rejections::of(&status).as_lines(wide));
    lines.join("\n")
}
