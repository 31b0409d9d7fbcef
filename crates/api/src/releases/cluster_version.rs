//! ClusterVersion: the release of one cluster. Its fields are a subset of OpenShift's, plus `status.clusterProfile`.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::crds::{crd, without_defaults};
use crate::requests::conditions_schema;

/// The desired release and the parts of it that the cluster gets.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "config.openshift.io",
    version = "v1",
    kind = "ClusterVersion",
    status = "ClusterVersionStatus",
    derive = "PartialEq",
    doc = "The ClusterVersion named `version` configures the updater and reports the cluster's release.",
    printcolumn(name = "Version", type_ = "string", json_path = ".status.history[?(@.state==\"Completed\")].version"),
    printcolumn(name = "Profile", type_ = "string", json_path = ".status.clusterProfile"),
    printcolumn(
        name = "Available",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Available\")].status"
    ),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Progressing\")].message"
    )
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterVersionSpec {
    /// A UUID that identifies the cluster.
    #[serde(default, rename = "clusterID")]
    pub cluster_id: String,
    /// The release that `allot release run` updates the cluster to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desired_update: Option<ReleaseRef>,
    /// Objects of the release that the updater must leave alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<ComponentOverride>,
    /// The enabled optional components. It takes precedence over `--capabilities`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capabilities: Option<CapabilitiesSpec>,
}

/// A release and the location of its payload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReleaseRef {
    /// The version in the payload's metadata.
    #[serde(default)]
    pub version: String,
    /// The location of the payload, as for `--payload`.
    #[serde(default)]
    pub image: String,
}

/// An exception for one object of the release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ComponentOverride {
    /// API group of the object. Empty for the core group.
    #[serde(default)]
    pub group: String,
    /// Kind of the object.
    pub kind: String,
    /// Namespace of the object. Empty if it is cluster-scoped.
    #[serde(default)]
    pub namespace: String,
    /// Name of the object.
    pub name: String,
    /// If true, the updater neither writes nor prunes the object.
    #[serde(default)]
    pub unmanaged: bool,
}

/// A set of capabilities.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CapabilitiesSpec {
    /// `None`, an OpenShift set such as `v4.14`, or `vCurrent`. The default is `vCurrent`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline_capability_set: Option<String>,
    /// Capabilities to enable in addition to the baseline.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub additional_enabled_capabilities: Vec<String>,
}

/// The observed state of the cluster's release.
// OpenShift's CRD requires the fields that are serialized even when they are empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterVersionStatus {
    /// The cluster profile. It is set once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_profile: Option<String>,
    /// The release that was last accepted.
    pub desired: ReleaseRef,
    /// The accepted releases, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<UpdateHistory>,
    /// The generation that this status describes.
    pub observed_generation: i64,
    /// A hash of the selected manifests.
    pub version_hash: String,
    /// The capabilities of the release.
    pub capabilities: CapabilitiesStatus,
    /// `Available`, `Progressing`, `Failing`, `ReleaseAccepted`, `Upgradeable` and `ProfileMismatch`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "conditions_schema")]
    pub conditions: Vec<Condition>,
    /// Not set by the updater, which contacts no update service.
    pub available_updates: Option<Vec<ReleaseRef>>,
}

/// The capabilities of a release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CapabilitiesStatus {
    /// The known capabilities that are enabled.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub enabled_capabilities: Vec<String>,
    /// The capabilities that the payload's manifests name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub known_capabilities: Vec<String>,
}

/// One installation or update.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateHistory {
    /// `Completed` if the whole release was applied, and otherwise `Partial`.
    pub state: UpdateState,
    /// The version of the release.
    #[serde(default)]
    pub version: String,
    /// The location of the payload.
    #[serde(default)]
    pub image: String,
    /// When the release was accepted.
    pub started_time: Time,
    /// When the release was completed or superseded.
    pub completion_time: Option<Time>,
    /// Whether the payload's signature was verified. The updater verifies only digests, and reports false.
    #[serde(default)]
    pub verified: bool,
}

/// The state of a history entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UpdateState {
    /// The whole release was applied.
    Completed,
    /// The release is being applied, or was superseded before it was complete.
    Partial,
}

/// Returns the ClusterVersion CRD. It is not among [`crate::crds()`], which would overwrite the CRD of OpenShift.
pub fn cluster_version_crd() -> CustomResourceDefinition {
    without_defaults(crd::<ClusterVersion>())
}
