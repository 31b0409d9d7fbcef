//! The `kind` provider, tested with a fake `kind` script that records its calls and returns a logical cluster.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, KindConfig, Purpose};
use allotment_machinery::yaml;
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::{Event, Namespace, Node, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::backup::takeover::restore_beside;
use crate::harness::{
    Server, TIMEOUT, TestEnv, client, client_from, code, create, create_namespace, embedded_only, wait_for,
    wait_for_deletion,
};
use crate::requests::is_ready;

/// The documented example manifests.
const EXAMPLE: &str = include_str!("../../../../examples/kind.yaml");

/// A fake `kind` that stores clusters as files. Marker files inject faults: `fail-VERB` fails that verb, `hang` blocks
/// creation and `hang-get` blocks listing.
const FAKE: &str = r#"#!/bin/sh
state="STATE"
name=""
previous=""
for word in "$@"; do
  [ "$previous" = --name ] && name="$word"
  previous="$word"
done
if [ -e "$state/fail-$1" ]; then
  echo "Preparing ..." >&2
  echo "ERROR: failed to $1: $(cat "$state/fail-$1")" >&2
  exit 1
fi
case "$1 $2" in
"get clusters")
  while [ -e "$state/hang-get" ]; do touch "$state/asked-to-list"; sleep 0.05; done
  found=$(ls "$state/clusters")
  if [ -z "$found" ]; then echo "No kind clusters found." >&2; else echo "$found"; fi ;;
"create cluster")
  [ -e "$state/clusters/$name" ] && { echo "ERROR: node(s) already exist for a cluster with the name" >&2; exit 1; }
  echo "$* < $(cat)" >> "$state/asked"
  echo $$ > "$state/creating"
  touch "$state/clusters/$name" kubeconfig
  while [ -e "$state/hang" ]; do sleep 0.05; done ;;
"get kubeconfig")
  [ -e "$state/clusters/$name" ] || { echo "ERROR: could not locate any control plane nodes" >&2; exit 1; }
  cat "$state/kubeconfig" ;;
"delete cluster")
  echo "$*" >> "$state/asked"
  rm -f "$state/clusters/$name" ;;
*) echo "ERROR: unknown command: $*" >&2; exit 1 ;;
esac
"#;

/// The state directory of the fake `kind`.
struct Fake(PathBuf);

impl Fake {
    /// Creates the state directory, without installing the script.
    fn new(env: &TestEnv) -> Fake {
        let state = env.path().join("kind-state");
        std::fs::create_dir_all(state.join("clusters")).expect("a directory");
        std::fs::create_dir_all(env.path().join("bin")).expect("a directory");
        Fake(state)
    }

    fn install(&self, env: &TestEnv) {
        let (staged, path) = (self.0.join("kind"), env.path().join("bin/kind"));
        std::fs::write(&staged, FAKE.replace("STATE", &self.0.display().to_string())).expect("a script");
        std::fs::set_permissions(&staged, std::fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
        std::fs::rename(staged, path).expect("rename succeeds");
    }

    fn set(&self, name: &str, text: &str) {
        std::fs::write(self.0.join(name), text).expect("the write succeeds");
    }

    fn unset(&self, name: &str) {
        std::fs::remove_file(self.0.join(name)).expect("the file exists");
    }

    fn calls(&self) -> Vec<String> {
        let text = std::fs::read_to_string(self.0.join("asked")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn clusters(&self) -> Vec<String> {
        let found = std::fs::read_dir(self.0.join("clusters")).expect("a directory");
        found.map(|entry| entry.expect("a file").file_name().to_string_lossy().into_owned()).collect()
    }

    async fn wait_for(&self, description: &str, condition: impl Fn(&Fake) -> bool) {
        let started = tokio::time::Instant::now();
        while !condition(self) {
            assert!(started.elapsed() < TIMEOUT, "{description}: {:?} {:?}", self.calls(), self.clusters());
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    }
}

async fn apply_example(admin: &Client) {
    for document in yaml::parse_stream(EXAMPLE).expect("YAML") {
        let object: Value = serde_json::from_slice(&document.value.to_vec()).expect("JSON");
        let kind = object["kind"].as_str().expect("a kind").to_owned();
        match kind.as_str() {
            "ClusterProvider" => drop(create(&Api::<ClusterProvider>::all(admin.clone()), object).await),
            "ProviderConfig" => drop(create(&Api::<KindConfig>::all(admin.clone()), object).await),
            "Purpose" => drop(create(&Api::<Purpose>::all(admin.clone()), object).await),
            other => panic!("unexpected kind {other} in the example"),
        }
    }
}

/// Requests full access for a ClusterRequest in namespace `team`, and returns the kubeconfig.
pub(crate) async fn grant_access(admin: &Client, name: &str, request: &str) -> String {
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let all = json!([{"rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}]);
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest",
        "metadata": {"name": name}, "spec": {"requestRef": {"name": request}, "permissions": all}});
    create(&access, object).await;
    let granted = wait_for(&access, name, is_granted).await;
    let secret = granted.status.and_then(|status| status.access).expect("access").secret_ref.name;
    let secret = Api::<Secret>::namespaced(admin.clone(), "team").get(&secret).await.expect("the Secret");
    String::from_utf8(secret.data.expect("data")["kubeconfig"].0.clone()).expect("text")
}

/// Returns an admin kubeconfig that does not depend on an AccessRequest. The kind Cluster's cleanup would delete
/// another Cluster's access ServiceAccount.
pub(crate) async fn standalone_admin(kubeconfig: &str) -> String {
    let target = client_from(kubeconfig).await;
    let accounts = Api::<ServiceAccount>::namespaced(target.clone(), "kube-system");
    create(&accounts, json!({"metadata": {"name": "kind"}})).await;
    let group = "rbac.authorization.k8s.io";
    let binding = json!({"metadata": {"name": "kind"}, "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "kind", "namespace": "kube-system"}]});
    create(&Api::<ClusterRoleBinding>::all(target), binding).await;
    let token = accounts.create_token_request("kind", &PostParams::default(), &TokenRequest::default()).await;
    let token = token.expect("a token").status.and_then(|status| status.token).expect("a token");
    let mut kubeconfig = Kubeconfig::from_yaml(kubeconfig).expect("a kubeconfig");
    kubeconfig.auth_infos[0].auth_info =
        Some(kube::config::AuthInfo { token: Some(token.into()), ..kube::config::AuthInfo::default() });
    serde_json::to_string(&kubeconfig).expect("JSON")
}

async fn request_cluster(admin: &Client, name: &str, purpose: &str) {
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
        "metadata": {"name": name}, "spec": {"purposes": [purpose], "kubernetes": {"version": "1.34"}}});
    create(&Api::<ClusterRequest>::namespaced(admin.clone(), "team"), object).await;
}

/// Returns the API and name of the Cluster assigned to a request.
async fn cluster_of(admin: &Client, request: &str) -> (Api<Cluster>, String) {
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    let annotated = wait_for(&requests, request, |found: &ClusterRequest| {
        found.annotations().contains_key("cluster.openmcp.cloud/cluster-name")
    })
    .await;
    let annotated = annotated.annotations()["cluster.openmcp.cloud/cluster-name"].clone();
    let (namespace, name) = annotated.split_once('/').expect("a namespace and a name");
    (Api::namespaced(admin.clone(), namespace), name.to_owned())
}

fn health(cluster: &Cluster) -> Option<(String, String)> {
    let conditions = cluster.status.iter().flat_map(|status| &status.conditions);
    let mut conditions = conditions.into_iter().filter(|condition| condition.type_ == "ClusterHealthy");
    conditions.next().map(|condition| (condition.reason.clone(), condition.message.clone()))
}

fn has_reason(provider: &ClusterProvider, reason: &str) -> bool {
    provider.status.as_ref().is_some_and(|status| status.reason == reason)
}

async fn records(admin: &Client) -> Vec<Secret> {
    let all = Api::<Secret>::namespaced(admin.clone(), "allot-planes").list(&ListParams::default()).await;
    all.expect("a list").items.into_iter().filter(|secret| secret.name_any().starts_with("kind-")).collect()
}

#[tokio::test]
async fn replaced_instance_leaves_the_cluster() {
    embedded_only!("a drill in external mode needs a copy of the API server");
    let (env, copy) = (TestEnv::new(), TestEnv::new());
    let fake = Fake::new(&env);
    std::fs::create_dir(copy.path().join("bin")).expect("a directory");
    fake.install(&env);
    fake.install(&copy);
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    request_cluster(&admin, "logical", "mcp").await;
    let kubeconfig = standalone_admin(&grant_access(&admin, "logical", "logical").await).await;
    fake.set("kubeconfig", &kubeconfig);
    let nodes = Api::<Node>::all(client_from(&kubeconfig).await);
    for name in ["control-plane", "worker"] {
        let status = json!({"conditions": [{"type": "Ready", "status": "True"}]});
        create(&nodes, json!({"metadata": {"name": name}, "status": status})).await;
    }
    apply_example(&admin).await;
    request_cluster(&admin, "r", "pods").await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    wait_for(&requests, "r", is_ready).await;
    let (clusters, name) = cluster_of(&admin, "r").await;

    let _successor = restore_beside(&env, &copy).await;
    wait_for(&clusters, &name, |it| health(it).is_some_and(|(reason, _)| reason == "Taken")).await;
    requests.delete("r", &DeleteParams::default()).await.expect("a deletion");
    clusters.delete(&name, &DeleteParams::default()).await.expect("a deletion");
    wait_for(&clusters, &name, |it| it.finalizers() == ["kind.cluster.openmcp.cloud/cluster"]).await;
    let force = Patch::Merge(json!({"metadata": {"annotations": {allotment_api::names::FORCE_DELETE: "true"}}}));
    clusters.patch(&name, &PatchParams::default(), &force).await.expect("the Cluster is kept");
    wait_for_deletion(&clusters, &name).await;
    assert_eq!(fake.clusters().len(), 1, "{:?}", fake.calls());
}

#[tokio::test]
async fn cluster_lifecycle_survives_failures_and_restarts() {
    embedded_only!("`contract` covers this provider in external mode");
    let env = TestEnv::new();
    let fake = Fake::new(&env);
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    create(
        &Api::<ClusterRequest>::namespaced(admin.clone(), "team"),
        json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
            "metadata": {"name": "logical"}, "spec": {"purposes": ["mcp"]}}),
    )
    .await;
    let kubeconfig = standalone_admin(&grant_access(&admin, "logical", "logical").await).await;
    fake.set("kubeconfig", &kubeconfig);
    let nodes = Api::<Node>::all(client_from(&kubeconfig).await);
    let ready = |status: &str| json!({"conditions": [{"type": "Ready", "status": status}]});
    create(&nodes, json!({"metadata": {"name": "control-plane"}, "status": ready("True")})).await;
    create(&nodes, json!({"metadata": {"name": "worker"}, "status": ready("False")})).await;

    // The status reports a missing `kind`, and then a missing Docker.
    apply_example(&admin).await;
    let providers = Api::<ClusterProvider>::all(admin.clone());
    let missing =
        wait_for(&providers, "kind", |found| has_reason(found, "ToolNotUsable")).await.status.expect("a status");
    assert!(!missing.ready && missing.message.contains("install kind"), "{missing:?}");
    request_cluster(&admin, "r", "pods").await;
    fake.set("fail-get", "docker is not installed");
    fake.install(&env);
    wait_for(&providers, "kind", |found| {
        found.status.as_ref().is_some_and(|status| status.message.contains("docker is not installed"))
    })
    .await;
    fake.unset("fail-get");
    fake.set("fail-create", "no space left on device");

    // A failed creation is reported and retried.
    let (clusters, name) = cluster_of(&admin, "r").await;
    let failed = wait_for(&clusters, &name, |found| health(found).is_some_and(|(reason, _)| reason == "Failed")).await;
    let (_, message) = health(&failed).expect("the condition is set");
    assert!(message.contains("no space left on device") && !message.contains("Preparing"), "{message}");
    fake.set("hang", "");
    fake.unset("fail-create");
    fake.wait_for("creation is retried", |fake| !fake.clusters().is_empty()).await;
    let calls = fake.calls();
    let [created] = fake.clusters().try_into().expect("one cluster");
    let [creation] = calls.try_into().expect("one creation");
    let (command, config) = creation.split_once(" < ").expect("a kind config");
    assert_eq!(
        command,
        format!(
            "create cluster --name {created} --image kindest/node:v1.34.0 --kubeconfig kubeconfig --wait 5m --config -"
        )
    );
    let config: Value = serde_json::from_str(config).expect("JSON");
    assert_eq!(config["nodes"], json!([{"role": "control-plane"}, {"role": "worker"}]));

    // After a crash, the partly created cluster is deleted and recreated.
    server.kill();
    fake.unset("hang");
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    // The cluster is not ready before all its nodes are.
    wait_for(&Api::<Cluster>::namespaced(admin.clone(), "team"), &name, |found| {
        health(found).is_some_and(|(_, message)| message.contains("1 of 2 nodes are ready (not ready: worker)"))
    })
    .await;
    assert!(!is_ready(&requests.get("r").await.expect("the request")));
    let nodes = Api::<Node>::all(client_from(&kubeconfig).await);
    let patch = Patch::Merge(json!({"status": ready("True")}));
    nodes.patch_status("worker", &PatchParams::default(), &patch).await.expect("patch succeeds");
    wait_for(&requests, "r", is_ready).await;
    assert_eq!(fake.clusters(), std::slice::from_ref(&created));
    assert_eq!(fake.calls()[1], format!("delete cluster --name {created} --kubeconfig kubeconfig"));
    let record = records(&admin).await.remove(0);
    assert!(record.data.expect("data").contains_key("kubeconfig"), "the kubeconfig was not stored");
    let target = client_from(&grant_access(&admin, "a", "r").await).await;
    create_namespace(&target, "anything").await;
    assert_eq!(code(Api::<Namespace>::all(target).get("anything").await), 200);

    // A failed deletion is reported and retried.
    fake.set("fail-delete", "docker is not responding");
    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    requests.delete("r", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "r").await;
    let (clusters, params) = (Api::<Cluster>::namespaced(admin.clone(), "team"), DeleteParams::default());
    clusters.delete(&name, &params).await.expect("delete succeeds");
    wait_for(&clusters, &name, |found| {
        health(found).is_some_and(|(_, message)| message.contains("docker is not responding"))
    })
    .await;
    fake.unset("fail-delete");
    wait_for_deletion(&clusters, &name).await;
    assert!(fake.clusters().is_empty(), "{:?}", fake.clusters());
    assert!(records(&admin).await.is_empty(), "the provider record was not deleted");

    // Forced deletion succeeds anyway, and an Event names the leftover cluster.
    request_cluster(&admin, "again", "pods").await;
    wait_for(&requests, "again", is_ready).await;
    let (clusters, name) = cluster_of(&admin, "again").await;
    fake.set("fail-delete", "docker is not responding");
    requests.delete("again", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "again").await;
    clusters.delete(&name, &DeleteParams::default()).await.expect("delete succeeds");
    let force = Patch::Merge(json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}}));
    clusters.patch(&name, &PatchParams::default(), &force).await.expect("patch succeeds");
    wait_for_deletion(&clusters, &name).await;
    let [leftover] = fake.clusters().try_into().expect("one is left");
    let events = Api::<Event>::namespaced(admin.clone(), "team").list(&ListParams::default()).await.expect("a list");
    let reported = events.items.iter().any(|event| {
        event.reason.as_deref() == Some("LeftBehind")
            && event.message.as_ref().is_some_and(|text| text.contains(&leftover))
    });
    assert!(reported, "{events:?}");
    assert!(!env.path().join(".kube").exists(), "the user's kubeconfig was modified");
}

#[tokio::test]
async fn force_delete_interrupts_creation() {
    embedded_only!("`contract` covers this provider in external mode");
    let env = TestEnv::new();
    let fake = Fake::new(&env);
    fake.install(&env);
    fake.set("hang", "");
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    apply_example(&admin).await;
    request_cluster(&admin, "r", "pods").await;
    fake.wait_for("creation starts", |fake| !fake.clusters().is_empty()).await;
    let (clusters, name) = cluster_of(&admin, "r").await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    requests.delete("r", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&requests, "r").await;
    let _ = clusters.delete(&name, &DeleteParams::default()).await;
    let force = Patch::Merge(json!({"metadata": {"annotations": {"cluster.openmcp.cloud/force-delete": "true"}}}));
    clusters.patch(&name, &PatchParams::default(), &force).await.expect("patch succeeds");
    wait_for_deletion(&clusters, &name).await;
    assert!(fake.clusters().is_empty(), "the partly created cluster was not deleted: {:?}", fake.clusters());
    assert!(records(&admin).await.is_empty(), "the provider record was not deleted");
    let creating = std::fs::read_to_string(fake.0.join("creating")).expect("the PID file");
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", creating.trim()));
    assert!(!stat.is_ok_and(|stat| !stat.contains(") Z ")), "kind is still running");
}

#[tokio::test]
async fn hung_kind_command_does_not_block_other_providers() {
    embedded_only!("`contract` covers this provider in external mode");
    let env = TestEnv::new();
    let fake = Fake::new(&env);
    fake.install(&env);
    fake.set("hang-get", "");
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let providers = Api::<ClusterProvider>::all(admin.clone());
    let provider = |name: &str, package: &str| json!({"metadata": {"name": name}, "spec": {"package": package}});
    for index in 0..24 {
        create(&providers, provider(&format!("kind-{index}"), "builtin:kind")).await;
    }
    fake.wait_for("kind is called", |fake| fake.0.join("asked-to-list").exists()).await;
    let started = tokio::time::Instant::now();
    create(&providers, provider("moon", "builtin:moon")).await;
    wait_for(&providers, "moon", |found| has_reason(found, "PackageNotAllowed")).await;
    // A blocked worker would wait for the command's 30-second timeout.
    assert!(started.elapsed() < std::time::Duration::from_secs(20), "{:?}", started.elapsed());
}

#[tokio::test]
async fn first_request_adds_the_provider_and_its_denial_names_the_missing_tool() {
    embedded_only!("the CLI behaves the same in both modes");
    let env = TestEnv::new();
    let fake = Fake::new(&env);
    fake.set("fail-get", "docker is not installed");
    fake.install(&env);
    let _server = Server::start(&env).await;
    let output = crate::harness::run(&env, &["create", "cluster", "k", "--trait", "infrastructure/vendor/kind"]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(2) && error.contains("docker is not installed"), "{error}");

    let providers = Api::<ClusterProvider>::all(client(&env.kubeconfig()).await);
    let provider = json!(providers.get("kind").await.expect("the provider"));
    assert_eq!(provider["status"]["profiles"][0]["optInTrait"], "infrastructure/vendor/kind");
    let allowed = &provider["spec"]["restrictions"][0]["allowedNamespaces"]["matchLabels"];
    assert_eq!(allowed["kubernetes.io/metadata.name"], "default");
    fake.unset("fail-get");
    fake.wait_for("the request gets a cluster", |fake| !fake.clusters().is_empty()).await;
}
