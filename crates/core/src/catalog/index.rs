//! An in-memory index of profiles and their dependents.
//!
//! Updates are incremental and never scan or recount the catalog. An undecodable object counts as a dependent of
//! everything that it might use.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use allotment_api::catalog::{
    CachedProfile, CachedStatus, CloudProfile, CloudProfileStatus, Shoot, ShootSpec, Stored, Undecodable,
};
use allotment_api::reasons::{AdmissionReason, CatalogReason, ConditionType};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::image_request::Prefix;
use super::maintenance::Maintenance;
use super::parent::Parent;
use super::parts::{Part, used_parts};
use super::private_kind::PrivateKind;
use super::reference::{ProfileKind, Reference, used_profile};
use super::undecodable::{DecodeFailure, UndecodableProfile, display_name, profile_of};
use super::usage::{image_of, used_kubernetes, workers};
use super::versions::VersionKey;
use crate::conditions;
use crate::write::ObjectKey;

/// A CloudProfile, indexed for repeated lookups.
#[derive(Clone, Debug)]
pub struct IndexedCloudProfile {
    /// Standard object metadata.
    pub metadata: ObjectMeta,
    /// The indexed spec.
    pub parent: Parent,
    /// The stored status.
    pub status: CloudProfileStatus,
}

impl IndexedCloudProfile {
    /// Indexes a profile, at roughly the cost of one pass over it.
    pub fn new(profile: CloudProfile) -> Self {
        let name = profile.metadata.name.clone().unwrap_or_default();
        let parent = Parent::new(name, profile.spec);
        IndexedCloudProfile { metadata: profile.metadata, parent, status: profile.status.unwrap_or_default() }
    }

    /// Returns whether the profile is being deleted and therefore accepts no new dependents.
    pub fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Returns whether the annotation is set to `"true"`.
    pub fn is_annotation_true(&self, annotation: &str) -> bool {
        is_annotation_true(&self.metadata, annotation)
    }
}

/// Returns whether the annotation is set to `"true"`.
pub fn is_annotation_true(metadata: &ObjectMeta, annotation: &str) -> bool {
    metadata.annotations.as_ref().and_then(|all| all.get(annotation)).is_some_and(|value| value == "true")
}

/// The key of a CloudProfile or a private profile.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProfileKey {
    /// The name of a CloudProfile.
    Cloud(String),
    /// The namespace and [qualified name](PrivateKind::qualify) of a private profile.
    Private(ObjectKey),
}

impl ProfileKey {
    /// Resolves a reference from a Shoot in `namespace`.
    pub fn of(reference: &Reference, namespace: &str) -> Self {
        match reference.kind {
            ProfileKind::CloudProfile => ProfileKey::Cloud(reference.name.clone()),
            ProfileKind::PrivateCloudProfile => ProfileKey::Private(ObjectKey::new(namespace, reference.name.clone())),
        }
    }
}

impl fmt::Display for ProfileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProfileKey::Cloud(name) => write!(f, "CloudProfile {name}"),
            ProfileKey::Private(key) => {
                let (kind, key) = PrivateKind::split_key(key);
                write!(f, "{} {key}", kind.as_str())
            }
        }
    }
}

/// The machine type and the architecture that a worker pool specifies.
pub(super) type PoolMachine = (String, Option<String>);

/// The machines that use each image and version.
type Images = BTreeMap<(String, String), Vec<PoolMachine>>;

/// The cached form of a Shoot: its profile and the entries that it uses.
#[derive(Clone, Debug)]
pub struct CachedShoot {
    /// The name, namespace, UID, resource version, deletion timestamp and finalizers.
    pub metadata: ObjectMeta,
    /// The Shoot's profile, or `None` if it has no valid reference.
    pub profile: Option<ProfileKey>,
    /// Set if the spec is undecodable.
    pub unclear: Option<DecodeFailure>,
    kubernetes: BTreeSet<String>,
    images: Images,
    parts: BTreeSet<(Part, String)>,
    maintenance: Option<Maintenance>,
}

impl CachedShoot {
    /// Extracts the cached fields from a Shoot.
    pub fn read(shoot: &Shoot) -> Self {
        let metadata = trim_metadata(&shoot.metadata);
        let namespace = metadata.namespace.as_deref().unwrap_or_default();
        let profile = used_profile(&shoot.spec).map(|reference| ProfileKey::of(&reference, namespace));
        let (kubernetes, images) = versions_of(&shoot.spec);
        let parts = used_parts(&shoot.spec).map(|(part, name)| (part, name.to_owned())).collect();
        CachedShoot {
            metadata,
            profile,
            unclear: None,
            kubernetes,
            images,
            parts,
            maintenance: Some(Maintenance::of(shoot)),
        }
    }

    /// Extracts the fields that are still available from an undecodable Shoot.
    pub fn from_undecodable(shoot: &Undecodable) -> Self {
        let metadata = trim_metadata(&shoot.metadata);
        let profile = profile_of(&shoot.spec, metadata.namespace.as_deref().unwrap_or_default());
        let unclear = Some(DecodeFailure { why: shoot.why.clone(), profile: profile.is_err() });
        let kubernetes = BTreeSet::new();
        let images = Images::new();
        let profile = profile.unwrap_or_default();
        CachedShoot { metadata, profile, unclear, kubernetes, images, parts: BTreeSet::new(), maintenance: None }
    }

    /// Returns the fields that the maintenance reads, unless the Shoot is undecodable.
    pub fn maintenance(&self) -> Option<&Maintenance> {
        self.maintenance.as_ref()
    }

    /// Returns whether the Shoot uses or might use `profile`.
    pub fn may_use(&self, profile: &ProfileKey) -> bool {
        let is_visible = || match profile {
            ProfileKey::Cloud(_) => true,
            ProfileKey::Private(key) => Some(&key.namespace) == self.metadata.namespace.as_ref(),
        };
        match &self.unclear {
            Some(DecodeFailure { profile: true, .. }) => is_visible(),
            _ => self.profile.as_ref() == Some(profile),
        }
    }

    /// Returns whether the Shoot prevents the removal of an image version that only its private profile defines.
    pub fn keeps_image(&self, image: &str, version: &str) -> bool {
        self.is_live() && self.uses(&VersionKey::Image(image, version))
    }

    /// Returns the Shoot's name for messages, marked if the Shoot is undecodable.
    pub fn display_name(&self) -> String {
        display_name(self.metadata.name.as_deref().unwrap_or_default(), self.unclear.is_some())
    }

    /// Returns whether the Shoot uses or might use a version.
    pub fn uses(&self, key: &VersionKey<'_>) -> bool {
        if self.unclear.is_some() {
            return true;
        }
        match key {
            VersionKey::Kubernetes(version) => self.kubernetes.contains(*version),
            VersionKey::Image(image, version) => {
                // `18.4` and `18.04` are the same prefix.
                let prefix = Prefix::parse(version);
                let is_same = |used: &str| used == *version || (prefix.is_some() && Prefix::parse(used) == prefix);
                self.images.keys().any(|(name, used)| name == image && is_same(used))
            }
        }
    }

    /// Returns whether two states of a Shoot are equivalent for the reconciliation of profiles.
    pub fn has_same_usage(&self, other: &Self) -> bool {
        (&self.profile, &self.unclear, &self.kubernetes, self.is_live(), &self.metadata.uid)
            == (&other.profile, &other.unclear, &other.kubernetes, other.is_live(), &other.metadata.uid)
            && self.images == other.images
    }

    /// Returns the versions that the Shoot is known to use.
    pub fn versions(&self) -> impl Iterator<Item = VersionKey<'_>> {
        let kubernetes = self.kubernetes.iter().map(|version| VersionKey::Kubernetes(version));
        kubernetes.chain(self.images.keys().map(|(image, version)| VersionKey::Image(image, version)))
    }

    /// Returns the same versions, and repeats an image's for each pool that uses it.
    pub(super) fn versions_by_machine(&self) -> impl Iterator<Item = (VersionKey<'_>, Option<&PoolMachine>)> {
        let kubernetes = self.kubernetes.iter().map(|version| (VersionKey::Kubernetes(version), None));
        kubernetes.chain(self.images.iter().flat_map(|((image, version), machines)| {
            machines.iter().map(move |machine| (VersionKey::Image(image, version), Some(machine)))
        }))
    }

    /// Returns the machine types, volume types and region that the Shoot is known to use.
    pub fn parts(&self) -> impl Iterator<Item = (Part, &str)> {
        self.parts.iter().map(|(part, name)| (*part, name.as_str()))
    }

    /// Returns whether the Shoot is not terminating. Only live Shoots prevent the removal of versions.
    pub fn is_live(&self) -> bool {
        self.metadata.deletion_timestamp.is_none()
    }
}

impl From<Stored<Shoot>> for CachedShoot {
    fn from(shoot: Stored<Shoot>) -> Self {
        match shoot {
            Stored::Read(shoot) => CachedShoot::read(&shoot),
            Stored::Unread(shoot) => CachedShoot::from_undecodable(&shoot),
        }
    }
}

/// Copies only the metadata that the catalog needs. Annotations and managed fields are many times larger.
fn trim_metadata(metadata: &ObjectMeta) -> ObjectMeta {
    ObjectMeta {
        name: metadata.name.clone(),
        namespace: metadata.namespace.clone(),
        uid: metadata.uid.clone(),
        resource_version: metadata.resource_version.clone(),
        deletion_timestamp: metadata.deletion_timestamp.clone(),
        // A terminating Shoot exists until its last finalizer is removed.
        finalizers: metadata.finalizers.clone(),
        ..ObjectMeta::default()
    }
}

fn versions_of(spec: &ShootSpec) -> (BTreeSet<String>, Images) {
    let kubernetes = used_kubernetes(spec).map(str::to_owned).collect();
    let mut images = Images::new();
    for worker in workers(spec) {
        let Some((image, version)) = image_of(worker) else { continue };
        let machine = (worker.machine.type_.clone(), worker.machine.architecture.clone());
        images.entry((image.to_owned(), version.to_owned())).or_default().push(machine);
    }
    (kubernetes, images)
}

/// A profile in the index.
#[derive(Clone, Debug)]
enum Entry<T> {
    Decoded(Arc<T>),
    Undecodable(Arc<UndecodableProfile>),
}

impl<T> Entry<T> {
    fn decoded(&self) -> Option<&Arc<T>> {
        match self {
            Entry::Decoded(profile) => Some(profile),
            Entry::Undecodable(_) => None,
        }
    }

    fn undecodable(&self) -> Option<&Arc<UndecodableProfile>> {
        match self {
            Entry::Decoded(_) => None,
            Entry::Undecodable(profile) => Some(profile),
        }
    }
}

impl Entry<CachedProfile> {
    /// Returns the name of the parent, if known.
    fn parent(&self) -> Option<&String> {
        match self {
            Entry::Decoded(profile) => Some(&profile.spec.parent.name),
            Entry::Undecodable(profile) => profile.parent.as_ref(),
        }
    }

    /// Returns this profile's contribution to its parent's counters, given the number of its Shoots.
    fn counts(&self, shoots: usize) -> ChildCounts {
        let is_valid = self.decoded().is_some_and(|profile| !is_invalid(&profile.status));
        ChildCounts { invalid: usize::from(!is_valid), shoots }
    }
}

/// All known profiles and Shoots, indexed by dependency.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    profiles: BTreeMap<String, Entry<IndexedCloudProfile>>,
    private: BTreeMap<ObjectKey, Entry<CachedProfile>>,
    shoots: BTreeMap<ObjectKey, Arc<CachedShoot>>,
    /// Private profiles by the name of their parent, which might not exist.
    children: BTreeMap<String, BTreeSet<ObjectKey>>,
    /// Undecodable objects are rare, so queries scan this set and `undecodable_shoots`.
    undecodable_private: BTreeSet<ObjectKey>,
    /// The private profiles whose versions or images were written without admission.
    pub(super) unadmitted: BTreeSet<ObjectKey>,
    /// Shoots by their profile, which might not exist.
    shoots_by_profile: BTreeMap<ProfileKey, BTreeSet<ObjectKey>>,
    undecodable_shoots: BTreeSet<ObjectKey>,
    /// Counters for each key of `children`.
    child_counts: BTreeMap<String, ChildCounts>,
}

/// Counters over the private profiles of one CloudProfile.
#[derive(Clone, Copy, Debug, Default)]
struct ChildCounts {
    /// Number of private profiles that are not fully rendered.
    invalid: usize,
    /// Number of Shoots that use one of the private profiles.
    shoots: usize,
}

/// The number of dependents of a CloudProfile, including undecodable objects that might depend on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct DependentCounts {
    pub(super) children: usize,
    /// Known children that are undecodable, or whose status reports `Invalid` or `TooLarge`.
    pub(super) invalid: usize,
    /// Shoots that use the profile or one of its children.
    pub(super) shoots: usize,
    /// Undecodable objects among `children` and `shoots`.
    pub(super) undecodable: usize,
}

/// Returns whether the stored status reports the private profile as invalid, too large or not admitted.
fn is_invalid(status: &CachedStatus) -> bool {
    let rendered = conditions::find(&status.conditions, ConditionType::Rendered);
    let reasons = [
        CatalogReason::Invalid.as_str(),
        CatalogReason::TooLarge.as_str(),
        AdmissionReason::AdmissionBypassed.as_str(),
    ];
    rendered.is_some_and(|condition| reasons.contains(&condition.reason.as_str()))
}

/// Moves `member` between groups, and drops the old group if it becomes empty.
fn regroup<K: Ord>(groups: &mut BTreeMap<K, BTreeSet<ObjectKey>>, from: Option<&K>, to: Option<K>, member: &ObjectKey) {
    if from == to.as_ref() {
        return;
    }
    if let Some((from, members)) = from.and_then(|from| Some((from, groups.get_mut(from)?))) {
        members.remove(member);
        if members.is_empty() {
            groups.remove(from);
        }
    }
    if let Some(to) = to {
        groups.entry(to).or_default().insert(member.clone());
    }
}

impl Catalog {
    /// Inserts or replaces a CloudProfile. `None` removes it.
    pub fn set_profile(&mut self, name: &str, profile: Option<Arc<IndexedCloudProfile>>) {
        match profile {
            Some(profile) => _ = self.profiles.insert(name.to_owned(), Entry::Decoded(profile)),
            None => _ = self.profiles.remove(name),
        }
    }

    /// Inserts or replaces a CloudProfile as undecodable.
    pub fn set_undecodable_profile(&mut self, name: &str, profile: Arc<UndecodableProfile>) {
        self.profiles.insert(name.to_owned(), Entry::Undecodable(profile));
    }

    /// Records whether admission has seen a private profile. If not, it is not rendered and loses no expired versions.
    pub fn set_admitted(&mut self, key: &ObjectKey, is_admitted: bool) {
        _ = if is_admitted { self.unadmitted.remove(key) } else { self.unadmitted.insert(key.clone()) };
    }

    /// Inserts or replaces a PrivateCloudProfile. `None` removes it.
    pub fn set_private(&mut self, key: &ObjectKey, profile: Option<Arc<CachedProfile>>) {
        self.update_private(key, profile.map(Entry::Decoded));
    }

    /// Inserts or replaces a PrivateCloudProfile as undecodable.
    pub fn set_undecodable_private(&mut self, key: &ObjectKey, profile: Arc<UndecodableProfile>) {
        self.update_private(key, Some(Entry::Undecodable(profile)));
    }

    fn update_private(&mut self, key: &ObjectKey, profile: Option<Entry<CachedProfile>>) {
        let shoots = self.shoots_by_profile.get(&ProfileKey::Private(key.clone())).map_or(0, BTreeSet::len);
        let parent = profile.as_ref().and_then(Entry::parent).cloned();
        if let (Some(profile), Some(parent)) = (&profile, &parent) {
            let delta = profile.counts(shoots);
            let counts = self.child_counts.entry(parent.clone()).or_default();
            *counts = ChildCounts { invalid: counts.invalid + delta.invalid, shoots: counts.shoots + delta.shoots };
        }
        if profile.as_ref().is_some_and(|profile| profile.undecodable().is_some()) {
            self.undecodable_private.insert(key.clone());
        } else {
            self.undecodable_private.remove(key);
        }
        let before = match profile {
            Some(profile) => self.private.insert(key.clone(), profile),
            None => self.private.remove(key),
        };
        regroup(&mut self.children, before.as_ref().and_then(Entry::parent), parent, key);
        let Some((before, name)) = before.as_ref().and_then(|before| Some((before, before.parent()?))) else { return };
        let delta = before.counts(shoots);
        if !self.children.contains_key(name) {
            self.child_counts.remove(name);
        } else if let Some(counts) = self.child_counts.get_mut(name) {
            *counts = ChildCounts { invalid: counts.invalid - delta.invalid, shoots: counts.shoots - delta.shoots };
        }
    }

    /// Inserts or replaces a Shoot. `None` removes it.
    pub fn set_shoot(&mut self, key: &ObjectKey, shoot: Option<Arc<CachedShoot>>) {
        let new_profile = shoot.as_ref().and_then(|shoot| shoot.profile.clone());
        if shoot.as_ref().is_some_and(|shoot| shoot.unclear.is_some()) {
            self.undecodable_shoots.insert(key.clone());
        } else {
            self.undecodable_shoots.remove(key);
        }
        let before = match shoot {
            Some(shoot) => self.shoots.insert(key.clone(), shoot),
            None => self.shoots.remove(key),
        };
        let old_profile = before.as_ref().and_then(|before| before.profile.as_ref());
        // Increment first, so that the counter cannot underflow.
        if let Some(counts) = new_profile.as_ref().and_then(|new_profile| self.parent_counts(new_profile)) {
            counts.shoots += 1;
        }
        if let Some(counts) = old_profile.and_then(|old_profile| self.parent_counts(old_profile)) {
            counts.shoots -= 1;
        }
        regroup(&mut self.shoots_by_profile, old_profile, new_profile, key);
    }

    /// Returns the counters of a private profile's parent, if known.
    fn parent_counts(&mut self, profile: &ProfileKey) -> Option<&mut ChildCounts> {
        let ProfileKey::Private(key) = profile else { return None };
        self.child_counts.get_mut(self.private.get(key)?.parent()?)
    }

    /// Returns the CloudProfile if it exists and is decodable.
    pub fn profile(&self, name: &str) -> Option<&Arc<IndexedCloudProfile>> {
        self.profiles.get(name)?.decoded()
    }

    /// Returns the PrivateCloudProfile if it exists and is decodable.
    pub fn private(&self, key: &ObjectKey) -> Option<&Arc<CachedProfile>> {
        self.private.get(key)?.decoded()
    }

    /// Returns the profile if it exists but is undecodable.
    pub fn undecodable(&self, profile: &ProfileKey) -> Option<&Arc<UndecodableProfile>> {
        match profile {
            ProfileKey::Cloud(name) => self.profiles.get(name)?.undecodable(),
            ProfileKey::Private(key) => self.private.get(key)?.undecodable(),
        }
    }

    /// Returns the Shoot if it exists.
    pub fn shoot(&self, key: &ObjectKey) -> Option<&Arc<CachedShoot>> {
        self.shoots.get(key)
    }

    /// Returns the names of all CloudProfiles.
    pub fn profile_names(&self) -> impl Iterator<Item = &String> {
        self.profiles.keys()
    }

    /// Returns all profiles that a Shoot in `namespace` can reference.
    pub fn visible_to(&self, namespace: &str) -> Vec<ProfileKey> {
        let private = self.private.keys().filter(|key| key.namespace == namespace).cloned().map(ProfileKey::Private);
        self.profiles.keys().cloned().map(ProfileKey::Cloud).chain(private).collect()
    }

    fn children_with_unknown_parent(&self) -> impl Iterator<Item = &ObjectKey> {
        let is_unknown = |key: &&ObjectKey| self.private.get(key).is_some_and(|profile| profile.parent().is_none());
        self.undecodable_private.iter().filter(is_unknown)
    }

    fn shoots_with_unknown_profile(&self) -> impl Iterator<Item = (&ObjectKey, &Arc<CachedShoot>)> {
        let is_unknown = |shoot: &CachedShoot| shoot.unclear.as_ref().is_some_and(|unclear| unclear.profile);
        self.undecodable_shoots().filter(move |(_, shoot)| is_unknown(shoot))
    }

    fn undecodable_shoots(&self) -> impl Iterator<Item = (&ObjectKey, &Arc<CachedShoot>)> {
        self.undecodable_shoots.iter().filter_map(|key| Some((key, self.shoots.get(key)?)))
    }

    /// Returns the decodable private profiles of a CloudProfile, sorted by key.
    pub fn children(&self, parent: &str) -> impl Iterator<Item = (&ObjectKey, &Arc<CachedProfile>)> {
        let keys = self.children.get(parent).into_iter().flatten();
        keys.filter_map(|key| Some((key, self.private(key)?)))
    }

    /// Returns the undecodable private profiles that have or might have this parent.
    pub fn undecodable_children(&self, parent: &str) -> impl Iterator<Item = (&ObjectKey, &Arc<UndecodableProfile>)> {
        let all = self.undecodable_private.iter().filter_map(|key| Some((key, self.private.get(key)?.undecodable()?)));
        all.filter(move |(_, profile)| profile.parent.as_deref().is_none_or(|name| name == parent))
    }

    /// Returns the Shoots that use `profile` directly, sorted by key, followed by undecodable Shoots that might use it.
    pub fn shoots_on(&self, profile: &ProfileKey) -> impl Iterator<Item = (&ObjectKey, &Arc<CachedShoot>)> {
        let keys = self.shoots_by_profile.get(profile).into_iter().flatten();
        let known = keys.filter_map(|key| Some((key, self.shoots.get(key)?)));
        let possible: Vec<_> = self.shoots_with_unknown_profile().filter(|(_, shoot)| shoot.may_use(profile)).collect();
        known.chain(possible)
    }

    /// Returns the Shoots that use or might use a CloudProfile, directly or through a private profile.
    pub fn dependent_shoots(&self, parent: &str) -> impl Iterator<Item = (&ObjectKey, &Arc<CachedShoot>)> {
        let child_key = |key: &ObjectKey| ProfileKey::Private(key.clone());
        let children =
            self.children.get(parent).into_iter().flatten().chain(self.children_with_unknown_parent()).map(child_key);
        let profiles = std::iter::once(ProfileKey::Cloud(parent.to_owned())).chain(children);
        let keys = profiles.flat_map(|profile| self.shoots_by_profile.get(&profile).into_iter().flatten());
        keys.filter_map(|key| Some((key, self.shoots.get(key)?))).chain(self.shoots_with_unknown_profile())
    }

    /// Returns the private profiles that Shoots reference but that are not in the index.
    pub fn missing_private_profiles(&self) -> BTreeSet<ObjectKey> {
        let private = self.shoots_by_profile.keys().filter_map(|profile| match profile {
            ProfileKey::Private(key) => Some(key),
            ProfileKey::Cloud(_) => None,
        });
        private.filter(|key| !self.private.contains_key(key)).cloned().collect()
    }

    /// Counts the dependents of a CloudProfile. The cost grows only with the number of undecodable objects.
    pub(super) fn count_dependents(&self, parent: &str) -> DependentCounts {
        let count_shoots = |profile: ProfileKey| self.shoots_by_profile.get(&profile).map_or(0, BTreeSet::len);
        let ChildCounts { invalid, shoots } = self.child_counts.get(parent).copied().unwrap_or_default();
        let possible: usize =
            self.children_with_unknown_parent().map(|key| count_shoots(ProfileKey::Private(key.clone()))).sum();
        let direct = count_shoots(ProfileKey::Cloud(parent.to_owned()));
        let undecodable_shoots =
            self.undecodable_shoots().filter(|(_, shoot)| self.may_depend_on(shoot, parent)).count();
        DependentCounts {
            children: self.children.get(parent).map_or(0, BTreeSet::len) + self.children_with_unknown_parent().count(),
            invalid,
            shoots: direct + shoots + possible + self.shoots_with_unknown_profile().count(),
            undecodable: self.undecodable_children(parent).count() + undecodable_shoots,
        }
    }

    /// Returns whether an undecodable Shoot uses or might use a CloudProfile or one of its children.
    fn may_depend_on(&self, shoot: &CachedShoot, parent: &str) -> bool {
        if shoot.may_use(&ProfileKey::Cloud(parent.to_owned())) {
            return true;
        }
        let Some(ProfileKey::Private(key)) = &shoot.profile else { return false };
        self.private.get(key).is_some_and(|profile| profile.parent().is_none_or(|name| name == parent))
    }
}

#[cfg(test)]
mod tests;
