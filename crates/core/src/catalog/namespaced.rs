//! Gardener's rules for a NamespacedCloudProfile.
//!
//! Its dates, node limit, update strategies, machine types and volume types replace the parent's. A PrivateCloudProfile
//! can only extend a date, lower the limit and add entries.

use std::collections::BTreeSet;

use allotment_api::catalog::{Date, ImageVersion, PrivateCloudProfileSpec, RemovedVersion};
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use k8s_openapi::jiff::Timestamp;

use super::dates::{has_passed, later};
use super::entries::ValidationResult;
use super::parent::Parent;
use super::private::PrivateWrite;
use super::versions::{VersionKey, date_field, private_without, versions_with_dates};

/// The only inherited field that a NamespacedCloudProfile may set.
pub(super) const PROVIDER_CONFIG: &str = "providerConfig";

/// The versions that a write would add to a NamespacedCloudProfile although their own date has passed. Gardener drops
/// them instead of failing, so a manifest stays valid as it ages.
#[derive(Debug)]
pub struct PastEntries<'a> {
    spec: &'a PrivateCloudProfileSpec,
    keys: BTreeSet<VersionKey<'a>>,
}

impl<'a> PastEntries<'a> {
    /// Finds the entries in `spec`, which replaces `old`. A PrivateCloudProfile has none, because it is rejected instead.
    pub fn find(spec: &'a PrivateCloudProfileSpec, old: Option<&PrivateCloudProfileSpec>, now: Timestamp) -> Self {
        let stored = old.into_iter().flat_map(|old| versions_with_dates(old.kubernetes.as_ref(), &old.machine_images));
        let entries = || versions_with_dates(spec.kubernetes.as_ref(), &spec.machine_images);
        // A duplicate that has not expired keeps its version, so that validation reports it.
        let current = entries().filter(|(_, date)| !has_passed(*date, now)).map(|(key, _)| key);
        let mut kept: BTreeSet<VersionKey<'_>> = stored.map(|(key, _)| key).collect();
        for key in current {
            kept.insert(key);
        }
        let keys = entries().map(|(key, _)| key).filter(|key| spec.overrides_parent && !kept.contains(key));
        PastEntries { spec, keys: keys.collect() }
    }

    /// Returns the versions to drop.
    pub fn keys(&self) -> &BTreeSet<VersionKey<'a>> {
        &self.keys
    }

    /// Returns the spec without the versions.
    pub fn remaining(&self) -> PrivateCloudProfileSpec {
        private_without(self.spec, &self.keys)
    }

    /// Returns a warning for each version, unless the platform has `removed` it from the profile earlier.
    pub fn warnings(&self, removed: &[RemovedVersion]) -> Vec<String> {
        let paths = self.keys.iter().map(ToString::to_string);
        let new = paths.filter(|path| removed.iter().all(|record| record.path != *path));
        new.map(|path| {
            format!("{path}: is dropped, because its expiration date is in the past: set a future date or remove it")
        })
        .collect()
    }
}

/// Returns an error if the parent of a NamespacedCloudProfile is only a name, which Gardener's clients cannot decode.
pub fn parent_form_error(object: &Value) -> Option<FieldError> {
    let name = object.at(&["spec", "parent"])?.as_str()?;
    let detail = format!("must be an object: use {{kind: CloudProfile, name: {name:?}}}");
    Some(FieldError::invalid(&Path::new("spec").child("parent"), name, detail))
}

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

/// Returns whether an entry with the date `own` replaces the parent's image version with one that has no date.
pub(super) fn never_expires(private: &PrivateCloudProfileSpec, key: &VersionKey<'_>, own: Option<&Date>) -> bool {
    let (VersionKey::Image(name, version), None, true) = (*key, own, private.overrides_parent) else { return false };
    let images = private.machine_images.iter().filter(|image| image.name == name);
    images.flat_map(|image| &image.versions).any(|entry| entry.version == version && redefines(entry))
}

/// Returns the date from which an entry of `private` can be removed. This is the later of its own date and the parent's
/// for both kinds, because removing an earlier date of a NamespacedCloudProfile would make the version usable again.
pub(super) fn removal_date<'a>(
    parent: &'a Parent,
    private: &PrivateCloudProfileSpec,
    key: &VersionKey<'_>,
    own: Option<&'a Date>,
) -> Option<&'a Date> {
    parent.effective(key, own).filter(|_| !never_expires(private, key, own))
}

/// Rejects a new definition of a parent's image version. Warns about past dates, about `providerConfig`, and about
/// harmless content that Gardener rejects.
pub(super) fn check(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>, result: &mut ValidationResult) {
    let PrivateWrite { parent, now, .. } = *write;
    let kubernetes = spec.kubernetes.as_ref();
    let images = &spec.machine_images;
    for (key, date) in versions_with_dates(kubernetes, images) {
        match date {
            Some(date) if has_passed(Some(date), now) => result.warn(|| {
                let field = date_field(kubernetes, images, &key);
                let version = key.version();
                format!("{key}.{field}: {date} is in the past: new Shoots on this profile cannot use {version}")
            }),
            None if parent.date(&key).is_some() => result.warn(|| {
                format!("{key}.expirationDate: Gardener requires a date for a version of the parent: set one")
            }),
            Some(_) | None => {}
        }
    }
    check_redefinitions(spec, write, result);
    if spec.other.contains_key(PROVIDER_CONFIG) {
        let detail = "is stored but has no effect: status.cloudProfileSpec has the parent's providerConfig";
        result.warn(|| format!("spec.{PROVIDER_CONFIG}: {detail}"));
    }
    if !spec.regions.is_empty() {
        result.warn(|| "spec.regions: Gardener has no such field: use a PrivateCloudProfile to add regions".to_owned());
    }
}

/// A profile keeps the definition of a version that it had before its parent, because its Shoots rely on it.
fn check_redefinitions(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>, result: &mut ValidationResult) {
    for image in &spec.machine_images {
        for entry in image.versions.iter().filter(|entry| redefines(entry)) {
            let key = VersionKey::Image(&image.name, &entry.version);
            if write.parent.date(&key).is_none() {
                continue;
            }

            if write.old.is_some_and(|old| has_definition(old, &image.name, entry)) {
                result.warn(|| format!("{key}: replaces the parent's definition: set only expirationDate"));
            } else {
                let detail = "the parent defines this version: set only expirationDate, or choose another version";
                result.error(FieldError::forbidden(&Path::new(&key.to_string()), detail));
            }
        }
    }
}

/// Returns whether a profile has this entry for an image, apart from the date.
fn has_definition(spec: &PrivateCloudProfileSpec, image: &str, entry: &ImageVersion) -> bool {
    let undated = |entry: &ImageVersion| ImageVersion { expiration_date: None, lifecycle: None, ..entry.clone() };
    let images = spec.machine_images.iter().filter(|stored| stored.name == image);
    let mut stored = images.flat_map(|stored| &stored.versions).filter(|stored| stored.version == entry.version);
    stored.any(|stored| undated(stored) == undated(entry))
}
