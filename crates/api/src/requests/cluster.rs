//! Cluster: a Kubernetes cluster and the record of its tenants.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CeilingRule, ClusterReleaseStatus, DeletionPolicy, KubernetesVersion};

/// Desired state of the Cluster, including its tenants.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "Cluster",
    plural = "clusters",
    singular = "cluster",
    category = "openmcp",
    namespaced,
    status = "ClusterStatus",
    derive = "PartialEq",
    doc = "A Cluster is a Kubernetes cluster that a ClusterProvider provisions from one of its profiles.",
    printcolumn(name = "Purposes", type_ = "string", json_path = ".spec.purposes"),
    printcolumn(name = "Provider", type_ = "string", json_path = ".spec.clusterProviderRef.name"),
    printcolumn(name = "Profile", type_ = "string", json_path = ".spec.clusterProviderRef.profile"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.kubernetes.version"),
    printcolumn(name = "Dedicated", type_ = "boolean", json_path = ".spec.dedicated", priority = 1),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterSpec {
    /// The provider and profile that provision the Cluster.
    pub cluster_provider_ref: ClusterProviderRef,
    /// Reference to provider-specific settings for this Cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_config_ref: Option<ClusterConfigRef>,
    /// The Kubernetes version to run.
    #[serde(default)]
    pub kubernetes: KubernetesVersion,
    /// Names of the Purposes that the Cluster serves, in the order of the request that created it. Purposes are never
    /// added later.
    #[serde(default)]
    #[schemars(length(max = 16))]
    pub purposes: Vec<String>,
    /// Whether the Cluster serves a single tenant. A manually created Cluster accepts no requests while this is unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dedicated: Option<bool>,
    /// ClusterRequests placed on the Cluster. Grants are derived from this list. Only the platform can set it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    pub tenants: Vec<Tenant>,
    /// Whether the Cluster is deleted when idle. Only the platform can set it. It is unset on manually created
    /// Clusters, which are never deleted for being idle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// How long the Cluster is kept while idle, as a Go duration. Only the platform can set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub idle_grace: Option<String>,
    /// Permission ceilings, one for each Purpose that defines one. Only the platform can set them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub ceilings: Vec<ClusterCeiling>,
}

/// A reference to a provider profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct ClusterProviderRef {
    /// Name of the ClusterProvider.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Name of a profile that the provider publishes.
    #[schemars(length(min = 1, max = 253))]
    pub profile: String,
}

/// A reference to an object with provider-specific settings in the Cluster's namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterConfigRef {
    /// API group of the object.
    #[schemars(length(max = 253))]
    pub api_group: String,
    /// Kind of the object.
    #[schemars(length(max = 63))]
    pub kind: String,
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// A ClusterRequest that is or was placed on a Cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Tenant {
    /// UID of the ClusterRequest.
    #[serde(rename = "requestUID")]
    #[schemars(length(min = 1, max = 64))]
    pub request_uid: String,
    /// Namespace of the ClusterRequest.
    #[schemars(length(min = 1, max = 63))]
    pub namespace: String,
    /// Name of the ClusterRequest.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The tenant's prefix for the names of cluster-scoped objects. Empty on a dedicated Cluster.
    #[serde(default)]
    #[schemars(length(max = 20))]
    pub prefix: String,
    /// Whether the tenant has released its capacity. The entry remains while objects with its prefix may exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub released: bool,
    /// True until the platform has verified that only the tenant's objects have the prefix. The tenant receives no
    /// access until then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unseen: bool,
}

/// The last observed permission ceiling of a Purpose.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterCeiling {
    /// Name of the Purpose.
    #[schemars(length(min = 1, max = 253))]
    pub purpose: String,
    /// Maximum permissions that an AccessRequest can receive.
    #[serde(default)]
    #[schemars(length(max = 64))]
    pub rules: Vec<CeilingRule>,
}

/// Observed state of the Cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Time of the last status update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reconcile_time: Option<Time>,
    /// Informational summary of the Cluster's state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<ClusterPhase>,
    /// Conditions: `ClusterHealthy` (set by the provider), `Provisioned`, `Withdrawn`, `DeletionBlocked`, `Ready`,
    /// `ReleaseApplied`, `ProfileMismatch`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::conditions_schema")]
    pub conditions: Vec<Condition>,
    /// The Kubernetes version that the Cluster currently runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<KubernetesVersion>,
    /// The release, if the Cluster's ProviderConfig has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<ClusterReleaseStatus>,
    /// Revoked identities that could not be deleted because the cluster was unreachable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    pub leftovers: Vec<Leftover>,
    /// Provider-specific state. The provider must be able to rebuild it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::any_object_schema")]
    pub provider_status: Option<serde_json::Map<String, serde_json::Value>>,
}

/// Informational summary of the Cluster's state. Use the conditions for automation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum ClusterPhase {
    /// The Cluster is being created or updated.
    Progressing,
    /// The Cluster is usable.
    Succeeded,
    /// The Cluster needs manual intervention.
    Failed,
    /// The Cluster is being deleted.
    Deleting,
}

/// An identity that outlived its AccessRequest because its Cluster could not be reached.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Leftover {
    /// `namespace/name` of the AccessRequest.
    #[schemars(length(max = 320))]
    pub access_request: String,
    /// UID of the AccessRequest.
    #[schemars(length(max = 64))]
    pub uid: String,
    /// Expiration time of the identity's last token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Time>,
}
