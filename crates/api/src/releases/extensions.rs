//! The place for new fields of ClusterVersion, whose released Rust types cannot gain any.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ClusterVersion, ClusterVersionSpec, ClusterVersionStatus};
use crate::folding::folding;

/// The later fields of a ClusterVersion's spec.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ClusterVersionExtensions {}

/// The later fields of a ClusterVersion's status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ClusterVersionStatusExtensions {}

/// The complete spec of a ClusterVersion.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "config.openshift.io", version = "v1", kind = "ClusterVersion")]
#[kube(root = "ExtendedClusterVersion", status = "ExtendedClusterVersionStatus")]
#[kube(attr = "non_exhaustive", derive = "PartialEq", doc = "A ClusterVersion with all its fields.")]
#[non_exhaustive]
pub struct ExtendedClusterVersionSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: ClusterVersionSpec,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: ClusterVersionExtensions,
}

/// The complete status of a ClusterVersion.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ExtendedClusterVersionStatus {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: ClusterVersionStatus,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: ClusterVersionStatusExtensions,
}

folding! {
    ExtendedClusterVersion => ClusterVersion,
    spec: ExtendedClusterVersionSpec(ClusterVersionSpec, ClusterVersionExtensions),
    status: ExtendedClusterVersionStatus(ClusterVersionStatusExtensions),
}
