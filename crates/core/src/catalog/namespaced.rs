//! Gardener's rules for a NamespacedCloudProfile, which the CLI applies to files of that kind.
//!
//! Its dates, node limit, update strategies, machine types and volume types replace the parent's. A PrivateCloudProfile
//! can only extend a date, lower the limit and add entries.

use allotment_api::catalog::{Date, ImageVersion, PrivateCloudProfileSpec};
use k8s_openapi::jiff::Timestamp;

use super::dates::{has_passed, later};
use super::entries::ValidationResult;
use super::parent::Parent;
use super::versions::{VersionKey, date_field, versions_with_dates};

/// Returns the effective date of a version that both `private` and its parent list.
pub(super) fn merge_dates<'a>(
    private: &PrivateCloudProfileSpec,
    inherited: Option<&'a Date>,
    own: Option<&'a Date>,
) -> Option<&'a Date> {
    if private.overrides_parent { own.or(inherited) } else { later(inherited, own) }
}

/// Returns whether an entry for one of the parent's image versions replaces it, instead of only setting its date.
pub(super) fn redefines(entry: &ImageVersion) -> bool {
    !entry.architectures.is_empty()
        || !entry.flavors().is_empty()
        || !entry.cri.is_empty()
        || entry.kubelet_version_constraint.is_some()
        || entry.classification.is_some()
}

/// Warns about past dates, and about content that Gardener rejects in a new NamespacedCloudProfile.
pub(super) fn check(spec: &PrivateCloudProfileSpec, parent: &Parent, now: Timestamp, result: &mut ValidationResult) {
    let (kubernetes, images) = (spec.kubernetes.as_ref(), &spec.machine_images);
    for (key, date) in versions_with_dates(kubernetes, images) {
        match date {
            Some(date) if has_passed(Some(date), now) => result.warn(|| {
                let (field, version) = (date_field(kubernetes, images, &key), key.version());
                format!("{key}.{field}: {date} is in the past: new Shoots on this profile cannot use {version}")
            }),
            None if parent.date(&key).is_some() => result.warn(|| {
                format!("{key}.expirationDate: Gardener requires a date for a version of the parent: set one")
            }),
            Some(_) | None => {}
        }
    }
    for image in images {
        let keys = image.versions.iter().filter(|entry| redefines(entry));
        let keys = keys.map(|entry| VersionKey::Image(&image.name, &entry.version));
        for key in keys.filter(|key| parent.date(key).is_some()) {
            let detail =
                "replaces the parent's definition, which Gardener allows only if this profile had the version first";
            result.warn(|| format!("{key}: {detail}: set only expirationDate"));
        }
    }
    if !spec.regions.is_empty() {
        result.warn(|| "spec.regions: Gardener has no such field: use a PrivateCloudProfile to add regions".to_owned());
    }
}
