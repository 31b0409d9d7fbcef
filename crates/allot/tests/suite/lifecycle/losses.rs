//! Commands and writes that stop before they lose something.

use allotment_api::catalog::DELETION_CONFIRMATION;
use allotment_api::names::API_VERSION;
use serde_json::{Value, json};

use super::host::Host;
use super::{admin, pod_spec, request, run_database, run_pod, wait_for_phase};
use crate::garden::{Verb, manifest};
use crate::harness::{is_external, kube_apiserver_in_soak};
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn data_and_jobs_are_lost_only_on_request() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let admin = admin(&fixture).await;
    let _host = Host::add(&fixture, "lab").await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    jane.can("create snapshot empty --cluster dev", "Created");

    run_database(&dev).await;
    let refusal = "would lack the data of the claims default/data-db-0";
    jane.cannot("create snapshot golden --cluster dev", refusal);
    jane.cannot("create snapshot empty --cluster dev --replace", refusal);
    let snapshot = json!({"apiVersion": API_VERSION, "kind": "ClusterSnapshot",
        "metadata": {"name": "golden", "namespace": "garden-shop"}, "spec": {"clusterRequestRef": {"name": "dev"}}});
    admin.cannot(Verb::Create, &snapshot, &[refusal, "withVolumes: false"]).await;
    jane.can("create snapshot golden --cluster dev --without-volumes", "Created");

    // The substitute for kube-apiserver does not publish the CA of the administrator's certificate.
    if !is_external() {
        fixture.operate_until("backup -", 0, "volumes of:\n  cluster garden-shop/dev\n").await;
    }

    run_pod(&dev, "seed", pod_spec("once", "Never"), "Running").await;
    jane.cannot("sleep cluster dev", "Pod default/seed is running, and would fail");
    admin
        .cannot(Verb::Merge(json!({"spec": {"sleep": {"requested": true}}})), &request("dev"), &["interruptJobs"])
        .await;
    assert_eq!(admin.can(Verb::Get, &request("dev")).await["spec"]["sleep"], Value::Null);
    jane.can("sleep cluster dev --interrupt-jobs", "sleeps");
    wait_for_phase(&dev, "seed", "Failed").await;

    // The consent ends with the sleep.
    jane.can("wake cluster dev", "is awake");
    assert_eq!(admin.can(Verb::Get, &request("dev")).await["spec"]["sleep"]["interruptJobs"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn script_neither_joins_nor_deletes_the_cluster_of_a_teammate() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    let omar = fixture.member("omar", "--team shop");
    jane.can("create cluster dev", "Created");
    jane.is_denied("create cluster denied --pods", "denied");

    for name in ["dev", "denied"] {
        omar.cannot(&format!("create cluster {name}"), &format!("`allot connect cluster {name}"));
        omar.cannot(&format!("delete cluster {name} --now"), "invited:shop:jane has created cluster");
    }
    jane.can("create cluster dev", "already exists");

    jane.can("delete cluster dev", "Deleted cluster dev");
    omar.can("delete cluster dev --now", "its data remains for now");
    omar.can("delete cluster denied --yes", "Deleted");
}

#[tokio::test(flavor = "multi_thread")]
async fn kubectl_deletes_no_team_with_clusters_and_no_shoot_without_a_confirmation() {
    let fixture = Fixture::new().await;
    let admin = admin(&fixture).await;
    let jane = fixture.member("jane", "--team shop");
    jane.can("create cluster dev", "Created");
    jane.can("create snapshot golden --cluster dev", "Created");

    let project = manifest("Project", "shop", json!({}));
    let commands = ["`allot delete cluster dev -n garden-shop`", "`allot delete snapshot golden -n garden-shop`"];
    admin.cannot(Verb::Delete, &project, &commands).await;

    let versions = json!({"versions": [{"version": "1.36.2"}]});
    let profile = json!({"type": "example", "kubernetes": versions, "regions": [{"name": "eu"}]});
    admin.can(Verb::Create, &manifest("CloudProfile", "central", profile)).await;
    for name in ["first", "second"] {
        let mut shoot = crate::garden::shoot(&format!("garden-shop/{name}"), "eu");
        shoot["metadata"]["annotations"] = json!({});
        admin.can(Verb::Create, &shoot).await;
        admin.cannot(Verb::Delete, &shoot, &[&format!("{DELETION_CONFIRMATION}=true")]).await;
    }
    let first = manifest("Shoot", "garden-shop/first", json!({}));
    admin.can(Verb::Merge(json!({"metadata": {"annotations": {DELETION_CONFIRMATION: "true"}}})), &first).await;
    admin.can(Verb::Delete, &first).await;
    fixture.operate("delete shoot second -n garden-shop", "shoot second");

    jane.can("delete snapshot golden", "Deleted");
    jane.can("delete cluster dev", "Deleted");
    admin.can(Verb::Delete, &project).await;
    admin.wait_for(&project, Value::is_null).await;
}
