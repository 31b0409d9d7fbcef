//! ClusterProvider: a provisioner of clusters and the profiles that it publishes.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AccessType, NameRef};

/// The package that implements the provider.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ClusterProvider",
    plural = "clusterproviders",
    singular = "clusterprovider",
    shortname = "cprov",
    category = "openmcp",
    status = "ClusterProviderStatus",
    derive = "PartialEq",
    doc = "A ClusterProvider creates and deletes clusters. It publishes profiles that describe their versions and traits.",
    printcolumn(name = "Package", type_ = "string", json_path = ".spec.package"),
    printcolumn(name = "Ready", type_ = "boolean", json_path = ".status.ready"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterProviderSpec {
    /// The provider to run: `builtin:<name>`, an OCI image, or the path of an executable in the provider directory.
    #[schemars(length(min = 1, max = 1024))]
    pub package: String,
    /// Image pull Secrets in the `allot-system` namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub package_pull_secret: Vec<NameRef>,
    /// Limits profiles to the requests of some namespaces. A namespace must match every entry that applies to a
    /// profile. Profiles without an entry serve all namespaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub restrictions: Vec<ProfileRestriction>,
}

/// The namespaces that can use some or all of a provider's profiles.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProfileRestriction {
    /// Names of profiles, or of ProviderConfigs to restrict all of their profiles. If empty, the entry applies to all
    /// profiles of the provider.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(length(min = 1, max = 253)))]
    pub profiles: Vec<String>,
    /// Selects the namespaces whose requests can get a new, spare or shared Cluster of these profiles.
    pub allowed_namespaces: LabelSelector,
}

impl ProfileRestriction {
    /// Returns whether the restriction applies to `profile`.
    pub fn applies_to(&self, profile: &Profile) -> bool {
        self.profiles.is_empty() || self.profiles.iter().any(|name| profile.is_named(name))
    }
}

impl Profile {
    /// Returns whether the profile or its ProviderConfig has this name.
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || self.provider_config_ref.as_ref().is_some_and(|config| config.name == name)
    }
}

/// Readiness and profiles of the provider.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterProviderStatus {
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Time of the last status update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_reconcile_time: Option<Time>,
    /// Whether the provider accepts new Clusters. Always present.
    #[serde(default)]
    pub ready: bool,
    /// Machine-readable reason for `ready`, such as `AllGood` or `HeartbeatMissed`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Human-readable explanation of `ready`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// Conditions, including `ProviderReady`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::conditions_schema")]
    pub conditions: Vec<Condition>,
    /// Types of cluster that the provider can create.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub profiles: Vec<Profile>,
}

/// A type of cluster that a provider can create, identified as `provider/profile`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Profile {
    /// Name of the profile, unique within the provider.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The ProviderConfig that defines the profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider_config_ref: Option<NameRef>,
    /// Supported Kubernetes versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512))]
    pub supported_versions: Vec<SupportedVersion>,
    /// Traits of the profile's clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub supported_traits: Vec<SupportedTrait>,
    /// Supported credential types. Defaults to `Token`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub access_types: Vec<AccessType>,
    /// The component that creates identities in the profile's clusters. Defaults to `Platform`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_by: Option<AccessBy>,
    /// Maximum number of Clusters, including terminating ones. Requests that need another Cluster stay pending. If
    /// unset, there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_clusters: Option<i32>,
    /// The issuer that the profile's clusters trust. Required for `OIDC` access if the platform creates the identities.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oidc: Option<OidcIssuer>,
    /// One of the supported traits. If set, a request gets a new or existing Cluster of this profile only if it or its
    /// Purposes ask for this trait or list the profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub opt_in_trait: Option<String>,
    /// How to make more versions available. It is shown to users whose version is not supported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub version_hint: Option<String>,
    /// The labels of each Seed that a Shoot of the profile can get in another garden. Only the provider `gardener` sets
    /// it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub seed_labels: Vec<BTreeMap<String, String>>,
}

/// An OpenID Connect issuer that clusters trust, with its username mapping.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcIssuer {
    /// Issuer URL. Must match `--oidc-issuer-url` of the target API server.
    #[schemars(length(min = 1, max = 1024))]
    pub issuer: String,
    /// Client ID. Must match `--oidc-client-id` of the target API server.
    #[serde(rename = "clientID")]
    #[schemars(length(min = 1, max = 253))]
    pub client_id: String,
    /// Prefix that the target API server adds to user names, or `-` for none. Without `--oidc-username-prefix`, the
    /// server adds the issuer URL and `#`, unless the claim is `email`. If unset, names are bound without a prefix.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 253))]
    pub username_prefix: String,
    /// Username prefix of this issuer on the platform's API server. Only users with the prefix are eligible, and it is
    /// stripped from their names. If unset, all users except `system:` users are eligible.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 253))]
    pub requester_prefix: String,
    /// Scopes that clients request in addition to `openid`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub extra_scopes: Vec<String>,
}

/// A Kubernetes version of a profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SupportedVersion {
    /// Full version, such as `1.30.2`.
    #[schemars(length(min = 1, max = 64))]
    pub version: String,
    /// If true, the version is selected only for requests that specify it exactly.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deprecated: bool,
}

/// A trait of a profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SupportedTrait {
    /// Name of the trait.
    #[serde(rename = "trait", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub trait_: Option<String>,
    /// Alias for `trait`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub name: Option<String>,
}

impl SupportedTrait {
    /// Returns the name of the trait from `trait` or its alias `name`.
    pub fn key(&self) -> Option<&str> {
        self.trait_.as_deref().or(self.name.as_deref())
    }
}

/// The component that creates identities for AccessRequests. Defaults to `Platform`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum AccessBy {
    /// The platform creates identities, using admin credentials from the provider.
    #[default]
    Platform,
    /// The provider creates identities. The platform only approves requests.
    Provider,
}
