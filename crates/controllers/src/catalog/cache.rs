//! The catalog's cache: its objects, their index and the work queues. It does no I/O.

use std::collections::BTreeSet;
use std::sync::{Arc, RwLockReadGuard};
use std::time::Duration;

use allotment_api::catalog::KeptProfile;
use allotment_core::catalog::{Catalog, KeptShoot, Offer, ProfileKey};
use kube::Resource;
use kube::runtime::watcher::Event;
use tracing::{info, warn};

use super::cached::Entry;
use super::expiry_timer::ExpiryDates;
use crate::framework::{Change, FailureSignal, ObjectCache, ObjectKey, Queue, Shared};

/// Delay that batches changes to a profile's dependents into one status update. A thousand dependents can change at
/// once, and each status is about 100 KB. Later changes do not extend the delay.
const DEBOUNCE_DELAY: Duration = Duration::from_secs(1);

/// The cached objects and their index.
#[derive(Debug, Default)]
pub(crate) struct State {
    catalog: Catalog,
    profiles: ObjectCache<Entry<Offer>>,
    private: ObjectCache<Entry<KeptProfile>>,
    shoots: ObjectCache<Entry<KeptShoot>>,
}

/// The catalog, shared by watches and controllers.
#[derive(Debug, Default)]
pub(crate) struct CatalogCache {
    state: Shared<State>,
    /// Profiles of both kinds; CloudProfiles are those without a namespace.
    pub(crate) queue: Arc<Queue<ObjectKey>>,
    /// When which of them has to be looked at although nothing changes.
    pub(super) dates: ExpiryDates,
    /// Shoots that cannot be read, of which that is still to be told.
    pub(crate) undecodable_shoots: Arc<Queue<ObjectKey>>,
}

/// A kind that the catalog mirrors.
pub(crate) trait Mirrored: Resource<DynamicType = ()> + Clone + Sized + Send + Sync + 'static {
    /// Where its objects are kept.
    fn mirror(state: &mut State) -> &mut ObjectCache<Self>;
    /// The same to read.
    fn mirrored(state: &State) -> &ObjectCache<Self>;
    /// Brings the index up to date.
    fn index(catalog: &mut Catalog, change: &Change<Self>);
    /// The profile that has to be looked at when it changes: itself, if it is one.
    fn itself(change: &Change<Self>) -> Option<ObjectKey>;
    /// Why it cannot be read, if so.
    fn decode_error(&self) -> Option<&str>;
    /// Has others looked at whom the change concerns; `catalog` is as it is afterwards.
    fn wake(catalog: &Catalog, queue: &Queue<ObjectKey>, change: &Change<Self>);
}

impl CatalogCache {
    /// Nothing yet. The alarm is rung when a change of it panicked half-way.
    pub(crate) fn ringing(failure_signal: FailureSignal) -> Self {
        CatalogCache { state: Shared::new(State::default(), failure_signal), ..CatalogCache::default() }
    }

    /// Looks at all that is known. Never across an await.
    pub(crate) fn with<T>(&self, look: impl FnOnce(&Catalog) -> T) -> T {
        look(&self.read().catalog)
    }

    /// Takes in what a watch says.
    pub(crate) fn watched<K: Mirrored>(&self, event: Event<K>) {
        self.change(true, |state| K::mirror(state).apply_event(event));
    }

    /// Takes in what a write or a read of ours was answered with.
    pub(crate) fn seen<K: Mirrored>(&self, object: K) {
        self.change(true, |state| K::mirror(state).apply_response(object).into_iter().collect());
    }

    /// Takes in a profile that was just given the status that it should have: it need not be looked at for that.
    pub(crate) fn settled<K: Mirrored>(&self, object: K) {
        self.change(false, |state| K::mirror(state).apply_response(object).into_iter().collect());
    }

    /// The API says that an object is not there any more.
    pub(super) fn gone<K: Mirrored>(&self, key: &ObjectKey, uid: &str) {
        self.change(true, |state| K::mirror(state).forget(key, uid).into_iter().collect());
    }

    /// Returns the UID of the cached object with this key.
    pub(super) fn uid_of<K: Mirrored>(&self, key: &ObjectKey) -> Option<String> {
        K::mirrored(&self.read()).get(key)?.meta().uid.clone()
    }

    /// Returns the keys and UIDs of cached objects that are missing from a list taken at resource version `at`. Objects
    /// newer than the list are skipped.
    pub(super) fn missing_from_list<K: Mirrored>(
        &self,
        namespace: Option<&str>,
        listed: &BTreeSet<ObjectKey>,
        at: Option<&str>,
    ) -> Vec<(ObjectKey, String)> {
        let Some(at) = parse_version(at) else { return Vec::new() };
        let state = self.read();
        let is_old =
            |object: &K| parse_version(object.meta().resource_version.as_deref()).is_some_and(|version| version <= at);
        let missing = |(key, object): (&ObjectKey, &Arc<K>)| {
            let is_missing = !listed.contains(key) && is_old(object);
            object.meta().uid.clone().filter(|_| is_missing).map(|uid| (key.clone(), uid))
        };
        let cached = K::mirrored(&state);
        match namespace {
            Some(namespace) => cached.in_namespace(namespace).filter_map(missing).collect(),
            None => cached.iter().filter_map(missing).collect(),
        }
    }

    /// Returns whether the cache has this version of the object or a newer one.
    pub(crate) fn is_current<K: Mirrored>(&self, metadata: &kube::api::ObjectMeta) -> bool {
        let state = self.read();
        let Some(cached) = K::mirrored(&state).get(&ObjectKey::of(metadata)) else { return false };
        let (current, listed) = (cached.meta().resource_version.as_deref(), metadata.resource_version.as_deref());
        match (parse_version(current), parse_version(listed)) {
            (Some(current), Some(listed)) => current >= listed,
            _ => current == listed,
        }
    }

    /// Says once of an object that it cannot be read, and that it can be again.
    fn tell_unread<K: Mirrored>(&self, change: &Change<K>) {
        let why = |side: &Option<Arc<K>>| side.as_ref().and_then(|object| object.decode_error().map(str::to_owned));
        let (before, after) = (why(&change.before), why(&change.after));
        if before == after {
            return;
        }
        let (kind, key) = (K::kind(&()), &change.key);
        match after {
            Some(why) => {
                warn!(%kind, object = %key, %why, "it cannot be read and is passed over; put its spec right or delete it");
                if K::itself(change).is_none() {
                    self.undecodable_shoots.add(key.clone());
                }
            }
            None => info!(%kind, object = %key, "what could not be read is put right or gone"),
        }
    }

    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }

    fn change<K: Mirrored>(&self, wakes_itself: bool, change: impl FnOnce(&mut State) -> Vec<Change<K>>) {
        let mut state = self.state.write();
        for change in change(&mut state) {
            K::index(&mut state.catalog, &change);
            self.tell_unread(&change);
            if let Some(key) = K::itself(&change).filter(|_| wakes_itself) {
                self.queue.add(key);
            }
            K::wake(&state.catalog, &self.queue, &change);
        }
    }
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
        ProfileKey::Cloud(name) => catalog.profile(name).is_some_and(|offer| offer.is_going()),
        ProfileKey::Private(key) => {
            catalog.private(key).is_some_and(|profile| profile.metadata.deletion_timestamp.is_some())
        }
    };
    let terminating =
        terminating || catalog.unread(profile).is_some_and(|profile| profile.metadata.deletion_timestamp.is_some());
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

impl Mirrored for Entry<Offer> {
    fn mirror(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.profiles
    }

    fn mirrored(state: &State) -> &ObjectCache<Self> {
        &state.profiles
    }

    fn index(catalog: &mut Catalog, change: &Change<Self>) {
        let name = &change.key.name;
        match change.after.as_deref() {
            Some(Entry::Decoded(offer)) => catalog.set_profile(name, Some(offer.clone())),
            Some(Entry::Undecodable(profile)) => catalog.set_unread_profile(name, profile.clone()),
            None => catalog.set_profile(name, None),
        }
    }

    fn itself(change: &Change<Self>) -> Option<ObjectKey> {
        Some(change.key.clone())
    }

    fn decode_error(&self) -> Option<&str> {
        Entry::decode_error(self)
    }

    fn wake(catalog: &Catalog, queue: &Queue<ObjectKey>, change: &Change<Self>) {
        fn offer(side: &Option<Arc<Entry<Offer>>>) -> Option<&Arc<Offer>> {
            match side.as_deref()? {
                Entry::Decoded(offer) => Some(offer),
                Entry::Undecodable(_) => None,
            }
        }
        let inherited_state = |side: &Option<Arc<Self>>| {
            let profile = side.as_ref()?;
            let metadata = profile.meta();
            Some((
                metadata.uid.clone(),
                metadata.generation,
                metadata.deletion_timestamp.is_some(),
                offer(side).is_some(),
            ))
        };
        let same_spec = || {
            let spec = |side| offer(side).map(|offer| offer.parent.spec().clone());
            spec(&change.before) == spec(&change.after)
        };
        if inherited_state(&change.before) == inherited_state(&change.after) && same_spec() {
            return;
        }
        for (child, _) in catalog.children(&change.key.name) {
            queue.add(child.clone());
        }
    }
}

impl Mirrored for Entry<KeptProfile> {
    fn mirror(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.private
    }

    fn mirrored(state: &State) -> &ObjectCache<Self> {
        &state.private
    }

    fn index(catalog: &mut Catalog, change: &Change<Self>) {
        match change.after.as_deref() {
            Some(Entry::Decoded(profile)) => catalog.set_private(&change.key, Some(profile.clone())),
            Some(Entry::Undecodable(profile)) => catalog.set_unread_private(&change.key, profile.clone()),
            None => catalog.set_private(&change.key, None),
        }
    }

    fn itself(change: &Change<Self>) -> Option<ObjectKey> {
        Some(change.key.clone())
    }

    fn decode_error(&self) -> Option<&str> {
        Entry::decode_error(self)
    }

    fn wake(catalog: &Catalog, queue: &Queue<ObjectKey>, change: &Change<Self>) {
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
        for side in [&change.before, &change.after].into_iter().flatten() {
            enqueue_parents(
                catalog,
                queue,
                match side.as_ref() {
                    Entry::Decoded(profile) => Some(&profile.spec.parent.name),
                    Entry::Undecodable(profile) => profile.parent.as_ref(),
                },
            );
        }
    }
}

impl Mirrored for Entry<KeptShoot> {
    fn mirror(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.shoots
    }

    fn mirrored(state: &State) -> &ObjectCache<Self> {
        &state.shoots
    }

    fn index(catalog: &mut Catalog, change: &Change<Self>) {
        catalog.set_shoot(&change.key, shoot(&change.after).cloned());
    }

    fn itself(_change: &Change<Self>) -> Option<ObjectKey> {
        None
    }

    fn decode_error(&self) -> Option<&str> {
        Entry::decode_error(self)
    }

    fn wake(catalog: &Catalog, queue: &Queue<ObjectKey>, change: &Change<Self>) {
        if let (Some(before), Some(after)) = (shoot(&change.before), shoot(&change.after))
            && before.uses_the_same(after)
        {
            return;
        }
        for side in [&change.before, &change.after].into_iter().filter_map(shoot) {
            if side.unclear.as_ref().is_some_and(|unclear| unclear.profile) {
                for profile in catalog.open_to(&change.key.namespace) {
                    dependents_changed(catalog, queue, &profile);
                }
            }
            let Some(profile) = &side.profile else { continue };
            dependents_changed(catalog, queue, profile);
            let ProfileKey::Private(key) = profile else { continue };
            if let Some(private) = catalog.private(key) {
                enqueue_parents(catalog, queue, Some(&private.spec.parent.name));
            } else if let Some(private) = catalog.unread(profile) {
                enqueue_parents(catalog, queue, private.parent.as_ref());
            }
        }
    }
}

fn shoot(side: &Option<Arc<Entry<KeptShoot>>>) -> Option<&Arc<KeptShoot>> {
    match side.as_deref()? {
        Entry::Decoded(shoot) => Some(shoot),
        // Undecodable Shoots are also cached as `Decoded`.
        Entry::Undecodable(_) => None,
    }
}
