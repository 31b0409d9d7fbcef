//! Deletes a ClusterRequest with its access and its dedicated Cluster.

use std::time::Duration;

use allotment_api::hosts::HAS_VOLUMES;
use allotment_api::names::GROUP;
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, DeletionPolicy, Tenant};
use allotment_api::tenancy::names::MANAGE_OWN;
use allotment_core::metadata::is_forced;
use allotment_core::requests::{SKIP_IDLE_GRACE, waives_idle_grace};
use allotment_views::request::has_virtual_cluster;
use allotment_views::tree::is_lost;
use anyhow::Context as _;
use futures::future::LocalBoxFuture;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use tokio::time::Instant;

use crate::access::role_access::is_owned_by;
use crate::calls::listing::{self, ListError};
use crate::calls::rules;
use crate::calls::scope::{Object, Scope};
use crate::clusters::request_status;
use crate::hosts::force_patch;

/// The time in which the platform reports whether a released cluster has volumes.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(25);
const ACCESS_WARNING: &str = "warning: you cannot list or delete all of its AccessRequests; the garbage collector \
    deletes those that it owns, so wait for that before you reuse the name";

/// Deletes one cluster, and describes the result.
pub fn delete<'a>(scope: &'a Scope, request: &'a ClusterRequest) -> LocalBoxFuture<'a, anyhow::Result<String>> {
    Box::pin(async move {
        let grant = scope.grant(request).await.ok();
        let cluster = request_status::cluster(&scope.platform, request).await;
        scope.delete(request).await?;
        let has_revoked_all = delete_access(scope, request).await?;
        let result = release(scope, request, grant, cluster).await?;
        Ok(if has_revoked_all { result } else { format!("{result}\n{ACCESS_WARNING}") })
    })
}

/// Lets [`delete`] ignore the cluster's dependents, and an unavailable host or provider.
pub async fn force(scope: &Scope, request: &ClusterRequest) -> anyhow::Result<()> {
    async fn annotate<K: Object>(scope: &Scope, object: &K) -> anyhow::Result<()> {
        let scope = scope.with_namespace(&object.namespace().unwrap_or_default());
        let name = object.name_any();
        let patched = scope.api::<K>().patch(&name, &PatchParams::default(), &force_patch(object)).await;
        patched.map(drop).map_err(|error| scope.error::<K>(&name, &error))
    }
    if let Some(cluster) = request_status::cluster(&scope.platform, request).await
        && cluster.spec.deletion_policy == Some(DeletionPolicy::WhenIdle)
        && cluster.spec.dedicated == Some(true)
        && is_only_tenant(request, &cluster)
    {
        annotate(scope, &cluster).await.context("cannot force the deletion; omit --force, or ask an administrator")?;
    }
    annotate(scope, request).await
}

/// Asks the platform to delete the request's dedicated Cluster as soon as it is released.
pub async fn skip_idle_grace(scope: &Scope, request: &ClusterRequest) -> anyhow::Result<ClusterRequest> {
    let name = request.name_any();
    let patch = serde_json::json!({"metadata": {"uid": request.uid(), "annotations": {SKIP_IDLE_GRACE: "true"}}});
    let patched = scope.api().patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await;
    patched.map_err(|error| scope.error::<ClusterRequest>(&name, &error))
}

/// Only the Cluster can confirm that it belongs to a request.
fn is_only_tenant(request: &ClusterRequest, cluster: &Cluster) -> bool {
    matches!(&cluster.spec.tenants[..], [tenant] if Some(&tenant.request_uid) == request.metadata.uid.as_ref())
}

/// Deletes the request's access. Returns `false` if the user may not find or delete all of it.
///
/// Until the garbage collector runs, this access would apply to a new cluster with the same name.
async fn delete_access(scope: &Scope, request: &ClusterRequest) -> anyhow::Result<bool> {
    let (all, mut is_complete) = match listing::all::<AccessRequest>(&scope.platform, Some(&scope.namespace)).await {
        Ok(all) => (all, true),
        // The requester's own access has the name of the request.
        Err(ListError::Forbidden(_)) => {
            (Vec::from_iter(scope.get::<AccessRequest>(&request.name_any()).await.ok().flatten()), false)
        }
        Err(ListError::Failed(error)) => return Err(error),
    };
    for access in all.iter().filter(|access| is_owned_by(access, request)) {
        is_complete &= delete_if_allowed(scope, access).await?;
    }
    Ok(is_complete)
}

/// Deletes the Cluster of a deleted request if its policy allows that, and describes the result.
async fn release(
    scope: &Scope,
    request: &ClusterRequest,
    grant: Option<ClusterRequestGrant>,
    cluster: Option<Cluster>,
) -> anyhow::Result<String> {
    let name = request.name_any();
    if is_lost(request) {
        return Ok(format!("Deleted the request for cluster {name}. Its Cluster was already lost."));
    }
    let Some(grant) = grant else { return Ok(format!("Deleted the request for cluster {name}.")) };
    let resolved = &grant.spec.resolved;
    let policy = cluster.as_ref().map_or(Some(resolved.deletion_policy), |cluster| cluster.spec.deletion_policy);
    // A Cluster follows later changes of its Purposes.
    let grace = cluster.as_ref().and_then(|cluster| cluster.spec.idle_grace.as_ref()).unwrap_or(&resolved.idle_grace);
    if !resolved.dedicated {
        let is_own = |tenant: &Tenant| tenant.released || Some(&tenant.request_uid) == request.metadata.uid.as_ref();
        let is_last = cluster.as_ref().is_some_and(|cluster| cluster.spec.tenants.iter().all(is_own));
        return Ok(format!("Released cluster {name}. {}", describe_shared(policy, grace, is_last)));
    }
    let caveat = "\nwarning: ServiceAccounts that you created in it keep working while it exists";
    let actor = if is_creator(scope).await { "an admin's " } else { "" };
    let undelete = format!("{actor}`allot undelete cluster {}`", scope.arguments(&name));
    if policy != Some(DeletionPolicy::WhenIdle) {
        let hint = format!("Its Pods keep running. If it is logical or virtual, {undelete} gives it back.");
        return Ok(format!("Released cluster {name}. Its deletion policy retains it and its data. {hint}{caveat}"));
    }
    let caveat = if cluster.as_ref().is_none_or(request_status::is_logical) { "" } else { caveat };
    let is_waived = waives_idle_grace(request);
    if let Some(cluster) = &cluster
        && (is_waived || !needs_grace(scope, cluster).await)
        && delete_now(scope, cluster, request).await?
    {
        return Ok(format!("Deleted cluster {name}."));
    }
    if is_waived {
        return Ok(format!("Released cluster {name}. The platform deletes it as soon as it is idle.{caveat}"));
    }
    let released = format!("Released cluster {name}. The platform deletes it after it has been idle for {grace}.");
    if has_virtual_cluster(request) {
        return Ok(format!("{released} Its Pods stop now. Until then, {undelete} gives it back with its volumes."));
    }
    if cluster.as_ref().is_some_and(request_status::is_logical) {
        return Ok(format!("{released} Until then, it remains, and {undelete} gives it back."));
    }
    if cluster.is_none() {
        return Ok(format!("{released} Until then, it remains. If it is a logical cluster, {undelete} gives it back."));
    }
    Ok(format!("{released} Until then, it remains, and so do its Pods if it runs any.{caveat}"))
}

/// Returns whether the user manages only their own clusters, and so cannot undelete one.
async fn is_creator(scope: &Scope) -> bool {
    let Ok(review) = rules::review(&scope.platform.client, &scope.namespace).await else { return false };
    let may = |verb: &str| review.resource_rules.iter().any(|rule| rules::covers(rule, verb, GROUP, "clusterrequests"));
    may(MANAGE_OWN) && !may("deletecollection")
}

/// Returns whether a released Cluster may have volumes, which get the idle grace whoever deletes the cluster.
async fn needs_grace(scope: &Scope, released: &Cluster) -> bool {
    if !request_status::is_virtual(released) || is_forced(&released.metadata) {
        return false;
    }
    let clusters = scope.with_namespace(&released.namespace().unwrap_or_default()).api::<Cluster>();
    let deadline = Instant::now() + REPORT_TIMEOUT;
    while Instant::now() < deadline {
        let Ok(current) = clusters.get_opt(&released.name_any()).await else { break };
        // A short grace can end before the report.
        let Some(current) = current.filter(|it| it.metadata.deletion_timestamp.is_none()) else { return false };
        if let Some(has_volumes) = reported_volumes(&current) {
            return has_volumes;
        }
        tokio::time::sleep(REPORT_POLL_INTERVAL).await;
    }
    true
}

/// Returns whether a released Cluster has volumes, once the platform has reported that.
pub(crate) fn reported_volumes(cluster: &Cluster) -> Option<bool> {
    cluster.annotations().get(HAS_VOLUMES)?.parse().ok()
}

/// Says what happens to a former tenant's data. `is_last` is false if the user cannot read the Cluster.
fn describe_shared(policy: Option<DeletionPolicy>, grace: &str, is_last: bool) -> String {
    match policy {
        Some(DeletionPolicy::WhenIdle) if is_last => {
            format!(
                "You were its last tenant, so it is deleted with your namespaces after it has been idle for {grace}."
            )
        }
        Some(DeletionPolicy::WhenIdle) => {
            format!("It is shared. Once it has had no tenant for {grace}, it is deleted with your namespaces.")
        }
        Some(DeletionPolicy::Retain) | None => "It is shared, so your namespaces remain in it.".to_owned(),
    }
}

/// Deletes the request's own Cluster without waiting for the idle period. Returns `false` if the user may not.
async fn delete_now(scope: &Scope, cluster: &Cluster, request: &ClusterRequest) -> anyhow::Result<bool> {
    if !is_only_tenant(request, cluster) {
        return Ok(false);
    }
    delete_if_allowed(&scope.with_namespace(&cluster.namespace().unwrap_or_default()), cluster).await
}

/// Deletes an object and waits until it is gone. Returns `false` if the user may not delete it.
async fn delete_if_allowed<K: Object>(scope: &Scope, object: &K) -> anyhow::Result<bool> {
    match scope.start_deletion(object).await {
        Ok(()) => scope.wait_for_deletion(object).await.map(|()| true),
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(false),
        Err(error) => Err(scope.error::<K>(&object.name_any(), &error)),
    }
}
