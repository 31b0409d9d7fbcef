//! The SeedBindings of a requester's project, applied to Shoots and to labeled profiles.

use allotment_api::requests::{Cluster, ClusterRequest};
use k8s_openapi::api::core::v1::Event;
use kube::api::ListParams;
use kube::config::Kubeconfig;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::fixture::{Garden, apply, condition, migrate, wait_until_on};
use crate::harness::{Server, TestEnv, eventually, kube_apiserver_in_soak, run, wait_for};

fn lock(seed: &str) -> Value {
    json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "SeedBinding",
        "metadata": {"namespace": "garden-blog", "name": "lock", "annotations": {"allotment.dev/locked": "true"}},
        "seedSelector": {"matchLabels": {format!("name.seed.gardener.cloud/{seed}"): "true"}}})
}

/// Adds a viewer to the project `ledger`, and returns their kubeconfig.
async fn add_ledger_viewer(env: &TestEnv, garden: &Garden) -> String {
    let member = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "viewer", "role": "viewer"});
    let project = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "Project",
        "metadata": {"name": "ledger"}, "spec": {"members": [member]}});
    apply(&garden.admin, project).await;
    let mut kubeconfig = json!(Kubeconfig::read_from(env.kubeconfig()).expect("a kubeconfig"));
    kubeconfig["users"][0]["user"]["as"] = json!("viewer");
    kubeconfig.to_string()
}

#[tokio::test]
async fn locked_project_gets_and_keeps_only_its_seed() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::create(&env).await;
    tokio::join!(garden.add_second_seed(), garden.add_provider());
    let prints = async |command: &str, text: &str| {
        eventually(async || {
            let output = format!("{:?}", run(&env, &Vec::from_iter(command.split(' '))));
            if output.contains(text) { Ok(()) } else { Err(output) }
        })
        .await;
    };
    // Without the lock, the name would break the tie in favor of `annex`.
    apply(&garden.admin, lock("vault")).await;
    let local = "-n garden-blog --purpose mcp";
    prints(&format!("explain cluster --dry-run {local}"), "has no known location").await;
    prints(&format!("simulate {local}"), "NamespaceNotAllowed").await;

    prints(&format!("request web {local} --trait infrastructure/vendor/sandbox --wait"), "Granted").await;
    let shoots = garden.shoots("ledger");
    let shoot = shoots.list(&ListParams::default()).await.expect("the Shoots").items[0].name_any();
    wait_until_on(&shoots, &shoot, "vault").await;
    let refusal = migrate(&env, "ledger", &shoot, "annex").expect_err("the lock forbids the Seed");
    assert!(refusal.contains("BindingSelectsNoSeed") && !refusal.contains("blog"), "{refusal}");
    let explain = format!("explain shoot {shoot} -n garden-ledger");
    prints(&explain, "Project blog (lock), whose cluster runs on the Shoot").await;
    let path = env.path().join("viewer");
    std::fs::write(&path, add_ledger_viewer(&env, &garden).await).expect("a kubeconfig");
    prints(&format!("{explain} --kubeconfig {}", path.display()), "depends on SeedBindings that you cannot read").await;

    let config = json!({"apiVersion": "local.cluster.openmcp.cloud/v1alpha1", "kind": "ProviderConfig",
        "metadata": {"name": "local", "labels": {"name.seed.gardener.cloud/vault": "true"}}});
    apply(&garden.admin, config).await;
    prints(&format!("explain cluster --dry-run {local}"), "would create a Cluster").await;
    prints(&format!("request labeled {local} --wait"), "Granted").await;
    let direct = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster",
        "metadata": {"namespace": "garden-blog", "name": "direct"},
        "spec": {"clusterProviderRef": {"name": "local", "profile": "local"}, "kubernetes": {"version": "1.36.3"}}});
    apply(&garden.admin, direct).await;

    apply(&garden.admin, lock("annex")).await;
    let requests = Api::<ClusterRequest>::namespaced(garden.admin.clone(), "garden-blog");
    let clusters = Api::<Cluster>::namespaced(garden.admin.clone(), "garden-blog");
    wait_for(&requests, "web", |it| condition(it, "OutOfPolicy", "reason") == "LocationNotAllowed").await;
    wait_for(&clusters, "direct", |it| condition(it, "OutOfPolicy", "reason") == "LocationNotAllowed").await;
    prints("doctor", "ClusterRequest garden-blog/web is out of policy").await;
    prints("explain cluster web -n garden-blog", "is outside the locations").await;
    eventually(async || {
        let events = Api::<Event>::namespaced(garden.admin.clone(), "garden-blog");
        let events = events.list(&ListParams::default()).await.expect("the Events");
        events.into_iter().find(|it| it.reason.as_deref() == Some("LocationNotAllowed")).ok_or("no Event")
    })
    .await;

    migrate(&env, "ledger", &shoot, "annex").expect("the lock allows the Seed");
    wait_for(&requests, "web", |it| condition(it, "OutOfPolicy", "reason").is_empty()).await;
    apply(&garden.admin, lock("vault")).await;
    wait_for(&clusters, "direct", |it| condition(it, "OutOfPolicy", "reason").is_empty()).await;

    prints("delete seed annex", "Started to delete").await;
    prints("explain seed annex", &format!("waits for its Shoots (garden-ledger/{shoot})")).await;
}

#[tokio::test]
async fn only_a_locked_binding_blocks_the_migration_of_a_shared_shoot() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::create(&env).await;
    tokio::join!(garden.add_second_seed(), garden.add_provider());
    let requests = |namespace: &str| Api::<ClusterRequest>::namespaced(garden.admin.clone(), namespace);
    for namespace in ["garden-ledger", "garden-blog"] {
        let request = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest",
            "metadata": {"namespace": namespace, "name": "web"},
            "spec": {"purposes": ["onboarding"], "traits": [{"trait": "infrastructure/vendor/sandbox"}]}});
        apply(&garden.admin, request).await;
        wait_for(&requests(namespace), "web", |it| json!(it.status)["status"] == "Granted").await;
    }
    let shoots = garden.shoots("ledger");
    let first = async || shoots.list(&ListParams::default()).await.expect("the Shoots").items.pop().ok_or("no Shoot");
    let shoot = eventually(first).await.name_any();
    wait_until_on(&shoots, &shoot, "annex").await;

    let mut binding = lock("annex");
    apply(&garden.admin, binding.clone()).await;
    let refusal = migrate(&env, "ledger", &shoot, "vault").expect_err("the lock forbids the Seed");
    assert!(refusal.contains("BindingSelectsNoSeed"), "{refusal}");
    binding["metadata"]["annotations"] = json!({});
    apply(&garden.admin, binding).await;
    migrate(&env, "ledger", &shoot, "vault").expect("an unlocked binding is only a preference");
    let blog = requests("garden-blog");
    wait_for(&blog, "web", |it| condition(it, "OutOfPolicy", "reason") == "LocationNotAllowed").await;
}
