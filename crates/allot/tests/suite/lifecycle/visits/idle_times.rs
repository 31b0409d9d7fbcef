//! The two idle times of a preview, and the backends that keep it awake.

use allotment_api::names::HOST_USAGE;
use allotment_fields::Fields as _;
use serde_json::{Value, json};

use super::listener::{Listener, Visitor};
use super::preview::{Backend, GATEWAY_API, GATEWAY_GROUP, Preview, add_host, ingress, manifest};
use crate::garden::Verb;
use crate::harness::embedded_only;
use crate::lifecycle::{add_purpose, admin, cluster_of, request};
use crate::steady_state::wait_until_writes_end;
use crate::teams::Fixture;
use crate::traffic::install;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): waits for several idle times"]
async fn visit_or_restart_returns_the_routes_and_only_silence_stops_the_pods() {
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    let listener = Listener::of(&fixture, "lab").await;
    fixture.member("jane", "--team shop");
    let preview = Preview::awake(&fixture, &host, "pr").await;
    let image = json!(preview.image());

    preview.idle_until(&fixture, "AwaitingVisit").await;
    preview.wait_for_routes(&host, Backend::Listener).await;
    assert_eq!(listener.visit(&preview.host_name, Visitor::Program, "/").await.status, 307);
    preview.wait_for_routes(&host, Backend::Pods).await;

    // The listener misses the visits during a restart, so its silence proves nothing.
    preview.idle_until(&fixture, "AwaitingVisit").await;
    preview.wait_for_routes(&host, Backend::Listener).await;
    let fixture = fixture.crash().await;
    preview.wait_for_routes(&host, Backend::Pods).await;
    assert!(host.pods().await.contains(&image));
    assert_eq!(host.count_starts("pr:1").await, 1, "the Pod has stopped in between");

    preview.set_idle_time(&fixture, "2s");
    preview.wait_for_reason("AwaitingVisit").await;
    assert!(host.pods().await.contains(&image), "the Pod has stopped after one idle time");
    preview.wait_for_reason("Idle").await;
    assert_eq!(host.pods().await, Vec::<Value>::new());
    preview.wait_for_routes(&host, Backend::Listener).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): waits for several idle times"]
async fn purpose_lets_a_published_cluster_sleep_unless_it_has_a_tls_or_grpc_backend() {
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    let listener = Listener::of(&fixture, "lab").await;
    add_purpose(&admin(&fixture).await, "preview", json!({"wakeOnVisit": true, "sleepAfterIdle": "2s"})).await;
    fixture.member("jane", "--team shop");
    let preview = Preview::deploy(&fixture, "pr", "--pods --purpose preview").await;
    let set_protocol = async |protocol: &str| {
        let annotations = json!({"nginx.ingress.kubernetes.io/backend-protocol": protocol});
        preview.user.can(Verb::Merge(json!({"metadata": {"annotations": annotations}})), &ingress("pr")).await;
    };

    set_protocol("HTTPS").await;
    wait_until_kept_awake(&preview, "Ingress default/pr").await;
    preview.wait_for_routes(&host, Backend::Pods).await;

    install(&preview.user.0, GATEWAY_GROUP, "GRPCRoute", "grpcroutes").await;
    let spec = json!({"parentRefs": [{"name": "main"}], "rules": [{"backendRefs": [{"name": "pr", "port": 80}]}]});
    let route = manifest(GATEWAY_API, "GRPCRoute", "orders", spec);
    preview.user.can(Verb::Create, &route).await;
    set_protocol("HTTP").await;
    wait_until_kept_awake(&preview, "GRPCRoute default/orders").await;
    preview.wait_for_routes(&host, Backend::Pods).await;

    preview.user.can(Verb::Delete, &route).await;
    preview.wait_for_reason("Idle").await;
    let starts = host.count_starts("pr:1").await;
    assert_eq!(listener.visit(&preview.host_name, Visitor::Program, "/").await.status, 307);
    assert_eq!(host.count_starts("pr:1").await, starts + 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): waits for several idle times"]
async fn sleeping_previews_cause_no_writes() {
    embedded_only!("kube-apiserver and the Lease write continuously");
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    Listener::of(&fixture, "lab").await;
    fixture.member("jane", "--team shop");
    let unused = Preview::asleep(&fixture, &host, "unused").await;
    let used = Preview::awake(&fixture, &host, "used").await;
    // With a short idle time, a write in each one would show.
    for preview in [&unused, &used] {
        preview.set_idle_time(&fixture, "2s");
        preview.wait_for_reason("Idle").await;
    }
    wait_until_writes_end(&used.admin.0).await;

    // A sleeping cluster reports the same entries as an awake one.
    for preview in [&unused, &used] {
        let cluster = cluster_of(&preview.admin, &preview.name).await;
        let report = cluster.entry("metadata.annotations", HOST_USAGE).expect("a report");
        let report: Value = serde_json::from_str(report).expect("JSON");
        assert_eq!(report["used"]["pods"], "0", "{report}");
        assert!(report["used"]["services"].is_string(), "{report}");
    }
}

async fn wait_until_kept_awake(preview: &Preview, object: &str) {
    let names_it = |condition: &Value| condition["reason"] == "KeptAwake" && condition.text("message").contains(object);
    preview.admin.wait_for(&request(&preview.name), |it| it.list("status.conditions").iter().any(names_it)).await;
}
