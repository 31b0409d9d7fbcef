//! The way of a private profile's machine type to a NodePool. The tests on a kubelet follow it to Cluster API.

use allotment_api::catalog::Shoot;
use allotment_api::nodes::NodePool;
use kube::Api;
use serde_json::{Value, json};

use super::fixture::{Garden, apply, condition};
use super::workers::{assert_denied, connect_to_seed, patch, shoot, worker};
use crate::commands::{check, patch_for_warnings};
use crate::harness::{
    Server, TestEnv, eventually, impersonate, kube_apiserver_in_soak, retry_forbidden, run, wait_for,
};

const SEED: &str = "/apis/core.gardener.cloud/v1beta1/seeds/vault";
const SHOOT: &str = "/apis/core.gardener.cloud/v1beta1/namespaces/garden-blog/shoots/web";
const CONDITION: &str = "MachineSettingsApplied";

#[tokio::test]
async fn a_private_machine_type_reaches_the_node_pool_once_the_seed_has_fields() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let garden = Garden::create(&env).await;
    garden.add_members().await;
    let template = json!({"apiGroup": "example.com", "kind": "TestMachineTemplate", "name": "small"});
    let mut seed = source(&json!({"templateNamespace": "templates", "infrastructureRef": template}));
    seed["settings"] = json!({"controlPlaneRuntime": "kubernetes"});
    patch(&garden.seeds(), "vault", seed).await.expect("a valid source");
    wait_for(&garden.seeds(), "vault", |it| json!(it.status)["controlPlaneRuntime"] == "kubernetes").await;

    let member = impersonate(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig"), "admin").await;
    let shoots = Api::<Shoot>::namespaced(member.clone(), "garden-blog");
    retry_forbidden(|| shoots.get_opt("web")).await;
    let large = json!({"name": "large", "cpu": "8", "gpu": "0", "memory": "16Gi"});
    let profile = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": "PrivateCloudProfile",
        "metadata": {"name": "own", "namespace": "garden-blog"},
        "spec": {"parent": "sandbox", "machineTypes": [large]}});
    apply(&member, profile).await;
    let mut web = shoot("web", &[worker("a", 3), worker("b", 3)]);
    web["spec"]["cloudProfile"] = json!({"kind": "PrivateCloudProfile", "name": "own"});
    apply(&member, web).await;
    wait_for(&shoots, "web", |it| condition(it, CONDITION, "reason") == "NoPlaceholder").await;
    let explained = run(&env, &["explain", "shoot", "web", "-n", "garden-blog"]);
    check(&explained, 0, &["machines   worker pool a: Seed vault does not apply machine.type", "${MACHINE_TYPE}"]);

    let mistyped = source(&json!({"machineFields": {"instanceType": "${MACHINE}"}}));
    assert_denied(patch(&garden.seeds(), "vault", mistyped).await, "machineFields[instanceType]");
    let fields = json!({"instanceType": "${MACHINE_TYPE}", "ami.id": "${IMAGE_ID}", "disk": "${VOLUME_SIZE_GIB}"});
    let images = json!([{"name": "linux", "version": "1.0", "id": "ami-1"}, {"name": "other", "id": "ami-2"}]);
    let change = json!({"spec": source(&json!({"machineFields": fields, "images": images}))});
    let warnings = patch_for_warnings(&garden.admin, SEED, &change).await;
    assert!(warnings.iter().any(|it| it.contains("replaces its machines")), "{warnings:?}");
    let pools = Api::<NodePool>::namespaced(connect_to_seed(&garden.admin).await, "shoot--blog--web");
    let before = wait_for_types(&pools, &["small", "small"]).await;
    assert_eq!(json!(before[0].spec)["source"]["clusterAPI"]["images"], json!([images[0]]));

    let mut changed = worker("a", 3);
    changed["machine"]["type"] = json!("large");
    changed["volume"] = json!({"size": "50GB"});
    let workers = |first: &Value| json!({"provider": {"workers": [first, worker("b", 3)]}});
    assert_denied(patch(&shoots, "web", workers(&changed)).await, "workers[0].volume.size");
    changed["volume"] = json!({"size": "50Gi", "encrypted": true});
    let warnings = patch_for_warnings(&member, SHOOT, &json!({"spec": workers(&changed)})).await;
    assert!(warnings.iter().any(|it| it.ends_with("no effect on the nodes: volume.encrypted")), "{warnings:?}");
    let after = wait_for_types(&pools, &["large", "small"]).await;
    let expected = json!({"type": "large", "imageName": "linux", "imageVersion": "1.0", "volumeSize": "50Gi"});
    assert_eq!(json!(after[0].spec.template.machine), expected);
    assert_eq!(after[1].metadata.generation, before[1].metadata.generation);
    // No control plane runs here, so no machine has the values yet.
    wait_for(&shoots, "web", |it| condition(it, CONDITION, "status") == "Unknown").await;
}

fn source(cluster_api: &Value) -> Value {
    json!({"machines": {"source": {"clusterAPI": cluster_api}}})
}

/// Returns the NodePools once they have these machine types.
async fn wait_for_types(pools: &Api<NodePool>, expected: &[&str]) -> Vec<NodePool> {
    eventually(async || {
        let items = pools.list(&Default::default()).await?.items;
        let types: Vec<_> = items.iter().filter_map(|it| it.spec.template.machine.as_ref()?.type_.as_deref()).collect();
        anyhow::ensure!(types == expected, "the NodePools have the types {types:?}");
        Ok(items)
    })
    .await
}
