//! Decides when a virtual cluster sleeps and wakes (docs/adr/virtual-clusters.md#sleep).
//!
//! Any replica records activity in an annotation of the Cluster, and the leader records the sleep in another. A sleep
//! remembers the activity that preceded it, so waking compares no clocks.

pub mod visits;

use std::fmt;
use std::time::Duration;

use allotment_api::names::{ACTIVE_AT, SLEEP};
use allotment_api::requests::{Cluster, PurposeSpec, SleepSettings};
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use self::visits::WakeFailure;
use crate::lifetimes;
use crate::metadata::annotation;
use crate::state::{self, DamagedState};

/// The shortest idle time.
pub const MIN_IDLE_TIME: Duration = Duration::from_secs(1);
const MAX_REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// The idle time of a cluster that wakes on a visit, unless its request or a Purpose sets one.
const DEFAULT_VISIT_IDLE_TIME: Duration = Duration::from_mins(30);
/// The time in which an ingress controller applies a changed route. The listener sees no visit before that.
pub const ROUTE_DELAY: Duration = Duration::from_secs(5);

/// The settings of a cluster's request and Purposes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    pub has_request: bool,
    pub is_requested: bool,
    /// Whether a requested sleep starts even while a Job runs.
    pub interrupts_jobs: bool,
    pub idle_time: Option<Duration>,
    /// Whether only a Purpose asks for the sleep. It skips clusters with CronJobs, or with traffic that it cannot see.
    pub is_default: bool,
    pub woken_at: Option<Timestamp>,
    /// Whether an HTTP request to a published name is activity, and a write is not.
    pub on_visit: bool,
    /// Whether the cluster sleeps until its first activity.
    pub starts_asleep: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Set while the cluster's routes lead to the platform's listener for visits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listening_since: Option<Timestamp>,
    /// Set while a wake cannot return the routes to the Pods. `obstacle` has the details.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<WakeFailure>,
}

/// One uninterrupted stop of a cluster's Pods for a transfer of its volumes (docs/adr/volumes.md#the-hold).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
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
pub struct HoldRequest {
    pub holder: Holder,
    /// Whether the hold starts even while a Job runs.
    pub interrupts_jobs: bool,
}

/// The desired state of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The cluster is awake, and must be checked again at this time.
    Awake(Option<Timestamp>),
    /// The cluster sleeps or listens with this record, unless one of its objects keeps it awake.
    Idle(Record),
    Asleep(Record),
}

impl Policy {
    /// Returns the policy of a request in `namespace` with these settings and Purposes.
    pub fn of_request(namespace: Option<&str>, own: Option<&SleepSettings>, purposes: &[&PurposeSpec]) -> Self {
        let is_exempt = namespace.is_some_and(|namespace| lifetimes::EXEMPT_NAMESPACES.contains(&namespace));
        Policy::new(own, if is_exempt { &[] } else { purposes })
    }

    fn new(own: Option<&SleepSettings>, purposes: &[&PurposeSpec]) -> Self {
        let own = own.cloned().unwrap_or_default();
        let on_visit = own.on_visit.unwrap_or_else(|| purposes.iter().any(|purpose| purpose.wake_on_visit));
        let of_purposes = purposes.iter().filter_map(|purpose| parse_idle_time(purpose.sleep_after_idle.as_ref()?));
        let idle_time = match &own.after_idle {
            Some(text) => parse_idle_time(text),
            None => of_purposes.min().or(on_visit.then_some(DEFAULT_VISIT_IDLE_TIME)),
        };
        Policy {
            has_request: true,
            is_requested: own.requested,
            interrupts_jobs: own.interrupt_jobs,
            idle_time,
            is_default: own.after_idle.is_none() && own.on_visit != Some(true),
            woken_at: own.woken_at.map(|time| time.0),
            on_visit,
            starts_asleep: own.start_asleep,
        }
    }

    /// Returns whether a visit ends the cluster's sleep. No visit ends a requested sleep.
    pub fn wakes_on_visit(&self) -> bool {
        self.on_visit && !self.is_requested
    }

    /// Returns the age at which a recorded activity is replaced. A sleep is late by up to this time, and never early.
    pub fn report_interval(&self) -> Duration {
        self.idle_time.map_or(MAX_REPORT_INTERVAL, |idle| (idle / 10).clamp(MIN_IDLE_TIME, MAX_REPORT_INTERVAL))
    }
}

impl Holder {
    /// Returns whether the hold also stops the Pods that mount no claim.
    pub fn stops_all_pods(&self) -> bool {
        *self == Holder::Move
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

    /// Returns whether the cluster's Pods must not run. A snapshot can [spare some](Self::stops_pod).
    pub fn is_asleep(&self) -> bool {
        matches!(self.phase, Phase::Stopping | Phase::Asleep)
    }

    /// Returns whether the cluster's routes lead to the listener for visits.
    pub fn is_listening(&self) -> bool {
        self.listening_since.is_some()
    }

    /// Returns whether the Pods still run, while the listener finds out whether the cluster has visitors.
    pub fn is_checking_for_visits(&self) -> bool {
        self.phase == Phase::Awake && self.is_listening()
    }

    /// Returns the time at which the Pods stop unless the listener gets a visit, while it checks for one.
    pub fn end_of_check(&self, policy: &Policy) -> Option<Timestamp> {
        if !self.is_checking_for_visits() {
            return None;
        }
        let end = self.listening_since?.checked_add(policy.idle_time? + ROUTE_DELAY);
        Some(end.unwrap_or(Timestamp::MAX))
    }

    /// Returns whether the cluster sleeps with its routes at the listener. A hold of an awake cluster does not count.
    pub fn awaits_visit(&self) -> bool {
        self.is_asleep() && self.is_listening() && !self.resumes_after_hold()
    }

    /// Returns whether the Pods stop only for a hold, and therefore keep their room in the quotas.
    pub fn resumes_after_hold(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| !hold.was_asleep)
    }

    /// Returns whether the Pods without claims keep running, because only a snapshot reads the volumes.
    pub fn spares_pods_without_claims(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| !hold.was_asleep && !hold.holder.stops_all_pods())
    }

    /// Returns whether a Pod must not run.
    pub fn stops_pod(&self, mounts_claim: bool) -> bool {
        self.is_asleep() && (mounts_claim || !self.spares_pods_without_claims())
    }

    /// Returns the record with which a new hold starts.
    pub fn with_hold(&self, holder: Holder, id: String, now: Timestamp) -> Record {
        let was_asleep = self.is_asleep() && !self.resumes_after_hold();
        let hold = Some(Hold { holder, id, since: now, was_asleep });
        if self.is_asleep() && !self.spares_pods_without_claims() {
            return Record { hold, ..self.clone() };
        }
        // Visitors who wait for a wake continue to do so, because the routes stay at the listener.
        let listening_since = self.listening_since;
        Record { phase: Phase::Stopping, hold, listening_since, ..Record::default() }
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
    let listening_since = policy.on_visit.then(|| record.listening_since.unwrap_or(now));
    let sleep =
        Record { phase: Phase::Stopping, is_requested, active_at, woken_at, listening_since, ..Record::default() };
    if is_requested {
        return Verdict::Asleep(sleep);
    }
    if record.resumes_after_hold() {
        return Verdict::Awake(None);
    }
    let is_unused = policy.starts_asleep && active_at.is_none() && woken_at.is_none();
    if is_unused || record.is_asleep() {
        // The deletion of the request wakes nothing, but afterwards only activity can.
        let is_unchanged = !record.is_requested && policy.idle_time.is_some() && record.woken_at == woken_at;
        let continues = is_unused || (record.active_at == active_at && (is_unchanged || !policy.has_request));
        if !continues {
            return Verdict::Awake(None);
        }
        // Writes do not wake a cluster that waits for a visit, so an obstacle can appear during its sleep.
        return if policy.on_visit { Verdict::Idle(sleep) } else { Verdict::Asleep(sleep) };
    }
    // The idle time starts once the Pods run, or cannot start.
    if record.phase == Phase::Waking && record.obstacle.is_none() {
        return Verdict::Awake(None);
    }
    let Some(idle_time) = policy.idle_time else { return Verdict::Awake(None) };
    let after = |start: Timestamp, wait: Duration, next: Record| match start.checked_add(wait).ok() {
        Some(due) if due <= now => Verdict::Idle(next),
        due => Verdict::Awake(due),
    };
    if let Some(end) = record.end_of_check(policy) {
        let is_silent = policy.on_visit && record.active_at == active_at && record.woken_at == woken_at;
        if !is_silent {
            return Verdict::Awake(None);
        }
        return Verdict::Idle(if end <= now { sleep } else { record.clone() });
    }
    let last = active_at.unwrap_or(now).max(woken_at.unwrap_or(Timestamp::MIN));
    // The platform has not seen the visits of this idle time, so it listens for a second one.
    if policy.on_visit && !record.is_listening() {
        return after(last, idle_time, Record { phase: Phase::Awake, ..sleep });
    }
    after(last, idle_time + policy.report_interval(), sleep)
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
    }

    #[test]
    fn only_a_snapshot_of_an_awake_cluster_spares_pods() {
        let snapshot = Holder::Snapshot { name: "golden".to_owned(), id: "1".to_owned() };
        let hold = |record: &Record, holder: &Holder| record.with_hold(holder.clone(), "id".to_owned(), at(5).unwrap());
        let held = Record { phase: Phase::Asleep, ..hold(&Record::default(), &snapshot) };
        assert!(held.stops_pod(true) && !held.stops_pod(false));
        assert!(hold(&Record { phase: Phase::Asleep, ..Record::default() }, &snapshot).stops_pod(false));

        let moving = hold(&held, &Holder::Move);
        assert!(moving.stops_pod(false));
        assert_eq!(moving.phase, Phase::Stopping, "the other Pods have yet to stop");
    }

    #[test]
    fn visitors_of_a_waking_cluster_wait_for_a_hold() {
        let policy = Policy { has_request: true, on_visit: true, ..idle(100) };
        let waking = Record { phase: Phase::Waking, listening_since: at(1), ..Record::default() };
        let held = waking.with_hold(Holder::Move, "id".to_owned(), at(5).unwrap());
        assert_eq!(visits::decide_reception(&policy, &held), visits::Reception::Asleep);
        assert!(!held.awaits_visit(), "its Pods keep their room, and return without another visit");
        assert_eq!(decide(&policy, &held, at(5), at(6).unwrap()), Verdict::Awake(None));
    }

    #[test]
    fn request_replaces_the_lowest_time_of_its_purposes() {
        let purposes: Vec<PurposeSpec> =
            serde_json::from_str(r#"[{"sleepAfterIdle": "2h"}, {}, {"sleepAfterIdle": "1h"}]"#).unwrap();
        for (own, expected) in
            [("{}", Some(3600)), (r#"{"afterIdle": "3h"}"#, Some(10_800)), (r#"{"afterIdle": "never"}"#, None)]
        {
            let policy = Policy::new(Some(&serde_json::from_str(own).unwrap()), &Vec::from_iter(&purposes));
            assert_eq!((policy.idle_time, policy.is_default), (expected.map(Duration::from_secs), own == "{}"));
        }
    }

    #[test]
    fn request_or_any_purpose_turns_visits_on() {
        let cases = [
            (r#"{"onVisit": true}"#, "[]", true, Some(1800), false),
            (r#"{"onVisit": true}"#, r#"[{"sleepAfterIdle": "2h"}]"#, true, Some(7200), false),
            ("{}", r#"[{}, {"wakeOnVisit": true}]"#, true, Some(1800), true),
            (r#"{"onVisit": false}"#, r#"[{"wakeOnVisit": true}]"#, false, None, true),
        ];
        for (own, purposes, on_visit, seconds, is_default) in cases {
            let purposes: Vec<PurposeSpec> = serde_json::from_str(purposes).unwrap();
            let policy = Policy::new(Some(&serde_json::from_str(own).unwrap()), &Vec::from_iter(&purposes));
            assert_eq!(policy.on_visit, on_visit, "{own}");
            assert_eq!(policy.idle_time, seconds.map(Duration::from_secs), "{own}");
            assert_eq!(policy.is_default, is_default, "{own}");
        }
    }

    #[test]
    fn preview_sleeps_only_after_a_second_idle_time_without_a_visit() {
        let policy = Policy { on_visit: true, ..idle(100) };
        let check = |record: &Record, active, now| decide(&policy, record, at(active), at(now).unwrap());
        assert_eq!(check(&Record::default(), 0, 99), Verdict::Awake(at(100)));
        let Verdict::Idle(listening) = check(&Record::default(), 0, 100) else { panic!("it must listen") };
        assert!(listening.is_checking_for_visits());
        assert_eq!(check(&listening, 0, 204), Verdict::Idle(listening.clone()));
        assert_eq!(check(&listening, 150, 500), Verdict::Awake(None), "a visit starts the first idle time again");
        let Verdict::Idle(asleep) = check(&listening, 0, 205) else { panic!("it must sleep") };
        assert!(asleep.awaits_visit());
        assert_eq!(check(&asleep, 0, 9000), Verdict::Idle(asleep.clone()), "the record must not change");
        assert_eq!(check(&asleep, 300, 300), Verdict::Awake(None));
        let turned_off = decide(&idle(100), &listening, at(0), at(205).unwrap());
        assert_eq!(turned_off, Verdict::Awake(None));
    }

    #[test]
    fn cluster_starts_asleep_only_before_its_first_activity() {
        let policy = Policy { has_request: true, starts_asleep: true, ..Policy::default() };
        let now = at(5).unwrap();
        let Verdict::Asleep(record) = decide(&policy, &Record::default(), None, now) else { panic!("it must sleep") };
        assert_eq!(decide(&policy, &record, None, now), Verdict::Asleep(record.clone()));
        assert_eq!(decide(&policy, &record, at(5), now), Verdict::Awake(None));
        assert_eq!(decide(&Policy { woken_at: at(5), ..policy.clone() }, &record, None, now), Verdict::Awake(None));
        assert_eq!(decide(&policy, &Record::default(), at(1), now), Verdict::Awake(None));
    }
}
