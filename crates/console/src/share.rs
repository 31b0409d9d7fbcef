//! Divides a limited resource among users, so that no user can take all of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// A resource that all users draw from.
pub(crate) struct Pool {
    total: usize,
    max_per_user: usize,
    used: AtomicUsize,
}

/// The part of a pool that one user holds.
pub(crate) struct Share {
    pool: Arc<Pool>,
    held: AtomicUsize,
}

/// An amount that returns to the pool when this value is dropped.
pub(crate) struct Charge {
    share: Arc<Share>,
    amount: usize,
}

impl Pool {
    pub(crate) fn new(total: usize, max_per_user: usize) -> Arc<Self> {
        Arc::new(Pool { total, max_per_user, used: AtomicUsize::new(0) })
    }

    pub(crate) fn new_share(self: &Arc<Self>) -> Arc<Share> {
        Arc::new(Share { pool: self.clone(), held: AtomicUsize::new(0) })
    }
}

impl Share {
    pub(crate) fn unlimited() -> Arc<Self> {
        Pool::new(usize::MAX, usize::MAX).new_share()
    }

    /// Takes `amount` from the pool, unless the user would then hold more than its limit or more than remains free.
    pub(crate) fn charge(self: &Arc<Self>, amount: usize) -> Option<Charge> {
        let held = self.held.fetch_add(amount, Relaxed) + amount;
        let used = self.pool.used.fetch_add(amount, Relaxed) + amount;
        let charge = Charge { share: self.clone(), amount };
        (held <= self.pool.max_per_user.min(self.pool.total.saturating_sub(used))).then_some(charge)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.share.held.fetch_sub(self.amount, Relaxed);
        self.share.pool.used.fetch_sub(self.amount, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greedy_users_leave_capacity_for_the_next() {
        let pool = Pool::new(100, 40);
        let exhaust = || {
            let share = pool.new_share();
            std::iter::from_fn(|| share.charge(1)).collect::<Vec<_>>()
        };
        let held = [exhaust(), exhaust(), exhaust(), exhaust()];
        assert_eq!(held.each_ref().map(Vec::len), [40, 30, 15, 7]);
        drop(held);
        assert_eq!(pool.used.load(Relaxed), 0);
    }
}
