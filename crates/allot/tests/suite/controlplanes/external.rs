//! The example controller for an external etcd, with a simulated operator that starts a real etcd.

use std::process::Stdio;

use allotment_api::controlplanes::{NestedAPIServer, NestedControlPlane, NestedEtcd, names};
use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams};
use kube::runtime::wait::await_condition;
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use tokio::process::{Child, Command};

use super::lifecycle::{create_example, use_example};
use crate::commands::check;
use crate::harness::{
    Server, TIMEOUT, TestEnv, allot, client, create, embedded_only, kube_apiserver_in_soak, wait_for, wait_for_deletion,
};

const CONTROLLER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/control-planes/external-etcd.sh");
const OPERATOR_GROUP: &str = "etcd.improbable.io";

#[tokio::test]
#[ignore = "needs kubectl and the Kubernetes programs"]
async fn annotation_hands_etcd_to_an_operator() {
    kube_apiserver_in_soak!();
    run_with_operator("*", "etcd-operator").await;
}

#[tokio::test]
#[ignore = "soak(slow): repeats the test of the annotation"]
async fn flag_hands_etcd_to_an_operator() {
    embedded_only!("both modes share the flag, and the annotation's test covers the rest");
    run_with_operator("*,-nestedetcd", "").await;
}

async fn run_with_operator(controllers: &str, managed_by: &str) {
    let (env, assets) = (TestEnv::new(), std::env::var("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set"));
    let flags = ["--controlplane-runtime", "process", "--assets", &assets, "--controllers", controllers];
    let _server = Server::start_with(&env, &flags).await;
    let admin = client(&env.kubeconfig()).await;
    let etcd_clusters = install_operator(&admin).await;
    let resources = json!({"limits": {"memory": "1Gi"}});
    create_example(&admin, "default", |object| {
        if object["kind"] == "NestedEtcd" {
            object["metadata"]["annotations"] = json!({names::MANAGED_BY: managed_by});
            object["spec"] = json!({"version": "3.6.16", "resources": resources});
        }
    })
    .await;
    let apiservers = Api::<NestedAPIServer>::default_namespaced(admin.clone());
    wait_for(&apiservers, "demo", |apiserver| json!(apiserver.status)["conditions"][0]["reason"] == "WaitingForEtcd")
        .await;
    let etcd = Api::<NestedEtcd>::default_namespaced(admin.clone()).get("demo").await.expect("the NestedEtcd");
    assert!(etcd.status.is_none() && etcd.finalizers().is_empty() && etcd.owner_references().len() == 1, "{etcd:?}");

    let ports = allotment_testkit::ports::unused::<2>().expect("ports");
    let mut controller = Command::new(CONTROLLER);
    controller.args(["demo", "demo", ".", "127.0.0.1", &ports[0].to_string()]).current_dir(env.path());
    controller.env("KUBECONFIG", env.kubeconfig()).env("HOME", env.path()).kill_on_drop(true);
    let operator = async {
        let created = await_condition(etcd_clusters.clone(), "demo", |found: Option<&DynamicObject>| found.is_some());
        tokio::time::timeout(TIMEOUT, created).await.expect("an EtcdCluster").expect("the watch stays open");
        let etcd = start_etcd(&env, &assets, ports);
        let status = Patch::Merge(json!({"status": {"members": [{"name": "demo-0", "id": "1"}]}}));
        let cluster = etcd_clusters.patch("demo", &PatchParams::default(), &status).await.expect("the write succeeds");
        let expected = json!({"version": "3.6.16", "replicas": 1, "podTemplate": {"resources": resources}});
        assert_eq!(cluster.data["spec"], expected);
        etcd
    };
    let (_etcd, ()) = tokio::join!(operator, async { check(&controller.output().await.expect("sh runs"), 0, &[]) });
    wait_for(&apiservers, "demo", |apiserver| json!(apiserver.status)["ready"] == true).await;
    use_example(&admin, "default").await;
    back_up_with_access_control(&env, &assets, ports[0]).await;

    let secrets = Api::<Secret>::default_namespaced(admin.clone());
    assert_eq!(secrets.get_opt("demo-etcd-server").await.expect("a response"), None);
    let planes = Api::<NestedControlPlane>::default_namespaced(admin);
    planes.delete("demo", &DeleteParams::default()).await.expect("the write succeeds");
    wait_for_deletion(&planes, "demo").await;
    secrets.get("demo-etcd").await.expect("the supplied CA remains");
}

/// Etcd's certificate is only for servers and only for 127.0.0.1.
async fn back_up_with_access_control(env: &TestEnv, assets: &str, port: u16) {
    let script = r#"for user in root kube-apiserver-etcd-client; do
        "$@" user add $user --no-password; "$@" user grant-role $user root
    done; "$@" auth enable"#;
    let mut enable = Command::new("sh");
    enable.args(["-ec", script, "sh", &format!("{assets}/etcdctl"), &format!("--endpoints=127.0.0.1:{port}")]);
    enable.args(["--cacert=tls.crt", "--cert=tls.crt", "--key=tls.key", "--dial-timeout=1m", "--command-timeout=1m"]);
    check(&enable.current_dir(env.path()).output().await.expect("sh runs"), 0, &[]);

    let back_up = |flags: &[&str]| {
        let mut command = allot(env);
        command.env("KUBECONFIG", env.kubeconfig()).current_dir(env.path());
        command.args(["cp", "backup", "demo", "backup", "-n", "default"]).args(flags).output().expect("allot runs")
    };
    check(&back_up(&["--etcd-endpoint", &format!("https://localhost:{port}")]), 1, &["not valid for name"]);
    check(&back_up(&[]), 0, &[]);
}

async fn install_operator(client: &Client) -> Api<DynamicObject> {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let spec = json!({"group": OPERATOR_GROUP, "scope": "Namespaced",
        "names": {"plural": "etcdclusters", "kind": "EtcdCluster"},
        "versions": [{"name": "v1alpha1", "served": true, "storage": true, "schema": schema}]});
    let (crds, name) = (Api::<CustomResourceDefinition>::all(client.clone()), format!("etcdclusters.{OPERATOR_GROUP}"));
    create(&crds, json!({"metadata": {"name": name}, "spec": spec})).await;
    await_condition(crds, &name, kube::runtime::conditions::is_crd_established()).await.expect("the CRD is served");
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(OPERATOR_GROUP, "v1alpha1", "EtcdCluster"));
    Api::default_namespaced_with(client.clone(), &resource)
}

/// Starts an etcd that requires client certificates, and writes its CA to the test's directory.
fn start_etcd(env: &TestEnv, assets: &str, [client_port, peer_port]: [u16; 2]) -> Child {
    let (key, now) = (|| RandomKeys.generate().expect("a key"), jiff::Timestamp::now().as_second());
    let lifetime_secs = 365 * 24 * 3600;
    let ca = CertificateAuthority::new("operator", key(), now, lifetime_secs).expect("a CA");
    let names = vec!["127.0.0.1".into()];
    let leaf =
        Leaf { common_name: "etcd".to_owned(), organization: None, usage: LeafUsage::Server, names, lifetime_secs };
    for (name, pair) in [("tls", ca.pair()), ("server", &ca.issue(&leaf, key(), now).expect("a certificate"))] {
        std::fs::write(env.path().join(format!("{name}.crt")), pair.certificate().to_pem()).expect("a file");
        std::fs::write(env.path().join(format!("{name}.key")), pair.key().to_pem().as_str()).expect("a file");
    }
    let (url, peer_url) = (format!("https://127.0.0.1:{client_port}"), format!("http://127.0.0.1:{peer_port}"));
    Command::new(format!("{assets}/etcd"))
        .args(["--listen-client-urls", &url, "--advertise-client-urls", &url])
        .args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url])
        .arg(format!("--initial-cluster=default={peer_url}"))
        .args(["--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=tls.crt", "--client-cert-auth"])
        .current_dir(env.path())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("etcd starts")
}
