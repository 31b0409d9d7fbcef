//! The conditions with which a request reports an upgrade, a sleep or a move of its Cluster.

use allotment_api::reasons::{LifecycleCondition as Type, LifecycleReason as Reason};
use allotment_api::requests::{Cluster, ClusterRequest};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;

use super::moves::Move;
use super::snapshot::{Snapshot, running_version};
use super::upgrades::{UpgradeError, current_version, is_confirmed, requested_version};
use super::versions::Version;
use crate::conditions::build;
use crate::providers::node_pool::NodesSummary;
use crate::sleep::{Phase, Record};
use crate::write::ObjectKey;

type Report = (Type, bool, Reason, String);

pub(super) fn conditions(
    snapshot: &Snapshot,
    request: &ClusterRequest,
    cluster: &Cluster,
    now: Timestamp,
) -> Vec<Condition> {
    let old = request.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let reports = [version(snapshot, request, cluster), sleep(snapshot, request, cluster), moving(cluster)];
    let to_condition = |(type_, status, reason, message): Report| {
        build(type_.as_str(), Some(status), reason.as_str(), &message, old, request.metadata.generation, now)
    };
    reports.into_iter().flatten().map(to_condition).collect()
}

fn command(verb: &str, request: &ClusterRequest) -> String {
    let ObjectKey { namespace, name } = ObjectKey::of(&request.metadata);
    format!("allot {verb} cluster {name} -n {namespace}")
}

fn version(snapshot: &Snapshot, request: &ClusterRequest, cluster: &Cluster) -> Option<Report> {
    let (requested, running) = (requested_version(request)?, running_version(cluster));
    let current = Version::parse(running)?;
    if Version::parse(requested)?.matches(&current) {
        let nodes = NodesSummary::of(cluster)?.version?;
        let message = format!("upgrading the nodes from {nodes} to {running}");
        return (Version::parse(&nodes)? < current).then_some((
            Type::VersionApplied,
            false,
            Reason::Upgrading,
            message,
        ));
    }
    let (reason, message) = match snapshot.check_tenant_upgrade(cluster, requested) {
        Ok(Some(_)) if !is_confirmed(request) => {
            let command = command("upgrade", request);
            (Reason::UpgradeNotConfirmed, format!("the cluster runs {running}; run `{command} --version {requested}`"))
        }
        Ok(target) => {
            let target = target.as_deref().unwrap_or_else(|| current_version(cluster));
            (Reason::Upgrading, format!("upgrading from {running} to {target}"))
        }
        Err(UpgradeError::Downgrade(current)) => {
            (Reason::NewerVersion, format!("the cluster has version {current}; update spec.kubernetes.version"))
        }
        Err(error) => (Reason::UpgradeRejected, format!("spec.kubernetes.version: {error}")),
    };
    Some((Type::VersionApplied, false, reason, message))
}

fn sleep(snapshot: &Snapshot, request: &ClusterRequest, cluster: &Cluster) -> Option<Report> {
    let Record { phase, is_requested, obstacle, .. } = Record::of(cluster);
    let (reason, message) = match (phase, obstacle) {
        (Phase::Awake, None) => {
            snapshot.extensions.request.of(request).sleep.as_ref()?;
            snapshot.profile_of(cluster).filter(|profile| !profile.is_virtual)?;
            (Reason::SleepNotSupported, "only a virtual cluster can sleep; remove spec.sleep".to_owned())
        }
        (Phase::Awake, Some(obstacle)) => (Reason::KeptAwake, format!("the cluster is idle, but {obstacle}")),
        (Phase::Stopping, obstacle) => {
            (Reason::StoppingPods, obstacle.unwrap_or_else(|| "waiting for the host to stop the Pods".to_owned()))
        }
        (Phase::Asleep, _) if is_requested => {
            (Reason::SleepRequested, format!("the Pods are stopped until you run `{}`", command("wake", request)))
        }
        (Phase::Asleep, _) => {
            let wake = command("wake", request);
            (
                Reason::Idle,
                format!("the Pods are stopped until you write to the cluster, connect to a Pod or run `{wake}`"),
            )
        }
        (Phase::Waking, obstacle) => (Reason::Waking, obstacle.unwrap_or_else(|| "the Pods are starting".to_owned())),
    };
    Some((Type::Sleeping, phase == Phase::Asleep, reason, message))
}

fn moving(cluster: &Cluster) -> Option<Report> {
    Move::of(cluster).from?;
    let message = "the cluster moves to another host; its Pods restart, and its Services get new addresses";
    Some((Type::Moving, true, Reason::HostDrained, message.to_owned()))
}
