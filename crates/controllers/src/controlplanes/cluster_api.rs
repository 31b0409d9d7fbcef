//! Reads the Cluster API Cluster of a control plane.
//!
//! Clusters are polled instead of watched, because Cluster API can be absent or serve any version.

use allotment_api::controlplanes::{NestedControlPlane, names};
use allotment_core::controlplanes::joinable::ClusterNetwork;
use allotment_core::controlplanes::ownership::has_claimed_name;
use allotment_core::controlplanes::owning_cluster;
use allotment_core::nodes::templates::GENERATED_LABEL;
use allotment_framework::{is_not_found, with_timeout};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIGroup;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, Client, ResourceExt};

/// The fields of a Cluster that affect its control plane.
pub(super) struct Cluster {
    pub(super) name: String,
    pub(super) is_paused: bool,
    pub(super) endpoint_host: Option<String>,
    /// The `spec.clusterNetwork`, unless the platform wrote it.
    pub(super) network: Option<ClusterNetwork>,
}

/// Returns the Cluster that owns `ncp`.
///
/// Until the cluster name is fixed, a Cluster that only refers to `ncp` counts too. The Secrets would otherwise be
/// named before Cluster API has had time to set the owner reference. The same applies while the control plane
/// `needs_range` for its Pods.
pub(super) async fn find_cluster(
    client: &Client,
    ncp: &NestedControlPlane,
    needs_range: bool,
) -> Result<Option<Cluster>, kube::Error> {
    if owning_cluster(ncp).is_none() && has_claimed_name(ncp) && !needs_range {
        return Ok(None);
    }
    let cluster = match with_timeout(read(client, ncp)).await {
        Err(error) if is_not_found(&error) => None,
        result => result?,
    };
    Ok(cluster.map(|cluster| {
        let spec = &cluster.data["spec"];
        let host = spec["controlPlaneEndpoint"]["host"].as_str().filter(|host| !host.is_empty());
        let is_generated = cluster.labels().contains_key(GENERATED_LABEL);
        Cluster {
            name: cluster.name_any(),
            is_paused: spec["paused"] == true,
            endpoint_host: host.map(str::to_owned),
            network: ClusterNetwork::parse(&spec["clusterNetwork"]).filter(|_| !is_generated),
        }
    }))
}

async fn read(client: &Client, ncp: &NestedControlPlane) -> Result<Option<DynamicObject>, kube::Error> {
    let groups = client.list_api_groups().await?.groups;
    let group = groups.into_iter().find(|group| group.name == names::CLUSTER_API_GROUP);
    let Some(APIGroup { name, preferred_version: Some(preferred), .. }) = group else { return Ok(None) };
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(&name, &preferred.version, "Cluster"));
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), &ncp.namespace().unwrap_or_default(), &resource);
    if let Some(owner) = owning_cluster(ncp) {
        return api.get_opt(&owner.name).await;
    }
    Ok(api.list(&ListParams::default()).await?.into_iter().find(|cluster| {
        let reference = &cluster.data["spec"]["controlPlaneRef"];
        reference["kind"] == "NestedControlPlane" && reference["name"].as_str() == ncp.metadata.name.as_deref()
    }))
}
