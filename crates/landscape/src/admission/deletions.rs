//! The admission plugin that keeps the deletion of a team or a Shoot from destroying data that its caller has not named.

use std::sync::Arc;
use std::time::Duration;

use allotment_admission::Denial;
use allotment_api::catalog::{DELETION_CONFIRMATION, GROUP};
use allotment_api::names::{FORCE_DELETE, IDLE_SINCE};
use allotment_api::requests::{Cluster, ClusterRequest, ClusterSnapshot, DeletionPolicy};
use allotment_apiserver::server::{AdmissionOperation, AdmissionRequest, InProcessAdmission};
use allotment_apiserver::status::ApiError;
use allotment_core::metadata::annotation;
use allotment_core::requests::{awaits_volume_report, has_long_grace, is_retained};
use allotment_fields::Fields as _;
use allotment_framework::{ObjectKey, get_metadata};
use allotment_machinery::text::join_truncated;
use allotment_macros::async_impl;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::ListParams;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use super::context::{Context, caller, denial_error};
use super::dependents::TO_FORCE;
use super::lookup::{LookupError, failed, is_allowed, with_timeout};

/// For a moment after its request is gone, a Cluster counts as used, and its volumes are unknown.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_NAMES: usize = 20;

#[derive(Debug)]
pub(crate) struct Deletions(pub(crate) Arc<Context>);

#[async_impl]
impl InProcessAdmission for Deletions {
    fn covers(&self, group: &str, resource: &str, _namespace: &str) -> bool {
        matches!((group, resource), (GROUP, "shoots" | "projects" | "projectgroups") | ("", "namespaces"))
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        let starts_deletion =
            request.operation == AdmissionOperation::Delete && !request.old.has("metadata.deletionTimestamp");
        if !starts_deletion || self.0.config.is_own(&caller(request.user)) {
            return Ok(Vec::new());
        }

        if request.resource == "namespaces" && !self.is_team_namespace(request.old.text("metadata.name")) {
            return Ok(Vec::new());
        }

        let client = self.0.client().ok_or(LookupError::NoClient)?;
        let refusal = match request.resource {
            "shoots" => with_timeout(check_shoot(client, request)).await?,
            _ => with_timeout(self.check_team(client, request)).await?,
        };
        match refusal {
            Some(message) => Err(denial_error(Denial::Forbidden(message), request)),
            None => Ok(Vec::new()),
        }
    }
}

impl Deletions {
    fn is_team_namespace(&self, name: &str) -> bool {
        let Some(controllers) = self.0.controllers.with_complete_index() else { return false };
        controllers.with_index(|index| index.team_in(name).is_some())
    }

    /// Describes the data that the deletion of a Project, a ProjectGroup or a team's namespace would destroy.
    async fn check_team(&self, client: &Client, request: &AdmissionRequest<'_>) -> Result<Option<String>, LookupError> {
        let namespace =
            request.old.text(if request.resource == "namespaces" { "metadata.name" } else { "spec.namespace" });
        if namespace.is_empty() || is_forced_by_administrator(client, request).await? {
            return Ok(None);
        }

        let clusters = list_names::<ClusterRequest>(client, namespace).await?;
        let snapshots = list_names::<ClusterSnapshot>(client, namespace).await?;
        let mut commands = Vec::new();
        for (noun, names) in [("cluster", clusters), ("snapshot", snapshots)] {
            if !names.is_empty() {
                let first = &names[..names.len().min(MAX_NAMES)];
                commands.push(format!("`allot delete {noun} {} -n {namespace}`", first.join(" ")));
            }
        }
        if !commands.is_empty() {
            let commands = commands.join(" and ");
            return Ok(Some(format!("it still has clusters or snapshots; delete them first with {commands}")));
        }

        Ok(describe_released(namespace, &self.wait_for_released(client, namespace).await?))
    }

    /// Waits until the platform has looked at the team's released Clusters, and returns them.
    async fn wait_for_released(&self, client: &Client, namespace: &str) -> Result<Vec<Cluster>, LookupError> {
        let deadline = Instant::now() + IDLE_TIMEOUT;
        loop {
            let clusters = self.list_released(client, namespace).await?;
            let is_settled = !clusters.iter().any(|cluster| is_in_use(cluster) || awaits_volume_report(cluster));
            if is_settled || Instant::now() >= deadline {
                return Ok(clusters);
            }
            sleep(IDLE_POLL_INTERVAL).await;
        }
    }

    /// Returns the Clusters in a namespace, and those elsewhere that keep data for it.
    async fn list_released(&self, client: &Client, namespace: &str) -> Result<Vec<Cluster>, LookupError> {
        let api = Api::<Cluster>::namespaced(client.clone(), namespace);
        let mut clusters = api.list(&ListParams::default()).await.map_err(failed("its Clusters"))?.items;

        // A Cluster elsewhere outlasts the team, but no later team can undelete it.
        let controllers = self.0.controllers.with_complete_index().ok_or(LookupError::NoClient)?;
        let released = controllers.with_index(|index| index.clusters_released_by(namespace));
        let elsewhere =
            released.iter().filter(|key| key.namespace != namespace).filter_map(|key| controllers.cluster(key));
        for cluster in elsewhere.filter(|it| is_dedicated(it)) {
            if is_retained(&cluster) || has_long_grace(&cluster) {
                clusters.push((*cluster).clone());
            }
        }

        clusters.retain(|cluster| cluster.metadata.deletion_timestamp.is_none());
        Ok(clusters)
    }
}

/// Refuses to delete a Shoot without Gardener's confirmation, unless its whole namespace is being deleted.
async fn check_shoot(client: &Client, request: &AdmissionRequest<'_>) -> Result<Option<String>, LookupError> {
    if request.old.entry("metadata.annotations", DELETION_CONFIRMATION) == Some("true") {
        return Ok(None);
    }

    let namespace = request.old.text("metadata.namespace");
    let found = get_metadata(&Api::<Namespace>::all(client.clone()), namespace).await.map_err(failed(namespace))?;
    if found.is_none_or(|metadata| metadata.deletion_timestamp.is_some()) {
        return Ok(None);
    }

    let name = request.old.text("metadata.name");
    Ok(Some(format!(
        "deleting a Shoot destroys its cluster; to confirm that, first run `kubectl annotate shoot {name} -n {namespace} \
         {DELETION_CONFIRMATION}=true`"
    )))
}

async fn is_forced_by_administrator(client: &Client, request: &AdmissionRequest<'_>) -> Result<bool, LookupError> {
    if request.old.entry("metadata.annotations", FORCE_DELETE) != Some("true") {
        return Ok(false);
    }
    is_allowed(client, request.user, TO_FORCE).await
}

/// Lists the objects that are not being deleted.
async fn list_names<K>(client: &Client, namespace: &str) -> Result<Vec<String>, LookupError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + std::fmt::Debug + DeserializeOwned,
{
    let api = Api::<K>::namespaced(client.clone(), namespace);
    let listed = api.list_metadata(&ListParams::default()).await.map_err(failed(K::plural(&())))?;
    Ok(listed.iter().filter(|it| it.metadata.deletion_timestamp.is_none()).map(|it| it.name_any()).collect())
}

/// Describes the Clusters without a request that keep a team from being deleted.
fn describe_released(namespace: &str, clusters: &[Cluster]) -> Option<String> {
    let is_kept = |it: &&Cluster| is_retained(it) || it.spec.deletion_policy.is_none() || is_in_use(it);
    let kept: Vec<String> = clusters.iter().filter(is_kept).map(describe).collect();
    if !kept.is_empty() {
        return Some(format!(
            "it still has clusters that are retained or in use: {}; `allot undelete cluster NAME -n {namespace}` gives a \
             deleted one back. To delete its data, an administrator can run `kubectl delete \
             clusters.cluster.openmcp.cloud CLUSTER -n NAMESPACE`",
            join_truncated(&kept, MAX_NAMES)
        ));
    }

    let in_grace: Vec<&Cluster> = clusters.iter().filter(|it| has_long_grace(it)).collect();
    if in_grace.is_empty() {
        return None;
    }

    // A team cannot see its Clusters in the namespace of a Purpose.
    let are_visible = in_grace.iter().all(|it| it.metadata.namespace.as_deref() == Some(namespace));
    let action = if are_visible { "run" } else { "ask an administrator to run" };
    Some(format!(
        "it would delete the data of {} before their grace ends; wait for that, or {action} `allot delete cluster \
         NAME -n {namespace} --now`",
        join_truncated(in_grace.into_iter().map(describe), MAX_NAMES)
    ))
}

/// Returns whether a Cluster that would be deleted when idle has access, or has only just been released.
fn is_in_use(cluster: &Cluster) -> bool {
    cluster.spec.deletion_policy == Some(DeletionPolicy::WhenIdle)
        && !cluster.spec.tenants.is_empty()
        && cluster.metadata.deletion_timestamp.is_none()
        && annotation(&cluster.metadata, IDLE_SINCE).is_none()
        && !is_retained(cluster)
}

fn is_dedicated(cluster: &Cluster) -> bool {
    matches!(&cluster.spec.tenants[..], [tenant] if tenant.prefix.is_empty())
}

fn describe(cluster: &Cluster) -> String {
    let key = ObjectKey::of(&cluster.metadata);
    match cluster.spec.tenants.last() {
        Some(tenant) => format!("{} (Cluster {key})", tenant.name),
        None => format!("Cluster {key}"),
    }
}

#[cfg(test)]
mod tests {
    use allotment_api::hosts::{FINALIZER, HAS_VOLUMES};
    use serde_json::json;

    use super::*;

    #[test]
    fn volumes_block_a_team_until_the_provider_has_reported_that_there_are_none() {
        for (report, is_refused) in [(None, true), (Some("true"), true), (Some("false"), false)] {
            let annotations =
                json!({IDLE_SINCE: "2027-01-01T00:00:00Z", "cluster.openmcp.cloud/deleted-request": "{}"});
            let metadata =
                json!({"name": "dev", "namespace": "shop", "finalizers": [FINALIZER], "annotations": annotations});
            let mut cluster = Cluster::new("dev", Default::default());
            cluster.metadata = serde_json::from_value(metadata).unwrap();
            cluster.spec.deletion_policy = Some(DeletionPolicy::WhenIdle);
            cluster.annotations_mut().extend(report.map(|it| (HAS_VOLUMES.to_owned(), it.to_owned())));

            assert_eq!(describe_released("shop", &[cluster]).is_some(), is_refused, "{report:?}");
        }
    }
}
