//! Reconciles a Project, including what it receives from its group. The projects of a group thus update concurrently.

use allotment_api::reasons::TenancyReason;
use allotment_api::tenancy::{ProjectStatus, SeedBinding};
use allotment_machinery::text::join_truncated;
use k8s_openapi::jiff::Timestamp;

use super::copies::observe_copies;
use super::lifecycle::Lifecycle;
use super::plan::{MAX_MESSAGE_NAMES, ready};
use super::roles::decide_leftover_roles;
use super::taints::decide_tolerations;
use super::{Plan, Resource, Snapshot, TeamKind};
use crate::conditions::DesiredCondition;
use crate::write::ObjectKey;

/// Plans the next write for a Project. If it does not exist, plans the removal of any roles that it left.
pub fn decide_project(snapshot: &Snapshot, key: &ObjectKey, now: Timestamp) -> Option<Plan> {
    let Some(project) = snapshot.projects.get(&key.name) else {
        return decide_leftover_roles(snapshot, &TeamKind::Project.named(&key.name));
    };
    let lifecycle = Lifecycle::observe(snapshot, project.as_ref().into());
    let blocker = deletion_blocker(snapshot, &lifecycle);
    let write = if lifecycle.team.is_terminating() && blocker.is_none() {
        lifecycle.decide_teardown(now)
    } else {
        lifecycle.decide_setup(now).or_else(|| observe_copies(snapshot, &lifecycle).next_write)
    };
    if let Some(plan) = write.or_else(|| decide_tolerations(snapshot, project)) {
        return Some(plan);
    }
    let old = project.status.as_ref();
    let generation = project.metadata.generation;
    let previous = old.map_or(&[][..], |status| &status.conditions);
    let ready = blocker.unwrap_or_else(|| lifecycle.readiness());
    let status = ProjectStatus {
        phase: Some(lifecycle.phase().to_string()),
        observed_generation: generation,
        conditions: vec![ready.to_condition(previous, generation, now)],
        // The syncer reports the usage.
        usage: old.and_then(|status| status.usage.clone()),
    };
    Plan::status(Resource::Project, &project.metadata, old, &status).or_else(|| lifecycle.decide_expiry(now))
}

fn deletion_blocker(snapshot: &Snapshot, lifecycle: &Lifecycle<'_>) -> Option<DesiredCondition> {
    if !lifecycle.team.is_terminating() || !lifecycle.has_namespace() {
        return None;
    }
    if let Some(blocker) = lifecycle.blocking_bindings(SeedBinding::is_locked) {
        return Some(blocker);
    }
    let shoots = join_truncated(snapshot.shoots_in(&lifecycle.team.namespace).map(|(key, _)| key), MAX_MESSAGE_NAMES);
    (!shoots.is_empty()).then(|| ready(TenancyReason::ShootsRemain, format!("delete these Shoots first: {shoots}")))
}
