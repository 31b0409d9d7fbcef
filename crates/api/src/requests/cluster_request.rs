//! ClusterRequest: a request for a shared or dedicated cluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{GrantedCluster, KubernetesVersion, NameRef, ObjectRef};
use crate::nodes::Mount;
use crate::reasons::Verdict;
use crate::tenancy::Quota;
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
    /// Number of local nodes. The request gets a dedicated Cluster of the provider `nested`, and a later change scales
    /// it. It needs the verb `use-local-nodes` on `nodepools`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<i32>,
    /// Directories of the platform's machine that the cluster's `hostPath` volumes can use. The cluster needs local
    /// nodes, or an owner's host. It needs the verb `use-local-nodes` on `nodepools`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub mounts: Vec<Mount>,
    /// The ClusterSnapshot whose objects the cluster starts with. The cluster is dedicated, and has the kind and
    /// version of the source. It needs the verb `use` on the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_ref: Option<ObjectRef>,
    /// Time from the request's creation until the platform deletes it and its access, as a Go duration such as `2h`.
    /// Raise it to postpone the deletion. If neither the request nor a Purpose sets one, the request does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub lifetime: Option<String>,
    /// Limits for a virtual cluster, which replace those of its host. A change requires the verb `modify-spec-quota`.
    /// The quota of the namespace's Project still applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
    /// When the Pods of a virtual cluster stop. Its API, objects and volumes stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sleep: Option<SleepSettings>,
    /// API groups to own on a shared Cluster, so that the tenant can install their CRDs. The Purposes must permit them.
    /// You can add groups later. An owned group stays with the tenant until the request is deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub api_groups: Vec<String>,
    /// The deleted ClusterRequest of this namespace whose logical or virtual cluster the request takes over, with its
    /// data. If several had the name, the newest counts, and the name of its Cluster selects another. If `purposes` is
    /// empty, the request gets the settings and the labels of the deleted one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undelete: Option<NameRef>,
    /// Moves a virtual cluster and its volumes to another host, once for each value. Removing it cancels a move whose
    /// volumes are still being copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub move_to: Option<MoveTarget>,
}

impl ClusterRequestSpec {
    /// The JSON names of the fields that [`Self::selection`] keeps.
    pub(super) const SELECTION_FIELDS: [&str; 6] =
        ["kubernetes", "dedicated", "purposes", "traits", "prefix", "priority"];

    /// Returns a spec with only the fields that select among profiles and shared Clusters.
    ///
    /// A Grant, the record of a deleted request and a signature store these fields, so the set cannot change.
    pub fn selection(&self) -> Self {
        ClusterRequestSpec::default().with_selection(self)
    }

    /// Returns this spec with the [selection](Self::selection) of another.
    pub fn with_selection(self, other: &Self) -> Self {
        ClusterRequestSpec {
            kubernetes: other.kubernetes.clone(),
            dedicated: other.dedicated,
            purposes: other.purposes.clone(),
            traits: other.traits.clone(),
            prefix: other.prefix.clone(),
            priority: other.priority,
            ..self
        }
    }
}

/// The move of one virtual cluster. Its Pods stop meanwhile, and its Services get new addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MoveTarget {
    /// The host that takes the cluster. It must be one on which the request could get a new cluster.
    #[schemars(length(min = 1, max = 63))]
    pub host: String,
    /// If true, the Pods stop even while a Job runs, whose Pods then fail.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupt_jobs: bool,
    /// A change of this time repeats a move that has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_at: Option<Time>,
}

/// The sleep of a virtual cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SleepSettings {
    /// If true, the cluster sleeps until this field is unset.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requested: bool,
    /// If true, a requested sleep starts even while a Job runs, whose Pods then fail.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupt_jobs: bool,
    /// Time without activity after which the cluster sleeps, as a Go duration such as `30m`, or `never`. It replaces
    /// the Purposes' `sleepAfterIdle`, and also applies to a cluster with published routes or CronJobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub after_idle: Option<String>,
    /// A change of this time counts as activity, so it ends an idle sleep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub woken_at: Option<Time>,
    /// If true, an HTTP request to a published host name wakes the cluster and keeps it awake, and most writes do not.
    /// The idle time defaults to the Purposes' `sleepAfterIdle`, or else to 30 minutes. It replaces their `wakeOnVisit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_visit: Option<bool>,
    /// If true, a new cluster starts in an idle sleep, so it runs no Pod before its first activity. You can set it only
    /// when you create the request.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub start_asleep: bool,
}

impl SleepSettings {
    /// The value of `afterIdle` that turns idle sleep off.
    pub const NEVER: &str = "never";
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
    /// Age of the request without downtime, as last recorded. A restarted platform counts on from this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counted_age: Option<String>,
    /// Time at which `spec.lifetime` ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// Version and traits of the granted Cluster, which the requester may not be able to read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub granted: Option<GrantedCluster>,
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
