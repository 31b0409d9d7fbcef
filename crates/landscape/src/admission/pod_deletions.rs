//! Rejects an upgrade or a change of mounts that would delete Pods, unless the same write accepts that
//! (docs/adr/nodes.md#changes-that-delete-pods).
//!
//! The pool controller guards every other change that drains a node, because Shoots and Seeds bypass this check.

use std::error::Error;

use allotment_admission::Denial;
use allotment_api::hosts::FINALIZER;
use allotment_api::names::CLUSTER_NAME;
use allotment_api::nodes::names::DELETE_PODS;
use allotment_api::requests::Cluster;
use allotment_apiserver::server::AdmissionRequest;
use allotment_apiserver::status::ApiError;
use allotment_controllers::providers::nested_admin_client;
use allotment_core::metadata::has_finalizer;
use allotment_core::nodes::rollout::is_lost_in_drain;
use allotment_core::providers::node_pool::NodesSummary;
use allotment_core::requests::tenant_of;
use allotment_fields::Fields as _;
use allotment_framework::{ObjectKey, error_chain};
use allotment_machinery::field::FieldError;
use allotment_machinery::text::join_truncated;
use allotment_syncer::pods_losing_mounts;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ApiResource, DynamicObject};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::context::{Context, denial_error};
use super::local_nodes::{annotation, mounts_of};
use super::lookup::{LookupError, failed, for_each_object, with_timeout};
use super::upgrades::{VERSION, changes, path};
use super::withdrawals::MAX_NAMED_PODS;

const MOUNTS: &str = "spec.mounts";

/// Checks a write of a ClusterRequest that may take a mount from the Pods of its virtual cluster.
pub(super) async fn check_mounts(context: &Context, request: &AdmissionRequest<'_>) -> Result<(), ApiError> {
    let may_lose_mount = !request.old.list(MOUNTS).is_empty() && changes(request, MOUNTS);
    if !may_lose_mount || is_accepted(context, request) {
        return Ok(());
    }

    // On a cluster's own nodes, a running container keeps its directory.
    let cluster = granted_cluster(context, request).await?;
    let Some(cluster) = cluster.filter(|cluster| has_finalizer(&cluster.metadata, FINALIZER)) else { return Ok(()) };

    let (store, tenant) = context.objects_of(&cluster)?;
    let pods = pods_losing_mounts(store, &tenant, &mounts_of(request.old), &mounts_of(request.object)).await;
    let pods = pods.map_err(|error| ApiError::unavailable(error.to_string()))?;
    if pods.is_empty() {
        return Ok(());
    }

    let names = join_truncated(&pods, MAX_NAMED_PODS);
    Err(reject(request, MOUNTS, &format!("the Pods {names} would lose a mount, and so be deleted; keep that mount")))
}

/// Checks a write that upgrades `cluster`, and so drains its nodes if the platform manages any.
pub(super) async fn check_upgrade(
    context: &Context,
    request: &AdmissionRequest<'_>,
    cluster: &Cluster,
) -> Result<(), ApiError> {
    let drains_nodes = NodesSummary::of(cluster).is_some_and(|nodes| nodes.version.is_some());
    if !drains_nodes || is_accepted(context, request) {
        return Ok(());
    }

    let platform = context.client().ok_or(LookupError::NoClient)?;
    let listed = with_timeout(async { Ok(list_lost_pods(platform, cluster).await) }).await;
    let loss = match listed {
        Ok(Ok(pods)) if pods.is_empty() => return Ok(()),
        Ok(Ok(pods)) => format!(
            "the upgrade drains each node, and so deletes the Pods {}, which no controller creates again; remove them \
             first",
            join_truncated(&pods, MAX_NAMED_PODS)
        ),
        Ok(Err(error)) => describe_unknown_loss(error.as_ref()),
        Err(error) => describe_unknown_loss(&error),
    };
    Err(reject(request, VERSION, &loss))
}

/// Reads the Cluster that a stored ClusterRequest has been granted.
pub(super) async fn granted_cluster(
    context: &Context,
    request: &AdmissionRequest<'_>,
) -> Result<Option<Cluster>, LookupError> {
    let Some(key) = annotation(request.old, CLUSTER_NAME).and_then(ObjectKey::parse) else { return Ok(None) };
    let clusters = Api::<Cluster>::namespaced(context.client().ok_or(LookupError::NoClient)?.clone(), &key.namespace);
    let cluster = with_timeout(async { clusters.get_opt(&key.name).await.map_err(failed("the Cluster")) }).await?;

    // The annotation alone must not reveal the Pods of another team's cluster.
    Ok(cluster.filter(|cluster| tenant_of(cluster, request.old.text("metadata.uid")).is_some()))
}

fn is_accepted(context: &Context, request: &AdmissionRequest<'_>) -> bool {
    // The platform passes on the changes that users have made.
    if context.config.platform_users.contains(&request.user.name) {
        return true;
    }

    let consent = annotation(request.object, DELETE_PODS);
    consent.is_some() && consent != annotation(request.old, DELETE_PODS)
}

async fn list_lost_pods(platform: &Client, cluster: &Cluster) -> Result<Vec<String>, Box<dyn Error + Send + Sync>> {
    let client = nested_admin_client(platform, cluster).await?;
    let pods = Api::<DynamicObject>::all_with(client, &ApiResource::erase::<Pod>(&()));

    let mut lost = Vec::new();
    let visit = |pod: DynamicObject| {
        if is_lost_in_drain(&json!(pod)) {
            lost.push(format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any()));
        }
    };
    for_each_object(&pods, visit).await?;
    Ok(lost)
}

fn describe_unknown_loss(error: &(dyn Error + 'static)) -> String {
    format!(
        "the upgrade deletes the Pods that have no controller, and the cluster's Pods cannot be listed ({}); retry",
        error_chain(error)
    )
}

fn reject(request: &AdmissionRequest<'_>, field: &str, loss: &str) -> ApiError {
    let detail = format!(
        "{loss}, or accept the deletion with --delete-pods, or by giving the annotation {DELETE_PODS} a new value in \
         the same write"
    );
    denial_error(Denial::Invalid(vec![FieldError::forbidden(&path(field), detail)]), request)
}
