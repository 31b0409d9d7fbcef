//! ProviderConfig of the built-in provider `nested`, group `nested.cluster.openmcp.cloud`.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::component_spec::patches_schema;
use super::{ComponentKind, Resources, RuntimeKind};
use crate::nodes::PoolTemplate;
use crate::requests::FleetRelease;

/// Settings for new control planes. Only changes to `release` affect existing ones.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "nested.cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ProviderConfig",
    plural = "providerconfigs",
    singular = "providerconfig",
    category = "openmcp",
    root = "NestedConfig",
    derive = "PartialEq",
    doc = "A ProviderConfig configures Clusters that each have a NestedControlPlane. A ClusterProvider with the \
     package builtin:nested publishes it as a profile with the same name.",
    printcolumn(name = "Provider", type_ = "string", json_path = ".spec.providerRef"),
    printcolumn(name = "Runtime", type_ = "string", json_path = ".spec.runtime"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct NestedConfigSpec {
    /// Name of the ClusterProvider that uses this ProviderConfig.
    #[schemars(length(min = 1, max = 253))]
    pub provider_ref: String,
    /// Runtime of the control planes. Defaults to `kubernetes` if that is the platform's default, and else to `process`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runtime: Option<RuntimeKind>,
    /// If true, the profile is used only if a request or its Purposes ask for the trait `infrastructure/vendor/nested`
    /// or list the profile. With local nodes, the trait is `allotment.dev/local-nodes`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub opt_in: bool,
    /// Maximum number of clusters. Defaults to 8 on the process runtime, and to no limit on the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_clusters: Option<i32>,
    /// Traits in addition to `infrastructure/vendor/nested` and those that describe the nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub traits: Vec<String>,
    /// Settings for the NestedEtcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<ComponentSettings>,
    /// Settings for the NestedAPIServer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apiserver: Option<ComponentSettings>,
    /// Settings for the NestedControllerManager.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controller_manager: Option<ComponentSettings>,
    /// The release that every Cluster gets before it becomes ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<FleetRelease>,
    /// The NodePool of each new cluster. It cannot be added or removed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_pool: Option<PoolTemplate>,
}

/// The fields that the provider copies to a new component's spec.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ComponentSettings {
    /// Number of replicas. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub replicas: Option<i32>,
    /// Compute resources of the main container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<Resources>,
    /// Strategic merge patches for the rendered objects. The provider sets their `metadata.name`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "patches_schema")]
    pub patches: Vec<serde_json::Value>,
}

impl NestedConfigSpec {
    /// Returns the settings for the component of this kind.
    pub fn component(&self, kind: ComponentKind) -> Option<&ComponentSettings> {
        match kind {
            ComponentKind::Etcd => self.etcd.as_ref(),
            ComponentKind::ApiServer => self.apiserver.as_ref(),
            ComponentKind::ControllerManager => self.controller_manager.as_ref(),
            ComponentKind::Scheduler => None,
        }
    }
}
