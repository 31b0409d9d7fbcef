//! The watched objects of one host. They are kept as JSON text, which takes a fifth of the memory of a parsed object.

use std::collections::BTreeMap;
use std::sync::Mutex;

use allotment_machinery::json;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_workloads::{Fields as _, Kind, Object};

/// A namespace and a name.
type Key = (String, String);
/// A resource version and the JSON text.
type Entry = (u64, Box<str>);

/// A cache that also takes the responses to writes, so that the syncer reads its own writes.
#[derive(Default)]
pub(crate) struct Cache(Mutex<BTreeMap<Kind, Collection>>);

#[derive(Default)]
pub(crate) struct Collection {
    objects: BTreeMap<Key, Entry>,
    /// The highest resource version that the watch has delivered.
    watched: u64,
}

impl Collection {
    /// Applies a watch event, and returns the object's previous state.
    pub(crate) fn observe(&mut self, object: &Object, is_deleted: bool) -> Option<Object> {
        self.watched = self.watched.max(version(object));
        let previous = self.objects.get(&key(object));
        let (is_stale, previous) =
            (previous.is_some_and(|it| it.0 > version(object)), previous.and_then(|it| parse(&it.1)));
        match (is_stale, is_deleted) {
            (true, _) => {}
            (false, true) => drop(self.objects.remove(&key(object))),
            (false, false) => drop(self.objects.insert(key(object), (version(object), object.to_string().into()))),
        }
        previous
    }

    fn texts(&self, namespace: &str) -> impl Iterator<Item = &str> {
        let from = self.objects.range((namespace.to_owned(), String::new())..);
        from.take_while(move |(key, _)| key.0 == namespace).map(|(_, (_, text))| &**text)
    }

    fn all(&self) -> impl Iterator<Item = Object> {
        self.objects.values().filter_map(|(_, text)| parse(text))
    }
}

impl Cache {
    pub(crate) fn observe(&self, kind: Kind, object: &Object, is_deleted: bool) -> Option<Object> {
        self.0.lock().ignore_poison().entry(kind).or_default().observe(object, is_deleted)
    }

    /// Replaces a kind's objects with a new list, and returns those that were added, changed or removed.
    pub(crate) fn replace(&self, kind: Kind, listed: Collection) -> Vec<Object> {
        let mut kinds = self.0.lock().ignore_poison();
        let mut old = kinds.remove(&kind).unwrap_or_default();
        let is_new = |(key, entry): &(&Key, &Entry)| old.objects.remove(key).as_ref() != Some(entry);
        let mut changed: Vec<Object> =
            listed.objects.iter().filter(is_new).filter_map(|(_, it)| parse(&it.1)).collect();
        changed.extend(old.all());
        kinds.insert(kind, listed);
        changed
    }

    /// Records the response to a request, unless the kind is not watched or its watch is already past it.
    pub(crate) fn record(&self, kind: Kind, object: &Object) {
        if let Some(collection) = self.0.lock().ignore_poison().get_mut(&kind)
            && version(object) > collection.watched
            && collection.objects.get(&key(object)).is_none_or(|(cached, _)| *cached < version(object))
        {
            collection.objects.insert(key(object), (version(object), object.to_string().into()));
        }
    }

    /// Drops an object that is no longer needed, unless it has changed.
    pub(crate) fn forget(&self, kind: Kind, object: &Object) {
        if let Some(collection) = self.0.lock().ignore_poison().get_mut(&kind)
            && collection.objects.get(&key(object)).is_some_and(|(cached, _)| *cached == version(object))
        {
            collection.objects.remove(&key(object));
        }
    }

    pub(crate) fn is_watched(&self, kind: Kind) -> bool {
        self.0.lock().ignore_poison().contains_key(&kind)
    }

    /// Returns an object. `namespace` is ignored for a cluster-scoped kind.
    pub(crate) fn get(&self, kind: Kind, namespace: &str, name: &str) -> Option<Object> {
        let key = (if kind.is_namespaced() { namespace } else { "" }.to_owned(), name.to_owned());
        parse(&self.0.lock().ignore_poison().get(&kind)?.objects.get(&key)?.1)
    }

    /// Returns the first `limit` objects in a namespace, sorted by name.
    pub(crate) fn list(&self, kind: Kind, namespace: &str, limit: usize) -> Vec<Object> {
        let kinds = self.0.lock().ignore_poison();
        kinds.get(&kind).into_iter().flat_map(|it| it.texts(namespace)).take(limit).filter_map(parse).collect()
    }

    /// Returns whether the text of any object in a namespace contains `part`.
    pub(crate) fn mentions(&self, kind: Kind, namespace: &str, part: &str) -> bool {
        self.0.lock().ignore_poison().get(&kind).is_some_and(|it| it.texts(namespace).any(|text| text.contains(part)))
    }
}

fn key(object: &Object) -> Key {
    (object.namespace().to_owned(), object.name().to_owned())
}

/// Kubernetes guarantees that the versions of one resource compare as integers.
fn version(object: &Object) -> u64 {
    object.text("metadata.resourceVersion").parse().unwrap_or_default()
}

fn parse(text: &str) -> Option<Object> {
    json::parse(text.as_bytes()).ok().map(Object::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, version: u64) -> Object {
        Object::new(json!({"metadata": {"name": name, "namespace": "n", "resourceVersion": (version.to_string())}}))
    }

    #[test]
    fn orders_responses_and_watch_events_by_version() {
        let cache = Cache::default();
        cache.replace(Kind::Pod, Collection::default());
        cache.record(Kind::Pod, &pod("a", 5));
        cache.observe(Kind::Pod, &pod("a", 4), true);
        assert_eq!(cache.get(Kind::Pod, "n", "a"), Some(pod("a", 5)), "the deletion was of an earlier Pod");
        cache.observe(Kind::Pod, &pod("a", 7), true);
        cache.record(Kind::Pod, &pod("a", 6));
        assert_eq!(cache.get(Kind::Pod, "n", "a"), None, "a late response does not revive the Pod");
    }

    #[test]
    fn relist_returns_only_differences() {
        let (cache, mut listed) = (Cache::default(), Collection::default());
        ["same", "changed", "removed"].iter().for_each(|name| drop(cache.observe(Kind::Pod, &pod(name, 1), false)));
        [pod("same", 1), pod("changed", 2), pod("added", 3)].iter().for_each(|it| drop(listed.observe(it, false)));
        assert_eq!(cache.replace(Kind::Pod, listed), [pod("added", 3), pod("changed", 2), pod("removed", 1)]);
    }
}
