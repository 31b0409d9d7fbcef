//! Counts what each tenant occupies in etcd. The amounts are derived from the mirror's events, and never stored.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::database::part_of;
use crate::{DatabaseSpace, Entry, Occupancy, Tenant};

/// Maximum number of periods. If etcd is not compacted for that long, the last period grows instead.
const MAX_PERIODS: usize = 256;

/// The accounts of all tenants, and what etcd has reported about its size.
#[derive(Default)]
pub(super) struct Accounts {
    total: Occupancy,
    tenants: BTreeMap<Tenant, TenantAccount>,
    /// The writes that etcd has not compacted yet, oldest first.
    periods: VecDeque<Period>,
    /// The writes after the last period.
    recent: Writes,
    pub(super) quota: Option<u64>,
    /// The size that etcd last reported, plus the writes since. etcd may withhold its status.
    used: Option<u64>,
}

#[derive(Default)]
struct TenantAccount {
    total: Occupancy,
    parts: BTreeMap<Arc<str>, Occupancy>,
}

/// The written bytes by tenant and part.
type Writes = BTreeMap<(Tenant, Arc<str>), u64>;

/// Consecutive writes, which count until etcd has compacted all of them.
struct Period {
    last_revision: i64,
    ended_at: Instant,
    writes: Writes,
}

impl Accounts {
    pub(super) fn space(&self) -> Option<DatabaseSpace> {
        let estimate = self.total.stored + self.total.written;
        Some(DatabaseSpace { quota: self.quota?, used: self.used.unwrap_or(estimate), own: self.total })
    }

    pub(super) fn occupancy(&self, tenant: &Tenant, part: Option<&str>) -> Occupancy {
        let Some(account) = self.tenants.get(tenant) else { return Occupancy::default() };
        match part {
            Some(part) => account.parts.get(part).copied().unwrap_or_default(),
            None => account.total,
        }
    }

    pub(super) fn occupants(&self) -> Vec<Tenant> {
        self.tenants.keys().cloned().collect()
    }

    /// Records the size that etcd has in use.
    pub(super) fn set_used(&mut self, bytes: u64) {
        self.used = Some(bytes);
    }

    /// Counts an object that was in etcd when the mirror was loaded.
    pub(super) fn add_loaded(&mut self, tenant: &Tenant, entry: &Entry) {
        self.add(tenant, entry, Occupancy { stored: entry.database_bytes(), written: 0 });
    }

    /// Counts a new version of an object.
    pub(super) fn add_written(&mut self, tenant: &Tenant, entry: &Entry) {
        let bytes = entry.database_bytes();
        let part = self.add(tenant, entry, Occupancy { stored: bytes, written: bytes });
        *self.recent.entry((tenant.clone(), part)).or_default() += bytes;

        if let Some(used) = &mut self.used {
            *used += bytes;
        }
    }

    /// Stops counting a version as stored, because it was replaced or deleted.
    pub(super) fn remove_stored(&mut self, tenant: &Tenant, entry: &Entry) {
        let part = part_of(tenant, &entry.resource, &entry.namespace, &entry.name);
        self.subtract(tenant, &part, Occupancy { stored: entry.database_bytes(), written: 0 });
    }

    /// Stops counting a dropped tenant's objects. Its writes still count, so that dropping it gains no allowance.
    pub(super) fn remove_tenant(&mut self, tenant: &Tenant) {
        let Some(account) = self.tenants.get(tenant) else { return };
        for (part, occupancy) in account.parts.clone() {
            self.subtract(tenant, &part, Occupancy { written: 0, ..occupancy });
        }
    }

    /// Ends the current period, whose writes have at most this revision.
    pub(super) fn end_period(&mut self, last_revision: i64, now: Instant) {
        if self.recent.is_empty() || self.periods.len() == MAX_PERIODS {
            return;
        }
        let writes = std::mem::take(&mut self.recent);
        self.periods.push_back(Period { last_revision, ended_at: now, writes });
    }

    /// Returns the last revision of the oldest period.
    pub(super) fn oldest_period(&self) -> Option<i64> {
        self.periods.front().map(|period| period.last_revision)
    }

    /// Returns the last revision of the newest period that ended at least `age` ago.
    pub(super) fn newest_period_older_than(&self, age: Duration, now: Instant) -> Option<i64> {
        let period = self.periods.iter().rfind(|period| now - period.ended_at >= age)?;
        Some(period.last_revision)
    }

    /// Stops counting the writes of the periods that etcd has compacted.
    pub(super) fn release_until(&mut self, compacted_revision: i64) {
        while let Some(period) = self.periods.pop_front_if(|period| period.last_revision <= compacted_revision) {
            for ((tenant, part), written) in period.writes {
                self.subtract(&tenant, &part, Occupancy { stored: 0, written });
            }
        }
    }

    /// Adds to the part of `entry`, and returns the part's name.
    fn add(&mut self, tenant: &Tenant, entry: &Entry, amount: Occupancy) -> Arc<str> {
        let account = self.tenants.entry(tenant.clone()).or_default();
        let name = part_of(tenant, &entry.resource, &entry.namespace, &entry.name);
        let part = match account.parts.get_key_value(&*name) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::from(name),
        };

        *account.parts.entry(Arc::clone(&part)).or_default() += amount;
        account.total += amount;
        self.total += amount;
        part
    }

    fn subtract(&mut self, tenant: &Tenant, part: &str, amount: Occupancy) {
        let Some(account) = self.tenants.get_mut(tenant) else { return };
        let Some(occupancy) = account.parts.get_mut(part) else { return };
        *occupancy = *occupancy - amount;
        account.total = account.total - amount;
        self.total = self.total - amount;

        if *occupancy == Occupancy::default() {
            account.parts.remove(part);
        }
        if account.parts.is_empty() {
            self.tenants.remove(tenant);
        }
    }
}
