//! The conditions with which a request reports an upgrade, a sleep, a move or the filling of its Cluster.

use allotment_api::reasons::{LifecycleCondition as Type, LifecycleReason as Reason};
use allotment_api::requests::{Cluster, ClusterRequest};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;

use super::copies::copied_snapshot;
use super::filling::Filling;
use super::index::{RequestIndex, running_version};
use super::move_state::{HandledMove, Move, MoveOutcome};
use super::requested_moves::NOT_VIRTUAL;
use super::upgrades::{UpgradeError, current_version, is_confirmed, requested_version};
use super::versions::Version;
use crate::conditions::build;
use crate::providers::node_pool::NodesSummary;
use crate::sleep::{Phase, Record, active_at};
use crate::state::DamagedState;
use crate::write::ObjectKey;

/// A condition without its type and time.
struct Report {
    /// `None` is the status `Unknown`.
    status: Option<bool>,
    reason: Reason,
    message: String,
}

impl Report {
    fn new(status: bool, reason: Reason, message: String) -> Self {
        Report { status: Some(status), reason, message }
    }

    fn of_damage(damage: &DamagedState) -> Self {
        Report { status: None, reason: Reason::StateDamaged, message: damage.to_string() }
    }
}

pub(super) fn conditions(
    index: &RequestIndex,
    request: &ClusterRequest,
    cluster: &Cluster,
    now: Timestamp,
) -> Vec<Condition> {
    let old = request.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let generation = request.metadata.generation;
    let reports = [
        (Type::VersionApplied, version(index, request, cluster)),
        (Type::Sleeping, sleep(index, request, cluster)),
        (Type::Moving, moving(index, request, cluster)),
        (Type::VolumesFilled, filling(index, request, cluster)),
    ];
    let mut conditions = Vec::new();
    for (type_, report) in reports {
        if let Some(Report { status, reason, message }) = report {
            conditions.push(build(type_.as_str(), status, reason.as_str(), &message, old, generation, now));
        }
    }
    conditions
}

fn command(verb: &str, request: &ClusterRequest) -> String {
    let ObjectKey { namespace, name } = ObjectKey::of(&request.metadata);
    format!("allot {verb} cluster {name} -n {namespace}")
}

fn version(index: &RequestIndex, request: &ClusterRequest, cluster: &Cluster) -> Option<Report> {
    let requested = requested_version(request)?;
    let running = running_version(cluster);
    let current = Version::parse(running)?;
    let not_applied = |reason, message| Some(Report::new(false, reason, message));
    if Version::parse(requested)?.matches(&current) {
        // The control plane upgrades first, and the nodes follow.
        let nodes = NodesSummary::of(cluster)?.version?;
        if Version::parse(&nodes)? < current {
            return not_applied(Reason::Upgrading, format!("upgrading the nodes from {nodes} to {running}"));
        }
        return None;
    }
    match index.check_tenant_upgrade(cluster, requested) {
        Ok(Some(_)) if !is_confirmed(request) => {
            let command = command("upgrade", request);
            let message = format!("the cluster runs {running}; run `{command} --version {requested}`");
            not_applied(Reason::UpgradeNotConfirmed, message)
        }
        Ok(target) => {
            let target = target.as_deref().unwrap_or_else(|| current_version(cluster));
            not_applied(Reason::Upgrading, format!("upgrading from {running} to {target}"))
        }
        Err(UpgradeError::Downgrade(current)) => {
            let message = format!("the cluster has version {current}; update spec.kubernetes.version");
            not_applied(Reason::NewerVersion, message)
        }
        Err(error) => not_applied(Reason::UpgradeRejected, format!("spec.kubernetes.version: {error}")),
    }
}

fn sleep(index: &RequestIndex, request: &ClusterRequest, cluster: &Cluster) -> Option<Report> {
    if let Err(damage) = active_at(cluster) {
        return Some(Report::of_damage(&damage));
    }
    let Record { phase, is_requested, obstacle, hold, listening_since, .. } = match Record::of(cluster) {
        Ok(record) => record,
        Err(damage) => return Some(Report::of_damage(&damage)),
    };
    let report = |reason, message| Some(Report::new(phase == Phase::Asleep, reason, message));
    if let Some(hold) = hold {
        let state = if phase == Phase::Asleep { "are stopped" } else { "are stopping" };
        let pods = if hold.holder.stops_all_pods() { "Pods" } else { "Pods with claims" };
        let message = format!("the {pods} {state} until {} has copied their volumes", hold.holder);
        let obstacle = obstacle.map(|obstacle| format!("; {obstacle}")).unwrap_or_default();
        return report(Reason::HeldForTransfer, format!("{message}{obstacle}"));
    }
    match (phase, obstacle) {
        (Phase::Awake, None) if listening_since.is_some() => {
            let message = "the Pods run, but stop unless the cluster gets a visit within its idle time";
            report(Reason::AwaitingVisit, message.to_owned())
        }
        (Phase::Awake, None) => {
            let wants_sleep = request.spec.sleep.is_some();
            if !wants_sleep || index.profile_of(cluster)?.is_virtual {
                return None;
            }
            report(Reason::SleepNotSupported, "only a virtual cluster can sleep; remove spec.sleep".to_owned())
        }
        (Phase::Awake, Some(obstacle)) => {
            let policy = index.sleep_policy(cluster);
            let state = if policy.on_visit || policy.is_requested { "stays awake, because" } else { "is idle, but" };
            report(Reason::KeptAwake, format!("the cluster {state} {obstacle}"))
        }
        (Phase::Stopping, obstacle) => {
            let message = obstacle.unwrap_or_else(|| "waiting for the host to stop the Pods".to_owned());
            report(Reason::StoppingPods, message)
        }
        (Phase::Asleep, _) if is_requested => {
            let wake = command("wake", request);
            report(Reason::SleepRequested, format!("the Pods are stopped until you run `{wake}`"))
        }
        (Phase::Asleep, obstacle) if listening_since.is_some() => {
            let wake = command("wake", request);
            let message = match obstacle {
                Some(obstacle) => format!("the Pods are stopped until you run `{wake}`, because {obstacle}"),
                None => format!("the Pods are stopped until a URL of the cluster gets a visit, or you run `{wake}`"),
            };
            report(Reason::Idle, message)
        }
        (Phase::Asleep, _) => {
            let wake = command("wake", request);
            let message =
                format!("the Pods are stopped until you write to the cluster, connect to a Pod or run `{wake}`");
            report(Reason::Idle, message)
        }
        (Phase::Waking, obstacle) => {
            report(Reason::Waking, obstacle.unwrap_or_else(|| "the Pods are starting".to_owned()))
        }
    }
}

fn filling(index: &RequestIndex, request: &ClusterRequest, cluster: &Cluster) -> Option<Report> {
    let has_source = || copied_snapshot(cluster).is_some_and(|id| index.snapshot_data(id).is_some());
    Some(match Filling::of(cluster) {
        Err(damage) => Report::of_damage(&damage),
        Ok(state) => match state? {
            Filling::Progress(progress) => {
                Report::new(false, Reason::CopyingVolumes, format!("copying the snapshot's volumes: {progress}"))
            }
            // No further attempt can succeed.
            Filling::Failure(_) if !has_source() => {
                let message = format!(
                    "the snapshot was replaced or deleted before its volumes were copied, so their data is gone and \
                     no Pod starts; run `{}` and create the cluster again, or delete its Pending claims to start \
                     without the data",
                    command("delete", request)
                );
                Report::new(false, Reason::TransferFailed, message)
            }
            Filling::Failure(cause) => {
                let message = format!(
                    "the snapshot's volumes were not copied, so no Pod starts: {cause}. The platform tries again; to \
                     give up, run `{}`",
                    command("delete", request)
                );
                Report::new(false, Reason::TransferFailed, message)
            }
        },
    })
}

fn moving(index: &RequestIndex, request: &ClusterRequest, cluster: &Cluster) -> Option<Report> {
    let (state, handled) = match (Move::of(cluster), HandledMove::of(cluster)) {
        (Ok(state), Ok(handled)) => (state, handled),
        (Err(damage), _) | (_, Err(damage)) => return Some(Report::of_damage(&damage)),
    };
    if state.from.is_some() || state.transfer.is_some() {
        return Some(running_move(state));
    }
    let target = request.spec.move_to.clone()?;
    if !index.has_host(cluster) {
        return Some(Report::new(false, Reason::MoveRefused, NOT_VIRTUAL.to_owned()));
    }
    let host = &target.host;
    let Some(handled) = handled.filter(|handled| handled.target == target) else {
        let wait = state.progress.map(|cause| format!(": {cause}")).unwrap_or_default();
        return Some(Report::new(
            true,
            Reason::MoveRequested,
            format!("the move to host {host} has not started{wait}"),
        ));
    };
    let retry = format!("`{} --to {host}`", command("move", request));
    match handled.outcome {
        MoveOutcome::Moved => None,
        MoveOutcome::Refused(cause) => {
            let message = format!("the cluster cannot move to host {host}: {cause}. To try again, run {retry}");
            Some(Report::new(false, Reason::MoveRefused, message))
        }
        MoveOutcome::Failed(cause) => {
            let message = format!(
                "the move to host {host} failed, so the cluster stays on its host with its data: {cause}. To try \
                 again, run {retry}"
            );
            Some(Report::new(false, Reason::TransferFailed, message))
        }
    }
}

fn running_move(state: Move) -> Report {
    let is_requested = state.transfer.as_ref().is_some_and(|transfer| transfer.is_requested);
    let cause = if is_requested { Reason::MoveRequested } else { Reason::HostDrained };
    let (None, Some(transfer)) = (state.from, state.transfer) else {
        let message = "the cluster moves to another host; its Pods restart, and its Services get new addresses";
        return Report::new(true, cause, message.to_owned());
    };
    let reason = if transfer.attempt.is_some() { Reason::CopyingVolumes } else { cause };
    let progress = state.progress.map(|progress| format!(": {progress}")).unwrap_or_default();
    Report::new(true, reason, format!("the cluster moves to host {}{progress}", transfer.to))
}
