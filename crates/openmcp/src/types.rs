//! The kinds, names and fields that the provider uses. Objects stay dynamic, which keeps the binary small.

use allotment_api::names::API_VERSION;
use allotment_core::write::ObjectKey;
use allotment_pki::login::digest;
use k8s_openapi::api::rbac::v1::PolicyRule;
use kube::api::{ApiResource, DynamicObject};
use serde::Deserialize;
use serde_json::Value;

/// The user who writes the native requests. It has only the permissions that an operator gives it.
pub(crate) const TENANT: &str = "allotment:openmcp";
pub(crate) const FINALIZER: &str = "allotment.dev/openmcp";
/// Label on the native requests and the delivered Secrets: the provider's name.
pub(crate) const MANAGED_LABEL: &str = "allotment.dev/openmcp-provider";
/// Annotation on a native request: `KIND/NAMESPACE/NAME` of the OpenMCP object that it serves.
pub(crate) const SOURCE_ANNOTATION: &str = "allotment.dev/openmcp-source";
/// Annotation on a Cluster: `namespace/name` of its native request, once that is granted.
pub(crate) const REQUEST_ANNOTATION: &str = "allotment.dev/openmcp-request";
/// The start of the name of every native request.
pub(crate) const NAME_PREFIX: &str = "openmcp-";

pub(crate) const PROVIDER_LABEL: &str = "clusters.openmcp.cloud/provider";
pub(crate) const PROFILE_LABEL: &str = "clusters.openmcp.cloud/profile";
pub(crate) const VERSION_LABEL: &str = "clusters.openmcp.cloud/k8sversion";
pub(crate) const INFO_ANNOTATION: &str = "clusters.openmcp.cloud/providerinfo";
pub(crate) const OPERATION_ANNOTATION: &str = "openmcp.cloud/operation";

const OPENMCP_API_VERSION: &str = "clusters.openmcp.cloud/v1alpha1";
/// Maximum characters of an OpenMCP object's name in a native name. The longest native name is then a DNS label.
const MAX_READABLE_LENGTH: usize = 24;

/// A watched collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Profile,
    Cluster,
    Access,
    /// The Secret that the provider delivers for an [`Kind::Access`].
    Secret,
    Purpose,
    NativeRequest,
    NativeAccess,
    NativeSecret,
}

impl Kind {
    pub(crate) const ALL: [Kind; 8] = [
        Kind::Profile,
        Kind::Cluster,
        Kind::Access,
        Kind::Secret,
        Kind::Purpose,
        Kind::NativeRequest,
        Kind::NativeAccess,
        Kind::NativeSecret,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Profile => "ClusterProfile",
            Kind::Cluster => "Cluster",
            Kind::Access | Kind::NativeAccess => "AccessRequest",
            Kind::Secret | Kind::NativeSecret => "Secret",
            Kind::Purpose => "Purpose",
            Kind::NativeRequest => "ClusterRequest",
        }
    }

    pub(crate) fn api_version(self) -> &'static str {
        match self {
            Kind::Profile | Kind::Cluster | Kind::Access => OPENMCP_API_VERSION,
            Kind::Secret | Kind::NativeSecret => "v1",
            Kind::Purpose | Kind::NativeRequest | Kind::NativeAccess => API_VERSION,
        }
    }

    pub(crate) fn resource(self) -> ApiResource {
        let (group, version) = self.api_version().split_once('/').unwrap_or(("", self.api_version()));
        ApiResource {
            group: group.to_owned(),
            version: version.to_owned(),
            api_version: self.api_version().to_owned(),
            kind: self.name().to_owned(),
            plural: self.name().to_lowercase() + "s",
        }
    }
}

/// Returns the start of the names of an OpenMCP object's native requests. It omits the UID, so that a Cluster that is
/// restored from a backup finds its request.
pub(crate) fn native_name(kind: Kind, key: &ObjectKey) -> String {
    let readable = key.name.replace('.', "-");
    format!("{NAME_PREFIX}{readable:.MAX_READABLE_LENGTH$}-{:.16}", digest(&source(kind, key)))
}

/// Returns the value of [`SOURCE_ANNOTATION`].
pub(crate) fn source(kind: Kind, key: &ObjectKey) -> String {
    format!("{}/{key}", kind.name())
}

pub(crate) fn label<'a>(object: &'a DynamicObject, key: &str) -> Option<&'a str> {
    object.metadata.labels.as_ref()?.get(key).map(String::as_str)
}

pub(crate) fn annotation<'a>(object: &'a DynamicObject, key: &str) -> Option<&'a str> {
    object.metadata.annotations.as_ref()?.get(key).map(String::as_str)
}

pub(crate) fn is_terminating(object: &DynamicObject) -> bool {
    object.metadata.deletion_timestamp.is_some()
}

/// Returns the string at a JSON pointer, or an empty one.
pub(crate) fn text<'a>(object: &'a DynamicObject, pointer: &str) -> &'a str {
    object.data.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the items of an array, or none.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The `spec.token` of an AccessRequest.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct TokenConfig {
    pub(crate) permissions: Vec<Role>,
    pub(crate) role_refs: Vec<Reference>,
}

/// The `spec.oidc` of an AccessRequest.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct OidcConfig {
    pub(crate) name: String,
    pub(crate) issuer: String,
    #[serde(rename = "clientID")]
    pub(crate) client_id: String,
    pub(crate) username_claim: String,
    pub(crate) username_prefix: Option<String>,
    pub(crate) groups_claim: String,
    pub(crate) groups_prefix: Option<String>,
    pub(crate) extra_scopes: Vec<String>,
    pub(crate) roles: Vec<Role>,
    pub(crate) role_bindings: Vec<RoleBinding>,
}

/// A Role, or without a namespace a ClusterRole, that a request defines.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Role {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) disable_automatic_namespace_creation: bool,
    pub(crate) rules: Vec<PolicyRule>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RoleBinding {
    pub(crate) subjects: Vec<Reference>,
    pub(crate) role_refs: Vec<Reference>,
}

/// A reference to a role or a subject.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Reference {
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) namespace: String,
}
