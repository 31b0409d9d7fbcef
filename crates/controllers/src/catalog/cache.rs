//! The catalog's cache: its objects, their index and the work queues. It does no I/O.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::AUTOMATIC_UPGRADES;
use allotment_api::catalog::{CachedNamespacedProfile, CachedProfile};
use allotment_core::catalog::{CachedShoot, Catalog, IndexedCloudProfile, PrivateKind, ProfileKey};
use allotment_framework::{Change, ObjectCache, ObjectKey, Queue};
use kube::Resource;
use tracing::{info, warn};

use super::cached::{CachedForm, Entry};
use super::expiry_timer::ExpiryDates;
use crate::admission_check::Trust;
use crate::area::{Cache, CacheState, Cached};

/// Delay that batches changes to a profile's dependents into one status update. A thousand dependents can change at
/// once, and each status is about 100 KB. Later changes do not extend the delay.
const DEBOUNCE_DELAY: Duration = Duration::from_secs(1);

/// The cached objects and their index.
#[derive(Debug, Default)]
pub(crate) struct State {
    catalog: Catalog,
    trust: Trust,
    pub(super) profiles: ObjectCache<Entry<IndexedCloudProfile>>,
    pub(super) private: ObjectCache<Entry<CachedProfile>>,
    pub(super) namespaced: ObjectCache<Entry<CachedNamespacedProfile>>,
    pub(super) shoots: ObjectCache<Entry<CachedShoot>>,
}

#[derive(Debug, Default)]
pub(crate) struct Queues {
    /// Profiles of all kinds. CloudProfiles have an empty namespace, and private profiles a qualified name.
    pub(super) profiles: Arc<Queue<ObjectKey>>,
    /// Profiles to enqueue when one of their versions expires.
    pub(super) expiry: ExpiryDates,
    /// Shoots whose version may expire or be upgraded.
    pub(super) maintenance: Arc<Queue<ObjectKey>>,
    /// Undecodable Shoots that still need an Event.
    pub(super) undecodable_shoots: Arc<Queue<ObjectKey>>,
}

impl State {
    pub(super) fn new(trust: Trust) -> Self {
        State { trust, ..State::default() }
    }
}

impl CacheState for State {
    type Queues = Queues;
}

/// The cache of the catalog area.
pub(crate) type CatalogCache = Cache<State>;

impl CatalogCache {
    /// Calls `read` with the catalog index, under the read lock.
    pub(super) fn with<T>(&self, read: impl FnOnce(&Catalog) -> T) -> T {
        read(&self.read().catalog)
    }

    /// Returns the UID of the cached object with this key.
    pub(super) fn uid_of<T: CachedForm>(&self, key: &ObjectKey) -> Option<String> {
        T::entries(&self.read()).get(key)?.meta().uid.clone()
    }

    /// Returns the keys and UIDs of cached objects that are missing from a list taken at resource version `at`. Objects
    /// newer than the list are skipped.
    pub(super) fn missing_from_list<T: CachedForm>(
        &self,
        namespace: Option<&str>,
        listed: &BTreeSet<ObjectKey>,
        at: Option<&str>,
    ) -> Vec<(ObjectKey, String)> {
        let Some(at) = parse_version(at) else { return Vec::new() };
        let state = self.read();
        let is_old = |object: &Entry<T>| {
            parse_version(object.meta().resource_version.as_deref()).is_some_and(|version| version <= at)
        };
        let missing = |(key, object): (&ObjectKey, &Arc<Entry<T>>)| {
            if listed.contains(key) || !is_old(object) {
                return None;
            }
            let uid = object.meta().uid.clone()?;
            Some((key.clone(), uid))
        };
        let cached = T::entries(&state);
        match namespace {
            Some(namespace) => cached.in_namespace(namespace).filter_map(missing).collect(),
            None => cached.iter().filter_map(missing).collect(),
        }
    }

    /// Returns whether the cache has this version of the object or a newer one.
    pub(crate) fn is_current<T: CachedForm>(&self, metadata: &kube::api::ObjectMeta) -> bool {
        let state = self.read();
        let Some(cached) = T::entries(&state).get(&ObjectKey::of(metadata)) else { return false };
        let current = cached.meta().resource_version.as_deref();
        let listed = metadata.resource_version.as_deref();
        match (parse_version(current), parse_version(listed)) {
            (Some(current), Some(listed)) => current >= listed,
            _ => current == listed,
        }
    }
}

/// Logs a change in an object's decode error. Returns whether the object has a new error.
fn log_decode_error<T: CachedForm>(change: &Change<Entry<T>>) -> bool {
    let before = change.before.as_deref().and_then(Entry::decode_error);
    let after = change.after.as_deref().and_then(Entry::decode_error);
    if before == after {
        return false;
    }
    let kind = T::Kind::kind(&());
    let key = &change.key;
    match after {
        Some(error) => warn!(%kind, object = %key, %error, "skipping undecodable object; fix its spec or delete it"),
        None => info!(%kind, object = %key, "undecodable object was fixed or deleted"),
    }
    after.is_some()
}

/// Parses a resource version as a number, which Kubernetes allows since 1.35.
fn parse_version(version: Option<&str>) -> Option<u64> {
    version?.parse().ok()
}

/// Converts a profile key to a queue key.
pub(super) fn key_of(profile: &ProfileKey) -> ObjectKey {
    match profile {
        ProfileKey::Cloud(name) => ObjectKey::cluster_wide(name.clone()),
        ProfileKey::Private(key) => key.clone(),
    }
}

/// Converts a queue key to a profile key.
pub(super) fn profile_of(key: &ObjectKey) -> ProfileKey {
    match key.namespace.as_str() {
        "" => ProfileKey::Cloud(key.name.clone()),
        _ => ProfileKey::Private(key.clone()),
    }
}

/// Enqueues a profile whose dependents changed: immediately if it is terminating, and otherwise after a delay.
fn dependents_changed(catalog: &Catalog, queue: &Queue<ObjectKey>, profile: &ProfileKey) {
    let terminating = match profile {
        ProfileKey::Cloud(name) => catalog.profile(name).is_some_and(|offer| offer.is_terminating()),
        ProfileKey::Private(key) => {
            catalog.private(key).is_some_and(|profile| profile.metadata.deletion_timestamp.is_some())
        }
    };
    let terminating = terminating
        || catalog.undecodable(profile).is_some_and(|profile| profile.metadata.deletion_timestamp.is_some());
    queue.add_after(key_of(profile), if terminating { Duration::ZERO } else { DEBOUNCE_DELAY });
}

/// Enqueues the parent of a private profile, or every CloudProfile if the parent reference is undecodable.
fn enqueue_parents(catalog: &Catalog, queue: &Queue<ObjectKey>, parent: Option<&String>) {
    let enqueue = |name: &String| dependents_changed(catalog, queue, &ProfileKey::Cloud(name.clone()));
    match parent {
        Some(name) => enqueue(name),
        None => catalog.profile_names().for_each(enqueue),
    }
}

impl Cached<State> for Entry<IndexedCloudProfile> {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.profiles
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let name = &change.key.name;
        match change.after.as_deref() {
            Some(Entry::Decoded(offer)) => state.catalog.set_profile(name, Some(offer.clone())),
            Some(Entry::Undecodable(profile)) => state.catalog.set_undecodable_profile(name, profile.clone()),
            None => state.catalog.set_profile(name, None),
        }
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.profiles)
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        log_decode_error(change);
        let catalog = &state.catalog;
        let upgrades_shoots = |side| offer(side).map(|it| it.is_annotation_true(AUTOMATIC_UPGRADES));
        if affects_children(change) || upgrades_shoots(&change.before) != upgrades_shoots(&change.after) {
            for (shoot, _) in catalog.dependent_shoots(&change.key.name) {
                queues.maintenance.add(shoot.clone());
            }
        }
        if affects_children(change) {
            for (child, _) in catalog.children(&change.key.name) {
                queues.profiles.add(child.clone());
            }
        }
    }
}

/// Returns whether a change of a CloudProfile can change its private profiles. A change of its status cannot.
fn affects_children(change: &Change<Entry<IndexedCloudProfile>>) -> bool {
    let (before, after) = match (&change.before, &change.after) {
        (Some(before), Some(after)) => (before.meta(), after.meta()),
        (None, None) => return false,
        _ => return true,
    };
    let spec = |side| offer(side).map(|offer| offer.parent.spec());
    before.uid != after.uid
        || before.generation != after.generation
        || before.deletion_timestamp.is_some() != after.deletion_timestamp.is_some()
        || spec(&change.before) != spec(&change.after)
}

impl Cached<State> for Entry<CachedProfile> {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.private
    }

    fn index(state: &mut State, change: &Change<Self>) {
        let is_held =
            matches!(change.after.as_deref(), Some(Entry::Decoded(profile)) if !state.trust.admits_profile(profile));
        state.catalog.set_admitted(&change.key, !is_held);
        match change.after.as_deref() {
            Some(Entry::Decoded(profile)) => state.catalog.set_private(&change.key, Some(profile.clone())),
            Some(Entry::Undecodable(profile)) => state.catalog.set_undecodable_private(&change.key, profile.clone()),
            None => state.catalog.set_private(&change.key, None),
        }
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.profiles)
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        log_decode_error(change);
        state.enqueue_for_private(queues, change);
    }
}

impl Cached<State> for Entry<CachedNamespacedProfile> {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.namespaced
    }

    fn index(state: &mut State, change: &Change<Self>) {
        Entry::<CachedProfile>::index(state, &as_private(change));
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.profiles)
    }

    fn queue_key(key: &ObjectKey) -> ObjectKey {
        PrivateKind::Namespaced.key(key)
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        log_decode_error(change);
        state.enqueue_for_private(queues, &as_private(change));
    }
}

/// Converts the change of a NamespacedCloudProfile to the form and the key under which the catalog indexes it.
fn as_private(change: &Change<Entry<CachedNamespacedProfile>>) -> Change<Entry<CachedProfile>> {
    let convert = |entry: &Entry<CachedNamespacedProfile>| match entry {
        Entry::Decoded(profile) => Arc::new(Entry::Decoded(profile.profile().clone())),
        Entry::Undecodable(profile) => Arc::new(Entry::Undecodable(profile.clone())),
    };
    Change {
        key: PrivateKind::Namespaced.key(&change.key),
        before: change.before.as_deref().map(convert),
        after: change.after.as_deref().map(convert),
    }
}

impl State {
    /// Enqueues the Shoots and the parent of a private profile that has changed.
    fn enqueue_for_private(&self, queues: &Queues, change: &Change<Entry<CachedProfile>>) {
        let same_for_parent = match (change.before.as_deref(), change.after.as_deref()) {
            (Some(Entry::Decoded(before)), Some(Entry::Decoded(after))) => {
                before.spec == after.spec && before.status.conditions == after.status.conditions
            }
            (Some(Entry::Undecodable(before)), Some(Entry::Undecodable(after))) => before.parent == after.parent,
            _ => false,
        };
        if same_for_parent {
            return;
        }
        for (shoot, _) in self.catalog.shoots_on(&ProfileKey::Private(change.key.clone())) {
            queues.maintenance.add(shoot.clone());
        }
        for side in [&change.before, &change.after].into_iter().flatten() {
            let parent = match side.as_ref() {
                Entry::Decoded(profile) => Some(&profile.spec.parent.name),
                Entry::Undecodable(profile) => profile.parent.as_ref(),
            };
            enqueue_parents(&self.catalog, &queues.profiles, parent);
        }
    }
}

impl Cached<State> for Entry<CachedShoot> {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.shoots
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.catalog.set_shoot(&change.key, shoot(&change.after).cloned());
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        if log_decode_error(change) {
            queues.undecodable_shoots.add(change.key.clone());
        }
        let maintenance_inputs = |side| shoot(side).map(|shoot| (&shoot.profile, shoot.maintenance()));
        if maintenance_inputs(&change.before) != maintenance_inputs(&change.after) {
            queues.maintenance.add(change.key.clone());
        }
        let catalog = &state.catalog;
        let queue = &queues.profiles;
        if let Some(before) = shoot(&change.before)
            && let Some(after) = shoot(&change.after)
            && before.has_same_usage(after)
        {
            return;
        }
        for side in [&change.before, &change.after].into_iter().filter_map(shoot) {
            // A Shoot whose reference is undecodable might use any profile that its namespace can see.
            if side.unclear.as_ref().is_some_and(|unclear| unclear.profile) {
                for profile in catalog.visible_to(&change.key.namespace) {
                    dependents_changed(catalog, queue, &profile);
                }
            }
            let Some(profile) = &side.profile else { continue };
            dependents_changed(catalog, queue, profile);
            // The status of a CloudProfile also counts the Shoots of its private profiles.
            let ProfileKey::Private(key) = profile else { continue };
            if let Some(private) = catalog.private(key) {
                enqueue_parents(catalog, queue, Some(&private.spec.parent.name));
            } else if let Some(private) = catalog.undecodable(profile) {
                enqueue_parents(catalog, queue, private.parent.as_ref());
            }
        }
    }
}

fn shoot(side: &Option<Arc<Entry<CachedShoot>>>) -> Option<&Arc<CachedShoot>> {
    match side.as_deref()? {
        Entry::Decoded(shoot) => Some(shoot),
        // Undecodable Shoots are also cached as `Decoded`.
        Entry::Undecodable(_) => None,
    }
}

fn offer(side: &Option<Arc<Entry<IndexedCloudProfile>>>) -> Option<&Arc<IndexedCloudProfile>> {
    match side.as_deref()? {
        Entry::Decoded(offer) => Some(offer),
        Entry::Undecodable(_) => None,
    }
}
