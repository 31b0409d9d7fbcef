//! The catalog kinds in the API group `core.gardener.cloud`, one file per kind.
//!
//! Large lists hold [`Shared`] entries, so a rendered profile shares memory with its parent. Unknown fields are
//! preserved in `other`. Rendering and validation are in `allotment-core`.

#![expect(clippy::duplicated_attributes, reason = "each printer column is an attribute with the same keys")]

mod amount;
mod cached;
mod capabilities;
mod cloud_profile;
mod date;
mod digest;
mod lifecycle;
pub(crate) mod limits;
mod maintenance;
mod namespaced_cloud_profile;
mod private_cloud_profile;
mod schemas;
mod shared;
mod shoot;
mod stored;
mod tolerant;

use std::collections::BTreeMap;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

use crate::crds::{accepting_exported_status, crd, without_defaults};

pub use amount::Amount;
pub use cached::{CachedNamespacedProfile, CachedProfile, CachedStatus};
pub use capabilities::{AdditionalRuntime, Capabilities, CapabilityDefinition};
pub use cloud_profile::{
    AccessRestriction, Bastion, BastionImage, CloudProfile, CloudProfileSpec, CloudProfileStatus, ContainerRuntime,
    ImageVersion, Kubernetes, KubernetesVersion, Limits, MachineImage, MachineType, Named, Region, SeedSelector,
    Storage, VolumeType, Zone,
};
pub use date::Date;
pub use digest::Digest;
pub use lifecycle::{Lifecycle, LifecycleStage};
pub use maintenance::{MAINTENANCE_DEFAULTS, MAINTENANCE_REQUESTED, OPERATION_ANNOTATION};
pub use namespaced_cloud_profile::{
    NamespacedCloudProfile, NamespacedCloudProfileSpec, NamespacedCloudProfileStatus, NamespacedParent,
};
pub use private_cloud_profile::{
    Conflict, ExpiredInUse, ParentRef, PrivateCloudProfile, PrivateCloudProfileSpec, PrivateCloudProfileStatus,
    RemovedVersion, RenderedMetadata, RenderedProfile,
};
pub use shared::Shared;
pub use shoot::{
    CloudProfileReference, Machine, Shoot, ShootImage, ShootKubernetes, ShootProvider, ShootSpec, Volume, Worker,
};
pub(crate) use stored::lenient;
pub use stored::{Lenient, Parts, Stored, Undecodable};
pub use tolerant::Tolerant;

/// API group of the catalog kinds.
pub const GROUP: &str = "core.gardener.cloud";
/// The annotation that a Shoot needs, with the value `true`, before it can be deleted.
pub const DELETION_CONFIRMATION: &str = "confirmation.gardener.cloud/deletion";
/// `apiVersion` of the catalog kinds.
pub const API_VERSION: &str = "core.gardener.cloud/v1beta1";

/// Private profile annotation that stores `status.removed` as JSON, so that it survives the loss of the status.
pub const REMOVED_VERSIONS: &str = "allotment.dev/removed-versions";
/// CloudProfile annotation. If `"true"`, the platform removes expired versions.
pub const REMOVE_EXPIRED_VERSIONS: &str = "allotment.dev/remove-expired-versions";
/// CloudProfile annotation. If `"true"`, admission accepts updates that invalidate private profiles.
pub const ACCEPT_CHILD_ERRORS: &str = "allotment.dev/accept-child-errors";
/// CloudProfile annotation. If `"true"`, the platform upgrades the Kubernetes version of Shoots according to their
/// `spec.maintenance`.
pub const AUTOMATIC_UPGRADES: &str = "allotment.dev/automatic-upgrades";
/// Finalizer that blocks the deletion of a profile while it has dependents. Every profile has it from creation, because
/// admission rejects new dependents only once deletion has started.
pub const FINALIZER: &str = "allotment.dev/catalog";
/// ClusterRole with the custom verbs required to change `spec.kubernetes` and `spec.machineImages` of a
/// PrivateCloudProfile.
pub const SPECIAL_FIELDS_ROLE: &str = "privatecloudprofile-modify-special-fields";
/// ClusterRole with the custom verbs that protect the fields of a NamespacedCloudProfile.
pub const NAMESPACED_SPECIAL_FIELDS_ROLE: &str = "namespacedcloudprofile-modify-special-fields";

/// Unknown fields, preserved unchanged.
pub type Other = BTreeMap<String, serde_json::Value>;

/// Returns the CRDs of this area, in installation order. An external API server may already serve these kinds.
pub fn crds() -> Vec<CustomResourceDefinition> {
    let profile = accepting_exported_status(crd::<CloudProfile>());
    let shoot = accepting_exported_status(crd::<Shoot>());
    [profile, crd::<PrivateCloudProfile>(), crd::<NamespacedCloudProfile>(), shoot].map(without_defaults).into()
}

/// Decodes a list, treating `null` as empty.
fn list<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: serde::Deserialize<'de>,
{
    Ok(<Option<Vec<T>> as serde::Deserialize>::deserialize(deserializer)?.unwrap_or_default())
}
