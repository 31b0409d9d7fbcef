//! Per-tenant locks that serialize creation and removal, and tombstones that keep a removed tenant from being
//! recreated.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, Weak};

use allotment_machinery::sync::IgnorePoison;
use allotment_store::Tenant;

/// Maximum number of tombstones. A stale create can only arrive shortly after the removal, so the newest are enough.
/// Tenant IDs are UIDs and are never reused.
const MAX_TOMBSTONES: usize = 4_096;

/// The locks of tenants that are being created or removed, and the recently removed tenants.
#[derive(Debug, Default)]
pub(super) struct TenantLocks(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    locks: BTreeMap<Tenant, Weak<tokio::sync::Mutex<()>>>,
    removed: VecDeque<Tenant>,
}

impl TenantLocks {
    /// Returns the lock to hold while creating or removing `tenant`.
    pub(super) fn get(&self, tenant: &Tenant) -> Arc<tokio::sync::Mutex<()>> {
        let locks = &mut self.lock().locks;
        locks.retain(|_, lock| lock.strong_count() > 0);
        if let Some(lock) = locks.get(tenant).and_then(Weak::upgrade) {
            return lock;
        }
        let lock = Arc::default();
        locks.insert(tenant.clone(), Arc::downgrade(&lock));
        lock
    }

    /// Records that a tenant is being removed. The caller must hold its lock.
    pub(super) fn remove(&self, tenant: &Tenant) {
        let removed = &mut self.lock().removed;
        if removed.contains(tenant) {
            return;
        }
        if removed.len() == MAX_TOMBSTONES {
            removed.pop_front();
        }
        removed.push_back(tenant.clone());
    }

    pub(super) fn is_removed(&self, tenant: &Tenant) -> bool {
        self.lock().removed.contains(tenant)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, State> {
        self.0.lock().ignore_poison()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_only_the_newest_tombstones() {
        let locks = TenantLocks::default();
        let tenant = |number: usize| Tenant::logical(&number.to_string());
        for number in 0..=MAX_TOMBSTONES {
            locks.remove(&tenant(number));
            locks.remove(&tenant(number));
        }
        assert!(!locks.is_removed(&tenant(0)));
        assert!(locks.is_removed(&tenant(1)) && locks.is_removed(&tenant(MAX_TOMBSTONES)));
    }
}
