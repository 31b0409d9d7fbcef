//! A backup of `allot controllers` with the objects of its API server, restored on that server and on a new one.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use allotment_api::reasons::{ConditionType, Verdict};
use allotment_api::requests::{AccessRequest, Cluster, ClusterRequest, Purpose};
use allotment_api::restored::{self, ID, REPORT_CONFIG_MAP, REPORT_RESULT, UNFINISHED};
use allotment_core::lifetimes::deadline;
use futures::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

use super::running_pod::RunningPod;
use super::takeover::{HOLDS, RESTORED, Target, wait_for_state};
use super::{PASSWORD, Workload, check};
use crate::etcd::EtcdCluster;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, code, create, eventually, external_only, until, wait_for,
    wait_for_deletion,
};
use crate::teams::Fixture;
use crate::webhook_callers::{delete_webhooks, wait_for_signed_objects};

/// Returns a new API server for a platform that keeps the address of `original`, and has its backup `saved`.
fn successor_of(original: &TestEnv) -> TestEnv {
    let mut env = TestEnv::new();
    env.port = original.port;
    std::fs::copy(original.path().join("saved"), env.path().join("saved")).expect("a backup");
    env
}

async fn admin(env: &TestEnv) -> Client {
    client(&env.kubeconfig()).await
}

async fn read_report(env: &TestEnv) -> String {
    let reports = Api::<ConfigMap>::namespaced(admin(env).await, "allot-system");
    reports.get(REPORT_CONFIG_MAP).await.expect("a report").data.expect("data")[REPORT_RESULT].clone()
}

/// Creates the AccessRequest `forged` while the webhooks are missing, and returns the restarted platform.
async fn bypass_admission(env: &TestEnv, server: Server) -> Server {
    let admin = admin(env).await;
    wait_for_signed_objects(&admin).await;
    server.interrupt().await;
    delete_webhooks(&admin).await;

    let access = Api::<AccessRequest>::default_namespaced(admin);
    let rule = json!({"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]});
    let spec =
        json!({"requestRef": {"name": "dev"}, "permissions": [{"rules": [rule]}], "requestedBy": {"username": "root"}});
    let forged = serde_json::from_value(json!({"metadata": {"name": "forged"}, "spec": spec})).expect("a request");
    eventually(async || access.create(&Default::default(), &forged).await).await;

    let server = Server::start(env).await;
    wait_for(&access, "forged", is_denied).await;
    server
}

fn is_denied(access: &AccessRequest) -> bool {
    access.status.as_ref().is_some_and(|status| status.status == Some(Verdict::Denied))
}

fn is_ready(cluster: &Cluster) -> bool {
    cluster.status.as_ref().is_some_and(|status| ConditionType::Ready.is_true(&status.conditions))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs kube-apiserver"]
async fn platform_moves_to_a_new_api_server() {
    external_only!("tests `allot controllers`");
    let fixture = Fixture::new().await;
    let jane = fixture.member("jane", "--team shop");
    jane.can("create cluster brief --lifetime 5h", "Created");
    jane.cannot("backup stolen", "cannot take a backup");
    let Fixture { server, env: original } = fixture;
    let target = Target::add_to(&original).await;
    let workload = Workload::create(&original).await;
    check(&original, "create snapshot golden --cluster dev", 0, "Created");
    let pod = RunningPod::start(&original, &target.client).await;
    let server = bypass_admission(&original, server).await;
    let brief = async |env| Api::<ClusterRequest>::namespaced(admin(env).await, "garden-shop").get("brief").await;
    let before = brief(&original).await.expect("a request");
    check(&original, "backup saved", 0, "Wrote");
    server.kill();

    // A new installation has started before the restore, as with the chart.
    let env = successor_of(&original);
    Server::start(&env).await.interrupt().await;
    check(&env, "restore saved --data-dir data", 0, "On another Kubernetes cluster, the platform lacks");
    let server = Server::start(&env).await;
    assert!(!read_report(&env).await.contains("left out"), "{}", read_report(&env).await);
    wait_for_state(&env, RESTORED).await;
    assert_eq!(code(workload.read().await), 403);

    check(&env, "take-over", 0, "takes over");
    wait_for_state(&env, HOLDS).await;
    pod.expect_spared(&env).await;
    check(&env, "confirm-access", 0, "shop/invited:shop:jane");
    workload.verify().await;

    let after = brief(&env).await.expect("a request");
    assert_ne!(after.uid(), before.uid());
    assert_eq!(deadline(&after), deadline(&before));
    let copy =
        client_from(&check(&env, "create cluster copy --from golden --static --write-kubeconfig -", 0, "")).await;
    let secret = Api::<Secret>::default_namespaced(copy).get("db").await.expect("the snapshot has its data");
    assert_eq!(secret.data.expect("data")["password"].0, PASSWORD.as_bytes());

    let access = Api::<AccessRequest>::default_namespaced(admin(&env).await);
    check_id_is_protected(&access).await;
    let touch = Patch::Merge(json!({"status": null}));
    access.patch_status("forged", &PatchParams::default(), &touch).await.expect("a write");
    wait_for(&access, "forged", is_denied).await;
    workload.verify().await;
    assert!(!server.log().contains("ERROR"), "{}", server.log());

    check(&env, "delete access dev", 0, "");
    assert_eq!(code(workload.read().await), 401);
}

/// Checks that a copy of a restored manifest does not get the ID, and that an edit does not lose it.
async fn check_id_is_protected(access: &Api<AccessRequest>) {
    let restored = access.get("dev").await.expect("a request");
    let id = restored::recorded_id(&restored.metadata).expect("an ID");

    let spec = json!({"requestRef": {"name": "dev"}, "permissions": restored.spec.permissions});
    let twin = create(access, json!({"metadata": {"name": "twin", "annotations": {ID: id}}, "spec": spec})).await;
    assert_eq!(restored::recorded_id(&twin.metadata), None);

    let removal = Patch::Merge(json!({"metadata": {"annotations": {ID: null}}}));
    let edited = access.patch("dev", &PatchParams::default(), &removal).await.expect("a write");
    assert_eq!(restored::recorded_id(&edited.metadata), Some(id));
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn restore_on_the_same_api_server_keeps_newer_objects() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let workload = Workload::create(&env).await;
    check(&env, "create cluster kept", 0, "Created");
    check(&env, "backup saved", 0, "Wrote");

    check(&env, "delete cluster dev --now", 0, "Deleted");
    let clusters = Api::<Cluster>::default_namespaced(admin(&env).await);
    until("one Cluster is left", async || {
        clusters.list(&ListParams::default()).await.expect("a list").items.len() == 1
    })
    .await;
    let purposes = Api::<Purpose>::all(admin(&env).await);
    create(&purposes, json!({"metadata": {"name": "newer"}, "spec": {"dedicated": true}})).await;
    let requests = Api::<ClusterRequest>::default_namespaced(admin(&env).await);
    let kept = requests.get("kept").await.expect("a request");
    check(&env, "restore saved --data-dir data --replace", 10, "in use");
    server.interrupt().await;

    check(&env, "restore saved --data-dir data", 11, "pass --replace");
    check(&env, "restore saved --data-dir data --replace --keep-access --take-over", 0, "Restored");
    let _server = Server::start(&env).await;
    workload.verify().await;
    assert_eq!(requests.get("kept").await.expect("a request").uid(), kept.uid());
    assert!(read_report(&env).await.contains("stay:\n  Purpose newer"), "{}", read_report(&env).await);
    check(&env, "connect cluster kept", 0, "");
}

#[tokio::test]
#[ignore = "soak(slow): needs kube-apiserver"]
async fn restored_store_does_not_replace_another_platform() {
    external_only!("tests `allot controllers`");
    let [original, other] = [TestEnv::new(), TestEnv::new()];
    let _server = Server::start(&original).await;
    check(&original, &format!("backup {}", other.path().join("saved").display()), 0, "Wrote");
    let server = Server::start(&other).await;
    let workload = Workload::create(&other).await;
    server.interrupt().await;

    check(&other, "restore saved --data-dir restored", 0, "Restored");
    let line = format!("controllers --data-dir restored --kubeconfig {}", other.controller_kubeconfig().display());
    check(&other, &line, 11, "a backup of another platform");
    let _server = Server::start(&other).await;
    workload.verify().await;
}

/// Creates and deletes clusters until `is_done`. Every second one stays.
async fn churn(requests: &Api<ClusterRequest>, worker: usize, is_done: &AtomicBool) {
    for number in (0..).take_while(|_| !is_done.load(Ordering::SeqCst)) {
        let name = format!("churn-{worker}-{number}");
        let metadata = json!({"name": name, "annotations": {allotment_core::requests::SKIP_IDLE_GRACE: "true"}});
        create(requests, json!({"metadata": metadata, "spec": {"purposes": ["mcp"]}})).await;
        wait_for(requests, &name, |request| json!(request.status)["status"] == "Granted").await;
        if number % 2 == 1 {
            requests.delete(&name, &DeleteParams::default()).await.expect("a deletion");
            wait_for_deletion(requests, &name).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "soak(slow): needs kube-apiserver and etcd"]
async fn backup_during_changes_survives_a_killed_restore_on_etcd() {
    external_only!("tests `allot controllers`");
    let original = TestEnv::new();
    let server = Server::start(&original).await;
    let workload = Workload::create(&original).await;
    let requests = Api::<ClusterRequest>::default_namespaced(admin(&original).await);
    let is_done = AtomicBool::new(false);
    let backup = async {
        wait_for(&requests, "churn-0-6", |_| true).await;
        let mut command = tokio::process::Command::from(allot(&original));
        command.args(["backup", "saved"]).current_dir(original.path()).env("KUBECONFIG", original.kubeconfig());
        assert!(command.status().await.expect("the command runs").success());
        is_done.store(true, Ordering::SeqCst);
    };
    tokio::join!(backup, join_all((0..6).map(|worker| churn(&requests, worker, &is_done))));
    server.kill();

    let env = successor_of(&original);
    let etcd = EtcdCluster::start().await;
    let flags = etcd.flags();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    for _ in 0..2 {
        check(&env, &format!("restore saved --keep-access --take-over {}", flags.join(" ")), 0, "Restored");
    }
    env.kubernetes().await;
    let admin = admin(&env).await;
    let clusters = Api::<Cluster>::all(admin.clone());
    let list = async || clusters.list(&ListParams::default()).await.map(|list| list.items).unwrap_or_default();
    let is_complete = |cluster: &Cluster| !cluster.annotations().contains_key(UNFINISHED);

    // The leader dies while it creates the copies, and again while it completes them.
    let steps: [&dyn Fn(&Cluster) -> bool; 2] = [&|_| true, &is_complete];
    for has_reached in steps {
        env.shorten_lease().await;
        let mut command = tokio::process::Command::from(allot(&env));
        command.args(["controllers", "--listen", &format!("127.0.0.1:{}", env.port), "--data-dir"]).arg(env.data());
        command.arg("--kubeconfig").arg(env.controller_kubeconfig()).args(&flags).kill_on_drop(true);
        let mut leader = command.spawn().expect("the command runs");
        until("the restore has reached the step", async || list().await.iter().any(has_reached)).await;
        leader.kill().await.expect("the process ends");
    }
    let _server = Server::start_with(&env, &flags).await;

    workload.verify().await;
    let requests = Api::<ClusterRequest>::default_namespaced(admin.clone());
    eventually(async || {
        let all = requests.list(&ListParams::default()).await?;
        let bound: BTreeSet<_> = all.iter().map(|it| json!(it.status)["clusterRef"]["name"].to_string()).collect();
        let clusters = list().await;
        let ready: BTreeSet<_> =
            clusters.iter().filter(|it| is_ready(it)).map(|it| json!(it.name_any()).to_string()).collect();
        anyhow::ensure!(bound.len() > 10 && bound.is_subset(&ready), "bound: {bound:?}, ready: {ready:?}");
        let lost = clusters.iter().find(|it| !is_ready(it) && it.metadata.deletion_timestamp.is_none());
        anyhow::ensure!(lost.is_none(), "{lost:?}");
        Ok(())
    })
    .await;
    check(&env, "get orphans", 0, "No orphans");
}
