//! A single wall-clock timer that enqueues each profile when its next version expires.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use allotment_framework::{Env, ObjectKey};
use allotment_machinery::sync::IgnorePoison;
use jiff::Timestamp;
use tokio::sync::Notify;

use super::cache::CatalogCache;

/// The next expiration date of each profile that has one.
#[derive(Debug, Default)]
pub(crate) struct ExpiryDates {
    schedule: Mutex<Schedule>,
    /// Notified when the earliest date moves to an earlier time.
    earlier: Notify,
}

/// Expiration dates, indexed by time and by profile.
#[derive(Debug, Default)]
struct Schedule {
    ordered: BTreeSet<(Timestamp, ObjectKey)>,
    date_of: BTreeMap<ObjectKey, Timestamp>,
}

impl ExpiryDates {
    /// Replaces the next expiration date of `profile`.
    pub(super) fn set(&self, profile: &ObjectKey, date: Option<Timestamp>) {
        let mut schedule = self.lock();
        let before = schedule.earliest();
        schedule.remove(profile);
        if let Some(date) = date {
            schedule.ordered.insert((date, profile.clone()));
            schedule.date_of.insert(profile.clone(), date);
        }
        if schedule.earliest().is_some_and(|after| before.is_none_or(|before| after < before)) {
            self.earlier.notify_one();
        }
    }

    /// Removes and returns the profiles whose date has been reached.
    fn take_due(&self, now: Timestamp) -> Vec<ObjectKey> {
        let mut schedule = self.lock();
        let due: Vec<_> =
            schedule.ordered.iter().take_while(|(date, _)| *date <= now).map(|(_, key)| key.clone()).collect();
        due.iter().for_each(|profile| schedule.remove(profile));
        due
    }

    fn earliest(&self) -> Option<Timestamp> {
        self.lock().earliest()
    }

    fn lock(&self) -> MutexGuard<'_, Schedule> {
        // Only allocation can panic under this lock. At worst, one wake-up is missed or repeated.
        self.schedule.lock().ignore_poison()
    }
}

impl Schedule {
    fn earliest(&self) -> Option<Timestamp> {
        self.ordered.first().map(|(date, _)| *date)
    }

    fn remove(&mut self, profile: &ObjectKey) {
        if let Some(date) = self.date_of.remove(profile) {
            self.ordered.remove(&(date, profile.clone()));
        }
    }
}

/// Enqueues profiles at their expiration dates, until the future is dropped.
pub(crate) async fn run_expiry_timer(cache: Arc<CatalogCache>, env: Env) {
    let dates = &cache.queues.expiry;
    loop {
        let earlier = dates.earlier.notified();
        for profile in dates.take_due(env.now()) {
            cache.queues.profiles.add(profile);
        }
        match dates.earliest() {
            None => earlier.await,
            Some(date) => {
                tokio::select! {
                    biased;
                    () = earlier => {}
                    () = tokio::time::sleep(env.until(date)) => {}
                    () = env.clock_jump() => {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
