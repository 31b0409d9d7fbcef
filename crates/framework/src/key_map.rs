//! An ordered map from object keys to values.
//!
//! `BTreeMap` is compiled again for each value type, and the caches hold dozens of kinds. This map keeps the values in a
//! vector and indexes their positions, so all kinds share the types of the indexes.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::ObjectKey;

#[derive(Debug)]
pub(crate) struct KeyMap<V> {
    positions: BTreeMap<Arc<ObjectKey>, usize>,
    /// The same positions, for lookups. A search of the B-tree compares dozens of strings scattered in memory.
    hashed: HashMap<Arc<ObjectKey>, usize>,
    values: Vec<Option<V>>,
    /// The positions of removed values, for reuse.
    vacant: Vec<usize>,
}

impl<V> Default for KeyMap<V> {
    fn default() -> Self {
        KeyMap { positions: BTreeMap::new(), hashed: HashMap::new(), values: Vec::new(), vacant: Vec::new() }
    }
}

impl<V> KeyMap<V> {
    pub(crate) fn len(&self) -> usize {
        self.positions.len()
    }

    pub(crate) fn get(&self, key: &ObjectKey) -> Option<&V> {
        self.values[*self.hashed.get(key)?].as_ref()
    }

    pub(crate) fn insert(&mut self, key: ObjectKey, value: V) {
        let position = self.hashed.get(&key).copied().unwrap_or_else(|| {
            let key = Arc::new(key);
            let free = self.vacant.pop().unwrap_or(self.values.len());
            self.positions.insert(Arc::clone(&key), free);
            self.hashed.insert(key, free);
            free
        });
        if position == self.values.len() {
            self.values.push(None);
        }
        self.values[position] = Some(value);
    }

    pub(crate) fn remove(&mut self, key: &ObjectKey) -> Option<V> {
        let position = self.hashed.remove(key)?;
        self.positions.remove(key);
        self.vacant.push(position);
        self.values[position].take()
    }

    /// Iterates in key order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ObjectKey, &V)> {
        self.positions.iter().map(|(key, position)| (&**key, self.value(*position)))
    }

    /// Iterates in key order, starting at `first`.
    pub(crate) fn iter_from<'a>(
        &'a self,
        first: &ObjectKey,
    ) -> impl Iterator<Item = (&'a ObjectKey, &'a V)> + use<'a, V> {
        self.positions.range::<ObjectKey, _>(first..).map(|(key, position)| (&**key, self.value(*position)))
    }

    /// Returns the values in key order.
    pub(crate) fn into_values(self) -> impl Iterator<Item = V> {
        let KeyMap { positions, mut values, .. } = self;
        positions.into_values().filter_map(move |position| values[position].take())
    }

    fn value(&self, position: usize) -> &V {
        self.values[position].as_ref().expect("every key has a value")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn behaves_like_a_btree_map_and_reuses_positions() {
        let (mut map, mut model) = (KeyMap::default(), BTreeMap::new());
        for step in 0..500_usize {
            let key = ObjectKey::new("n", (step * step / 3 % 11).to_string());
            if step % 5 < 3 {
                map.insert(key.clone(), step);
                model.insert(key.clone(), step);
            } else {
                assert_eq!(map.remove(&key), model.remove(&key));
            }
            assert_eq!((map.get(&key), map.len()), (model.get(&key), model.len()));
            assert!(map.iter().eq(&model) && map.iter_from(&key).eq(model.range(key.clone()..)));
        }
        assert!(map.values.len() <= 11);
        assert!(map.into_values().eq(model.into_values()));
    }
}
