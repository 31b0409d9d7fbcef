//! The conditions with which a request reports an upgrade, a sleep, a move or the filling of its Cluster.

use allotment_api::names::{HANDLED_MOVE, MOVE};
use allotment_api::reasons::{LifecycleCondition as Type, LifecycleReason as Reason};
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_api::state::DamagedState;
use allotment_lifecycle::{MoveOutcome, MoveStatus, Phase, Record, StoppedPods};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;

use super::copies::copied_snapshot;
use super::filling::Filling;
use super::index::{RequestIndex, running_version};
use super::requested_moves::NOT_VIRTUAL;
use super::upgrades::{UpgradeError, current_version, is_confirmed, requested_version};
use super::versions::Version;
use crate::conditions::build;
use crate::providers::gardener::ShootReport;
use crate::providers::node_pool::NodesSummary;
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
            Some(upgrade(request, cluster, target))
        }
        Err(UpgradeError::Downgrade(current)) => {
            let message = format!("the cluster has version {current}; update spec.kubernetes.version");
            not_applied(Reason::NewerVersion, message)
        }
        Err(error) => not_applied(Reason::UpgradeRejected, format!("spec.kubernetes.version: {error}")),
    }
}

/// Reports an upgrade that the platform has accepted.
fn upgrade(request: &ClusterRequest, cluster: &Cluster, target: &str) -> Report {
    let running = running_version(cluster);
    if let Some(cause) = ShootReport::find_rejection(cluster) {
        let withdraw = format!("{} --version {running}", command("upgrade", request));
        let message = format!("the Shoot cannot get {target}, because {cause}. To keep {running}, run `{withdraw}`");
        return Report::new(false, Reason::UpgradeRejected, message);
    }

    let problem = ShootReport::of(cluster).and_then(|shoot| shoot.problem);
    let problem = problem.map(|problem| format!(", but {problem}")).unwrap_or_default();
    Report::new(false, Reason::Upgrading, format!("upgrading from {running} to {target}{problem}"))
}

fn sleep(index: &RequestIndex, request: &ClusterRequest, cluster: &Cluster) -> Option<Report> {
    let record = match Record::of(cluster) {
        Ok(record) => record,
        Err(damage) => return (!concerns_move(&damage)).then(|| Report::of_damage(&damage)),
    };
    let phase = record.phase();
    let obstacle = record.pod_obstacle().map(str::to_owned);
    let is_listening = record.listening_since().is_some();

    let report = |reason, message| Some(Report::new(phase == Phase::Asleep, reason, message));
    if let Some(holder) = record.holder() {
        let state = if phase == Phase::Asleep { "are stopped" } else { "are stopping" };
        let pods = if record.stopped_pods() == StoppedPods::All { "Pods" } else { "Pods with claims" };
        let message = format!("the {pods} {state} until {holder} has copied their volumes");
        let obstacle = obstacle.map(|obstacle| format!("; {obstacle}")).unwrap_or_default();
        return report(Reason::HeldForTransfer, format!("{message}{obstacle}"));
    }
    match (phase, obstacle) {
        (Phase::Awake, None) if is_listening => {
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
        (Phase::Asleep, _) if record.is_sleep_requested() => {
            let wake = command("wake", request);
            report(Reason::SleepRequested, format!("the Pods are stopped until you run `{wake}`"))
        }
        (Phase::Asleep, obstacle) if is_listening => {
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
    let record = match Record::of(cluster) {
        Ok(record) => record,
        Err(damage) => return concerns_move(&damage).then(|| Report::of_damage(&damage)),
    };
    if let Some(report) = record.move_status().and_then(running_move) {
        return Some(report);
    }

    let target = request.spec.move_to.clone()?;
    if !index.has_host(cluster) {
        return Some(Report::new(false, Reason::MoveRefused, NOT_VIRTUAL.to_owned()));
    }
    let host = &target.host;
    let Some(outcome) = record.move_outcome(&target) else {
        let wait = match record.move_status() {
            Some(MoveStatus::Waiting(cause)) => format!(": {cause}"),
            _ => String::new(),
        };
        return Some(Report::new(
            true,
            Reason::MoveRequested,
            format!("the move to host {host} has not started{wait}"),
        ));
    };
    let retry = format!("`{} --to {host}`", command("move", request));
    match outcome {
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

fn running_move(status: MoveStatus<'_>) -> Option<Report> {
    let cause = |is_requested| if is_requested { Reason::MoveRequested } else { Reason::HostDrained };
    match status {
        MoveStatus::Waiting(_) | MoveStatus::Blocked(_) => None,
        MoveStatus::Transferring { to, is_requested, has_stopped, progress } => {
            let reason = if has_stopped { Reason::CopyingVolumes } else { cause(is_requested) };
            let progress = progress.map(|progress| format!(": {progress}")).unwrap_or_default();
            Some(Report::new(true, reason, format!("the cluster moves to host {to}{progress}")))
        }
        MoveStatus::Leaving { is_requested, .. } => {
            let message = "the cluster moves to another host; its Pods restart, and its Services get new addresses";
            Some(Report::new(true, cause(is_requested), message.to_owned()))
        }
    }
}

/// Returns whether the condition `Moving` reports a damaged annotation, instead of `Sleeping`.
fn concerns_move(damage: &DamagedState) -> bool {
    [MOVE, HANDLED_MOVE].contains(&damage.annotation)
}
