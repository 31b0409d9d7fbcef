//! Lists the clusters that violate the SeedBindings of their project, or another project's reservation.

use allotment_api::reasons::ConditionType;
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_core::conditions;
use allotment_core::write::ObjectKey;
use allotment_views::doctor::{Finding, Status};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};

use super::unreadable;
use crate::calls::listing::{self, ListError};
use crate::connection::PlatformClient;

const CHECK: &str = "placement";

/// Checks all namespaces, or the user's own if they cannot list the others.
pub(super) async fn check(platform: &PlatformClient) -> Vec<Finding> {
    let found = match violations(platform, None).await {
        Err(ListError::Forbidden(_)) => violations(platform, Some(&platform.namespace)).await,
        found => found,
    };
    match found {
        Ok(findings) if findings.is_empty() => vec![Status::Ok.of(CHECK, "no cluster is out of policy")],
        Ok(findings) => findings,
        Err(ListError::Forbidden(_)) => vec![Status::Skipped.of(CHECK, "you cannot list clusters")],
        Err(ListError::Failed(error)) => vec![unreadable(CHECK, &error)],
    }
}

async fn violations(platform: &PlatformClient, namespace: Option<&str>) -> Result<Vec<Finding>, ListError> {
    let requests = listing::all::<ClusterRequest>(platform, namespace).await?;
    let clusters = match listing::all::<Cluster>(platform, namespace).await {
        Err(ListError::Forbidden(_)) => Vec::new(),
        clusters => clusters?,
    };
    let requests =
        requests.iter().filter_map(|it| finding("ClusterRequest", &it.metadata, &it.status.as_ref()?.conditions));
    let clusters = clusters.iter().filter_map(|it| finding("Cluster", &it.metadata, &it.status.as_ref()?.conditions));
    Ok(requests.chain(clusters).collect())
}

fn finding(kind: &str, metadata: &ObjectMeta, conditions: &[Condition]) -> Option<Finding> {
    let Condition { reason, message, .. } = conditions::find(conditions, ConditionType::OutOfPolicy)?;
    let problem = format!("{kind} {} is out of policy ({reason})", ObjectKey::of(metadata));
    Some(Status::Warning.of(CHECK, problem).with_fix(message.clone()))
}
