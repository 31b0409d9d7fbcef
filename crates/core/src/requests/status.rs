//! Computes the status of a ClusterRequest.

use allotment_api::reasons::{ConditionType, ControlPlaneReason, PrefixReason, RequestReadyReason, RequestReason};
use allotment_api::requests::{Cluster, ClusterRequest, ClusterRequestGrant, ClusterRequestStatus, ObjectRef};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::aggregate::Aggregated;
use super::copies::{copy_failure, copy_progress};
use super::findings::Findings;
use super::index::{RequestIndex, is_provisioned};
use super::plan::Plan;
use super::prefixes;
use super::progress;
use super::request::to_value;
use super::select::Refusal;
use crate::conditions::{DesiredCondition, find, is_true};
use crate::fleet;
use crate::metadata::whole_seconds;
use crate::nodes::mounts;
use crate::providers::gardener::{ShootFault, ShootReport};
use crate::providers::is_starting;
use crate::providers::node_pool::node_problem;
use crate::write::{Kind, ObjectKey, apply_status, write_json, write_status};

/// Minimum interval between periodic refreshes of a waiting request's findings.
const FINDINGS_REFRESH_INTERVAL_SECS: i64 = 10;

/// The scheduling outcome to report.
pub(crate) enum Outcome<'a> {
    /// Scheduling is blocked.
    Waiting { message: String },
    /// The request is `Denied` or `Pending`. If only the findings change, the write can wait `findings_ttl_secs`.
    Refused { refusal: Refusal, findings_ttl_secs: i64 },
    /// The request is bound to an existing Cluster.
    Bound {
        index: &'a RequestIndex,
        grant: &'a ClusterRequestGrant,
        bound: ObjectKey,
        cluster: &'a Cluster,
        requirements: Option<Box<Aggregated>>,
    },
    /// The request's Cluster was deleted.
    Lost { grant: &'a ClusterRequestGrant, bound: ObjectKey },
}

/// Plans a status write if the status changed.
pub(crate) fn status_plan(
    index: &RequestIndex,
    request: &ClusterRequest,
    outcome: &Outcome<'_>,
    now: Timestamp,
) -> Plan {
    let empty = ClusterRequestStatus::default();
    let old = request.status.as_ref().unwrap_or(&empty);
    let mut new = desired_status(request, outcome, now);
    let no_findings = Findings::default();
    let findings = match outcome {
        Outcome::Refused { refusal, .. } => &refusal.findings,
        Outcome::Waiting { .. } | Outcome::Bound { .. } | Outcome::Lost { .. } => &no_findings,
    };
    new.granted = match outcome {
        Outcome::Bound { cluster, .. } => Some(index.describe_granted(cluster, old.granted.as_ref())),
        Outcome::Waiting { .. } | Outcome::Refused { .. } | Outcome::Lost { .. } => None,
    };
    if new.granted == old.granted && equal_except_findings(old, &new) {
        let same = old.findings_omitted == new.findings_omitted && findings.matches(&old.findings);
        match next_findings_refresh(outcome, old, same, now) {
            Some(refresh_at) if same || now < refresh_at => return Plan::Done { again: Some(refresh_at) },
            None if same => return Plan::Done { again: None },
            Some(_) | None => {}
        }
    }
    // Adding `granted` to the status of an earlier release is no new decision.
    let is_backfill = old.granted.is_none() && new.granted.is_some() && equal_except_findings(old, &new);
    new.last_reconcile_time =
        if is_backfill { old.last_reconcile_time.clone() } else { Some(Time(whole_seconds(now))) };
    let keeps_granted = old.granted.is_none() || new.granted == old.granted;
    if keeps_granted && keeps_all_fields(old, &new) && (old.findings.is_empty() || !findings.is_empty()) {
        return Plan::WriteStatus(apply_status(Kind::ClusterRequest, &request.metadata, |text| {
            write_json(&new, text);
            // Append the findings directly as the last field, to avoid building the long list.
            if !findings.is_empty() && text.pop().is_some() {
                text.extend_from_slice(b",\"findings\":");
                findings.write(text);
                text.push(b'}');
            }
        }));
    }
    new.findings = findings.listed();

    // Another controller owns the fields of the lifetime.
    let old = to_value(&ClusterRequestStatus { counted_age: None, expires_at: None, ..old.clone() });
    let new = to_value(&new);
    match write_status(Kind::ClusterRequest, &request.metadata, &old, &new, new.clone()) {
        Some(write) => Plan::WriteStatus(write),
        None => Plan::Done { again: None },
    }
}

/// Returns when to refresh the findings of an otherwise unchanged refusal.
///
/// Current findings are rechecked periodically, because changes enqueue only a group's representatives. Stale findings
/// are rewritten when their TTL ends.
fn next_findings_refresh(
    outcome: &Outcome<'_>,
    old: &ClusterRequestStatus,
    up_to_date: bool,
    now: Timestamp,
) -> Option<Timestamp> {
    let Outcome::Refused { findings_ttl_secs, .. } = outcome else { return None };
    let (from, secs) = match (&old.last_reconcile_time, up_to_date) {
        (Some(last_write), false) => (last_write.0, *findings_ttl_secs),
        _ => (now, FINDINGS_REFRESH_INTERVAL_SECS.max(*findings_ttl_secs)),
    };
    from.checked_add(SignedDuration::from_secs(secs)).ok()
}

/// Compares two statuses, ignoring the findings, `granted`, the lifetime and `lastReconcileTime`.
fn equal_except_findings(old: &ClusterRequestStatus, new: &ClusterRequestStatus) -> bool {
    let ClusterRequestStatus {
        observed_generation,
        last_reconcile_time: _,
        status,
        reason,
        message,
        cluster_ref,
        conditions,
        findings: _,
        findings_omitted: _,
        counted_age: _,
        expires_at: _,
        granted: _,
    } = old;
    (observed_generation, status) == (&new.observed_generation, &new.status)
        && (reason, message, cluster_ref) == (&new.reason, &new.message, &new.cluster_ref)
        && *conditions == new.conditions
}

/// Returns whether `new` has every field of `old`, ignoring the findings. If so, an apply is enough.
fn keeps_all_fields(old: &ClusterRequestStatus, new: &ClusterRequestStatus) -> bool {
    fn kept<T>(old: &Option<T>, new: &Option<T>) -> bool {
        old.is_none() || new.is_some()
    }
    let condition = |old: &Condition| {
        let same = new.conditions.iter().find(|new| new.type_ == old.type_);
        same.is_some_and(|new| kept(&old.observed_generation, &new.observed_generation))
    };
    kept(&old.observed_generation, &new.observed_generation)
        && kept(&old.status, &new.status)
        && kept(&old.cluster_ref, &new.cluster_ref)
        && kept(&old.findings_omitted, &new.findings_omitted)
        && (old.reason.is_empty() || !new.reason.is_empty())
        && (old.message.is_empty() || !new.message.is_empty())
        && old.conditions.iter().all(condition)
}

/// Computes the status without the findings.
fn desired_status(request: &ClusterRequest, outcome: &Outcome<'_>, now: Timestamp) -> ClusterRequestStatus {
    let mut status =
        ClusterRequestStatus { observed_generation: request.metadata.generation, ..ClusterRequestStatus::default() };
    let (reason, conditions) = match outcome {
        Outcome::Waiting { message } => {
            status.message = message.clone();
            (RequestReason::Scheduling, Vec::new())
        }
        Outcome::Refused { refusal, .. } => {
            status.message = refusal.message.clone();
            let omitted = i64::try_from(refusal.findings.omitted()).unwrap_or(i64::MAX);
            status.findings_omitted = (omitted > 0).then_some(omitted);
            (refusal.reason, Vec::new())
        }
        Outcome::Bound { index, grant, bound, cluster, requirements } => {
            let (ready, reason, message) = readiness(cluster, bound);
            status.message = message.clone();
            status.cluster_ref = Some(reference(bound));
            let reason = match reason {
                _ if copy_failure(cluster).is_some() => RequestReadyReason::CopyFailed.as_str(),
                RequestReadyReason::ClusterUnhealthy if is_starting(cluster) => ControlPlaneReason::Starting.as_str(),
                reason => reason.as_str(),
            };
            let mut conditions = vec![DesiredCondition::new(ConditionType::Ready, ready, reason, message)];
            conditions.extend(prefix_condition(
                request,
                grant,
                Some(cluster),
                prefixes::can_scan(index.profile_of(cluster)),
            ));
            conditions
                .extend(requirements.as_ref().and_then(|requirements| version_condition(index, cluster, requirements)));
            conditions.extend(requirements.as_ref().and_then(|requirements| overridden_condition(requirements)));
            conditions.extend(request.metadata.namespace.as_ref().and_then(|it| index.out_of_policy(cluster, it)));
            (RequestReason::Success, conditions)
        }
        Outcome::Lost { grant, bound } => {
            let message = format!("Cluster {bound} was deleted; delete and re-create the request to get a new Cluster");
            status.message = message.clone();
            status.cluster_ref = Some(reference(bound));
            let lost = RequestReadyReason::ClusterLost.as_str();
            let mut conditions = vec![DesiredCondition::new(ConditionType::Ready, false, lost, message)];
            conditions.extend(prefix_condition(request, grant, None, true));
            (RequestReason::Success, conditions)
        }
    };
    status.status = Some(reason.verdict());
    let code = if let Outcome::Refused { refusal, .. } = outcome { refusal.reason_code() } else { reason.as_str() };
    status.reason = code.to_owned();
    let old = request.status.as_ref().map_or(&[][..], |status| &status.conditions);
    status.conditions =
        conditions.iter().map(|condition| condition.to_condition(old, request.metadata.generation, now)).collect();
    if let Outcome::Bound { index, cluster, .. } = outcome {
        status.conditions.extend(progress::conditions(index, request, cluster, now));
        status.conditions.extend(crate::api_groups::condition(index, request, cluster, now));
    }
    status
}

fn reference(key: &ObjectKey) -> ObjectRef {
    ObjectRef { name: key.name.clone(), namespace: Some(key.namespace.clone()) }
}

/// Returns the status, reason and message of the `Ready` condition.
fn readiness(cluster: &Cluster, bound: &ObjectKey) -> (bool, RequestReadyReason, String) {
    if cluster.metadata.deletion_timestamp.is_some() {
        let message = format!(
            "Cluster {bound} is being deleted: it keeps running while in use but grants no new access; delete \
             and re-create the request to get a new Cluster"
        );
        (false, RequestReadyReason::ClusterDeleting, message)
    } else if let Some(message) = fleet::waiting_message(cluster) {
        (false, RequestReadyReason::WaitingForRelease, format!("bound to {bound}, waiting for its release: {message}"))
    } else if is_true(cluster, ConditionType::ClusterHealthy) {
        (true, RequestReadyReason::ClusterReady, describe_ready(cluster))
    } else if let Some(ShootFault { message, is_lasting }) = ShootFault::of(cluster) {
        let (reason, state) = match (is_provisioned(cluster), is_lasting) {
            (true, _) => (RequestReadyReason::ClusterUnhealthy, "is not healthy"),
            (false, true) => (RequestReadyReason::ClusterFailed, "cannot be created"),
            (false, false) => (RequestReadyReason::ClusterCreating, "is not ready yet"),
        };
        (false, reason, format!("bound to {bound}, which {state}: {message}"))
    } else if is_provisioned(cluster) {
        let state = if is_starting(cluster) { "starting" } else { "not healthy" };
        (false, RequestReadyReason::ClusterUnhealthy, format!("bound to {bound}, which is {state}"))
    } else if let Some(cause) = copy_failure(cluster) {
        (false, RequestReadyReason::ClusterUnhealthy, format!("bound to {bound}, which has failed: {cause}"))
    } else {
        let progress = copy_progress(cluster).unwrap_or("being created");
        let shoot = ShootReport::of(cluster).map(|shoot| format!(" as Shoot {}", shoot.name)).unwrap_or_default();
        (false, RequestReadyReason::ClusterCreating, format!("bound to {bound}, {progress}{shoot}"))
    }
}

/// Returns the message for a Cluster whose API server works, with anything else that does not.
fn describe_ready(cluster: &Cluster) -> String {
    if let Some(problem) = node_problem(cluster) {
        return format!("the API server is ready, but the nodes are not: {problem}");
    }
    if let Some(problem) = mounts::problem(cluster) {
        return format!("the Cluster is ready, but cannot use its mounts: {problem}");
    }
    match ShootReport::of(cluster) {
        Some(ShootReport { name, problem: Some(problem), .. }) => format!("Shoot {name} is ready, but {problem}"),
        Some(ShootReport { name, .. }) => format!("Cluster is ready, as Shoot {name}"),
        None => "Cluster is ready".to_owned(),
    }
}

/// Returns the `PrefixHonored` condition, or `None` if the request proposes no prefix.
fn prefix_condition(
    request: &ClusterRequest,
    grant: &ClusterRequestGrant,
    cluster: Option<&Cluster>,
    can_scan: bool,
) -> Option<DesiredCondition> {
    let proposed = request.spec.prefix.as_deref().filter(|prefix| !prefix.is_empty())?;
    let assigned = &grant.spec.prefix;
    let others = cluster.into_iter().flat_map(|cluster| &cluster.spec.tenants);
    let others = others.filter(|tenant| tenant.request_uid != grant.spec.request_uid);
    let (honored, reason) = if assigned == proposed {
        (true, PrefixReason::Honored)
    } else if grant.spec.resolved.dedicated {
        (false, PrefixReason::Dedicated)
    } else {
        // Keep the original reason. The tenant that had the prefix may have left since.
        let reason = reported_prefix_reason(request).or_else(|| prefixes::rejection_reason(proposed, others));
        (false, reason.unwrap_or(PrefixReason::Taken))
    };
    let message = match reason {
        PrefixReason::Honored => format!("assigned the requested prefix {assigned:?}"),
        PrefixReason::TooShort => {
            format!("prefix {proposed:?} needs at least 3 characters before the hyphen; assigned {assigned:?} instead")
        }
        PrefixReason::Taken if prefixes::is_reserved(proposed) => {
            format!("prefix {proposed:?} is reserved for system objects; assigned {assigned:?} instead")
        }
        PrefixReason::Taken if !can_scan => format!(
            "prefix {proposed:?} may be in use, which the platform cannot check because the Cluster's provider manages \
             access; assigned {assigned:?} instead"
        ),
        PrefixReason::Taken => {
            format!("prefix {proposed:?} belongs to another tenant of the Cluster; assigned {assigned:?} instead")
        }
        PrefixReason::Quarantined => {
            format!("objects of a former tenant may still use prefix {proposed:?}; assigned {assigned:?} instead")
        }
        PrefixReason::Dedicated => "the prefix is ignored because the Cluster is dedicated".to_owned(),
    };
    Some(DesiredCondition::new(ConditionType::PrefixHonored, honored, reason.as_str(), message))
}

/// Returns the reason already reported for not honoring the prefix in the current generation.
fn reported_prefix_reason(request: &ClusterRequest) -> Option<PrefixReason> {
    let condition = find(&request.status.as_ref()?.conditions, ConditionType::PrefixHonored)?;
    let current = condition.status == "False" && condition.observed_generation == request.metadata.generation;
    current.then(|| PrefixReason::from_text(&condition.reason)).flatten()
}

fn version_condition(index: &RequestIndex, cluster: &Cluster, requirements: &Aggregated) -> Option<DesiredCondition> {
    let version = requirements.version.as_ref().filter(|version| version.is_full())?;
    let deprecated = index.profile_of(cluster)?.versions.is_deprecated(version);
    let message = format!("version {} is deprecated", requirements.version_text);
    deprecated.then(|| DesiredCondition::new(ConditionType::VersionDeprecated, true, "VersionDeprecated", message))
}

fn overridden_condition(requirements: &Aggregated) -> Option<DesiredCondition> {
    let list = requirements.overridden.join("; ");
    (!list.is_empty()).then(|| DesiredCondition::new(ConditionType::TraitsOverridden, true, "TraitsOverridden", list))
}
