//! Deletes a ClusterRequest with its access and its dedicated Cluster.

use std::fmt;
use std::time::Duration;

use allotment_api::names::GROUP;
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, ClusterRequestGrant, DeletionPolicy, Tenant};
use allotment_api::tenancy::names::MANAGE_OWN;
use allotment_core::metadata::is_forced;
use allotment_core::requests::{DeletedCluster, SKIP_IDLE_GRACE, awaits_volume_report, waives_idle_grace};
use allotment_system::exit::Failure;
use allotment_views::lifetimes::remaining;
use allotment_views::request::has_virtual_cluster;
use allotment_views::tree::is_lost;
use anyhow::Context as _;
use futures::future::LocalBoxFuture;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use tokio::time::Instant;

use crate::access::own_access;
use crate::access::role_access::is_owned_by;
use crate::calls::listing::{self, ListError};
use crate::calls::rules;
use crate::calls::scope::{Object, Scope};
use crate::clusters::{creation, request_status};
use crate::hosts::force_patch;

/// The time in which the platform reports whether a released cluster has volumes.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(25);
const ACCOUNTS_WARNING: &str = "ServiceAccounts that you created in it keep working while it exists";
const ACCESS_WARNING: &str = "you cannot list or delete all of its AccessRequests; the garbage collector \
    deletes those that it owns, so wait for that before you reuse the name";

/// The result of a deletion.
#[derive(Clone, Debug, Default)]
pub struct Deletion {
    /// The sentences about the cluster and its data.
    pub summary: String,
    /// The sentence that names the command which brings it back.
    pub undo: Option<String>,
    pub warnings: Vec<&'static str>,
}

impl Deletion {
    fn of(summary: String) -> Self {
        Deletion { summary, ..Deletion::default() }
    }
}

impl fmt::Display for Deletion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.summary)?;
        self.undo.iter().try_for_each(|undo| write!(formatter, " {undo}"))?;
        self.warnings.iter().try_for_each(|warning| write!(formatter, "\nwarning: {warning}"))
    }
}

/// Deletes one cluster.
pub fn delete<'a>(scope: &'a Scope, request: &'a ClusterRequest) -> LocalBoxFuture<'a, anyhow::Result<Deletion>> {
    Box::pin(async move {
        let grant = scope.grant(request).await.ok();
        let cluster = request_status::cluster(&scope.platform, request).await;
        scope.delete(request).await?;
        let has_revoked_all = delete_access(scope, request).await?;
        let mut deletion = release(scope, request, grant, cluster).await?;
        if !has_revoked_all {
            deletion.warnings.push(ACCESS_WARNING);
        }
        Ok(deletion)
    })
}

/// Deletes the data of a deleted cluster before its grace ends.
pub async fn end_grace(scope: &Scope, deleted: &DeletedCluster) -> Result<Deletion, Failure> {
    let name = &deleted.request.name;
    let home = scope.with_namespace(&deleted.cluster.namespace);
    let stored = home.get::<Cluster>(&deleted.cluster.name).await?;
    let Some(cluster) = stored.filter(|cluster| DeletedCluster::of(cluster).is_some()) else {
        return Ok(Deletion::of(format!("Cluster {name} is no longer in its grace.")));
    };
    let erased = Deletion::of(format!("Deleted the data of cluster {name}."));
    if delete_if_allowed(&home, &cluster).await? {
        return Ok(erased);
    }

    // A member can write only requests, so one takes the cluster back and waives its grace.
    let request = creation::undelete_to_delete(scope, deleted).await.map_err(|failure| {
        let fix = "wait for the end of its grace, or ask an administrator to run this command";
        failure
            .error
            .context(format!("cluster {name} was not erased, because a member must take it back first ({fix})"))
    })?;
    delete(scope, &request).await?;
    Ok(erased)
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
) -> anyhow::Result<Deletion> {
    let name = request.name_any();
    if is_lost(request) {
        return Ok(Deletion::of(format!("Deleted the request for cluster {name}. Its Cluster was already lost.")));
    }
    let Some(grant) = grant else { return Ok(Deletion::of(format!("Deleted the request for cluster {name}."))) };
    let resolved = &grant.spec.resolved;
    let policy = cluster.as_ref().map_or(Some(resolved.deletion_policy), |cluster| cluster.spec.deletion_policy);
    // A Cluster follows later changes of its Purposes.
    let grace = cluster.as_ref().and_then(|cluster| cluster.spec.idle_grace.as_ref()).unwrap_or(&resolved.idle_grace);
    if !resolved.dedicated {
        let is_own = |tenant: &Tenant| tenant.released || Some(&tenant.request_uid) == request.metadata.uid.as_ref();
        let is_last = cluster.as_ref().is_some_and(|cluster| cluster.spec.tenants.iter().all(is_own));
        return Ok(Deletion::of(format!("Released cluster {name}. {}", describe_shared(policy, grace, is_last))));
    }

    let is_logical = cluster.as_ref().map_or(own_access::is_logical(request), request_status::is_logical);
    let warnings =
        if is_logical && policy == Some(DeletionPolicy::WhenIdle) { Vec::new() } else { vec![ACCOUNTS_WARNING] };
    if policy != Some(DeletionPolicy::WhenIdle) {
        let summary =
            format!("Released cluster {name}. Its deletion policy retains it and its data. Its Pods keep running.");
        let undo = if is_logical { Some(describe_undo(scope, &name, "At any time").await) } else { None };
        return Ok(Deletion { summary, undo, warnings });
    }

    // The grace of any other cluster would only cost money, because nothing can bring that back.
    let is_waived = waives_idle_grace(request);
    if let Some(cluster) = &cluster
        && (is_waived || !is_logical || is_forced(&cluster.metadata))
        && delete_now(scope, cluster, request).await?
    {
        return Ok(Deletion::of(format!("Deleted cluster {name}.")));
    }
    if is_waived {
        let summary = format!("Released cluster {name}. The platform is deleting it with its data.");
        return Ok(Deletion { summary, undo: None, warnings });
    }
    if !is_logical {
        let summary = format!("Released cluster {name}. The platform deletes it after it has been idle for {grace}.");
        return Ok(Deletion { summary, undo: None, warnings });
    }

    let deadline = match &cluster {
        Some(cluster) => read_deadline(scope, cluster).await,
        None => None,
    };
    let kept = match deadline {
        Some(deadline) => {
            format!("The platform erases its data {}, at {deadline}.", remaining(deadline, Timestamp::now()))
        }
        None => format!("The platform keeps its data for at least {grace}."),
    };
    let pods = if has_virtual_cluster(request) { " Its Pods stop now." } else { "" };
    let undo = Some(describe_undo(scope, &name, "Until then").await);
    Ok(Deletion { summary: format!("Deleted cluster {name}.{pods} {kept}"), undo, warnings })
}

async fn describe_undo(scope: &Scope, name: &str, when: &str) -> String {
    let actor = if is_creator(scope).await { "an admin's " } else { "" };
    format!("{when}, {actor}`allot undelete cluster {}` gives it back.", scope.arguments(name))
}

/// Returns whether the user manages only their own clusters, and so cannot undelete one.
async fn is_creator(scope: &Scope) -> bool {
    let Ok(review) = rules::review(&scope.platform.client, &scope.namespace).await else { return false };
    let may = |verb: &str| review.resource_rules.iter().any(|rule| rules::covers(rule, verb, GROUP, "clusterrequests"));
    may(MANAGE_OWN) && !may("deletecollection")
}

/// Returns the end of a released Cluster's grace, once the platform has reported whether it has volumes.
async fn read_deadline(scope: &Scope, released: &Cluster) -> Option<Timestamp> {
    let clusters = scope.with_namespace(&released.namespace().unwrap_or_default()).api::<Cluster>();
    let deadline = Instant::now() + REPORT_TIMEOUT;
    while Instant::now() < deadline {
        let current = clusters.get(&released.name_any()).await.ok()?;
        if !awaits_volume_report(&current) {
            return DeletedCluster::of(&current)?.deadline;
        }
        tokio::time::sleep(REPORT_POLL_INTERVAL).await;
    }
    None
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
