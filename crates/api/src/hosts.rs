//! ProviderConfig of the built-in provider `virtual`, group `virtual.cluster.openmcp.cloud`. Each describes one host.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Toleration;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::catalog::Amount;
use crate::crds::{crd, without_defaults};
use crate::requests::{KubeconfigRef, ObjectRef};

/// The API group of the provider's ProviderConfigs.
pub const GROUP: &str = "virtual.cluster.openmcp.cloud";
/// The provider's `ClusterProvider.spec.package`.
pub const PACKAGE: &str = "builtin:virtual";
/// The finalizer of the provider's Clusters.
pub const FINALIZER: &str = "virtual.cluster.openmcp.cloud/plane";
/// The start of a virtual cluster's ID. The ID never changes, so every replica knows without a lookup which tenants run
/// Pods.
pub const ID_PREFIX: &str = "v-";
/// Annotation on a virtual Cluster: the Ingresses and Services that its host publishes without their protection.
pub const UNPROTECTED: &str = "virtual.allotment.dev/unprotected";

/// The host, and what each virtual cluster can use there. Changes apply to existing clusters, but not to running Pods.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "virtual.cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ProviderConfig",
    plural = "providerconfigs",
    singular = "providerconfig",
    category = "openmcp",
    root = "HostConfig",
    status = "HostStatus",
    derive = "PartialEq",
    attr = "non_exhaustive",
    doc = "A ProviderConfig describes a host: a cluster that runs the Pods of virtual clusters. A ClusterProvider with \
     the package builtin:virtual publishes it as a profile with the same name.",
    printcolumn(name = "Provider", type_ = "string", json_path = ".spec.providerRef"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HostConfigSpec {
    /// Name of the ClusterProvider that uses this ProviderConfig.
    #[schemars(length(min = 1, max = 253))]
    pub provider_ref: String,
    /// The host cluster. Set exactly one field.
    pub host: HostSource,
    /// `IP:PORT` at which the host's Pods reach the platform, if the address is translated on the way. The platform
    /// listens on that port. By default, it chooses a port on its own address towards the host's nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub platform_address: Option<String>,
    /// Maximum number of clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_clusters: Option<i32>,
    /// Traits in addition to `kubernetes.io/apis/compute` and `infrastructure/vendor/virtual`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub traits: Vec<String>,
    /// The limits of each cluster, as in a ResourceQuota's `spec.hard`. Each entry replaces one default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub quota: BTreeMap<String, Amount>,
    /// The requests of containers that set none. Each entry replaces one default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub default_requests: BTreeMap<String, Amount>,
    /// The limits of containers that set none. Each entry replaces one default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub default_limits: BTreeMap<String, Amount>,
    /// The Pod Security level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_security: Option<PodSecurityLevel>,
    /// The labels of the nodes that run the Pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    /// The tolerations of every Pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub tolerations: Vec<Toleration>,
    /// The RuntimeClass of every Pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub runtime_class_name: Option<String>,
    /// The StorageClasses that claims can use. The first is the default, and `""` permits volumes without a class.
    /// Defaults to the host's default StorageClass.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 253)))]
    pub storage_classes: Vec<String>,
    /// The Ingresses that clusters can create. By default, they can create none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<IngressSettings>,
    /// CIDRs that Pods can reach, in addition to their own cluster, the platform and public addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 64)))]
    pub egress: Vec<String>,
    /// If true, all users get clusters even if the host does not enforce NetworkPolicies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unisolated: bool,
    /// The image of CoreDNS. Defaults to `registry.k8s.io/coredns/coredns:v1.13.1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub dns_image: Option<String>,
    /// The image of BusyBox, which checks the host and writes `/etc/hosts` for Pods with a subdomain. Defaults to
    /// `docker.io/library/busybox:1.37.0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub busybox_image: Option<String>,
}

/// The source of a host's address and credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HostSource {
    /// A Secret in the `allot-planes` namespace with a kubeconfig. `allot host add` creates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubeconfig_ref: Option<KubeconfigRef>,
    /// A Cluster of this platform. The platform installs its role there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<ObjectRef>,
    /// If true, the host is the cluster in whose Pods the platform runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_cluster: bool,
}

/// The Pod Security level that the host enforces. Defaults to `baseline`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum PodSecurityLevel {
    /// Prevents known privilege escalations.
    #[default]
    Baseline,
    /// Also requires containers to run as another user than root, without capabilities.
    Restricted,
}

/// The Ingresses that virtual clusters can create.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct IngressSettings {
    /// The permitted IngressClasses. The first is the default.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 253)))]
    pub classes: Vec<String>,
    /// Each cluster can use the host names at and below its own subdomain of this domain.
    #[schemars(length(min = 1, max = 180))]
    pub domain: String,
    /// The namespaces of the ingress controllers, whose Pods can reach the Pods of every cluster.
    #[schemars(length(min = 1, max = 64), inner(length(min = 1, max = 63)))]
    pub namespaces: Vec<String>,
}

/// The results of the host's checks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct HostStatus {
    /// The conditions `Ready`, `Connected`, `PlatformReachable`, `NetworkIsolated` and `Schedulable`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "crate::requests::conditions_schema")]
    pub conditions: Vec<Condition>,
    /// `IP:PORT` at which the host's Pods reach the platform.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform_address: Option<String>,
    /// The DNS servers of the host's nodes, which Pods can reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nameservers: Vec<String>,
    /// The host's Kubernetes version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// Returns the CRD of the provider.
pub fn crds() -> Vec<CustomResourceDefinition> {
    vec![without_defaults(crd::<HostConfig>())]
}
