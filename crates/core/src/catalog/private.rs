//! Validates private profiles and drops their expired entries during admission.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::catalog::{Date, MachineImage, PrivateCloudProfileSpec, RemovedVersion};
use allotment_machinery::field::{FieldError, Path};
use k8s_openapi::jiff::Timestamp;

use super::dates::{has_passed, later};
use super::entries::{self, ValidationResult};
use super::expiry::{is_past_grace_period, removal, stranded_requests};
use super::lineage::validate_parent_ref;
use super::parent::Parent;
use super::render::render;
use super::versions::{VersionKey, date_field, dedup_versions, private_without, versions_with_dates};
use super::{capabilities, internal_refs, namespaced, profile};

const PAST_DATE: &str = "is in the past: choose a future date or remove the version";

/// The context for admitting a write to a private profile.
#[derive(Clone, Copy)]
pub struct PrivateWrite<'a> {
    /// The parent CloudProfile.
    pub parent: &'a Parent,
    /// The stored spec, or `None` for a create.
    pub old: Option<&'a PrivateCloudProfileSpec>,
    /// Earlier removals, from the profile's annotation.
    pub removed: &'a [RemovedVersion],
    /// Returns whether a live Shoot uses the given image and version through this profile. An empty version selects the
    /// Shoots that specify none.
    pub in_use: &'a dyn Fn(&str, &str) -> bool,
    /// Time of the write.
    pub now: Timestamp,
}

type Dates<'a> = BTreeMap<VersionKey<'a>, Option<&'a Date>>;

impl<'a> PrivateWrite<'a> {
    fn stored(&self) -> Dates<'a> {
        dedup_versions(
            self.old.into_iter().flat_map(|old| versions_with_dates(old.kubernetes.as_ref(), &old.machine_images)),
        )
    }

    /// Returns whether a removal is recorded for the entry. If `date` is set, it must equal the record's own or
    /// effective date.
    fn was_removed(&self, key: &VersionKey<'_>, date: Option<&Date>) -> bool {
        let path = key.to_string();
        let has_date =
            |record: &RemovedVersion, date: &Date| record.expired_at == *date || record.own_date.as_ref() == Some(date);
        self.removed.iter().any(|record| record.path == path && date.is_none_or(|date| has_date(record, date)))
    }

    /// Returns whether Shoots need an image version that only the private profile defines, because they pin it or no
    /// other version would match their partial one.
    fn is_needed(&self, image: &str, version: &str, stored: &Dates<'_>) -> bool {
        // Only versions that the parent lacks matter here, and their stored dates are the effective dates.
        (self.in_use)(image, version)
            || !stranded_requests(image, version, self.parent, stored, self.in_use, self.now).is_empty()
    }

    /// Returns whether an entry has expired and was not introduced by this write. A stored entry lasts until its
    /// effective date. A removed entry does not return, even if the parent later extends the version.
    fn is_expired(&self, key: &VersionKey<'_>, date: Option<&Date>, stored: &Dates<'_>) -> bool {
        let inherited = self.parent.date(key);
        match stored.get(key) {
            Some(before) if *before == date => {
                let effective = self.old.and_then(|old| namespaced::removal_date(self.parent, old, key, date));
                match key {
                    VersionKey::Image(image, version) if inherited.is_none() => {
                        let at = effective.and_then(Date::at);
                        at.is_some_and(|at| is_past_grace_period(at, self.now))
                            && !self.is_needed(image, version, stored)
                    }
                    VersionKey::Image(..) | VersionKey::Kubernetes(_) => has_passed(effective, self.now),
                }
            }
            _ => has_passed(date.or(inherited.flatten()), self.now) && self.was_removed(key, date),
        }
    }
}

/// Returns the expired entries of `spec` that this write did not introduce. Excludes image versions that only the
/// private profile defines while Shoots use them.
pub fn expired_entries<'s>(spec: &'s PrivateCloudProfileSpec, write: &PrivateWrite<'_>) -> BTreeSet<VersionKey<'s>> {
    let stored = write.stored();
    let mut expired = BTreeSet::new();
    let mut active = BTreeSet::new();
    for (key, date) in versions_with_dates(spec.kubernetes.as_ref(), &spec.machine_images) {
        if !namespaced::never_expires(spec, &key, date) && write.is_expired(&key, date, &stored) {
            expired.insert(key)
        } else {
            active.insert(key)
        };
    }
    // A duplicated version expires only if all of its entries have expired.
    expired.difference(&active).copied().collect()
}

/// Returns removal records for the stored, expired entries that this write drops. The records let admission recognize
/// an old manifest that still contains those entries.
pub fn removed_by_write(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>) -> Vec<RemovedVersion> {
    let stored = write.stored();
    let expired = expired_entries(spec, write);
    let all = versions_with_dates(spec.kubernetes.as_ref(), &spec.machine_images).map(|(key, _)| key);
    let remaining: BTreeSet<VersionKey<'_>> = all.filter(|key| !expired.contains(key)).collect();
    let removed =
        stored.iter().filter(|(key, date)| !remaining.contains(key) && write.is_expired(key, **date, &stored));
    let to_record = |(key, date): (&VersionKey<'_>, &Option<&Date>)| {
        Some(removal(key, write.parent.effective(key, *date)?, *date, write.now))
    };
    removed.filter_map(to_record).collect()
}

/// Returns `spec` without its [`expired_entries`], or `None` if it has none. This lets a GitOps tool reapply an old
/// manifest without failing or restoring the entries.
pub fn without_expired(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>) -> Option<PrivateCloudProfileSpec> {
    let removed = expired_entries(spec, write);
    (!removed.is_empty()).then(|| private_without(spec, &removed))
}

/// Validates a private profile after [`without_expired`]. Errors that the stored spec already has become warnings.
///
/// The caller must check that the parent exists, is a CloudProfile and is not terminating.
pub fn validate_private_profile(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>) -> ValidationResult {
    ValidationResult::ratcheted(spec, write.old, |spec, result| check(spec, write, result))
}

fn check(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>, result: &mut ValidationResult) {
    let errors = validate_parent_ref(&spec.parent, write.old.map(|old| &old.parent));
    errors.into_iter().for_each(|error| result.error(error));
    check_values(spec, result);
    let definitions = write.parent.spec().capability_definitions();
    let inherits = |image: &str, version: &str| write.parent.date(&VersionKey::Image(image, version)).is_some();
    capabilities::check_images(&spec.machine_images, definitions, inherits, result);
    capabilities::check_machine_types(&spec.machine_types, definitions, result);
    result.other(&spec.other, || Path::new("spec"));
    match spec.overrides_parent {
        true => namespaced::check(spec, write, result),
        false => check_dates(spec, write, result),
    }

    let rendered = render(write.parent, spec);
    rendered.faults.into_iter().for_each(|error| result.error(error));
    for conflict in rendered.conflicts {
        result.warn(|| {
            format!(
                "{}: {} (parent: {}, private: {})",
                conflict.path, conflict.reason, conflict.parent_value, conflict.child_value
            )
        });
    }
    let listed: BTreeSet<&str> = super::versions::kubernetes_versions(spec.kubernetes.as_ref())
        .iter()
        .map(|entry| entry.version.as_str())
        .collect();
    internal_refs::unavailable(&spec.regions, &rendered.spec, result);
    profile::warn_if_newest_expires(&rendered.spec, |version| listed.contains(version), result);
}

/// Returns the errors that depend on neither the parent, the time nor the stored object.
pub(super) fn invalid_values(spec: &PrivateCloudProfileSpec) -> Vec<FieldError> {
    let mut result = ValidationResult::default();
    check_values(spec, &mut result);
    result.errors
}

fn check_values(spec: &PrivateCloudProfileSpec, result: &mut ValidationResult) {
    check_inherited_fields(spec, result);
    entries::kubernetes(spec.kubernetes.as_ref(), result);
    check_only_dates_set(spec, result);
    entries::images(&spec.machine_images, result);
    let has_effect =
        |image: &MachineImage| !image.versions.is_empty() || (spec.overrides_parent && image.update_strategy.is_some());
    for image in spec.machine_images.iter().filter(|image| !has_effect(image)) {
        let path = Path::new("spec").child("machineImages").key(&image.name).child("versions");
        result.error(FieldError::required(&path, "list the versions to add or extend, or remove the image"));
    }
    entries::machine_types(&spec.machine_types, result);
    entries::volume_types(&spec.volume_types, result);
    entries::regions(&spec.regions, result);
    entries::limits(spec.limits.as_ref(), result);
}

fn check_inherited_fields(spec: &PrivateCloudProfileSpec, result: &mut ValidationResult) {
    let is_allowed = |field: &str| spec.overrides_parent && field == namespaced::PROVIDER_CONFIG;
    for field in profile::INHERITED.iter().filter(|field| spec.other.contains_key(**field) && !is_allowed(field)) {
        let detail = format!("{field} is inherited from the parent CloudProfile: remove this field");
        result.error(FieldError::forbidden(&Path::new("spec").child(field), detail));
    }
}

fn check_only_dates_set(spec: &PrivateCloudProfileSpec, result: &mut ValidationResult) {
    for entry in super::versions::kubernetes_versions(spec.kubernetes.as_ref()) {
        let path = || Path::new("spec").child("kubernetes").child("versions").key(&entry.version);
        let known = entry.classification.as_ref().map(|_| "classification");
        // Gardener accepts stages in a NamespacedCloudProfile. The stage `expired` has the date.
        let has_forbidden_stages = entry.lifecycle.is_some() && !spec.overrides_parent;
        let known = known.into_iter().chain(has_forbidden_stages.then_some("lifecycle"));
        for field in known.chain(entry.other.keys().map(String::as_str)) {
            let detail = "only expirationDate may be set for a version of the parent: remove this field";
            result.error(FieldError::forbidden(&path().child(field), detail));
        }
    }
}

/// Returns an error for each date of a new profile that has passed. Unlike validation, it needs no parent.
pub fn past_date_errors(spec: &PrivateCloudProfileSpec, now: Timestamp) -> Vec<FieldError> {
    let kubernetes = spec.kubernetes.as_ref();
    let images = &spec.machine_images;
    let errors = versions_with_dates(kubernetes, images).filter_map(|(key, date)| {
        let date = date.filter(|_| has_passed(date, now))?;
        let path = Path::new(&key.to_string()).child(date_field(kubernetes, images, &key));
        Some(FieldError::invalid(&path, date.text(), PAST_DATE))
    });
    errors.collect()
}

/// Checks that new dates are in the future and do not shorten the parent's dates.
fn check_dates(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>, result: &mut ValidationResult) {
    let stored = write.stored();
    for (key, date) in versions_with_dates(spec.kubernetes.as_ref(), &spec.machine_images) {
        let Some((date, at)) = date.and_then(|date| Some((date, date.at()?))) else { continue };
        if stored.get(&key) == Some(&Some(date)) {
            continue;
        }
        let path =
            || Path::new(&key.to_string()).child(date_field(spec.kubernetes.as_ref(), &spec.machine_images, &key));
        let inherited = write.parent.date(&key);
        match inherited {
            Some(None) => {
                let detail = format!(
                    "CloudProfile {:?} lists {} without a date, so it never expires: remove the date",
                    write.parent.name(),
                    key.version()
                );
                result.error(FieldError::invalid(&path(), date.text(), detail));
                continue;
            }
            Some(Some(parent_date))
                if later(Some(parent_date), Some(date)) == Some(parent_date) && parent_date != date =>
            {
                let detail = format!(
                    "CloudProfile {:?} offers this version until {parent_date}, and a date can only be extended: \
                     choose a later one",
                    write.parent.name()
                );
                result.error(FieldError::invalid(&path(), date.text(), detail));
                continue;
            }
            Some(Some(_)) | None => {}
        }
        if at <= write.now {
            result.error(FieldError::invalid(&path(), date.text(), PAST_DATE));
        }
    }
}
