//! StatefulSets.

use super::*;

const KIND: Kind = Kind::StatefulSet;
const CLAIMS: Kind = Kind::PersistentVolumeClaim;

fn with_claims(replicas: i64, when_scaled: &str, when_deleted: &str) -> Value {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    json!({
        "replicas": replicas, "serviceName": "peers",
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": spec}],
        "persistentVolumeClaimRetentionPolicy": {"whenScaled": when_scaled, "whenDeleted": when_deleted}
    })
}

async fn members(cluster: &Cluster) -> Vec<String> {
    cluster.list(Kind::Pod).await.iter().map(|pod| format!("{}={}", pod.name(), image(pod))).collect()
}

#[tokio::test(start_paused = true)]
async fn ordered_pods_wait_for_each_other_and_parallel_ones_do_not() {
    for (policy, expected) in [("OrderedReady", &["web-5"][..]), ("Parallel", &["web-5", "web-6", "web-7"])] {
        let template = json!({"spec": (pod_spec(BROKEN))});
        let spec =
            json!({"replicas": 3, "ordinals": {"start": 5}, "podManagementPolicy": policy, "template": template});
        assert_eq!(Cluster::with(KIND, spec).await.names(Kind::Pod).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn replaced_pod_keeps_its_name_and_claim() {
    let cluster = Cluster::with(KIND, with_claims(2, "Delete", "Delete")).await;
    let (pod, claim) = (cluster.get(Kind::Pod, "web-1").await, cluster.get(CLAIMS, "data-web-1").await);
    cluster.patch(Kind::Pod, "web-1/status", json!({"status": {"phase": "Failed"}})).await;
    cluster.settle().await;
    let new = cluster.get(Kind::Pod, "web-1").await;
    assert_ne!(new.uid(), pod.uid());
    assert_eq!((new.text("spec.hostname"), new.text("spec.subdomain")), ("web-1", "peers"));
    assert_eq!(new.list("spec.volumes")[0].text("persistentVolumeClaim.claimName"), "data-web-1");
    assert_eq!(cluster.get(CLAIMS, "data-web-1").await, claim);
}

#[tokio::test(start_paused = true)]
async fn claims_follow_the_retention_policy() {
    for (when_scaled, when_deleted, expected) in [
        ("Retain", "Retain", (3, 3)),
        ("Delete", "Retain", (1, 1)),
        ("Retain", "Delete", (3, 0)),
        ("Delete", "Delete", (1, 0)),
    ] {
        let cluster = Cluster::with(KIND, with_claims(3, "Retain", "Delete")).await;
        cluster.edit(KIND, with_claims(3, when_scaled, when_deleted)).await;
        let kept = async || cluster.list(CLAIMS).await.iter().filter(|claim| !claim.is_terminating()).count();
        cluster.edit(KIND, json!({"replicas": 1})).await;
        let after_scaling = kept().await;
        cluster.0.delete(&path(KIND, "web")).await;
        cluster.settle().await;
        assert_eq!((after_scaling, kept().await), expected, "{when_scaled}, {when_deleted}");
    }
}

#[tokio::test(start_paused = true)]
async fn partition_keeps_lower_ordinals_on_the_current_revision() {
    let partition = |ordinal: i64| json!({"replicas": 3, "updateStrategy": {"rollingUpdate": {"partition": ordinal}}});
    let cluster = Cluster::with(KIND, partition(2)).await;
    cluster.set_image(KIND, "v2").await;
    cluster.0.delete(&path(Kind::Pod, "web-0")).await;
    cluster.settle().await;
    assert_eq!(members(&cluster).await, ["web-0=v1", "web-1=v1", "web-2=v2"]);
    cluster.edit(KIND, partition(0)).await;
    cluster.set_image(KIND, "v1").await;
    let set = cluster.get(KIND, "web").await;
    let revision = cluster.get(Kind::ControllerRevision, set.text("status.currentRevision")).await;
    assert_eq!((revision.int("revision"), cluster.images().await.as_str()), (Some(3), "v1 v1 v1"));
    cluster.edit(KIND, json!({"revisionHistoryLimit": 0})).await;
    assert_eq!(cluster.names(Kind::ControllerRevision).await, [revision.name()]);
}

#[tokio::test(start_paused = true)]
async fn huge_set_creates_only_what_its_quota_allows() {
    let cluster = Cluster::new().await;
    cluster.create(Kind::ResourceQuota, json!({"metadata": {"name": "q"}, "spec": {"hard": {"pods": "1"}}})).await;
    cluster.create(KIND, workload(json!({"replicas": 2_000_000_000, "podManagementPolicy": "Parallel"}))).await;
    wait(1).await;
    assert_eq!(cluster.get(KIND, "web").await.int("status.replicas"), Some(1));
    let events = cluster.events("FailedCreate").await;
    assert!(events[0].text("message").starts_with("Create Pod web-1 in StatefulSet web failed error: "), "{events:?}");
}
