//! The fields that were added to released kinds, whose Rust types cannot gain fields (docs/adr/api-fields.md#folding).
//!
//! Read, write, compare and show the `Extended` types. Call `fold` only to enter a cache or to call a decision.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AccessRequest, AccessRequestSpec, AccessRequestStatus, ClusterRequest, ClusterRequestSpec, ClusterRequestStatus,
    GrantedCluster, NameRef, ObjectRef, Offer, Purpose, PurposeSpec, PurposeStatus,
};
use crate::folding::folding;

/// The later fields of a ClusterRequest's spec.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RequestExtensions {
    /// Number of local nodes. The request gets a dedicated Cluster of the provider `nested`, and a later change scales
    /// it. It needs the verb `use-local-nodes` on `nodepools`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<i32>,
    /// Directories of the platform's machine that the cluster's `hostPath` volumes can use. The cluster needs local
    /// nodes, or an owner's host. It needs the verb `use-local-nodes` on `nodepools`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub mounts: Vec<crate::nodes::Mount>,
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
    pub quota: Option<crate::tenancy::Quota>,
    /// When the Pods of a virtual cluster stop. Its API, objects and volumes stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sleep: Option<SleepSettings>,
    /// API groups to own on a shared Cluster, so that the tenant can install their CRDs. The Purposes must permit them.
    /// You can add groups later. An owned group stays with the tenant until the request is deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub api_groups: Vec<String>,
    /// The deleted ClusterRequest of this namespace whose logical or virtual cluster the request takes over, with its
    /// data. If `purposes` is empty, the request gets the Purposes, traits and version of the deleted one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undelete: Option<NameRef>,
    /// Moves a virtual cluster and its volumes to another host, once for each value. Removing it cancels a move whose
    /// volumes are still being copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub move_to: Option<MoveTarget>,
}

/// The move of one virtual cluster. Its Pods stop meanwhile, and its Services get new addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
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
#[non_exhaustive]
pub struct SleepSettings {
    /// If true, the cluster sleeps until this field is unset.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub requested: bool,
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

/// The later fields of a ClusterRequest's status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RequestStatusExtensions {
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

/// The complete spec of a ClusterRequest.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "cluster.openmcp.cloud", version = "v1alpha1", kind = "ClusterRequest", namespaced)]
#[kube(root = "ExtendedClusterRequest", status = "ExtendedClusterRequestStatus")]
#[kube(attr = "non_exhaustive", derive = "PartialEq", doc = "A ClusterRequest with all its fields.")]
#[non_exhaustive]
pub struct ExtendedClusterRequestSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: ClusterRequestSpec,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: RequestExtensions,
}

/// The complete status of a ClusterRequest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ExtendedClusterRequestStatus {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: ClusterRequestStatus,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: RequestStatusExtensions,
}

folding! {
    ExtendedClusterRequest => ClusterRequest,
    spec: ExtendedClusterRequestSpec(ClusterRequestSpec, RequestExtensions),
    status: ExtendedClusterRequestStatus(RequestStatusExtensions),
}

/// The later fields of a Purpose's spec.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PurposeExtensions {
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
#[non_exhaustive]
pub struct TenantApiGroup {
    /// A group, `*.DOMAIN` for all groups below a domain, or `*`. The groups of Kubernetes and the platform never match.
    #[schemars(length(min = 1, max = 253))]
    pub group: String,
    /// Whether the owner may reach the group's objects in all namespaces, and configure conversion webhooks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_namespaces: bool,
}

/// The later fields of a Purpose's status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct PurposeStatusExtensions {
    /// Types of cluster that tenants can get in every allowed namespace, starting with the preferred one.
    /// `allot get purposes` also shows those that are limited to some namespaces or users.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offers: Vec<Offer>,
}

/// The complete spec of a Purpose.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "cluster.openmcp.cloud", version = "v1alpha1", kind = "Purpose")]
#[kube(root = "ExtendedPurpose", status = "ExtendedPurposeStatus")]
#[kube(attr = "non_exhaustive", derive = "PartialEq", doc = "A Purpose with all its fields.")]
#[non_exhaustive]
pub struct ExtendedPurposeSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: PurposeSpec,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: PurposeExtensions,
}

/// The complete status of a Purpose.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ExtendedPurposeStatus {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: PurposeStatus,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: PurposeStatusExtensions,
}

folding! {
    ExtendedPurpose => Purpose,
    spec: ExtendedPurposeSpec(PurposeSpec, PurposeExtensions),
    status: ExtendedPurposeStatus(PurposeStatusExtensions),
}

/// The later fields of an AccessRequest's spec.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AccessExtensions {
    /// Roles in the target cluster to bind by name, so that their later changes apply. A role can gain any permission,
    /// so this needs a dedicated Cluster whose permission ceilings allow everything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub role_refs: Vec<super::AccessRoleRef>,
    /// The GitOps tool that reads the Secret. The Secret gets that tool's keys and labels in addition to the usual
    /// ones. It needs the type `Token`, and the permission to create Secrets in this namespace. It cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_format: Option<SecretFormat>,
    /// The person or group that gets the access, in a logical or virtual cluster. There is then no Secret: each
    /// person exchanges their login for a token with their own name. It cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<AccessSubject>,
}

/// A user or a group of the platform API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct AccessSubject {
    /// `User` or `Group`.
    pub kind: SubjectKind,
    /// The name, as `allot whoami` shows it.
    #[schemars(length(min = 1, max = 512))]
    pub name: String,
}

/// The kind of a subject: `User` or `Group`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum SubjectKind {
    /// One person.
    User,
    /// Everybody whose login has the group.
    Group,
}

impl SubjectKind {
    /// Returns the string used in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            SubjectKind::User => "User",
            SubjectKind::Group => "Group",
        }
    }
}

impl AccessSubject {
    /// Creates a subject.
    pub fn new(kind: SubjectKind, name: impl Into<String>) -> Self {
        AccessSubject { kind, name: name.into() }
    }

    /// Returns whether the subject is this user, or one of these groups.
    pub fn includes(&self, user: &str, groups: &[String]) -> bool {
        match self.kind {
            SubjectKind::User => self.name == user,
            SubjectKind::Group => groups.contains(&self.name),
        }
    }
}

impl std::fmt::Display for AccessSubject {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            formatter,
            "{} {}",
            self.kind.as_str().to_lowercase(),
            allotment_machinery::printable::sanitize(&self.name)
        )
    }
}

/// The GitOps tool that reads a Secret: `ArgoCD` or `Flux`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum SecretFormat {
    /// A cluster Secret of Argo CD.
    #[serde(rename = "ArgoCD")]
    ArgoCd,
    /// A kubeconfig Secret for the `spec.kubeConfig` of a Kustomization or a HelmRelease.
    Flux,
}

/// The complete spec of an AccessRequest.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "cluster.openmcp.cloud", version = "v1alpha1", kind = "AccessRequest", namespaced)]
#[kube(root = "ExtendedAccessRequest", status = "AccessRequestStatus")]
#[kube(attr = "non_exhaustive", derive = "PartialEq", doc = "An AccessRequest with all its fields.")]
#[non_exhaustive]
pub struct ExtendedAccessRequestSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: AccessRequestSpec,
    /// The later fields.
    #[serde(flatten)]
    pub extensions: AccessExtensions,
}

folding! {
    ExtendedAccessRequest => AccessRequest,
    spec: ExtendedAccessRequestSpec(AccessRequestSpec, AccessExtensions),
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::folding::{Extensions as _, STATUS_KEY};

    #[test]
    fn folded_object_keeps_the_later_fields() {
        let object = json!({
            "metadata": {"annotations": {STATUS_KEY: r#"{"expiresAt": "2030-01-01T00:00:00Z"}"#}},
            "spec": {"purposes": ["mcp"], "lifetime": "2h"},
        });
        let request = serde_json::from_value::<ExtendedClusterRequest>(object).unwrap().fold();
        assert_eq!(request.spec.purposes, ["mcp"]);
        assert_eq!(RequestExtensions::of(&request).lifetime.as_deref(), Some("2h"));
        assert_eq!(RequestStatusExtensions::of(&request).expires_at, None, "a submitted annotation does not count");
    }
}
