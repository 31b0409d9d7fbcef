//! The task graph, readiness and history of the updater.

use std::collections::BTreeSet;

use allotment_api::releases::ClusterVersionStatus;
use allotment_core::releases::apply::{
    ClusterRecord, Inventory, Kinds, Phase, Plan, Progress, Readiness, ReadinessCheck, StatusInputs, UpdaterRule,
    decide_status,
};
use allotment_core::releases::graph::{Mode, task_graph};
use allotment_core::releases::{DEFAULT_PROFILE, Payload, ProfileOrigin, Selector};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

fn stages(files: &str, mode: Mode) -> String {
    format!("{:?}", task_graph(files.split(' ').map(|file| (file, file.ends_with("job"))), mode).stages)
}

#[test]
fn run_levels_are_barriers_only_in_updates_and_jobs_always() {
    let files = "0000_10_a_1 0000_10_a_2 0000_10_b-c_1 0000_20_a_1 0000_20_a_job 0000_20_a_3 0000_x_a_1 plain";
    assert_eq!(stages(files, Mode::Updating), "[[[0, 1], [2]], [[3]], [[4]], [[5]], [[6, 7]]]");
    assert_eq!(stages(files, Mode::Initializing), "[[[0, 1], [2], [3]], [[4]], [[5], [6, 7]]]");
}

#[test]
fn seed_orders_the_components_but_not_their_manifests() {
    let order = |seed| stages("0000_10_a_1 0000_10_a_2 0000_10_b_1 0000_20_c_1", Mode::Reconciling { seed });
    let orders: BTreeSet<String> = (0..100).map(order).collect();
    assert_eq!(orders.len(), 6);
    assert!(orders.iter().all(|order| order.contains("[0, 1]")));
}

#[track_caller]
fn check(kind: &ReadinessCheck, spec: Value, mut status: Value, expected: &str) {
    status["observedGeneration"] = json!(status["observedGeneration"].as_i64().unwrap_or(2));
    let metadata = ObjectMeta { generation: Some(2), ..ObjectMeta::default() };
    let actual = match kind.evaluate(&metadata, &json!({"spec": spec, "status": status})) {
        Readiness::Ready => "ready".to_owned(),
        Readiness::Waiting(reason) => reason,
        Readiness::Failed(_) => "failed".to_owned(),
    };
    assert_eq!(actual, expected);
}

#[test]
fn workloads_are_ready_when_rolled_out() {
    use ReadinessCheck::{DaemonSet, Deployment, StatefulSet};
    let pods =
        |all, updated, available| json!({"replicas": all, "updatedReplicas": updated, "availableReplicas": available});
    check(&Deployment, json!({"replicas": 0}), json!({"observedGeneration": 0}), "ready");
    check(&Deployment, json!({}), json!({"observedGeneration": 1}), "no controller has observed its spec");
    check(&Deployment, json!({}), pods(2, 1, 1), "1 of 2 Pods are updated");
    check(&Deployment, json!({}), pods(1, 1, 0), "0 of 1 Pods are available");
    check(&Deployment, json!({}), pods(1, 1, 1), "ready");
    let stuck = json!({"conditions": [{"type": "Progressing", "reason": "ProgressDeadlineExceeded"}]});
    check(&Deployment, json!({}), stuck, "failed");

    let old = json!({"desiredNumberScheduled": 2, "numberAvailable": 2});
    check(&DaemonSet, json!({}), json!({}), "ready");
    check(&DaemonSet, json!({}), old.clone(), "0 of 2 Pods are updated");
    check(&DaemonSet, json!({"updateStrategy": {"type": "OnDelete"}}), old, "ready");

    let canary = json!({"updatedReplicas": 1, "readyReplicas": 3});
    check(&StatefulSet, json!({"replicas": 3}), canary.clone(), "1 of 3 Pods are updated");
    check(&StatefulSet, json!({"replicas": 3, "updateStrategy": {"rollingUpdate": {"partition": 2}}}), canary, "ready");
}

#[test]
fn conditions_decide_for_other_kinds() {
    use ReadinessCheck::{Crd, Job, Operator, UpdatedOperator};
    let at = |version: &str| UpdatedOperator(vec![("operator".to_owned(), version.to_owned())]);
    for (kind, conditions, expected) in [
        (Crd, "NamesAccepted", "not Established"),
        (Crd, "Established", "ready"),
        (Job, "Suspended", "not Complete"),
        (Job, "Failed", "failed"),
        (Job, "Complete", "ready"),
        (Operator, "Available Degraded", "ready"),
        (at("1"), "Available Degraded", "Degraded"),
        (at("2"), "Available", "operator is not at version 2"),
        (at("1"), "Available", "ready"),
    ] {
        let conditions: Vec<_> = conditions.split(' ').map(|it| json!({"type": it, "status": "True"})).collect();
        let status = json!({"conditions": conditions, "versions": [{"name": "operator", "version": "1"}]});
        check(&kind, json!({}), status, expected);
    }
}

/// Returns a payload with the updater's Namespace, which has the given annotation.
fn namespace_payload(annotation: &str) -> Payload {
    let annotations = json!({format!("include.release.openshift.io/{DEFAULT_PROFILE}"): "true", annotation: "true"});
    let metadata = json!({"name": "openshift-cluster-version", "annotations": annotations});
    let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
    Payload::load("", "", [("namespace.json", object.to_string())]).expect("a valid payload")
}

#[test]
fn payload_cannot_delete_the_record() {
    let release = namespace_payload("release.openshift.io/delete").select(&Selector::default()).expect("a release");
    let error = Plan::new(&release, Mode::Updating, Kinds::default(), None).expect_err("a rejection");
    assert!(error.is_rejection() && error.message.contains("keeps its record"), "{error}");
}

#[test]
fn release_of_a_fleet_is_not_taken_over() {
    let mut inventory = Inventory::default();
    inventory.release.is_fleet = true;
    let record = ClusterRecord { cluster_version: None, inventory: Some(inventory) };
    assert!(record.check_takeover(&Default::default(), false).is_err_and(|error| error.message.contains("fleet")));
}

#[test]
fn pruning_needs_every_earlier_feature_gate() {
    let with_gates = |gates: &str| {
        let mut inventory = Inventory::default();
        inventory.release.feature_flags.insert("--feature-gates".to_owned(), gates.to_owned());
        inventory
    };
    let record = ClusterRecord { cluster_version: None, inventory: Some(with_gates("A,B")) };
    for (gates, prune, allowed) in
        [("B", true, false), ("AA,B", true, false), ("B", false, true), ("A,B,C", true, true)]
    {
        assert_eq!(record.check_takeover(&with_gates(gates).release, prune).is_ok(), allowed, "{gates}");
    }
}

#[test]
fn history_is_limited_and_keeps_the_installation() {
    let (payload, selector) = (namespace_payload("other"), Selector::default());
    let accepted = ClusterRecord::default().accept(&payload, &selector, ProfileOrigin::Default, UpdaterRule::External);
    let accepted = &accepted.expect("an accepted release");
    let (mut status, mut inventory) = (ClusterVersionStatus::default(), Inventory::default());
    for version in 0..150 {
        inventory.release.version = version.to_string();
        let inputs = StatusInputs { accepted, inventory: &inventory, rejection: None, generation: 1 };
        status = decide_status(&status, inputs, Phase::Running, &Progress::default(), Timestamp::UNIX_EPOCH);
    }
    assert_eq!(status.history.len(), 100);
    assert_eq!([0, 98, 99].map(|index| status.history[index].version.as_str()), ["149", "51", "0"]);
    assert_eq!([0, 1].map(|index| status.history[index].completion_time.is_some()), [false, true]);
}

#[test]
fn edited_plain_directory_gets_a_history_entry() {
    let (payload, selector) = (namespace_payload("other"), Selector::default());
    let accepted = ClusterRecord::default().accept(&payload, &selector, ProfileOrigin::Default, UpdaterRule::External);
    let accepted = &accepted.expect("an accepted release");
    let (mut status, mut inventory) = (ClusterVersionStatus::default(), Inventory::default());
    for (hash, complete) in [("a", false), ("a", true), ("b", false), ("b", false)] {
        (inventory.release.hash, inventory.release.complete) = (hash.to_owned(), complete);
        let inputs = StatusInputs { accepted, inventory: &inventory, rejection: None, generation: 1 };
        status = decide_status(&status, inputs, Phase::Running, &Progress::default(), Timestamp::UNIX_EPOCH);
    }
    assert_eq!(
        json!(status.history.iter().map(|entry| &entry.state).collect::<Vec<_>>()),
        json!(["Partial", "Completed"])
    );
}
