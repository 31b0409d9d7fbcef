//! Gives a worker pool's machine type, image and volume to its NodePool, and reports whether they apply.

use allotment_api::catalog::{Amount, Worker};
use allotment_api::nodes::{MachineSettings, NodePool, PoolTemplate, SourceKind};
use allotment_api::placement::{SeedMachines, ShootStatus};
use allotment_api::reasons::{NodeCondition, NodeReason};
use allotment_machinery::text::join_and;
use k8s_openapi::jiff::Timestamp;

use super::status::MAX_MESSAGE_BYTES;
use super::workers::{POOL_LABEL, is_transient};
use crate::conditions;
use crate::nodes::NodeProblem;
use crate::nodes::machine_fields::{is_named, unapplied_settings};
use crate::providers::one_line;

const CONDITION: &str = NodeCondition::MachineSettingsApplied.as_str();

/// Returns the values of a worker pool. An empty one counts as unset.
pub fn settings_of(worker: &Worker) -> MachineSettings {
    let non_empty = |text: Option<&str>| text.filter(|text| !text.is_empty()).map(str::to_owned);
    let mut settings = MachineSettings { type_: non_empty(Some(&worker.machine.type_)), ..MachineSettings::default() };
    if let Some(image) = &worker.machine.image {
        settings.image_name = non_empty(Some(&image.name));
        settings.image_version = non_empty(image.version.as_deref());
    }
    if let Some(volume) = &worker.volume {
        settings.volume_type = non_empty(volume.type_.as_deref());
        settings.volume_size = non_empty(volume.size.as_ref().map(Amount::text));
    }
    settings
}

/// Adds the values of a worker pool to its template. Without `machineFields`, the template stays as it is.
pub(super) fn add_settings(template: &mut PoolTemplate, worker: &Worker) {
    let source = template.source.cluster_api.as_mut();
    let Some(source) = source.filter(|source| !source.machine_fields.is_empty()) else { return };
    let settings = settings_of(worker);
    // A new image in the Seed must not change every NodePool.
    source.images.retain(|image| is_named(image, &settings));
    template.machine = Some(settings);
}

/// Returns the most urgent reason why the machines of `workers` do not have their values.
///
/// `has_writes` says that the `existing` NodePools are about to change.
pub(super) fn check_settings(
    workers: &[Worker],
    seed: &str,
    machines: &SeedMachines,
    existing: &[NodePool],
    has_writes: bool,
) -> Result<(), NodeProblem> {
    let mut problems: Vec<_> = workers.iter().filter_map(|worker| seed_problem(worker, seed, machines)).collect();
    if has_writes {
        problems.push(NodeProblem::new(NodeReason::WaitingForNodes, "the NodePools do not match the spec yet"));
    } else {
        problems.extend(existing.iter().filter_map(pool_problem));
    }
    // A missing placeholder can last for ever, so it must not hide a failed change.
    let urgency = |problem: &NodeProblem| match problem.reason {
        reason if is_transient(reason) => 2,
        NodeReason::NoPlaceholder => 1,
        _ => 0,
    };
    problems.into_iter().min_by_key(urgency).map_or(Ok(()), Err)
}

/// Sets the condition `MachineSettingsApplied`, or removes it from a workerless Shoot.
pub(super) fn report_settings(status: &mut ShootStatus, outcome: Option<&Result<(), NodeProblem>>, now: Timestamp) {
    let (value, reason, message) = match outcome {
        None => return status.conditions.retain(|condition| condition.type_ != CONDITION),
        Some(Ok(())) => {
            (Some(true), NodeReason::AsExpected, "the machines have their pools' types, images and volumes")
        }
        Some(Err(NodeProblem { reason, message })) => {
            let is_unknown = matches!(reason, NodeReason::WaitingForControlPlane | NodeReason::WaitingForNodes);
            (if is_unknown { None } else { Some(false) }, *reason, message.as_str())
        }
    };
    let message = one_line(message, MAX_MESSAGE_BYTES);
    let generation = status.observed_generation;
    let condition = conditions::build(CONDITION, value, reason.as_str(), &message, &status.conditions, generation, now);
    conditions::set(&mut status.conditions, condition);
}

/// Returns why a Seed does not even try to apply one of a worker pool's values.
fn seed_problem(worker: &Worker, seed: &str, machines: &SeedMachines) -> Option<NodeProblem> {
    let Some(source) = &machines.source.cluster_api else {
        let kind = machines.source.kind().map_or("no", SourceKind::as_str);
        let message = format!(
            "Seed {seed} has {kind} machines, so a worker pool's machine and volume have no effect; to choose them, \
             use a Seed with Cluster API machines"
        );
        return Some(NodeProblem::new(NodeReason::FixedMachines, message));
    };
    let name = &worker.name;
    let unapplied = unapplied_settings(source, &settings_of(worker));
    for gap in &unapplied {
        let Some(needed) = gap.needs else { continue };
        let field = gap.setting.worker_field();
        let needed = needed.worker_field();
        let message = format!("worker pool {name}: Seed {seed} applies {field} only together with {needed}; set both");
        return Some(NodeProblem::new(NodeReason::ValueMissing, message));
    }
    if unapplied.is_empty() {
        return None;
    }
    let fields = join_and(unapplied.iter().map(|gap| gap.setting.worker_field()));
    let placeholders = join_and(unapplied.iter().map(|gap| gap.setting.placeholder()));
    let message = format!(
        "worker pool {name}: Seed {seed} does not apply {fields}; ask an administrator to add {placeholders} to the \
         Seed's spec.machines.source.clusterAPI.machineFields"
    );
    Some(NodeProblem::new(NodeReason::NoPlaceholder, message))
}

/// Returns why the machines of a NodePool do not have its values.
fn pool_problem(pool: &NodePool) -> Option<NodeProblem> {
    if pool.spec.template.machine.is_none() || pool.metadata.deletion_timestamp.is_some() {
        return None;
    }
    let worker = pool.spec.template.labels.get(POOL_LABEL).map_or("", String::as_str);
    let problem = |reason, message: &str| NodeProblem::new(reason, format!("worker pool {worker}: {message}"));
    let status = pool.status.as_ref().filter(|status| status.observed_generation == pool.metadata.generation);
    let found = status.and_then(|status| status.conditions.iter().find(|condition| condition.type_ == CONDITION));
    let Some(condition) = found else {
        return Some(problem(NodeReason::WaitingForNodes, "its NodePool has not reported its machines yet"));
    };
    let reason = NodeReason::from_text(&condition.reason).unwrap_or(NodeReason::WaitingForNodes);
    (condition.status != "True").then(|| problem(reason, &condition.message))
}
