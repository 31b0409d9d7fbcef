//! A cache of one kind, updated by a watch and by the responses to our own writes. It does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::Resource;
use kube::runtime::watcher::Event;

use super::ObjectKey;
use super::key_map::KeyMap;

/// A change to one cached object.
#[derive(Clone, Debug)]
pub struct Change<K> {
    /// The object's key.
    pub key: ObjectKey,
    /// The previous state, or `None` if the object was created.
    pub before: Option<Arc<K>>,
    /// The new state, or `None` if the object was deleted.
    pub after: Option<Arc<K>>,
}

/// All objects of one kind, by key.
///
/// # Guarantees
/// An object never reverts to an older state, and a late write response does not restore an object whose deletion the
/// watch has reported. A lagging watch does not restore the earlier states of an evicted object either.
///
/// Resource versions are compared as numbers, which Kubernetes allows since 1.35 (KEP-5504). If
/// they are not numeric, only the watch updates the cache.
///
/// # Caveats
/// `metadata.managedFields` is dropped: no controller reads it, and it would use more memory than everything else. An
/// update that omits it leaves it unchanged on the server.
#[derive(Debug)]
pub struct ObjectCache<K> {
    objects: KeyMap<Arc<K>>,
    /// Objects of the relist in progress.
    incoming: Option<KeyMap<Arc<K>>>,
    /// The resource version of the last list. It exceeds that of every listed object if the last change was a deletion.
    list_version: u64,
    /// The highest resource version that the watch has delivered.
    watch_version: u64,
    /// The last known versions of the objects that were evicted ahead of the watch.
    tombstones: BTreeMap<ObjectKey, u64>,
    /// The highest version in `tombstones`.
    tombstone_version: u64,
    synced: bool,
}

impl<K> Default for ObjectCache<K> {
    fn default() -> Self {
        ObjectCache {
            objects: KeyMap::default(),
            incoming: None,
            list_version: 0,
            watch_version: 0,
            tombstones: BTreeMap::new(),
            tombstone_version: 0,
            synced: false,
        }
    }
}

fn without_managed_fields<K: Resource>(mut object: K) -> Arc<K> {
    object.meta_mut().managed_fields = None;
    Arc::new(object)
}

fn version<K: Resource>(object: &K) -> u64 {
    object.meta().resource_version.as_deref().and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn is_finalized<K: Resource>(object: &K) -> bool {
    object.meta().deletion_timestamp.is_some() && object.meta().finalizers.as_ref().is_none_or(Vec::is_empty)
}

impl<K: Resource> ObjectCache<K> {
    /// Returns the object with this key.
    pub fn get(&self, key: &ObjectKey) -> Option<&Arc<K>> {
        self.objects.get(key)
    }

    /// Iterates over all objects in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&ObjectKey, &Arc<K>)> {
        self.objects.iter()
    }

    /// Iterates over the objects of a namespace in name order.
    pub fn in_namespace(&self, namespace: &str) -> impl Iterator<Item = (&ObjectKey, &Arc<K>)> {
        let namespace = namespace.to_owned();
        let first = ObjectKey::new(namespace.clone(), "");
        self.objects.iter_from(&first).take_while(move |(key, _)| key.namespace == namespace)
    }

    /// Returns the number of objects.
    pub fn len(&self) -> usize {
        self.objects.len()
    }

    /// Returns whether the cache is empty.
    pub fn is_empty(&self) -> bool {
        self.objects.len() == 0
    }

    /// Returns whether the initial list has completed.
    pub fn is_synced(&self) -> bool {
        self.synced
    }

    /// Applies a watch event and returns the resulting changes.
    pub fn apply_event(&mut self, event: Event<K>) -> Vec<Change<K>> {
        match event {
            Event::Apply(object) => self.apply(object).into_iter().collect(),
            Event::Delete(object) => self.delete(&object).into_iter().collect(),
            Event::Init => {
                self.begin_reset();
                Vec::new()
            }
            Event::InitApply(object) => {
                self.reset_item(object);
                Vec::new()
            }
            Event::InitDone => self.end_reset(),
        }
    }

    /// Stores an object that the watch reported as added or modified.
    pub fn apply(&mut self, object: K) -> Option<Change<K>> {
        self.advance_watch(version(&object));
        self.store(object)
    }

    /// Takes the place of [`Self::apply`] if the cache holds the object at version `at` or later. Returns whether it does.
    pub fn skip_event(&mut self, key: &ObjectKey, at: u64) -> bool {
        let is_cached = self.objects.get(key).is_some_and(|cached| version(cached.as_ref()) >= at);
        if is_cached {
            self.advance_watch(at);
        }
        is_cached
    }

    /// Returns whether the watch has delivered all changes up to this version.
    pub fn has_watched(&self, version: u64) -> bool {
        version <= self.watch_version
    }

    /// Stores an object from an API response, ahead of the watch. Ignores versions that the watch has already passed.
    pub fn apply_response(&mut self, object: K) -> Option<Change<K>> {
        if version(&object) <= self.watch_version {
            return None;
        }
        if is_finalized(&object) {
            // Removing the last finalizer returns the object even though it no longer exists.
            let key = ObjectKey::of(object.meta());
            return self.evict(&key, version(&object));
        }
        self.store(object)
    }

    /// Removes an object that the watch reported as deleted.
    pub fn delete(&mut self, object: &K) -> Option<Change<K>> {
        let at = version(object);
        self.advance_watch(at);
        let key = ObjectKey::of(object.meta());
        if self.tombstones.get(&key).is_some_and(|last| *last <= at) {
            self.tombstones.remove(&key);
        }
        match self.objects.get(&key) {
            // The object was recreated, and the create response arrived before this event.
            Some(current) if at != 0 && version(current.as_ref()) > at => None,
            Some(_) => self.remove(&key),
            None => None,
        }
    }

    /// Removes an object that is known to be deleted, ahead of the watch, if its UID matches.
    pub fn forget(&mut self, key: &ObjectKey, uid: &str) -> Option<Change<K>> {
        let cached = self.objects.get(key)?;
        let last = version(cached.as_ref());
        if cached.meta().uid.as_deref() == Some(uid) { self.evict(key, last) } else { None }
    }

    /// Starts a relist.
    pub fn begin_reset(&mut self) {
        self.incoming = Some(KeyMap::default());
    }

    /// Buffers an object of the relist. It has no effect until the relist completes, so responses that arrive in the
    /// meantime are still stored.
    pub fn reset_item(&mut self, object: K) {
        let key = ObjectKey::of(object.meta());
        self.incoming.get_or_insert_default().insert(key, without_managed_fields(object));
    }

    /// Records the resource version of the relist in progress.
    pub fn set_list_version(&mut self, version: u64) {
        self.list_version = version;
    }

    /// Completes the relist. Removes unlisted objects unless they are newer than the list.
    pub fn end_reset(&mut self) -> Vec<Change<K>> {
        let incoming = self.incoming.take().unwrap_or_default();
        let newest = incoming.iter().map(|(_, object)| version(object.as_ref())).max().unwrap_or(0);
        self.advance_watch(newest);
        let listed = self.watch_version.max(self.list_version);
        let mut changes = Vec::new();
        let deleted: Vec<ObjectKey> = self
            .objects
            .iter()
            .filter(|(key, object)| incoming.get(key).is_none() && version(object.as_ref()) <= listed)
            .map(|(key, _)| key.clone())
            .collect();
        changes.extend(deleted.iter().filter_map(|key| self.remove(key)));
        for object in incoming.into_values() {
            changes.extend(self.store_shared(object));
        }
        self.advance_watch(listed);
        self.synced = true;
        changes
    }

    fn advance_watch(&mut self, version: u64) {
        self.watch_version = self.watch_version.max(version);
        if self.watch_version > self.tombstone_version {
            self.tombstones.clear();
        }
    }

    /// Removes an object that was deleted at or after version `last`, unless it has been recreated.
    fn evict(&mut self, key: &ObjectKey, last: u64) -> Option<Change<K>> {
        if self.objects.get(key).is_some_and(|cached| version(cached.as_ref()) > last) {
            return None;
        }
        if last > self.watch_version {
            self.tombstones.insert(key.clone(), last);
            self.tombstone_version = self.tombstone_version.max(last);
        }
        self.remove(key)
    }

    /// Returns whether this state precedes the object's eviction.
    fn is_evicted(&self, key: &ObjectKey, object: &K) -> bool {
        // Namespaces and Pods keep terminating without finalizers. The watch then repeats the state that evicted them.
        self.tombstones
            .get(key)
            .is_some_and(|&last| version(object) < last || (version(object) == last && !is_finalized(object)))
    }

    fn store(&mut self, object: K) -> Option<Change<K>> {
        self.store_shared(without_managed_fields(object))
    }

    fn store_shared(&mut self, object: Arc<K>) -> Option<Change<K>> {
        let key = ObjectKey::of(object.meta());
        if self.is_evicted(&key, &object) {
            return None;
        }
        let before = self.objects.get(&key).cloned();
        if let Some(before) = &before {
            let old = version(before.as_ref());
            let new = version(object.as_ref());
            if new != 0 && new <= old {
                return None;
            }
        }
        self.objects.insert(key.clone(), object.clone());
        Some(Change { key, before, after: Some(object) })
    }

    fn remove(&mut self, key: &ObjectKey) -> Option<Change<K>> {
        let before = self.objects.remove(key)?;
        Some(Change { key: key.clone(), before: Some(before), after: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::ConfigMap;

    fn object(name: &str, version: u64) -> ConfigMap {
        let mut map = ConfigMap::default();
        map.metadata.name = Some(name.to_owned());
        map.metadata.namespace = Some("n".to_owned());
        map.metadata.resource_version = Some(version.to_string());
        map
    }

    fn names(cache: &ObjectCache<ConfigMap>) -> Vec<(String, u64)> {
        cache.iter().map(|(key, object)| (key.name.clone(), version(object.as_ref()))).collect()
    }

    #[test]
    fn drops_managed_fields() {
        let owned = |name| {
            let mut object = object(name, 1);
            object.metadata.managed_fields = Some(vec![Default::default()]);
            object
        };
        let mut cache = ObjectCache::default();
        cache.apply(owned("a"));
        cache.apply_response(ConfigMap {
            metadata: kube::core::ObjectMeta { resource_version: Some("2".into()), ..owned("b").metadata },
            ..ConfigMap::default()
        });
        assert_eq!(names(&cache).len(), 2);
        assert!(cache.iter().all(|(_, object)| object.metadata.managed_fields.is_none()));
        cache.begin_reset();
        cache.reset_item(owned("c"));
        cache.end_reset();
        assert!(cache.iter().all(|(_, object)| object.metadata.managed_fields.is_none()));
    }

    #[test]
    fn skips_only_the_events_of_cached_states() {
        let (mut cache, key) = (ObjectCache::default(), ObjectKey::new("n", "a"));
        cache.apply_response(object("a", 5));
        assert!(!cache.skip_event(&key, 6) && !cache.skip_event(&ObjectKey::new("n", "b"), 4));
        assert!(!cache.has_watched(4), "the response of an event that was not applied yet still counts");
        assert!(cache.skip_event(&key, 5) && cache.has_watched(5));
    }

    #[test]
    fn ignores_older_versions() {
        let mut cache = ObjectCache::default();
        assert!(cache.apply(object("a", 5)).is_some());
        assert!(cache.apply_response(object("a", 7)).is_some());
        assert!(cache.apply(object("a", 6)).is_none(), "the event is older than the response");
        assert!(cache.apply(object("a", 7)).is_none(), "the version is already cached");
        assert_eq!(names(&cache), [("a".to_owned(), 7)]);
    }

    #[test]
    fn late_response_does_not_restore_deleted_object() {
        let mut cache = ObjectCache::default();
        cache.apply(object("a", 5));
        cache.apply(object("a", 7));
        assert!(cache.delete(&object("a", 8)).is_some());
        assert!(cache.apply_response(object("a", 6)).is_none());
        assert!(cache.is_empty());
    }

    #[test]
    fn late_deletion_keeps_recreated_object() {
        let mut cache = ObjectCache::default();
        cache.apply(object("a", 5));
        cache.apply_response(object("a", 9));
        assert!(cache.delete(&object("a", 8)).is_none());
        assert_eq!(names(&cache), [("a".to_owned(), 9)]);
    }

    #[test]
    fn relist_removes_missing_objects_unless_newer() {
        let mut cache = ObjectCache::default();
        for (name, at) in [("gone", 3), ("same", 4), ("changed", 5)] {
            cache.apply(object(name, at));
        }
        cache.apply_response(object("own", 12));
        cache.begin_reset();
        for (name, at) in [("same", 4), ("changed", 8), ("new", 10)] {
            cache.reset_item(object(name, at));
        }
        let changes: Vec<_> =
            cache.end_reset().into_iter().map(|change| (change.key.name, change.after.is_some())).collect();
        assert_eq!(changes, [("gone".to_owned(), false), ("changed".to_owned(), true), ("new".to_owned(), true)]);
        assert_eq!(names(&cache).len(), 4);
        assert!(cache.is_synced());
    }

    #[test]
    fn relist_removes_a_deleted_object_that_only_a_response_reported() {
        let mut cache = ObjectCache::default();
        cache.apply_response(object("deleted", 12));
        cache.apply_response(object("newer", 21));
        cache.begin_reset();
        cache.reset_item(object("old", 4));
        cache.set_list_version(20);
        cache.end_reset();
        assert!(cache.apply_response(object("late", 15)).is_none());
        assert_eq!(names(&cache), [("newer".to_owned(), 21), ("old".to_owned(), 4)]);
    }

    #[test]
    fn stores_responses_during_relist() {
        let mut cache = ObjectCache::default();
        cache.apply(object("a", 5));
        cache.begin_reset();
        cache.reset_item(object("b", 200));
        assert!(cache.apply_response(object("s", 100)).is_some(), "an unfinished relist must not block responses");
        assert!(cache.get(&ObjectKey::new("n", "s")).is_some());
        cache.begin_reset();
        assert!(cache.apply_response(object("t", 101)).is_some(), "the first relist was aborted");
        for (name, at) in [("a", 5), ("b", 200), ("s", 100)] {
            cache.reset_item(object(name, at));
        }
        cache.end_reset();
        assert_eq!(names(&cache), [("a".to_owned(), 5), ("b".to_owned(), 200), ("s".to_owned(), 100)], "t was deleted");
        assert!(cache.apply_response(object("t", 101)).is_none(), "the watch has passed this version");
    }

    #[test]
    fn removing_last_finalizer_evicts_object() {
        let mut cache = ObjectCache::default();
        cache.apply(object("a", 5));
        let mut last = object("a", 6);
        last.metadata.deletion_timestamp =
            Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(jiff::Timestamp::UNIX_EPOCH));
        assert!(cache.apply_response(last).is_some_and(|change| change.after.is_none()));
        assert!(cache.is_empty());
    }

    fn finalized(name: &str, version: u64) -> ConfigMap {
        let mut object = object(name, version);
        object.metadata.deletion_timestamp = Some(jiff::Timestamp::UNIX_EPOCH.into());
        object
    }

    #[test]
    fn lagging_watch_does_not_restore_evicted_objects() {
        let mut cache = ObjectCache::default();
        let mut forgotten = object("a", 5);
        forgotten.metadata.uid = Some("u".to_owned());
        cache.apply_response(forgotten.clone());
        cache.forget(&ObjectKey::new("n", "a"), "u");
        cache.apply_response(object("b", 7));
        cache.apply_response(finalized("b", 7));
        for event in [forgotten, object("b", 6), object("b", 7)] {
            assert!(cache.apply(event).is_none());
        }
        cache.delete(&object("b", 8));
        assert!(cache.is_empty() && cache.tombstones.is_empty());
    }

    #[test]
    fn eviction_spares_recreated_and_terminating_objects() {
        let mut cache = ObjectCache::default();
        cache.apply_response(finalized("recreated", 6));
        cache.apply_response(object("recreated", 9));
        cache.apply_response(finalized("recreated", 6));
        cache.apply_response(finalized("terminating", 5));
        cache.apply(finalized("terminating", 5));
        assert_eq!(names(&cache), [("recreated".to_owned(), 9), ("terminating".to_owned(), 5)]);
    }
}
