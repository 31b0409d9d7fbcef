//! ProviderConfig of the built-in provider `local`, group `local.cluster.openmcp.cloud`.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::FleetRelease;

/// Settings of one profile of the local provider.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "local.cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ProviderConfig",
    plural = "providerconfigs",
    singular = "providerconfig",
    category = "openmcp",
    derive = "PartialEq",
    doc = "A ProviderConfig configures logical clusters. A ClusterProvider with the package builtin:local publishes it \
     as a profile with the same name.",
    printcolumn(name = "Provider", type_ = "string", json_path = ".spec.providerRef"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ProviderConfigSpec {
    /// Name of the ClusterProvider that uses this ProviderConfig.
    #[schemars(length(min = 1, max = 253))]
    pub provider_ref: String,
    /// The release that every Cluster gets before it becomes ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<FleetRelease>,
    /// If true, workloads report ready although nothing runs. The profile is then used only if a request or its
    /// Purposes ask for the trait `cluster.openmcp.cloud/simulated-rollouts` or list the profile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub simulate_rollouts: bool,
}
