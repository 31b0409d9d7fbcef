//! Shoot: the fields that refer to a profile or decide the placement. All other fields are preserved unchanged.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AccessRestriction, Amount, ContainerRuntime, Other, SeedSelector, lenient, limits, list};
use crate::placement::{ShootControlPlane, ShootStatus, Toleration};

/// Desired state of the Shoot.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "core.gardener.cloud",
    version = "v1beta1",
    kind = "Shoot",
    plural = "shoots",
    singular = "shoot",
    namespaced,
    status = "ShootStatus",
    selectable = ".spec.seedName",
    selectable = ".status.seedName",
    derive = "PartialEq",
    doc = "A Shoot describes a cluster that uses the versions and infrastructure of a CloudProfile or a private profile.",
    printcolumn(name = "CloudProfile", type_ = "string", json_path = ".spec.cloudProfile.name"),
    printcolumn(name = "Region", type_ = "string", json_path = ".spec.region"),
    printcolumn(name = "Seed", type_ = "string", json_path = ".spec.seedName"),
    printcolumn(name = "State", type_ = "string", json_path = ".status.lastOperation.state"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ShootSpec {
    /// Reference to the profile that the Shoot uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cloud_profile: Option<CloudProfileReference>,
    /// Name of the CloudProfile that the Shoot uses. Older alternative to `cloudProfile`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub cloud_profile_name: Option<String>,
    /// Name of a region in the profile. Required and immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub region: Option<String>,
    /// Kubernetes settings of the control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<ShootKubernetes>,
    /// Cloud provider and worker pools.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<ShootProvider>,
    // Earlier releases stored the following fields without a schema, so a malformed value counts as unset.
    /// `evaluation`, `testing`, `development` or `production`. With `testing`, the control plane may run in any region.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub purpose: Option<String>,
    /// The Seed that hosts the control plane. The scheduler sets it if it is empty. Only a migration changes it.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub seed_name: Option<String>,
    /// Limits the Seeds that can host the control plane.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Option::is_none")]
    pub seed_selector: Option<SeedSelector>,
    /// The Seed taints that the Shoot tolerates. The project's whitelist or the global one must allow them.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub tolerations: Vec<Toleration>,
    /// The access restrictions that the region and the Seed must support.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_ITEMS))]
    pub access_restrictions: Vec<AccessRestriction>,
    /// Settings of the control plane.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Option::is_none")]
    pub control_plane: Option<ShootControlPlane>,
    /// The scheduler that places the Shoot. Defaults to `default-scheduler`, the built-in one. Immutable.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub scheduler_name: Option<String>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A reference to a CloudProfile or a private profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CloudProfileReference {
    /// `CloudProfile` (the default), `PrivateCloudProfile` or `NamespacedCloudProfile`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub kind: Option<String>,
    /// Name of the profile.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
}

/// Kubernetes settings of a Shoot or a worker pool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShootKubernetes {
    /// A Kubernetes version from the profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub version: Option<String>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// The cloud provider and worker pools of a Shoot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShootProvider {
    /// Type of the cloud provider. Must match the type of the profile.
    #[serde(rename = "type", default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub type_: String,
    /// Worker pools. Names must be unique.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_WORKERS))]
    pub workers: Vec<Worker>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A worker pool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Worker {
    /// Name of the pool.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Machine settings of the pool.
    #[serde(default)]
    pub machine: Machine,
    /// Root volume of each machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<Volume>,
    /// Additional volumes of each machine.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_ZONES))]
    pub data_volumes: Vec<Volume>,
    /// Availability zones of the pool.
    #[serde(default, deserialize_with = "list", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = limits::MAX_ZONES), inner(length(max = limits::MAX_NAME_LENGTH)))]
    pub zones: Vec<String>,
    /// Kubernetes settings of the kubelets. The version defaults to the Shoot's version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<ShootKubernetes>,
    // Earlier releases stored the following fields without a schema, so a malformed value counts as unset.
    /// Minimum number of nodes. The sum over all pools must not exceed the profile's `limits.maxNodesTotal`.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Option::is_none")]
    pub minimum: Option<i32>,
    /// Maximum number of nodes.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Option::is_none")]
    pub maximum: Option<i32>,
    /// The container runtime of the pool. The image version must support it.
    #[serde(default, deserialize_with = "lenient", skip_serializing_if = "Option::is_none")]
    pub cri: Option<ContainerRuntime>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// Machine settings of a worker pool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Machine {
    /// Name of a machine type in the profile.
    #[serde(rename = "type", default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub type_: String,
    /// A machine image from the profile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ShootImage>,
    /// CPU architecture. Defaults to that of the machine type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub architecture: Option<String>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A reference to a machine image.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShootImage {
    /// Name of the image.
    #[serde(default)]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub name: String,
    /// Version of the image, or a prefix such as `12` or `12.1`. An exact match takes precedence over a prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub version: Option<String>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}

/// A volume.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    /// Name of a volume type in the profile.
    #[serde(rename = "type", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = limits::MAX_NAME_LENGTH))]
    pub type_: Option<String>,
    /// Size of the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<Amount>,
    /// Unknown fields, preserved unchanged.
    #[serde(flatten)]
    pub other: Other,
}
