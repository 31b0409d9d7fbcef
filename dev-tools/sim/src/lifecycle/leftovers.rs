//! Checks that transfers leave nothing behind, once the platform and the hosts have converged.

use allotment_api::names::MOVE;
use allotment_api::reasons::SnapshotReason;
use allotment_api::requests::ClusterSnapshot;
use allotment_core::snapshots::volumes::pending_id;
use allotment_fields::Fields as _;
use allotment_lifecycle::Record;
use allotment_machinery::json;
use allotment_volumes::is_unfilled;
use allotment_workloads::{Kind, Object};
use kube::ResourceExt as _;

use super::HOSTS;
use super::script::{DEV, NEIGHBOR};
use super::steps::Actors;
use crate::model::Model;
use crate::virtual_clusters::model::{CLAIM, DELETE_AFTER, describe, is_transfer_pod};

/// The marks on a namespace with a snapshot's data, and on a claim that a move has not handed over.
const DATA_RECORD: &str = "virtual.allotment.dev/snapshot-data";
const INCOMING: &str = "virtual.allotment.dev/incoming";
/// The mark on a snapshot whose file has started to arrive.
const UPLOAD: &str = "allotment.dev/snapshot-upload";

/// Describes the unfinished snapshots, the held clusters, and the objects of transfers on the hosts.
pub(super) async fn find_leftovers(actors: &Actors<'_>) -> Vec<String> {
    let mut snapshots = Vec::new();
    for name in [DEV, NEIGHBOR] {
        snapshots.extend(actors.snapshot(name).await);
    }
    let report = actors.platform.checker.report();
    let model = &report.model;
    [find_unfinished_snapshots(&snapshots), find_held_clusters(model), find_host_objects(model, &snapshots)].concat()
}

fn find_unfinished_snapshots(snapshots: &[ClusterSnapshot]) -> Vec<String> {
    let mut violations = Vec::new();
    for snapshot in snapshots {
        let (reason, message) = snapshot.state();
        let awaits_file = snapshot.spec.from_file && !snapshot.annotations().contains_key(UPLOAD);
        let is_pending = pending_id(snapshot).is_some() && !awaits_file;
        if is_pending || reason == SnapshotReason::Deleting.as_str() {
            violations.push(format!("ClusterSnapshot {} stays unfinished: {reason}: {message}", snapshot.data_id()));
        }
    }
    violations
}

fn find_held_clusters(model: &Model) -> Vec<String> {
    let mut violations = Vec::new();
    for (key, cluster) in &model.clusters {
        if let Some(holder) = Record::of(cluster).expect("the record is intact").holder() {
            violations.push(format!("Cluster {key} stays held by {holder}"));
        }
        // No host is drained any more, so a move has nothing to wait for.
        if let Some(record) = cluster.annotations().get(MOVE) {
            violations.push(format!("Cluster {key} does not finish its move: {record}"));
        }
    }
    violations
}

fn find_host_objects(model: &Model, snapshots: &[ClusterSnapshot]) -> Vec<String> {
    let objects = &model.virtual_clusters;
    let mut violations = Vec::new();
    for host in HOSTS {
        let mut report = |kind: Kind, object: &Object, problem: &str| {
            violations.push(format!("{} on host {} {problem}", describe(kind, object), host.config));
        };
        for pod in objects.all(host.tenant, Kind::Pod).filter(|pod| is_transfer_pod(pod)) {
            report(Kind::Pod, pod, "outlives its transfer");
        }
        // A host keeps the namespace of a missing cluster or snapshot for a week, with all that it has.
        let is_expiring = |namespace: &Object| namespace.annotation(DELETE_AFTER).is_some();
        for claim in objects.all(host.tenant, CLAIM) {
            let namespace = objects.get(host.tenant, Kind::Namespace, "", claim.namespace());
            if claim.annotation(INCOMING).is_some() || (is_unfilled(claim) && !namespace.is_some_and(is_expiring)) {
                report(CLAIM, claim, "stays unfinished");
            }
        }
        for namespace in objects.all(host.tenant, Kind::Namespace).filter(|namespace| !is_expiring(namespace)) {
            let Some(record) = namespace.annotation(DATA_RECORD) else { continue };
            let record = json::parse(record.as_bytes()).expect("the record is JSON");
            if snapshots.iter().all(|snapshot| snapshot.data_id() != record.text("id")) {
                report(Kind::Namespace, namespace, "outlives its version of a snapshot");
            }
        }
    }
    violations
}
