//! Reports who uses which share, for `/usage`, `/usage/self` and the metrics.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::{Occupancy, Tenant};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use serde_json::{Value, json};

use super::ledger::{Account, Level, owner_limit};
use super::limits::UNLIMITED;
use super::rate::Rate;
use super::{Holder, PlatformScope, Resource};
use crate::server::ApiServer;

/// The path at which each user of a logical cluster can read its own usage.
pub(crate) const OWN_USAGE_PATH: &str = "/usage/self";
/// Maximum holders in a report, for each resource and level.
const MAX_HOLDERS: usize = 5;
/// Maximum characters of a holder's name in a report.
const MAX_NAME_CHARS: usize = 160;
const STORAGE: &str = "stored_bytes";
const ETCD_STORED: &str = "etcd_stored_bytes";
const ETCD_WRITTEN: &str = "etcd_written_bytes";

/// The use of one resource by the whole server or by one holder.
struct Row {
    resource: &'static str,
    /// `None` for the server.
    level: Option<Level>,
    cluster: Option<Tenant>,
    name: String,
    used: u64,
    limit: u64,
}

impl ApiServer {
    /// Returns the totals and the largest holders of each resource, as a JSON array.
    pub fn share_report(&self) -> Value {
        self.share_rows().into_iter().map(|row| self.encode_row(row)).collect()
    }

    /// Returns the quota, the owner's storage and the shares of a user of a logical cluster. It names no other holder.
    pub(crate) fn own_usage(&self, cluster: &Tenant, holder: &Holder) -> Option<Value> {
        let party = self.storage().policy.get()?.party(cluster, holder.user());
        let quota = self.quota_usage(cluster, party.prefix.as_deref()).map(|(used, limit)| {
            json!({"objects": used.objects, "maxObjects": limit.objects, "bytes": used.bytes, "maxBytes": limit.bytes})
        });
        let storage = party.owner.map(|owner| {
            let stored = self.stored();
            let usage = self.owner_usage(&owner, stored);
            let limit = owner_limit(usage.total, self.share_limits().storage().saturating_sub(stored));
            json!({"owner": owner, "used": usage.total, "released": usage.released, "limit": finite(limit)})
        });
        let mut rows = Vec::new();
        for resource in Resource::ALL.into_iter().filter(|resource| *resource != Resource::Syncer) {
            rows.extend(holder.own_accounts().map(|account| self.account_row(account, resource)));
        }
        if self.pod_host(cluster).is_some() {
            for account in holder.own_accounts().filter(|account| account.key.level <= Level::Cluster) {
                rows.push(self.account_row(account, Resource::Syncer));
                rows.extend(Rate::ALL.map(|rate| rate_row(account, rate)));
            }
        }
        let shares: Value = rows.into_iter().map(|row| self.encode_row(Row { cluster: None, ..row })).collect();
        Some(json!({"quota": quota, "storage": storage, "shares": shares}))
    }

    fn encode_row(&self, row: Row) -> Value {
        let level = match row.level {
            None => "server",
            Some(Level::Owner) => "owner",
            Some(Level::Cluster) => "cluster",
            Some(Level::Tenant) => "tenant",
            Some(Level::Identity) => "identity",
        };
        let cluster = row.cluster.map(|id| self.tenant_name(&id).unwrap_or_else(|| id.as_str().to_owned()));
        json!({
            "resource": row.resource, "level": level, "cluster": cluster, "used": row.used,
            "name": Some(row.name).filter(|name| !name.is_empty()), "limit": finite(row.limit),
        })
    }

    /// Registers the totals, and optionally the largest owners. The number of series is bounded.
    pub(crate) fn observe_shares(&self, registry: &mut Registry) {
        let [used, limit] = [(); 2].map(|()| Family::<[(&str, &str); 1], Gauge>::default());
        let owners = Family::<[(&str, String); 2], Gauge>::default();
        for row in self.share_rows() {
            if row.level.is_none() {
                used.get_or_create(&[("resource", row.resource)]).set(row.used.cast_signed());
                if row.limit < UNLIMITED {
                    limit.get_or_create(&[("resource", row.resource)]).set(row.limit.cast_signed());
                }
            } else if row.level == Some(Level::Owner) {
                // The encoder does not escape label values.
                let name = row.name.replace(|c: char| c.is_control() || matches!(c, '"' | '\\'), "_");
                let labels = [("resource", row.resource.to_owned()), ("owner", name)];
                owners.get_or_create(&labels).set(row.used.cast_signed());
            }
        }
        let rejections = Family::<[(&str, &str); 1], Counter>::default();
        let counts = Resource::ALL.map(|resource| (resource.name(), &self.ledger().rejections[resource as usize]));
        let throttled = Rate::ALL.map(|rate| (rate.name(), &self.ledger().throttled[rate as usize]));
        let storage = self.storage();
        let stored = [
            (STORAGE, &storage.rejections),
            (ETCD_STORED, &storage.etcd.growth_rejections),
            (ETCD_WRITTEN, &storage.etcd.write_rejections),
        ];
        for (resource, count) in counts.into_iter().chain(throttled).chain(stored) {
            rejections.get_or_create(&[("resource", resource)]).inc_by(count.load(Relaxed));
        }
        registry.register("share_used", "Amount of each shared resource that is in use", used);
        registry.register("share_limit", "Total of each shared resource that has one", limit);
        registry.register("share_owner_used", "Amount that each of the five largest owners uses", owners);
        registry.register("share_rejections", "Requests rejected or delayed for exceeding a share", rejections);
    }

    fn share_rows(&self) -> Vec<Row> {
        let ledger = self.ledger();
        let mut rows = Vec::new();
        let total =
            |resource, used, limit| Row { resource, level: None, cluster: None, name: String::new(), used, limit };
        let limit = self.share_limits().storage();
        rows.push(total(STORAGE, self.stored(), limit));
        let mut owners = self.count_owners();
        if self.storage().policy.get().is_some() {
            for (namespace, used) in self.store().namespace_footprints() {
                owners.entry(PlatformScope::namespace_owner(&namespace)).or_default().total += used;
            }
        }
        let owners = owners.into_iter().map(|(name, footprint)| Row {
            level: Some(Level::Owner),
            name,
            ..total(STORAGE, footprint.total, owner_limit(0, limit))
        });
        rows.extend(largest(owners));
        rows.extend(self.etcd_rows(ETCD_STORED, |occupancy| occupancy.stored));
        rows.extend(self.etcd_rows(ETCD_WRITTEN, |occupancy| occupancy.written));
        let accounts = ledger.accounts();
        for resource in Resource::ALL {
            rows.push(total(resource.name(), ledger.used[resource as usize].load(Relaxed), ledger.total(resource)));
            let holders = accounts.iter().filter(|account| account.held(resource) > 0);
            rows.extend(largest(holders.map(|account| self.account_row(account, resource))));
        }
        for rate in Rate::ALL {
            rows.push(total(rate.name(), ledger.flows.lock().ignore_poison()[rate as usize].per_second(), UNLIMITED));
            let holders = accounts.iter().map(|account| rate_row(account, rate));
            rows.extend(largest(holders.filter(|row| row.used > 0)));
        }
        rows
    }

    fn etcd_rows(&self, resource: &'static str, amount: fn(Occupancy) -> u64) -> impl Iterator<Item = Row> {
        largest(self.etcd_usage().into_iter().map(move |usage| Row {
            resource,
            level: usage.owner.is_some().then_some(Level::Owner),
            cluster: None,
            name: usage.owner.unwrap_or_default(),
            used: amount(usage.used),
            limit: amount(usage.limit),
        }))
    }

    fn account_row(&self, account: &Account, resource: Resource) -> Row {
        let limit = self.ledger().share(resource, account.key.level);
        Row::of(account, resource.name(), account.held(resource), limit)
    }
}

impl Row {
    fn of(account: &Account, resource: &'static str, used: u64, limit: u64) -> Self {
        let name = account.key.name.chars().take(MAX_NAME_CHARS).collect();
        Row { resource, level: Some(account.key.level), cluster: account.key.cluster.clone(), name, used, limit }
    }
}

fn rate_row(account: &Account, rate: Rate) -> Row {
    let used = account.flows.lock().ignore_poison()[rate as usize].per_second();
    Row::of(account, rate.name(), used, account.limit(rate))
}

/// Returns `None` for a limit that derives from an unlimited total.
fn finite(limit: u64) -> Option<u64> {
    (limit < UNLIMITED / 8).then_some(limit)
}

/// Keeps the largest rows of each level.
fn largest(rows: impl Iterator<Item = Row>) -> impl Iterator<Item = Row> {
    let mut by_level = BTreeMap::<_, Vec<Row>>::new();
    rows.for_each(|row| by_level.entry(row.level).or_default().push(row));
    by_level.into_values().flat_map(|mut rows| {
        rows.sort_by_key(|row| Reverse(row.used));
        rows.into_iter().take(MAX_HOLDERS)
    })
}
