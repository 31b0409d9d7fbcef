//! Tests that a team's SeedBindings hold in Gardener.

use allotment_api::requests::{Cluster, ClusterRequest};
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::faults::start;
use super::garden::{ensure, seed_manifest};
use super::gardenlet::{Behavior, send_heartbeat};
use super::{AREA, Platform, SHOOT, only_shoot};
use crate::agent::fixture::{apply, condition};
use crate::harness::{eventually, wait_for};
use crate::requests::is_ready;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn shoot_stays_in_the_area_that_its_team_had() {
    let (platform, garden) = start(Behavior::Pretend).await;
    let mut abroad = seed_manifest("abroad");
    abroad["metadata"]["labels"] = json!({AREA: "us"});
    ensure(&garden.admin, &abroad).await;
    send_heartbeat(&garden.admin, "abroad").await.expect("a write");
    let jane = platform.fixture.member("jane", "--team shop");

    // No Seed has this label, and neither has the ProviderConfig.
    platform.bind_team("example.com/certified", "true").await;
    jane.is_denied(&format!("request dev --purpose mcp {SHOOT} --wait"), "has no known location");

    platform.bind_team(AREA, "eu").await;
    let requests = Api::<ClusterRequest>::namespaced(platform.admin.clone(), "garden-shop");
    wait_for(&requests, "dev", is_ready).await;
    assert_eq!(only_shoot(&garden).await.data["spec"]["seedName"], "lab");
    jane.is_denied(&format!("request shared --purpose workload {SHOOT} --wait"), "has no known location");

    remove_selector_with_a_cluster_config(&platform).await;
    eventually(async || {
        let shoot = only_shoot(&garden).await;
        assert_eq!(shoot.data["spec"]["seedSelector"], json!({"matchLabels": {AREA: "eu"}}));
        if shoot.data["spec"]["purpose"] == "production" { Ok(()) } else { Err(shoot.data) }
    })
    .await;

    platform.check("backup saved --data-dir data", 0, "Wrote");
    let platform = Platform::of(platform.fixture.restore("saved").await).await;
    platform.fixture.wipe_status("Cluster").await;
    platform.bind_team(AREA, "us").await;
    let requests = Api::<ClusterRequest>::namespaced(platform.admin.clone(), "garden-shop");
    wait_for(&requests, "dev", |it| is_ready(it) && condition(it, "OutOfPolicy", "reason") == "LocationNotAllowed")
        .await;
    assert_eq!(only_shoot(&garden).await.data["spec"]["seedSelector"], json!({"matchLabels": {AREA: "eu"}}));
}

async fn remove_selector_with_a_cluster_config(platform: &Platform) {
    let group = allotment_api::gardener::GROUP;
    let config = json!({"apiVersion": format!("{group}/v1alpha1"), "kind": "ClusterConfig",
        "metadata": {"name": "anywhere", "namespace": "garden-shop"},
        "spec": {"shootTemplate": {"spec": {"purpose": "production", "seedSelector": null}}}});
    apply(&platform.admin, config).await;

    let clusters = Api::<Cluster>::namespaced(platform.admin.clone(), "garden-shop");
    let name = clusters.list(&Default::default()).await.expect("a list").items.remove(0).name_any();
    let patch = json!({"spec": {"clusterConfigRef": {"apiGroup": group, "kind": "ClusterConfig", "name": "anywhere"}}});
    clusters.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await.expect("a write");
}
