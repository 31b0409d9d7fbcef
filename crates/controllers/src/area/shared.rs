//! A read-write lock that fails its task group when it is poisoned.

use std::panic::resume_unwind;
use std::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use allotment_framework::FailureSignal;

const POISONED: &str = "the cache is inconsistent because an update panicked";

/// A lock around caches and indexes that must stay consistent with each other.
///
/// A panic during an update leaves them in an unknown state. Any later access triggers the failure signal and unwinds
/// the caller, so no decision is based on that state.
#[derive(Debug, Default)]
pub(crate) struct Shared<T> {
    state: RwLock<T>,
    failure_signal: FailureSignal,
}

impl<T> Shared<T> {
    pub(crate) fn new(state: T, failure_signal: FailureSignal) -> Self {
        Shared { state: RwLock::new(state), failure_signal }
    }

    /// Locks the state for reading. Returns `None` instead of unwinding if the lock is poisoned.
    pub(crate) fn read_consistent(&self) -> Option<RwLockReadGuard<'_, T>> {
        self.state.read().map_err(|_| self.failure_signal.trigger(POISONED)).ok()
    }

    /// Locks the state for reading. Do not hold the guard across an await.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, T> {
        self.state.read().unwrap_or_else(|_| self.unwind())
    }

    /// Locks the state for writing. A panic while the guard is held poisons the lock.
    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.state.write().unwrap_or_else(|_| self.unwind())
    }

    fn unwind(&self) -> ! {
        self.failure_signal.trigger(POISONED);
        // Unlike `panic!`, this does not print a message on every access.
        resume_unwind(Box::new(POISONED))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use allotment_framework::catch_panic_sync;

    #[test]
    fn poisoning_blocks_access_and_triggers_the_signal() {
        let failure_signal = FailureSignal::default();
        let shared = Shared::new(0, failure_signal.clone());
        let catch = |work: &dyn Fn()| catch_panic_sync("injected", work);
        assert_eq!(catch(&|| panic!("{}", *shared.read())), None);
        assert_eq!((*shared.read(), failure_signal.reason()), (0, None), "a panicking reader does not poison the lock");
        assert_eq!(shared.read_consistent().map(|state| *state), Some(0));
        let partial_update = || {
            *shared.write() = 1;
            let _state = shared.write();
            panic!("injected")
        };
        assert_eq!(catch(&partial_update), None);
        assert!(shared.read_consistent().is_none());
        assert_eq!(catch(&|| drop(shared.read())), None);
        assert!(failure_signal.reason().is_some_and(|reason| reason.contains("inconsistent")));
        assert_eq!(catch(&|| drop(shared.write())), None);
    }
}
