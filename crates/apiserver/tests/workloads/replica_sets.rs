//! ReplicaSets and ReplicationControllers.

use super::*;

#[tokio::test(start_paused = true)]
async fn replaces_failed_and_deleted_pods() {
    let by_labels = json!({"replicas": 2, "selector": {"matchLabels": null, "app": "web"}});
    for (kind, spec) in [(Kind::ReplicaSet, json!({"replicas": 2})), (Kind::ReplicationController, by_labels)] {
        let cluster = Cluster::with(kind, spec).await;
        let first = cluster.names(Kind::Pod).await;
        cluster.patch(Kind::Pod, &format!("{}/status", first[0]), json!({"status": {"phase": "Failed"}})).await;
        cluster.0.delete(&path(Kind::Pod, &first[1])).await;
        cluster.settle().await;
        assert_eq!(cluster.names(Kind::Pod).await.len(), 3, "the failed Pod remains");
        let mut expected = json!({
            "replicas": 2, "fullyLabeledReplicas": 2, "readyReplicas": 2, "availableReplicas": 2, "observedGeneration": 1
        });
        expected.set("terminatingReplicas", if kind == Kind::ReplicaSet { json!(0) } else { Value::Null });
        assert_eq!(*cluster.get(kind, "web").await.field("status"), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn adopts_matching_pods_and_releases_others() {
    let cluster = Cluster::with(Kind::ReplicaSet, json!({"replicas": 1})).await;
    let first = cluster.names(Kind::Pod).await.remove(0);
    cluster.patch(Kind::Pod, &first, json!({"metadata": {"labels": {"app": "debug"}}})).await;
    cluster.settle().await;
    assert_eq!(cluster.get(Kind::Pod, &first).await.controller(), None);
    assert_eq!(cluster.images().await, "v1 v1");

    let metadata = json!({"name": "stray", "labels": {"app": "web"}});
    cluster.create(Kind::Pod, json!({"metadata": metadata, "spec": (pod_spec("stray"))})).await;
    cluster.settle().await;
    assert_eq!(cluster.images().await, "v1 v1", "the adopted Pod was pending, so it was deleted first");

    let annotations = json!({"controller.kubernetes.io/pod-deletion-cost": "5"});
    cluster.patch(Kind::Pod, &first, json!({"metadata": {"labels": {"app": "web"}, "annotations": annotations}})).await;
    cluster.settle().await;
    assert_eq!(cluster.names(Kind::Pod).await, [first.as_str()], "the Pod with the lower cost was deleted");
    assert!(cluster.get(Kind::Pod, &first).await.controller().is_some());
}

#[tokio::test(start_paused = true)]
async fn orphaned_pods_are_not_adopted_by_their_deleted_owner() {
    let cluster = Cluster::with(Kind::ReplicaSet, json!({"replicas": 3})).await;
    cluster.0.delete(&(path(Kind::ReplicaSet, "web") + "?propagationPolicy=Orphan")).await;
    cluster.settle().await;
    assert_eq!((cluster.names(Kind::ReplicaSet).await.len(), cluster.images().await.as_str()), (0, "v1 v1 v1"));
}

#[tokio::test(start_paused = true)]
async fn pods_become_available_after_min_ready_seconds() {
    let cluster = Cluster::with(Kind::ReplicaSet, json!({"minReadySeconds": 30})).await;
    wait(28).await;
    assert_eq!(cluster.get(Kind::ReplicaSet, "web").await.int("status.availableReplicas"), None);
    wait(3).await;
    assert_eq!(cluster.get(Kind::ReplicaSet, "web").await.int("status.availableReplicas"), Some(1));
}
