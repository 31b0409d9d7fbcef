//! CloudProfile: the versions, images, machine types, volume types and regions of a cloud provider.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelectorRequirement};
use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    AdditionalRuntime, Amount, Capabilities, CapabilityDefinition, Date, LifecycleStage, Other, Shared, Tolerant,
    limits, list, schemas,
};

/// The versions and infrastructure that Shoots can use.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "core.gardener.cloud",
    version = "v1beta1",
    kind = "CloudProfile",
    plural = "cloudprofiles",
    singular = "cloudprofile",
    shortname = "cprofile",
    shortname = "cpfl",
    status = "CloudProfileStatus",
    derive = "PartialEq",
    doc = "A CloudProfile lists the Kubernetes versions, machine images, machine types, volume types and regions that \
     Shoots can use.",
    printcolumn(name = "Type", type_ = "string", json_path = ".spec.type"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct CloudProfileSpec {
    /// Type of the cloud provider, such as `aws`, `azure` or `gcp`.
    #[serde(rename = "type", default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub type_: String,
    /// Available Kubernetes versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::atomic_kubernetes")]
    pub kubernetes: Option<Shared<Kubernetes>>,
    /// Available machine images. Names must be unique.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schemas::atomic_machine_images")]
    pub machine_images: Vec<Shared<MachineImage>>,
    /// Available machine types. Names must be unique.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_MACHINE_TYPES))]
    pub machine_types: Vec<Shared<MachineType>>,
    /// Available volume types. Names must be unique.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_VOLUME_TYPES))]
    pub volume_types: Vec<Shared<VolumeType>>,
    /// Available regions. Names must be unique.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_REGIONS))]
    pub regions: Vec<Shared<Region>>,
    /// PEM-encoded CA certificates to install on every machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_CA_BUNDLE_LENGTH))]
    pub ca_bundle: Option<Shared<String>>,
    /// Selects the Seeds that can host control planes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed_selector: Option<Shared<SeedSelector>>,
    /// Provider-specific configuration, preserved unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_value_schema")]
    pub provider_config: Option<Shared<Value>>,
    /// Machine settings for bastion hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bastion: Option<Shared<Bastion>>,
    /// Limits that apply to each Shoot, such as its number of nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// The capabilities that machine types and images can declare, with all of their values. It must include
    /// `architecture`. A worker pool needs an image flavor that shares a value of each with its machine type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub machine_capabilities: Option<Tolerant<Vec<CapabilityDefinition>>>,
    /// Whether the platform updates the machine images of Shoots in their maintenance windows, which replaces their
    /// machines. It also applies to the Shoots of private profiles. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic_image_updates: Option<Tolerant<bool>>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// Returns a schema that accepts any value. Templates put a string where an object is expected.
pub(super) fn any_value_schema(_: &mut SchemaGenerator) -> Schema {
    schemars::json_schema!({ "x-kubernetes-preserve-unknown-fields": true })
}

/// Observed state of the CloudProfile. All users can read it, so it counts dependents instead of naming them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CloudProfileStatus {
    /// The `metadata.generation` that this status is based on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions: `InUse`, `ChildrenValid`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "crate::requests::conditions_schema")]
    pub conditions: Vec<Condition>,
}

/// Kubernetes versions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Kubernetes {
    /// List of versions. Each version must be unique.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_VERSIONS))]
    pub versions: Vec<Shared<KubernetesVersion>>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A Kubernetes version.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KubernetesVersion {
    /// Full version, such as `1.30.2`.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub version: String,
    /// Time (RFC 3339) from which Shoots cannot start using this version. If unset, the version does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiration_date: Option<Date>,
    /// Lifecycle stage: `unavailable`, `preview`, `supported`, `deprecated` or `expired`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub classification: Option<String>,
    /// Lifecycle stages in order, as an alternative to `expirationDate` and `classification`. Shoots cannot start using
    /// the version before the first stage, or in the stages `unavailable` and `expired`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub lifecycle: Option<Tolerant<Vec<LifecycleStage>>>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A machine image.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineImage {
    /// Name of the image.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Largest version change allowed when machines are updated: `patch`, `minor` or `major`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub update_strategy: Option<String>,
    /// Versions of the image. Each version must be unique.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_VERSIONS))]
    pub versions: Vec<Shared<ImageVersion>>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A version of a machine image.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImageVersion {
    /// Image version, such as `15.4`.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub version: String,
    /// Time (RFC 3339) from which Shoots cannot start using this version. If unset, the version does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiration_date: Option<Date>,
    /// Lifecycle stage: `unavailable`, `preview`, `supported`, `deprecated` or `expired`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub classification: Option<String>,
    /// Lifecycle stages in order, as an alternative to `expirationDate` and `classification`. Shoots cannot start using
    /// the version before the first stage, or in the stages `unavailable` and `expired`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub lifecycle: Option<Tolerant<Vec<LifecycleStage>>>,
    /// Supported container runtimes. Defaults to `containerd`.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub cri: Vec<ContainerRuntime>,
    /// Supported CPU architectures. Defaults to those of `capabilityFlavors` or `machineCapabilities`, or to `amd64`.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_ITEMS), inner(length(max = limits::MAX_NAME_LENGTH)))]
    pub architectures: Vec<String>,
    /// The variants of this version, each with the values that it supports per capability, such as
    /// `architecture: [arm64]`. An omitted capability has all values in `machineCapabilities`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub capability_flavors: Option<Tolerant<Vec<Capabilities>>>,
    /// Constraint on compatible kubelet versions, such as `< 1.26`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub kubelet_version_constraint: Option<String>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A container runtime that an image supports or a worker pool uses.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ContainerRuntime {
    /// Name of the runtime, such as `containerd`.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Additional runtimes, such as gVisor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub container_runtimes: Option<Tolerant<Vec<AdditionalRuntime>>>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A machine type.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineType {
    /// Name of the machine type.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Number of CPUs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::fraction")]
    pub cpu: Option<Amount>,
    /// Number of GPUs. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::fraction")]
    pub gpu: Option<Amount>,
    /// Amount of memory, such as `8Gi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Amount>,
    /// Whether new machines can use this type. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usable: Option<bool>,
    /// CPU architecture. Defaults to the one in `capabilities` or `machineCapabilities`, or to `amd64`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub architecture: Option<String>,
    /// The values that the machine type supports per capability, such as `architecture: [arm64]`. An omitted
    /// capability has all values in `machineCapabilities`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capabilities: Option<Tolerant<Capabilities>>,
    /// Root volume included with the machine type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<Storage>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// The root volume included with a machine type.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Class of the volume.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub class: String,
    /// Type of the volume.
    #[serde(rename = "type", default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub type_: String,
    /// Fixed size of the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<Amount>,
    /// Minimum size of the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_size: Option<Amount>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A volume type.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeType {
    /// Name of the volume type.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Class of the volume type.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub class: String,
    /// Whether new volumes can use this type. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usable: Option<bool>,
    /// Minimum size of a volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_size: Option<Amount>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A region.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Region {
    /// Name of the region.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Availability zones in the region. Names must be unique.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_ZONES))]
    pub zones: Vec<Zone>,
    /// Labels that describe the region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::labels")]
    pub labels: Option<BTreeMap<String, String>>,
    /// The access restrictions that Shoots in the region can require.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub access_restrictions: Option<Vec<AccessRestriction>>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// An availability zone.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Zone {
    /// Name of the zone.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Machine types that are not available in this zone.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_MACHINE_TYPES), inner(length(max = limits::MAX_NAME_LENGTH)))]
    pub unavailable_machine_types: Vec<String>,
    /// Volume types that are not available in this zone.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_VOLUME_TYPES), inner(length(max = limits::MAX_NAME_LENGTH)))]
    pub unavailable_volume_types: Vec<String>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// An access restriction of a region.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessRestriction {
    /// Name of the restriction.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A selector for Seeds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SeedSelector {
    /// Labels that a Seed must have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::labels")]
    pub match_labels: Option<BTreeMap<String, String>>,
    /// Label selector requirements that a Seed must meet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::requirements")]
    pub match_expressions: Option<Vec<LabelSelectorRequirement>>,
    /// Allowed provider types of a Seed, or `*` for all. In a profile, defaults to the type of the profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_ITEMS), inner(length(max = limits::MAX_NAME_LENGTH)))]
    pub provider_types: Option<Vec<String>>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// Machine settings for bastion hosts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Bastion {
    /// Machine image of bastion hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_image: Option<BastionImage>,
    /// Machine type of bastion hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_type: Option<Named>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// The machine image of bastion hosts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BastionImage {
    /// Name of the image.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Version of the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub version: Option<String>,
}

/// A reference to a profile entry.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Named {
    /// Name of the referenced entry.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
}

/// Limits that apply to each Shoot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Limits {
    /// Maximum number of nodes across all worker pools of a Shoot. Admission rejects a Shoot if the sum of its pools'
    /// `minimum` exceeds this limit, and warns if a pool's `maximum` does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_nodes_total: Option<i32>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}
