//! Follows the Pods that take long to stop on a host, so that their team's quota can count them.

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_store::Tenant;
use allotment_workloads::{Kind, Object, is_finished};
use jiff::{SignedDuration, Timestamp};

use super::{STOP_TIMEOUT, Syncer};
use crate::host_namespace::FINAL_GRACE_SECONDS;
use crate::names::{CLUSTER, CLUSTER_ID, SOURCE_UID, Source};
use crate::policy::MAX_GRACE_SECONDS;
use crate::replica::StoppingPod;
use crate::usage::Amounts;

/// The terminating copies of a host, by their namespace and name.
pub(super) type Stops = BTreeMap<ObjectKey, Stop>;

#[derive(Clone)]
pub(super) struct Stop {
    uid: String,
    period: CountedPeriod,
    /// The namespace of the cluster's request, which nothing records once the Cluster is gone.
    team: Option<String>,
}

/// The time in which a stopping Pod counts.
#[derive(Clone, Copy, Debug, PartialEq)]
struct CountedPeriod {
    start: Timestamp,
    end: Timestamp,
}

impl Syncer {
    /// Records the change of a copy. The cache has the change already.
    pub(super) fn observe_stop(&self, copy: &Object) {
        let key = ObjectKey::new(copy.namespace(), copy.name());
        let exists = self.cache.text(Kind::Pod, copy.namespace(), copy.name()).is_some();
        let Some(period) = CountedPeriod::of(copy).filter(|_| exists) else {
            self.stops.lock().ignore_poison().remove(&key);
            return;
        };

        let team = self.state(copy.namespace()).and_then(|state| self.find_team(&state.cluster.key));
        let mut stop = Stop { uid: copy.uid().to_owned(), period, team };

        let mut stops = self.stops.lock().ignore_poison();
        if let Some(earlier) = stops.remove(&key).filter(|earlier| earlier.uid == stop.uid) {
            // A shorter grace period does not reach a kubelet that has begun with the longer one.
            stop.period.start = stop.period.start.min(earlier.period.start);
            stop.team = stop.team.or(earlier.team);
        }
        stops.insert(key, stop);
    }

    /// Returns the Pods of a team's namespace that count now.
    pub(crate) fn stopping_pods(&self, team: &str) -> Vec<StoppingPod> {
        let now = self.leader.env.now();
        let may_count = |stop: &Stop| stop.period.contains(now) && stop.team.as_ref().is_none_or(|it| it == team);

        let stops = self.stops.lock().ignore_poison();
        let candidates = stops.iter().filter(|(_, stop)| may_count(stop));
        let candidates: Vec<_> = candidates.map(|(key, stop)| (key.clone(), stop.clone())).collect();
        drop(stops);

        candidates.iter().filter_map(|(key, stop)| self.read_stopping_pod(key, stop, team)).collect()
    }

    fn read_stopping_pod(&self, key: &ObjectKey, stop: &Stop, team: &str) -> Option<StoppingPod> {
        let namespace = self.cache.get(Kind::Namespace, "", &key.namespace)?;
        let cluster = ObjectKey::parse(namespace.annotation(CLUSTER)?)?;
        // A new syncer sees a Pod before its cluster. Most Clusters are in the namespace of their request.
        let owner = stop.team.clone().or_else(|| self.find_team(&cluster)).unwrap_or(cluster.namespace);
        if owner != team {
            return None;
        }

        let copy = self.cache.get(Kind::Pod, &key.namespace, &key.name)?;
        Some(StoppingPod {
            tenant: Tenant::logical(namespace.annotation(CLUSTER_ID)?),
            source: Source::of_copy(&copy)?,
            source_uid: copy.annotation(SOURCE_UID)?.to_owned(),
            amounts: Amounts::requested_by(Kind::Pod, &copy),
        })
    }

    fn find_team(&self, cluster: &ObjectKey) -> Option<String> {
        let cluster = self.leader.controllers()?.cluster(cluster)?;
        Some(cluster.spec.tenants.last()?.namespace.clone())
    }
}

impl CountedPeriod {
    /// Returns `None` if the copy is not stopping.
    fn of(copy: &Object) -> Option<Self> {
        let deadline = copy.time("metadata.deletionTimestamp")?;
        if is_finished(copy) {
            return None;
        }

        let grace = copy.int("metadata.deletionGracePeriodSeconds").unwrap_or_default();
        let began = deadline - SignedDuration::from_secs(grace);
        // An ordinary stop must not delay the Pods that replace it, so it counts only once it is overdue.
        let start = if grace > FINAL_GRACE_SECONDS { began } else { deadline };
        // After this time, the Pod's node is lost, which the team cannot help.
        let end = began + SignedDuration::from_secs(MAX_GRACE_SECONDS) + STOP_TIMEOUT;
        Some(CountedPeriod { start, end })
    }

    fn contains(self, time: Timestamp) -> bool {
        (self.start..self.end).contains(&time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn pod_counts_if_its_stop_is_long_or_overdue_but_not_for_ever() {
        let at = |second| Timestamp::from_second(second).unwrap();
        for (grace, phase, now, expected) in [
            (3600, "Running", 0, true),
            (3600, "Succeeded", 0, false),
            (30, "Running", 29, false),
            (30, "Running", 30, true),
            (30, "Running", 3629, true),
            (30, "Running", 3630, false),
        ] {
            let metadata = format!("deletionTimestamp: '{}', deletionGracePeriodSeconds: {grace}", at(grace));
            let copy = object(Kind::Pod, &format!("metadata: {{{metadata}}}, status: {{phase: {phase}}}"));

            let counts = CountedPeriod::of(&copy).is_some_and(|period| period.contains(at(now)));

            assert_eq!(counts, expected, "{grace}, {phase}, {now}");
        }
    }
}
