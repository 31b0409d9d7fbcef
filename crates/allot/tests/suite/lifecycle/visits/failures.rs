//! Visits to a preview that cannot wake, has moved or has no leader.

use allotment_api::names::ACTIVE_AT;
use allotment_testkit::ports;
use serde_json::{Value, json};

use super::listener::{Listener, Visitor};
use super::preview::{Backend, Preview, add_host};
use crate::etcd::EtcdCluster;
use crate::garden::{User, Verb};
use crate::harness::{LEADER_MESSAGE, Server, TestEnv, allot, client, embedded_only, until};
use crate::lifecycle::cluster_of;
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): the regular run covers a wake"]
async fn full_quota_and_requested_sleep_win_over_a_visit() {
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    let listener = Listener::of(&fixture, "lab").await;
    let jane = fixture.member("jane", "--team shop");
    let preview = Preview::asleep(&fixture, &host, "pr").await;

    // A container without a request gets 10m on the host.
    fixture.operate("quota team shop --cpu 5m", "cpu=5m");
    jane.sees("top teams", "/5m").await;
    listener.wait_until_unavailable(&preview.host_name).await;
    assert_eq!(host.count_starts("pr:1").await, 0);
    fixture.operate("quota team shop --cpu 1", "cpu=1");
    listener.wait_for_status(&preview.host_name, Visitor::Program, 307).await;
    preview.wait_for_routes(&host, Backend::Pods).await;

    jane.can("sleep cluster pr", "");
    preview.wait_for_reason("SleepRequested").await;
    preview.wait_for_routes(&host, Backend::Listener).await;
    listener.wait_until_unavailable(&preview.host_name).await;
    assert_eq!(host.pods().await, Vec::<Value>::new());
    assert_eq!(host.count_starts("pr:1").await, 1);
    jane.can("wake cluster pr", "is awake");
    preview.wait_for_routes(&host, Backend::Pods).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): the regular run covers a wake"]
async fn moved_preview_sleeps_until_a_visit_on_its_new_host() {
    let fixture = Fixture::new().await;
    let old = add_host(&fixture, "old").await;
    let old_listener = Listener::of(&fixture, "old").await;
    fixture.member("jane", "--team shop");
    let preview = Preview::asleep(&fixture, &old, "pr").await;
    let new = add_host(&fixture, "new").await;
    let new_listener = Listener::of(&fixture, "new").await;

    fixture.operate_until("host drain old", 0, "Host old has no clusters").await;
    preview.wait_for_routes(&new, Backend::Listener).await;
    old_listener.wait_for_status(&preview.host_name, Visitor::Browser, 404).await;
    preview.wait_for_reason("Idle").await;
    assert_eq!(new.pods().await, Vec::<Value>::new());

    new_listener.wait_for_status(&preview.host_name, Visitor::Program, 307).await;
    preview.wait_for_routes(&new, Backend::Pods).await;
    assert_eq!(new.count_starts("pr:1").await, 1);
    assert_eq!(old.count_starts("pr:1").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs etcd"]
async fn standby_records_a_visit_and_the_next_leader_wakes_the_preview() {
    embedded_only!("the replicas of `allot up` have the same listener, and cost less");
    let etcd = EtcdCluster::start().await;
    let etcd_flags = etcd.flags();
    let mut flags: Vec<&str> = etcd_flags.iter().map(String::as_str).collect();
    // The standby must not lead before the test allows it.
    flags.extend(["--lease-duration", "10m"]);
    let fixture = Fixture::start(TestEnv::new(), &flags).await;
    let host = add_host(&fixture, "lab").await;
    let listener = Listener::of(&fixture, "lab").await;
    fixture.member("jane", "--team shop");
    let preview = Preview::asleep(&fixture, &host, "pr").await;
    let activity = preview.activity().await;

    let Fixture { server: leader, env } = fixture;
    let mut command = allot(&env);
    command.arg("up").args(&etcd_flags);
    let [port] = ports::unused().expect("a port");
    let standby = Server::launch_at(&env, command, "standby.log", port, &env.path().join("standby")).await;
    standby.wait_for_log("serving virtual clusters to the Pods of a host").await;
    let admin = User(client(&env.path().join("standby/kubeconfig")).await);

    // Both replicas listen on one port, so only the leader's end makes sure that the standby gets the visit.
    leader.kill();
    until("the standby has recorded the visit", async || {
        listener.wait_for_status(&preview.host_name, Visitor::Browser, 503).await;
        cluster_of(&admin, "pr").await["metadata"]["annotations"][ACTIVE_AT] != activity
    })
    .await;
    assert!(!standby.log().contains(LEADER_MESSAGE), "{}", standby.log());

    // The host's kubeconfig names the first replica.
    let _first = Server::start_with(&env, &flags).await;
    let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": "allot-controllers", "namespace": "allot-system"}});
    admin.can(Verb::Merge(json!({"spec": {"leaseDurationSeconds": 1}})), &lease).await;
    preview.wait_for_routes(&host, Backend::Pods).await;
    until("the application runs", async || host.count_starts("pr:1").await == 1).await;
}
