//! The fields that worker nodes add to released kinds, whose Rust types cannot gain fields.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::PoolTemplate;
use crate::controlplanes::NestedConfigSpec;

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
    /// The NodePool of each new cluster. It cannot be added or removed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_pool: Option<PoolTemplate>,
}
