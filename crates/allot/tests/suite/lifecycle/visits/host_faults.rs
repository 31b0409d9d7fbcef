//! Previews on a host whose admission rejects their routes or fails, or whose controller cannot reach the listener.

use allotment_fields::Fields as _;
use allotment_framework::watch_json;
use allotment_testkit::simulated_node::PODS_CONTROLLER;
use futures::StreamExt as _;
use kube::runtime::watcher::Event;
use serde_json::{Value, json};

use super::listener::Listener;
use super::preview::{Backend, NETWORKING, Preview, add_host, ingress, manifest};
use crate::garden::{User, Verb};
use crate::harness::kube_apiserver_in_soak;
use crate::lifecycle::host::config;
use crate::lifecycle::{pod_spec, request, until};
use crate::teams::Fixture;

const ADMISSION: &str = "admissionregistration.k8s.io/v1";

#[tokio::test(flavor = "multi_thread")]
async fn preview_stays_awake_behind_a_failed_controller_and_a_stop_returns_its_routes() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    let class = json!({"apiVersion": NETWORKING, "kind": "IngressClass", "metadata": {"name": "cloud"},
        "spec": {"controller": PODS_CONTROLLER}});
    User(host.client.clone()).can(Verb::Create, &class).await;
    let classes = "--ingress-class public --ingress-class cloud --ingress-namespace edge";
    fixture.operate(&format!("create host lab {classes}"), "is ready");
    fixture.member("jane", "--team shop");
    let preview = Preview::awake(&fixture, &host, "pr").await;
    let has_failed = |condition: &Value| {
        condition["reason"] == "NotRouted" && condition.text("message").contains("through IngressClass cloud")
    };
    preview.admin.wait_for(&config("lab"), |it| it.list("status.conditions").iter().any(has_failed)).await;
    let set_class = async |class: &str| {
        preview.user.can(Verb::Merge(json!({"spec": {"ingressClassName": class}})), &ingress("pr")).await;
        until("the host has the class", async || {
            preview.ingress_copy(&host).await["spec"]["ingressClassName"] == class
        })
        .await;
    };

    set_class("cloud").await;
    preview.set_idle_time(&fixture, "2s");
    wait_for_message(&preview, "KeptAwake", "Ingress default/pr uses IngressClass cloud").await;
    preview.wait_for_routes(&host, Backend::Pods).await;

    // The host's other entrances work. The Job keeps the preview in its second idle time.
    let spec = json!({"template": {"spec": pod_spec("work", "Never")}});
    preview.user.can(Verb::Create, &manifest("batch/v1", "Job", "work", spec)).await;
    set_class("public").await;
    preview.wait_for_routes(&host, Backend::Listener).await;

    // The host is a cluster of this platform, so only a watch is sure to see its last state.
    let mut changes = watch_json(host.client.clone(), &format!("/apis/{NETWORKING}/ingresses"), Default::default());
    while !matches!(changes.next().await, Some(Ok(Event::InitDone))) {}
    let returned = async {
        loop {
            let Some(Ok(Event::Apply(copy))) = changes.next().await else { panic!("the route has not returned") };
            if !copy.to_string().contains(r#""name":"visits""#) {
                return;
            }
        }
    };
    tokio::join!(fixture.server.interrupt(), returned);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): waits for the delay of a route"]
async fn rejected_route_leaves_a_preview_asleep_but_a_rejected_service_wakes_it() {
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    Listener::of(&fixture, "lab").await;
    fixture.member("jane", "--team shop");
    let preview = Preview::asleep(&fixture, &host, "pr").await;
    let operator = User(host.client.clone());
    let copy = preview.ingress_copy(&host).await;
    let namespace = copy.text("metadata.namespace");
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": {"name": copy.text("metadata.name"), "namespace": namespace}});
    deny_the_listener(&operator).await;
    until("the policy takes effect", async || operator.send(&Verb::Merge(json!({})), &ingress).await.is_err()).await;

    // The syncer cannot revert this edit, so the provider sees the same as with a syncer that is behind.
    let mut rules = copy["spec"]["rules"].clone();
    rules[0]["http"]["paths"][0]["backend"]["service"]["name"] = json!("other");
    operator.can(Verb::Merge(json!({"spec": {"rules": rules}})), &ingress).await;
    wait_for_message(&preview, "Idle", "the host has not pointed Ingress default/pr").await;
    assert_eq!(host.count_starts("pr:1").await, 0);

    // Without its Service, no route can lead to the listener.
    let service = json!({"apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "visits", "namespace": namespace}});
    operator.can(Verb::Delete, &service).await;
    wait_for_message(&preview, "KeptAwake", "the host rejects the Service").await;
    preview.wait_for_routes(&host, Backend::Pods).await;
    assert_eq!(host.count_starts("pr:1").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): the regular run covers a wake"]
async fn wake_after_a_move_waits_until_the_new_host_has_the_routes() {
    let fixture = Fixture::new().await;
    let old = add_host(&fixture, "old").await;
    Listener::of(&fixture, "old").await;
    let jane = fixture.member("jane", "--team shop");
    let preview = Preview::asleep(&fixture, &old, "pr").await;
    let new = add_host(&fixture, "new").await;
    Listener::of(&fixture, "new").await;

    // The webhook's Service does not exist, so each copy gets an error. A rejection would count as a result.
    let operator = User(new.client.clone());
    let webhook = json!({"name": "routes.example.com", "rules": [rule("CREATE", &["ingresses", "httproutes"])],
        "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"namespace": "edge", "name": "missing"}}});
    let configuration = json!({"apiVersion": ADMISSION, "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "routes"}, "webhooks": [webhook]});
    operator.can(Verb::Create, &configuration).await;
    fixture.operate_until("host drain old", 0, "Host old has no clusters").await;

    let paused = new.pause().await;
    jane.can("wake cluster pr --no-wait", "Submitted");
    preview.wait_for_reason("Waking").await;
    until("the new host has a Pod", async || !new.pods().await.is_empty()).await;

    // A wake that took the cluster for one without routes would now point them at Pods that are not ready.
    operator.can(Verb::Delete, &configuration).await;
    preview.wait_for_routes(&new, Backend::Listener).await;
    drop(paused);
    preview.wait_for_routes(&new, Backend::Pods).await;
}

/// Makes a host reject a new Service for visits, and each update that points an Ingress at it.
async fn deny_the_listener(operator: &User) {
    let rules = [rule("CREATE", &["services"]), rule("UPDATE", &["ingresses"])];
    let expression = "request.kind.kind == 'Service' ? object.metadata.name != 'visits' \
                      : object.spec.rules[0].http.paths[0].backend.service.name != 'visits'";
    let policy = json!({"apiVersion": ADMISSION, "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "visits"},
        "spec": {"matchConstraints": {"resourceRules": rules}, "validations": [{"expression": expression}]}});
    operator.can(Verb::Create, &policy).await;
    let binding = json!({"apiVersion": ADMISSION, "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": "visits"}, "spec": {"policyName": "visits", "validationActions": ["Deny"]}});
    operator.can(Verb::Create, &binding).await;
}

fn rule(operation: &str, resources: &[&str]) -> Value {
    json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": [operation], "resources": resources})
}

/// Waits until a condition of the preview's request has this reason, and a message with this text.
async fn wait_for_message(preview: &Preview, reason: &str, text: &str) {
    let matches = |condition: &Value| condition["reason"] == reason && condition.text("message").contains(text);
    preview.admin.wait_for(&request(&preview.name), |it| it.list("status.conditions").iter().any(matches)).await;
}
