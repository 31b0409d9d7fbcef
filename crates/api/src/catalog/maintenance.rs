//! The field `spec.automaticImageUpdates` of a CloudProfile, and the annotations of a Shoot's maintenance.

use super::{CloudProfileSpec, Tolerant};

/// Gardener's Shoot annotation that lists operations, separated by semicolons. The platform performs only `maintain`.
pub const OPERATION_ANNOTATION: &str = "gardener.cloud/operation";
/// Shoot annotation that admission sets to `"true"` when a write adds the operation `maintain`. Earlier releases stored
/// the operation without effect, so the platform performs it only together with this annotation.
pub const MAINTENANCE_REQUESTED: &str = "allotment.dev/maintenance-requested";
/// Shoot annotation that admission sets to `"true"` on a new Shoot. Only a Shoot that has it gets Gardener's defaults
/// for `spec.maintenance`.
pub const MAINTENANCE_DEFAULTS: &str = "allotment.dev/maintenance-defaults";

impl CloudProfileSpec {
    /// Returns whether `automaticImageUpdates` is true.
    pub fn has_automatic_image_updates(&self) -> bool {
        self.automatic_image_updates == Some(Tolerant::Valid(true))
    }
}
