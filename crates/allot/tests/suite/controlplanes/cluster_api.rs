//! The control plane provider contract, with Cluster API's own core controller and CRDs.

use std::path::{Path, PathBuf};

use allotment_api::controlplanes::{NestedControlPlane, names};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use super::lifecycle::create_example;
use super::process::fixture::{assets, eventually, has_reason, shell};
use crate::harness::{Server, TestEnv, client, create, external_only, report_skip, wait_for, wait_for_deletion};

#[tokio::test]
#[ignore = "needs Cluster API, kube-apiserver, kubectl and openssl"]
async fn cluster_api_provisions_pauses_and_deletes_a_control_plane() {
    external_only!("Cluster API runs on kube-apiserver");
    let dir = PathBuf::from(assets()).join("cluster-api");
    if !dir.exists() {
        return report_skip("soak", "`cargo xtask verify --soak` builds Cluster API");
    }
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &["--controlplane-runtime", "process", "--assets", &assets()]).await;
    let _manager = start_cluster_api(&env, &dir);
    let admin = client(&env.kubeconfig()).await;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(names::CLUSTER_API_GROUP, "v1beta2", "Cluster"));
    let clusters = Api::<DynamicObject>::default_namespaced_with(admin.clone(), &resource);
    let planes = Api::<NestedControlPlane>::default_namespaced(admin.clone());

    let spec = json!({"controlPlaneRef": {"apiGroup": names::GROUP, "kind": "NestedControlPlane", "name": "demo"}});
    create(&clusters, json!(DynamicObject::new("web", &resource).data(json!({"spec": spec})))).await;
    create_example(&admin, "default", |_| {}).await;
    for condition in ["ControlPlaneInitialized", "ControlPlaneAvailable", "WorkersAvailable"] {
        wait_for_condition(&clusters, condition, "True").await;
    }
    shell(&env, "kubectl wait clusters.cluster.x-k8s.io web --for jsonpath={.status.phase}=Provisioned --timeout 5m");
    // The probe connects with the kubeconfig Secret, which Cluster API finds by the Cluster's name.
    let cluster = wait_for_condition(&clusters, "RemoteConnectionProbe", "True").await;
    // Cluster API never reports a Cluster without an infrastructureRef as Available. Nothing else may be missing.
    let available = cluster["status"]["conditions"].as_array().unwrap().iter().find(|it| it["type"] == "Available");
    let missing = available.unwrap()["message"].as_str().unwrap();
    assert!(missing.lines().all(|line| line.starts_with("* InfrastructureReady")), "{missing}");
    let ncp = planes.get("demo").await.unwrap();
    assert_eq!(cluster["spec"]["controlPlaneEndpoint"], json!(ncp.spec.control_plane_endpoint));
    assert_eq!(ncp.owner_references()[0].name, "web");

    for paused in [true, false] {
        shell(
            &env,
            &format!("kubectl patch clusters.cluster.x-k8s.io web --type merge -p 'spec: {{paused: {paused}}}'"),
        );
        wait_for(&planes, "demo", |ncp| has_reason(&ncp.status.as_ref().unwrap().common, "Paused") == paused).await;
    }
    shell(&env, "kubectl patch nkas demo --type merge -p 'spec: {replicas: 0}'");
    wait_for_condition(&clusters, "ControlPlaneAvailable", "False").await;

    shell(&env, "kubectl delete clusters.cluster.x-k8s.io web --timeout 5m");
    wait_for_deletion(&planes, "demo").await;
    assert_eq!(shell(&env, "kubectl get netcd,nkas,nkcm,secrets -o name"), "");
}

/// Installs the CRDs and starts the controller. Its webhooks need a certificate, but are not registered.
fn start_cluster_api(env: &TestEnv, dir: &Path) -> Child {
    let crds = dir.join("crds").display().to_string();
    shell(env, &format!("kubectl create --validate=false -f '{crds}'"));
    shell(env, &format!("kubectl wait --for condition=Established --timeout 5m -f '{crds}'"));
    shell(env, "openssl req -x509 -newkey ed25519 -nodes -subj /CN=webhook -keyout tls.key -out tls.crt");
    let [port] = allotment_testkit::ports::unused::<1>().expect("a port");
    let mut command = Command::new(dir.join("manager"));
    command.args([
        "--health-addr=0",
        "--diagnostics-address=0",
        "--webhook-cert-dir=.",
        &format!("--webhook-port={port}"),
    ]);
    command.arg("--kubeconfig").arg(env.kubeconfig()).current_dir(env.path()).kill_on_drop(true);
    command.stderr(std::fs::File::create(env.path().join("cluster-api.log")).expect("a file"));
    command.spawn().expect("the controller starts")
}

async fn wait_for_condition(clusters: &Api<DynamicObject>, kind: &str, status: &str) -> Value {
    eventually(async || {
        let cluster = clusters.get("web").await?.data;
        let mut conditions = cluster["status"]["conditions"].as_array().into_iter().flatten();
        anyhow::ensure!(conditions.any(|it| it["type"] == kind && it["status"] == status), "{kind}: {cluster:#}");
        Ok(cluster)
    })
    .await
}
