//! Tests the status and the messages when Gardener rejects a request, fails an operation or is unavailable.

use std::process::Command;

use allotment_api::requests::{Cluster, ClusterRequest};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::{Value, json};

use super::garden::{CORE, Garden, PROJECT, api, ensure, programs};
use super::gardenlet::{self, Behavior};
use super::{Platform, SHOOT, only_shoot, provider_objects};
use crate::harness::{
    LEADER_MESSAGE, Server, TestEnv, allot, client, client_from, code, eventually, external_only,
    kube_apiserver_in_soak, until, wait_for,
};
use crate::requests::is_ready;

pub(super) async fn start(behavior: Behavior) -> (Platform, Garden) {
    kube_apiserver_in_soak!();
    let garden = Garden::start().await;
    garden.set_behavior(behavior);
    (Platform::start(&garden).await, garden)
}

/// Requests the cluster `dev` without access, which a Shoot without programs could not give.
fn request(platform: &Platform, flags: &str) {
    platform.check(&format!("request dev --purpose mcp {SHOOT} --trait kubernetes.io/apis/compute {flags}"), 0, "");
}

async fn wait_until_ready(platform: &Platform) {
    wait_for(&Api::<ClusterRequest>::default_namespaced(platform.admin.clone()), "dev", is_ready).await;
}

/// Lets operations succeed again, and waits until the provider has retried the failed one, whose delay it skips.
async fn remove_cause(garden: &Garden) {
    garden.set_behavior(Behavior::Pretend);
    let name = only_shoot(garden).await.name_any();
    eventually(async || {
        let Some(shoot) = garden.shoots().get_opt(&name).await.expect("a read") else { return Ok(()) };
        let operation = &shoot.data["status"]["lastOperation"];
        if operation["state"] == "Succeeded" && operation["type"] != "Delete" {
            return Ok(());
        }
        if operation["state"] == "Failed" {
            let long_ago = json!({"status": {"lastOperation": {"lastUpdateTime": "2020-01-01T00:00:00Z"}}});
            let _ = garden.shoots().patch_status(&name, &PatchParams::default(), &Patch::Merge(long_ago)).await;
        }
        Err(operation.clone())
    })
    .await;
}

async fn patch_shoot(garden: &Garden, patch: Value) {
    let name = only_shoot(garden).await.name_any();
    let shoots = garden.shoots();
    let params = PatchParams::default();
    let is_status = patch["status"].is_object();
    let patch = Patch::Merge(patch);
    let patched = match is_status {
        true => shoots.patch_status(&name, &params, &patch).await,
        false => shoots.patch(&name, &params, &patch).await,
    };
    patched.expect("a write");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn rejected_upgrade_says_why_and_can_be_withdrawn() {
    let (platform, garden) = start(Behavior::Pretend).await;
    platform.change_template(json!({"spec": {"addons": {"nginxIngress": {"enabled": true}}}})).await;
    request(&platform, "--version 1.33");
    wait_until_ready(&platform).await;

    platform.check("upgrade cluster dev --version 1.34 --dry-run", 0, "can run Kubernetes 1.34");
    garden.set_behavior(Behavior::Fail { minutes_ago: 0 });
    platform.check("upgrade cluster dev --version 1.34 --timeout 5s", 1, "");
    platform.sees("explain cluster dev", "upgrading from 1.33.4 to 1.34.3, but the last operation failed").await;
    remove_cause(&garden).await;
    platform.check("upgrade cluster dev --version 1.34", 0, "runs Kubernetes 1.34.3");

    platform.check("upgrade cluster dev --version 1.35.4 --dry-run", 1, "spec.addons");
    platform.check("upgrade cluster dev --version 1.35.4", 1, "spec.addons");
    platform.check(
        "explain cluster dev",
        0,
        "To keep 1.34.3, run `allot upgrade cluster dev -n default --version 1.34.3`",
    );
    platform.check("upgrade cluster dev --version 1.34.3", 0, "runs Kubernetes 1.34.3");

    platform.sees("explain cluster dev", "Cluster is ready, as Shoot").await;
    let clusters = Api::<Cluster>::all(platform.admin.clone()).list(&Default::default()).await.expect("a list");
    assert_eq!(clusters.items[0].spec.kubernetes.version.as_deref(), Some("1.34.3"));
    assert_eq!(only_shoot(&garden).await.data["spec"]["kubernetes"]["version"], "1.34.3");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn failed_creation_and_deletion_are_reported_and_retried() {
    // Only the first retry is due at once.
    let (platform, garden) = start(Behavior::Fail { minutes_ago: 1 }).await;
    platform.check(&format!("create cluster dev {SHOOT}"), 1, "the quota of shoot--PROJECT--");
    let retries =
        async || only_shoot(&garden).await.annotations().get("gardener.cluster.openmcp.cloud/retries").cloned();
    eventually(async || retries().await.ok_or("no retry")).await;
    platform.sees("get clusters", "Failed").await;

    remove_cause(&garden).await;
    wait_until_ready(&platform).await;
    eventually(async || retries().await.map_or(Ok(()), Err)).await;

    garden.set_behavior(Behavior::Fail { minutes_ago: 1 });
    platform.check("delete cluster dev --now --timeout 5s", 1, "");
    eventually(async || retries().await.ok_or("no retry")).await;
    remove_cause(&garden).await;
    assert_eq!(garden.shoots().list(&Default::default()).await.expect("a list").items.len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn unusable_template_is_reported_before_any_request() {
    let (platform, garden) = start(Behavior::Pretend).await;
    let original = provider_objects(&garden).await.remove(2)["spec"]["shootTemplate"]["spec"].take();
    for (field, value, expected) in [
        ("networking", Value::Null, "spec.networking"),
        ("hibernaton", json!({"enabled": false}), "unknown field \"spec.hibernaton\""),
        ("credentialsBindingName", json!("missing"), "missing"),
        ("cloudProfileName", json!("lab"), "cloudProfileName"),
        ("cloudProfile", json!({"kind": "PrivateCloudProfile"}), "create a NamespacedCloudProfile"),
    ] {
        platform.change_template(json!({"spec": {field: value}})).await;
        platform.sees("doctor", expected).await;
        platform.change_template(json!({"spec": {field: original[field]}})).await;
        platform.wait_until_usable().await;
    }

    let machine = json!({"name": "large", "cpu": "8", "gpu": "0", "memory": "32Gi"});
    let profile = json!({"apiVersion": CORE, "kind": "NamespacedCloudProfile", "metadata": {"name": "own", "namespace": PROJECT},
        "spec": {"parent": {"kind": "CloudProfile", "name": "lab"}, "machineTypes": [machine]}});
    ensure(&garden.admin, &profile).await;
    let mut provider = original["provider"].clone();
    provider["workers"][0]["machine"]["type"] = json!("large");
    let reference = json!({"kind": "NamespacedCloudProfile", "name": "own"});
    platform.change_template(json!({"spec": {"cloudProfile": reference, "provider": provider}})).await;
    request(&platform, "--version 1.34");
    wait_until_ready(&platform).await;
    assert_eq!(only_shoot(&garden).await.data["spec"]["cloudProfile"], reference);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn cluster_of_a_mistyped_project_can_be_deleted() {
    let (platform, _garden) = start(Behavior::Pretend).await;
    platform.change_template(json!({"metadata": {"namespace": "garden-typo"}})).await;
    platform.sees("doctor", "cannot create resource \"shoots\"").await;

    platform.check(&format!("create cluster dev {SHOOT}"), 1, "the garden rejected the request");
    platform.check("delete cluster dev --now", 0, "Deleted");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn cluster_is_healthy_while_its_api_server_works() {
    let (platform, mut garden) = start(Behavior::Serve).await;
    platform.check(&format!("create cluster dev {SHOOT} --static --timeout 3m --write-kubeconfig -"), 0, "Created");
    let clusters = Api::<Cluster>::default_namespaced(platform.admin.clone());
    let cluster = clusters.list(&Default::default()).await.expect("a list").items.remove(0).name_any();
    let reconcile = async |value: &str| {
        let patch = Patch::Merge(json!({"metadata": {"annotations": {"example.com/reconcile": value}}}));
        clusters.patch(&cluster, &PatchParams::default(), &patch).await.expect("a write");
    };

    // Gardener's controller manager writes this when gardenlet has missed its heartbeats.
    garden.set_behavior(Behavior::Silent);
    patch_shoot(&garden, json!({"status": {"conditions": [gardenlet::condition("APIServerAvailable", "Unknown")]}}))
        .await;
    reconcile("silent").await;
    platform.check("share cluster dev --with ann --static --write-kubeconfig -", 0, "Shared");
    platform.check("explain cluster dev", 0, "Cluster is ready");

    garden.stop_apiserver().await;
    reconcile("down").await;
    platform.sees("explain cluster dev", "is ready, but a request to the garden failed").await;
    platform.check("share cluster dev --with bob --static --write-kubeconfig -", 0, "Shared");

    garden.start_apiserver().await;
    garden.set_behavior(Behavior::Serve);
    patch_shoot(&garden, json!({"spec": {"hibernation": {"enabled": true}}})).await;
    platform.sees("explain cluster dev", "it is hibernated").await;
    platform.check("wake cluster dev", 1, "it is hibernated");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn revocation_fails_while_the_provider_has_no_credential() {
    let (platform, mut garden) = start(Behavior::Serve).await;
    platform.check(&format!("create cluster dev {SHOOT} --static --timeout 3m --write-kubeconfig -"), 0, "Created");
    let shared = platform.check("share cluster dev --with bob --role edit --static --write-kubeconfig -", 0, "Shared");
    let shared = Api::<ConfigMap>::default_namespaced(client_from(&shared).await);
    eventually(async || shared.list(&Default::default()).await).await;

    // The restart loses the admin kubeconfig, and the garden cannot issue another.
    garden.stop_apiserver().await;
    let platform = Platform::of(platform.fixture.crash().await).await;
    platform.check("share cluster dev --with bob --revoke --timeout 20s", 1, "has not reached its cluster");
    assert_eq!(code(shared.list(&Default::default()).await), 200);

    garden.start_apiserver().await;
    until("the token ends", async || matches!(code(shared.list(&Default::default()).await), 401 | 403)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn landscape_moves_onto_a_shoot_without_workers() {
    check_bootstrap("cluster.openmcp.cloud/workerless").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs real Gardener"]
async fn landscape_moves_onto_a_shoot_with_workers() {
    check_bootstrap("kubernetes.io/apis/compute").await;
}

async fn check_bootstrap(shape: &str) {
    external_only!("the platform moves to a kube-apiserver");
    let garden = Garden::start().await;
    let source = TestEnv::new();
    let destination = TestEnv::new();
    let traits = ["infrastructure/vendor/lab", shape].map(|name| json!({"trait": name}));
    let request = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": "platform", "namespace": "default"}, "spec": {"purposes": ["platform"], "traits": traits}});
    let items = [provider_objects(&garden).await, vec![request]].concat();
    let file = source.path().join("landscape.json");
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string()).expect("a file");

    let mut bootstrap = allot(&source);
    bootstrap.args(["bootstrap", "--timeout", "3m", "-o", "json", "-f"]).arg(file).arg("--data-dir").arg(source.data());
    let output = bootstrap.output().expect("allot runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let command: Vec<String> = serde_json::from_value(report["controllers"]["command"].clone()).expect("a command");
    let mut start = allot(&destination);
    start.args(&command[1..4]);
    let controllers = Server::launch(&destination, start, "log").await;
    controllers.wait_for_log(LEADER_MESSAGE).await;

    let admin = client(report["kubeconfig"].as_str().expect("a path").as_ref()).await;
    let requests = Api::<ClusterRequest>::default_namespaced(admin.clone());
    wait_for(&requests, "platform", is_ready).await;
    assert_eq!(find_problematic_webhooks(&admin).await, "");
}

/// Returns the platform's webhooks that would keep Gardener from hibernating or maintaining the Shoot.
async fn find_problematic_webhooks(shoot: &Client) -> String {
    let mut webhooks = Vec::new();
    for kind in ["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"] {
        let stored = api(shoot, "admissionregistration.k8s.io/v1", kind, None).get("allotment").await.expect(kind);
        webhooks.extend(stored.data["webhooks"].as_array().expect("webhooks").clone());
    }
    let output = Command::new(programs().join("gardener/webhooks")).arg(json!(webhooks).to_string()).output();
    let output = output.expect("the program is built");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}
