//! Provisions and removes a Cluster through its provider, and manages the provider's finalizer and status fields.

use std::time::Duration;

use allotment_api::names;
use allotment_api::reasons::{ClusterConditionReason, ConditionType, ControlPlaneReason};
use allotment_api::requests::{Cluster, ClusterPhase, ClusterStatus, KubernetesVersion};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;

use crate::conditions::{self, DesiredCondition, set};
use crate::metadata::{add_finalizer, has_finalizer, remove_finalizer, whole_seconds};
use crate::write::{Kind, Write, apply_status, write_json};

/// Poll interval while a cluster is being created or removed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum and maximum poll interval for an unhealthy remote cluster. Between them, the interval equals the time that
/// the cluster has been unhealthy.
const UNHEALTHY_POLL_INTERVAL: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(30));

/// The health of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// The control plane responds.
    Healthy {
        /// The running Kubernetes version.
        version: String,
    },
    /// The cluster is being created.
    Progressing {
        /// A description of the current step.
        message: String,
    },
    /// The cluster is not usable.
    Unhealthy {
        /// The machine-readable reason.
        reason: ClusterConditionReason,
        /// The human-readable message.
        message: String,
    },
}

impl Health {
    /// Describes a cluster that was healthy before, and whose control plane is starting again without an error.
    pub fn starting(message: String) -> Self {
        Health::Unhealthy { reason: ClusterConditionReason::NotReported, message }
    }
}

/// The progress of a cluster's removal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Removal {
    /// Removal is complete.
    Gone,
    /// Removal is in progress. The caller should poll.
    Going,
    /// Removal is blocked. The caller should retry.
    Waiting {
        /// The machine-readable reason.
        reason: ClusterConditionReason,
        /// The cause and the fix.
        message: String,
    },
}

/// The provider's response in the current reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProviderResponse {
    /// The provider has not been called.
    None,
    /// The provider reconciled the cluster and reported its health.
    Served(Health),
    /// The provider reported the progress of removal.
    Removed(Removal),
}

/// The observed state for a provisioning decision.
#[derive(Clone, Debug)]
pub struct ProvisioningObserved<'a> {
    /// The stored Cluster.
    pub cluster: &'a Cluster,
    /// The provider's finalizer.
    pub finalizer: &'a str,
    /// Whether the Cluster's profile is published. Provisioning does not start without it.
    pub published: bool,
    /// Whether the cluster is remote, so that its recovery can only be detected by polling.
    pub remote: bool,
    /// The provider's response in this reconcile.
    pub answer: &'a ProviderResponse,
    /// The current time.
    pub now: Timestamp,
}

/// The next step in provisioning or removing a Cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum ProvisioningPlan {
    /// No action is needed.
    Done {
        /// The requeue delay. `None` waits for a change.
        again: Option<Duration>,
    },
    /// Add the provider's finalizer before any resource is created.
    AddFinalizer(Write),
    /// Call the provider to ensure the cluster, then decide again with its response.
    Serve,
    /// Call the provider to remove the cluster, then decide again with its response.
    Remove,
    /// Report the cluster's health in the status.
    WriteStatus(Write),
    /// Remove the provider's finalizer, because removal is complete.
    RemoveFinalizer(Write),
}

/// Returns the next step in provisioning or removing a Cluster.
pub fn decide_provisioning(observed: &ProvisioningObserved<'_>) -> ProvisioningPlan {
    let metadata = &observed.cluster.metadata;
    let terminating = metadata.deletion_timestamp.is_some();
    let finalizer_present = has_finalizer(metadata, observed.finalizer);
    if !finalizer_present && (terminating || !observed.published) {
        return ProvisioningPlan::Done { again: None };
    }
    if terminating && !has_finalizer(metadata, names::CLUSTER_FINALIZER) {
        return match observed.answer {
            ProviderResponse::Removed(Removal::Gone) => {
                match remove_finalizer(Kind::Cluster, metadata, observed.finalizer) {
                    Some(write) => ProvisioningPlan::RemoveFinalizer(write),
                    None => ProvisioningPlan::Done { again: None },
                }
            }
            ProviderResponse::Removed(Removal::Going) => ProvisioningPlan::Done { again: Some(POLL_INTERVAL) },
            ProviderResponse::Removed(Removal::Waiting { reason, message }) => {
                let health = Health::Unhealthy { reason: *reason, message: message.clone() };
                match report(observed, &health, terminating) {
                    ProvisioningPlan::Done { .. } => ProvisioningPlan::Done { again: Some(POLL_INTERVAL) },
                    plan => plan,
                }
            }
            ProviderResponse::None | ProviderResponse::Served(_) => ProvisioningPlan::Remove,
        };
    }
    if let Some(write) = add_finalizer(Kind::Cluster, metadata, observed.finalizer).filter(|_| !terminating) {
        return ProvisioningPlan::AddFinalizer(write);
    }
    // A terminating Cluster keeps running while it is in use.
    match observed.answer {
        ProviderResponse::Served(health) => report(observed, health, terminating),
        ProviderResponse::None | ProviderResponse::Removed(_) => ProvisioningPlan::Serve,
    }
}

fn report(observed: &ProvisioningObserved<'_>, health: &Health, terminating: bool) -> ProvisioningPlan {
    let cluster = observed.cluster;
    let empty = ClusterStatus::default();
    let old = cluster.status.as_ref().unwrap_or(&empty);
    let mut new = old.clone();
    let (healthy, reason, message, phase) = match health {
        Health::Healthy { version } => {
            new.kubernetes = Some(KubernetesVersion { version: Some(version.clone()) });
            (true, ClusterConditionReason::AllGood, "the control plane is healthy", ClusterPhase::Succeeded)
        }
        Health::Progressing { message } => {
            (false, ClusterConditionReason::NotReported, message.as_str(), ClusterPhase::Progressing)
        }
        Health::Unhealthy { reason, message } => (false, *reason, message.as_str(), ClusterPhase::Failed),
    };
    let (reason, phase) = match (reason, phase) {
        (ClusterConditionReason::NotReported, ClusterPhase::Failed) => {
            (ControlPlaneReason::Starting.as_str(), ClusterPhase::Progressing)
        }
        _ => (reason.as_str(), phase),
    };
    let condition = DesiredCondition::new(ConditionType::ClusterHealthy, healthy, reason, message);
    set(&mut new.conditions, condition.to_condition(&old.conditions, cluster.metadata.generation, observed.now));
    new.phase = Some(if terminating { ClusterPhase::Deleting } else { phase });
    if new == *old {
        let again = match health {
            Health::Progressing { .. } => (!terminating).then_some(POLL_INTERVAL),
            Health::Unhealthy { .. } => observed.remote.then(|| unhealthy_poll_interval(old, observed.now)),
            Health::Healthy { .. } => None,
        };
        return ProvisioningPlan::Done { again };
    }
    // A provider never removes a field, so an apply is enough.
    let owned = OwnedStatus {
        conditions: [conditions::find(&new.conditions, ConditionType::ClusterHealthy)],
        kubernetes: new.kubernetes.as_ref(),
        last_reconcile_time: Time(whole_seconds(observed.now)),
        phase: new.phase,
    };
    ProvisioningPlan::WriteStatus(apply_status(Kind::Cluster, &cluster.metadata, |text| write_json(&owned, text)))
}

/// The provider's part of a Cluster's status.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OwnedStatus<'a> {
    conditions: [Option<&'a Condition>; 1],
    #[serde(skip_serializing_if = "Option::is_none")]
    kubernetes: Option<&'a KubernetesVersion>,
    last_reconcile_time: Time,
    phase: Option<ClusterPhase>,
}

/// Returns whether a Cluster was healthy before, and its control plane is starting again.
pub fn is_starting(cluster: &Cluster) -> bool {
    let conditions = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    conditions::find(conditions, ConditionType::ClusterHealthy)
        .is_some_and(|healthy| healthy.reason == ControlPlaneReason::Starting.as_str())
}

fn unhealthy_poll_interval(status: &ClusterStatus, now: Timestamp) -> Duration {
    let since = conditions::find(&status.conditions, ConditionType::ClusterHealthy)
        .and_then(|condition| Duration::try_from(now.duration_since(condition.last_transition_time.0)).ok());
    let (min, max) = UNHEALTHY_POLL_INTERVAL;
    since.unwrap_or(min).clamp(min, max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const FINALIZER: &str = "local.cluster.openmcp.cloud/plane";
    const NOW: Timestamp = Timestamp::constant(1_800_000_000, 5);

    fn cluster(finalizers: &[&str], terminating: bool, status: Value) -> Cluster {
        let mut object = json!({"apiVersion": names::API_VERSION, "kind": "Cluster",
            "metadata": {"name": "c", "namespace": "n", "uid": "u", "resourceVersion": "7", "generation": 3,
                "finalizers": finalizers},
            "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "kubernetes": {}, "purposes": []},
            "status": status});
        if terminating {
            object["metadata"]["deletionTimestamp"] = json!("2027-01-15T08:00:00Z");
        }
        serde_json::from_value(object).expect("a Cluster")
    }

    fn decide(cluster: &Cluster, answer: &ProviderResponse) -> ProvisioningPlan {
        decide_provisioning(&ProvisioningObserved {
            cluster,
            finalizer: FINALIZER,
            published: true,
            remote: false,
            answer,
            now: NOW,
        })
    }

    fn waiting() -> Removal {
        Removal::Waiting { reason: ClusterConditionReason::Unreachable, message: "timed out".into() }
    }

    fn summary(plan: &ProvisioningPlan) -> &'static str {
        match plan {
            ProvisioningPlan::Done { again: None } => "done",
            ProvisioningPlan::Done { again: Some(_) } => "requeue",
            ProvisioningPlan::AddFinalizer(_) => "add finalizer",
            ProvisioningPlan::Serve => "serve",
            ProvisioningPlan::Remove => "remove",
            ProvisioningPlan::WriteStatus(_) => "report",
            ProvisioningPlan::RemoveFinalizer(_) => "remove finalizer",
        }
    }

    #[test]
    fn unpublished_profile_blocks_only_new_clusters() {
        let plan = |finalizers: &[&str]| {
            let cluster = cluster(finalizers, false, Value::Null);
            let answer = &ProviderResponse::None;
            summary(&decide_provisioning(&ProvisioningObserved {
                cluster: &cluster,
                finalizer: FINALIZER,
                published: false,
                remote: false,
                answer,
                now: NOW,
            }))
        };
        assert_eq!(plan(&[names::CLUSTER_FINALIZER]), "done");
        assert_eq!(plan(&[names::CLUSTER_FINALIZER, FINALIZER]), "serve");
    }

    #[test]
    fn finalizer_covers_creation_and_removal() {
        let healthy = ProviderResponse::Served(Health::Healthy { version: "1.36.3".into() });
        let platform = names::CLUSTER_FINALIZER;
        for (finalizers, terminating, answer, expect) in [
            (&[][..], false, ProviderResponse::None, "add finalizer"),
            (&[platform], false, ProviderResponse::None, "add finalizer"),
            (&[FINALIZER], false, ProviderResponse::None, "serve"),
            (&[FINALIZER], false, healthy.clone(), "report"),
            (&[FINALIZER, platform], true, ProviderResponse::None, "serve"),
            (&[FINALIZER, platform], true, healthy.clone(), "report"),
            (&[FINALIZER], true, ProviderResponse::None, "remove"),
            (&[FINALIZER], true, healthy, "remove"),
            (&[FINALIZER], true, ProviderResponse::Removed(Removal::Going), "requeue"),
            (&[FINALIZER], true, ProviderResponse::Removed(waiting()), "report"),
            (&[FINALIZER], true, ProviderResponse::Removed(Removal::Gone), "remove finalizer"),
            (&[platform], true, ProviderResponse::None, "done"),
            (&[], true, ProviderResponse::None, "done"),
        ] {
            let plan = decide(&cluster(finalizers, terminating, Value::Null), &answer);
            assert_eq!(summary(&plan), expect, "{finalizers:?} terminating={terminating} {answer:?}");
        }
    }

    #[test]
    fn polls_unhealthy_remote_cluster_with_backoff() {
        let unhealthy = Health::Unhealthy { reason: ClusterConditionReason::Unreachable, message: "timed out".into() };
        let answer = ProviderResponse::Served(unhealthy);
        let mut before = cluster(&[FINALIZER], false, Value::Null);
        let ProvisioningPlan::WriteStatus(Write::ApplyStatus { object, .. }) = decide(&before, &answer) else {
            panic!("expected a status apply");
        };
        let object = object.to_value();
        before.status = serde_json::from_value(object["status"].clone()).expect("a status");
        for (later, remote, expect) in
            [(0, true, Some(5)), (12, true, Some(12)), (3600, true, Some(30)), (12, false, None)]
        {
            let now = Timestamp::from_second(NOW.as_second() + later).expect("a time");
            let observed = ProvisioningObserved {
                cluster: &before,
                finalizer: FINALIZER,
                published: true,
                remote,
                answer: &answer,
                now,
            };
            let again = expect.map(Duration::from_secs);
            assert_eq!(
                decide_provisioning(&observed),
                ProvisioningPlan::Done { again },
                "{later} s later, remote {remote}"
            );
        }
    }

    #[test]
    fn reports_blocked_removal_once_and_retries() {
        let mut before = cluster(&[FINALIZER], true, Value::Null);
        let answer = ProviderResponse::Removed(waiting());
        let ProvisioningPlan::WriteStatus(Write::ApplyStatus { object, .. }) = decide(&before, &answer) else {
            panic!("expected a status apply");
        };
        let object = object.to_value();
        assert_eq!(object["status"]["phase"], "Deleting");
        assert_eq!(object["status"]["conditions"][0]["reason"], "Unreachable");
        before.status = serde_json::from_value(object["status"].clone()).expect("a status");
        assert_eq!(summary(&decide(&before, &answer)), "requeue");
    }

    #[test]
    fn reports_health_once_and_keeps_other_conditions() {
        let other_condition = json!({"type": "Withdrawn", "status": "False", "reason": "Published", "message": "",
            "lastTransitionTime": "2027-01-01T00:00:00Z"});
        let unhealthy = |reason| Health::Unhealthy { reason, message: "timed out".into() };
        for (health, terminating, phase, status, reason, again) in [
            (Health::Healthy { version: "1.36.3".into() }, false, "Succeeded", "True", "AllGood", "done"),
            (Health::Healthy { version: "1.36.3".into() }, true, "Deleting", "True", "AllGood", "done"),
            (Health::Progressing { message: "soon".into() }, false, "Progressing", "False", "NotReported", "requeue"),
            (Health::Progressing { message: "never".into() }, true, "Deleting", "False", "NotReported", "done"),
            (unhealthy(ClusterConditionReason::NotServed), false, "Failed", "False", "NotServed", "done"),
        ] {
            let mut before =
                cluster(&[FINALIZER, names::CLUSTER_FINALIZER], terminating, json!({"conditions": [other_condition]}));
            let answer = ProviderResponse::Served(health);
            let ProvisioningPlan::WriteStatus(Write::ApplyStatus { object, .. }) = decide(&before, &answer) else {
                panic!("expected a status apply for {answer:?}");
            };
            let object = object.to_value();
            assert_eq!(object["metadata"]["resourceVersion"], "7");
            let mut applied = object["status"].clone();
            assert_eq!(applied["phase"], phase, "{answer:?}");
            let condition = applied["conditions"][0].clone();
            assert_eq!(
                applied["conditions"].as_array().map(Vec::len),
                Some(1),
                "only the provider's condition is applied"
            );
            applied["conditions"] = json!([other_condition, condition]);
            assert_eq!(
                (&condition["type"], &condition["status"], &condition["reason"]),
                (&json!("ClusterHealthy"), &json!(status), &json!(reason))
            );
            assert_eq!(condition["lastTransitionTime"], "2027-01-15T08:00:00Z", "whole seconds");
            before.status = serde_json::from_value(applied).expect("a status");
            assert_eq!(summary(&decide(&before, &answer)), again, "reconciling again must not write: {answer:?}");
        }
    }
}
