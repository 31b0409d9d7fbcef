//! A least-recently-used cache with a size limit in bytes.

use std::collections::BTreeMap;

/// An LRU cache. The caller supplies the size of each value.
#[derive(Debug)]
pub(crate) struct LruCache<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    bytes: usize,
    max_bytes: usize,
    /// A logical clock that advances on each use.
    clock: u64,
    /// The clock at the last call of [`LruCache::evict_unused`].
    swept: u64,
}

#[derive(Debug)]
struct Entry<V> {
    value: V,
    bytes: usize,
    last_used: u64,
}

impl<K: Clone + Ord, V: Clone> LruCache<K, V> {
    /// Creates a cache that holds at most `max_bytes`.
    pub(crate) fn new(max_bytes: usize) -> Self {
        LruCache { entries: BTreeMap::new(), bytes: 0, max_bytes, clock: 0, swept: 0 }
    }

    /// Returns the value of `key` and marks it as recently used.
    pub(crate) fn get(&mut self, key: &K) -> Option<V> {
        self.clock += 1;
        let entry = self.entries.get_mut(key)?;
        entry.last_used = self.clock;
        Some(entry.value.clone())
    }

    /// Inserts a value, evicting the least recently used ones as needed. A value larger than the whole cache is dropped
    /// and evicts only the old value of its key.
    pub(crate) fn insert(&mut self, key: K, value: V, bytes: usize) {
        if bytes > self.max_bytes {
            self.remove(&key);
            return;
        }
        self.clock += 1;
        self.bytes += bytes;
        if let Some(old) = self.entries.insert(key, Entry { value, bytes, last_used: self.clock }) {
            self.bytes -= old.bytes;
        }
        while self.bytes > self.max_bytes {
            let oldest = self.entries.iter().min_by_key(|(_, entry)| entry.last_used).map(|(key, _)| key.clone());
            let Some(oldest) = oldest else { return };
            self.remove(&oldest);
        }
    }

    /// Evicts the values that were not used since the previous call.
    pub(crate) fn evict_unused(&mut self) {
        let swept = std::mem::replace(&mut self.swept, self.clock);
        let unused = self.entries.extract_if(.., |_, entry| entry.last_used <= swept);
        self.bytes -= unused.map(|(_, entry)| entry.bytes).sum::<usize>();
    }

    pub(crate) fn remove(&mut self, key: &K) {
        if let Some(removed) = self.entries.remove(key) {
            self.bytes -= removed.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_least_recently_used() {
        let mut cache = LruCache::new(10);
        for name in 0..3 {
            cache.insert(name, name, 3);
        }
        assert_eq!(cache.get(&0), Some(0));
        cache.insert(3, 3, 3);
        assert_eq!([0, 1, 2, 3].map(|name| cache.get(&name)), [Some(0), None, Some(2), Some(3)]);
        cache.insert(3, 4, 1);
        assert_eq!((cache.get(&3), cache.bytes), (Some(4), 7));
    }

    #[test]
    fn evicts_values_unused_since_the_last_sweep() {
        let mut cache = LruCache::new(10);
        (0..2).for_each(|name| cache.insert(name, name, 3));
        cache.evict_unused();
        assert_eq!(cache.get(&0), Some(0));
        cache.evict_unused();
        assert_eq!((cache.get(&0), cache.get(&1), cache.bytes), (Some(0), None, 3));
    }

    #[test]
    fn oversized_value_evicts_no_other_keys() {
        let mut cache = LruCache::new(10);
        for name in 0..2 {
            cache.insert(name, name, 5);
        }
        cache.insert(2, 2, 11);
        assert_eq!([0, 1, 2].map(|name| cache.get(&name)), [Some(0), Some(1), None]);
        cache.insert(0, 7, 11);
        assert_eq!([0, 1].map(|name| cache.get(&name)), [None, Some(1)], "the key's old value must be removed");
        cache.insert(3, 3, 10);
        assert_eq!((cache.get(&3), cache.entries.len(), cache.bytes), (Some(3), 1, 10));
    }
}
