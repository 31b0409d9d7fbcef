//! Migrations that are interrupted by SIGKILL or cancelled while a client writes, and the drain of a Seed.

use std::collections::BTreeMap;

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::requests::AccessRequest;
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, ServiceAccount};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;

use super::fixture::{Garden, admin_kubeconfig, condition, migrate, secret_text, wait_until_on};
use crate::access::is_granted;
use crate::harness::{
    Server, TestEnv, client, client_from, client_with_token, code, create, embedded_only, eventually, wait_for,
    wait_for_deletion,
};

/// The UIDs of the ConfigMaps whose creation was acknowledged, by name.
type Written = BTreeMap<String, Option<String>>;

const MAX_WRITES_PER_MIGRATION: usize = 10;

#[tokio::test]
async fn interrupted_migrations_lose_nothing() {
    embedded_only!("it uses adminkubeconfig and the store's revision; agent::provider migrates in both modes");
    let env = TestEnv::new();
    let mut server = Server::start(&env).await;
    let mut garden = Garden::create(&env).await;
    garden.apply_example("shoot").await;
    wait_until_on(&garden.shoots("blog"), "web", "vault").await;
    garden.add_second_seed().await;
    let original = admin_kubeconfig(&garden.shoots("blog")).await;
    let token = populate(&client_from(&original).await).await;

    let before = revision(&garden).await;
    migrate(&env, "blog", "web", "annex").expect("the migration is admitted");
    let shoot = wait_until_on(&garden.shoots("blog"), "web", "annex").await;
    assert_eq!(json!(shoot.status)["lastOperation"]["type"], "Migrate");
    let length = revision(&garden).await - before;

    let (kills, mut written) = (if std::env::var_os("ALLOTMENT_SOAK").is_some() { 100 } else { 4 }, Written::new());
    for (kill, seed) in (0..kills).zip(["vault", "annex"].into_iter().cycle()) {
        let source = check_data(&garden, &written).await;
        let kill_at = revision(&garden).await + length * kill / kills;
        bind(&garden.shoots("blog"), seed).await;
        write_until_stopped(&source, &mut written).await;
        wait_for_revision(&garden, kill_at).await;
        server.kill();
        server = Server::start(&env).await;
        garden = Garden { admin: client(&env.kubeconfig()).await };
        wait_until_on(&garden.shoots("blog"), "web", seed).await;
    }

    cancel(&garden.shoots("blog")).await;
    let maps = check_data(&garden, &written).await;
    let current = admin_kubeconfig(&garden.shoots("blog")).await;
    assert_eq!(authority(&current), authority(&original));
    let as_account = Api::<ConfigMap>::default_namespaced(client_with_token(&current, &token).await);
    assert_eq!(code(as_account.get("owner").await), 403, "the token still authenticates");
    assert_eq!(code(maps.get("dependent").await), 200);
    maps.delete("owner", &Default::default()).await.expect("the owner was moved");
    wait_for_deletion(&maps, "dependent").await;
    drain(&garden).await;
    check_data(&garden, &written).await;
}

/// Deletes the Seed `annex` and moves its Shoot away. The Seed must outlast its control plane.
async fn drain(garden: &Garden) {
    let access = json!({"metadata": {"name": "annex"}, "spec": {"clusterRef": {"name": "annex"},
        "permissions": [{"rules": [{"apiGroups": ["*"], "resources": ["nestedcontrolplanes"], "verbs": ["list"]}]}]}});
    let requests = Api::<AccessRequest>::namespaced(garden.admin.clone(), "allot-clusters");
    create(&requests, access).await;
    let access = wait_for(&requests, "annex", is_granted).await.status.and_then(|status| status.access);
    let secrets = Api::<Secret>::namespaced(garden.admin.clone(), "allot-clusters");
    let secret = secrets.get(&access.expect("access").secret_ref.name).await.expect("the Secret");
    let planes = Api::<NestedControlPlane>::all(client_from(&secret_text(&secret, "kubeconfig")).await);
    let count = async || eventually(async || planes.list(&ListParams::default()).await).await.items.len();
    assert_eq!(count().await, 1);

    garden.seeds().delete("annex", &Default::default()).await.expect("the deletion starts");
    bind(&garden.shoots("blog"), "vault").await;
    wait_for_deletion(&garden.seeds(), "annex").await;
    assert_eq!(count().await, 0, "the control plane is removed before the Seed");
    wait_until_on(&garden.shoots("blog"), "web", "vault").await;
}

/// Creates an owner with a dependent, and returns a service account token.
async fn populate(cluster: &Client) -> String {
    let maps = Api::<ConfigMap>::default_namespaced(cluster.clone());
    let owner = create(&maps, json!({"metadata": {"name": "owner"}})).await;
    create(&maps, json!({"metadata": {"name": "dependent", "ownerReferences": [owner.owner_ref(&())]}})).await;
    let accounts = Api::<ServiceAccount>::default_namespaced(cluster.clone());
    create(&accounts, json!({"metadata": {"name": "app"}})).await;
    let issued = accounts.create_token_request("app", &PostParams::default(), &TokenRequest::default()).await;
    json!(issued.expect("a token").status)["token"].as_str().expect("a token").to_owned()
}

async fn bind(shoots: &Api<Shoot>, seed: &str) {
    let patch = Patch::Merge(json!({"spec": {"seedName": seed}}));
    eventually(async || shoots.patch_subresource("binding", "web", &PatchParams::default(), &patch).await).await;
}

/// Starts a migration and takes it back. Depending on timing, the agent cancels it or migrates twice.
async fn cancel(shoots: &Api<Shoot>) {
    bind(shoots, "vault").await;
    wait_for(shoots, "web", |shoot| {
        condition(shoot, "APIServerAvailable", "reason") == "Migrating" || json!(shoot.status)["seedName"] == "vault"
    })
    .await;
    bind(shoots, "annex").await;
    wait_until_on(shoots, "web", "annex").await;
}

async fn write_until_stopped(maps: &Api<ConfigMap>, written: &mut Written) {
    let map: ConfigMap = serde_json::from_value(json!({"metadata": {"generateName": "w-"}})).expect("a ConfigMap");
    for _ in 0..MAX_WRITES_PER_MIGRATION {
        let Ok(created) = maps.create(&PostParams::default(), &map).await else { return };
        written.insert(created.name_any(), created.uid());
    }
}

async fn check_data(garden: &Garden, written: &Written) -> Api<ConfigMap> {
    let maps = Api::<ConfigMap>::default_namespaced(client_from(&admin_kubeconfig(&garden.shoots("blog")).await).await);
    let stored = eventually(async || maps.list(&ListParams::default()).await).await;
    let stored = stored.iter().map(|map| (map.name_any(), map.uid()));
    assert_eq!(&stored.filter(|(name, _)| written.contains_key(name)).collect::<Written>(), written);
    maps
}

/// Returns the store's revision, which counts the writes to the platform, the Seeds and the Shoot.
async fn revision(garden: &Garden) -> u64 {
    let list = garden.seeds().list_metadata(&ListParams::default()).await.expect("a list");
    list.metadata.resource_version.and_then(|text| text.parse().ok()).expect("a revision")
}

/// Waits for a revision, or for the end of a migration that needed fewer writes.
async fn wait_for_revision(garden: &Garden, target: u64) {
    let shoots = garden.shoots("blog");
    let seed = shoots.get("web").await.expect("the Shoot").spec.seed_name.unwrap_or_default();
    tokio::select! {
        biased;
        () = async { while revision(garden).await < target {} } => {}
        _ = wait_until_on(&shoots, "web", &seed) => {}
    }
}

fn authority(kubeconfig: &str) -> String {
    let cluster = Kubeconfig::from_yaml(kubeconfig).expect("a kubeconfig").clusters.remove(0).cluster;
    cluster.and_then(|cluster| cluster.certificate_authority_data).expect("a CA")
}
