//! NamespacedCloudProfile: Gardener's kind of private profile.
//!
//! These types define the CRD. The platform decodes a spec as a [`PrivateCloudProfileSpec`] with `overrides_parent` set,
//! so that both kinds share one implementation.
//!
//! [`PrivateCloudProfileSpec`]: super::PrivateCloudProfileSpec

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::cloud_profile::any_value_schema;
use super::private_cloud_profile::rendered_profile_schema;
use super::{
    CloudProfileSpec, Conflict, ExpiredInUse, Kubernetes, Limits, MachineImage, MachineType, Other,
    PrivateCloudProfileStatus, Region, RemovedVersion, Shared, VolumeType, limits, list, schemas,
};

/// The parent CloudProfile, and the values that extend or replace its values.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "core.gardener.cloud",
    version = "v1beta1",
    kind = "NamespacedCloudProfile",
    plural = "namespacedcloudprofiles",
    singular = "namespacedcloudprofile",
    shortname = "nsprofile",
    shortname = "nscpfl",
    namespaced,
    status = "NamespacedCloudProfileStatus",
    derive = "PartialEq",
    doc = "A NamespacedCloudProfile extends or overrides a CloudProfile for the Shoots in its namespace, by Gardener's rules.",
    printcolumn(name = "Parent", type_ = "string", json_path = ".spec.parent.name"),
    printcolumn(name = "Rendered", type_ = "string", json_path = ".status.conditions[?(@.type==\"Rendered\")].status"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct NamespacedCloudProfileSpec {
    /// The CloudProfile to extend. Immutable.
    #[serde(default)]
    pub parent: NamespacedParent,
    /// Expiration dates that replace those of the parent's Kubernetes versions. Changes require the verb
    /// `modify-spec-kubernetes`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::kubernetes")]
    pub kubernetes: Option<Shared<Kubernetes>>,
    /// Additional machine images and versions, and expiration dates and update strategies that replace the parent's.
    /// Changes require the verb `modify-spec-machineimages`.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schemas::machine_images")]
    pub machine_images: Vec<Shared<MachineImage>>,
    /// Additional machine types. An entry replaces the parent's entry of the same name.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_MACHINE_TYPES))]
    pub machine_types: Vec<Shared<MachineType>>,
    /// Additional volume types. An entry replaces the parent's entry of the same name.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_VOLUME_TYPES))]
    pub volume_types: Vec<Shared<VolumeType>>,
    /// Additional regions and zones. Gardener has no such field, so it causes a warning.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_REGIONS))]
    pub regions: Vec<Shared<Region>>,
    /// Additional PEM-encoded CA certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_CA_BUNDLE_LENGTH))]
    pub ca_bundle: Option<Shared<String>>,
    /// Limits that replace the parent's. Raising a limit above the parent's requires the verb `raise-spec-limits`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// Provider-specific settings. They are stored but not merged, because only a provider extension knows their
    /// structure. Changes require the verb `modify-spec-providerconfig`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_value_schema")]
    pub provider_config: Option<Shared<Value>>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A reference to the parent CloudProfile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NamespacedParent {
    /// Must be `CloudProfile`, which is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub kind: Option<String>,
    /// Name of the CloudProfile.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
}

/// Observed state of the NamespacedCloudProfile.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NamespacedCloudProfileStatus {
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The spec of the parent CloudProfile, merged with this spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "rendered_profile_schema")]
    pub cloud_profile_spec: Option<CloudProfileSpec>,
    /// Values that cannot replace the parent's, such as unknown fields. The parent's values apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<Conflict>,
    /// Expired versions that were removed from the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<RemovedVersion>,
    /// Expired versions that remain in the spec until no Shoot uses them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expired_in_use: Vec<ExpiredInUse>,
    /// Conditions: `Rendered`, `ParentFound`, `InUse`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "crate::requests::conditions_schema")]
    pub conditions: Vec<Condition>,
}

impl From<PrivateCloudProfileStatus> for NamespacedCloudProfileStatus {
    fn from(status: PrivateCloudProfileStatus) -> Self {
        NamespacedCloudProfileStatus {
            observed_generation: status.observed_generation,
            cloud_profile_spec: status.cloud_profile.map(|profile| profile.spec),
            conflicts: status.conflicts,
            removed: status.removed,
            expired_in_use: status.expired_in_use,
            conditions: status.conditions,
        }
    }
}
