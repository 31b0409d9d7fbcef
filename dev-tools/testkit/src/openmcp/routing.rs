//! The AccessRequest controller of openmcp-operator, which hands a request to the provider of its Cluster.

use allotment_fields::Fields as _;
use anyhow::Result;
use kube::Client;
use serde_json::{Value, json};

use super::resource::Resource;

const PROVIDER_LABEL: &str = "clusters.openmcp.cloud/provider";
const PROFILE_LABEL: &str = "clusters.openmcp.cloud/profile";

/// Reacts to a new AccessRequest, or to a new generation of one. The real controller ignores other changes.
pub async fn route_access(platform: &Client, namespace: &str, name: &str) -> Result<()> {
    let requests = Resource::openmcp(platform, "AccessRequest", namespace);
    let Some(mut access) = requests.find(name).await? else { return Ok(()) };
    if is_labeled(&access) && has_phase_of_provider(&access) {
        return Ok(());
    }
    if !is_labeled(&access) || !access.has("spec.clusterRef") {
        // Setting `clusterRef` raises the generation.
        access = requests.patch(name, render_assignment(platform, &access).await?).await?;
    }
    let generation = access.field("metadata.generation");
    requests.patch_status(name, json!({"phase": "Pending", "observedGeneration": generation})).await
}

fn is_labeled(access: &Value) -> bool {
    [PROVIDER_LABEL, PROFILE_LABEL].iter().all(|label| access.entry("metadata.labels", label).is_some())
}

fn has_phase_of_provider(access: &Value) -> bool {
    match access.text("status.phase") {
        "Pending" => true,
        "Granted" => access.int("status.observedGeneration") == access.int("metadata.generation"),
        _ => false,
    }
}

/// Returns the patch that names the request's Cluster, profile and provider.
async fn render_assignment(platform: &Client, access: &Value) -> Result<Value> {
    let mut reference = access.field("spec.clusterRef").clone();
    if reference.is_null() {
        let requests = Resource::openmcp(platform, "ClusterRequest", access.text("spec.requestRef.namespace"));
        reference = requests.get(access.text("spec.requestRef.name")).await?.take_field("status.cluster");
    }
    let clusters = Resource::openmcp(platform, "Cluster", reference.text("namespace"));
    let cluster = clusters.get(reference.text("name")).await?;
    let profile = Resource::openmcp(platform, "ClusterProfile", "").get(cluster.text("spec.profile")).await?;
    let labels = json!({
        PROVIDER_LABEL: profile.text("spec.providerRef.name"),
        PROFILE_LABEL: profile.text("metadata.name"),
    });
    Ok(json!({"metadata": {"labels": labels}, "spec": {"clusterRef": reference}}))
}
