//! A hash map that never exposes its order, so that decisions stay deterministic.
//!
//! With 100,000 string keys, a `BTreeMap` lookup compares about twenty strings scattered in memory, which would
//! dominate the cost of a decision.

#![expect(clippy::disallowed_types, reason = "the keys are sorted before anything iterates over them")]

use std::borrow::Borrow;
use std::collections::{BTreeSet, HashMap};
use std::fmt::{self, Debug};
use std::hash::Hash;

#[derive(Clone)]
pub(crate) struct KeyMap<K, V> {
    entries: HashMap<K, V>,
}

impl<K: Debug + Hash + Ord, V: Debug> Debug for KeyMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.keys().map(|key| (key, &self.entries[key]))).finish()
    }
}

impl<K, V> Default for KeyMap<K, V> {
    fn default() -> Self {
        KeyMap { entries: HashMap::new() }
    }
}

impl<K: Hash + Ord, V> KeyMap<K, V> {
    pub(crate) fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.entries.get(key)
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key)
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.entries.contains_key(key)
    }

    /// Inserts a value and returns the previous one.
    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.entries.insert(key, value)
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        if self.entries.len() < self.entries.capacity() / 8 {
            self.entries.shrink_to(2 * self.entries.len());
        }
        self.entries.remove(key)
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
        let keys: BTreeSet<&K> = self.entries.keys().collect();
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_btree_map(steps in prop::collection::vec((0u8..12, any::<Option<u16>>()), 0..200)) {
            let (mut map, mut model) = (KeyMap::default(), BTreeMap::new());
            for (key, value) in steps {
                let before = match value {
                    Some(value) => model.insert(key, value),
                    None => model.remove(&key),
                };
                prop_assert_eq!(map.put(key, value), before);
                prop_assert_eq!(map.keys().collect::<Vec<_>>(), model.keys().collect::<Vec<_>>());
                for key in 0..12 {
                    prop_assert_eq!(map.get(&key), model.get(&key));
                    prop_assert_eq!(map.contains_key(&key), model.contains_key(&key));
                    prop_assert_eq!(map.get_mut(&key), model.get_mut(&key));
                }
            }
        }

        #[test]
        fn set_member_behaves_like_btree_map(steps in prop::collection::vec((0u8..6, 0u8..4, any::<bool>()), 0..200)) {
            let (mut map, mut model) = (KeyMap::default(), BTreeMap::new());
            for (key, member, present) in steps {
                map.set_member(key, &member, present);
                super::super::set_member(&mut model, key, &member, present);
                for key in 0..6 {
                    prop_assert_eq!(map.get(&key), model.get(&key));
                }
            }
        }
    }
}
