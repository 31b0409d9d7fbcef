//! Access to locks whose data stays consistent when a holder panics.

use std::sync::{LockResult, PoisonError};

/// An extension of the result of locking a `Mutex` or `RwLock`.
pub trait IgnorePoison<Guard> {
    /// Returns the guard, even if an earlier holder of the lock panicked.
    ///
    /// Use it only where a panic cannot leave a partial update that is used later, such as for a table that changes by
    /// single inserts and removals.
    fn ignore_poison(self) -> Guard;
}

impl<Guard> IgnorePoison<Guard> for LockResult<Guard> {
    fn ignore_poison(self) -> Guard {
        self.unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;
    use std::sync::{Mutex, RwLock};

    use super::*;

    #[test]
    fn poisoned_locks_keep_their_data() {
        let (mutex, rw_lock) = (Mutex::new(0), RwLock::new(0));
        let result = catch_unwind(|| {
            let (mut first, mut second) = (mutex.lock().ignore_poison(), rw_lock.write().ignore_poison());
            (*first, *second) = (1, 2);
            panic!("injected");
        });
        assert!(result.is_err() && mutex.is_poisoned() && rw_lock.is_poisoned());
        *rw_lock.write().ignore_poison() += 1;
        assert_eq!((*mutex.lock().ignore_poison(), *rw_lock.read().ignore_poison()), (1, 3));
    }
}
