//! The controllers' share of memory.

use allotment_apiserver::shares::ShareLimits;

use super::*;

/// Returns a cluster whose controllers can use 4Mi.
async fn small_cluster() -> Cluster {
    let (cluster, mut limits) = (Cluster::new().await, ShareLimits::default());
    limits.memory = Some(64 << 20);
    cluster.0.server.set_share_limits(limits);
    cluster
}

/// Returns the spec of a suspended Job. Each argument takes 40 bytes when parsed.
fn job(arguments: usize) -> Value {
    let container = json!({"name": "main", "image": "v1", "args": (vec![Value::from("a"); arguments])});
    json!({"suspend": true, "template": {"spec": {"restartPolicy": "Never", "containers": [container]}}})
}

fn many(count: i64, item: impl Fn(i64) -> Value) -> Vec<Value> {
    (1..=count).map(item).collect()
}

async fn waiting(cluster: &Cluster) -> Vec<String> {
    cluster.events("ExceededShare").await.iter().map(|event| event.text("involvedObject.name").to_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_of_large_objects_waits_until_some_are_deleted() {
    let cluster = small_cluster().await;
    for name in ["large", "small"] {
        let spec = json!({"schedule": "* * * * *", "suspend": true, "jobTemplate": {"spec": (job(1))}});
        cluster.create(Kind::CronJob, json!({"metadata": {"name": name}, "spec": spec})).await;
    }
    let uid = cluster.get(Kind::CronJob, "large").await.uid().to_owned();
    let owner = json!({"apiVersion": "batch/v1", "kind": "CronJob", "name": "large", "uid": uid, "controller": true});
    for index in 0..20 {
        let metadata = json!({"name": (format!("j{index}")), "ownerReferences": [(owner.clone())]});
        cluster.create(Kind::Job, json!({"metadata": metadata, "spec": (job(4000))})).await;
        wait(1).await;
    }
    cluster.patch(Kind::CronJob, "large", json!({"spec": {"suspend": false}})).await;
    cluster.patch(Kind::CronJob, "small", json!({"spec": {"suspend": false}})).await;
    wait(90).await;
    let has_run = async |name| cluster.get(Kind::CronJob, name).await.has("status.lastScheduleTime");
    assert_eq!([has_run("large").await, has_run("small").await], [false, true]);
    assert_eq!(waiting(&cluster).await, ["large"]);

    for index in 0..12 {
        cluster.0.send("DELETE", &path(Kind::Job, &format!("j{index}")), &json!({})).await;
    }
    wait(60).await;
    assert!(has_run("large").await);
    cluster.0.send("DELETE", &path(Kind::CronJob, "large"), &json!({})).await;
    wait(60).await;
    assert!(cluster.names(Kind::Job).await.iter().all(|name| name.starts_with("small")));
    assert!(!cluster.0.server.share_report().to_string().contains("system:allot:controllers"));
}

#[tokio::test(start_paused = true)]
async fn decisions_that_multiply_small_inputs_wait() {
    let cluster = small_cluster().await;
    let ports = many(250, |port| json!({"name": (format!("p{port}")), "port": port}));
    let subset = json!({"ports": ports, "addresses": (many(250, |host| json!({"ip": (format!("192.0.2.{host}"))})))});
    cluster.create(Kind::Service, json!({"metadata": {"name": "manual"}, "spec": {"clusterIP": "None"}})).await;
    cluster.create(Kind::Endpoints, json!({"metadata": {"name": "manual"}, "subsets": [subset]})).await;

    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}});
    let claims = many(200, |index| json!({"metadata": {"name": (format!("c{index}"))}, "spec": (spec.clone())}));
    let mut set = workload(json!({"volumeClaimTemplates": claims}));
    for path in ["spec.selector.matchLabels", "spec.template.metadata.labels"] {
        (0..500).for_each(|index| set.set_entry(path, &format!("l{index}"), "a"));
    }
    cluster.create(Kind::StatefulSet, set).await;
    wait(1).await;
    assert_eq!(waiting(&cluster).await, ["manual", "web"]);
    assert!(cluster.list(Kind::PersistentVolumeClaim).await.is_empty(), "an incomplete plan is discarded");
}

#[tokio::test(start_paused = true)]
async fn quotas_beyond_the_share_admit_nothing_until_they_are_deleted() {
    let cluster = small_cluster().await;
    let mut quota = json!({"metadata": {"generateName": "q-"}, "spec": {"hard": {"pods": "9"}}});
    (0..3000).for_each(|index| quota.set_entry("metadata.labels", &format!("l{index}"), "a"));
    for _ in 0..12 {
        cluster.0.send("POST", &path(Kind::ResourceQuota, ""), &quota).await;
    }
    cluster.create(Kind::ReplicaSet, workload(json!({}))).await;
    wait(1).await;
    assert_eq!(cluster.images().await, "");
    cluster.0.send("DELETE", &path(Kind::ResourceQuota, ""), &json!({})).await;
    wait(60).await;
    assert_eq!(cluster.images().await, "v1");
}
