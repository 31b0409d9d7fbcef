//! What Pods and claims count against a quota.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use allotment_apiserver::quota_usage;
use allotment_machinery::json::Value;
use allotment_machinery::quantity::Quantity;
use allotment_store::{Revision, Tenant};
use allotment_workloads::{Fields as _, Kind};

use crate::translate::dns;
use crate::translate::reset::{SLEEPING, stop_reason};

/// The entries of a ResourceQuota, in the order of [`Quota::entries`].
pub(crate) const ENTRIES: [&str; 4] = ["pods", "requests.cpu", "requests.memory", "requests.storage"];
/// What a free Pod of CoreDNS can request, in nanos of each entry.
const MAX_DNS_USAGE: [i128; 4] = [1_000_000_000, 100_000_000, 1_000_000_000 << 28, 0];

pub(crate) type Amounts = [Quantity; 4];
/// The usage of one cluster's objects by namespace, name and revision, so that each version is parsed once.
pub(crate) type Ledger = BTreeMap<(Arc<str>, Arc<str>, Revision), Usage>;

#[derive(Default)]
pub(crate) struct Ledgers(pub(crate) Mutex<BTreeMap<(Tenant, Kind), Ledger>>);

#[derive(Clone, Copy)]
pub(crate) struct Usage {
    pub(crate) amounts: Amounts,
    pub(crate) is_dns: bool,
}

pub(crate) fn usage_of(kind: Kind, namespace: &str, object: &Value) -> Usage {
    let counted = object.as_object().filter(|_| stop_reason(object) != Some(SLEEPING));
    let usage = counted.map(|object| quota_usage(kind.plural(), object)).unwrap_or_default();
    let amounts = ENTRIES.map(|entry| usage.get(entry).copied().unwrap_or(Quantity::from_units(0)));
    let is_small = amounts.iter().zip(MAX_DNS_USAGE).all(|(amount, max)| amount.nanos() <= max);
    let is_named = dns::is_pod(namespace, object.text("metadata.generateName"));
    Usage { amounts, is_dns: is_named && is_small && amounts[0].nanos() > 0 }
}

pub(crate) fn zero() -> Amounts {
    [Quantity::from_units(0); 4]
}

pub(crate) fn add(total: &mut Amounts, amounts: &Amounts) {
    for (total, amount) in total.iter_mut().zip(amounts) {
        // The sum has the format of the first amount.
        *total = if total.nanos() == 0 { *amount } else { total.plus(amount) };
    }
}
