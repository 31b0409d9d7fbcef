//! The grace of a deleted cluster, undeleting it, and the deletion of its team.

use allotment_api::names::{API_VERSION, FORCE_DELETE};
use allotment_core::loaded_images::LOADED_IMAGES;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, ServiceAccount};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use super::host::Host;
use super::{
    add_purpose, admin, cluster_of, forbid_clusters, pod_spec, request, run_database, run_pod, until, wait_for_phase,
};
use crate::garden::{User, Verb, builtin, manifest};
use crate::harness::{code, create, kube_apiserver_in_soak};
use crate::teams::Fixture;

fn undelete_request(name: &str) -> Value {
    let mut request = request(name);
    request["spec"] = json!({"undelete": {"name": name}});
    request
}

async fn can_read(cluster: &Client) -> bool {
    code(Api::<Pod>::default_namespaced(cluster.clone()).list(&ListParams::default()).await) == 200
}

/// Creates the ServiceAccount `ci` with a token Secret, and returns the token.
async fn add_account(cluster: &Client) -> Value {
    let accounts = Api::<ServiceAccount>::default_namespaced(cluster.clone());
    create(&accounts, json!({"metadata": {"name": "ci", "labels": {"app": "ci"}}})).await;
    let metadata = json!({"name": "ci", "annotations": {"kubernetes.io/service-account.name": "ci"}});
    let secret = json!({"metadata": metadata, "type": "kubernetes.io/service-account-token"});
    create(&Api::<Secret>::default_namespaced(cluster.clone()), secret).await;
    read_token(cluster).await
}

async fn read_token(cluster: &Client) -> Value {
    let has_token = |secret: &Value| secret["data"]["token"].is_string();
    User(cluster.clone()).wait_for(&builtin("Secret", "default/ci"), has_token).await["data"]["token"].take()
}

/// Forces the deletion of the team, and creates another with its name.
async fn replace_team(fixture: &Fixture, admin: &User) {
    let project = manifest("Project", "shop", json!({}));
    admin.can(Verb::Merge(json!({"metadata": {"annotations": {FORCE_DELETE: "true"}}})), &project).await;
    admin.can(Verb::Delete, &project).await;
    admin.wait_for(&project, Value::is_null).await;
    admin.wait_for(&builtin("Namespace", "garden-shop"), Value::is_null).await;
    fixture.operate("create team shop", "Created team shop");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_cluster_stops_at_once_and_comes_back_with_its_volume() {
    kube_apiserver_in_soak!();
    let mut fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    let before = fixture.member("jane", "--team shop").cluster("dev --pods --static").await;
    let (database, volumes) = (run_database(&before).await, host.volumes().await);
    let old_token = add_account(&before).await;
    let mut spec = pod_spec("operator", "Always");
    spec["serviceAccountName"] = json!("ci");
    run_pod(&before, "operator", spec, "Running").await;

    fixture.operate("delete cluster dev -n garden-shop --yes", "erases its data in 24h");
    until("the Pods have stopped", async || host.pods().await.is_empty()).await;
    fixture = fixture.crash().await;
    let jane = fixture.person("jane");
    jane.sees("explain cluster dev", "`allot undelete cluster dev").await;
    jane.can("get clusters", "in 24h, at ");
    let namesake = jane.cluster("dev --pods").await;
    assert_eq!(code(Api::<Pod>::default_namespaced(namesake).get("db-0").await), 404);

    jane.cannot("undelete cluster dev", "pass `--as NAME`");
    jane.can("undelete cluster dev --as old", "Undeleted cluster old");
    let after = jane.cluster("old --pods").await;
    assert_eq!(wait_for_phase(&after, "db-0", "Running").await.uid(), database.uid());
    assert_eq!(host.volumes().await, volumes);
    wait_for_phase(&after, "operator", "Running").await;
    assert_ne!(read_token(&after).await, old_token);
    let account = Api::<ServiceAccount>::default_namespaced(after.clone()).get("ci").await.expect("the account");
    assert_eq!(account.labels()["app"], "ci");
    assert!(!can_read(&before).await, "a credential from before the deletion works again");

    jane.cannot("undelete cluster dev --as old", "nothing was undeleted");
    jane.can("delete cluster old --now", "");
    jane.cannot("undelete cluster old", "no deleted cluster old");
    until("the volume is gone", async || host.volumes().await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn administrator_gets_the_grace_and_an_undelete_restores_the_settings() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let admin = admin(&fixture).await;
    fixture.operate("create cluster notes", "Created");
    fixture.operate("delete cluster notes", "Until then, `allot undelete cluster notes` gives it back");
    fixture.operate("undelete cluster notes --write-kubeconfig notes", "Undeleted");
    assert!(fixture.env.path().join("notes").exists());
    fixture.operate("delete cluster notes", "Deleted cluster notes");
    // A script that repeats its deletion erases nothing.
    fixture.operate("delete cluster notes --now", "`allot delete cluster notes --now --yes` erases it");
    fixture.operate("delete cluster notes --now --yes", "Deleted the data of cluster notes");
    fixture.operate_until("undelete cluster notes", 1, "no deleted cluster notes").await;

    let _host = Host::add(&fixture, "lab").await;
    let jane = fixture.member("jane", "--team shop");
    jane.can("create cluster dev --pods", "Created");
    let settings = json!({"quota": {"pods": "3"}, "sleep": {"afterIdle": "2h"}});
    let patch = json!({"metadata": {"labels": {"cost-center": "42"}}, "spec": settings});
    let before = admin.can(Verb::Merge(patch), &request("dev")).await;
    let deleted = jane.can("delete cluster dev", "Its Pods stop now");
    assert!(!deleted.contains("24h"), "it has no volume: {deleted}");

    // A member could not have set that quota.
    jane.can("undelete cluster dev", "Undeleted");
    let mut after = admin.can(Verb::Get, &request("dev")).await;
    after["spec"].as_object_mut().expect("a spec").remove("undelete");
    assert_eq!((&after["spec"], &after["metadata"]["labels"]), (&before["spec"], &before["metadata"]["labels"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_cluster_is_named_where_it_is_in_the_way_and_a_member_ends_its_grace() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    fixture.operate("quota team shop --storage 1Gi", "storage=1Gi");
    let jane = fixture.member("jane", "--team shop");
    run_database(&jane.cluster("dev --pods").await).await;
    jane.can("delete cluster dev", "erases its data in 24h");
    fixture.operate_until("delete host lab", 1, "allot delete cluster dev -n garden-shop --now").await;
    fixture.operate_until("delete team shop", 1, "the data of dev (Cluster garden-shop/").await;
    admin(&fixture).await.cannot(Verb::Delete, &builtin("Namespace", "garden-shop"), &["the data of dev"]).await;

    let claims = Api::<PersistentVolumeClaim>::default_namespaced(jane.cluster("next --pods").await);
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let claim = serde_json::from_value(json!({"metadata": {"name": "data"}, "spec": spec})).expect("a claim");
    let refusal = claims.create(&Default::default(), &claim).await.expect_err("the quota is full").to_string();
    assert!(refusal.contains("deleted clusters count until their grace ends: dev (until "), "{refusal}");

    jane.can("delete cluster dev --now --yes", "Deleted the data of cluster dev");
    until("the volume is gone", async || host.volumes().await.is_empty()).await;
    assert_eq!(host.count_starts("db").await, 1, "the end of the grace has started a Pod");
    until("the claim fits", async || claims.create(&Default::default(), &claim).await.is_ok()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn end_of_a_grace_spares_a_newer_namesake_whose_volumes_keep_the_team() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let (host, admin) = (Host::add(&fixture, "lab").await, admin(&fixture).await);
    add_purpose(&admin, "apart", json!({"namespace": "allot-clusters"})).await;
    let jane = fixture.member("jane", "--team shop");
    jane.can("create cluster dev", "Created");
    let older = cluster_of(&admin, "dev").await;
    jane.can("delete cluster dev", "Deleted cluster dev");
    // Deletions are ordered by whole seconds.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;

    // A member cannot see this Cluster.
    run_database(&jane.cluster("dev --pods --purpose apart").await).await;
    let volumes = host.volumes().await;
    jane.can("delete cluster dev", "Deleted cluster dev");

    jane.can("delete cluster dev --now --yes", "Deleted the data of cluster dev");
    let older = json!({"apiVersion": API_VERSION, "kind": "Cluster", "metadata": older["metadata"]});
    admin.wait_for(&older, Value::is_null).await;
    fixture.operate_until("delete team shop", 1, "the data of dev (Cluster allot-clusters/apart-").await;
    jane.can("undelete cluster dev", "Undeleted");
    wait_for_phase(&jane.connect("dev").await, "db-0", "Running").await;
    assert_eq!(host.volumes().await, volumes);
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_namesakes_keep_their_creators_and_are_erased_one_at_a_time() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let admin = admin(&fixture).await;
    add_purpose(&admin, "slow", json!({"idleGrace": "72h"})).await;
    let (jane, bob) = (fixture.member("jane", "--team shop"), fixture.member("bob", "--team shop"));
    let mut clusters = Vec::new();
    for person in [&jane, &bob] {
        person.can("create cluster dev --purpose slow", "Created");
        clusters.push(cluster_of(&admin, "dev").await["metadata"]["name"].as_str().expect("a name").to_owned());
        person.can("delete cluster dev", "Deleted cluster dev");
        // Deletions are ordered by whole seconds.
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
    let janes = &clusters[0];

    fixture.operate_until("delete team shop", 1, "before their grace ends").await;
    bob.cannot("delete cluster dev --now --yes", &format!("`allot delete cluster {janes} "));
    jane.can("undelete cluster dev", &format!("`allot undelete cluster {janes} "));
    jane.cannot("delete cluster dev --now", "invited:shop:bob has created cluster dev");
    bob.can("delete cluster dev", "Deleted cluster dev");

    bob.can(&format!("delete cluster {} --now --yes", clusters[1]), "Deleted the data of cluster dev");
    bob.can(&format!("undelete cluster {janes}"), "Undeleted cluster dev");
    assert_eq!(cluster_of(&admin, "dev").await["metadata"]["name"], *janes);
    jane.can("delete cluster dev --now", "cluster dev");
}

#[tokio::test(flavor = "multi_thread")]
async fn undelete_obeys_the_quota_and_the_lifetime_and_serves_no_later_team() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let admin = admin(&fixture).await;
    add_purpose(&admin, "short", json!({"maxLifetime": "1h", "namespace": "allot-clusters"})).await;
    let jane = fixture.member("jane", "--team shop");
    let maps = Api::<ConfigMap>::default_namespaced(jane.cluster("dev --purpose short").await);
    create(&maps, json!({"metadata": {"name": "note"}})).await;
    let cluster = cluster_of(&admin, "dev").await;
    jane.can("delete cluster dev", "");
    // Lifetimes count in whole seconds.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;

    forbid_clusters(&fixture).await;
    jane.sees("top teams", "0/0").await;
    jane.cannot("undelete cluster dev", "team shop can have clusters=0");
    fixture.operate("quota team shop --clusters 1", "clusters=1");
    admin.can(Verb::Create, &undelete_request("dev")).await;
    let granted = admin.wait_for_reason(&request("dev"), "Ready", "ClusterReady").await;
    assert_eq!(granted["status"]["clusterRef"]["name"], cluster["metadata"]["name"]);
    assert!(granted["spec"]["lifetime"].as_str().is_some_and(|it| it.starts_with("59m")), "{granted}");
    admin.cannot(Verb::Merge(json!({"spec": {"lifetime": "1h"}})), &request("dev"), &["allows at most 59m"]).await;
    let maps = Api::<ConfigMap>::default_namespaced(jane.connect("dev").await);
    assert_eq!(code(maps.get("note").await), 200);

    jane.can("delete cluster dev --yes", "");
    replace_team(&fixture, &admin).await;
    admin.cannot(Verb::Create, &undelete_request("dev"), &["spec.undelete.name", "no deleted cluster dev"]).await;
    let mut complete = undelete_request("dev");
    complete["spec"]["purposes"] = json!(["short"]);
    admin.can(Verb::Create, &complete).await;
    admin.wait_for(&complete, |it| it["status"]["reason"] == "NotUndeletable").await;
    admin.can(Verb::Get, &cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_retained_elsewhere_blocks_the_command_and_keeps_its_purposes_and_lifetime() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let admin = admin(&fixture).await;
    add_purpose(&admin, "keep", json!({"deletionPolicy": "Retain", "namespace": "allot-clusters"})).await;
    add_purpose(&admin, "other", json!({})).await;
    let jane = fixture.member("jane", "--team shop");
    jane.can("create cluster db --purpose keep --lifetime 30m", "Created");
    jane.can("delete cluster db", "retains it and its data");
    fixture.operate_until("delete team shop", 1, "retained or in use: db (Cluster allot-clusters/keep-").await;

    let mut changed = undelete_request("db");
    changed["spec"]["purposes"] = json!(["other"]);
    admin.can(Verb::Create, &changed).await;
    admin.wait_for(&changed, |it| it["status"].to_string().contains("cluster db has the Purposes keep")).await;
    admin.can(Verb::Delete, &changed).await;
    admin.wait_for(&changed, Value::is_null).await;

    jane.can("undelete cluster db", "Undeleted");
    assert_eq!(admin.can(Verb::Get, &request("db")).await["spec"]["lifetime"], "30m");
}

#[tokio::test(flavor = "multi_thread")]
async fn retained_cluster_blocks_the_command_and_survives_the_deletion_of_its_team() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let (host, admin) = (Host::add(&fixture, "lab").await, admin(&fixture).await);
    add_purpose(&admin, "keep", json!({"deletionPolicy": "Retain"})).await;
    let jane = fixture.member("jane", "--team shop");
    run_database(&jane.cluster("db --pods --purpose keep").await).await;
    let (cluster, volumes) = (cluster_of(&admin, "db").await, host.volumes().await);
    let images = json!({"docker.io/library/web:1": format!("sha256:{}", "a".repeat(64))}).to_string();
    admin.can(Verb::Merge(json!({"metadata": {"annotations": {LOADED_IMAGES: images}}})), &cluster).await;
    jane.can("delete cluster db --now", "retains it and its data");
    jane.can("delete cluster db --now --yes", "its data is retained");
    jane.cannot("undelete cluster typo", "these can: db");
    jane.can("undelete cluster db", "Undeleted");
    jane.can("delete cluster db", "retains it and its data");
    fixture.operate_until("delete team shop", 1, "retained or in use: db (Cluster garden-shop/keep-").await;

    replace_team(&fixture, &admin).await;
    assert!(host.pods().await.is_empty());
    assert_eq!(host.volumes().await, volumes);
    admin.cannot(Verb::Create, &undelete_request("db"), &["no deleted cluster db"]).await;
    let name = cluster["metadata"]["name"].as_str().expect("a name");
    fixture.operate_until("get orphans", 0, name).await;
    let gone = json!({"apiVersion": API_VERSION, "kind": "Cluster", "metadata": cluster["metadata"]});
    admin.wait_for(&gone, Value::is_null).await;

    let listed = fixture.operate("get orphans", name);
    let id = listed.split_whitespace().find(|word| word.starts_with("c-")).expect("an ID");
    fixture.operate(&format!("orphan reattach {id}"), "Reattached");
    assert_eq!(admin.can(Verb::Get, &gone).await["metadata"]["annotations"][LOADED_IMAGES], images);
    replace_team(&fixture, &admin).await;
    fixture.operate_until("get orphans", 0, name).await;
    assert_eq!(host.volumes().await, volumes);
}
