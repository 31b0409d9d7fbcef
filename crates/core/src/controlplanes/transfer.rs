//! Decisions about moving a control plane's data, and about the sleep that keeps it unchanged meanwhile.

use allotment_api::controlplanes::{Component, RuntimeKind};
use allotment_api::reasons::{ConditionType, ControlPlanePhase};

use crate::conditions;

/// Component annotation with the `spec.replicas` to return to after a restore or a migration.
pub const WAKE_REPLICAS: &str = "controlplane.allotment.dev/wake-replicas";

/// Returns whether two runtimes have the same storage format.
pub fn can_migrate(from: RuntimeKind, to: RuntimeKind) -> bool {
    (from == RuntimeKind::Logical) == (to == RuntimeKind::Logical)
}

/// Sets the replicas to 0 and records their number, unless the component already sleeps.
pub fn put_to_sleep(component: &mut Component) {
    if let replicas @ 1.. = component.spec.replicas() {
        component.metadata.annotations.get_or_insert_default().insert(WAKE_REPLICAS.to_owned(), replicas.to_string());
        component.spec.replicas = Some(0);
    }
}

/// Undoes [`put_to_sleep`]. Replicas that a user has set since then stay.
pub fn wake(component: &mut Component) {
    let recorded = component.metadata.annotations.as_mut().and_then(|annotations| annotations.remove(WAKE_REPLICAS));
    if let Some(replicas) = recorded.filter(|_| component.spec.replicas() == 0) {
        component.spec.replicas = replicas.parse().ok();
    }
}

/// Returns why the component may still be running, or `None` once its controller has confirmed the sleep.
pub fn awaits_sleep(component: &Component) -> Option<String> {
    let status = component.status.clone().unwrap_or_default().common;
    let is_current = status.observed_generation == component.metadata.generation;
    if is_current && status.phase.as_deref() == Some(ControlPlanePhase::Sleeping.as_str()) {
        return None;
    }
    let find = |kind| conditions::find(&status.conditions, kind);
    let cause = find(ConditionType::Paused).or(find(ConditionType::Ready).filter(|_| is_current));
    let cause = cause.map_or("its controller has not seen the change yet", |condition| &condition.message);
    Some(format!("waiting for {} {} to stop: {cause}", component.kind, component.name()))
}
