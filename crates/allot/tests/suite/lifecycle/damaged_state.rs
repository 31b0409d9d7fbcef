//! A record of a sleep or a move that does not parse stops the action, and is reported.

use allotment_api::names::{MOVE, SLEEP};
use serde_json::json;

use super::host::Host;
use super::{admin, cluster_of, request, run_database, until, wait_for_phase};
use crate::garden::Verb;
use crate::harness::kube_apiserver_in_soak;
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn damaged_record_is_reported_and_the_cluster_can_be_repaired_or_deleted() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = Host::add(&fixture, "lab").await;
    let admin = admin(&fixture).await;
    let jane = fixture.member("jane", "--team shop");
    let dev = jane.cluster("dev --pods").await;
    run_database(&dev).await;
    jane.can("sleep cluster dev", "sleeps");
    let cluster = cluster_of(&admin, "dev").await;
    let annotate = async |key: &str, value: Option<&str>| {
        admin.can(Verb::Merge(json!({"metadata": {"annotations": {key: value}}})), &cluster).await;
    };

    annotate(SLEEP, Some(r#"{"phase":"#)).await;
    admin.wait_for_reason(&request("dev"), "Sleeping", "StateDamaged").await;
    jane.sees("explain cluster dev", &format!("annotation {SLEEP} of Cluster")).await;
    jane.cannot("wake cluster dev", "is damaged");
    admin.wait_for(&cluster, |it| it["status"].to_string().contains("is damaged")).await;
    assert!(host.pods().await.is_empty());
    assert_eq!(cluster_of(&admin, "dev").await["metadata"]["annotations"][SLEEP], r#"{"phase":"#);

    annotate(SLEEP, None).await;
    wait_for_phase(&dev, "db-0", "Running").await;

    annotate(MOVE, Some("lab")).await;
    admin.wait_for_reason(&request("dev"), "Moving", "StateDamaged").await;
    jane.can("delete cluster dev --now", "");
    until("the host has no Pod", async || host.pods().await.is_empty()).await;
}
