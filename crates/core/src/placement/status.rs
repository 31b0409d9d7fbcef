//! The placement conditions of a Shoot. The seed agent writes the rest of its status.

use allotment_api::placement::{LastOperation, Seed, ShootStatus};
use allotment_api::reasons::{AdmissionReason, ConditionType, PlacementReason};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;

use super::filters::{Candidate, Choice, Rule};
use super::rejection::Rejection;
use super::{Refusal, ShootEntry, Snapshot, Usage};
use crate::bypass::held_shoot_message;
use crate::conditions::{self, DesiredCondition};
use crate::metadata::whole_seconds;

const VIOLATIONS: [ConditionType; 2] = [ConditionType::OutOfPolicy, ConditionType::ExclusivityViolated];

/// Returns the status of a Shoot that has no Seed.
pub fn pending_status(shoot: &ShootEntry, refusal: &Refusal, now: Timestamp) -> ShootStatus {
    let (mut status, message) = (shoot.status.clone(), refusal.message.as_str());
    set(&mut status, &DesiredCondition::new(ConditionType::Scheduled, false, refusal.reason.as_str(), message), now);
    let description = waiting_description(&shoot.key.name, message);
    if status.last_operation.as_ref().is_none_or(|operation| operation.description != description) {
        let (type_, state) = ("Create".to_owned(), "Pending".to_owned());
        let last_update_time = Some(Time(whole_seconds(now)));
        status.last_operation = Some(LastOperation { type_, state, progress: 0, description, last_update_time });
    }
    status
}

/// Returns the status of a Shoot whose spec bypassed admission.
#[doc(hidden)]
pub fn held_status(shoot: &ShootEntry, now: Timestamp) -> ShootStatus {
    let (mut status, reason) = (shoot.status.clone(), AdmissionReason::AdmissionBypassed.as_str());
    set(&mut status, &DesiredCondition::new(ConditionType::Scheduled, false, reason, held_shoot_message()), now);
    status
}

/// Returns the status of a Shoot that is bound to the Seed `name`.
pub fn bound_status(snapshot: &Snapshot, shoot: &ShootEntry, name: &str, now: Timestamp) -> ShootStatus {
    if shoot.is_held {
        return held_status(shoot, now);
    }
    let mut status = shoot.status.clone();
    if let Some(scheduled) = conditions::find(&shoot.status.conditions, ConditionType::Scheduled) {
        let waiting = || waiting_description(&shoot.key.name, &scheduled.message);
        status.last_operation.take_if(|operation| operation.description == waiting());
    }
    let Some(seed) = snapshot.policy.seed(name) else {
        let Refusal { reason, message } = Refusal::seed_not_found(name);
        set(&mut status, &DesiredCondition::new(ConditionType::Scheduled, false, reason.as_str(), message), now);
        return status;
    };
    let (reason, message) = (PlacementReason::Scheduled.as_str(), format!("bound to Seed {name}"));
    set(&mut status, &DesiredCondition::new(ConditionType::Scheduled, true, reason, message), now);
    if seed.is_externally_managed() {
        status.seed_name = Some(name.to_owned());
    }
    for (kind, violation) in VIOLATIONS.into_iter().zip(violations(snapshot, shoot, seed)) {
        match violation {
            Some(Refusal { reason, message }) => {
                let message = format!("{message}; the Shoot stays until an operator runs `allot shoot migrate`");
                set(&mut status, &DesiredCondition::new(kind, true, reason.as_str(), message), now);
            }
            None => status.conditions.retain(|condition| condition.type_ != kind.as_str()),
        }
    }
    status
}

/// Returns the Event type and the condition for each placement message that differs between two statuses.
///
/// A Shoot that is placed at the first attempt gets no Event, which would add half to the cost of placing it.
pub fn status_events<'a>(old: &ShootStatus, new: &'a ShootStatus) -> Vec<(&'static str, &'a Condition)> {
    let event = |kind| {
        let (before, after) = (conditions::find(&old.conditions, kind), conditions::find(&new.conditions, kind)?);
        let is_success = kind == ConditionType::Scheduled && after.status == "True";
        let is_news = before.map_or(!is_success, |before| before.message != after.message);
        is_news.then_some((if is_success { "Normal" } else { "Warning" }, after))
    };
    std::iter::once(ConditionType::Scheduled).chain(VIOLATIONS).filter_map(event).collect()
}

/// Returns the cause of each of the [`VIOLATIONS`] that applies to a Shoot on `seed`.
fn violations(snapshot: &Snapshot, shoot: &ShootEntry, seed: &Seed) -> [Option<Refusal>; 2] {
    let rule = Rule::new(snapshot, shoot, Choice::Explicit);
    let host = Candidate::new(&snapshot.policy, seed, Usage::default());
    let (mut out_of_policy, mut exclusivity) = (None, None);
    for rejection in rule.rejections(&host).filter(|rejection| rejection.is_policy()) {
        let slot = if matches!(rejection, Rejection::Reserved(_)) { &mut exclusivity } else { &mut out_of_policy };
        let message = format!("Seed {} {}", host.name, rejection.cause());
        slot.get_or_insert(Refusal { reason: rejection.reason(), message });
    }
    [out_of_policy, exclusivity]
}

fn waiting_description(shoot: &str, cause: &str) -> String {
    format!("waiting for a Seed ({cause}); for details, run `allot explain shoot {shoot}`")
}

/// Sets a condition without a generation, so that a spec change alone causes no write.
fn set(status: &mut ShootStatus, desired: &DesiredCondition, now: Timestamp) {
    let condition = desired.to_condition(&status.conditions, None, now);
    conditions::set(&mut status.conditions, condition);
}
