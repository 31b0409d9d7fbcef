//! Updater processes hand a cluster over to each other. The test plays the kubelet and the Deployment controller.

use std::process::Command;
use std::time::Duration;

use allotment_testkit::ports;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Child;

use super::fixture::{Cluster, DEFAULT, VERSION, column, config_map, config_map_path, manifest, payload};
use crate::harness::{Server, TIMEOUT, TestEnv, code, embedded_only, eventually, signal};
use crate::monitoring::{listener_client, scrape, token_with_role};

const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/openshift-cluster-version/deployments/cluster-version-operator";
const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/openshift-cluster-version/leases/version";

#[tokio::test]
async fn hands_over_through_both_rollout_phases() {
    embedded_only!("the kubelet test runs a handoff on kube-apiserver");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let cluster = &Cluster::logical(&env, &[]).await;
    let without_updater = payload(&env, "9.0.0", &[("50_app", config_map("app", json!({})))]);
    cluster.fails(&["run", "--payload", &without_updater], "UpdaterNotInPayload");

    // Phase 1: the updater knows the variable, but its Deployment does not use it.
    let first = release(&env, "1.0.0", json!([]));
    let bootstrap = spawn(cluster, cluster.command(&["run", "--payload", &first, "--profile", "edge"]));
    let outgoing = roll_out(cluster, bootstrap, "1.0.0").await;
    let beside = release(&env, "1.0.1", json!([]));
    cluster.fails(&["apply", &beside, "--no-wait"], "holds the Lease openshift-cluster-version/version");
    assert_eq!(cluster.get(&config_map_path("app")).await["data"]["version"], "1.0.0");
    rejects_bad_updates(cluster, &without_updater).await;

    // Phase 2: the outgoing updater forwards the profile.
    let second = release(&env, "2.0.0", json!([{"name": "CLUSTER_PROFILE", "value": "{{.ClusterProfile}}"}]));
    request_update(cluster, "2.0.0", &second).await;
    cluster.wait_for_condition("Progressing", "message", "2.0.0: 0 of 2 done (0%), waiting on updater").await;
    assert_eq!(cluster.get(&config_map_path("app")).await["data"]["version"], "1.0.0");
    assert_eq!(container(&cluster.get(DEPLOYMENT).await)["env"][0]["value"], "edge");
    let mut incoming = roll_out(cluster, outgoing, "2.0.0").await;
    assert_eq!(column(&cluster.run(&["status"])["history"], "state"), ["Completed", "Completed"]);

    cluster.fails(&["apply", &first], "would return to 2.0.0");
    incoming.kill().await.expect("the updater is running");
    // The next updater waits until the killed one's Lease has expired.
    cluster.send("PATCH", LEASE, json!({"spec": {"leaseDurationSeconds": 1}})).await;
    restarts_with_another_profile(cluster, &first).await;
}

/// Returns a release whose Deployment runs the binary under a path of its own.
fn release(env: &TestEnv, version: &str, variables: Value) -> String {
    let (built, binary) = (env!("CARGO_BIN_EXE_allot"), env.path().join(format!("allot-{version}")));
    std::os::unix::fs::symlink(built, &binary).expect("a link to the binary");
    let container = json!({
        "name": "updater", "image": format!("allot:{version}"), "command": [binary], "env": variables,
        "args": ["release", "run", "--payload={{.ReleaseImage}}", "--interval=1s"],
    });
    let template = json!({"metadata": {"labels": {"app": "updater"}}, "spec": {"containers": [container]}});
    let spec = json!({"spec": {"selector": {"matchLabels": {"app": "updater"}}, "template": template}});
    let updater = manifest("apps/v1", "Deployment", "openshift-cluster-version/cluster-version-operator", spec);
    let app = config_map("app", json!({"version": version, "profile": "{{.ClusterProfile}}"}));
    payload(env, version, &[("00_updater", updater), ("50_app", app)])
}

fn container(deployment: &Value) -> &Value {
    &deployment["spec"]["template"]["spec"]["containers"][0]
}

fn spawn(cluster: &Cluster<'_>, command: Command) -> Child {
    let mut command = tokio::process::Command::from(command);
    command.env("KUBECONFIG", &cluster.kubeconfig).stderr(std::process::Stdio::null());
    command.kill_on_drop(true).spawn().expect("the updater starts")
}

/// Replaces the outgoing process with one that has exactly the Deployment's command and environment.
async fn roll_out(cluster: &Cluster<'_>, mut outgoing: Child, version: &str) -> Child {
    let deployment = cluster.wait_for(DEPLOYMENT, |it| container(it)["image"] == format!("allot:{version}")).await;
    let holder = cluster.get(LEASE).await["spec"]["holderIdentity"].take();
    signal(outgoing.id().expect("the updater is running"), "TERM");
    assert!(outgoing.wait().await.expect("the updater exits").success());
    assert_eq!(cluster.get(VERSION).await["status"]["history"][0]["state"], "Partial");

    let list = |field: &str| container(&deployment)[field].as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let mut command = Command::new(text(&list("command")[0]));
    command.args(list("args").iter().map(text)).env_clear();
    command.envs(list("env").iter().map(|variable| (text(&variable["name"]), text(&variable["value"]))));
    let incoming = spawn(cluster, command);
    let status = json!({
        "observedGeneration": deployment["metadata"]["generation"],
        "replicas": 1, "updatedReplicas": 1, "readyReplicas": 1, "availableReplicas": 1,
    });
    cluster.send("PATCH", &format!("{DEPLOYMENT}/status"), json!({"status": status})).await;
    cluster.wait_for_condition("Available", "message", version).await;
    assert_ne!(cluster.get(LEASE).await["spec"]["holderIdentity"], holder);
    assert_eq!(cluster.get(&config_map_path("app")).await["data"], json!({"version": version, "profile": "edge"}));
    incoming
}

async fn request_update(cluster: &Cluster<'_>, version: &str, image: &str) {
    cluster.send("PATCH", VERSION, json!({"spec": {"desiredUpdate": {"version": version, "image": image}}})).await;
}

async fn assert_reconciles(cluster: &Cluster<'_>, version: &str) {
    cluster.send("DELETE", &config_map_path("app"), Value::Null).await;
    let restored = cluster.wait_for(&config_map_path("app"), Value::is_object).await;
    assert_eq!(restored["data"], json!({"version": version, "profile": "edge"}));
}

async fn rejects_bad_updates(cluster: &Cluster<'_>, without_updater: &str) {
    cluster.fails(&["apply", without_updater], "UpdaterNotInPayload");
    let unknown_variable = release(cluster.env, "1.1.0", json!([{"name": "X", "value": "{{.Future}}"}]));
    for (version, image, expected) in [
        ("1.1.0", unknown_variable.as_str(), "Future"),
        ("8.0.0", without_updater, "has the version"),
        ("9.0.0", without_updater, "UpdaterNotInPayload"),
    ] {
        request_update(cluster, version, image).await;
        cluster.wait_for_condition("ReleaseAccepted", "message", expected).await;
    }
    assert_reconciles(cluster, "1.0.0").await;
}

async fn restarts_with_another_profile(cluster: &Cluster<'_>, superseded: &str) {
    cluster.send("PATCH", VERSION, json!({"spec": {"desiredUpdate": null}})).await;
    let [port] = ports::unused().expect("a port");
    let address = format!("127.0.0.1:{port}");
    let mut command = cluster.command(&["run", "--payload", superseded, "--interval=1s", "--metrics-listen", &address]);
    command.env("CLUSTER_PROFILE", DEFAULT);
    let mut updater = spawn(cluster, command);
    cluster.wait_for_condition("ProfileMismatch", "status", "True").await;
    cluster.wait_for_condition("ReleaseAccepted", "status", "True").await;
    request_update(cluster, "3.0.0", &release(cluster.env, "3.0.0", json!([]))).await;
    cluster.wait_for_condition("ReleaseAccepted", "reason", "ProfileMismatch").await;
    assert_reconciles(cluster, "2.0.0").await;
    for series in [r#"cluster_version_profile{profile="edge"} 1"#, r#"cluster_version{type="desired",version="3.0.0""#]
    {
        tokio::time::timeout(TIMEOUT, wait_for_metric(&address, series)).await.expect(series);
    }
    updater.kill().await.expect("the updater is running");
}

async fn wait_for_metric(address: &str, series: &str) {
    let mut text = String::new();
    while !text.contains(series) {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let mut stream = tokio::net::TcpStream::connect(address).await.expect("the updater listens");
        stream
            .write_all(b"GET /metrics HTTP/1.1\r\nHost: updater\r\nConnection: close\r\n\r\n")
            .await
            .expect("a request");
        stream.read_to_string(&mut text).await.expect("a response");
    }
}

#[tokio::test]
async fn secure_metrics_need_an_authorized_token() {
    embedded_only!("the updater needs only a cluster");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let (cluster, [port]) = (Cluster::connect(&env, env.kubeconfig()).await, ports::unused().expect("a port"));
    let (payload, address) = (release(&env, "1.0.0", json!([])), format!("--metrics-listen=127.0.0.1:{port}"));
    let _updater = spawn(&cluster, cluster.command(&["run", "--payload", &payload, &address, "--metrics-secure"]));
    let anonymous = listener_client(port, None).await;
    eventually(async || {
        anonymous.request_text(http::Request::get("/healthz").body(Vec::new()).expect("a request")).await
    })
    .await;
    assert_eq!(code(scrape(&anonymous).await), 401);
    for (name, role, expected) in [("viewer", "view", 403), ("prometheus", "system:monitoring", 200)] {
        let scraper = listener_client(port, Some(&token_with_role(&cluster.client, name, role).await)).await;
        assert_eq!(code(scrape(&scraper).await), expected, "{name}");
    }
}
