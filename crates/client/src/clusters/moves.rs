//! Moves a virtual cluster and its volumes to another host.

use allotment_api::reasons::{LifecycleCondition, LifecycleReason};
use allotment_api::requests::ClusterRequest;
use allotment_core::requests::MoveOptions;
use allotment_system::exit::Failure;
use allotment_views::request::lifecycle_condition;
use anyhow::anyhow;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use serde_json::json;

use crate::calls::dry_run::DryRun;
use crate::calls::scope::Scope;
use crate::calls::wait::{self, WaitStatus};
use crate::clusters::changes::patch_request;

/// The host in the dry run that asks for the options. Admission does not check it there.
const PLACEHOLDER: &str = "allot-move-options";

/// The settings of a move.
#[derive(Clone, Copy, Debug)]
pub struct Destination<'a> {
    pub host: &'a str,
    pub interrupts_jobs: bool,
}

/// The state of a move, as its request reports it.
#[derive(Debug, PartialEq, Eq)]
enum Stage {
    Running(String),
    Ended,
    Failed(String),
}

/// Returns the host of a request's cluster, and those that the user can move it to.
pub async fn options(scope: &Scope, request: &ClusterRequest) -> anyhow::Result<MoveOptions> {
    // This connection keeps the warnings of the dry run from the user.
    let quiet = Scope::new(DryRun::new(&scope.platform)?.platform, Some(&scope.namespace), scope.remaining());
    // The change of the spec makes the user the request's author, as a real move would.
    let spec = json!({"moveTo": {"host": PLACEHOLDER}});
    let patch = json!({"metadata": {"annotations": {MoveOptions::ANNOTATION: ""}}, "spec": spec});
    let reviewed = patch_request(&quiet, request, patch, true).await?;
    let options = reviewed.annotations().get(MoveOptions::ANNOTATION).and_then(|text| serde_json::from_str(text).ok());
    options.ok_or_else(|| {
        let name = request.name_any();
        anyhow!("the platform names no hosts for cluster {name}; it may be starting, so try again")
    })
}

/// Asks for a move, or repeats one that has failed. A move to the same host that is running continues.
pub async fn submit(
    scope: &Scope,
    request: &ClusterRequest,
    destination: Destination<'_>,
) -> anyhow::Result<ClusterRequest> {
    let previous = request.spec.move_to.as_ref().and_then(|target| target.requested_at.as_ref());
    let target = json!({
        "host": destination.host,
        "interruptJobs": destination.interrupts_jobs.then_some(true),
        "requestedAt": new_request_time(previous),
    });
    patch_request(scope, request, json!({"spec": {"moveTo": target}}), false).await
}

/// Withdraws a move. One whose volumes have been copied still finishes.
pub async fn cancel(scope: &Scope, request: &ClusterRequest) -> anyhow::Result<ClusterRequest> {
    patch_request(scope, request, json!({"spec": {"moveTo": null}}), false).await
}

/// Waits until a submitted move or cancellation has ended, and shows its progress. The inner error is the move's own.
pub async fn wait(scope: &Scope, submitted: &ClusterRequest) -> Result<Result<(), String>, Failure> {
    let check = |request: &ClusterRequest| match stage(request, submitted) {
        Stage::Running(message) => WaitStatus::Pending(message),
        Stage::Ended | Stage::Failed(_) => WaitStatus::Done,
    };
    let request = wait::until(scope.api(), &submitted.name_any(), scope.deadline(), check).await?;
    Ok(match stage(&request, submitted) {
        Stage::Failed(message) => Err(message),
        Stage::Running(_) | Stage::Ended => Ok(()),
    })
}

/// Waits until the Pods that a move has stopped run again. A cluster that slept stays asleep.
pub async fn wait_for_pods(scope: &Scope, name: &str) -> Result<(), Failure> {
    let check = |request: &ClusterRequest| match lifecycle_condition(request, LifecycleCondition::Sleeping) {
        Some((LifecycleReason::HeldForTransfer | LifecycleReason::Waking, message)) => {
            WaitStatus::Pending(message.to_owned())
        }
        _ => WaitStatus::Done,
    };
    wait::until(scope.api(), name, scope.deadline(), check).await.map(drop)
}

/// Returns a value for a field `requestedAt`. The field has whole seconds, and must change.
pub(crate) fn new_request_time(previous: Option<&Time>) -> String {
    let now = Timestamp::now().as_second();
    let after_previous = previous.map_or(now, |time| time.0.as_second() + 1);
    Timestamp::from_second(now.max(after_previous)).unwrap_or_default().to_string()
}

fn stage(request: &ClusterRequest, submitted: &ClusterRequest) -> Stage {
    let host = |request: &ClusterRequest| Some(request.spec.move_to.as_ref()?.host.clone());
    let observed = request.status.as_ref().and_then(|status| status.observed_generation);
    if request.uid() != submitted.uid() || request.metadata.deletion_timestamp.is_some() {
        return Stage::Failed("the cluster was deleted".to_owned());
    }
    if observed < submitted.metadata.generation {
        return Stage::Running("waiting for the platform".to_owned());
    }
    if host(request) != host(submitted) {
        return Stage::Failed("another change of spec.moveTo has replaced this one".to_owned());
    }
    match lifecycle_condition(request, LifecycleCondition::Moving) {
        None => Stage::Ended,
        Some((
            LifecycleReason::MoveRefused | LifecycleReason::TransferFailed | LifecycleReason::StateDamaged,
            message,
        )) => Stage::Failed(message.to_owned()),
        Some((_, message)) => Stage::Running(message.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value};

    use super::*;

    fn request(host: Option<&str>, observed: i64, reason: Option<&str>) -> ClusterRequest {
        let condition = |reason| {
            json!({"type": "Moving", "status": "True", "reason": reason, "message": "text",
                "lastTransitionTime": "2026-01-01T00:00:00Z"})
        };
        let conditions: Vec<Value> = reason.map(condition).into_iter().collect();
        from_value(json!({
            "metadata": {"name": "dev", "generation": 2},
            "spec": {"purposes": [], "moveTo": host.map(|host| json!({"host": host}))},
            "status": {"observedGeneration": observed, "conditions": conditions},
        }))
        .unwrap()
    }

    #[test]
    fn move_has_ended_only_if_a_current_status_has_no_condition() {
        let stage = |host, observed, reason| stage(&request(host, observed, reason), &request(Some("b"), 1, None));
        assert!(matches!(stage(Some("b"), 1, Some("TransferFailed")), Stage::Running(_)), "an earlier failure");
        assert_eq!(stage(Some("b"), 2, Some("CopyingVolumes")), Stage::Running("text".to_owned()));
        assert_eq!(stage(Some("b"), 2, Some("MoveRefused")), Stage::Failed("text".to_owned()));
        assert!(matches!(stage(None, 3, None), Stage::Failed(_)), "a cancelled move has not moved the cluster");
        assert_eq!(stage(Some("b"), 2, None), Stage::Ended);
    }
}
