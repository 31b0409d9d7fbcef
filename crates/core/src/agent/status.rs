//! Builds the parts of a Seed's and a Shoot's status that the agent owns.

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::placement::{AdvertisedAddress, LastOperation, Seed, SeedStatus, ShootStatus};
use allotment_api::reasons::{AgentReason, ClusterConditionReason, ConditionType, OperationState, OperationType};
use allotment_api::requests::KubernetesVersion;
use k8s_openapi::jiff::Timestamp;

use super::{Hosting, MovePhase, Record};
use crate::conditions::{self, DesiredCondition};
use crate::metadata::whole_seconds;
use crate::providers::one_line;

/// Maximum length of a message, which can quote a Seed.
pub(super) const MAX_MESSAGE_BYTES: usize = 1024;

/// The result of reading a control plane from its Seed.
#[derive(Clone, Debug, PartialEq)]
pub enum PlaneState {
    /// The Seed cannot be read, for this reason.
    Unreachable(String),
    /// The control plane does not exist.
    Missing,
    /// The control plane exists.
    Found(Box<NestedControlPlane>),
}

/// The result of reconciling a Shoot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The control plane matches the Shoot.
    Done,
    /// The operation is in progress.
    Waiting {
        /// The progress in percent.
        progress: i32,
        /// The current step.
        message: String,
    },
    /// The operation cannot proceed, for this reason. The agent keeps retrying.
    Blocked(String),
}

/// The reason why a Seed is not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedFault {
    /// The reason of the `Ready` condition.
    pub reason: ClusterConditionReason,
    /// The cause and the fix.
    pub message: String,
}

/// Returns a Seed's status after a probe. A successful probe includes the cluster's version.
pub fn seed_status(seed: &Seed, probe: &Result<(Hosting, String), SeedFault>, now: Timestamp) -> SeedStatus {
    let mut status = seed.status.clone().unwrap_or_default();
    let (reason, message) = match probe {
        Ok((hosting, version)) => {
            status.cluster_identity = Some(hosting.site.cluster.clone());
            status.control_plane_runtime = Some(hosting.site.runtime);
            status.runs_controllers = Some(hosting.runs_controllers);
            status.kubernetes_version = Some(version.clone());
            (ClusterConditionReason::AllGood, "the hosting cluster is healthy")
        }
        Err(fault) => (fault.reason, fault.message.as_str()),
    };
    status.observed_generation = seed.metadata.generation;
    let ready = DesiredCondition::new(ConditionType::Ready, probe.is_ok(), reason.as_str(), message);
    let ready = ready.to_condition(&status.conditions, seed.metadata.generation, now);
    conditions::set(&mut status.conditions, ready);
    status
}

/// Returns a Shoot's status. It has no `record` until its Seed has been reached.
pub fn shoot_status(
    shoot: &Shoot,
    record: Option<&Record>,
    plane: &PlaneState,
    outcome: &Outcome,
    now: Timestamp,
) -> ShootStatus {
    let mut status = shoot.status.clone().unwrap_or_default();
    let type_ = operation_type(shoot, record, &status, outcome);
    status.last_operation = Some(last_operation(type_, outcome, status.last_operation.take(), now));
    status.observed_generation = shoot.metadata.generation;
    status.workers.get_or_insert_with(|| super::workers::NOT_MANAGED.to_owned());
    if let Some(record) = record {
        status.seed_name = Some(record.site.seed.clone());
        status.technical_id = Some(record.namespace.clone());
    }
    if let PlaneState::Found(plane) = plane {
        let endpoints = plane.spec.control_plane_endpoint.iter();
        status.advertised_addresses =
            endpoints.map(|endpoint| AdvertisedAddress { name: "external".to_owned(), url: endpoint.url() }).collect();
        if let version @ Some(_) = plane.status.as_ref().and_then(|status| status.common.version.clone()) {
            status.kubernetes = Some(KubernetesVersion { version });
        }
    }
    for (kind, source) in [
        (ConditionType::APIServerAvailable, ConditionType::Available),
        (ConditionType::ControlPlaneHealthy, ConditionType::Ready),
    ] {
        let (value, reason, message) = health(record, plane, source);
        let message = one_line(message, MAX_MESSAGE_BYTES);
        let condition = DesiredCondition { kind, status: value, reason: reason.as_str(), message };
        let condition = condition.to_condition(&status.conditions, shoot.metadata.generation, now);
        conditions::set(&mut status.conditions, condition);
    }
    status
}

/// Translates the control plane's condition `source`.
fn health<'a>(
    record: Option<&Record>,
    plane: &'a PlaneState,
    source: ConditionType,
) -> (Option<bool>, AgentReason, &'a str) {
    let phase = record.and_then(|record| record.migration.as_ref()).map(|migration| migration.phase);
    let status = match plane {
        PlaneState::Unreachable(message) => return (None, AgentReason::SeedUnreachable, message),
        PlaneState::Missing => return (Some(false), AgentReason::ControlPlaneMissing, "there is no control plane"),
        PlaneState::Found(_) if matches!(phase, Some(MovePhase::Copying | MovePhase::Committing)) => {
            return (Some(false), AgentReason::Migrating, "the API server is stopped while its data moves");
        }
        PlaneState::Found(plane) => plane.status.as_ref(),
    };
    match status.and_then(|status| conditions::find(&status.common.conditions, source)) {
        Some(condition) if condition.status == "True" => (Some(true), AgentReason::Running, &condition.message),
        Some(condition) => (Some(false), AgentReason::ControlPlaneNotReady, &condition.message),
        None => (Some(false), AgentReason::ControlPlaneNotReady, "the control plane is starting"),
    }
}

fn operation_type(shoot: &Shoot, record: Option<&Record>, old: &ShootStatus, outcome: &Outcome) -> OperationType {
    if shoot.metadata.deletion_timestamp.is_some() {
        return OperationType::Delete;
    }
    let Some(record) = record.filter(|record| record.initialized) else { return OperationType::Create };
    let seeds = [&shoot.spec.seed_name, &old.seed_name];
    if record.migration.is_some() || seeds.into_iter().flatten().any(|seed| *seed != record.site.seed) {
        return OperationType::Migrate;
    }
    // An operation keeps its type until it has succeeded and another one begins.
    let is_settled = *outcome == Outcome::Done && old.observed_generation == shoot.metadata.generation;
    let current =
        old.last_operation.as_ref().filter(|last| is_settled || last.state != OperationState::Succeeded.as_str());
    current.and_then(|last| OperationType::from_text(&last.type_)).unwrap_or(OperationType::Reconcile)
}

fn last_operation(
    type_: OperationType,
    outcome: &Outcome,
    old: Option<LastOperation>,
    now: Timestamp,
) -> LastOperation {
    let (state, progress, description) = match outcome {
        Outcome::Done => (OperationState::Succeeded, 100, "the control plane is ready"),
        Outcome::Waiting { progress, message } => (OperationState::Processing, *progress, message.as_str()),
        Outcome::Blocked(message) => (OperationState::Error, 0, message.as_str()),
    };
    let new = LastOperation {
        type_: type_.to_string(),
        state: state.to_string(),
        progress,
        description: one_line(description, MAX_MESSAGE_BYTES),
        last_update_time: old.as_ref().and_then(|old| old.last_update_time.clone()),
    };
    old.filter(|old| *old == new).unwrap_or(LastOperation { last_update_time: Some(whole_seconds(now).into()), ..new })
}
