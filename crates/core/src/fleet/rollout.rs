//! Decides which Clusters of a fleet get the release next.
//!
//! # Guarantees
//! - A Cluster that is held back gets the release at once. All others get it in waves, spares first.
//! - A wave starts only after the previous one has succeeded, and while the release fails on no Cluster.
//! - A Cluster that was handed out is never held back again.

use std::collections::BTreeSet;
use std::sync::Arc;

use allotment_api::reasons::ConditionType;
use allotment_api::requests::Cluster;
use k8s_openapi::jiff::Timestamp;

use super::record::{Record, Revision, awaits_release, is_annotated, is_live, is_skipped};
use super::status::{FleetEvent, clear_status, shorten, update_status};
use crate::conditions::is_true;
use crate::requests::{is_spare, live_tenants};
use crate::write::{ObjectKey, Write};

/// The release that a fleet's ProviderConfig asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Desired {
    /// The revision for all Clusters.
    pub revision: Revision,
    /// The profile for new Clusters.
    pub profile: String,
}

/// The state of applying a revision to one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The first attempt is running. The text describes its progress.
    Running(String),
    /// The last attempt failed with this error, and is retried.
    Failed(String),
    /// The revision is applied.
    Succeeded {
        /// The profile that is recorded in the cluster.
        profile: String,
    },
}

/// A Cluster of a fleet.
#[derive(Clone, Debug)]
pub struct Member {
    /// The stored Cluster.
    pub cluster: Arc<Cluster>,
    /// The revision that this process is applying to it, and the state of that work.
    pub attempt: Option<(Revision, Attempt)>,
    /// The profile that this work found recorded in the cluster. A failed attempt also records one.
    pub profile: Option<String>,
}

/// The observed state of a fleet.
#[derive(Clone, Debug)]
pub struct FleetObserved<'a> {
    /// The ProviderConfig's name.
    pub config: &'a str,
    /// The desired release, or the reason why the payload is not usable.
    pub desired: Result<&'a Desired, &'a str>,
    /// The value of `spec.release.maxUnavailable`.
    pub max_unavailable: Option<i32>,
    /// The Clusters, ordered by namespace and name.
    pub members: &'a [Member],
    /// The current time.
    pub now: Timestamp,
}

/// The next steps for a fleet.
#[derive(Clone, Debug, Default)]
pub struct FleetPlan {
    /// At most one write per Cluster. They are independent of each other.
    pub steps: Vec<Step>,
    /// The Clusters to apply the desired revision to. Work on all others must stop.
    pub apply_to: Vec<Arc<Cluster>>,
}

/// A write to one Cluster.
#[derive(Clone, Debug)]
pub struct Step {
    /// The Cluster before the write.
    pub cluster: Arc<Cluster>,
    /// The conditional write.
    pub write: Write,
    /// The Event to emit if the write succeeds.
    pub event: Option<FleetEvent>,
}

/// A member with its parsed record.
pub(super) struct Entry<'a> {
    pub(super) cluster: &'a Arc<Cluster>,
    pub(super) record: Record,
    /// The attempt for the record's target.
    pub(super) attempt: Option<&'a Attempt>,
    found_profile: Option<&'a String>,
}

impl<'a> Entry<'a> {
    fn of(member: &'a Member) -> Self {
        let record = Record::of(&member.cluster);
        let current = member.attempt.as_ref().filter(|(revision, _)| record.target.as_ref() == Some(revision));
        let attempt = current.map(|(_, attempt)| attempt);
        Entry { cluster: &member.cluster, attempt, record, found_profile: member.profile.as_ref() }
    }

    pub(super) fn is_healthy(&self) -> bool {
        is_true(self.cluster, ConditionType::ClusterHealthy)
    }

    /// Returns the recorded profile if it differs from the desired one.
    pub(super) fn other_profile(&self, desired: &Desired) -> Option<&str> {
        self.record.profile.as_deref().filter(|profile| *profile != desired.profile)
    }

    /// Returns whether the Cluster began its first release under another profile than the desired one.
    pub(super) fn installs_other_profile(&self, desired: &Desired) -> bool {
        self.record.applied.is_none() && self.other_profile(desired).is_some()
    }

    /// Returns whether the Cluster has no release and no users, so that it need not wait for a wave.
    pub(super) fn is_new(&self) -> bool {
        self.record.applied.is_none() && (awaits_release(self.cluster) || is_spare(self.cluster))
    }

    /// Returns the record after the attempt's outcome, or with a new target.
    fn next_record(&self, observed: &FleetObserved<'_>, in_wave: bool) -> Record {
        let desired = observed.desired.ok();
        let mut record = self.record.clone();
        record.profile = self.found_profile.cloned().or(record.profile);
        match self.attempt {
            Some(Attempt::Succeeded { profile }) => {
                return Record { applied: record.target, profile: Some(profile.clone()), ..Record::default() };
            }
            Some(Attempt::Failed(error)) => record.failure = Some(shorten(error)),
            Some(Attempt::Running(_)) | None => {}
        }
        // A partly updated Cluster follows a new payload at once. During a pause, it only returns to its last revision.
        let is_rollback = record.applied.as_ref() == desired.map(|desired| &desired.revision);
        let follows = record.target.is_some() && (is_rollback || observed.max_unavailable != Some(0));
        let starts = (in_wave || self.is_new() || follows) && !is_skipped(self.cluster);
        if let Some(desired) = desired.filter(|desired| starts && record.target.as_ref() != Some(&desired.revision)) {
            (record.target, record.failure) = (Some(desired.revision.clone()), None);
        }
        record
    }
}

/// Returns the next steps for a fleet.
pub fn decide_fleet(observed: &FleetObserved<'_>) -> FleetPlan {
    let entries: Vec<Entry<'_>> =
        observed.members.iter().filter(|member| is_live(&member.cluster)).map(Entry::of).collect();
    let stopped = entries.iter().any(|entry| {
        let failed = entry.record.failure.is_some() || matches!(entry.attempt, Some(Attempt::Failed(_)));
        // An installation that fails under an abandoned profile says nothing about the desired release.
        let is_unrelated = entry.is_new() && observed.desired.is_ok_and(|it| entry.installs_other_profile(it));
        failed && !is_unrelated && !is_skipped(entry.cluster)
    });
    let wave = match observed.desired {
        Ok(desired) if !stopped => next_wave(&entries, desired, observed.max_unavailable),
        Ok(_) | Err(_) => BTreeSet::new(),
    };
    let mut plan = FleetPlan::default();
    for entry in &entries {
        let in_wave = wave.contains(&ObjectKey::of(&entry.cluster.metadata));
        plan.steps.extend(next_step(entry, observed, in_wave, stopped));
        // Work that has begun continues if the payload becomes unusable.
        let is_current = |target: &Revision| observed.desired.ok().is_none_or(|desired| desired.revision == *target);
        // An unfinished update delays later waves, so it needs a job that can time out even if the Cluster is unhealthy.
        let needs_job = entry.is_healthy() || entry.attempt.is_some() || !entry.is_new();
        if entry.record.target.as_ref().is_some_and(is_current) && needs_job && !is_skipped(entry.cluster) {
            plan.apply_to.push(entry.cluster.clone());
        }
    }
    plan
}

/// Returns the next write for a Cluster whose ProviderConfig has no release. The applied objects stay in the cluster.
pub fn decide_leave(cluster: &Arc<Cluster>) -> Option<Step> {
    let write =
        clear_status(cluster).or_else(|| is_annotated(cluster).then(|| Record::default().write(cluster, false)))?;
    Some(Step { cluster: cluster.clone(), write, event: None })
}

/// Returns the Clusters of the next wave, or none while a wave is running.
fn next_wave(entries: &[Entry<'_>], desired: &Desired, max_unavailable: Option<i32>) -> BTreeSet<ObjectKey> {
    let running = || entries.iter().filter(|entry| !entry.is_new() && !is_skipped(entry.cluster));
    if running().any(|entry| entry.record.target.is_some()) {
        return BTreeSet::new();
    }
    let mut outdated: Vec<_> = running()
        .filter(|entry| entry.record.applied.as_ref() != Some(&desired.revision))
        .filter(|entry| entry.is_healthy() && entry.other_profile(desired).is_none())
        .collect();
    outdated.sort_by_cached_key(|entry| live_tenants(entry.cluster));
    let size = usize::try_from(max_unavailable.unwrap_or(1)).unwrap_or(0);
    outdated.iter().take(size).map(|entry| ObjectKey::of(&entry.cluster.metadata)).collect()
}

/// Writes the record, then the status, and only then lets the Cluster become ready.
fn next_step(entry: &Entry<'_>, observed: &FleetObserved<'_>, in_wave: bool, stopped: bool) -> Option<Step> {
    let cluster = entry.cluster;
    let step = |write, event| Step { cluster: cluster.clone(), write, event };
    let record = entry.next_record(observed, in_wave);
    let is_complete = record.applied.is_some() && record.target.is_none();
    let awaits = awaits_release(cluster) || (is_spare(cluster) && !is_complete);
    if record != entry.record || awaits != awaits_release(cluster) {
        return Some(step(record.write(cluster, awaits), None));
    }
    if let Some((write, event)) = update_status(entry, observed, stopped) {
        return Some(step(write, event));
    }
    (awaits && is_complete).then(|| step(record.write(cluster, false), None))
}
