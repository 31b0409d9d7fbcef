//! Disruption budgets, claim protection and ephemeral volumes.

use super::*;

const CLAIM: Kind = Kind::PersistentVolumeClaim;

#[tokio::test(start_paused = true)]
async fn a_budget_blocks_evictions_until_the_replacement_is_ready() {
    let cluster = Cluster::with(Kind::Deployment, json!({"replicas": 3})).await;
    let spec = json!({"maxUnavailable": 1, "selector": {"matchLabels": {"app": "web"}}});
    cluster.create(Kind::PodDisruptionBudget, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    cluster.settle().await;
    let evict = async |pod: &str| {
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        cluster.0.send("POST", &(path(Kind::Pod, pod) + "/eviction"), &eviction).await.code
    };
    let pods = cluster.names(Kind::Pod).await;
    assert_eq!(evict(&pods[0]).await, 201);
    wait(1).await;
    assert_eq!(evict(&pods[1]).await, 429);
    cluster.settle().await;
    assert_eq!(evict(&pods[1]).await, 201);
}

#[tokio::test(start_paused = true)]
async fn claims_last_as_long_as_their_pod() {
    for policy in ["Background", "Foreground"] {
        let cluster = Cluster::new().await;
        let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
        cluster.create(CLAIM, json!({"metadata": {"name": "data"}, "spec": (claim.clone())})).await;
        let mut spec = pod_spec("v1");
        spec.set("nodeName", "node");
        let persistent = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data"}});
        spec.set(
            "volumes",
            json!([persistent, {"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}]),
        );
        cluster.create(Kind::Pod, json!({"metadata": {"name": "web"}, "spec": spec})).await;
        cluster.settle().await;
        cluster.0.delete(&path(CLAIM, "data")).await;
        cluster.settle().await;
        assert_eq!(cluster.names(CLAIM).await, ["data", "web-tmp"]);
        cluster.0.delete(&format!("{}?propagationPolicy={policy}", path(Kind::Pod, "web"))).await;
        cluster.settle().await;
        assert_eq!((cluster.list(CLAIM).await, cluster.list(Kind::Pod).await), (vec![], vec![]), "{policy}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_ephemeral_claim_of_an_unscheduled_pod_is_recreated() {
    let cluster = Cluster::new().await;
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let mut spec = pod_spec("v1");
    spec.set("volumes", json!([{"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}]));
    cluster.create(Kind::Pod, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    cluster.settle().await;
    let first = cluster.get(CLAIM, "web-tmp").await;
    cluster.0.delete(&path(CLAIM, "web-tmp")).await;
    cluster.settle().await;
    assert!(matches!(&cluster.list(CLAIM).await[..], [claim] if claim.uid() != first.uid()));
}

#[tokio::test(start_paused = true)]
async fn disruption_condition_is_reset_after_two_minutes() {
    let cluster = Cluster::new().await;
    cluster.create(Kind::Pod, json!({"metadata": {"name": "web"}, "spec": (pod_spec("v1"))})).await;
    let now = time::format(cluster.0.server.clock().now());
    let target = json!({"type": "DisruptionTarget", "status": "True", "lastTransitionTime": now});
    cluster.patch(Kind::Pod, "web/status", json!({"status": {"conditions": [target]}})).await;
    for (seconds, is_target) in [(118, true), (4, false)] {
        wait(seconds).await;
        assert_eq!(cluster.get(Kind::Pod, "web").await.is("DisruptionTarget"), is_target);
    }
}
