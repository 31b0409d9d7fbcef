//! A deterministic map that is optimized for lookups by name.
//!
//! With 100,000 string keys, a `BTreeMap` lookup compares about twenty strings scattered in memory, which would
//! dominate the cost of a decision. This map searches a tree of hashes and then compares one string. The hash order is
//! never exposed.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

#[derive(Clone, Debug)]
pub(crate) struct KeyMap<K, V> {
    /// Buckets by key hash. Almost every bucket has one entry.
    entries: BTreeMap<u64, Vec<(K, V)>>,
}

impl<K: Hash + Ord, V> KeyMap<K, V> {
    pub(super) fn new() -> Self {
        KeyMap { entries: BTreeMap::new() }
    }

    pub(crate) fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let bucket = self.entries.get(&hash(key))?;
        bucket.iter().find(|(existing, _)| existing.borrow() == key).map(|(_, value)| value)
    }

    pub(super) fn get_mut<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let bucket = self.entries.get_mut(&hash(key))?;
        bucket.iter_mut().find(|(existing, _)| existing.borrow() == key).map(|(_, value)| value)
    }

    pub(crate) fn contains_key<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// Inserts a value and returns the previous one.
    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let bucket = self.entries.entry(hash(&key)).or_insert_with(|| Vec::with_capacity(1));
        match bucket.iter_mut().find(|(existing, _)| *existing == key) {
            Some((_, existing)) => Some(std::mem::replace(existing, value)),
            None => {
                bucket.push((key, value));
                None
            }
        }
    }

    pub(super) fn remove<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let hash = hash(key);
        let bucket = self.entries.get_mut(&hash)?;
        let index = bucket.iter().position(|(existing, _)| existing.borrow() == key);
        let value = index.map(|index| bucket.swap_remove(index).1);
        if bucket.is_empty() {
            self.entries.remove(&hash);
        }
        value
    }

    /// Removes a value but keeps its bucket. The caller must follow with [`KeyMap::insert`] or [`KeyMap::remove`].
    pub(super) fn take<Q: Hash + Eq + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let bucket = self.entries.get_mut(&hash(key))?;
        let index = bucket.iter().position(|(existing, _)| existing.borrow() == key)?;
        Some(bucket.swap_remove(index).1)
    }

    /// Inserts the value, or removes the key for `None`. Returns the previous value.
    pub(super) fn put(&mut self, key: K, value: Option<V>) -> Option<V> {
        match value {
            Some(value) => self.insert(key, value),
            None => self.remove(&key),
        }
    }

    /// Returns all keys in order. This is slow, because it sorts them.
    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        let keys: BTreeSet<&K> = self.entries.values().flatten().map(|(key, _)| key).collect();
        keys.into_iter()
    }
}

impl<K: Hash + Ord, M: Ord + Clone> KeyMap<K, BTreeSet<M>> {
    /// Adds a member to, or removes it from, the set under `key`. Empty sets are dropped.
    pub(super) fn set_member(&mut self, key: K, member: &M, present: bool) {
        match self.get_mut(&key) {
            Some(set) if present => _ = set.insert(member.clone()),
            Some(set) => {
                set.remove(member);
                if set.is_empty() {
                    self.remove(&key);
                }
            }
            None if present => _ = self.insert(key, BTreeSet::from([member.clone()])),
            None => {}
        }
    }
}

/// Hashes with a fixed seed, so that all processes behave the same. Deliberate collisions only lengthen a bucket.
fn hash<Q: Hash + ?Sized>(key: &Q) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A key with frequent hash collisions.
    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
    struct CollidingKey(u8);

    impl Hash for CollidingKey {
        fn hash<H: Hasher>(&self, state: &mut H) {
            (self.0 % 3).hash(state);
        }
    }

    proptest! {
        #[test]
        fn behaves_like_btree_map(steps in prop::collection::vec((0u8..12, any::<Option<u16>>()), 0..200)) {
            let (mut map, mut model) = (KeyMap::new(), BTreeMap::new());
            for (key, value) in steps {
                let before = match value {
                    Some(value) => model.insert(CollidingKey(key), value),
                    None => model.remove(&CollidingKey(key)),
                };
                if before.is_some_and(|before| before % 2 == 0) {
                    prop_assert_eq!(map.take(&CollidingKey(key)), before);
                    prop_assert_eq!(map.get(&CollidingKey(key)), None);
                    prop_assert_eq!(map.put(CollidingKey(key), value), None);
                } else {
                    prop_assert_eq!(map.put(CollidingKey(key), value), before);
                }
                prop_assert!(map.entries.values().all(|bucket| !bucket.is_empty()));
                prop_assert_eq!(map.keys().collect::<Vec<_>>(), model.keys().collect::<Vec<_>>());
                for key in (0..12).map(CollidingKey) {
                    prop_assert_eq!(map.get(&key), model.get(&key));
                    prop_assert_eq!(map.contains_key(&key), model.contains_key(&key));
                    prop_assert_eq!(map.get_mut(&key), model.get_mut(&key));
                }
            }
        }

        #[test]
        fn set_member_behaves_like_btree_map(steps in prop::collection::vec((0u8..6, 0u8..4, any::<bool>()), 0..200)) {
            let (mut map, mut model) = (KeyMap::new(), BTreeMap::new());
            for (key, member, present) in steps {
                map.set_member(CollidingKey(key), &member, present);
                super::super::set_member(&mut model, CollidingKey(key), &member, present);
                for key in (0..6).map(CollidingKey) {
                    prop_assert_eq!(map.get(&key), model.get(&key));
                }
            }
        }
    }
}
