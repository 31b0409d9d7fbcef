//! The quotas of a team and of one cluster.

use futures::future::join_all;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use super::Fixture;
use crate::harness::{client, create, eventually, is_external, kube_apiserver_in_soak};

fn pod(cpu: &str) -> Value {
    let container = json!({"name": "main", "image": "app", "resources": {"requests": {"cpu": cpu}}});
    json!({"metadata": {"generateName": "app-", "labels": {"app": "a"}}, "spec": {"containers": [container]}})
}

async fn add_pod(cluster: &Client, cpu: &str) -> Result<Pod, String> {
    let pod = serde_json::from_value(pod(cpu)).expect("a Pod");
    Api::default_namespaced(cluster.clone()).create(&PostParams::default(), &pod).await.map_err(|it| it.to_string())
}

async fn count_pods(cluster: &Client) -> usize {
    Api::<Pod>::default_namespaced(cluster.clone()).list(&ListParams::default()).await.expect("a list").items.len()
}

#[tokio::test(flavor = "multi_thread")]
async fn team_quota_covers_all_clusters_under_concurrent_creates() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let _node = fixture.add_host("lab").await;
    fixture.operate("quota team shop --cpu 1 --storage 3Gi", "has the quota cpu=1, storage=3Gi");
    let jane = fixture.member("jane", "--team shop");
    let (first, second) = (jane.cluster("first --pods").await, jane.cluster("second --pods").await);

    let results = join_all([&first, &second].repeat(6).into_iter().map(|cluster| add_pod(cluster, "250m"))).await;
    assert_eq!(results.iter().flatten().count(), 4, "{results:?}");
    let error = results.into_iter().find_map(Result::err).expect("an error");
    assert!(error.contains("exceeded quota: team shop, requested: cpu=250m, used: cpu=1, limited: cpu=1"), "{error}");
    jane.sees("top teams", "1/1").await;

    let claim = json!({"metadata": {"generateName": "data-"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "2Gi"}}}});
    create(&Api::<PersistentVolumeClaim>::default_namespaced(first.clone()), claim.clone()).await;
    let (claims, claim) = (Api::default_namespaced(second.clone()), serde_json::from_value(claim).expect("a claim"));
    let refused: kube::Result<PersistentVolumeClaim> = claims.create(&PostParams::default(), &claim).await;
    assert!(refused.expect_err("the quota is full").to_string().contains("limited: storage=3Gi"));

    jane.sees("top teams", "2Gi/3Gi").await;
    if !is_external() {
        let request = http::Request::get("/metrics").body(Vec::new()).expect("a request");
        let metrics = client(&fixture.env.kubeconfig()).await.request_text(request).await.expect("the metrics");
        for name in ["allot_team_quota", "allot_team_usage"] {
            assert!(metrics.contains(&format!(r#"{name}{{team="shop",resource="cpu"}} 1"#)), "{metrics}");
        }
    }
    fixture.operate("quota team shop --cpu 500m", "cpu=500m");
    jane.sees("top teams", "1/500m").await;
    let spec = json!({"replicas": 3, "selector": {"matchLabels": {"app": "a"}}, "template": pod("500m")});
    let deployments = Api::<Deployment>::default_namespaced(first.clone());
    create(&deployments, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    let is_blocked = async || {
        let status = json!(deployments.get("web").await.expect("a Deployment").status).to_string();
        if status.contains("exceeded quota: team shop") { Ok(()) } else { Err(status) }
    };
    eventually(is_blocked).await;
    assert_eq!(count_pods(&first).await + count_pods(&second).await, 4, "a lower quota stops no Pod");

    let pods = Api::<Pod>::default_namespaced(first.clone());
    pods.delete_collection(&DeleteParams::default().grace_period(0), &ListParams::default()).await.expect("a deletion");
    jane.can("delete cluster second --now", "");
    eventually(async || if count_pods(&first).await == 1 { Ok(()) } else { Err("the freed quota is unused") }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_limits_one_cluster_and_the_number_of_clusters() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let _node = fixture.add_host("lab").await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    jane.cannot("quota cluster dev --pods 500", "requires the verb modify-spec-quota");
    fixture.operate("quota cluster dev -n garden-shop --pods 1", "has the quota pods=1");
    let error = eventually(async || add_pod(&dev, "1m").await.err().ok_or("the quota has no effect")).await;
    assert!(error.contains("exceeded quota: cluster dev"), "{error}");

    fixture.operate("quota team shop --clusters 3", "clusters=3");
    jane.sees("top teams", "1/3").await;
    let spawn = |index| {
        let mut command = jane.command();
        command.args(["create", "cluster", &format!("c{index}")]).stderr(std::process::Stdio::null());
        command.spawn().expect("the command starts")
    };
    let commands: Vec<_> = (0..6).map(spawn).collect();
    let codes = commands.into_iter().map(|mut command| command.wait().expect("an exit status"));
    assert_eq!(codes.filter(std::process::ExitStatus::success).count(), 2);
    jane.cannot("create cluster more", "team shop can have clusters=3");
}
