//! ProviderConfig of the built-in provider `kind`, group `kind.cluster.openmcp.cloud`.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::FleetRelease;

/// Settings for the clusters that kind creates.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "kind.cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ProviderConfig",
    plural = "providerconfigs",
    singular = "providerconfig",
    category = "openmcp",
    root = "KindConfig",
    derive = "PartialEq",
    doc = "A ProviderConfig configures kind clusters. A ClusterProvider with the package builtin:kind publishes it as \
     a profile with the same name.",
    printcolumn(name = "Provider", type_ = "string", json_path = ".spec.providerRef"),
    printcolumn(name = "Workers", type_ = "integer", json_path = ".spec.workers"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct KindConfigSpec {
    /// Name of the ClusterProvider that uses this ProviderConfig.
    #[schemars(length(min = 1, max = 253))]
    pub provider_ref: String,
    /// Supported Kubernetes versions. Defaults to the versions of the node images of one kind release.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub versions: Vec<KindVersion>,
    /// Number of worker nodes. Without workers, Pods run on the control plane node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 16))]
    pub workers: Option<i32>,
    /// Maximum number of clusters. Defaults to 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 64))]
    pub max_clusters: Option<i32>,
    /// Traits in addition to `kubernetes.io/apis/compute` and `infrastructure/vendor/kind`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub traits: Vec<String>,
    /// The release that every Cluster gets before it becomes ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<FleetRelease>,
}

/// A Kubernetes version and the node image that runs it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KindVersion {
    /// Full version, such as `1.34.0`.
    #[schemars(length(min = 1, max = 64))]
    pub version: String,
    /// Node image. Defaults to `kindest/node:v<version>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,
    /// If true, the version is selected only for requests that specify it exactly.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deprecated: bool,
}
