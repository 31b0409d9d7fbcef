//! The versions, conflicts, labels and status of pools.

use allotment_machinery::version::Version;
use k8s_openapi::jiff::Timestamp;
use serde_json::json;

use super::{merge, network, pool, ready_node};
use crate::nodes::cluster_api::decide_replicas;
use crate::nodes::rollout::ObservedPool;
use crate::nodes::{Node, PoolReport, check_pools, target_version};

#[test]
fn nodes_stay_within_the_version_skew() {
    let check =
        |version| target_version(&pool("a", "manual", json!({"version": version})), &Version::new(1, 35, 4)).is_ok();
    assert_eq!(["1.36.0", "1.35.4", "1.32.0", "1.31.9", "2.0.0"].map(check), [false, true, true, false, false]);
}

#[test]
fn a_pool_that_conflicts_with_an_older_one_names_the_field() {
    let pools = [
        pool("a", "manual", json!({"addOns": {"disabled": ["coredns"]}})),
        pool("b", "local", json!({})),
        pool("c", "manual", json!({"network": {"podCIDR": "10.5.0.0/16"}})),
        pool("d", "manual", json!({"addOns": {}})),
        pool("e", "clusterAPI", json!({})),
    ];
    let messages =
        check_pools(&pools, &network()).into_iter().map(|it| it.err().map(|it| it.message).unwrap_or_default());
    let fields: Vec<String> = messages.map(|message| message.split(':').take(1).collect()).collect();
    assert_eq!(fields, ["", "spec.source", "spec.network.podCIDR", "spec.addOns", ""]);
}

#[test]
fn a_pool_changes_only_its_own_labels_and_taints() {
    let (own, foreign) = (json!({"key": "gpu", "effect": "NoExecute"}), json!({"key": "user", "effect": "NoSchedule"}));
    let mut node = json!({"metadata": {"labels": {"user": "kept"}}, "spec": {"taints": [foreign]}});
    for (spec, label, taints) in [
        (json!({"labels": {"size": "big"}, "taints": [own]}), json!("big"), json!([foreign, own])),
        (json!({}), json!(null), json!([foreign])),
    ] {
        let pool = pool("a", "manual", spec);
        let patch = Node::parse(&node).membership_patch(&pool).unwrap();
        merge(&mut node, &patch);
        assert_eq!((&node["metadata"]["labels"]["size"], &node["spec"]["taints"]), (&label, &taints));
        assert_eq!(node["metadata"]["labels"]["user"], "kept");
        assert_eq!(Node::parse(&node).membership_patch(&pool), None);
    }
}

#[test]
fn the_status_counts_nodes_and_gives_the_reasons() {
    let node = Node::parse(&ready_node("one", "a", "192.0.2.11"));
    for (replicas, minor, expected) in [
        (1, 36, ["AsExpected", "AsExpected"]),
        (2, 36, ["WaitingForNodes", "WaitingForNodes"]),
        (1, 37, ["AsExpected", "Outdated"]),
        (1, 35, ["AsExpected", "VersionSkew"]),
    ] {
        let (mut pool, version) = (pool("a", "manual", json!({"replicas": replicas})), Version::new(1, minor, 3));
        let observed =
            ObservedPool { pool: &pool, version: Some(&version), machines: vec![], nodes: vec![&node], is_last: false };
        let report = PoolReport::new(&observed, &version, None);
        let status = report.status(&pool, &Ok(()).into(), Timestamp::UNIX_EPOCH);
        assert_eq!((status.replicas, status.ready_replicas, status.version.as_deref()), (1, 1, Some("1.36.3")));
        assert_eq!([&status.conditions[0].reason, &status.conditions[1].reason], expected);
        pool.status = Some(status.clone());
        assert_eq!(report.status(&pool, &Ok(()).into(), Timestamp::from_second(60).unwrap()), status);
    }
}

#[test]
fn a_machine_deployment_shrinks_by_one_machine_at_a_time() {
    let steps = [(Some(3), 3), (Some(2), 3), (Some(2), 2), (Some(0), 0), (None, 0)];
    assert_eq!(steps.map(|(current, machines)| decide_replicas(1, current, machines)), [2, 2, 1, 1, 1]);
}
