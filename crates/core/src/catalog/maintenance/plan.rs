//! The result of planning a Shoot's maintenance, and how it changes the Shoot.

use allotment_api::catalog::{Lifecycle, MAINTENANCE_REQUESTED, OPERATION_ANNOTATION, Shoot};
use allotment_api::reasons::{ConditionType, LifecycleCondition, LifecycleReason, MaintenanceReason};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use k8s_openapi::jiff::Timestamp;

use super::expiration::{expires, notice_starts};
use super::settings::other_operations;
use crate::conditions;

/// The types of the conditions that the maintenance writes. It keeps all others.
pub const CONDITION_TYPES: [&str; 3] = [
    LifecycleCondition::VersionExpired.as_str(),
    ConditionType::MachineImageExpired.as_str(),
    ConditionType::MaintenanceValid.as_str(),
];

/// The changes that a Shoot needs now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MaintenancePlan {
    /// The conditions that the Shoot must have.
    pub notices: Vec<Notice>,
    /// The Kubernetes version to write into the spec.
    pub upgrade: Option<String>,
    pub image_updates: Vec<ImageUpdate>,
    /// Whether this plan performs the operation `maintain`.
    pub consumes_operation: bool,
    /// The reason why that operation changes nothing.
    pub skipped: Option<String>,
    /// When the plan changes without a change of any object.
    pub again: Option<Timestamp>,
}

/// A condition of the maintenance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    pub type_: &'static str,
    pub status: bool,
    pub reason: &'static str,
    pub message: String,
}

/// A new image version for a worker pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageUpdate {
    /// The position in `spec.provider.workers`.
    pub index: usize,
    pub version: String,
}

/// The content of the Event that reports one change of the spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    pub reason: &'static str,
    pub message: String,
}

impl MaintenancePlan {
    /// Returns whether the plan changes a version.
    pub fn has_updates(&self) -> bool {
        self.upgrade.is_some() || !self.image_updates.is_empty()
    }

    /// Sets and removes the conditions. Returns those that are new or have changed.
    pub fn set_conditions(&self, all: &mut Vec<Condition>, now: Timestamp) -> Vec<&Notice> {
        let is_planned = |type_: &str| self.notices.iter().any(|notice| notice.type_ == type_);
        all.retain(|it| !CONDITION_TYPES.contains(&it.type_.as_str()) || is_planned(&it.type_));
        let mut changed = Vec::new();
        for notice in &self.notices {
            let status = Some(notice.status);
            let condition = conditions::build(notice.type_, status, notice.reason, &notice.message, all, None, now);
            if !all.contains(&condition) {
                changed.push(notice);
                conditions::set(all, condition);
            }
        }
        changed
    }

    /// Writes the new versions into the Shoot from which the plan was made, and describes each change.
    pub fn set_versions(&self, shoot: &mut Shoot) -> Vec<Update> {
        let mut updates = Vec::new();
        if let Some(version) = &self.upgrade {
            let kubernetes = shoot.spec.kubernetes.get_or_insert_default();
            let old = kubernetes.version.replace(version.clone()).unwrap_or_default();
            let message = format!("the maintenance has raised spec.kubernetes.version from {old} to {version}");
            updates.push(Update { reason: LifecycleReason::UpgradedAutomatically.as_str(), message });
        }
        for ImageUpdate { index, version } in &self.image_updates {
            let Some(worker) = shoot.spec.provider.as_mut().and_then(|it| it.workers.get_mut(*index)) else { continue };
            let Some(image) = &mut worker.machine.image else { continue };
            let old = image.version.replace(version.clone()).unwrap_or_default();
            let message = format!(
                "worker pool {}: the maintenance has raised machine image {} from {old} to {version}",
                worker.name, image.name
            );
            updates.push(Update { reason: MaintenanceReason::MachineImageUpdated.as_str(), message });
        }
        updates
    }

    /// Removes the operation `maintain` if this plan performs it.
    pub fn consume_operation(&self, metadata: &mut ObjectMeta) {
        if self.consumes_operation
            && let Some(annotations) = &mut metadata.annotations
        {
            annotations.remove(MAINTENANCE_REQUESTED);
            let operations = annotations.remove(OPERATION_ANNOTATION).unwrap_or_default();
            if let Some(others) = other_operations(&operations) {
                annotations.insert(OPERATION_ANNOTATION.to_owned(), others);
            }
        }
    }

    /// Records that the plan may change at `time`, unless that has passed or an earlier change is known.
    pub(super) fn requeue_at(&mut self, time: Timestamp, now: Timestamp) {
        if time > now && self.again.is_none_or(|again| time < again) {
            self.again = Some(time);
        }
    }

    /// Records the times at which a version that the Shoot uses changes its condition.
    pub(super) fn watch_current(&mut self, lifecycle: Lifecycle<'_>, now: Timestamp) {
        for time in notice_starts(lifecycle).into_iter().chain(expires(lifecycle)) {
            self.requeue_at(time, now);
        }
    }

    /// Records the times at which a version enters another stage, which can change the successor.
    pub(super) fn watch_candidate(&mut self, lifecycle: Lifecycle<'_>, now: Timestamp) {
        let starts = lifecycle.stages().iter().filter_map(|stage| stage.start().at());
        for time in starts.chain(expires(lifecycle)) {
            self.requeue_at(time, now);
        }
    }
}
