//! Deployments.

use super::*;

const KIND: Kind = Kind::Deployment;
const REVISION: &str = "deployment.kubernetes.io/revision";

/// Returns each ReplicaSet as `REVISION:IMAGE=REPLICAS`, sorted.
async fn revisions(cluster: &Cluster) -> Vec<String> {
    let describe = |set: &Object| {
        let revision = set.annotation(REVISION).unwrap_or_default();
        format!("{revision}:{}={}", image(set.field("spec.template")), set.field("spec.replicas"))
    };
    let mut sets: Vec<String> = cluster.list(Kind::ReplicaSet).await.iter().map(describe).collect();
    sets.sort();
    sets
}

async fn progress(cluster: &Cluster) -> String {
    reason(&cluster.get(KIND, "web").await, "Progressing").to_owned()
}

fn rolling(replicas: i64, surge: i64, unavailable: i64) -> Value {
    json!({"replicas": replicas, "strategy": {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}})
}

#[tokio::test(start_paused = true)]
async fn rolling_update_stays_within_its_limits() {
    for (surge, unavailable) in [(1, 0), (0, 1), (2, 2)] {
        let cluster = Cluster::with(KIND, rolling(6, surge, unavailable)).await;
        cluster.patch(KIND, "web", json!({"spec": {"template": {"spec": (pod_spec("v2"))}}})).await;
        loop {
            sleep(Duration::from_millis(100)).await;
            let pods = cluster.list(Kind::Pod).await;
            let ready = pods.iter().filter(|pod| pod.is("Ready")).count() as i64;
            assert!(pods.len() as i64 <= 6 + surge && ready >= 6 - unavailable, "{} Pods, {ready} ready", pods.len());
            if !cluster.step().await {
                break;
            }
        }
        assert_eq!(revisions(&cluster).await, ["1:v1=0", "2:v2=6"]);
        let deployment = cluster.get(KIND, "web").await;
        assert_eq!(
            (deployment.annotation(REVISION), deployment.int("status.observedGeneration")),
            (Some("2"), Some(2))
        );
        assert_eq!(progress(&cluster).await, "NewReplicaSetAvailable");
        assert!(deployment.is("Available"));
    }
}

#[tokio::test(start_paused = true)]
async fn recreate_waits_for_terminating_pods() {
    let cluster = Cluster::with(KIND, json!({"replicas": 2, "strategy": {"type": "Recreate"}})).await;
    let held = cluster.names(Kind::Pod).await.remove(0);
    cluster.patch(Kind::Pod, &held, json!({"metadata": {"finalizers": ["example.com/hold"]}})).await;
    cluster.set_image(KIND, "v2").await;
    assert_eq!(cluster.images().await, "v1");
    assert_eq!(cluster.get(KIND, "web").await.int("status.terminatingReplicas"), Some(1));
    cluster.patch(Kind::Pod, &held, json!({"metadata": {"finalizers": null}})).await;
    cluster.settle().await;
    assert_eq!(cluster.images().await, "v2 v2");
}

#[tokio::test(start_paused = true)]
async fn recreate_waits_in_a_version_that_does_not_count_terminating_pods() {
    let cluster = Cluster(Fixture::with_pod_host_as(Memory::default(), "1.30.14").await);
    cluster.create(KIND, workload(json!({"strategy": {"type": "Recreate"}}))).await;
    cluster.settle().await;
    let held = cluster.names(Kind::Pod).await.remove(0);
    cluster.patch(Kind::Pod, &held, json!({"metadata": {"finalizers": ["example.com/hold"]}})).await;
    cluster.set_image(KIND, "v2").await;
    let revision = cluster.0.revision().await;
    wait(10).await;
    assert_eq!((cluster.images().await.as_str(), cluster.0.revision().await), ("v1", revision));
    assert!(!cluster.get(KIND, "web").await.has("status.terminatingReplicas"));
    cluster.patch(Kind::Pod, &held, json!({"metadata": {"finalizers": null}})).await;
    wait(3).await;
    cluster.settle().await;
    assert_eq!((cluster.images().await.as_str(), progress(&cluster).await.as_str()), ("v2", "NewReplicaSetAvailable"));
}

/// The numbers are the example in the Kubernetes documentation.
#[tokio::test(start_paused = true)]
async fn stuck_rollout_scales_proportionally_and_times_out() {
    let cluster = Cluster::with(KIND, rolling(10, 3, 2)).await;
    cluster.set_image(KIND, BROKEN).await;
    assert_eq!(revisions(&cluster).await, ["1:v1=8", "2:broken=5"]);
    cluster.edit(KIND, json!({"replicas": 15})).await;
    assert_eq!(revisions(&cluster).await, ["1:v1=11", "2:broken=7"]);
    wait(590).await;
    assert_eq!(progress(&cluster).await, "ReplicaSetUpdated");
    wait(20).await;
    assert_eq!(progress(&cluster).await, "ProgressDeadlineExceeded");

    cluster.set_image(KIND, "v1").await;
    assert_eq!(revisions(&cluster).await, ["2:broken=0", "3:v1=15"]);
    assert_eq!(progress(&cluster).await, "NewReplicaSetAvailable");
}

#[tokio::test(start_paused = true)]
async fn paused_deployment_only_scales() {
    let cluster = Cluster::with(KIND, json!({"replicas": 1})).await;
    cluster.edit(KIND, json!({"paused": true, "replicas": 2})).await;
    cluster.set_image(KIND, "v2").await;
    wait(1000).await;
    assert_eq!((cluster.images().await.as_str(), progress(&cluster).await.as_str()), ("v1 v1", "DeploymentPaused"));
    cluster.edit(KIND, json!({"paused": false})).await;
    assert_eq!(cluster.images().await, "v2 v2");
}

#[tokio::test(start_paused = true)]
async fn keeps_a_limited_history_for_rollbacks() {
    let cluster = Cluster::with(KIND, json!({"revisionHistoryLimit": 1})).await;
    cluster.set_image(KIND, "v2").await;
    cluster.set_image(KIND, "v3").await;
    assert_eq!(revisions(&cluster).await, ["2:v2=0", "3:v3=1"]);
    cluster.patch(KIND, "web", json!({"metadata": {"annotations": {"deprecated.deployment.rollback.to": "0"}}})).await;
    cluster.settle().await;
    assert_eq!(revisions(&cluster).await, ["3:v3=0", "4:v2=1"]);
    let sets = cluster.list(Kind::ReplicaSet).await;
    assert!(sets.iter().any(|set| set.annotation("deployment.kubernetes.io/revision-history") == Some("2")));
    assert_eq!(cluster.events("DeploymentRollback").await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn taken_name_counts_as_a_hash_collision() {
    let cluster = Cluster::with(KIND, json!({})).await;
    let first = cluster.names(Kind::ReplicaSet).await.remove(0);
    cluster.patch(Kind::ReplicaSet, &first, json!({"metadata": {"labels": {"app": "other"}}})).await;
    cluster.settle().await;
    assert_eq!(cluster.get(Kind::ReplicaSet, &first).await.controller(), None);
    assert_eq!(cluster.get(KIND, "web").await.int("status.collisionCount"), Some(1));
    assert_eq!(revisions(&cluster).await, ["1:v1=1", "1:v1=1"]);
}

#[tokio::test(start_paused = true)]
async fn reports_a_rejected_replica_set() {
    let cluster = Cluster::new().await;
    let quota = json!({"metadata": {"name": "q"}, "spec": {"hard": {"count/replicasets.apps": "0"}}});
    cluster.create(Kind::ResourceQuota, quota).await;
    cluster.create(KIND, workload(json!({}))).await;
    wait(1).await;
    assert_eq!(progress(&cluster).await, "ReplicaSetCreateError");
    assert!(cluster.events("ReplicaSetCreateError").await[0].text("message").contains("exceeded quota: q"));
}
