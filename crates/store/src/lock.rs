//! Named reader-writer locks, and their implementation within one process.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison;
use tokio::sync::RwLock;

/// The access that [`crate::Store::lock`] requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockMode {
    /// Excludes only exclusive holders.
    Shared,
    /// Excludes all other holders.
    Exclusive,
}

/// A held lock, which is released on drop. The default guard holds nothing.
#[derive(Default)]
#[must_use = "the lock is released when the guard is dropped"]
pub struct LockGuard {
    _held: Option<Box<dyn Any + Send + Sync>>,
}

impl LockGuard {
    pub(crate) fn new(held: impl Any + Send + Sync) -> Self {
        LockGuard { _held: Some(Box::new(held)) }
    }
}

impl fmt::Debug for LockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockGuard").finish_non_exhaustive()
    }
}

/// Fair locks within one process. A name uses memory only while it has a holder or a waiter.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalLocks(Arc<Mutex<BTreeMap<String, NamedLock>>>);

#[derive(Debug, Default)]
struct NamedLock {
    lock: Arc<RwLock<()>>,
    /// Number of holders and waiters.
    users: usize,
}

/// One holder or waiter of a name.
struct User {
    locks: LocalLocks,
    name: String,
}

impl LocalLocks {
    pub(crate) async fn lock(&self, name: &str, mode: LockMode) -> LockGuard {
        let lock = {
            let mut locks = self.0.lock().ignore_poison();
            let named = locks.entry(name.to_owned()).or_default();
            named.users += 1;
            named.lock.clone()
        };
        let user = User { locks: self.clone(), name: name.to_owned() };
        match mode {
            LockMode::Shared => LockGuard::new((lock.read_owned().await, user)),
            LockMode::Exclusive => LockGuard::new((lock.write_owned().await, user)),
        }
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let mut locks = self.locks.0.lock().ignore_poison();
        if let Some(named) = locks.get_mut(&self.name) {
            named.users -= 1;
            if named.users == 0 {
                locks.remove(&self.name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn excludes_by_name_and_mode_and_forgets_unused_names() {
        let locks = LocalLocks::default();
        let readers = (locks.lock("a", LockMode::Shared).await, locks.lock("a", LockMode::Shared).await);
        assert!(locks.lock("a", LockMode::Exclusive).now_or_never().is_none());
        assert!(locks.lock("b", LockMode::Exclusive).now_or_never().is_some());
        drop(readers);
        let writer = locks.lock("a", LockMode::Exclusive).await;
        assert!(locks.lock("a", LockMode::Shared).now_or_never().is_none());
        drop(writer);
        assert!(locks.0.lock().unwrap().is_empty());
    }
}
