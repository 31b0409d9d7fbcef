//! Computes the status of an AccessRequest.
//!
//! For delegated access, the provider's fields (`Provided` and `access`) are preserved unless they belong to an earlier
//! approval.

use allotment_api::names;
use allotment_api::reasons::{AccessReason, ConditionType, Verdict};
use allotment_api::requests::{AccessInfo, AccessRequest, AccessRequestStatus, AccessSubject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

use super::authorize::{Refused, annotation};
use super::method::delegated_provider;
use crate::conditions::{self, DesiredCondition};
use crate::instance::ACCESS_SUSPENDED;
use crate::metadata::whole_seconds;
use crate::requests::to_value;
use crate::write::{Kind, Write, without_nulls, write_status};

/// The reason of `Approved=True`.
const ALLOWED: &str = "Allowed";

/// The outcome to report.
pub(crate) enum Outcome<'a> {
    /// The platform granted the access. `user` is the bound name for OIDC access.
    Granted { access: AccessInfo, user: Option<&'a str>, suspension: Option<Timestamp> },
    /// The platform granted personal access to this subject. There is no Secret.
    Personal { subject: &'a AccessSubject, suspension: Option<Timestamp> },
    /// The request is approved and delegated. Holds the result of checking the provider's response.
    Approved(Result<(), Refused>),
    /// The request is denied or pending.
    Refused(&'a Refused),
}

impl Outcome<'_> {
    fn reason(&self) -> AccessReason {
        match self {
            Outcome::Granted { .. } | Outcome::Personal { .. } | Outcome::Approved(Ok(())) => AccessReason::Success,
            Outcome::Approved(Err(refused)) => refused.reason,
            Outcome::Refused(refused) => refused.reason,
        }
    }

    fn message(&self) -> String {
        match self {
            Outcome::Granted { user: Some(user), .. } => {
                format!("Cluster is ready; the permissions are bound to user {user:?}")
            }
            Outcome::Granted { user: None, suspension, .. } => {
                format!("Cluster is ready{}", describe_suspension(*suspension))
            }
            Outcome::Personal { subject, suspension } => format!(
                "Cluster is ready; {subject} gets a kubeconfig with `allot login` and `allot get kubeconfig`{}",
                describe_suspension(*suspension)
            ),
            Outcome::Approved(Ok(())) => "Cluster is ready".to_owned(),
            Outcome::Approved(Err(refused)) => refused.message.clone(),
            Outcome::Refused(refused) => refused.message.clone(),
        }
    }
}

/// Returns a status write if the status changed.
pub(crate) fn write(request: &AccessRequest, outcome: &Outcome<'_>, now: Timestamp) -> Option<Write> {
    let old = request.status.clone().unwrap_or_default();
    let new = desired(request, &old, outcome, now);
    write_change(request, &old, new, now)
}

/// Returns the write that adds or removes the condition `Suspended`, if it needs a change.
pub(crate) fn write_suspension(request: &AccessRequest, is_suspended: bool, now: Timestamp) -> Option<Write> {
    let old = request.status.as_ref()?;
    let kind = ConditionType::Suspended;
    if kind.is_true(&old.conditions) == is_suspended {
        return None;
    }

    let mut new = old.clone();
    new.conditions.retain(|condition| condition.type_ != kind.as_str());
    if is_suspended {
        let condition = DesiredCondition::new(kind, true, AccessReason::AccessSuspended.as_str(), ACCESS_SUSPENDED);
        new.conditions.push(condition.to_condition(&[], request.metadata.generation, now));
    }
    write_change(request, old, new, now)
}

fn write_change(
    request: &AccessRequest,
    old: &AccessRequestStatus,
    new: AccessRequestStatus,
    now: Timestamp,
) -> Option<Write> {
    if new == *old {
        return None;
    }
    let new = AccessRequestStatus { last_reconcile_time: Some(Time(whole_seconds(now))), ..new };
    let owned = match delegated_provider(request) {
        // The platform must not take over the provider's fields.
        Some(_) => json!({
            "observedGeneration": new.observed_generation, "lastReconcileTime": new.last_reconcile_time,
            "status": new.status, "reason": new.reason, "message": new.message,
            "conditions": new.conditions.iter().filter(|condition| !is_provider_owned(condition)).collect::<Vec<_>>(),
        }),
        None => to_value(&new),
    };
    write_status(Kind::AccessRequest, &request.metadata, &to_value(old), &to_value(&new), without_nulls(owned))
}

/// Returns whether the platform approved the current generation.
pub(crate) fn is_approved(request: &AccessRequest) -> bool {
    condition(request, ConditionType::Approved).is_some_and(|approved| {
        approved.status == "True" && approved.observed_generation == request.metadata.generation
    })
}

pub(crate) fn condition(request: &AccessRequest, kind: ConditionType) -> Option<&Condition> {
    conditions::find(&request.status.as_ref()?.conditions, kind)
}

fn is_provider_owned(condition: &Condition) -> bool {
    condition.type_ == ConditionType::Provided.as_str()
}

fn desired(
    request: &AccessRequest,
    old: &AccessRequestStatus,
    outcome: &Outcome<'_>,
    now: Timestamp,
) -> AccessRequestStatus {
    let generation = request.metadata.generation;
    let reason = outcome.reason();
    let message = outcome.message();
    let granted = reason.verdict() == Verdict::Granted;
    let mut desired_conditions =
        vec![DesiredCondition::new(ConditionType::Ready, granted, reason.as_str(), message.as_str())];
    let mut keeps_provided = false;
    let mut access = None;
    match outcome {
        Outcome::Granted { access: granted, .. } => access = Some(granted.clone()),
        Outcome::Personal { .. } => {}
        Outcome::Approved(_) => {
            let provider = delegated_provider(request).unwrap_or_default();
            let message =
                format!("ClusterProvider {provider:?} is approved to create the identity, roles and credentials");
            desired_conditions.push(DesiredCondition::new(ConditionType::Approved, true, ALLOWED, message));
            // A new approval discards the provider's response to an earlier one.
            if ConditionType::Approved.is_true(&old.conditions) {
                keeps_provided = true;
                access = old.access.clone();
            }
        }
        Outcome::Refused(_) => {
            let delegated = delegated_provider(request).is_some();
            if delegated || conditions::find(&old.conditions, ConditionType::Approved).is_some() {
                let denial = DesiredCondition::new(ConditionType::Approved, false, reason.as_str(), message.as_str());
                desired_conditions.push(denial);
            }
            keeps_provided = delegated;
            // Keep `status.access` while the provider needs it to revoke the credentials.
            if delegated && annotation(request, names::LIVE_IN).is_some() {
                access = old.access.clone();
            }
        }
    }
    let mut conditions: Vec<Condition> =
        desired_conditions.iter().map(|condition| condition.to_condition(&old.conditions, generation, now)).collect();
    if keeps_provided {
        conditions.extend(old.conditions.iter().filter(|condition| is_provider_owned(condition)).cloned());
    }
    if granted {
        conditions.extend(conditions::find(&old.conditions, ConditionType::Suspended).cloned());
    }
    restore_order(&mut conditions, &old.conditions);
    AccessRequestStatus {
        observed_generation: generation,
        last_reconcile_time: old.last_reconcile_time.clone(),
        status: Some(reason.verdict()),
        reason: reason.as_str().to_owned(),
        message,
        conditions,
        access,
    }
}

fn describe_suspension(time: Option<Timestamp>) -> String {
    let describe = |time| format!("; from {time}, the user's tokens are suspended until they sign in again");
    time.map(describe).unwrap_or_default()
}

/// Restores the stored order, which the API server determines when it merges two managers' applies.
fn restore_order(conditions: &mut [Condition], old: &[Condition]) {
    conditions.sort_by_key(|condition| {
        old.iter().position(|existing| existing.type_ == condition.type_).unwrap_or(usize::MAX)
    });
}
