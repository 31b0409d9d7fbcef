//! The control plane area in the running server. The simulation covers the controller's decisions.

use allotment_api::controlplanes::{NestedControlPlane, NestedEtcd, names};
use allotment_machinery::yaml;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, PostParams};
use kube::{Api, Client, CustomResourceExt, ResourceExt};
use serde_json::{Value, json};

use crate::access::setup_access;
use crate::harness::{
    Server, TestEnv, client, client_from, code, create, create_namespace, embedded_only, external_only, impersonate,
    kube_apiserver_in_soak, wait_for, wait_for_deletion,
};

const EXAMPLE: &str = include_str!("../../../../../examples/control-planes/demo.yaml");

/// Creates the objects of the example control plane `demo`, after passing each to `edit`.
pub(super) async fn create_example(client: &Client, namespace: &str, edit: impl Fn(&mut Value)) {
    create_all(client, namespace, EXAMPLE, edit).await;
}

async fn create_all(client: &Client, namespace: &str, manifest: &str, edit: impl Fn(&mut Value)) {
    for document in yaml::parse_stream(manifest).expect("YAML") {
        let mut object: Value = serde_json::from_slice(&document.value.to_vec()).expect("an object");
        edit(&mut object);
        let gvk = GroupVersionKind::gvk(names::GROUP, "v1alpha4", object["kind"].as_str().expect("a kind"));
        create(&Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &ApiResource::from_gvk(&gvk)), object)
            .await;
    }
}

/// Waits until the example is ready, and writes to it with its admin kubeconfig.
pub(super) async fn use_example(client: &Client, namespace: &str) -> NestedControlPlane {
    let ncp = wait_for(&Api::namespaced(client.clone(), namespace), "demo", NestedControlPlane::is_ready).await;
    let secret = Api::<Secret>::namespaced(client.clone(), namespace).get("demo-kubeconfig").await.expect("a Secret");
    let inside = client_from(&String::from_utf8_lossy(&secret.data.expect("data")["value"].0)).await;
    create(&Api::<ConfigMap>::namespaced(inside, "default"), json!({"metadata": {"name": "first"}})).await;
    ncp
}

#[tokio::test]
async fn example_becomes_ready_and_is_deleted_with_its_namespace() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &["--controlplane-runtime", "logical"]).await;
    let admin = client(&env.kubeconfig()).await;
    create_namespace(&admin, "team").await;
    create_example(&admin, "team", |_| {}).await;
    let ncp = use_example(&admin, "team").await;
    let status = ncp.status.expect("a status");
    assert!(status.initialized && status.external_managed_control_plane && status.common.version.is_some());

    let slices = Api::<EndpointSlice>::namespaced(admin.clone(), "team");
    let deleted = slices.get("demo-apiserver").await.expect("an EndpointSlice");
    slices.delete("demo-apiserver", &DeleteParams::default()).await.expect("the write succeeds");
    let slice = wait_for(&slices, "demo-apiserver", |slice| slice.metadata.uid != deleted.metadata.uid).await;
    assert_eq!(slice.ports.expect("ports")[0].port, ncp.spec.control_plane_endpoint.map(|endpoint| endpoint.port));

    let namespaces = Api::<Namespace>::all(admin);
    namespaces.delete("team", &DeleteParams::default()).await.expect("the write succeeds");
    wait_for_deletion(&namespaces, "team").await;
}

#[tokio::test]
async fn upstream_samples_become_ready_unchanged() {
    embedded_only!("the example covers both modes");
    let Some(dir) = allotment_skip::shared_data::find("capn") else { return };
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    for kind in ["apiserver", "controllermanager", "controlplane", "etcd"] {
        let sample = std::fs::read_to_string(dir.join(format!("controlplane_v1alpha4_nested{kind}.yaml"))).unwrap();
        create_all(&admin, "default", &sample, |_| {}).await;
    }
    wait_for(&Api::default_namespaced(admin), "nestedcontrolplane-sample", NestedControlPlane::is_ready).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn controllers_start_without_the_permissions_for_control_planes() {
    external_only!("embedded controllers have all permissions");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    env.kubernetes().await;
    let admin = client(&env.kubeconfig()).await;
    let roles = Api::<ClusterRole>::all(admin.clone());
    let mut role = roles.get("allot-controllers").await.expect("the role");
    let rules = role.rules.as_mut().expect("rules");
    let first = rules.iter().position(|rule| rule.api_groups.iter().flatten().any(|group| group == names::GROUP));
    rules.truncate(first.expect("a rule for control planes"));
    roles.replace("allot-controllers", &PostParams::default(), &role).await.expect("the write succeeds");
    // This CRD and its role remain from a time when the feature was enabled.
    let mut crd = NestedEtcd::crd();
    crd.annotations_mut().insert("cluster.openmcp.cloud/installed-by".to_owned(), "0.2.0".to_owned());
    Api::all(admin.clone()).create(&PostParams::default(), &crd).await.expect("a CRD");
    let rules = json!([{"apiGroups": [names::GROUP], "resources": ["nestedetcds"], "verbs": ["create"]}]);
    create(&roles, json!({"metadata": {"name": "etcds"}, "rules": rules})).await;
    let binding = json!({"metadata": {"name": "etcds"}, "subjects": [{"kind": "User", "name": "alice"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "etcds"}});
    create(&Api::<ClusterRoleBinding>::all(admin.clone()), binding).await;

    let server = Server::start(&env).await;
    server.wait_for_log("nested control planes are disabled").await;
    setup_access(&admin, "team").await;
    assert_eq!(code(Api::<NestedControlPlane>::all(admin.clone()).list(&ListParams::default()).await), 404);

    // Nothing admits the remaining kind, so only administrators can write it.
    let alice = impersonate(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig"), "alice").await;
    let etcd = NestedEtcd::new("etcd", Default::default());
    let error = Api::namespaced(alice, "team").create(&PostParams::default(), &etcd).await.expect_err("a rejection");
    assert!(error.to_string().contains("feature-is-disabled"), "{error}");
    Api::namespaced(admin, "team").create(&PostParams::default(), &etcd).await.expect("the write succeeds");
}
