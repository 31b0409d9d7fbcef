//! The worker pools of Shoots, on Seeds where no node starts.

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::gardener::GardenerConfig;
use allotment_api::nodes::NodePool;
use allotment_api::placement::{MACHINES_LABEL, Seed};
use allotment_api::requests::{AccessRequest, ClusterProvider};
use allotment_api::traits::{COMPUTE, LOCAL_NODES};
use k8s_openapi::api::core::v1::Secret;
use kube::api::Patch;
use kube::{Api, Client, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::certificates::request_certificate;
use super::fixture::{Garden, apply, condition, example, migrate, request_kubeconfig, secret_text, wait_until_on};
use crate::access::is_granted;
use crate::commands::post_for_warnings;
use crate::harness::{
    Server, TestEnv, client_from, code, create, eventually, impersonate, is_external, kube_apiserver_in_soak,
    retry_forbidden, wait_for, wait_for_deletion,
};

const SHOOTS: &str = "/apis/core.gardener.cloud/v1beta1/namespaces/garden-blog/shoots";

#[tokio::test]
async fn worker_pools_become_node_pools_once_the_seed_has_machines() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::create(&env).await;
    check_without_machines(&garden).await;
    add_machines(&garden).await;

    let (shoots, seed) = (garden.shoots("blog"), connect_to_seed(&garden.admin).await);
    let mut pool = worker("a", 2);
    (pool["labels"], pool["taints"]) = (json!({"tier": "web"}), json!([{"key": "web", "effect": "NoSchedule"}]));
    let warnings = post_for_warnings(&garden.admin, SHOOTS, &shoot("web", &[pool, worker("b", 1)])).await;
    assert!(warnings.iter().any(|it| it.ends_with("no effect on the nodes: machine, maximum")), "{warnings:?}");
    let planes = Api::<NestedControlPlane>::namespaced(seed.clone(), "shoot--blog--web");
    let first = async || planes.list(&Default::default()).await.ok()?.items.pop();
    let plane = eventually(async || first().await.ok_or("no control plane")).await.name_any();
    let (pools, [a, b]) =
        (Api::<NodePool>::namespaced(seed, "shoot--blog--web"), ["a", "b"].map(|it| format!("{plane}-{it}")));
    let created = pools.get(&a).await.expect("the pool precedes the control plane").spec.template;
    assert_eq!((created.replicas(), &*created.labels["tier"], &*created.taints[0].key), (2, "web", "web"));
    wait_for(&shoots, "web", |it| condition(it, "EveryNodeReady", "message").starts_with("worker pool a")).await;
    wait_for(&shoots, "web", |it| condition(it, "MachineSettingsApplied", "reason") == "FixedMachines").await;

    let set = async |worker| patch(&shoots, "web", json!({"provider": {"workers": [worker]}})).await;
    assert_denied(set(worker("name-of-many-letters", 1)).await, "workers[0].name");
    set(worker("a", 3)).await.expect("a valid pool");
    let updated = wait_for(&pools, &a, |pool| pool.spec.template.replicas() == 3).await.spec.template;
    assert!(updated.taints.is_empty() && !updated.labels.contains_key("tier"), "{updated:?}");
    let is_kept = |pool: NodePool| pool.metadata.deletion_timestamp.is_none();
    let is_removed = async || !pools.get_opt(&b).await.expect("a response").is_some_and(is_kept);
    eventually(async || is_removed().await.then_some(()).ok_or("the pool is kept")).await;

    garden.add_second_seed().await;
    let refusal = migrate(&env, "blog", "web", "annex").expect_err("the Shoot has pools");
    assert!(refusal.contains("remove spec.provider.workers"), "{refusal}");
    assert_denied(patch(&garden.seeds(), "vault", json!({"machines": null})).await, "immutable");
    shoots.delete("web", &Default::default()).await.expect("the deletion starts");
    wait_for_deletion(&shoots, "web").await;
    wait_for_deletion(&pools, &a).await;
}

#[tokio::test]
async fn local_machines_need_the_verb() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::create(&env).await;
    let groups = ["core.gardener.cloud", "gardener.cluster.openmcp.cloud"];
    grant(&garden.admin, "garden", json!({"apiGroups": groups, "resources": ["*"], "verbs": ["*"]})).await;
    let user = impersonate(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig"), "ann").await;
    let (seeds, shoots) = (Api::<Seed>::all(user.clone()), Api::<Shoot>::namespaced(user.clone(), "garden-blog"));
    retry_forbidden(|| shoots.get_opt("web")).await;
    garden.apply_example("local-nodes").await;
    let mut unplaced = shoot("web", &[]);
    unplaced["spec"]["schedulerName"] = json!("other");
    apply(&user, unplaced).await;

    let select = |source: &str| json!({"seedSelector": {"matchLabels": {MACHINES_LABEL: source}}});
    let add_workers = json!({"provider": {"workers": [worker("a", 1)]}});
    let verb = "use-local-nodes";
    assert_denied(patch(&seeds, "vault", json!({"machines": {"source": {"local": {}}}})).await, verb);
    assert_denied(patch(&Api::<GardenerConfig>::all(user.clone()), "blog", json!({"optIn": false})).await, verb);
    assert_denied(patch(&shoots, "web", select("local")).await, verb);
    patch(&garden.shoots("blog"), "web", select("local")).await.expect("an administrator has the verb");
    for change in [add_workers.clone(), json!({"seedName": "workshop"}), select("manual")] {
        assert_denied(patch(&shoots, "web", change).await, verb);
    }
    assert_denied(request_certificate(&user, "local", &json!("any")).await, verb);
    if !is_external() {
        assert_denied(request_kubeconfig(&shoots, "web", 600).await, verb);
    }
    let rule = json!({"apiGroups": ["controlplane.cluster.x-k8s.io"], "resources": ["nodepools"], "verbs": [verb]});
    grant(&garden.admin, "nodes", rule).await;
    retry_forbidden(|| patch(&shoots, "web", add_workers.clone())).await;

    // This platform runs without --local-nodes.
    let providers = Api::<ClusterProvider>::all(garden.admin.clone());
    wait_for(&garden.seeds(), "workshop", Seed::is_ready).await;
    wait_for(&providers, "gardener", |it| {
        with_trait(it, LOCAL_NODES) == ["blog"] && with_trait(it, COMPUTE).is_empty()
    })
    .await;
    let change = json!({"shootTemplate": {"spec": select("manual")}});
    assert_eq!(code(patch(&Api::<GardenerConfig>::all(garden.admin), "blog", change).await), 422);
}

async fn check_without_machines(garden: &Garden) {
    let mut bare = shoot("bare", &[worker("a", 1)]);
    bare["spec"]["hibernation"] = json!({"enabled": true});
    let warnings = post_for_warnings(&garden.admin, SHOOTS, &bare).await.join("\n");
    assert!(warnings.contains("vault has no source") && warnings.contains("spec.hibernation"), "{warnings}");
    let bare = wait_until_on(&garden.shoots("blog"), "bare", "vault").await;
    assert_eq!(["status", "reason"].map(|it| condition(&bare, "EveryNodeReady", it)), ["False", "NoMachineSource"]);
    assert_eq!(condition(&bare, "MachineSettingsApplied", "reason"), "NoMachineSource");
}

/// Gives the Seed manual machines. Only then does the profile that selects them get the compute trait.
async fn add_machines(garden: &Garden) {
    garden.add_provider().await;
    let mut config = example("provider").remove(2);
    config["metadata"]["name"] = json!("manual");
    config["spec"]["shootTemplate"]["spec"]["seedSelector"] = json!({"matchLabels": {MACHINES_LABEL: "manual"}});
    apply(&garden.admin, config).await;
    let providers = Api::<ClusterProvider>::all(garden.admin.clone());
    let provider = wait_for(&providers, "gardener", |it| json!(it.status)["profiles"][2]["name"] == "manual").await;
    assert!(with_trait(&provider, COMPUTE).is_empty(), "{provider:?}");

    let mut change = json!({"machines": {"source": {"manual": {}}}});
    assert_denied(patch(&garden.seeds(), "vault", change.clone()).await, "controlPlaneRuntime");
    change["settings"] = json!({"controlPlaneRuntime": "kubernetes"});
    patch(&garden.seeds(), "vault", change).await.expect("a valid source");
    wait_for(&garden.seeds(), "vault", |it| json!(it.status)["controlPlaneRuntime"] == "kubernetes").await;
    wait_for(&providers, "gardener", |it| with_trait(it, COMPUTE) == ["manual"]).await;
}

pub(super) async fn connect_to_seed(admin: &Client) -> Client {
    let requests = Api::<AccessRequest>::namespaced(admin.clone(), "allot-clusters");
    let rule =
        json!({"apiGroups": ["controlplane.cluster.x-k8s.io"], "resources": ["*"], "verbs": ["get", "list", "watch"]});
    let spec = json!({"clusterRef": {"name": "vault"}, "permissions": [{"rules": [rule]}]});
    create(&requests, json!({"metadata": {"name": "seed"}, "spec": spec})).await;
    let access = wait_for(&requests, "seed", is_granted).await.status.and_then(|it| it.access).expect("access");
    let secret = Api::<Secret>::namespaced(admin.clone(), "allot-clusters").get(&access.secret_ref.name).await;
    client_from(&secret_text(&secret.expect("the Secret"), "kubeconfig")).await
}

/// Grants a rule to the user `ann`.
async fn grant(admin: &Client, name: &str, rule: Value) {
    let (group, version) = ("rbac.authorization.k8s.io", "rbac.authorization.k8s.io/v1");
    apply(admin, json!({"apiVersion": version, "kind": "ClusterRole", "metadata": {"name": name}, "rules": [rule]}))
        .await;
    let binding = json!({"apiVersion": version, "kind": "ClusterRoleBinding", "metadata": {"name": name},
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": name},
        "subjects": [{"apiGroup": group, "kind": "User", "name": "ann"}]});
    apply(admin, binding).await;
}

pub(super) async fn patch<K: Clone + std::fmt::Debug + DeserializeOwned>(
    api: &Api<K>,
    name: &str,
    spec: Value,
) -> kube::Result<K> {
    api.patch(name, &Default::default(), &Patch::Merge(json!({"spec": spec}))).await
}

#[track_caller]
pub(super) fn assert_denied<T: std::fmt::Debug>(response: kube::Result<T>, expected: &str) {
    let error = response.expect_err(expected).to_string();
    assert!(error.contains(expected), "{expected}: {error}");
}

fn with_trait<'a>(provider: &'a ClusterProvider, name: &str) -> Vec<&'a str> {
    let profiles = provider.status.iter().flat_map(|status| &status.profiles);
    profiles.filter(|it| it.supported_traits.iter().any(|it| it.key() == Some(name))).map(|it| &*it.name).collect()
}

pub(super) fn shoot(name: &str, workers: &[Value]) -> Value {
    let mut shoot = example("shoot").remove(0);
    (shoot["metadata"]["name"], shoot["spec"]["provider"]["workers"]) = (json!(name), json!(workers));
    crate::garden::deletable(shoot)
}

pub(super) fn worker(name: &str, minimum: i32) -> Value {
    let machine = json!({"type": "small", "image": {"name": "linux", "version": "1.0"}});
    json!({"name": name, "minimum": minimum, "maximum": 3, "machine": machine})
}
