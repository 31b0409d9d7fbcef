//! Cordoned, drained and lost hosts.

use allotment_api::hosts::HostConfig;
use allotment_api::requests::ClusterProvider;
use allotment_api::traits::ADMINISTRATORS_ONLY;
use allotment_fields::Fields as _;
use k8s_openapi::api::core::v1::{Namespace, Node, PersistentVolumeClaim, Service, ServiceAccount};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::host::{Host, config};
use super::{
    admin, cluster_of, pod_spec, request, run_database, run_pod, until, values, wait_for_event, wait_for_phase,
};
use crate::garden::Verb;
use crate::harness::{allot, code, create, kube_apiserver_in_soak};
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn drained_cluster_starts_on_the_new_host_only_after_it_has_stopped() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let (old, admin) = (Host::add(&fixture, "old").await, admin(&fixture).await);
    let dev = fixture.member("jane", "--team shop").cluster("dev --pods").await;
    let database = run_database(&dev).await;
    run_pod(&dev, "done", pod_spec("finishes", "Never"), "Succeeded").await;
    let service = json!({"metadata": {"name": "db"}, "spec": {"selector": {"app": "db"}, "ports": [{"port": 80}]}});
    create(&Api::<Service>::default_namespaced(dev.clone()), service).await;
    let claims = Api::<PersistentVolumeClaim>::default_namespaced(dev.clone());
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let first = old.volumes().await;
    create(&claims, json!({"metadata": {"name": "scratch"}, "spec": spec})).await;
    until("both claims have volumes", async || old.volumes().await.len() == 2).await;
    let (new, volumes) = (Host::add(&fixture, "new").await, old.volumes().await);

    fixture.person("jane").cannot("host drain old", "");
    fixture.operate_until("host drain old --to new", 1, "the volume of claim default/data-db-0 would be empty").await;
    let paused = old.pause().await;
    admin.can(Verb::Merge(json!({"spec": {"drain": {"acceptEmptyVolumes": true}}})), &config("old")).await;
    admin.wait_for_reason(&request("dev"), "Moving", "HostDrained").await;
    fixture = fixture.crash().await;
    fixture
        .operate_until("host drain old --accept-empty-volumes --timeout 2s", 1, "waiting for its Pods to stop")
        .await;
    assert!(new.pods().await.is_empty(), "a Pod runs on both hosts");
    drop(paused);
    fixture.operate_until("host drain old --accept-empty-volumes", 0, "Host old has no clusters").await;

    assert_eq!(wait_for_phase(&dev, "db-0", "Running").await.uid(), database.uid());
    wait_for_phase(&dev, "done", "Succeeded").await;
    assert_eq!([new.count_starts("db").await, new.count_starts("finishes").await, old.pods().await.len()], [1, 0, 0]);
    let address = async || {
        Api::<Service>::default_namespaced(dev.clone()).get("db").await.map(|it| json!(it.spec)["clusterIP"].take())
    };
    until("the Service has an address of the new host", async || {
        values::<Service>(&new.client, "/spec/clusterIP").await.contains(&address().await.expect("a Service"))
    })
    .await;
    claims.delete("scratch", &DeleteParams::default()).await.expect("a deletion");
    until("the new host has one volume", async || new.volumes().await.len() == 1).await;
    let class = async || values::<PersistentVolumeClaim>(&dev, "/spec/storageClassName").await;
    until("the claim has the new default class", async || class().await == ["new"]).await;
    assert_eq!((old.volumes().await, new.volumes().await.len()), (volumes.clone(), 1));
    admin.wait_for(&config("old"), |it| it["status"].to_string().contains("the host keeps volumes")).await;
    fixture.operate_until("delete host old", 1, "volumes").await;

    wait_for_event(&dev, "the claim has had a new, empty volume since").await;

    fixture.operate("host uncordon old", "");
    fixture.operate_until("host drain new --accept-empty-volumes", 1, "would get its older volume on host old").await;
    run_pod(&dev, "seed", pod_spec("once", "Never"), "Running").await;
    fixture.operate_until("host drain new --accept-older-volumes", 1, "Pod default/seed has not finished").await;
    fixture
        .operate("host drain new --accept-older-volumes --interrupt-jobs", "Moved cluster garden-shop/dev to host old");
    wait_for_event(&dev, "the claim now has the volume that was last used at").await;
    until("the claim has its first volume", async || {
        values::<PersistentVolumeClaim>(&dev, "/spec/volumeName").await == first
    })
    .await;
    let claim_marks = async || json!(values::<PersistentVolumeClaim>(&old.client, "/metadata").await).to_string();
    until("the deleted claim's volume expires", async || claim_marks().await.contains("delete-after")).await;
    assert_eq!(code(claims.get("scratch").await), 404);
    let marks = async || json!(values::<Namespace>(&old.client, "/metadata/annotations").await).to_string();
    until("the volume has no deadline", async || !marks().await.contains("delete-after")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_host_loses_its_pods_and_keeps_its_volumes_when_it_returns() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let (old, admin) = (Host::add(&fixture, "old").await, admin(&fixture).await);
    let jane = fixture.member("jane", "--team shop");
    let (dev, asleep) = (jane.cluster("dev --pods").await, jane.cluster("asleep --pods").await);
    run_database(&dev).await;
    run_pod(&asleep, "web", pod_spec("web", "Always"), "Running").await;
    jane.can("sleep cluster asleep", "sleeps");
    let (new, volumes) = (Host::add(&fixture, "new").await, old.volumes().await);

    let accounts = Api::<ServiceAccount>::namespaced(old.client.clone(), "allot-host");
    accounts.delete("syncer", &DeleteParams::default()).await.expect("a deletion");
    admin.can(Verb::Merge(json!({"metadata": {"annotations": {"example.com/probe": "again"}}})), &config("old")).await;
    let is_down = |it: &Value| it["type"] == "Connected" && it["status"] == "False";
    admin.wait_for(&config("old"), |it| it.list("status.conditions").iter().any(is_down)).await;
    jane.can("wake cluster asleep --no-wait", "Submitted");
    jane.sees("explain cluster asleep", "host old is unavailable").await;
    jane.can("sleep cluster asleep --no-wait", "Submitted");
    fixture.operate_until("host drain old --accept-empty-volumes", 1, "repair it, or pass --lost").await;
    fixture.operate_until("host drain old --accept-empty-volumes --lost", 0, "Host old has no clusters").await;
    until("the database runs on the new host", async || new.count_starts("db").await == 1).await;
    assert!(old.pods().await.contains(&json!("db")) && new.count_starts("web").await == 0);

    fixture.operate("create host old --host-kubeconfig old", "");
    until("the old host has no Pods", async || old.pods().await.is_empty()).await;
    assert_eq!(old.volumes().await, volumes);
    wait_for_phase(&dev, "db-0", "Running").await;
    jane.can("wake cluster asleep", "is awake");
    assert_eq!(new.count_starts("web").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn scheduler_and_drain_follow_capacity_cordons_and_limits() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let (hosts, admin) = ([Host::add(&fixture, "a").await, Host::add(&fixture, "b").await], admin(&fixture).await);
    let jane = fixture.member("jane", "--team shop");
    let host_of = async |name| cluster_of(&admin, name).await["spec"]["clusterProviderRef"]["profile"].take();
    fixture.operate("host cordon a", "");
    until("the scheduler knows the cordon", async || {
        json!(values::<ClusterProvider>(&admin.0, "/status/profiles").await).to_string().contains(r#""maxClusters":0"#)
    })
    .await;
    jane.can("create cluster first --pods", "Created");
    assert_eq!(host_of("first").await, "b");
    fixture.operate_until("host drain b", 1, "host a is cordoned").await;
    let report = allot(&fixture.env).env("KUBECONFIG", fixture.env.kubeconfig()).arg("doctor").output();
    assert!(String::from_utf8_lossy(&report.expect("a report").stdout).contains("run `allot host uncordon a`, or"));
    jane.sees("create cluster waiting --pods --timeout 2s", "accepts new Clusters").await;
    jane.can("delete cluster waiting", "");

    admin.can(Verb::Merge(json!({"spec": {"cordoned": null, "maxClusters": 0}})), &config("a")).await;
    fixture.operate_until("host drain b", 1, "host a has reached its maxClusters").await;
    fixture.operate("host uncordon b", "");
    admin.can(Verb::Merge(json!({"spec": {"maxClusters": null}})), &config("a")).await;

    // With equal room, the host with fewer clusters would get the next one.
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "simulated"}});
    let small = Verb::MergeStatus(json!({"allocatable": {"pods": "1"}}));
    crate::garden::User(hosts[0].client.clone()).can(small, &node).await;
    let own = json!({"nodeName": "simulated", "containers": [{"name": "main", "image": "own"}]});
    run_pod(&hosts[0].client, "own", own, "Pending").await;
    let fixture = fixture.crash().await;
    until("the host is full", async || {
        values::<HostConfig>(&admin.0, "/status/free/pods").await.first() == Some(&json!("0"))
    })
    .await;
    fixture.person("jane").can("create cluster second --pods", "Created");
    assert_eq!(host_of("second").await, "b");
}

#[tokio::test(flavor = "multi_thread")]
async fn host_with_rootless_nodes_serves_only_administrators() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let (host, admin) = (Host::add(&fixture, "laptop").await, admin(&fixture).await);
    let nodes = Api::<Node>::all(host.client.clone());
    let name = nodes.list(&ListParams::default()).await.expect("a list").items[0].name_any();
    let label = Patch::Merge(json!({"metadata": {"labels": {"allotment.dev/rootless": "true"}}}));
    nodes.patch(&name, &PatchParams::default(), &label).await.expect("the Node");
    admin.can(Verb::Merge(json!({"metadata": {"annotations": {"example.com/probe": "1"}}})), &config("laptop")).await;
    admin.wait_for(&config("laptop"), |it| it["status"].to_string().contains("the nodes run without root")).await;
    let providers = async || json!(values::<ClusterProvider>(&admin.0, "/status").await).to_string();
    until("the profile is restricted", async || providers().await.contains(ADMINISTRATORS_ONLY)).await;
}
