//! AccessRequest: a request for a kubeconfig with specific permissions.

use k8s_openapi::api::rbac::v1::PolicyRule;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::AccessSubject;
use super::ObjectRef;
use crate::reasons::Verdict;

/// The target cluster and the requested permissions.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "AccessRequest",
    plural = "accessrequests",
    singular = "accessrequest",
    shortname = "areq",
    category = "openmcp",
    namespaced,
    status = "AccessRequestStatus",
    derive = "PartialEq",
    doc = "An AccessRequest requests specific permissions on a Cluster. When it is granted, a Secret in its namespace \
     contains a kubeconfig.",
    printcolumn(name = "Request", type_ = "string", json_path = ".spec.requestRef.name"),
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.reason"),
    printcolumn(name = "Secret", type_ = "string", json_path = ".status.access.secretRef.name"),
    // A `date` column prints an age, which is `<invalid>` for a time in the future.
    printcolumn(name = "Not-After", type_ = "string", json_path = ".status.access.notAfter", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct AccessRequestSpec {
    /// The Cluster to access. Exactly one of `clusterRef` and `requestRef` must be set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<ObjectRef>,
    /// The ClusterRequest whose Cluster to access. Exactly one of `clusterRef` and `requestRef` must be set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_ref: Option<ObjectRef>,
    /// Requested permissions. The identity receives exactly these, and those of `roleRefs`.
    #[serde(default)]
    #[schemars(length(max = 64))]
    pub permissions: Vec<Permission>,
    /// Type of credential. Defaults to `Token`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<AccessType>,
    /// Lifetime of the access from the time it is granted, as a Go duration such as `8h`. If unset, access does not
    /// expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub ttl: Option<String>,
    /// The user who created the request. Admission sets this field and overwrites any submitted value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_by: Option<RequestedBy>,
    /// Roles in the target cluster to bind by name, so that their later changes apply. A role can gain any permission,
    /// so this needs a dedicated Cluster whose permission ceilings allow everything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub role_refs: Vec<AccessRoleRef>,
    /// The GitOps tool that reads the Secret. The Secret gets that tool's keys and labels in addition to the usual
    /// ones, and the labels of the AccessRequest. It needs the type `Token`, and the permission to create Secrets in
    /// this namespace. It cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_format: Option<SecretFormat>,
    /// The person or group that gets the access, in a logical or virtual cluster. There is then no Secret: each
    /// person exchanges their login for a token with their own name. It cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<AccessSubject>,
    /// Whether a write with this access wakes a virtual cluster that sleeps until a visit, and keeps it awake. Defaults
    /// to true if `secretFormat` is `ArgoCD`, because its syncs wait for healthy Pods, and otherwise to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wakes_on_write: Option<bool>,
}

impl AccessRequestSpec {
    /// Returns `wakesOnWrite` or its default.
    pub fn wakes_on_write(&self) -> bool {
        self.wakes_on_write.unwrap_or(self.secret_format == Some(SecretFormat::ArgoCd))
    }
}

/// The GitOps tool that reads a Secret: `ArgoCD` or `Flux`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SecretFormat {
    /// A cluster Secret of Argo CD.
    #[serde(rename = "ArgoCD")]
    ArgoCd,
    /// A kubeconfig Secret for the `spec.kubeConfig` of a Kustomization or a HelmRelease.
    Flux,
}

/// RBAC rules for one namespace or for the entire cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Permission {
    /// Namespace in which the rules apply, as a Role. If unset, they apply cluster-wide, as a ClusterRole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
    /// RBAC rules, in the format of a Role or ClusterRole.
    #[serde(default)]
    #[schemars(length(max = 64))]
    pub rules: Vec<PolicyRule>,
}

/// A role in the target cluster that an AccessRequest binds by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccessRoleRef {
    /// `Role` or `ClusterRole`.
    pub kind: RoleKind,
    /// Name of the role. It need not exist yet.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Namespace in which the role applies. A Role needs one. Without it, a ClusterRole applies cluster-wide.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

/// The kind of a role: `Role` or `ClusterRole`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RoleKind {
    /// A role of one namespace.
    Role,
    /// A cluster-scoped role.
    ClusterRole,
}

impl RoleKind {
    /// Returns the string used in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            RoleKind::Role => "Role",
            RoleKind::ClusterRole => "ClusterRole",
        }
    }
}

impl std::fmt::Display for AccessRoleRef {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} {:?}", self.kind.as_str(), self.name)
    }
}

/// Type of credential: a ServiceAccount token (`Token`, the default) or an OpenID Connect login (`OIDC`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum AccessType {
    /// A bearer token for a ServiceAccount in the target cluster. It is renewed before it expires.
    #[default]
    Token,
    /// A user of an OpenID Connect issuer that the target cluster trusts.
    #[serde(rename = "OIDC")]
    Oidc,
}

impl AccessType {
    /// Returns the string used in the API.
    pub const fn as_str(self) -> &'static str {
        match self {
            AccessType::Token => "Token",
            AccessType::Oidc => "OIDC",
        }
    }
}

/// The identity that created an AccessRequest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RequestedBy {
    /// Name of the user.
    #[serde(default)]
    #[schemars(length(max = 1024))]
    pub username: String,
    /// UID of the user, if the authenticator provides one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub uid: String,
    /// Groups that the user belongs to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1024))]
    pub groups: Vec<String>,
}

/// Observed state of the AccessRequest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessRequestStatus {
    /// The `metadata.generation` that this status is based on. Updated after the target cluster has accepted all
    /// changes.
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
    /// Conditions. `Ready` reports whether the access currently works.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::conditions_schema")]
    pub conditions: Vec<Condition>,
    /// Location and lifetime of the credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessInfo>,
}

/// The location and lifetime of credentials.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessInfo {
    /// The type of credential.
    #[serde(rename = "type")]
    pub type_: AccessType,
    /// The Secret in this namespace that contains the credentials.
    pub secret_ref: SecretRef,
    /// UID of the Cluster.
    #[serde(rename = "clusterUID")]
    pub cluster_uid: String,
    /// Time at which the current token or `spec.ttl` expires, whichever is earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Time>,
    /// Time after which the token is renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renew_after: Option<Time>,
}

/// A reference to a Secret in the same namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecretRef {
    /// Name of the Secret.
    pub name: String,
}
