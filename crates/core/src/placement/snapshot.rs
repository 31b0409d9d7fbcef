//! All inputs of the placement rule, indexed so that no decision iterates over Shoots.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use allotment_api::catalog::SeedSelector;
use allotment_api::placement::Seed;
use k8s_openapi::jiff::Timestamp;

use super::policy::replace;
use super::{Policy, SchedulerConfig, ShootEntry, Tenants, Usage};
use crate::catalog::ProfileKey;
use crate::write::ObjectKey;

/// Number of deleted Shoots to remember. The reservation of a forgotten one lasts until it expires.
const MAX_DELETED: usize = 1024;

/// The state that placement decisions are based on. Setters take `None` for a deleted object.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// The projects, groups and bindings. Store Seeds with [`Snapshot::set_seed`].
    pub policy: Policy,
    /// The strategy and the distances between regions.
    pub config: SchedulerConfig,
    /// The seed selector of each CloudProfile.
    profiles: BTreeMap<String, SeedSelector>,
    /// The parent of each private profile.
    parents: BTreeMap<ObjectKey, String>,
    shoots: BTreeMap<ObjectKey, Arc<ShootEntry>>,
    /// The namespaces whose requests use a pending Shoot.
    tenants: BTreeMap<ObjectKey, Tenants>,
    /// The resourceVersion of each Shoot, by UID.
    versions: BTreeMap<String, u64>,
    /// The UIDs of the most recently deleted Shoots.
    deleted: VecDeque<String>,
    /// The number of Shoots that occupy each Seed.
    bound: BTreeMap<String, usize>,
    /// The usage record of each Seed.
    records: BTreeMap<String, Usage>,
}

impl Snapshot {
    /// Stores a Seed. Returns whether an input of the rule other than its usage has changed.
    pub fn set_seed(&mut self, name: &str, seed: Option<Arc<Seed>>) -> bool {
        replace(&mut self.records, name.to_owned(), seed.as_deref().map(Usage::of));
        self.policy.set_seed(name, seed)
    }

    /// Stores a CloudProfile's seed selector, which is empty if it has none. Returns whether it has changed.
    pub fn set_profile(&mut self, name: &str, selector: Option<SeedSelector>) -> bool {
        replace(&mut self.profiles, name.to_owned(), selector.clone()) != selector
    }

    /// Stores the parent of a private profile. Returns whether it has changed.
    pub fn set_parent(&mut self, key: &ObjectKey, parent: Option<String>) -> bool {
        replace(&mut self.parents, key.clone(), parent.clone()) != parent
    }

    /// Stores a Shoot.
    pub fn set_shoot(&mut self, key: &ObjectKey, shoot: Option<Arc<ShootEntry>>) {
        if shoot.as_ref().is_none_or(|shoot| !shoot.is_pending()) {
            self.tenants.remove(key);
        }
        if let Some(old) = replace(&mut self.shoots, key.clone(), shoot.clone()) {
            if shoot.as_ref().is_none_or(|new| new.uid != old.uid) {
                self.versions.remove(&old.uid);
                self.deleted.push_front(old.uid.clone());
                self.deleted.truncate(MAX_DELETED);
            }
            for seed in old.occupied_seeds() {
                let remaining = self.bound(seed).saturating_sub(1);
                replace(&mut self.bound, seed.to_owned(), (remaining > 0).then_some(remaining));
            }
        }
        if let Some(new) = shoot {
            self.versions.insert(new.uid.clone(), new.version);
            for seed in new.occupied_seeds() {
                *self.bound.entry(seed.to_owned()).or_default() += 1;
            }
        }
    }

    /// Stores the namespaces whose requests use a pending Shoot. Returns whether they have changed.
    pub fn set_tenants(&mut self, key: &ObjectKey, tenants: impl Into<Tenants>) -> bool {
        let is_pending = self.shoots.get(key).is_some_and(|shoot| shoot.is_pending());
        let new = Some(tenants.into()).filter(|tenants| is_pending && !tenants.all.is_empty());
        replace(&mut self.tenants, key.clone(), new.clone()) != new
    }

    /// Iterates over the pending Shoots that requests use.
    pub fn shoots_with_tenants(&self) -> impl Iterator<Item = &ObjectKey> {
        self.tenants.keys()
    }

    pub(super) fn tenants(&self, key: &ObjectKey) -> Option<&Tenants> {
        self.tenants.get(key)
    }

    /// Takes the number of Shoots on each Seed from its usage record, for a client that does not list all Shoots.
    pub fn infer_load(&mut self) {
        self.bound = std::mem::take(&mut self.records).into_iter().map(|(seed, usage)| (seed, usage.shoots)).collect();
    }

    /// Returns a Shoot.
    pub fn shoot(&self, key: &ObjectKey) -> Option<&Arc<ShootEntry>> {
        self.shoots.get(key)
    }

    /// Iterates over the Shoots in key order.
    pub fn shoots(&self) -> impl Iterator<Item = &Arc<ShootEntry>> {
        self.shoots.values()
    }

    /// Returns the number of Shoots that are bound to a Seed or are still migrating from it.
    pub fn bound(&self, seed: &str) -> usize {
        self.bound.get(seed).copied().unwrap_or(0)
    }

    /// Returns whether a Seed's usage record leaves no capacity.
    pub fn is_full(&self, seed: &str) -> bool {
        let capacity = self.policy.seed(seed).and_then(|seed| seed.capacity());
        capacity.is_some_and(|capacity| self.recorded(seed) >= capacity)
    }

    /// Returns the usage that a new reservation must start from. It can be too high, but never too low.
    pub fn usage(&self, seed: &str, now: Timestamp) -> Usage {
        let observed = self.observed_usage(seed, now);
        Usage { shoots: observed.shoots.max(self.recorded(seed)), ..observed }
    }

    /// Returns the usage according to the known Shoots, including the binds that can still succeed.
    pub(super) fn observed_usage(&self, seed: &str, now: Timestamp) -> Usage {
        let recorded = self.records.get(seed).into_iter().flat_map(|usage| &usage.pending);
        let open = recorded.filter(|&(uid, reservation)| {
            reservation.expires > now.as_second()
                && match self.versions.get(uid) {
                    Some(version) => *version <= reservation.version,
                    None => !self.deleted.contains(uid),
                }
        });
        let pending: BTreeMap<_, _> = open.map(|(uid, reservation)| (uid.clone(), *reservation)).collect();
        Usage { shoots: self.bound(seed) + pending.len(), pending }
    }

    /// Returns the name and the seed selector of the CloudProfile behind a Shoot's profile.
    pub(super) fn root_profile(&self, shoot: &ShootEntry) -> Option<(&str, &SeedSelector)> {
        let name = match shoot.profile.as_ref()? {
            ProfileKey::Cloud(name) => name,
            ProfileKey::Private(key) => self.parents.get(key)?,
        };
        self.profiles.get_key_value(name).map(|(name, selector)| (name.as_str(), selector))
    }

    fn recorded(&self, seed: &str) -> usize {
        self.records.get(seed).map_or(0, |usage| usage.shoots)
    }
}
