//! `allot release apply --dry-run`, and the warning before a downgrade.

use serde_json::{Value, json};

use super::fixture::{Cluster, INVENTORY, column, config_map, config_map_path, manifest, marked, payload, typed_crd};
use crate::harness::{Server, TestEnv, embedded_only};

/// A ConfigMap in the Namespace that the first pass creates by itself.
const EDITED: &str = "openshift-cluster-version/edited";

#[tokio::test]
async fn previews_releases_on_a_logical_cluster() {
    embedded_only!("the audit log test runs the same steps on kube-apiserver");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    preview_releases(&Cluster::logical(&env, &[]).await).await;
}

pub(super) async fn preview_releases(cluster: &Cluster<'_>) {
    let [dropped, deleted] = ["plan/dropped", "plan/deleted"].map(|name| config_map(name, json!({})));
    let first = release(cluster.env, "1.9.0", "old", &[dropped, deleted.clone()]);
    let second = release(cluster.env, "1.10.0", "new", &[marked("delete", deleted)]);
    assert_eq!(column(&cluster.run(&["apply", &first, "--dry-run"])["items"], "change"), ["added"; 8]);
    for namespace in ["plan", "openshift-cluster-version"] {
        assert_eq!(cluster.get(&format!("/api/v1/namespaces/{namespace}")).await, Value::Null);
    }
    cluster.run(&["apply", &first]);
    assert_eq!(cluster.run(&["apply", &first, "--dry-run"])["items"], json!([]));

    cluster.send("PATCH", &config_map_path("plan/dropped"), json!({"data": {"own": "1"}})).await;
    cluster.send("PATCH", &config_map_path(EDITED), json!({"data": {"key": "edited"}})).await;
    let before = snapshot(cluster).await;
    let drift = cluster.run(&["apply", &first, "--dry-run"])["items"].take();
    assert_eq!(column(&drift, "name"), ["edited"]);
    assert_eq!(drift[0]["fields"], json!([{"path": "data.key", "before": "edited", "after": "1"}]));
    previews_an_update(cluster, &second);
    reports_every_rejected_manifest(cluster);
    assert_eq!(snapshot(cluster).await, before);

    assert!(!cluster.notes(&["apply", &second]).contains("downgrade"));
    for flag in ["--dry-run", "--no-wait"] {
        assert!(cluster.notes(&["apply", &first, flag]).contains("warning: this is a downgrade from 1.10.0 to 1.9.0"));
    }
    assert_eq!(column(&cluster.run(&["status"])["history"], "version"), ["1.9.0", "1.10.0", "1.9.0"]);
}

/// Returns a release whose Secret has the value `word`, and whose custom resource has a field of that name.
fn release(env: &TestEnv, version: &str, word: &str, others: &[Value]) -> String {
    let common = [
        typed_crd("Plan", json!({"type": "object", "properties": {word: {"type": "string"}}})),
        manifest("typed.example/v1", "Plan", "main", json!({"spec": {word: "1"}})),
        manifest("v1", "Namespace", "plan", json!({})),
        manifest("v1", "Secret", "plan/login", json!({"stringData": {"key": word}})),
        marked("create-only", config_map("plan/initial", json!({"key": word}))),
        config_map(EDITED, json!({"key": "1"})),
    ];
    payload(env, version, &Vec::from_iter(common.iter().chain(others).map(|it| ("10_a", it.clone()))))
}

async fn snapshot(cluster: &Cluster<'_>) -> Vec<Value> {
    let paths = [EDITED, "plan/dropped", "plan/deleted"].map(config_map_path);
    futures::future::join_all(paths.iter().map(String::as_str).chain([INVENTORY]).map(|path| cluster.get(path))).await
}

fn previews_an_update(cluster: &Cluster<'_>, release: &str) {
    for (flag, orphan) in [("--no-wait", "removed"), ("--prune", "deleted")] {
        let items = cluster.run(&["apply", release, "--dry-run", flag])["items"].take();
        assert_eq!(column(&items, "name"), ["plans.typed.example", "main", "login", "edited", "deleted", "dropped"]);
        assert_eq!(column(&items, "change")[3..], ["changed", "deleted", orphan]);
        assert_eq!(column(&items[1]["fields"], "path"), ["spec.new", "spec.old"]);
        assert_eq!(items[1]["unchecked"], true);
        assert_eq!(items[2]["fields"], json!([{"path": "data.key", "before": "(redacted)", "after": "(redacted)"}]));
    }
}

fn reports_every_rejected_manifest(cluster: &Cluster<'_>) {
    let manifests = [
        ("10_a", config_map("plan/a", json!({"not a key": ""}))),
        ("20_a", manifest("v1", "ConfigMap", "plan/b", json!({"misplaced": 1}))),
    ];
    let error = cluster.fails(&["apply", &payload(cluster.env, "2.0.0", &manifests), "--dry-run"], "not a key");
    assert!(error.contains("0000_20_a_01.json") && error.contains("misplaced"), "{error}");
}
