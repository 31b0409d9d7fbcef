//! A cluster's profile is recorded once, and selects the same manifests as the offline commands.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::fixture::{
    CRDS, Cluster, DEFAULT, INVENTORY, STATUS, VERSION, column, config_map, config_map_path, crd, payload,
};
use crate::harness::{self, Server, TestEnv, code, embedded_only};

#[tokio::test]
async fn records_the_profile_once() {
    embedded_only!("the audit log test runs the same steps on kube-apiserver");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let platform = Cluster::connect(&env, env.kubeconfig()).await;
    assert_eq!(platform.get("/apis/config.openshift.io/v1/clusterversions").await["items"], json!([]));
    record_profiles(&platform).await;
    platform.forget_release().await;
    applies_what_render_and_explain_select(&platform).await;
    installs_into_a_new_cluster(&platform).await;
}

pub(super) async fn record_profiles(cluster: &Cluster<'_>) {
    let (first, second) = (release(cluster.env, "1.0.0"), release(cluster.env, "2.0.0"));
    cluster.fails(&["apply", &first, "--profile", "unknown"], "unknown");
    cluster.fails(&["run", "--payload", &first, "--profile", "unknown"], "unknown");
    assert_eq!(cluster.get(INVENTORY).await, Value::Null);
    assert_eq!(cluster.run(&["apply", &first])["profile"], json!({"value": DEFAULT, "origin": "default"}));
    keeps_the_recorded_profile(cluster, &first, &second).await;
    keeps_the_profile_in_a_payloads_crd(cluster).await;
    keeps_unknown_status_fields(cluster).await;
    cluster.forget_release().await;
    one_of_two_updaters_sets_the_profile(cluster, &first).await;
    cluster.forget_release().await;
    history_without_a_record_means_the_default(cluster, &second).await;
}

fn release(env: &TestEnv, version: &str) -> String {
    payload(env, version, &[("10_a", config_map("profile", json!({"profile": "{{.ClusterProfile}}"})))])
}

async fn applied_profile(cluster: &Cluster<'_>) -> Value {
    cluster.get(&config_map_path("profile")).await["data"]["profile"].take()
}

async fn assert_immutable(cluster: &Cluster<'_>) {
    for profile in [json!("edge"), Value::Null] {
        assert_eq!(code(cluster.try_send("PATCH", STATUS, json!({"status": {"clusterProfile": profile}})).await), 422);
    }
}

async fn keeps_the_recorded_profile(cluster: &Cluster<'_>, first: &str, second: &str) {
    assert_immutable(cluster).await;
    assert!(cluster.run(&["apply", first, "--profile", "edge"])["mismatch"].is_string());
    cluster.wait_for_condition("ProfileMismatch", "status", "True").await;
    let before = (cluster.get(VERSION).await, cluster.get(INVENTORY).await);
    cluster.fails(&["apply", second, "--profile", "edge"], "cannot update to 2.0.0");
    assert_eq!((cluster.get(VERSION).await, cluster.get(INVENTORY).await), before);
    for path in [VERSION, INVENTORY] {
        cluster.send("DELETE", path, Value::Null).await;
        assert_eq!(cluster.run(&["apply", first, "--profile", "edge"])["profile"]["origin"], "record");
    }
    assert_eq!(cluster.get(INVENTORY).await["metadata"]["labels"]["release.allotment.dev/profile"], DEFAULT);
    assert_eq!(applied_profile(cluster).await, DEFAULT);
}

async fn keeps_the_profile_in_a_payloads_crd(cluster: &Cluster<'_>) {
    let mut own = crd("config.openshift.io", "ClusterVersion", "Cluster");
    let status = json!({"type": "object", "required": ["versionHash"], "properties": {"versionHash": {"type": "string"}, "later": {"type": "string"}}});
    own["spec"]["versions"][0]["schema"]["openAPIV3Schema"] =
        json!({"type": "object", "properties": {"status": status}});
    let with_crd = payload(cluster.env, "3.0.0", &[("00_api", own)]);
    assert_eq!(cluster.run(&["apply", &with_crd])["written"], 1);
    assert_eq!(cluster.run(&["apply", &with_crd])["written"], 0);
    assert_immutable(cluster).await;
    assert_eq!(cluster.run(&["apply", &release(cluster.env, "4.0.0"), "--prune"])["pruned"], json!([]));
    assert_eq!(cluster.get(VERSION).await["status"]["clusterProfile"], DEFAULT);
}

/// Expects the CRD of the previous step, which has `status.later`.
async fn keeps_unknown_status_fields(cluster: &Cluster<'_>) {
    cluster.send("PATCH", STATUS, json!({"status": {"later": "kept"}})).await;
    cluster.run(&["apply", &release(cluster.env, "5.0.0")]);
    let status = cluster.get(VERSION).await["status"].take();
    assert_eq!([&status["desired"]["version"], &status["later"]], ["5.0.0", "kept"]);
}

async fn one_of_two_updaters_sets_the_profile(cluster: &Cluster<'_>, release: &str) {
    let start =
        |profile| tokio::process::Command::from(cluster.command(&["apply", release, "--profile", profile])).output();
    let outputs = futures::future::try_join_all([DEFAULT, "edge"].map(start)).await.expect("allot runs");
    let losers = outputs.iter().filter(|it| String::from_utf8_lossy(&it.stderr).contains("cannot be changed"));
    assert_eq!(losers.count(), 1, "{outputs:?}");
    assert_eq!(applied_profile(cluster).await, cluster.run(&["status"])["profile"]["value"]);
}

async fn history_without_a_record_means_the_default(cluster: &Cluster<'_>, release: &str) {
    let object = json!({"apiVersion": "config.openshift.io/v1", "kind": "ClusterVersion", "metadata": {"name": "version"}, "spec": {}});
    cluster.send("POST", "/apis/config.openshift.io/v1/clusterversions", object).await;
    let entry = json!({"state": "Completed", "version": "0.9.0", "startedTime": "2020-01-01T00:00:00Z"});
    cluster.send("PATCH", STATUS, json!({"status": {"versionHash": "", "history": [entry]}})).await;
    cluster.run(&["apply", release, "--profile", "edge"]);
    assert_eq!(cluster.run(&["status"])["profile"], json!({"value": DEFAULT, "origin": "record"}));
    cluster.wait_for_condition("ProfileMismatch", "status", "True").await;
    cluster.run(&["apply", release, "--profile", DEFAULT]);
    cluster.wait_for_condition("ProfileMismatch", "status", "False").await;
}

/// Tries every combination of the annotations under every combination of the flags.
async fn applies_what_render_and_explain_select(cluster: &Cluster<'_>) {
    fn subset<T: Copy>(items: &[T], bits: usize) -> impl Iterator<Item = T> {
        items.iter().enumerate().filter(move |(bit, _)| (bits >> bit) & 1 == 1).map(|(_, item)| *item)
    }
    let annotations = [
        ("include.release.openshift.io/edge", "false"),
        ("exclude.release.openshift.io/hosted", "true"),
        ("release.openshift.io/feature-set", "OKD"),
        ("release.openshift.io/feature-gate", "-Gate"),
        ("capability.openshift.io/name", "Console"),
    ];
    let flags = ["--exclude-manifests=hosted", "--feature-set=OKD", "--feature-gates=Gate", "--capabilities=None"];
    let variant = |bits: usize| {
        let mut object = config_map(&format!("variant-{bits}"), json!({}));
        object["metadata"]["labels"] = json!({"variant": ""});
        subset(&annotations, bits).for_each(|(key, value)| object["metadata"]["annotations"][key] = json!(value));
        ("10_a", object)
    };
    let release = payload(cluster.env, "1.0.0", &(0..1 << annotations.len()).map(variant).collect::<Vec<_>>());
    let names = |list: Value| -> BTreeSet<String> {
        list["items"].as_array().expect("a list").iter().map(|it| it["metadata"]["name"].to_string()).collect()
    };
    let defaults = ["--exclude-manifests=", "--feature-set=Default", "--feature-gates=", "--capabilities=all"];
    for bits in 0..1 << flags.len() {
        let given = subset(&flags, bits).chain(subset(&defaults, !bits));
        let inputs: Vec<&str> = given.chain(["--profile=edge", &release]).collect();
        let run = |command: &[&str]| cluster.run(&[command, &inputs].concat());
        run(&["apply", "--prune", "--force"]);
        let applied = names(cluster.get("/api/v1/configmaps?labelSelector=variant").await);
        assert_eq!(applied, names(run(&["render"])), "{inputs:?}");
        let explained = run(&["explain"]);
        let included = explained["items"].as_array().expect("a list").iter().filter(|it| it["included"] == true);
        assert_eq!(applied, included.map(|it| it["name"].to_string()).collect(), "{inputs:?}");
    }
    assert_eq!(cluster.run(&["apply", &release, "--prune"])["written"], 0, "all four flags are recorded");
    cluster.fails(&["apply", &release, "--prune", "--feature-gates="], "--feature-gates=Gate");
    cluster.send("PATCH", VERSION, json!({"spec": {"capabilities": {"baselineCapabilitySet": "v4.14"}}})).await;
    let notes = cluster.notes(&["apply", &release, "--capabilities="]);
    assert!(notes.contains("disables every capability") && notes.contains("--capabilities has no effect"), "{notes}");
    assert!(cluster.get(&config_map_path("variant-16")).await.is_object(), "the spec overrides the flag");
}

async fn installs_into_a_new_cluster(platform: &Cluster<'_>) {
    let release = release(platform.env, "1.0.0");
    let rejected =
        harness::run(platform.env, &["create", "cluster", "x", "--payload", &release, "--profile", "unknown"]);
    assert!(!rejected.status.success());
    assert_eq!(platform.get("/apis/cluster.openmcp.cloud/v1alpha1/clusterrequests").await["items"], json!([]));

    let cluster = Cluster::logical(platform.env, &["--payload", &release, "--profile", "edge"]).await;
    assert_eq!(applied_profile(&cluster).await, "edge");
    let overwrite = json!({"status": {"clusterProfile": DEFAULT, "history": null}});
    assert_eq!(code(cluster.try_send("PATCH", STATUS, overwrite.clone()).await), 422);

    // Without the CRD's rule, the next pass restores the profile.
    let path = format!("{CRDS}/clusterversions.config.openshift.io");
    let mut versions = cluster.get(&path).await["spec"]["versions"].take();
    versions[0]["schema"]["openAPIV3Schema"]["properties"]["status"]["x-kubernetes-validations"] = json!([]);
    cluster.send("PATCH", &path, json!({"spec": {"versions": versions}})).await;
    cluster.send("PATCH", STATUS, overwrite).await;
    cluster.run(&["apply", &release]);
    let status = cluster.get(VERSION).await["status"].take();
    assert_eq!((&status["clusterProfile"], column(&status["history"], "state")), (&json!("edge"), vec!["Completed"]));
}
