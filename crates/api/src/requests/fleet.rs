//! The release that a ProviderConfig gives its Clusters, and the part of a Cluster's status that reports it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The release of all Clusters of a ProviderConfig.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FleetRelease {
    /// An image reference, or the absolute path of a directory or OCI layout on the platform's host. Changing it starts
    /// a rollout.
    #[schemars(length(min = 1, max = 1024))]
    pub payload: String,
    /// Release profile of new Clusters. Running Clusters keep theirs. Defaults to the platform's `CLUSTER_PROFILE`
    /// variable, and else to `self-managed-high-availability`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub cluster_profile: Option<String>,
    /// Feature set, such as `TechPreviewNoUpgrade`. Defaults to `Default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub feature_set: Option<String>,
    /// Enabled capabilities. If unset, all are enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 63)))]
    pub capabilities: Option<Vec<String>>,
    /// Number of Clusters in each wave of a rollout. Defaults to 1. With 0, no further wave starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub max_unavailable: Option<i32>,
    /// Time after which applying the release to one Cluster counts as failed, as a Go duration. Defaults to `10m`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub timeout: Option<String>,
    /// If true, an update deletes the objects that the new payload no longer includes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prune: bool,
}

/// The release of one Cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReleaseStatus {
    /// Name of the ProviderConfig that the release comes from.
    pub provider_config: String,
    /// The version that was last applied completely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The version of the ProviderConfig's payload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desired_version: Option<String>,
    /// The release profile that is recorded in the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_profile: Option<String>,
}
