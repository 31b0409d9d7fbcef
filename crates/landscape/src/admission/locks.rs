//! Locks that keep an object from changing between the validation and storage of a dependent object.
//!
//! The embedded server holds them until it has stored the write. For an external one, `in_flight` orders the
//! writes of the catalog instead.
//!
//! [`KeyedLocks`] are local to this process. On a shared store, plugins use the store's locks instead.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use allotment_apiserver::server::AdmissionGuard;
use allotment_apiserver::status::ApiError;
use allotment_machinery::sync::IgnorePoison;
use tokio::sync::RwLock;

/// Timeout for acquiring one plugin's locks. A waiting write occupies a request slot.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Read-write locks by key. Only locks that are held or awaited use memory.
#[derive(Debug)]
pub(crate) struct KeyedLocks<K>(Mutex<HashMap<K, Weak<RwLock<()>>>>);

impl<K: Eq + Hash> KeyedLocks<K> {
    pub(crate) fn new() -> Self {
        KeyedLocks(Mutex::default())
    }

    pub(crate) async fn exclusive(&self, key: K) -> AdmissionGuard {
        Box::new(self.get(key).write_owned().await)
    }

    pub(crate) fn try_exclusive(&self, key: K) -> Option<AdmissionGuard> {
        Some(Box::new(self.get(key).try_write_owned().ok()?))
    }

    pub(super) async fn shared(&self, key: K) -> AdmissionGuard {
        Box::new(self.get(key).read_owned().await)
    }

    fn get(&self, key: K) -> Arc<RwLock<()>> {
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

/// Runs `acquire`, or fails with 503 after the lock timeout. `subject` names the locked objects in that error.
pub(super) async fn with_timeout<T>(
    subject: &str,
    acquire: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    tokio::time::timeout(LOCK_TIMEOUT, acquire).await.unwrap_or_else(|_| {
        let message = format!("timed out waiting for the {subject} lock; no changes were saved, retry the request");
        Err(ApiError::unavailable(message))
    })
}

#[cfg(test)]
mod tests {
    use allotment_core::catalog::ProfileKey;
    use allotment_core::write::ObjectKey;
    use futures::FutureExt;

    use super::*;

    fn cloud() -> ProfileKey {
        ProfileKey::Cloud("central".to_owned())
    }

    #[test]
    fn exclusive_lock_waits_for_all_shared_locks() {
        let locks = KeyedLocks::new();
        let first = locks.shared(cloud()).now_or_never().expect("the lock is free");
        let second = locks.shared(cloud()).now_or_never().expect("the lock is shared");
        assert!(locks.exclusive(cloud()).now_or_never().is_none());
        drop(first);
        assert!(locks.exclusive(cloud()).now_or_never().is_none());
        drop(second);
        let exclusive = locks.exclusive(cloud()).now_or_never().expect("the lock is free");
        assert!(locks.shared(cloud()).now_or_never().is_none());
        let other = ProfileKey::Private(ObjectKey::new("team", "central"));
        assert!(locks.exclusive(other).now_or_never().is_some(), "each key has its own lock");
        drop(exclusive);
        assert!(locks.shared(cloud()).now_or_never().is_some());
    }

    #[test]
    fn unused_locks_are_removed() {
        let locks = KeyedLocks::new();
        for key in 0..100 {
            let _ = locks.exclusive(key).now_or_never().expect("the lock is free");
        }
        assert_eq!(locks.0.lock().expect("not poisoned").len(), 1);
    }
}
