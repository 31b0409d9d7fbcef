//! What installing, reconciling, updating and pruning do to objects.

use serde_json::{Value, json};

use super::fixture::{Cluster, VERSION, column, config_map, config_map_path, crd, manifest, marked, payload};
use crate::harness::{Server, TestEnv, embedded_only};

const SECRET: &str = "/api/v1/namespaces/shop/secrets/token";
const OPERATOR: &str = "/apis/config.openshift.io/v1/clusteroperators/shop/status";

#[tokio::test]
async fn manages_objects_on_a_logical_cluster() {
    embedded_only!("the audit log test runs the same steps on kube-apiserver");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    manage_objects(&Cluster::logical(&env, &[]).await).await;
}

#[tokio::test]
async fn writes_a_component_before_it_waits_for_its_workloads() {
    embedded_only!("the order does not depend on the API server");
    const WEB: &str = "/apis/apps/v1/namespaces/default/deployments/web/status";
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let cluster = Cluster::logical(&env, &[]).await;
    for (generation, version) in [(1, "1.0.0"), (2, "2.0.0")] {
        let pod = json!({"containers": [{"name": "web", "image": format!("web:{version}")}]});
        let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": pod});
        let spec = json!({"spec": {"selector": {"matchLabels": {"app": "web"}}, "template": template}});
        let manifests = [
            ("10_web", manifest("apps/v1", "Deployment", "default/web", spec)),
            ("10_web", config_map("mounted", json!({"version": version}))),
            ("20_next", config_map("next", json!({"version": version}))),
        ];
        let command = cluster.command(&["apply", &payload(&env, version, &manifests)]);
        let applying = tokio::process::Command::from(command).kill_on_drop(true).output();
        cluster.wait_for(&config_map_path("mounted"), |it| it["data"]["version"] == version).await;
        cluster.wait_for_condition("Progressing", "message", "waiting on web").await;
        assert_ne!(cluster.get(&config_map_path("next")).await["data"]["version"], "2.0.0");
        let status = json!({"observedGeneration": generation,
            "replicas": 1, "updatedReplicas": 1, "readyReplicas": 1, "availableReplicas": 1});
        cluster.send("PATCH", WEB, json!({"status": status})).await;
        assert!(applying.await.expect("allot runs").status.success());
    }
}

pub(super) async fn manage_objects(cluster: &Cluster<'_>) {
    let first = first_release(cluster.env);
    assert_eq!(cluster.run(&["apply", &first])["written"], 10);
    assert_eq!(cluster.run(&["apply", &first])["written"], 0);
    corrects_drift(cluster, &first).await;
    let second = second_release(cluster.env);
    updates_and_keeps_orphans(cluster, &second).await;
    deletes_only_once(cluster, &second).await;
    prunes_only_what_is_safe(cluster, &second).await;
    waits_for_an_operator(cluster).await;
    stops_at_a_failure(cluster).await;
    deletes_nothing_by_accident(cluster).await;
    runs_a_job_once_and_repairs_past_a_failure(cluster).await;
    remembers_deletions_and_jobs_of_a_killed_pass(cluster).await;
    keeps_a_job_until_its_result_is_seen(cluster).await;
}

/// Returns a release whose Namespace and CRD come after the objects that need them.
fn first_release(env: &TestEnv) -> String {
    let manifests = [
        ("10_a", manifest("shop.example/v1", "Cart", "shop/cart", json!({}))),
        ("10_b", config_map("shop/settings", json!({"kept": "1", "dropped": "1"}))),
        ("10_b", marked("create-only", config_map("shop/initial", json!({"key": "1"})))),
        ("10_b", config_map("shop/obsolete", json!({}))),
        ("10_b", config_map("shop/unmanaged", json!({}))),
        ("10_b", config_map("shop/reused", json!({}))),
        ("10_b", manifest("v1", "Secret", "shop/token", json!({"stringData": {"key": "abc"}}))),
        ("10_c", aggregated_role("stray/shop")),
        ("20_a", manifest("v1", "Namespace", "shop", json!({}))),
        ("20_a", crd("shop.example", "Cart", "Namespaced")),
    ];
    payload(env, "1.0.0", &manifests)
}

fn second_release(env: &TestEnv) -> String {
    let manifests = [
        ("10_a", manifest("shop.example/v1", "Cart", "shop/cart", json!({}))),
        ("10_b", config_map("shop/settings", json!({"kept": "2"}))),
        ("10_b", marked("delete", config_map("shop/obsolete", json!({})))),
        ("10_b", marked("delete", manifest("gone.example/v1", "Unknown", "any", json!({})))),
        ("10_c", aggregated_role("shop")),
    ];
    payload(env, "2.0.0", &manifests)
}

fn aggregated_role(name: &str) -> Value {
    let rule =
        json!({"clusterRoleSelectors": [{"matchLabels": {"rbac.authorization.k8s.io/aggregate-to-view": "true"}}]});
    // The server would reject this rule, which has no verbs.
    manifest("rbac.authorization.k8s.io/v1", "ClusterRole", name, json!({"aggregationRule": rule, "rules": [{}]}))
}

async fn corrects_drift(cluster: &Cluster<'_>, release: &str) {
    let (settings, initial) = (config_map_path("shop/settings"), config_map_path("shop/initial"));
    cluster.send("PATCH", &settings, json!({"data": {"kept": null, "own": "x"}})).await;
    cluster.send("PATCH", &initial, json!({"data": {"key": "edited"}})).await;
    cluster.send("PATCH", SECRET, json!({"data": {"key": "eHl6"}})).await;
    cluster.send("DELETE", &config_map_path("shop/obsolete"), Value::Null).await;
    assert_eq!(cluster.run(&["apply", release])["written"], 3);
    assert_eq!(cluster.get(&settings).await["data"], json!({"kept": "1", "dropped": "1", "own": "x"}));
    assert_eq!(cluster.get(&settings).await["metadata"]["ownerReferences"], Value::Null);
    assert_eq!(cluster.get(&initial).await["data"]["key"], "edited");
    assert_eq!(cluster.get(SECRET).await["data"]["key"], "YWJj");
}

async fn updates_and_keeps_orphans(cluster: &Cluster<'_>, release: &str) {
    let finalizer = json!({"metadata": {"finalizers": ["shop.example/hold"]}});
    cluster.send("PATCH", &config_map_path("shop/obsolete"), finalizer).await;
    cluster.run(&["apply", release]);
    assert_eq!(cluster.get(&config_map_path("shop/settings")).await["data"], json!({"kept": "2", "own": "x"}));
    let status = cluster.run(&["status"]);
    assert_eq!(
        column(&status["orphaned"], "name"),
        ["initial", "reused", "unmanaged", "shop", "token", "carts.shop.example"]
    );
    assert_eq!(column(&status["deleting"], "name"), ["obsolete"]);
    assert_eq!(column(&status["history"], "version"), ["2.0.0", "1.0.0"]);
    cluster.wait_for_condition("Upgradeable", "reason", "ResourceDeletesInProgress").await;
}

async fn deletes_only_once(cluster: &Cluster<'_>, release: &str) {
    assert_eq!(cluster.run(&["apply", release])["written"], 0);
    cluster.send("PATCH", &config_map_path("shop/obsolete"), json!({"metadata": {"finalizers": null}})).await;
    cluster.send("POST", "/api/v1/namespaces/shop/configmaps", config_map("shop/obsolete", json!({}))).await;
    assert_eq!(cluster.run(&["apply", release])["deleting"], json!([]));
    assert!(cluster.get(&config_map_path("shop/obsolete")).await.is_object());
}

async fn prunes_only_what_is_safe(cluster: &Cluster<'_>, release: &str) {
    let unmanaged =
        |name| json!({"group": "", "kind": "ConfigMap", "namespace": "shop", "name": name, "unmanaged": true});
    let overrides = ["unmanaged", "settings", "misspelled"].map(unmanaged);
    cluster.send("PATCH", VERSION, json!({"spec": {"overrides": overrides}})).await;
    cluster.send("PATCH", &config_map_path("shop/settings"), json!({"data": {"kept": "edited"}})).await;
    cluster.send("DELETE", &config_map_path("shop/reused"), Value::Null).await;
    cluster.send("POST", "/api/v1/namespaces/shop/configmaps", config_map("shop/reused", json!({}))).await;
    let report = cluster.run(&["apply", release, "--prune"]);
    assert_eq!(column(&report["pruned"], "name"), ["initial", "token"]);
    assert_eq!(column(&report["orphaned"], "name"), ["unmanaged", "shop", "carts.shop.example"]);
    let status = cluster.run(&["status"]);
    assert_eq!(column(&status["unmanaged"], "name"), ["unmanaged", "settings"]);
    assert_eq!(column(&status["unmatched"], "name"), ["misspelled"]);
    assert_eq!(cluster.get(SECRET).await, Value::Null);
    assert_eq!(cluster.get(&config_map_path("shop/settings")).await["data"]["kept"], "edited");
}

async fn waits_for_an_operator(cluster: &Cluster<'_>) {
    let at = |version| json!({"status": {"versions": [{"name": "operator", "version": version}]}});
    let manifests = [
        ("05_api", crd("config.openshift.io", "ClusterOperator", "Cluster")),
        ("10_shop", manifest("config.openshift.io/v1", "ClusterOperator", "shop", at("3.0.0"))),
        ("20_late", config_map("shop/late", json!({}))),
    ];
    let release = payload(cluster.env, "3.0.0", &manifests);
    cluster.fails(&["apply", &release, "--timeout", "1s"], "timed out");
    assert_eq!(cluster.run(&["status"])["history"][0]["state"], "Partial");

    let mut command = tokio::process::Command::from(cluster.command(&["apply", &release]));
    let resumed = command.kill_on_drop(true).output();
    cluster.wait_for_condition("Progressing", "message", "1 of 3 done (33%), waiting on shop").await;
    cluster.send("PATCH", OPERATOR, json!({"status": {"conditions": [{"type": "Available", "status": "True"}]}})).await;
    cluster.wait_for_condition("Progressing", "message", "operator is not at version 3.0.0").await;
    assert_eq!(cluster.get(&config_map_path("shop/late")).await, Value::Null);
    cluster.send("PATCH", OPERATOR, at("3.0.0")).await;
    assert!(resumed.await.expect("allot runs").status.success());
    cluster.wait_for_condition("Failing", "status", "False").await;
}

async fn stops_at_a_failure(cluster: &Cluster<'_>) {
    let secret = manifest("v1", "Secret", "shop/bad", json!({"data": {"key": ["hunter2"]}}));
    let release = payload(cluster.env, "4.0.0", &[("10_a", secret), ("20_a", config_map("shop/never", json!({})))]);
    let error = cluster.fails(&["apply", &release, "--prune"], "0000_10_a_00.json, document 1: cannot apply Secret");
    cluster.wait_for_condition("Failing", "reason", "ApplyFailed").await;
    assert!(!format!("{error}{}", cluster.get(VERSION).await).contains("hunter2"), "{error}");
    assert_eq!(cluster.get(&config_map_path("shop/never")).await, Value::Null);
    assert!(cluster.get(&config_map_path("shop/late")).await.is_object(), "a failed pass prunes nothing");
}

async fn deletes_nothing_by_accident(cluster: &Cluster<'_>) {
    let kept = ("10_a", config_map("shop/late", json!({})));
    let delete = ("20_a", marked("delete", manifest("v1", "Namespace", "shop", json!({}))));
    cluster.fails(&["apply", &payload(cluster.env, "5.0.0", &[kept.clone(), delete.clone()])], "would also delete");
    let invalid = ("10_a", config_map("invalid", json!({"not a key": ""})));
    cluster.fails(&["apply", &payload(cluster.env, "5.0.0", &[invalid, delete])], "cannot apply");
    let rollback = payload(cluster.env, "4.1.0", &[("10_a", config_map("other", json!({})))]);
    let warns = || cluster.notes(&["apply", &rollback, "--prune", "--dry-run"]).contains("the payload is unrelated");
    assert!(warns());
    cluster.run(&["apply", &rollback]);
    assert!(!warns());

    let plain = tempfile::tempdir().expect("a directory");
    std::fs::write(plain.path().join("a.json"), kept.1.to_string()).expect("a manifest");
    cluster.fails(&["apply", plain.path().to_str().expect("UTF-8"), "--prune"], "plain directory");
    cluster.fails(&["apply", &rollback, "--prune", "--capabilities", "console"], "cannot prune");
    assert_eq!(cluster.get("/api/v1/namespaces/shop").await["status"]["phase"], "Active");
}

async fn runs_a_job_once_and_repairs_past_a_failure(cluster: &Cluster<'_>) {
    const JOB: &str = "/apis/batch/v1/namespaces/shop/jobs/migrate";
    let manifests = [
        ("10_a", manifest("v1", "ConfigMap", "shop/held", json!({"metadata": {"finalizers": ["shop.example/hold"]}}))),
        ("20_a", job("shop/migrate")),
        ("30_a", config_map("shop/late", json!({}))),
    ];
    let release = payload(cluster.env, "6.0.0", &manifests);
    cluster.run(&["apply", &release, "--no-wait"]);
    complete_job(cluster, JOB).await;
    cluster.run(&["apply", &release]);
    for path in [JOB, &config_map_path("shop/held"), &config_map_path("shop/late")] {
        cluster.send("DELETE", &format!("{path}?propagationPolicy=Background"), Value::Null).await;
    }
    cluster.fails(&["apply", &release], "shop/held is terminating");
    assert_eq!(cluster.get(JOB).await, Value::Null);
    assert!(cluster.get(&config_map_path("shop/late")).await.is_object());
}

async fn remembers_deletions_and_jobs_of_a_killed_pass(cluster: &Cluster<'_>) {
    const JOB: &str = "/apis/batch/v1/namespaces/shop/jobs/once";
    let manifests = [
        ("10_a", job("shop/once")),
        ("20_a", manifest("config.openshift.io/v1", "ClusterOperator", "first", json!({}))),
        ("30_a", marked("delete", config_map("shop/late", json!({})))),
        ("30_a", config_map("shop/second", json!({}))),
        ("30_a", manifest("config.openshift.io/v1", "ClusterOperator", "second", json!({}))),
    ];
    let release = payload(cluster.env, "7.0.0", &manifests);
    let start = || {
        let mut command = tokio::process::Command::from(cluster.command(&["apply", &release]));
        command.kill_on_drop(true).spawn().expect("allot runs")
    };
    let mut pass = start();
    cluster.wait_for(JOB, Value::is_object).await;
    complete_job(cluster, JOB).await;
    cluster.wait_for("/apis/config.openshift.io/v1/clusteroperators/first", Value::is_object).await;
    pass.kill().await.expect("the pass is waiting");
    cluster.send("DELETE", &format!("{JOB}?propagationPolicy=Background"), Value::Null).await;

    let available = json!({"status": {"conditions": [{"type": "Available", "status": "True"}],
        "versions": [{"name": "operator", "version": "7.0.0"}]}});
    cluster.send("PATCH", "/apis/config.openshift.io/v1/clusteroperators/first/status", available).await;
    let mut pass = start();
    cluster.wait_for(&config_map_path("shop/second"), Value::is_object).await;
    pass.kill().await.expect("the pass is waiting");
    cluster.send("POST", "/api/v1/namespaces/shop/configmaps", config_map("shop/late", json!({}))).await;

    cluster.run(&["apply", &release, "--no-wait"]);
    assert_eq!(cluster.get(JOB).await, Value::Null);
    assert!(cluster.get(&config_map_path("shop/late")).await.is_object());
}

async fn keeps_a_job_until_its_result_is_seen(cluster: &Cluster<'_>) {
    const JOB: &str = "/apis/batch/v1/namespaces/shop/jobs/brief";
    const TTL: &str = "ttlSecondsAfterFinished";
    let mut brief = job("shop/brief");
    brief["spec"][TTL] = json!(i32::MAX);
    let release = payload(cluster.env, "8.0.0", &[("10_a", brief)]);
    let cleanup = format!("{JOB}?propagationPolicy=Background");
    cluster.run(&["apply", &release, "--no-wait"]);
    assert_eq!(cluster.get(JOB).await["spec"][TTL], Value::Null);

    let conditions = ["FailureTarget", "Failed"].map(|kind| json!({"type": kind, "status": "True"}));
    let failed = json!({"status": {"conditions": conditions, "failed": 1, "startTime": "2020-01-01T00:00:00Z"}});
    cluster.send("PATCH", &format!("{JOB}/status"), failed).await;
    cluster.fails(&["apply", &release], "brief: Failed");
    assert_eq!(cluster.get(JOB).await["spec"][TTL], i32::MAX);
    cluster.send("DELETE", &cleanup, Value::Null).await;
    cluster.run(&["apply", &release, "--no-wait"]);

    complete_job(cluster, JOB).await;
    cluster.run(&["apply", &release, "--no-wait"]);
    assert_eq!(cluster.get(JOB).await["spec"][TTL], i32::MAX);
    // A pass that stops after it records the completion leaves this state.
    cluster.send("PATCH", JOB, json!({"spec": {TTL: null}})).await;
    cluster.run(&["apply", &release, "--no-wait"]);
    assert_eq!(cluster.get(JOB).await["spec"][TTL], i32::MAX);
    cluster.send("DELETE", &cleanup, Value::Null).await;
    cluster.run(&["apply", &release, "--no-wait"]);
    assert_eq!(cluster.get(JOB).await, Value::Null);
}

fn job(name: &str) -> Value {
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "main", "image": "migrate"}]});
    manifest("batch/v1", "Job", name, json!({"spec": {"template": {"spec": pod}}}))
}

async fn complete_job(cluster: &Cluster<'_>, path: &str) {
    let conditions = ["SuccessCriteriaMet", "Complete"].map(|kind| json!({"type": kind, "status": "True"}));
    let time = "2020-01-01T00:00:00Z";
    let status = json!({"conditions": conditions, "succeeded": 1, "startTime": time, "completionTime": time});
    cluster.send("PATCH", &format!("{path}/status"), json!({"status": status})).await;
}
