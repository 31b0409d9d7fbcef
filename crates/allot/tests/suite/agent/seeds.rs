//! A Seed that is a second server: its health, an outage, admin kubeconfigs and deletion.

use allotment_api::catalog::Shoot;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::placement::Seed;
use allotment_api::requests::Cluster;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use kube::Api;
use kube::api::Patch;
use serde_json::json;

use super::fixture::{Garden, apply, condition, example, migrate, request_kubeconfig, store_kubeconfig, wait_until_on};
use crate::create_cluster::check_command;
use crate::harness::{
    Server, TestEnv, allot, client, client_from, code, create, embedded_only, eventually, impersonate, retry_forbidden,
    wait_for, wait_for_deletion,
};

#[tokio::test]
async fn shoot_outlasts_an_outage_of_its_seed() {
    embedded_only!("it uses adminkubeconfig");
    let (env, seed_env) = (TestEnv::new(), TestEnv::new());
    let (_server, seed_server) = tokio::join!(Server::start(&env), Server::start(&seed_env));
    let garden = Garden::create(&env).await;
    add_remote_seed(&garden, &std::fs::read_to_string(seed_env.kubeconfig()).expect("a kubeconfig")).await;
    let (shoots, mut shoot) = (garden.shoots("blog"), crate::garden::deletable(example("shoot").remove(0)));
    shoot["spec"]["seedName"] = json!("remote");
    apply(&garden.admin, shoot).await;
    let status = json!(wait_until_on(&shoots, "web", "remote").await.status);
    assert_eq!(status["technicalID"], "shoot--blog--web");
    check_member_permissions(&env, &garden).await;
    assert!(migrate(&env, "blog", "web", "vault").expect_err("the data is out of reach").contains("DataNotMovable"));

    let clusters = Api::<Cluster>::namespaced(garden.admin.clone(), "allot-clusters");
    assert_eq!(code(clusters.delete("vault", &Default::default()).await), 403, "a Seed refers to the Cluster");

    let line = "shoot kubeconfig web -n garden-blog --ttl 30m";
    let kubeconfig = check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), line, 0, "full access until");
    let maps = Api::<ConfigMap>::default_namespaced(client_from(&kubeconfig).await);
    create(&maps, json!({"metadata": {"name": "kept"}})).await;
    seed_server.kill();
    wait_for(&shoots, "web", |shoot| condition(shoot, "APIServerAvailable", "status") == "Unknown").await;
    wait_for(&garden.seeds(), "remote", |seed| condition(seed, "Ready", "reason") == "Unreachable").await;
    let _seed_server = Server::start(&seed_env).await;
    wait_until_on(&shoots, "web", "remote").await;
    eventually(async || maps.get("kept").await).await;

    shoots.delete("web", &Default::default()).await.expect("the deletion starts");
    wait_for_deletion(&shoots, "web").await;
    let seed = client(&seed_env.kubeconfig()).await;
    let planes = Api::<NestedControlPlane>::all(seed.clone()).list(&Default::default()).await.expect("a list");
    assert_eq!(planes.items, [], "the control plane is removed before the Shoot");
    wait_for_deletion(&Api::<Namespace>::all(seed), "shoot--blog--web").await;
}

async fn add_remote_seed(garden: &Garden, kubeconfig: &str) {
    let insecure = kubeconfig.replace("    server:", "    insecure-skip-tls-verify: true\n    server:");
    let spec = json!({"secretRef": {"name": "remote", "namespace": "allot-system"},
        "provider": {"type": "sandbox", "region": "lab"}});
    create(&garden.seeds(), json!({"metadata": {"name": "remote"}, "spec": spec})).await;
    store_kubeconfig(&garden.admin, &insecure).await;
    wait_for(&garden.seeds(), "remote", |seed| condition(seed, "Ready", "message").contains("insecure-skip-tls")).await;
    store_kubeconfig(&garden.admin, kubeconfig).await;
    let seed = wait_for(&garden.seeds(), "remote", Seed::is_ready).await;
    assert_eq!(json!(seed.status)["runsControllers"], true);
}

async fn check_member_permissions(env: &TestEnv, garden: &Garden) {
    garden.add_members().await;
    let kubeconfig = std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig");
    let shoots_as = async |user| Api::<Shoot>::namespaced(impersonate(&kubeconfig, user).await, "garden-blog");
    let (admin, viewer) = (shoots_as("admin").await, shoots_as("viewer").await);

    let response = retry_forbidden(|| request_kubeconfig(&admin, "web", i64::MAX)).await;
    assert_eq!(response["spec"]["expirationSeconds"], 24 * 3600);
    assert_eq!(code(request_kubeconfig(&admin, "web", 599).await), 422);
    assert_eq!(code(request_kubeconfig(&admin, "absent", 600).await), 404);
    let forced = json!({"annotations": {"cluster.openmcp.cloud/force-delete": "true"}});
    for metadata in [json!({"finalizers": null}), forced] {
        assert_eq!(
            code(admin.patch("web", &Default::default(), &Patch::Merge(json!({"metadata": metadata}))).await),
            403
        );
    }
    retry_forbidden(|| viewer.get("web")).await;
    assert_eq!(code(request_kubeconfig(&viewer, "web", 600).await), 403);
}
