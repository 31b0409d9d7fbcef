//! The field `spec.automaticImageUpdates` of a CloudProfile, and the annotations of a Shoot's maintenance.
//!
//! The released [`CloudProfileSpec`] preserves the field among its unknown fields.

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::CloudProfileSpec;

/// Gardener's Shoot annotation that lists operations, separated by semicolons. The platform performs only `maintain`.
pub const OPERATION_ANNOTATION: &str = "gardener.cloud/operation";
/// Shoot annotation that admission sets to `"true"` when a write adds the operation `maintain`. Earlier releases stored
/// the operation without effect, so the platform performs it only together with this annotation.
pub const MAINTENANCE_REQUESTED: &str = "allotment.dev/maintenance-requested";
/// Shoot annotation that admission sets to `"true"` on a new Shoot. Only a Shoot that has it gets Gardener's defaults
/// for `spec.maintenance`.
pub const MAINTENANCE_DEFAULTS: &str = "allotment.dev/maintenance-defaults";

/// The complete spec of a CloudProfile.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "core.gardener.cloud", version = "v1beta1", kind = "CloudProfile")]
#[kube(root = "ExtendedCloudProfile", attr = "non_exhaustive", doc = "A CloudProfile with its complete spec.")]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct ExtendedCloudProfileSpec {
    /// The fields of the released type.
    #[serde(flatten)]
    pub base: CloudProfileSpec,
    /// Whether the platform updates the machine images of Shoots in their maintenance windows, which replaces their
    /// machines. It also applies to the Shoots of private profiles. Defaults to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic_image_updates: Option<bool>,
}

impl CloudProfileSpec {
    /// Returns whether `automaticImageUpdates` is true.
    pub fn has_automatic_image_updates(&self) -> bool {
        self.other.get("automaticImageUpdates") == Some(&Value::Bool(true))
    }
}
