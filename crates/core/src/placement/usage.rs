//! The record of a Seed's used capacity. A compare-and-swap of this record decides every bind.
//!
//! A bind first raises the count and adds a reservation, and then writes the Shoot. The reservation is dropped once
//! that write can no longer succeed. Only a recount from a consistent list lowers the count, so a stale cache never
//! overfills a Seed.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::placement::{Seed, USAGE_ANNOTATION};
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::filters::{Candidate, Choice, Rule};
use super::{Refusal, ShootEntry, Snapshot};
use crate::metadata::annotation;

/// The time after which kube-apiserver abandons a write.
const WRITE_TIMEOUT_SECS: i64 = 60;
/// Lifetime of a reservation whose write was never observed.
const RESERVATION_TIMEOUT_SECS: i64 = WRITE_TIMEOUT_SECS + 30;
/// Maximum number of reservations per Seed.
const MAX_PENDING: usize = 256;

/// The used capacity of a Seed. All users can read it, so it names no Shoots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The number of Shoots that are bound, are still migrating away, or have a reservation.
    pub shoots: usize,
    /// The binds in progress, by Shoot UID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) pending: BTreeMap<String, Reservation>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reservation {
    /// The resourceVersion of the Shoot that the bind replaces, or 0 if it creates the Shoot.
    pub(super) version: u64,
    /// Seconds since the Unix epoch.
    pub(super) expires: i64,
}

impl Usage {
    /// Reads a Seed's record. A missing or malformed record is empty.
    pub fn of(seed: &Seed) -> Self {
        let text = annotation(&seed.metadata, USAGE_ANNOTATION);
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// Returns whether the record can hold `count` more reservations.
    pub fn can_track(&self, count: usize) -> bool {
        self.pending.len() + count <= MAX_PENDING
    }

    /// Returns whether a bind is in progress.
    pub fn has_reservations(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Corrects the count from the UIDs of the Seed's Shoots, which must be listed after this usage was read.
    pub fn recount(&mut self, bound: &BTreeSet<String>) {
        self.pending.retain(|uid, _| !bound.contains(uid));
        self.shoots = bound.len() + self.pending.len();
    }

    /// Reserves capacity for a Shoot, or returns the first filter that the Seed fails.
    pub fn reserve(
        &mut self,
        snapshot: &Snapshot,
        seed: &Seed,
        shoot: &ShootEntry,
        choice: Choice,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        Rule::new(snapshot, shoot, choice).check(&Candidate::new(&snapshot.policy, seed, self.clone()))?;
        self.shoots += usize::from(!self.pending.contains_key(&shoot.uid));
        let reservation = self.pending.entry(shoot.uid.clone()).or_default();
        reservation.version = reservation.version.max(shoot.version);
        reservation.expires = reservation.expires.max(now.as_second() + RESERVATION_TIMEOUT_SECS);
        Ok(())
    }
}

impl Snapshot {
    /// Returns whether a Shoot's reservation outlasts a write that starts now, and the rule still allows the Seed.
    pub fn may_bind(&self, shoot: &ShootEntry, seed: &str, now: Timestamp) -> bool {
        let usage = self.observed_usage(seed, now);
        let lasts =
            |held: &Reservation| held.version == shoot.version && held.expires > now.as_second() + WRITE_TIMEOUT_SECS;
        usage.pending.get(&shoot.uid).is_some_and(lasts)
            && self.policy.seed(seed).is_some_and(|seed| {
                Rule::new(self, shoot, Choice::Scheduler).check(&Candidate::new(&self.policy, seed, usage)).is_ok()
            })
    }
}
