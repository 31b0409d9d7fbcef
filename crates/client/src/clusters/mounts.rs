//! Sets the mounts of a ClusterRequest, waits for them, and describes them.

use std::time::Duration;

use allotment_api::nodes::Mount;
use allotment_api::nodes::names::MAY_USE_LOCAL_NODES;
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_core::nodes::mounts::{MountReport, describe};
use allotment_system::exit::Failure;
use anyhow::anyhow;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams, ValidationDirective};
use serde_json::json;

use super::changes::accept_pod_deletions;
use crate::calls::scope::{Scope, post_params};
use crate::calls::wait::{WaitStatus, until};

/// The time in which the platform notices a directory that the user has just created.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(15);
const PENDING: &str = "the nodes have not attached the mounts yet";

/// Replaces the mounts of an existing request, and returns those that it has lost.
///
/// Unless `deletes_pods` is set, the platform rejects a change for which it would delete a Pod.
pub async fn replace(scope: &Scope, name: &str, mounts: &[Mount], deletes_pods: bool) -> anyhow::Result<Vec<Mount>> {
    let Some(request) = scope.get::<ClusterRequest>(name).await? else { return Ok(Vec::new()) };
    let current = &request.spec.mounts;
    if current == mounts {
        return Ok(Vec::new());
    }
    let mut patch = json!({"metadata": {"uid": request.metadata.uid}, "spec": {"mounts": null}});
    if !mounts.is_empty() {
        patch["spec"]["mounts"] = json!(mounts);
        // Another user or an earlier release may have created the request. Admission checks the verb.
        patch["metadata"]["annotations"] = json!({MAY_USE_LOCAL_NODES: "true"});
    }
    if deletes_pods {
        accept_pod_deletions(&mut patch);
    }
    let field_manager = post_params().field_manager;
    let field_validation = Some(ValidationDirective::Strict);
    let params = PatchParams { field_manager, field_validation, ..PatchParams::default() };
    let patched = scope.api::<ClusterRequest>().patch(name, &params, &Patch::Merge(patch)).await;
    patched.map_err(|error| scope.error::<ClusterRequest>(name, &error))?;
    Ok(current.iter().filter(|old| mounts.iter().all(|new| new.path != old.path)).cloned().collect())
}

/// Waits until the Pods of a request's Cluster can use its mounts.
pub async fn wait(scope: &Scope, request: &ClusterRequest, cluster: &Cluster) -> Result<(), Failure> {
    let api = scope.with_namespace(&cluster.namespace().unwrap_or_default()).api();
    let name = cluster.name_any();
    let is_reported = |cluster: &Cluster| match current_report(request, cluster) {
        Some(_) => WaitStatus::Done,
        None => WaitStatus::Pending(PENDING.to_owned()),
    };
    let cluster = until(api.clone(), &name, scope.deadline(), is_reported).await?;
    let Some(cause) = problem(request, &cluster) else { return Ok(()) };

    // The report can be older than the user's fix.
    let is_usable = |cluster: &Cluster| problem(request, cluster).map_or(WaitStatus::Done, WaitStatus::Pending);
    match until(api, &name, RECOVERY_TIMEOUT.min(scope.remaining()), is_usable).await {
        Ok(_) => Ok(()),
        Err(_) => Err(anyhow!("cluster {} exists, but cannot use its mounts: {cause}", request.name_any()).into()),
    }
}

/// Returns why the Pods of a request's Cluster cannot use its mounts.
pub fn problem(request: &ClusterRequest, cluster: &Cluster) -> Option<String> {
    if request.spec.mounts.is_empty() {
        return None;
    }
    match current_report(request, cluster) {
        Some(report) => report.problem,
        None => Some(format!(
            "{PENDING}; if this lasts, check that every author of the request has the verb use-local-nodes, and see the \
             condition MountsAttached of the NodePool"
        )),
    }
}

/// Returns the mounts of a request as `--mount` takes them, if it has any.
pub fn list(request: &ClusterRequest) -> Option<String> {
    let mounts: Vec<String> = request.spec.mounts.iter().map(describe).collect();
    (!mounts.is_empty()).then(|| mounts.join(", "))
}

fn current_report(request: &ClusterRequest, cluster: &Cluster) -> Option<MountReport> {
    MountReport::of(cluster).filter(|report| report.mounts == request.spec.mounts)
}
