//! Quotas on the paths that pass no admission.

use allotment_api::requests::Cluster;
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::api::node::v1::RuntimeClass;
use kube::Api;
use kube::api::{DeleteParams, PostParams};
use serde_json::json;

use super::host::{Host, config};
use super::{admin, cluster_of, forbid_clusters, pod_spec, request, run_pod, values, wait_for_event, wait_for_phase};
use crate::garden::{User, Verb, builtin};
use crate::harness::{create, kube_apiserver_in_soak, until};
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn copy_waits_for_room_and_default_requests_count() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    // A container without a request gets 10m on the host.
    fixture.operate("quota team shop --cpu 10m", "cpu=10m");
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    run_pod(&dev, "web", pod_spec("web", "Always"), "Running").await;
    let second = json!({"metadata": {"name": "second"}, "spec": pod_spec("web", "Always")});
    let second: Pod = serde_json::from_value(second).expect("a Pod");
    let error = Api::default_namespaced(dev.clone()).create(&PostParams::default(), &second).await;
    assert!(error.expect_err("the quota is full").to_string().contains("requested: cpu=10m, used: cpu=10m"));

    jane.can("create snapshot golden --cluster dev", "");
    let copy = jane.cluster("copy --from golden").await;
    wait_for_event(&copy, "exceeded quota: team shop, requested: cpu=10m").await;
    jane.sees("top teams", "10m/10m").await;
    assert_eq!(host.count_starts("web").await, 1);
    let secrets = values::<Secret>(&host.client, "/metadata/name").await;
    let tokens = secrets.iter().filter(|name| name.as_str().is_some_and(|name| name.starts_with("web-")));
    assert_eq!(tokens.count(), 1, "the waiting Pod has a Secret on the host: {secrets:?}");

    jane.can("delete cluster dev", "Its Pods stop now");
    wait_for_phase(&copy, "web", "Running").await;
    jane.can("undelete cluster dev", "Undeleted");
    jane.sees("explain cluster dev", "Pod default/web cannot start: exceeded quota: team shop").await;
    assert_eq!(host.count_starts("web").await, 2);

    // A Pod that still stops on the host keeps its room, although its object and then its cluster are gone.
    let pods = Api::<Pod>::default_namespaced(jane.cluster("dev").await);
    let at_once = DeleteParams::default().grace_period(0);
    pods.delete("web", &at_once).await.expect("the waiting Pod exists");
    let dry_run = PostParams { dry_run: true, ..PostParams::default() };
    let lacks_room =
        async || pods.create(&dry_run, &second).await.is_err_and(|error| error.to_string().contains("still stopping"));

    let kubelet = host.pause().await;
    Api::<Pod>::default_namespaced(copy).delete("web", &at_once).await.expect("the running Pod exists");
    until("the deleted Pod counts", &lacks_room).await;

    let admin = admin(&fixture).await;
    let name = cluster_of(&admin, "copy").await["metadata"]["name"].take();
    jane.can("delete cluster copy --now", "");
    until("the Cluster is gone", async || !values::<Cluster>(&admin.0, "/metadata/name").await.contains(&name)).await;
    until("the destroyed cluster's Pod counts", &lacks_room).await;

    drop(kubelet);
    until("the room is free", async || pods.create(&dry_run, &second).await.is_ok()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn overhead_of_the_hosts_runtime_class_counts() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    let class = json!({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "kata"},
        "handler": "kata", "overhead": {"podFixed": {"cpu": "100m"}}});
    create(&Api::<RuntimeClass>::all(host.client.clone()), class).await;
    admin.can(Verb::Merge(json!({"spec": {"runtimeClassName": "kata"}})), &config("lab")).await;
    admin.wait_for(&config("lab"), |it| it["metadata"]["annotations"].to_string().contains("overhead cpu")).await;
    fixture.operate("quota team shop --cpu 200m", "cpu=200m");
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;

    run_pod(&dev, "first", pod_spec("web", "Always"), "Running").await;
    run_pod(&dev, "second", pod_spec("web", "Always"), "Pending").await;
    wait_for_event(&dev, "exceeded quota: team shop, requested: cpu=110m").await;
    jane.sees("top teams", "110m/200m").await;
    assert_eq!(host.count_starts("web").await, 1);
    let erase = Verb::Merge(json!({"metadata": {"annotations": null}}));
    User(dev.clone()).cannot(erase, &builtin("Pod", "default/first"), &["only the platform records"]).await;

    fixture.operate("quota team shop --cpu 220m", "cpu=220m");
    wait_for_phase(&dev, "second", "Running").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn request_that_the_teams_quota_rejects_takes_no_room_of_its_purpose() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let admin = admin(&fixture).await;
    let metadata = json!({"name": "single", "annotations": {"allotment.dev/max-requests-per-namespace": "1"}});
    let purpose = json!({"apiVersion": request("")["apiVersion"], "kind": "Purpose", "metadata": metadata,
        "spec": {"dedicated": true}});
    admin.can(Verb::Create, &purpose).await;
    forbid_clusters(&fixture).await;
    let jane = fixture.member("jane", "--team shop");
    for name in ["first", "second"] {
        jane.cannot(&format!("create cluster {name} --purpose single"), "team shop can have clusters=0");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn binding_cannot_change_what_a_pod_counts_for() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let _host = Host::add(&fixture, "lab").await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    // A sleeping cluster's Pod stays without a node.
    jane.can("sleep cluster dev", "sleeps");
    run_pod(&dev, "web", pod_spec("web", "Always"), "Pending").await;
    let pods = Api::<Pod>::default_namespaced(dev);
    let bind = async |key: &str| {
        let binding = json!({"apiVersion": "v1", "kind": "Binding", "target": {"name": "node"},
            "metadata": {"name": "web", "annotations": {key: "7m"}}});
        pods.create_subresource::<_, serde_json::Value>("binding", "web", &PostParams::default(), &binding).await
    };
    let error = bind("virtual.allotment.dev/host-adds-cpu").await.expect_err("a rejection");
    assert!(error.to_string().contains("only the platform records"), "{error}");
    let error = bind("example.com/note").await.expect_err("a rejection");
    assert!(error.to_string().contains("the host's scheduler places all Pods"), "{error}");
}
