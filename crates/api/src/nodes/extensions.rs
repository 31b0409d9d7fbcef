//! The fields that worker nodes add to released kinds, whose Rust types cannot gain fields.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::PoolTemplate;
use crate::controlplanes::NestedConfigSpec;
use crate::requests::ClusterRequestSpec;

/// The complete spec of a ClusterRequest.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "cluster.openmcp.cloud", version = "v1alpha1", kind = "ClusterRequest", namespaced)]
#[kube(root = "ExtendedClusterRequest", attr = "non_exhaustive", doc = "A ClusterRequest with its complete spec.")]
#[non_exhaustive]
pub struct ExtendedClusterRequestSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: ClusterRequestSpec,
    /// Number of local nodes. The request gets a dedicated Cluster of the provider `nested`, and a later change scales
    /// it. It needs the verb `use-local-nodes` on `nodepools`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<i32>,
}

/// The complete spec of a ProviderConfig of the provider `nested`.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "nested.cluster.openmcp.cloud", version = "v1alpha1", kind = "ProviderConfig")]
#[kube(root = "ExtendedNestedConfig", attr = "non_exhaustive", doc = "A ProviderConfig with its complete spec.")]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ExtendedNestedConfigSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: NestedConfigSpec,
    /// The NodePool of each new cluster, with local or manual nodes. It cannot be added or removed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_pool: Option<PoolTemplate>,
}
