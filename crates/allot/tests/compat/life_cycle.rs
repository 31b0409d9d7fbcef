//! Continues what a release had begun: a member's login, a sleep, a move and the grace of a deleted cluster.

use allotment_fields::Fields as _;
use allotment_testutil::polling::eventually;
use kube::Client;
use serde_json::{Value, json};

use crate::checks::DATA;
use crate::fixture::Fixture;
use crate::objects::{get, patch, text};
use crate::superset::check_superset;

const PODS: &str = "/api/v1/namespaces/default/pods";
/// The copies of all Pods in the namespace `default` of a host's clusters.
const COPIES: &str = "/api/v1/pods?labelSelector=virtual.allotment.dev/namespace%3Ddefault";

pub(crate) async fn login_keeps_its_team_and_its_cluster(fixture: Fixture) {
    let fixture = fixture.start(DATA).await;
    let as_jane = |arguments: &str| {
        let output = fixture.command(arguments).env("HOME", fixture.path("jane")).output().expect("run allot");
        assert!(output.status.success(), "allot {arguments}: {output:?}");
        serde_json::from_slice::<Value>(&output.stdout).expect(arguments)
    };
    let identity = json!({"user": "invited:retail:jane", "teams": ["retail"]});
    assert_eq!(check_superset(&identity, &as_jane("whoami -o json")), Ok(()));
    assert_eq!(as_jane("create cluster second -o json")["namespace"], "garden-retail");

    let recorded = get(&fixture.client("jane").await, "/api/v1/namespaces/default/configmaps/hello").await;
    assert_eq!(recorded["data"]["from"], "jane");
}

pub(crate) async fn sleeping_cluster_wakes(fixture: Fixture) {
    let fixture = fixture.start(DATA).await;
    let cluster = fixture.client("nap").await;
    let host = fixture.client("host").await;
    let pod = only_pod(&cluster).await;
    assert!(!has_copy(&host, &pod).await);
    fixture.assert_runs("wake cluster nap -n team-a --no-wait");
    wait_for_copy(&host, &pod).await;
}

pub(crate) async fn move_finishes(fixture: Fixture) {
    let fixture = fixture.start(DATA).await;
    let old_host = fixture.client("old-host").await;
    let new_host = fixture.client("host").await;
    let pod = only_pod(&fixture.client("moving").await).await;
    assert!(has_copy(&old_host, &pod).await && !has_copy(&new_host, &pod).await);

    let copy = &get(&old_host, COPIES).await["items"][0]["metadata"];
    let path = format!("/api/v1/namespaces/{}/pods/{}", text(&copy["namespace"]), text(&copy["name"]));
    assert_eq!(patch(&old_host, &path, &json!({"metadata": {"finalizers": null}})).await, Ok(()));
    wait_for_copy(&new_host, &pod).await;
}

pub(crate) async fn deleted_cluster_comes_back(fixture: Fixture) {
    let fixture = fixture.start(DATA).await;
    fixture.assert_runs("undelete cluster notes -n team-a");
    fixture.assert_runs("connect cluster notes -n team-a --write-kubeconfig notes.kubeconfig");

    let recorded = get(&fixture.client("notes").await, "/api/v1/namespaces/default/configmaps/hello").await;
    assert_eq!(recorded["data"]["from"], "notes");
}

/// Returns the UID of a cluster's Pod.
async fn only_pod(cluster: &Client) -> String {
    let pods = get(cluster, PODS).await;
    let [pod] = pods.list("items") else { panic!("expected one Pod: {pods}") };
    text(&pod["metadata"]["uid"]).to_owned()
}

/// A copy's metadata names the UID of its source.
async fn has_copy(host: &Client, uid: &str) -> bool {
    get(host, COPIES).await.list("items").iter().any(|copy| copy["metadata"].to_string().contains(uid))
}

async fn wait_for_copy(host: &Client, uid: &str) {
    eventually(async || if has_copy(host, uid).await { Ok(()) } else { Err(format!("Pod {uid} has no copy")) }).await;
}
