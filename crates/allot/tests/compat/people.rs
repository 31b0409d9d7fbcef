//! Checks that a creator and two blocked people have the access that a release gave them, and no more.

use allotment_api::names::HOLDER_LEFT;
use allotment_testutil::polling::eventually;
use kube::Client;

use crate::checks::DATA;
use crate::fixture::Fixture;
use crate::objects::get;

const OMAR: &str = "oidc:omar@example.com";

pub(crate) async fn creator_manages_only_their_own_clusters(fixture: Fixture) {
    let fixture = fixture.start(DATA).await;
    let recorded = get(&fixture.client("carl").await, "/api/v1/namespaces/default/configmaps/hello").await;
    assert_eq!(recorded["data"]["from"], "carl");

    // The cluster `mine` is Jane's.
    for arguments in ["connect cluster mine", "delete cluster mine --yes", "create snapshot first --cluster own"] {
        let error = run_as(&fixture, "carl", arguments).expect_err(arguments);
        assert!(error.contains("forbidden"), "allot {arguments}: {error}");
    }

    for arguments in ["create cluster second", "delete cluster own"] {
        assert_eq!(run_as(&fixture, "carl", arguments), Ok(()), "allot {arguments}");
    }
}

pub(crate) async fn blocks_hold_until_they_are_lifted(fixture: Fixture) {
    let fixture = fixture.start(DATA).await;

    // Jane has shared this cluster with Gus, whom her team has blocked since.
    let use_share = || run_as(&fixture, "gus", "get kubeconfig mine -n garden-retail");
    let error = use_share().expect_err("Gus is blocked in the team");
    assert!(error.contains("blocked"), "{error}");
    assert_eq!(run_as(&fixture, "gus", "get clusters"), Ok(()), "the block has spread to his own team");

    // The upgrade makes the end of the share final, so only a new one works after the block.
    let list = "get accessrequests -n garden-retail -o json";
    eventually(async || fixture.output(list).contains(HOLDER_LEFT).then_some(()).ok_or("no mark")).await;
    fixture.assert_runs("unblock invited:travel:gus --team retail");
    eventually(async || use_share().err().filter(|error| !error.contains("is blocked")).ok_or("the block")).await;
    eventually(async || run_as(&fixture, "jane", "share cluster mine --user invited:travel:gus -n garden-retail"))
        .await;
    eventually(async || use_share()).await;

    let admin = fixture.client("admin").await;
    assert_eq!(list_as_agent(&admin, "oidc:ann@example.com").await, Ok(()));
    let error = list_as_agent(&admin, OMAR).await.expect_err("Omar is blocked on the platform");
    assert!(error.contains("blocked"), "{error}");
    fixture.assert_runs(&format!("unblock {OMAR}"));
    eventually(async || list_as_agent(&admin, OMAR).await).await;
}

/// Runs a command with a person's recorded login. The error is the command's message.
fn run_as(fixture: &Fixture, person: &str, arguments: &str) -> Result<(), String> {
    let output = fixture.command(arguments).env("HOME", fixture.path(person)).output().expect("run allot");
    if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
}

/// Lists the clusters of the team `travel` as a user of the group that can view them. The recording has no issuer.
async fn list_as_agent(admin: &Client, user: &str) -> Result<(), String> {
    let request = http::Request::get("/apis/cluster.openmcp.cloud/v1alpha1/namespaces/garden-travel/clusterrequests")
        .header("Impersonate-User", user)
        .header("Impersonate-Group", "oidc:agents")
        .body(Vec::new());
    admin.request_text(request.expect("a valid request")).await.map(drop).map_err(|error| error.to_string())
}
