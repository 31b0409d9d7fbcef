//! The writes that wake a preview, and those that do not.

use serde_json::{Value, json};

use super::listener::{Listener, Visitor};
use super::preview::{Backend, Preview, add_host, manifest, workload};
use crate::garden::{Verb, builtin};
use crate::lifecycle::host::Host;
use crate::lifecycle::{pod_spec, run_pod, until};
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): waits for two idle times"]
async fn only_jobs_and_writes_that_need_a_webhook_wake_a_preview() {
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    let listener = Listener::of(&fixture, "lab").await;
    fixture.member("jane", "--team shop");
    check_job(&fixture, &host).await;
    check_slow_server(&fixture, &host, &listener).await;
    check_webhook(&fixture, &host).await;
    check_stateful_set(&fixture, &host, &listener).await;
}

async fn check_job(fixture: &Fixture, host: &Host) {
    let preview = Preview::asleep(fixture, host, "migrated").await;
    let job = manifest("batch/v1", "Job", "migration", json!({"template": {"spec": pod_spec("migration", "Never")}}));
    preview.user.can(Verb::Create, &job).await;
    until("the Job runs", async || host.count_starts("migration").await == 1).await;
    preview.wait_for_routes(host, Backend::Pods).await;
    until("the application runs", async || host.count_starts("migrated:1").await == 1).await;
}

/// Neither a Job nor a visitor gets ahead of a server that is slow to start. A server that was not ready delays no Job.
async fn check_slow_server(fixture: &Fixture, host: &Host, listener: &Listener) {
    let preview = Preview::awake(fixture, host, "slow").await;
    run_pod(&preview.user.0, "broken", pod_spec("unready", "Always"), "Running").await;
    preview.idle_until(fixture, "Idle").await;
    let paused = host.pause().await;

    let job = manifest("batch/v1", "Job", "hook", json!({"template": {"spec": pod_spec("hook", "Never")}}));
    preview.user.can(Verb::Create, &job).await;
    preview.wait_for_reason("Waking").await;
    // The redirect comes before a proxy's timeout, and gives the Job's Pod ample time to reach the host.
    assert_eq!(listener.visit(&preview.host_name, Visitor::Program, "/").await.status, 307);
    let copies = Value::from(preview.copies(host, "v1", "Pod").await).to_string();
    assert!(copies.contains(r#""image":"slow:1""#) && !copies.contains(r#""image":"hook""#), "{copies}");

    drop(paused);
    until("the Job runs", async || host.count_starts("hook").await == 1).await;
    // The wake itself waits a minute for the broken server, and its end would release any Job.
    preview.wait_for_reason("Waking").await;
}

async fn check_webhook(fixture: &Fixture, host: &Host) {
    let preview = Preview::asleep(fixture, host, "checked").await;
    let activity = preview.activity().await;
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"], "operations": ["CREATE"]});
    let webhook = json!({"name": "secrets.example.com", "rules": [rule], "sideEffects": "None", "timeoutSeconds": 1,
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"service": {"namespace": "default", "name": "checked", "port": 80}}});
    let configuration = json!({"apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration", "metadata": {"name": "secrets"}, "webhooks": [webhook]});
    preview.user.can(Verb::Create, &configuration).await;
    preview.user.can(Verb::Create, &builtin("ConfigMap", "default/note")).await;
    assert_eq!(preview.activity().await, activity, "no webhook checks a ConfigMap");
    assert_eq!(preview.copies(host, "v1", "Pod").await, Vec::<Value>::new());

    // The simulated Pod serves no webhook, so the write fails after the wake.
    let rejection = preview.user.send(&Verb::Create, &builtin("Secret", "default/key")).await;
    let message = rejection.expect_err("the webhook does not respond").to_string();
    assert!(message.contains("secrets.example.com"), "{message}");
    until("the webhook's Pod runs", async || host.count_starts("checked:1").await == 1).await;
    preview.wait_for_routes(host, Backend::Pods).await;
}

async fn check_stateful_set(fixture: &Fixture, host: &Host, listener: &Listener) {
    let preview = Preview::awake(fixture, host, "web").await;
    let mut set = workload("StatefulSet", "db");
    set["spec"]["serviceName"] = json!("db");
    // The update of the second Pod would wait for the first to be ready.
    set["spec"]["replicas"] = json!(2);
    preview.user.can(Verb::Create, &set).await;
    preview.user.wait_for(&set, |it| it["status"]["readyReplicas"] == 2).await;
    preview.idle_until(fixture, "Idle").await;

    preview.set_image("StatefulSet", "db", "db:2").await;
    // A member without a claim waits for its turn, which comes after the wake.
    preview.wait_for_stopped_pods(&["db:2", "web:1"]).await;
    assert_eq!(preview.copies(host, "v1", "Pod").await, Vec::<Value>::new());
    assert_eq!(listener.visit(&preview.host_name, Visitor::Program, "/").await.status, 307);
    until("the new version runs", async || host.count_starts("db:2").await == 2).await;
    assert_eq!(host.count_starts("db:1").await, 2, "the old version has started again");
}
