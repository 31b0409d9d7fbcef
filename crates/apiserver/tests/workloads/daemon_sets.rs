//! DaemonSets.

use super::*;

const KIND: Kind = Kind::DaemonSet;

/// Starts a cluster with the Nodes `a`, `b` and `c`, and a settled DaemonSet.
async fn start(spec: Value) -> Cluster {
    let cluster = Cluster::with(KIND, spec).await;
    for name in ["a", "b", "c"] {
        cluster.create(Kind::Node, json!({"metadata": {"name": name}})).await;
        taint(&cluster, name, "node.kubernetes.io/unschedulable", "NoSchedule").await;
    }
    cluster
}

async fn taint(cluster: &Cluster, node: &str, key: &str, effect: &str) {
    cluster.patch(Kind::Node, node, json!({"spec": {"taints": [{"key": key, "effect": effect}]}})).await;
    cluster.settle().await;
}

async fn nodes(cluster: &Cluster) -> Vec<String> {
    let node = |pod: &Object| {
        let required = pod.field("spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution");
        required.list("nodeSelectorTerms")[0].list("matchFields")[0].list("values")[0].text("").to_owned()
    };
    let mut nodes: Vec<String> = cluster.list(Kind::Pod).await.iter().map(node).collect();
    nodes.sort();
    nodes
}

#[tokio::test(start_paused = true)]
async fn pods_follow_nodes_and_their_taints() {
    let cluster = start(json!({})).await;
    assert_eq!(nodes(&cluster).await, ["a", "b", "c"]);
    taint(&cluster, "a", "reserved", "NoSchedule").await;
    taint(&cluster, "b", "reserved", "NoExecute").await;
    assert_eq!(nodes(&cluster).await, ["a", "c"]);
    let set = cluster.get(KIND, "web").await;
    assert_eq!((set.int("status.desiredNumberScheduled"), set.int("status.numberMisscheduled")), (Some(1), Some(1)));
    cluster.0.delete(&path(Kind::Node, "c")).await;
    cluster.settle().await;
    assert_eq!(nodes(&cluster).await, ["a"]);
}

#[tokio::test(start_paused = true)]
async fn broken_update_stops_at_its_limit() {
    for (surge, unavailable, expected) in [(0, 2, "broken broken v1"), (1, 0, "broken v1 v1 v1")] {
        let cluster =
            start(json!({"updateStrategy": {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}}))
                .await;
        cluster.set_image(KIND, BROKEN).await;
        assert_eq!(cluster.images().await, expected);
        cluster.set_image(KIND, "v2").await;
        assert_eq!(cluster.images().await, "v2 v2 v2");
    }
}

#[tokio::test(start_paused = true)]
async fn pod_that_fails_at_once_is_replaced_after_a_delay() {
    let cluster = start(json!({})).await;
    let failed = cluster.names(Kind::Pod).await.remove(0);
    cluster.patch(Kind::Pod, &format!("{failed}/status"), json!({"status": {"phase": "Failed"}})).await;
    cluster.settle().await;
    assert!(cluster.names(Kind::Pod).await.contains(&failed));
    wait(11).await;
    assert!(!cluster.names(Kind::Pod).await.contains(&failed));
    assert_eq!((nodes(&cluster).await.len(), cluster.events("FailedDaemonPod").await.len()), (3, 1));
}
