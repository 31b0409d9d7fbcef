//! Deprecated names of the catalog's public items.

use std::collections::BTreeSet;
use std::sync::Arc;

use allotment_api::catalog::{
    CloudProfileReference, CloudProfileSpec, ParentRef, PrivateCloudProfileSpec, RemovedVersion, Undecodable,
};
use allotment_machinery::field::FieldError;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;

use super::*;
use crate::write::ObjectKey;

/// Former name of [`Correction`].
#[deprecated(note = "use `Correction`")]
pub type Slip = Correction;

/// Former name of [`ValidationResult`].
#[deprecated(note = "use `ValidationResult`")]
pub type Found = ValidationResult;

/// Former name of [`CachedShoot`].
#[deprecated(note = "use `CachedShoot`")]
pub type KeptShoot = CachedShoot;

/// Former name of [`IndexedCloudProfile`].
#[deprecated(note = "use `IndexedCloudProfile`")]
pub type Offer = IndexedCloudProfile;

/// Former name of [`PendingEvent`].
#[deprecated(note = "use `PendingEvent`")]
pub type Told = PendingEvent;

/// Former name of [`TerminatingProfile`].
#[deprecated(note = "use `TerminatingProfile`")]
pub type Going = TerminatingProfile;

/// Former name of [`DecodeFailure`].
#[deprecated(note = "use `DecodeFailure`")]
pub type Unclear = DecodeFailure;

/// Former name of [`UndecodableProfile`].
#[deprecated(note = "use `UndecodableProfile`")]
pub type UnreadProfile = UndecodableProfile;

/// Former name of [`ResolvedProfile`].
#[deprecated(note = "use `ResolvedProfile`")]
pub type Offered<'a> = ResolvedProfile<'a>;

/// Former name of [`UsedEntry`].
#[deprecated(note = "use `UsedEntry`")]
pub type Used = UsedEntry;

/// Former name of [`is_annotation_true`].
#[deprecated(note = "use `is_annotation_true`")]
pub fn says(metadata: &ObjectMeta, annotation: &str) -> bool {
    is_annotation_true(metadata, annotation)
}

/// Former name of [`missing_parent_error`].
#[deprecated(note = "use `missing_parent_error`")]
pub fn why_no_parent(parent: &ParentRef, old: Option<&ParentRef>, lookup: NoParent<'_>) -> FieldError {
    missing_parent_error(parent, old, lookup)
}

/// Former name of [`join_truncated`].
#[deprecated(note = "use `join_truncated`")]
pub fn listed<T: ToString>(items: impl IntoIterator<Item = T>, max: usize) -> String {
    join_truncated(items, max)
}

/// Former name of [`removed_by_write`].
#[deprecated(note = "use `removed_by_write`")]
pub fn gone_with(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>) -> Vec<RemovedVersion> {
    removed_by_write(spec, write)
}

/// Former name of [`expired_entries`].
#[deprecated(note = "use `expired_entries`")]
pub fn over<'s>(spec: &'s PrivateCloudProfileSpec, write: &PrivateWrite<'_>) -> BTreeSet<VersionKey<'s>> {
    expired_entries(spec, write)
}

/// Former name of [`without_expired`].
#[deprecated(note = "use `without_expired`")]
pub fn settled(spec: &PrivateCloudProfileSpec, write: &PrivateWrite<'_>) -> Option<PrivateCloudProfileSpec> {
    without_expired(spec, write)
}

/// Former name of [`reference_fields`].
#[deprecated(note = "use `reference_fields`")]
pub fn written(reference: &Reference) -> (CloudProfileReference, Option<String>) {
    reference_fields(reference)
}

/// Former name of [`errors_from_parent_change`].
#[deprecated(note = "use `errors_from_parent_change`")]
pub fn faults_of_change(
    before: &Parent,
    after: &Parent,
    private: &PrivateCloudProfileSpec,
    now: Timestamp,
) -> Vec<FieldError> {
    errors_from_parent_change(before, after, private, now)
}

/// Former name of [`is_self_contained`].
#[deprecated(note = "use `is_self_contained`")]
pub fn stands_alone(
    parent: &Parent,
    private: &PrivateCloudProfileSpec,
    image: &str,
    version: &str,
    now: Timestamp,
) -> bool {
    is_self_contained(parent, private, image, version, now)
}

/// Former name of [`size_limit_error`].
#[deprecated(note = "use `size_limit_error`")]
pub fn lacks_room(metadata: &ObjectMeta, spec: &PrivateCloudProfileSpec, parent: &Parent) -> Option<FieldError> {
    size_limit_error(metadata, spec, parent)
}

/// Former name of [`recorded_removals`].
#[deprecated(note = "use `recorded_removals`")]
pub fn recorded(metadata: &ObjectMeta) -> Vec<RemovedVersion> {
    recorded_removals(metadata)
}

/// Former name of [`last_matching_versions`].
#[deprecated(note = "use `last_matching_versions`")]
pub fn last_meant<'p>(
    profile: &'p CloudProfileSpec,
    requested: &BTreeSet<VersionKey<'_>>,
    now: Timestamp,
) -> BTreeSet<VersionKey<'p>> {
    last_matching_versions(profile, requested, now)
}

/// Former name of [`required_verbs`].
#[deprecated(note = "use `required_verbs`")]
pub fn needed(old: Option<&PrivateCloudProfileSpec>, new: &PrivateCloudProfileSpec) -> Vec<Verb> {
    required_verbs(old, new)
}

impl IndexedCloudProfile {
    /// Former name of [`Self::is_terminating`].
    #[deprecated(note = "use `is_terminating`")]
    pub fn is_going(&self) -> bool {
        self.is_terminating()
    }

    /// Former name of [`Self::is_annotation_true`].
    #[deprecated(note = "use `is_annotation_true`")]
    pub fn says(&self, annotation: &str) -> bool {
        self.is_annotation_true(annotation)
    }
}

impl CachedShoot {
    /// Former name of [`Self::from_undecodable`].
    #[deprecated(note = "use `from_undecodable`")]
    pub fn unread(shoot: &Undecodable) -> Self {
        Self::from_undecodable(shoot)
    }

    /// Former name of [`Self::display_name`].
    #[deprecated(note = "use `display_name`")]
    pub fn shown(&self) -> String {
        self.display_name()
    }

    /// Former name of [`Self::has_same_usage`].
    #[deprecated(note = "use `has_same_usage`")]
    pub fn uses_the_same(&self, other: &Self) -> bool {
        self.has_same_usage(other)
    }
}

impl Catalog {
    /// Former name of [`Self::set_undecodable_profile`].
    #[deprecated(note = "use `set_undecodable_profile`")]
    pub fn set_unread_profile(&mut self, name: &str, profile: Arc<UndecodableProfile>) {
        self.set_undecodable_profile(name, profile)
    }

    /// Former name of [`Self::set_undecodable_private`].
    #[deprecated(note = "use `set_undecodable_private`")]
    pub fn set_unread_private(&mut self, key: &ObjectKey, profile: Arc<UndecodableProfile>) {
        self.set_undecodable_private(key, profile)
    }

    /// Former name of [`Self::undecodable`].
    #[deprecated(note = "use `undecodable`")]
    pub fn unread(&self, profile: &ProfileKey) -> Option<&Arc<UndecodableProfile>> {
        self.undecodable(profile)
    }

    /// Former name of [`Self::undecodable_children`].
    #[deprecated(note = "use `undecodable_children`")]
    pub fn unread_children(&self, parent: &str) -> impl Iterator<Item = (&ObjectKey, &Arc<UndecodableProfile>)> {
        self.undecodable_children(parent)
    }

    /// Former name of [`Self::dependent_shoots`].
    #[deprecated(note = "use `dependent_shoots`")]
    pub fn shoots_of_family(&self, parent: &str) -> impl Iterator<Item = (&ObjectKey, &Arc<CachedShoot>)> {
        self.dependent_shoots(parent)
    }

    /// Former name of [`Self::visible_to`].
    #[deprecated(note = "use `visible_to`")]
    pub fn open_to(&self, namespace: &str) -> Vec<ProfileKey> {
        self.visible_to(namespace)
    }

    /// Former name of [`Self::missing_private_profiles`].
    #[deprecated(note = "use `missing_private_profiles`")]
    pub fn used_and_unknown(&self) -> BTreeSet<ObjectKey> {
        self.missing_private_profiles()
    }
}
