//! The metrics of outages that users notice. They have no labels, so their number does not grow with the platform.

use allotment_api::hosts::HostConfig;
use allotment_api::reasons::{
    ConditionType, HostCondition, HostReason, LifecycleCondition, LifecycleReason, SnapshotReason,
};
use allotment_api::requests::{Cluster, ClusterRequest, ClusterSnapshot};
use allotment_api::restored::created_at;
use allotment_core::lifetimes;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use super::cache::State;

/// Adds the current values to `registry`.
pub(super) fn observe(state: &State, registry: &mut Registry) {
    let mut count = |name: &str, help: &str, count: usize| registry.register(name, help, ConstGauge::new(count));
    let hosts = || state.hosts.iter().map(|(_, host)| host);
    count("failed_hosts", "Hosts whose checks fail", hosts().filter(|host| has_failed(host)).count());
    count("full_hosts", "Hosts that cannot schedule new Pods", hosts().filter(|host| is_full(host)).count());
    let unavailable = state.clusters.iter().filter(|(_, cluster)| is_unavailable(cluster));
    count("unavailable_clusters", "Clusters that have worked, and are not ready", unavailable.count());
    let lost = state.snapshots.iter().filter(|(_, snapshot)| has_lost_data(snapshot));
    count("lost_snapshots", "Snapshots whose data is gone", lost.count());

    let wake = state.requests.iter().filter_map(|(_, request)| waking_since(request)).min();
    let help = "Start of the oldest wake whose Pods are not ready yet, or 0";
    registry.register("oldest_wake_timestamp_seconds", help, ConstGauge::new(wake.unwrap_or(0)));
    let deadline = state.snapshots.iter().filter_map(|(_, snapshot)| refresh_deadline(snapshot)).min();
    let help = "Earliest time at which a snapshot reaches its maximum age, or 0";
    registry.register("snapshot_deadline_timestamp_seconds", help, ConstGauge::new(deadline.unwrap_or(0)));
}

fn find_false<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_ && condition.status == "False")
}

fn failed_check(host: &HostConfig, check: HostCondition) -> Option<&Condition> {
    find_false(&host.status.as_ref()?.conditions, check.as_str())
}

fn has_failed(host: &HostConfig) -> bool {
    failed_check(host, HostCondition::Ready).is_some_and(|ready| ready.reason != HostReason::Starting.as_str())
}

fn is_full(host: &HostConfig) -> bool {
    failed_check(host, HostCondition::Schedulable).is_some()
}

fn is_unavailable(cluster: &Cluster) -> bool {
    let Some(status) = cluster.status.as_ref().filter(|_| cluster.metadata.deletion_timestamp.is_none()) else {
        return false;
    };
    ConditionType::Provisioned.is_true(&status.conditions) && !ConditionType::Ready.is_true(&status.conditions)
}

fn has_lost_data(snapshot: &ClusterSnapshot) -> bool {
    let ready = snapshot.status.as_ref().and_then(|it| find_false(&it.conditions, ConditionType::Ready.as_str()));
    ready.is_some_and(|ready| ready.reason == SnapshotReason::DataLost.as_str())
}

fn waking_since(request: &ClusterRequest) -> Option<i64> {
    let sleeping = find_false(&request.status.as_ref()?.conditions, LifecycleCondition::Sleeping.as_str())?;
    (sleeping.reason == LifecycleReason::Waking.as_str()).then(|| sleeping.last_transition_time.0.as_second())
}

/// An invalid age counts as zero, so that a typo does not turn the alert off.
fn refresh_deadline(snapshot: &ClusterSnapshot) -> Option<i64> {
    let max_age = lifetimes::parse(snapshot.annotations().get(ClusterSnapshot::MAX_AGE)?).unwrap_or_default();
    let taken = snapshot.status.as_ref().and_then(|status| status.content.as_ref()?.taken_at.as_ref());
    let since = taken.map(|time| time.0).or(created_at(&snapshot.metadata))?;
    Some(since.as_second().saturating_add_unsigned(max_age.as_secs()))
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    /// Returns an object whose conditions, each a type, a status and a reason, changed at second 60.
    fn object<K: DeserializeOwned>(spec: &Value, conditions: &[[&str; 3]]) -> K {
        let condition = |[type_, status, reason]: &[&str; 3]| {
            json!({"type": type_, "status": status, "reason": reason, "message": "",
                "lastTransitionTime": "1970-01-01T00:01:00Z"})
        };
        let status = json!({"conditions": Vec::from_iter(conditions.iter().map(condition))});
        let metadata = json!({"creationTimestamp": "1970-01-01T00:00:10Z"});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
    }

    #[test]
    fn host_that_starts_has_not_failed() {
        let spec = json!({"providerRef": "virtual", "host": {"inCluster": true}});
        let state = |condition| {
            let host = object(&spec, &[condition]);
            (has_failed(&host), is_full(&host))
        };
        assert_eq!(state(["Ready", "False", "HostUnavailable"]), (true, false));
        assert_eq!(state(["Ready", "False", "Starting"]), (false, false));
        assert_eq!(state(["Schedulable", "False", "PodsPending"]), (false, true));
    }

    #[test]
    fn new_cluster_is_not_unavailable() {
        let spec = json!({"clusterProviderRef": {"name": "local", "profile": "p"}});
        let unready = ["Ready", "False", "NotHealthy"];
        assert!(!is_unavailable(&object(&spec, &[unready])));
        assert!(is_unavailable(&object(&spec, &[unready, ["Provisioned", "True", "WasHealthy"]])));
    }

    #[test]
    fn only_a_wake_has_a_start() {
        let since = |reason| waking_since(&object(&json!({"purposes": ["p"]}), &[["Sleeping", "False", reason]]));
        assert_eq!((since("Waking"), since("KeptAwake")), (Some(60), None));
    }

    #[test]
    fn snapshot_is_due_after_its_maximum_age() {
        let spec = json!({"clusterRequestRef": {"name": "base"}});
        let mut snapshot: ClusterSnapshot = object(&spec, &[["Ready", "False", "DataLost"]]);
        assert!(has_lost_data(&snapshot) && refresh_deadline(&snapshot).is_none());
        for (max_age, deadline) in [("1h", 3610), ("daily", 10)] {
            snapshot.annotations_mut().insert(ClusterSnapshot::MAX_AGE.to_owned(), max_age.to_owned());
            assert_eq!(refresh_deadline(&snapshot), Some(deadline));
        }
    }
}
