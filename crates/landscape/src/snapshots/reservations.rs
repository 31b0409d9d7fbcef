//! Counts the objects that snapshots and imports have yet to write, so that no two count on the same free space.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use allotment_apiserver::server::PendingBases;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::{Entry, Usage};

/// The sum of the [`Reservation`]s of each namespace that has any.
#[derive(Debug, Default)]
pub(super) struct Reservations(Mutex<BTreeMap<String, Amount>>);

/// The room for some objects of one namespace. Dropping it frees the room.
pub(super) struct Reservation<'a> {
    all: &'a Reservations,
    namespace: String,
    amount: Amount,
}

#[derive(Clone, Copy, Debug, Default)]
struct Amount {
    usage: Usage,
    footprint: u64,
}

impl Reservations {
    /// Returns the reserved footprint of all namespaces.
    pub(super) fn footprint(&self) -> u64 {
        self.0.lock().ignore_poison().values().map(|amount| amount.footprint).sum()
    }

    /// Reserves room for `entries`, if `check` finds that they fit beside the other reservations.
    pub(super) fn reserve<E>(
        &self,
        namespace: &str,
        entries: &[Arc<Entry>],
        check: impl FnOnce(PendingBases) -> Result<(), E>,
    ) -> Result<Reservation<'_>, E> {
        let amount = Amount::of(entries);
        let mut namespaces = self.0.lock().ignore_poison();
        let footprint = namespaces.values().map(|amount| amount.footprint).sum();
        let mut own = namespaces.get(namespace).copied().unwrap_or_default();
        check(PendingBases { footprint, own_footprint: own.footprint, own_usage: own.usage })?;
        own.add(amount);
        namespaces.insert(namespace.to_owned(), own);
        Ok(Reservation { all: self, namespace: namespace.to_owned(), amount })
    }

    fn release(&self, namespace: &str, amount: Amount) {
        let mut namespaces = self.0.lock().ignore_poison();
        let Some(own) = namespaces.get_mut(namespace) else { return };
        own.subtract(amount);
        if own.usage.objects == 0 {
            namespaces.remove(namespace);
        }
    }
}

impl Reservation<'_> {
    /// Stops counting reserved objects that the store now counts.
    pub(super) fn release(&mut self, entries: &[Arc<Entry>]) {
        let amount = Amount::of(entries);
        self.amount.subtract(amount);
        self.all.release(&self.namespace, amount);
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.all.release(&self.namespace, self.amount);
    }
}

impl Amount {
    fn of(entries: &[Arc<Entry>]) -> Self {
        let mut sum = Amount::default();
        for entry in entries {
            let usage = entry.usage();
            sum.add(Amount { usage, footprint: usage.footprint(&entry.resource) });
        }
        sum
    }

    fn add(&mut self, other: Amount) {
        self.usage = self.usage + other.usage;
        self.footprint += other.footprint;
    }

    fn subtract(&mut self, other: Amount) {
        self.usage = self.usage - other.usage;
        self.footprint -= other.footprint;
    }
}
