//! Decides when a virtual cluster sleeps and wakes (docs/adr/virtual-clusters.md#sleep).
//!
//! Any replica records activity in an annotation of the Cluster, and the leader records the sleep in another. A sleep
//! remembers the activity that preceded it, so waking compares no clocks.

use std::fmt;
use std::time::Duration;

use allotment_api::names::{ACTIVE_AT, SLEEP};
use allotment_api::requests::{Cluster, PurposeExtensions, SleepSettings};
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::lifetimes;
use crate::metadata::annotation;
use crate::state::{self, DamagedState};

/// The shortest idle time.
pub const MIN_IDLE_TIME: Duration = Duration::from_secs(1);
const MAX_REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// The settings of a cluster's request and Purposes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Policy {
    pub has_request: bool,
    pub is_requested: bool,
    pub idle_time: Option<Duration>,
    /// Whether the idle time is a Purpose's, which skips clusters with published routes or CronJobs.
    pub is_default: bool,
    pub woken_at: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Phase {
    #[default]
    Awake,
    Stopping,
    Asleep,
    Waking,
}

/// The content of the Cluster's annotation. A cluster that is simply awake has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Record {
    pub phase: Phase,
    /// Whether activity leaves the cluster asleep.
    pub is_requested: bool,
    /// The reason why the cluster stays awake, or why its Pods cannot start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The last activity before the sleep. While the cluster wakes, the start of that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active_at: Option<Timestamp>,
    /// The request's `wokenAt` before the sleep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub woken_at: Option<Timestamp>,
    /// Set while a transfer keeps the Pods stopped. The other fields then say what follows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
}

/// One uninterrupted stop of a cluster's Pods for a transfer of its volumes (docs/adr/volumes.md#the-hold).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Hold {
    pub holder: Holder,
    /// A random ID. Pods may have changed the volumes between two holds, so their data must not be mixed.
    pub id: String,
    pub since: Timestamp,
    /// Whether the cluster slept before, and continues to do so afterwards.
    pub was_asleep: bool,
}

/// The operation that reads the volumes of a held cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Holder {
    /// One version of a ClusterSnapshot in the namespace of the cluster's request.
    Snapshot {
        name: String,
        id: String,
    },
    Move,
}

/// A request for a hold.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HoldRequest {
    pub holder: Holder,
    /// Whether the hold starts even while a Job runs.
    pub interrupts_jobs: bool,
}

/// The desired state of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The cluster is awake, and must be checked again at this time.
    Awake(Option<Timestamp>),
    /// The cluster sleeps with this record, unless one of its objects keeps it awake.
    Idle(Record),
    Asleep(Record),
}

impl Policy {
    pub(crate) fn new<'a>(own: Option<&SleepSettings>, purposes: impl Iterator<Item = &'a PurposeExtensions>) -> Self {
        let own_time = own.and_then(|own| own.after_idle.as_deref());
        let default = || purposes.filter_map(|purpose| parse_idle_time(purpose.sleep_after_idle.as_ref()?)).min();
        Policy {
            has_request: true,
            is_requested: own.is_some_and(|own| own.requested),
            idle_time: own_time.map_or_else(default, parse_idle_time),
            is_default: own_time.is_none(),
            woken_at: own.and_then(|own| Some(own.woken_at.as_ref()?.0)),
        }
    }

    /// Returns the age at which a recorded activity is replaced. A sleep is late by up to this time, and never early.
    pub fn report_interval(&self) -> Duration {
        self.idle_time.map_or(MAX_REPORT_INTERVAL, |idle| (idle / 10).clamp(MIN_IDLE_TIME, MAX_REPORT_INTERVAL))
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Holder::Snapshot { name, .. } => write!(formatter, "snapshot {name}"),
            Holder::Move => formatter.write_str("a move to another host"),
        }
    }
}

impl HoldRequest {
    pub fn new(holder: Holder, interrupts_jobs: bool) -> Self {
        HoldRequest { holder, interrupts_jobs }
    }
}

impl Record {
    pub fn of(cluster: &Cluster) -> Result<Self, DamagedState> {
        state::read(&cluster.metadata, SLEEP)
    }

    /// Returns the value of the annotation.
    pub fn encode(&self) -> Option<String> {
        if *self == Record::default() {
            return None;
        }
        serde_json::to_string(self).ok()
    }

    /// Returns whether the cluster's Pods must not run.
    pub fn is_asleep(&self) -> bool {
        matches!(self.phase, Phase::Stopping | Phase::Asleep)
    }

    /// Returns whether the Pods stop only for a hold, and therefore keep their room in the quotas.
    pub fn resumes_after_hold(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| !hold.was_asleep)
    }

    /// Returns the record with which a new hold starts.
    pub fn with_hold(&self, holder: Holder, id: String, now: Timestamp) -> Record {
        let was_asleep = self.is_asleep() && !self.resumes_after_hold();
        let hold = Some(Hold { holder, id, since: now, was_asleep });
        if self.is_asleep() {
            return Record { hold, ..self.clone() };
        }
        // Release 0.4 knows no hold. It takes the differing time for activity, and wakes the cluster.
        Record { phase: Phase::Stopping, active_at: Some(now), hold, ..Record::default() }
    }
}

/// Parses an idle time. Returns `None` for `never`, and for an invalid one.
pub fn parse_idle_time(text: &str) -> Option<Duration> {
    lifetimes::parse(text).filter(|time| *time >= MIN_IDLE_TIME)
}

/// Returns the last recorded activity.
pub fn active_at(cluster: &Cluster) -> Result<Option<Timestamp>, DamagedState> {
    let Some(text) = annotation(&cluster.metadata, ACTIVE_AT) else { return Ok(None) };
    let damaged = |_| DamagedState::new(&cluster.metadata, ACTIVE_AT, "it is not an RFC 3339 time".to_owned());
    text.parse().map(Some).map_err(damaged)
}

/// Decides whether a cluster that nothing holds any more should sleep. `active_at` is its last recorded activity.
pub fn decide(policy: &Policy, record: &Record, active_at: Option<Timestamp>, now: Timestamp) -> Verdict {
    let Policy { is_requested, woken_at, .. } = *policy;
    let sleep = Record { phase: Phase::Stopping, is_requested, obstacle: None, active_at, woken_at, hold: None };
    if is_requested {
        return Verdict::Asleep(sleep);
    }
    if record.resumes_after_hold() {
        return Verdict::Awake(None);
    }
    if record.is_asleep() {
        // The deletion of the request wakes nothing, but afterwards only activity can.
        let is_unchanged = !record.is_requested && policy.idle_time.is_some() && record.woken_at == woken_at;
        let continues = record.active_at == active_at && (is_unchanged || !policy.has_request);
        return if continues { Verdict::Asleep(sleep) } else { Verdict::Awake(None) };
    }
    // The idle time starts once the Pods run, or cannot start.
    if record.phase == Phase::Waking && record.obstacle.is_none() {
        return Verdict::Awake(None);
    }
    let Some(idle_time) = policy.idle_time else { return Verdict::Awake(None) };
    let last = active_at.unwrap_or(now).max(woken_at.unwrap_or(Timestamp::MIN));
    match last.checked_add(idle_time + policy.report_interval()).ok() {
        Some(due) if due <= now => Verdict::Idle(sleep),
        due => Verdict::Awake(due),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Option<Timestamp> {
        Timestamp::from_second(second).ok()
    }

    fn idle(seconds: u64) -> Policy {
        Policy { has_request: true, idle_time: Some(Duration::from_secs(seconds)), ..Policy::default() }
    }

    #[test]
    fn idle_cluster_sleeps_only_after_unrecorded_activity_has_aged_too() {
        let check = |policy: &Policy, now| decide(policy, &Record::default(), at(0), at(now).unwrap());
        assert_eq!(check(&idle(100), 109), Verdict::Awake(at(110)));
        assert!(matches!(check(&idle(100), 110), Verdict::Idle(_)));
        assert_eq!(check(&Policy { woken_at: at(50), ..idle(100) }, 110), Verdict::Awake(at(160)));
        let waking = Record { phase: Phase::Waking, ..Record::default() };
        assert_eq!(decide(&idle(100), &waking, at(0), at(1000).unwrap()), Verdict::Awake(None));
        assert_eq!(check(&Policy { idle_time: None, ..idle(100) }, 1000), Verdict::Awake(None));
    }

    #[test]
    fn activity_ends_only_an_idle_sleep() {
        let sleeps = |policy: &Policy, is_requested, active| {
            let record = Record { phase: Phase::Asleep, is_requested, active_at: at(5), ..Record::default() };
            matches!(decide(policy, &record, at(active), at(1000).unwrap()), Verdict::Asleep(_))
        };
        assert!(sleeps(&idle(100), false, 5));
        assert!(!sleeps(&idle(100), false, 4), "a replica's clock can be behind");
        assert!(!sleeps(&Policy { woken_at: at(1), ..idle(100) }, false, 5));
        assert!(!sleeps(&Policy { idle_time: None, ..idle(100) }, false, 5));
        assert!(sleeps(&Policy { is_requested: true, ..idle(100) }, true, 6));
        assert!(!sleeps(&idle(100), true, 5), "the request has ended the sleep");
        assert!(sleeps(&Policy::default(), true, 5) && !sleeps(&Policy::default(), false, 6));
    }

    #[test]
    fn only_a_cluster_that_slept_before_a_hold_sleeps_after_it() {
        let now = at(5).unwrap();
        let hold = |record: &Record| record.with_hold(Holder::Move, "id".to_owned(), now);
        let sleeps =
            |record: &Record, active| matches!(decide(&idle(100), record, at(active), now), Verdict::Asleep(_));
        let asleep = Record { phase: Phase::Asleep, active_at: at(1), ..Record::default() };
        assert!(sleeps(&hold(&hold(&asleep)), 1));
        assert!(!sleeps(&hold(&asleep), 2), "activity during the hold wakes it afterwards");
        assert!(!sleeps(&hold(&hold(&Record::default())), 5));
        assert!(!sleeps(&Record { hold: None, ..hold(&Record::default()) }, 1), "release 0.4 wakes it too");
    }

    #[test]
    fn request_replaces_the_lowest_time_of_its_purposes() {
        let purposes: Vec<PurposeExtensions> =
            serde_json::from_str(r#"[{"sleepAfterIdle": "2h"}, {}, {"sleepAfterIdle": "1h"}]"#).unwrap();
        for (own, expected) in
            [("{}", Some(3600)), (r#"{"afterIdle": "3h"}"#, Some(10_800)), (r#"{"afterIdle": "never"}"#, None)]
        {
            let policy = Policy::new(Some(&serde_json::from_str(own).unwrap()), purposes.iter());
            assert_eq!((policy.idle_time, policy.is_default), (expected.map(Duration::from_secs), own == "{}"));
        }
    }
}
