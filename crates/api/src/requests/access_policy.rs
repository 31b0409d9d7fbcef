//! AccessPolicy: allows cross-namespace access to Clusters and ClusterRequests.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Permission;

/// The namespaces, targets and permissions that the policy allows.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "AccessPolicy",
    plural = "accesspolicies",
    singular = "accesspolicy",
    shortname = "apol",
    category = "openmcp",
    namespaced,
    derive = "PartialEq",
    doc = "An AccessPolicy allows AccessRequests from other namespaces to access Clusters or ClusterRequests in its \
     namespace, up to the listed permissions.",
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
pub struct AccessPolicySpec {
    /// Namespaces whose AccessRequests are allowed. A namespace must match at least one entry.
    #[serde(default)]
    #[schemars(length(max = 64))]
    pub from: Vec<PolicyPeer>,
    /// Maximum permissions that those AccessRequests can receive. An entry without a namespace applies cluster-wide.
    #[serde(default)]
    #[schemars(length(max = 64))]
    pub permissions: Vec<Permission>,
    /// Names of the Clusters or ClusterRequests that the policy applies to. If unset, it applies to all in its
    /// namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub names: Option<Vec<String>>,
}

/// A set of namespaces, selected by name or by labels.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyPeer {
    /// Name of a namespace. Mutually exclusive with `namespaceSelector`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
    /// Selects namespaces by label. Mutually exclusive with `namespace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace_selector: Option<LabelSelector>,
}
