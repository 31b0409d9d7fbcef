//! Purpose: the scheduling and access rules for a class of clusters.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ObjectRef, Offer};
use crate::catalog::Amount;
use crate::traits::TraitEntry;

/// Scheduling and access rules for Clusters with this Purpose.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "Purpose",
    plural = "purposes",
    singular = "purpose",
    category = "openmcp",
    status = "PurposeStatus",
    derive = "PartialEq",
    doc = "A Purpose defines a class of clusters that teams can request: whether they are shared, their traits, their \
     capacity and the maximum permissions on them.",
    printcolumn(name = "Dedicated", type_ = "boolean", json_path = ".spec.dedicated"),
    printcolumn(name = "Max-Tenants", type_ = "integer", json_path = ".spec.maxTenants"),
    printcolumn(name = "Max-Clusters", type_ = "integer", json_path = ".spec.maxClusters"),
    printcolumn(name = "Clusters", type_ = "integer", json_path = ".status.clusters"),
    printcolumn(name = "Spares", type_ = "integer", json_path = ".status.spares"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct PurposeSpec {
    /// Whether each request gets its own Cluster. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dedicated: Option<bool>,
    /// Required or preferred traits. Expressions are not allowed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub traits: Vec<TraitEntry>,
    /// Maximum number of tenants per shared Cluster. Defaults to 1,000, which is also the upper limit. Lowering it does
    /// not evict tenants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub max_tenants: Option<i32>,
    /// Maximum number of Clusters with this Purpose, including spare and terminating ones. If unset, there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_clusters: Option<i32>,
    /// Maximum number of objects in a dedicated `local` Cluster, or for each tenant of a shared one. Defaults to
    /// `--tenant-max-objects`. If a Cluster has several Purposes, the lowest value applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub tenant_max_objects: Option<i64>,
    /// Maximum total size of the objects in a dedicated `local` Cluster, or for each tenant of a shared one, such as
    /// `1Gi`. Defaults to `--tenant-max-bytes`. If a Cluster has several Purposes, the lowest value applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant_max_bytes: Option<Amount>,
    /// Selects the namespaces that can request this Purpose. If unset, all namespaces can, or with `snapshotRef` only
    /// the snapshot's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed_namespaces: Option<LabelSelector>,
    /// Preferred profiles in order, as `profile` or `provider/profile`. Unlisted profiles rank last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub profiles: Vec<String>,
    /// Tie-breaker between equally suitable Clusters or profiles. Defaults to `Balanced`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<Strategy>,
    /// Namespace of new Clusters. Defaults to the request's namespace for dedicated Clusters and to `allot-clusters`
    /// for shared Clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
    /// Whether idle Clusters are deleted. Defaults to `WhenIdle`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// How long an idle Cluster is kept, as a Go duration. Defaults to `5m`, and to a day for a virtual cluster
    /// that has a bound claim and did not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub idle_grace: Option<String>,
    /// Number of spare Clusters to keep ready. A matching request for only this Purpose gets one immediately. Spares
    /// count toward `maxClusters`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100))]
    pub warm: Option<i32>,
    /// Maximum permissions that an AccessRequest can receive on Clusters with this Purpose. If unset, this Purpose
    /// imposes no limit. A shared Cluster whose Purposes have no ceiling gets a default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub permission_ceiling: Option<Vec<CeilingRule>>,
    /// One-line summary of the intended use, for users who choose between Purposes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub description: Option<String>,
    /// The ClusterSnapshot whose objects each new cluster starts with. The namespace is required. The Purpose's author
    /// needs the verb `use` on the snapshot, and its requesters do not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_ref: Option<ObjectRef>,
    /// The `spec.lifetime` of a new request that sets none, as a Go duration. Defaults to `maxLifetime`. If a request
    /// has several Purposes, the lowest value applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub default_lifetime: Option<String>,
    /// Maximum `spec.lifetime` of a request, as a Go duration. If a request has several Purposes, the lowest value
    /// applies. Lowering it does not shorten the lifetime of existing requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub max_lifetime: Option<String>,
    /// Time without activity after which a virtual cluster sleeps, as a Go duration. It skips clusters with published
    /// routes or Services, or with active CronJobs. If a request has several Purposes, the lowest value applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub sleep_after_idle: Option<String>,
    /// The default of a request's `spec.sleep.onVisit`. If true, virtual clusters with published routes sleep too, and
    /// an HTTP request wakes them. If a request has several Purposes, one is enough.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wake_on_visit: bool,
    /// API groups that the tenants of a shared Cluster may own. An owner can request access to its CRDs and their
    /// objects beyond `permissionCeiling`. All Purposes of a Cluster must permit a group. If unset, tenants own none.
    #[serde(default, rename = "tenantAPIGroups", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub tenant_api_groups: Vec<TenantApiGroup>,
}

/// API groups that tenants may own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TenantApiGroup {
    /// A group, `*.DOMAIN` for all groups below a domain, or `*`. The groups of Kubernetes and the platform never match.
    #[schemars(length(min = 1, max = 253))]
    pub group: String,
    /// Whether the owner may reach the group's objects in all namespaces, and configure conversion webhooks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_namespaces: bool,
}

/// Observed state of the Purpose.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PurposeStatus {
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Time of the last status update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reconcile_time: Option<Time>,
    /// Number of Clusters that count toward `maxClusters`. May lag by a few seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clusters: Option<i64>,
    /// Number of available spare Clusters. May lag by a few seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spares: Option<i64>,
    /// Conditions: `SparesReady`, if `spec.warm` is greater than 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::conditions_schema")]
    pub conditions: Vec<Condition>,
    /// Types of cluster that tenants can get in every allowed namespace, starting with the preferred one.
    /// `allot get purposes` also shows those that are limited to some namespaces or users.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offers: Vec<Offer>,
}

/// Tie-breaker between equally suitable Clusters or profiles. `Balanced` (the default) prefers the fewest tenants, and
/// `Pack` prefers the most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum Strategy {
    /// Prefers the candidate with the fewest tenants.
    #[default]
    Balanced,
    /// Prefers the candidate with the most tenants.
    Pack,
}

/// Whether an idle Cluster is deleted after `idleGrace` (`WhenIdle`) or kept (`Retain`). A Purpose defaults to
/// `WhenIdle`. Only the platform can set it on a Cluster, and a Cluster without it is kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum DeletionPolicy {
    /// Deletes the Cluster after the idle grace period.
    #[default]
    WhenIdle,
    /// Keeps the Cluster.
    Retain,
}

/// An RBAC rule that limits the permissions of AccessRequests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CeilingRule {
    /// Allowed API groups. `*` matches all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub api_groups: Vec<String>,
    /// Allowed resources. `*` matches all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub resources: Vec<String>,
    /// Allowed object names. An empty list matches all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub resource_names: Vec<String>,
    /// Allowed non-resource URLs. Applies only to permissions without a namespace.
    #[serde(default, rename = "nonResourceURLs", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub non_resource_urls: Vec<String>,
    /// Allowed verbs. `*` matches all.
    #[schemars(length(min = 1, max = 256))]
    pub verbs: Vec<String>,
    /// Scope of the rule. Defaults to `Any`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<CeilingScope>,
    /// Limits the rule to AccessRequests created by a member of one of these groups. An empty list matches all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub requester_groups: Vec<String>,
}

/// Scope of the rule. `Any` (the default) applies everywhere. `PrefixedNamespaces` applies only in namespaces with the
/// tenant's prefix, or everywhere on a dedicated Cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum CeilingScope {
    /// Everywhere.
    #[default]
    Any,
    /// Only in namespaces that begin with the tenant's prefix; everywhere on a dedicated Cluster.
    PrefixedNamespaces,
}
