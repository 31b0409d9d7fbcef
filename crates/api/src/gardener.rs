//! ProviderConfig and ClusterConfig of the built-in provider `gardener`, group `gardener.cluster.openmcp.cloud`.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

use std::collections::BTreeMap;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::crds::{crd, without_defaults};
use crate::requests::{FleetRelease, KubeconfigRefType};

/// The API group of both kinds.
pub const GROUP: &str = "gardener.cluster.openmcp.cloud";
/// The `spec.package` of the ClusterProvider.
pub const PACKAGE: &str = "builtin:gardener";

/// Settings for new Shoots. Only changes to `release` affect existing ones.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "gardener.cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ProviderConfig",
    plural = "providerconfigs",
    singular = "providerconfig",
    category = "openmcp",
    root = "GardenerConfig",
    derive = "PartialEq",
    doc = "A ProviderConfig configures Clusters that each have a Shoot. A ClusterProvider with the package \
     builtin:gardener publishes it as the profiles NAME and NAME-workerless.",
    printcolumn(name = "Provider", type_ = "string", json_path = ".spec.providerRef"),
    printcolumn(name = "Shoots In", type_ = "string", json_path = ".spec.shootTemplate.metadata.namespace"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct GardenerConfigSpec {
    /// Name of the ClusterProvider that uses this ProviderConfig.
    #[schemars(length(min = 1, max = 253))]
    pub provider_ref: String,
    /// The kubeconfig of the garden, which is the API server that stores the Shoots. Defaults to the platform's own API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub garden_kubeconfig_ref: Option<GardenKubeconfigRef>,
    /// The Shoot to create for each Cluster. The provider sets its name and Kubernetes version.
    pub shoot_template: ShootTemplate,
    /// If true, the profiles are used only if a request or its Purposes ask for the trait
    /// `infrastructure/vendor/<provider type>` or list the profile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub opt_in: bool,
    /// Maximum number of clusters per profile. Unlimited if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_clusters: Option<i32>,
    /// Traits in addition to the vendor, and to compute or workerless.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub traits: Vec<String>,
    /// The release that every Cluster gets before it becomes ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<FleetRelease>,
}

/// A reference to a kubeconfig in a Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GardenKubeconfigRef {
    /// Must be `Secret` if set.
    #[serde(rename = "type", default, skip_serializing_if = "Option::is_none")]
    pub type_: Option<KubeconfigRefType>,
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Namespace of the Secret. Defaults to `allot-system`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub namespace: Option<String>,
    /// Key in the Secret's data. Defaults to `kubeconfig`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub key: Option<String>,
}

/// A Shoot whose strings can contain `${CLUSTER_NAME}`, `${CLUSTER_NAMESPACE}`, `${SHOOT_NAME}` and
/// `${KUBERNETES_VERSION}`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ShootTemplate {
    /// The metadata of the Shoot.
    pub metadata: ShootTemplateMetadata,
    /// The spec of the Shoot. It must name a cloud profile and a provider type.
    #[schemars(schema_with = "any_object")]
    pub spec: Map<String, Value>,
}

/// The metadata of new Shoots.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ShootTemplateMetadata {
    /// The project's namespace in the garden.
    #[schemars(length(max = 63), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub namespace: String,
    /// Labels of the Shoot.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the Shoot.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

/// Changes to the Shoot of one Cluster.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "gardener.cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ClusterConfig",
    plural = "clusterconfigs",
    singular = "clusterconfig",
    category = "openmcp",
    namespaced,
    derive = "PartialEq",
    doc = "A ClusterConfig changes the Shoots of the Clusters that name it in spec.clusterConfigRef."
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterConfigSpec {
    /// A JSON merge patch for the labels, annotations and spec of the ProviderConfig's `shootTemplate`.
    #[schemars(schema_with = "any_object")]
    pub shoot_template: Map<String, Value>,
}

/// Returns the CRDs of the provider.
pub fn crds() -> Vec<CustomResourceDefinition> {
    vec![without_defaults(crd::<GardenerConfig>()), without_defaults(crd::<ClusterConfig>())]
}

fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}
