//! The provider `gardener`, against the platform's own API and against a second server.

use allotment_api::catalog::Shoot;
use allotment_api::gardener::{GROUP, GardenerConfig};
use allotment_api::names::FORCE_DELETE;
use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use super::fixture::{Garden, apply, condition, example, migrate, secret_text, store_kubeconfig, wait_until_on};
use crate::access::is_granted;
use crate::backup::takeover::restore_beside;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, create, embedded_only, eventually, kube_apiserver_in_soak, wait_for,
    wait_for_deletion,
};

#[tokio::test]
async fn cluster_follows_its_shoot_in_the_own_garden() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::create(&env).await;
    garden.add_provider().await;
    check_lifecycle(&garden.admin, &garden, &env).await;
}

#[tokio::test]
async fn cluster_follows_its_shoot_in_another_garden() {
    embedded_only!("the garden must serve adminkubeconfig");
    let (env, garden_env) = (TestEnv::new(), TestEnv::new());
    let _servers = tokio::join!(Server::start(&env), Server::start(&garden_env));
    let (platform, garden) = (client(&env.kubeconfig()).await, Garden::create(&garden_env).await);
    add_remote_provider(&platform, &garden).await;
    let providers = Api::<ClusterProvider>::all(platform.clone());
    wait_for(&providers, "gardener", |it| condition(it, "ConfigsUsable", "message").contains("allot-system/remote"))
        .await;
    store_kubeconfig(&platform, &std::fs::read_to_string(garden_env.kubeconfig()).expect("a kubeconfig")).await;
    wait_for(&providers, "gardener", |it| condition(it, "ConfigsUsable", "status") == "True").await;
    check_lifecycle(&platform, &garden, &garden_env).await;
}

#[tokio::test]
async fn profiles_outlast_a_restart_while_the_garden_is_down() {
    embedded_only!("the test stops the garden's API server");
    let (env, garden_env) = (TestEnv::new(), TestEnv::new());
    let (server, garden_server) = tokio::join!(Server::start(&env), Server::start(&garden_env));
    let (platform, garden) = (client(&env.kubeconfig()).await, Garden::create(&garden_env).await);
    store_kubeconfig(&platform, &std::fs::read_to_string(garden_env.kubeconfig()).expect("a kubeconfig")).await;
    add_remote_provider(&platform, &garden).await;
    let profiles = |provider: &ClusterProvider| json!(provider.status)["profiles"].clone();
    let before = wait_for(&Api::all(platform), "gardener", |it| profiles(it)[0].is_object()).await;

    server.kill();
    garden_server.kill();
    let _server = Server::start(&env).await;
    let providers = Api::<ClusterProvider>::all(client(&env.kubeconfig()).await);
    let after = wait_for(&providers, "gardener", |it| condition(it, "ConfigsUsable", "status") == "False").await;
    assert_eq!(profiles(&after), profiles(&before));
}

#[tokio::test]
async fn replaced_instance_leaves_the_shoot_in_another_garden() {
    embedded_only!("the garden must serve adminkubeconfig");
    let (env, garden_env) = (TestEnv::new(), TestEnv::new());
    let _servers = tokio::join!(Server::start(&env), Server::start(&garden_env));
    let (platform, garden) = (client(&env.kubeconfig()).await, Garden::create(&garden_env).await);
    store_kubeconfig(&platform, &std::fs::read_to_string(garden_env.kubeconfig()).expect("a kubeconfig")).await;
    add_remote_provider(&platform, &garden).await;
    wait_for(&Api::all(platform.clone()), "gardener", |it: &ClusterProvider| {
        json!(it.status)["profiles"][0].is_object()
    })
    .await;
    let (clusters, shoots) = (Api::<Cluster>::default_namespaced(platform.clone()), garden.shoots("ledger"));
    let name = create_cluster(&platform, &clusters, &shoots).await;

    let copy = TestEnv::new();
    let _successor = restore_beside(&env, &copy).await;
    let is_taken = |it: &Cluster| condition(it, "ClusterHealthy", "reason") == "Taken";
    wait_for(&clusters, "c", is_taken).await;
    clusters.delete("c", &Default::default()).await.expect("a deletion");
    let kept = wait_for(&clusters, "c", |it| it.finalizers() == ["gardener.cluster.openmcp.cloud/shoot"]).await;
    let force = Patch::Merge(json!({"metadata": {"annotations": {FORCE_DELETE: "true"}}}));
    clusters.patch(&kept.name_any(), &PatchParams::default(), &force).await.expect("the Cluster is kept");
    wait_for_deletion(&clusters, "c").await;
    assert_eq!(shoots.get(&name).await.expect("the Shoot is kept").metadata.deletion_timestamp, None);

    let clusters = Api::<Cluster>::default_namespaced(client(&copy.kubeconfig()).await);
    clusters.delete("c", &Default::default()).await.expect("a deletion");
    wait_for_deletion(&shoots, &name).await;
}

/// Adds a provider that reaches `garden` through the Secret that [`store_kubeconfig`] writes.
async fn add_remote_provider(platform: &Client, garden: &Garden) {
    let [profile, provider, mut config] = example("provider").try_into().expect("three objects");
    config["spec"]["gardenKubeconfigRef"] = json!({"type": "Secret", "name": "remote"});
    apply(&garden.admin, profile).await;
    apply(platform, config).await;
    apply(platform, provider).await;
}

#[test]
fn garden_demo_runs() {
    embedded_only!("the demo starts its own platform");
    let env = TestEnv::new();
    let output = allot(&env).args(["demo", "--garden"]).output().expect("the demo runs");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{log}");
    for expected in ["PrivateCloudProfile ledger", "runs on Seed vault", "Secrets is forbidden", "SeedReserved"] {
        assert!(log.contains(expected), "{expected}: {log}");
    }
}

async fn check_lifecycle(platform: &Client, garden: &Garden, garden_env: &TestEnv) {
    let (clusters, shoots) = (Api::<Cluster>::default_namespaced(platform.clone()), garden.shoots("ledger"));
    let name = create_cluster(platform, &clusters, &shoots).await;
    let secret = request_access(platform).await;
    let maps = async || {
        let secret = Api::<Secret>::default_namespaced(platform.clone()).get(&secret).await.expect("the Secret");
        Api::<ConfigMap>::default_namespaced(client_from(&secret_text(&secret, "kubeconfig")).await)
    };
    let kept = create(&maps().await, json!({"metadata": {"name": "kept"}})).await;

    configure(platform, json!({"purpose": "production"})).await;
    wait_for(&shoots, &name, |shoot| shoot.spec.purpose.as_deref() == Some("production")).await;
    let update = Patch::Merge(json!({"spec": {"kubernetes": {"version": "1.36.3"}}}));
    clusters.patch("c", &PatchParams::default(), &update).await.expect("the update is valid");
    wait_for(&clusters, "c", |cluster| json!(cluster.status)["kubernetes"]["version"] == "1.36.3").await;

    let downgrade = Patch::Merge(json!({"spec": {"kubernetes": {"version": "1.35.4"}}}));
    let error = shoots.patch(&name, &PatchParams::default(), &downgrade).await.expect_err("a rejection");
    assert!(error.to_string().contains("downgrade"), "{error}");

    garden.add_second_seed().await;
    migrate(garden_env, "ledger", &name, "annex").expect("the migration is admitted");
    wait_until_on(&shoots, &name, "annex").await;
    assert_eq!(eventually(async || maps().await.get("kept").await).await.uid(), kept.uid());

    delete_cluster(platform, &shoots, &name).await;
}

/// Creates the Cluster `c`, first with a ClusterConfig that the garden rejects. Returns the name of its Shoot.
async fn create_cluster(platform: &Client, clusters: &Api<Cluster>, shoots: &Api<Shoot>) -> String {
    configure(platform, json!({"region": "moon"})).await;
    let spec = json!({"clusterProviderRef": {"name": "gardener", "profile": "ledger-workerless"},
        "clusterConfigRef": {"apiGroup": GROUP, "kind": "ClusterConfig", "name": "c"},
        "kubernetes": {"version": "1.35"}, "purposes": ["mcp"]});
    create(clusters, json!({"metadata": {"name": "c"}, "spec": spec})).await;
    wait_for(clusters, "c", |cluster| condition(cluster, "ClusterHealthy", "message").contains("moon")).await;
    configure(platform, json!({"purpose": "development"})).await;
    wait_for(clusters, "c", |cluster| condition(cluster, "ClusterHealthy", "status") == "True").await;
    let [shoot] = shoots.list(&Default::default()).await.expect("a list").items.try_into().expect("one Shoot");
    assert_eq!(shoot.annotations()["example.com/cluster"], "default/c");
    assert_eq!(json!(shoot.spec.provider), json!({"type": "sandbox"}));
    assert_eq!(json!(shoot.status)["kubernetes"]["version"], "1.35.4");
    shoot.name_any()
}

async fn configure(platform: &Client, spec: serde_json::Value) {
    let config = json!({"apiVersion": format!("{GROUP}/v1alpha1"), "kind": "ClusterConfig",
        "metadata": {"name": "c", "namespace": "default"}, "spec": {"shootTemplate": {"spec": spec}}});
    apply(platform, config).await;
}

/// Returns the name of the Secret with the kubeconfig.
async fn request_access(platform: &Client) -> String {
    let requests = Api::<AccessRequest>::default_namespaced(platform.clone());
    let rule = json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "create"]});
    let spec = json!({"clusterRef": {"name": "c"}, "permissions": [{"rules": [rule]}]});
    create(&requests, json!({"metadata": {"name": "c"}, "spec": spec})).await;
    wait_for(&requests, "c", is_granted).await.status.and_then(|status| status.access).expect("access").secret_ref.name
}

/// Deletes the Cluster after its ProviderConfig, and checks that the Shoot's deletion was confirmed.
async fn delete_cluster(platform: &Client, shoots: &Api<Shoot>, name: &str) {
    let hold = async |finalizers: &[&str]| {
        let shoot = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "Shoot", "metadata": {"finalizers": finalizers}});
        shoots.patch(name, &PatchParams::apply("test"), &Patch::Apply(shoot)).await.expect("the Shoot exists");
    };
    hold(&["example.com/hold"]).await;
    let (clusters, params) = (Api::<Cluster>::default_namespaced(platform.clone()), Default::default());
    Api::<GardenerConfig>::all(platform.clone()).delete("ledger", &params).await.expect("a deletion");
    Api::<AccessRequest>::default_namespaced(platform.clone()).delete("c", &params).await.expect("a deletion");
    clusters.delete("c", &params).await.expect("a deletion");
    let shoot = wait_for(shoots, name, |shoot| shoot.finalizers() == ["example.com/hold"]).await;
    assert_eq!(shoot.annotations()["confirmation.gardener.cloud/deletion"], "true");
    hold(&[]).await;
    wait_for_deletion(&clusters, "c").await;
}
