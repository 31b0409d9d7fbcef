//! The requests that wait for the scheduling lock. The lock holder schedules all of them as one batch.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison;

/// The waiting requests. The value is true if a request is excluded from batching because its write failed.
#[derive(Debug, Default)]
pub(super) struct Batch(Mutex<BTreeMap<ObjectKey, bool>>);

/// A guard that removes a request from the batch when dropped.
#[derive(Debug)]
pub(super) struct Membership<'a> {
    batch: &'a Batch,
    key: &'a ObjectKey,
}

impl Batch {
    /// Adds a request to the batch until the guard is dropped.
    pub(super) fn join<'a>(&'a self, key: &'a ObjectKey) -> Membership<'a> {
        self.lock().insert(key.clone(), false);
        Membership { batch: self, key }
    }

    /// Returns `key` and all other waiting requests that are not excluded.
    pub(super) fn scheduled_with(&self, key: &ObjectKey) -> Vec<ObjectKey> {
        let batch = self.lock();
        batch.iter().filter(|(other, failed)| *other == key || !**failed).map(|(other, _)| other.clone()).collect()
    }

    /// Excludes a request from the batches that other requests run.
    pub(super) fn exclude(&self, key: &ObjectKey) {
        if let Some(failed) = self.lock().get_mut(key) {
            *failed = true;
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ObjectKey, bool>> {
        self.0.lock().ignore_poison()
    }
}

impl Drop for Membership<'_> {
    fn drop(&mut self) {
        self.batch.lock().remove(self.key);
    }
}
