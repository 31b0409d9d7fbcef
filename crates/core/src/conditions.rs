//! Helpers for reading and setting status conditions.

use allotment_api::reasons::ConditionType;
use allotment_api::requests::Cluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;

use crate::metadata::whole_seconds;

/// Returns the condition of the given type.
pub fn find(conditions: &[Condition], kind: ConditionType) -> Option<&Condition> {
    conditions.iter().find(|condition| condition.type_ == kind.as_str())
}

/// Adds the condition, or replaces the one of the same type. Other conditions keep their positions.
pub(crate) fn set(conditions: &mut Vec<Condition>, condition: Condition) {
    match conditions.iter_mut().find(|existing| existing.type_ == condition.type_) {
        Some(existing) => *existing = condition,
        None => conditions.push(condition),
    }
}

/// Returns whether the Cluster's condition of the given type is `True`.
pub(crate) fn is_true(cluster: &Cluster, kind: ConditionType) -> bool {
    let conditions = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    kind.is_true(conditions)
}

/// A condition to report, without its transition time and observed generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredCondition {
    /// The condition type.
    pub kind: ConditionType,
    /// The condition status. `None` means `Unknown`.
    pub status: Option<bool>,
    /// The machine-readable reason.
    pub reason: &'static str,
    /// The human-readable message.
    pub message: String,
}

impl DesiredCondition {
    /// Creates a condition whose status is `True` or `False`.
    pub fn new(kind: ConditionType, status: bool, reason: &'static str, message: impl Into<String>) -> Self {
        DesiredCondition { kind, status: Some(status), reason, message: message.into() }
    }

    /// Builds the API condition. Keeps `lastTransitionTime` from `old` if the status has not changed.
    pub fn to_condition(&self, old: &[Condition], generation: Option<i64>, now: Timestamp) -> Condition {
        build(self.kind.as_str(), self.status, self.reason, &self.message, old, generation, now)
    }
}

/// Builds a condition of any type, like [`DesiredCondition::to_condition`].
pub(crate) fn build(
    type_: &str,
    status: Option<bool>,
    reason: &str,
    message: &str,
    old: &[Condition],
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    let status = match status {
        Some(true) => "True",
        Some(false) => "False",
        None => "Unknown",
    };
    let unchanged = old.iter().find(|existing| existing.type_ == type_).filter(|existing| existing.status == status);
    Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        observed_generation: generation,
        last_transition_time: unchanged.map_or(Time(whole_seconds(now)), |it| it.last_transition_time.clone()),
    }
}
