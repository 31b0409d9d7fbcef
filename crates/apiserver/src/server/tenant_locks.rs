//! Per-tenant locks that serialize creation and removal, and tombstones that keep a removed tenant from being
//! recreated.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use allotment_machinery::sync::IgnorePoison;
use allotment_store::Tenant;

use super::keyed_locks::KeyedLocks;

/// Maximum number of tombstones. A stale create can only arrive shortly after the removal, so the newest are enough.
/// Tenant IDs are UIDs and are never reused.
const MAX_TOMBSTONES: usize = 4_096;

/// The locks of tenants that are being created or removed, and the recently removed tenants.
#[derive(Debug, Default)]
pub(super) struct TenantLocks {
    locks: KeyedLocks<Tenant>,
    removed: Mutex<VecDeque<Tenant>>,
}

impl TenantLocks {
    /// Returns the lock to hold while creating or removing `tenant`.
    pub(super) fn get(&self, tenant: &Tenant) -> Arc<tokio::sync::Mutex<()>> {
        self.locks.get(tenant.clone())
    }

    /// Records that a tenant is being removed. The caller must hold its lock.
    pub(super) fn remove(&self, tenant: &Tenant) {
        let mut removed = self.removed.lock().ignore_poison();
        if removed.contains(tenant) {
            return;
        }
        if removed.len() == MAX_TOMBSTONES {
            removed.pop_front();
        }
        removed.push_back(tenant.clone());
    }

    pub(super) fn is_removed(&self, tenant: &Tenant) -> bool {
        self.removed.lock().ignore_poison().contains(tenant)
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
