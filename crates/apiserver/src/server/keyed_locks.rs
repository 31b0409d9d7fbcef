//! A lock for each key, which exists only while it is in use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use allotment_machinery::sync::IgnorePoison;

#[derive(Debug)]
pub(super) struct KeyedLocks<K>(Mutex<BTreeMap<K, Weak<tokio::sync::Mutex<()>>>>);

impl<K> Default for KeyedLocks<K> {
    fn default() -> Self {
        KeyedLocks(Mutex::default())
    }
}

impl<K: Ord> KeyedLocks<K> {
    pub(super) fn get(&self, key: K) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.0.lock().ignore_poison();
        locks.retain(|_, lock| lock.strong_count() > 0);
        if let Some(lock) = locks.get(&key).and_then(Weak::upgrade) {
            return lock;
        }
        let lock = Arc::default();
        locks.insert(key, Arc::downgrade(&lock));
        lock
    }
}
