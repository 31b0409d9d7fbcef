//! ClusterRequest: a request for a shared or dedicated cluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{KubernetesVersion, ObjectRef};
use crate::reasons::Verdict;
use crate::traits::TraitEntry;

/// Requirements for the cluster.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ClusterRequest",
    plural = "clusterrequests",
    singular = "clusterrequest",
    shortname = "creq",
    category = "openmcp",
    namespaced,
    status = "ClusterRequestStatus",
    derive = "PartialEq",
    doc = "A ClusterRequest requests a shared or dedicated cluster. A granted request has a ClusterRequestGrant with \
     the same name. A denied request lists the unmet requirements in its status.",
    printcolumn(name = "Purposes", type_ = "string", json_path = ".spec.purposes"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.reason"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Cluster", type_ = "string", json_path = ".status.clusterRef.name"),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.message", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Expires", type_ = "string", json_path = ".status.expiresAt")
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRequestSpec {
    /// The requested Kubernetes version. Raising it upgrades a dedicated cluster, by at most one minor version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<KubernetesVersion>,
    /// Whether the request needs its own Cluster. Defaults to true if any of its Purposes is dedicated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dedicated: Option<bool>,
    /// Names of Purposes, in order of precedence. Each name must be unique.
    #[schemars(length(min = 1, max = 16))]
    pub purposes: Vec<String>,
    /// Required or preferred traits, in addition to those of the Purposes. An entry can also be an expression: `or`,
    /// `and` or `xor` with a list of entries, or `not` with one entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub traits: Vec<TraitEntry>,
    /// Preferred prefix for the names of cluster-scoped objects on a shared Cluster. It consists of letters and digits,
    /// starts with a letter and ends with one hyphen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20))]
    pub prefix: Option<String>,
    /// Requests with a higher priority are scheduled first. A waiting request gains one point per minute. Defaults to
    /// 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<i32>,
}

/// Observed state of the ClusterRequest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRequestStatus {
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Time of the last status update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reconcile_time: Option<Time>,
    /// Granted, Denied or Pending.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<Verdict>,
    /// Machine-readable reason for the decision.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Human-readable explanation of the decision.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The Cluster that the request is bound to. The ClusterRequestGrant is authoritative.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<ObjectRef>,
    /// Conditions: `Ready` once granted, and others such as `PrefixHonored`, `VersionApplied` and `Sleeping` if
    /// applicable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::conditions_schema")]
    pub conditions: Vec<Condition>,
    /// Unmet requirements of each candidate profile or Cluster, closest match first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub findings: Vec<Finding>,
    /// Number of findings omitted from `findings`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub findings_omitted: Option<i64>,
}

impl ClusterRequestStatus {
    /// Returns whether the request is pending for a cause that waiting does not remove. A finding without a candidate
    /// states that cause.
    pub fn is_blocked(&self) -> bool {
        self.status == Some(Verdict::Pending) && self.findings.iter().any(|finding| finding.provider.is_empty())
    }
}

/// A requirement that a candidate does not meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// The ClusterProvider of the candidate.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub provider: String,
    /// The profile of the candidate.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub profile: String,
    /// `namespace/name` of the candidate, if it is a Cluster.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cluster: String,
    /// Machine-readable reason why the candidate was ruled out.
    pub reason: String,
    /// The trait (as spelled in the request), version or Purpose that the reason refers to.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
}
