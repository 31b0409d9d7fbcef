//! Waits for a ClusterRequest and describes its outcome. Details that the user may not read are omitted.

use allotment_api::hosts::FINALIZER as VIRTUAL_FINALIZER;
use allotment_api::reasons::{ConditionType, RequestReadyReason, Verdict};
use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestGrant, ClusterRequestSpec, ClusterRequestStatus};
use allotment_api::traits::COMPUTE;
use allotment_core::conditions;
use allotment_core::providers::node_pool::NodesSummary;
use allotment_core::requests::has_local_nodes;
use allotment_system::exit::{Code, Failure, Outcome};
use allotment_views::denial::Denial;
use allotment_views::request::granted;
use allotment_views::snapshots::copy_notes;
use futures::future::LocalBoxFuture;
use kube::{Api, ResourceExt};

use crate::calls::wait::{Deadline, WaitStatus, until_with};
pub use crate::clusters::bound_cluster::cluster;
use crate::clusters::bound_cluster::health_problem;
use crate::clusters::request_spec::differing_fields;
use crate::connection::PlatformClient;
use crate::hosts;

pub const LOCAL_FINALIZER: &str = allotment_api::names::LOCAL_FINALIZER;

/// Waits until the request is ready or denied, or `give_up` returns true. Shows why its Cluster is not ready.
pub fn wait<'a>(
    platform: &'a PlatformClient,
    namespace: &'a str,
    name: &'a str,
    deadline: impl Into<Deadline>,
    give_up: fn(&ClusterRequest) -> bool,
) -> LocalBoxFuture<'a, Result<ClusterRequest, Failure>> {
    let deadline = deadline.into();
    Box::pin(async move {
        let api = Api::<ClusterRequest>::namespaced(platform.client.clone(), namespace);
        let check = |request: &ClusterRequest| if give_up(request) { WaitStatus::Done } else { readiness(request) };
        let inspect = async |request: &ClusterRequest| {
            let cluster = cluster(platform, request).await?;
            let problem = health_problem(&cluster)?;
            Some(WaitStatus::Pending(format!("waiting for Cluster {}: {problem}", cluster.name_any())))
        };
        let waited = until_with(api, name, deadline, check, inspect).await;
        waited.map_err(|failure| Failure {
            error: failure.error.context(format!("ClusterRequest {namespace}/{name}")),
            ..failure
        })
    })
}

/// Returns the status if it denies the current spec, or says that waiting does not help.
pub fn denial(request: &ClusterRequest) -> Option<&ClusterRequestStatus> {
    let status = &request.status.as_ref()?;
    let is_refused = status.status == Some(Verdict::Denied) || status.is_blocked() || is_failed_copy(status);
    (is_refused && status.observed_generation == request.metadata.generation).then_some(status)
}

fn is_failed_copy(status: &ClusterRequestStatus) -> bool {
    let ready = conditions::find(&status.conditions, ConditionType::Ready);
    ready.is_some_and(|ready| ready.reason == RequestReadyReason::CopyFailed.as_str())
}

/// Fails with [`Code::Denied`] and the reason if the request is denied or blocked.
pub fn check_not_denied(request: &ClusterRequest) -> Outcome {
    check(request, &[])
}

/// Works like [`check_not_denied`]. If the request needs Pods, the next step says what is wrong with the hosts.
pub fn check_with_advice<'a>(platform: &'a PlatformClient, request: &'a ClusterRequest) -> LocalBoxFuture<'a, Outcome> {
    Box::pin(async move {
        let Some(status) = denial(request) else { return Ok(()) };
        check(request, &hosts::advice(platform, &request.spec, &status.reason).await)
    })
}

fn check(request: &ClusterRequest, advice: &[String]) -> Outcome {
    let Some(status) = denial(request) else { return Ok(()) };
    let subject = format!("ClusterRequest {}/{} is", request.namespace().unwrap_or_default(), request.name_any());
    let message = match Denial::of(status) {
        Some(denial) => denial.with_advice(advice).as_error(&subject),
        // A failed copy is granted, but never becomes ready.
        None => format!("{subject} {}", status.message),
    };
    Err(Failure::new(Code::Denied, message))
}

/// Returns the error message for a request that exists with another spec. It names the fields that differ.
pub fn conflict(namespace: &str, name: &str, stored: &ClusterRequestSpec, desired: &ClusterRequestSpec) -> String {
    let fields = differing_fields(stored, desired);
    let mut difference = format!("spec.{}", fields.join(" and spec."));

    let stored = serde_json::json!(stored.selection());
    let desired = serde_json::json!(desired.selection());
    let asks_for_pods =
        |spec: &serde_json::Value| spec["traits"].as_array().into_iter().flatten().any(|it| it["trait"] == COMPUTE);
    if asks_for_pods(&desired) && !asks_for_pods(&stored) {
        difference += ": it was created without --pods, which cannot be added later";
    }

    // An upgrade helps only if nothing else differs.
    let version = desired["kubernetes"]["version"].as_str().filter(|_| fields == ["kubernetes"]);
    let parse = allotment_core::requests::Version::parse;
    let version = version.filter(|it| parse(it) > stored["kubernetes"]["version"].as_str().and_then(parse));
    let upgrade = version.map(|it| format!("run `allot upgrade cluster {name} -n {namespace} --version {it}`, "));
    let upgrade = upgrade.unwrap_or_default();

    format!(
        "ClusterRequest {namespace}/{name} already exists with a different {difference}; {upgrade}choose another name, \
         or delete it with `allot delete cluster {name} -n {namespace}`"
    )
}

/// Returns what a user must know about a granted request: its caveats, its prefix and whether it runs Pods.
pub fn notes<'a>(platform: &'a PlatformClient, request: &'a ClusterRequest) -> LocalBoxFuture<'a, Vec<String>> {
    Box::pin(async move {
        let Some(status) = request.status.as_ref().filter(|status| status.status == Some(Verdict::Granted)) else {
            return Vec::new();
        };
        let caveats = [
            (ConditionType::PrefixHonored, "False"),
            (ConditionType::VersionDeprecated, "True"),
            (ConditionType::TraitsOverridden, "True"),
            (ConditionType::OutOfPolicy, "True"),
        ];
        let mut notes: Vec<String> = caveats
            .into_iter()
            .filter_map(|(kind, value)| {
                conditions::find(&status.conditions, kind).filter(|found| found.status == value)
            })
            .map(|condition| format!("warning: {}", condition.message))
            .collect();
        let grants =
            Api::<ClusterRequestGrant>::namespaced(platform.client.clone(), &request.namespace().unwrap_or_default());
        if let Ok(grant) = grants.get(&request.name_any()).await
            && !grant.spec.prefix.is_empty()
        {
            notes.push(format!(
                "This cluster is shared. Your namespaces must start with the prefix {:?}.",
                grant.spec.prefix
            ));
        }
        let granted = granted(request).cloned().unwrap_or_default();
        if let Some(snapshot) = &granted.copy_of {
            notes.extend(copy_notes(snapshot, granted.runs_pods == Some(true)));
        }
        if let Some(cluster) = cluster(platform, request).await {
            notes.extend(node_notes(&cluster, &request.namespace().unwrap_or_default()));
            notes.extend(crate::clusters::mounts::list(request).map(|mounts| format!("Mounts: {mounts}.")));
            notes.extend(
                crate::clusters::mounts::problem(request, &cluster).map(|problem| format!("warning: {problem}")),
            );
        }
        if is_workerless(request) {
            notes.push(
                "This cluster has no nodes and runs no Pods. For workloads, use `allot create cluster NAME --pods`, or `--nodes 1`.".to_owned(),
            );
        }
        notes
    })
}

/// Returns what the users of a Cluster must know about its nodes. `namespace` is that of their request.
fn node_notes(cluster: &Cluster, namespace: &str) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(NodesSummary { ready_replicas, problem, add_on_problem, limits_problem, .. }) =
        NodesSummary::of(cluster)
    {
        notes.push(format!("Ready nodes: {ready_replicas}."));
        notes.extend(
            problem.or(add_on_problem).into_iter().chain(limits_problem).map(|problem| format!("warning: {problem}")),
        );
    }
    if has_local_nodes(cluster) {
        notes.push(format!(
            "Local nodes give the rights of the platform's user on its machine to this cluster's administrators, and so \
             to all who can read Secrets in the platform's namespace {namespace}."
        ));
    }
    notes
}

/// Returns whether the provider `local` or `virtual` serves the Cluster.
pub fn is_logical(cluster: &Cluster) -> bool {
    cluster.finalizers().iter().any(|finalizer| finalizer == LOCAL_FINALIZER || finalizer == VIRTUAL_FINALIZER)
}

/// Returns whether the provider `virtual` serves the Cluster.
pub fn is_virtual(cluster: &Cluster) -> bool {
    cluster.finalizers().iter().any(|finalizer| finalizer == VIRTUAL_FINALIZER)
}

/// Returns whether a granted request's cluster is known to run no Pods.
pub(crate) fn is_workerless(request: &ClusterRequest) -> bool {
    granted(request).is_some_and(|granted| granted.runs_pods == Some(false))
}

fn readiness(request: &ClusterRequest) -> WaitStatus {
    let status = request.status.clone().unwrap_or_default();
    if status.observed_generation != request.metadata.generation {
        return WaitStatus::Pending("waiting for a decision".to_owned());
    }
    match status.status {
        Some(Verdict::Denied) => WaitStatus::Done,
        Some(Verdict::Pending) if status.is_blocked() => WaitStatus::Done,
        Some(Verdict::Granted) if is_failed_copy(&status) => WaitStatus::Done,
        Some(Verdict::Granted) if ConditionType::Ready.is_true(&status.conditions) => WaitStatus::Done,
        Some(Verdict::Granted) => WaitStatus::Pending(format!("Granted: {}", status.message)),
        Some(Verdict::Pending) => WaitStatus::Pending(format!("Pending: {}: {}", status.reason, status.message)),
        None => WaitStatus::Pending("waiting for a decision".to_owned()),
    }
}
