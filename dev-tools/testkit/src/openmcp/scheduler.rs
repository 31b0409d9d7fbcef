//! The scheduler of openmcp-operator, which turns ClusterRequests into Clusters.

use allotment_fields::Fields as _;
use anyhow::{Result, ensure};
use kube::Client;
use serde_json::{Value, json};

use super::names::short_hash;
use super::resource::Resource;
use super::setup::cluster_template;

const REQUEST_FINALIZER: &str = "clusters.openmcp.cloud/request";
/// The start of the finalizers that say which requests use a Cluster.
pub(super) const USER_FINALIZER_PREFIX: &str = "request.clusters.openmcp.cloud/";
const DELETE_LABEL: &str = "clusters.openmcp.cloud/delete-without-requests";

/// Grants a ClusterRequest, without waiting for the provider. Returns its Cluster.
pub(super) async fn schedule(platform: &Client, request: &Value) -> Result<Value> {
    let name = request.text("metadata.name");
    let namespace = request.text("metadata.namespace");
    let clusters = Resource::openmcp(platform, "Cluster", namespace);
    if request.has("status.cluster") {
        return clusters.get(request.text("status.cluster.name")).await;
    }
    let requests = Resource::openmcp(platform, "ClusterRequest", namespace);
    requests.add_finalizers(request, &[REQUEST_FINALIZER]).await?;

    let desired = render_cluster(request)?;
    let cluster = match clusters.find(desired.text("metadata.name")).await? {
        Some(shared) => {
            clusters.add_finalizers(&shared, &[&user_finalizer(request)]).await?;
            shared
        }
        None => clusters.create(desired).await?,
    };
    let reference = json!({"name": cluster.text("metadata.name"), "namespace": namespace});
    requests.patch_status(name, json!({"phase": "Granted", "observedGeneration": 1, "cluster": reference})).await?;
    Ok(cluster)
}

/// Lets go of a terminating ClusterRequest. It does not wait until the provider has deleted the cluster.
pub(super) async fn release(platform: &Client, request: &Value) -> Result<()> {
    let namespace = request.text("metadata.namespace");
    let clusters = Resource::openmcp(platform, "Cluster", namespace);
    let name = request.text("status.cluster.name");
    let own = user_finalizer(request);
    let cluster = clusters.get(name).await?;
    clusters.remove_finalizer(&cluster, &own).await?;

    let finalizers = cluster.texts("metadata.finalizers");
    let is_used = finalizers.iter().any(|other| other.starts_with(USER_FINALIZER_PREFIX) && *other != own);
    if !is_used && cluster.entry("metadata.labels", DELETE_LABEL) == Some("true") {
        clusters.delete(name).await?;
    }
    Resource::openmcp(platform, "ClusterRequest", namespace).remove_finalizer(request, REQUEST_FINALIZER).await
}

fn render_cluster(request: &Value) -> Result<Value> {
    let purpose = request.text("spec.purpose");
    let mut cluster = cluster_template(purpose);
    ensure!(!cluster.is_null(), "the configuration of openmcp-operator lacks the purpose {purpose}");
    let name = match cluster.text("spec.tenancy") {
        "Shared" => purpose.to_owned(),
        _ => format!("{purpose}-{}", short_hash(request.text("metadata.namespace"), request.text("metadata.name"))),
    };
    cluster.set("metadata.name", name);
    cluster.set("metadata.finalizers", json!([user_finalizer(request)]));
    cluster.set("spec.purposes", json!([purpose]));
    if cluster.entry("metadata.labels", DELETE_LABEL).is_none() {
        cluster.set_entry("metadata.labels", DELETE_LABEL, "true");
    }
    Ok(cluster)
}

fn user_finalizer(request: &Value) -> String {
    format!("{USER_FINALIZER_PREFIX}{}", request.text("metadata.uid"))
}
