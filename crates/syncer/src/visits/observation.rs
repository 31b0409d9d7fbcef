//! Reads the state of a visited cluster from the controllers' cache.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_controllers::Controllers;
use allotment_framework::ObjectKey;
use allotment_lifecycle::{Reception, Record};
use jiff::Timestamp;

use crate::replica::VirtualClusters;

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
    let is_unreported = record.is_visit_activity(&policy) && record.is_report_due(&policy, now);
    Ok(Observation {
        reception: record.reception(&policy),
        unreported: is_unreported.then_some(cluster),
        since_activity: elapsed(record.active_at(), now),
        since_wake: elapsed(record.waking_since(), now),
    })
}

fn synced_controllers(replica: &VirtualClusters) -> Result<Arc<Controllers>, IncompleteCache> {
    replica.directory.controllers().filter(|controllers| controllers.has_snapshot()).ok_or(IncompleteCache)
}

/// Returns the time since `start`. That is zero if another replica's clock is ahead.
fn elapsed(start: Option<Timestamp>, now: Timestamp) -> Duration {
    let Some(start) = start else { return Duration::ZERO };
    Duration::try_from(now.duration_since(start)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn no_time_has_elapsed_since_a_future_activity() {
        assert_eq!(elapsed(Some(time(1)), time(3)), Duration::from_secs(2));
        assert_eq!(elapsed(Some(time(3)), time(1)), Duration::ZERO);
        assert_eq!(elapsed(None, time(1)), Duration::ZERO);
    }
}
