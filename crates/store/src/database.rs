//! The space in a database that has a quota and keeps every version of an object until a compaction.

use std::borrow::Cow;
use std::ops::{Add, AddAssign, Sub};

use crate::{Entry, Key, Resource, StoreError, Tenant};

/// The size of a page of etcd's database on most machines.
const PAGE_BYTES: u64 = 4096;
/// etcd fills nine tenths of a page before it starts the next.
const FILLED_PAGE_BYTES: u64 = PAGE_BYTES * 9 / 10;
/// etcd never splits a leaf into leaves with fewer values than this.
const MIN_VALUES_PER_LEAF: u64 = 2;
/// The prefix and the tenant in a key, and the revisions that etcd stores with a value.
const VALUE_OVERHEAD: u64 = 96;

/// The accounts of such a database. All servers of a store see the same amounts, because each counts every write.
pub trait Database: Send + Sync {
    /// Returns `None` if the database has no quota, or while the quota is unknown.
    fn space(&self) -> Option<DatabaseSpace>;

    /// Checks that the database has not reached its quota.
    ///
    /// # Errors
    /// [`StoreError::Full`] while it rejects all writes.
    fn check_not_full(&self) -> Result<(), StoreError>;

    /// Returns what one [part](Key::part) of a tenant occupies, or else the whole tenant.
    fn occupancy(&self, tenant: &Tenant, part: Option<&str>) -> Occupancy;

    /// Returns the tenants that occupy anything. A dropped tenant is among them until its writes are compacted.
    fn occupants(&self) -> Vec<Tenant>;
}

/// The size of a database, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabaseSpace {
    /// The size at which the database rejects all writes.
    pub quota: u64,
    /// All objects and their history, including those of other programs.
    pub used: u64,
    /// The estimate for this store.
    pub own: Occupancy,
}

/// The estimated space of some objects, in bytes. A new object counts in both fields until the next compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occupancy {
    /// The current versions.
    pub stored: u64,
    /// All versions that were written since the last compaction.
    pub written: u64,
}

impl DatabaseSpace {
    /// The percentage of the quota up to which tenants write without restriction by urgency. The rest is a reserve.
    pub const WORKING_PERCENT: u64 = 80;

    /// Returns `percent` of the quota.
    pub fn share(&self, percent: u64) -> u64 {
        self.quota / 100 * percent
    }

    /// Returns what can be written until `percent` of the quota is in use.
    pub fn free_below(&self, percent: u64) -> u64 {
        self.share(percent).saturating_sub(self.used)
    }
}

impl Key {
    /// Returns the part of its tenant under which a [`Database`] counts the object.
    ///
    /// In a logical cluster, that is the [name prefix](Key::prefix), or the empty string. In the platform, it is the
    /// namespace. A cluster-scoped object of the platform is a part of its own, because each has other writers.
    pub fn part(&self) -> Cow<'_, str> {
        part_of(&self.tenant, &self.resource, &self.namespace, &self.name)
    }
}

pub(crate) fn part_of<'a>(tenant: &Tenant, resource: &Resource, namespace: &'a str, name: &'a str) -> Cow<'a, str> {
    if !tenant.is_platform() {
        return crate::usage::prefix(namespace, name).unwrap_or_default().into();
    }
    if namespace.is_empty() {
        return format!("{}/{name}", resource.as_str()).into();
    }
    namespace.into()
}

impl Entry {
    /// Returns the estimated space of this version in etcd, after compression.
    pub fn database_bytes(&self) -> u64 {
        let key_len = self.resource.as_str().len() + self.namespace.len() + self.name.len();
        paged_size(VALUE_OVERHEAD + (key_len + self.body.raw().len()) as u64)
    }
}

/// Returns a value's portion of the pages that it shares with others of its size. That can be twice its length.
fn paged_size(len: u64) -> u64 {
    let values_per_leaf = (FILLED_PAGE_BYTES / len).max(MIN_VALUES_PER_LEAF);
    let leaf_bytes = (values_per_leaf * len).next_multiple_of(PAGE_BYTES);
    leaf_bytes / values_per_leaf
}

impl Add for Occupancy {
    type Output = Occupancy;

    fn add(self, other: Occupancy) -> Occupancy {
        Occupancy { stored: self.stored + other.stored, written: self.written + other.written }
    }
}

impl AddAssign for Occupancy {
    fn add_assign(&mut self, other: Occupancy) {
        *self = *self + other;
    }
}

impl Sub for Occupancy {
    type Output = Occupancy;

    fn sub(self, other: Occupancy) -> Occupancy {
        Occupancy {
            stored: self.stored.saturating_sub(other.stored),
            written: self.written.saturating_sub(other.written),
        }
    }
}
