//! Reads the state of a visited cluster from the controllers' cache.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_controllers::Controllers;
use allotment_core::sleep::visits::{Reception, WakeFailure, decide_reception};
use allotment_core::sleep::{Policy, Record, active_at};
use allotment_framework::ObjectKey;
use jiff::Timestamp;

use crate::replica::{VirtualClusters, is_report_due};

/// The cache cannot be read yet, because the controllers are starting or restarting.
pub(super) struct IncompleteCache;

/// The state of a cluster at one moment.
pub(super) struct Observation {
    pub(super) reception: Reception,
    /// The Cluster, if a visit must be reported to it.
    pub(super) unreported: Option<Arc<Cluster>>,
    /// The time since the last activity. The return of the routes counts as one.
    pub(super) since_activity: Duration,
    /// The time since the start of the wake, while the cluster wakes.
    pub(super) since_wake: Duration,
}

impl Observation {
    const UNAVAILABLE: Observation = Observation {
        reception: Reception::Unavailable,
        unreported: None,
        since_activity: Duration::ZERO,
        since_wake: Duration::ZERO,
    };
}

/// Returns the Cluster on `host` that has published `name`.
pub(super) fn find_cluster(
    replica: &VirtualClusters,
    host: &str,
    name: &str,
) -> Result<Option<ObjectKey>, IncompleteCache> {
    let controllers = synced_controllers(replica)?;
    controllers.try_with_index(|index| index.cluster_with_name(host, name).cloned()).ok_or(IncompleteCache)
}

pub(super) fn observe_cluster(replica: &VirtualClusters, key: &ObjectKey) -> Result<Observation, IncompleteCache> {
    let controllers = synced_controllers(replica)?;
    let now = replica.server().ok_or(IncompleteCache)?.clock().now();
    let Some(cluster) = controllers.cluster(key) else { return Ok(Observation::UNAVAILABLE) };
    let policy = controllers.try_with_index(|index| index.sleep_policy(&cluster)).ok_or(IncompleteCache)?;
    // The leader reports damaged state, and wakes nothing until it is repaired.
    let Ok(record) = Record::of(&cluster) else { return Ok(Observation::UNAVAILABLE) };
    let Ok(last) = active_at(&cluster) else { return Ok(Observation::UNAVAILABLE) };
    let is_unreported = is_visit_activity(&policy, &record) && is_report_due(&policy, &record, last, now);
    Ok(Observation {
        reception: decide_reception(&policy, &record),
        unreported: is_unreported.then_some(cluster),
        since_activity: elapsed(last, now),
        since_wake: elapsed(record.active_at, now),
    })
}

fn synced_controllers(replica: &VirtualClusters) -> Result<Arc<Controllers>, IncompleteCache> {
    replica.directory.controllers().filter(|controllers| controllers.has_snapshot()).ok_or(IncompleteCache)
}

fn is_visit_activity(policy: &Policy, record: &Record) -> bool {
    match decide_reception(policy, record) {
        Reception::Asleep | Reception::Returning | Reception::Starting | Reception::Failed => true,
        // A cluster that has visitors stays awake, so that its Pods start as soon as the quota has room.
        Reception::Unavailable => {
            let may_wake = policy.has_request && !policy.is_requested;
            may_wake && record.failure == Some(WakeFailure::NoRoom)
        }
        Reception::Ready => false,
    }
}

/// Returns the time since `start`. That is zero if another replica's clock is ahead.
fn elapsed(start: Option<Timestamp>, now: Timestamp) -> Duration {
    let Some(start) = start else { return Duration::ZERO };
    Duration::try_from(now.duration_since(start)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use allotment_core::sleep::Phase;

    use super::*;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn policy() -> Policy {
        Policy { has_request: true, on_visit: true, ..Policy::default() }
    }

    fn listening(phase: Phase, failure: Option<WakeFailure>) -> Record {
        Record { phase, failure, active_at: Some(time(0)), listening_since: Some(time(0)), ..Record::default() }
    }

    #[test]
    fn visit_is_activity_until_the_routes_return_unless_the_sleep_is_requested() {
        let mut requested = policy();
        requested.is_requested = true;
        let records = [
            listening(Phase::Awake, None),
            listening(Phase::Asleep, None),
            listening(Phase::Waking, None),
            listening(Phase::Waking, Some(WakeFailure::NotReady)),
            listening(Phase::Waking, Some(WakeFailure::NoRoom)),
        ];
        for record in records {
            assert!(is_visit_activity(&policy(), &record), "{record:?}");
            assert!(!is_visit_activity(&requested, &record), "{record:?}");
        }
        assert!(!is_visit_activity(&policy(), &Record::default()));
    }

    #[test]
    fn report_is_due_until_the_cluster_has_a_newer_activity() {
        // The phase, the seconds of the last activity and of the visit, and the result.
        let cases = [
            (Phase::Asleep, 0, 1, true),
            (Phase::Asleep, 1, 100, false),
            (Phase::Awake, 0, 1, true),
            (Phase::Awake, 1, 100, false),
            (Phase::Waking, 0, 59, false),
            (Phase::Waking, 0, 60, true),
        ];
        for (phase, last, now, expected) in cases {
            let is_due = is_report_due(&policy(), &listening(phase, None), Some(time(last)), time(now));
            assert_eq!(is_due, expected, "{phase:?}, active at {last}, visited at {now}");
        }
    }

    #[test]
    fn no_time_has_elapsed_since_a_future_activity() {
        assert_eq!(elapsed(Some(time(1)), time(3)), Duration::from_secs(2));
        assert_eq!(elapsed(Some(time(3)), time(1)), Duration::ZERO);
        assert_eq!(elapsed(None, time(1)), Duration::ZERO);
    }
}
