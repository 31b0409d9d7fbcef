//! Sums what each owner occupies in etcd. That takes time, so it is done only while a limit could apply.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_store::{Database, DatabaseSpace, Occupancy, Tenant};
use tokio::time::Instant;

use crate::shares::{OwnedPart, PlatformScope, SharePolicy};

/// How long the sums are reused, unless the store changes by [`PRECISION`].
const LIFETIME: Duration = Duration::from_secs(1);
/// The fraction of the quota by which the sums may be out of date.
const PRECISION: u64 = 256;

/// The occupancy of each owner's logical clusters, tenants and snapshots.
#[derive(Debug, Default)]
pub(super) struct Census {
    taken: Option<(Instant, Occupancy)>,
    pub(super) by_owner: BTreeMap<String, Occupancy>,
    /// The policy forgets a deleted cluster, but its writes must count until they are compacted.
    known_owners: BTreeMap<Tenant, Vec<OwnedPart>>,
}

impl Census {
    /// Counts again if the sums are out of date.
    pub(super) fn refresh(&mut self, database: &dyn Database, space: DatabaseSpace, policy: &dyn SharePolicy) {
        if self.is_current(space) {
            return;
        }

        let mut previous = std::mem::take(self);
        self.taken = Some((Instant::now(), space.own));
        for tenant in database.occupants() {
            let mut owners = find_owners(&tenant, policy);
            if owners.is_empty() {
                owners = previous.known_owners.remove(&tenant).unwrap_or_default();
            }
            for part in &owners {
                let occupancy = occupancy_of_part(database, &tenant, &part.prefix, &owners);
                *self.by_owner.entry(part.owner.clone()).or_default() += occupancy;
            }
            self.known_owners.insert(tenant, owners);
        }
    }

    fn is_current(&self, space: DatabaseSpace) -> bool {
        let Some((taken_at, counted)) = self.taken else { return false };
        let change = counted.written.abs_diff(space.own.written) + counted.stored.abs_diff(space.own.stored);
        taken_at.elapsed() < LIFETIME && change < space.quota / PRECISION
    }
}

fn find_owners(tenant: &Tenant, policy: &dyn SharePolicy) -> Vec<OwnedPart> {
    if let Some((namespace, _)) = tenant.as_base() {
        return vec![OwnedPart { owner: PlatformScope::namespace_owner(namespace), ..OwnedPart::default() }];
    }
    if tenant.is_platform() || tenant.is_hidden() {
        return Vec::new();
    }
    policy.owners(tenant)
}

/// Returns what one of a cluster's `owners`' parts occupies. The empty prefix has everything that no tenant has.
pub(super) fn occupancy_of_part(
    database: &dyn Database,
    cluster: &Tenant,
    prefix: &str,
    owners: &[OwnedPart],
) -> Occupancy {
    if !prefix.is_empty() {
        return database.occupancy(cluster, Some(prefix));
    }
    let tenants = owners.iter().filter(|part| !part.prefix.is_empty());
    let whole = database.occupancy(cluster, None);
    tenants.fold(whole, |rest, part| rest - database.occupancy(cluster, Some(&part.prefix)))
}
