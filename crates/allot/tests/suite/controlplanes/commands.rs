//! `allot certs`, `cp kubeconfig`, `explain controlplane` and `tree`, with good and bad Secrets.

use allotment_api::controlplanes::{NestedControlPlane, names};
use allotment_pki::{CertificateAuthority, KeySource as _, Kubeconfig, KubeconfigUser, Leaf, LeafUsage, RandomKeys};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::{Value, json};

use super::lifecycle::create_example;
use crate::commands::check;
use crate::harness::{
    Server, TestEnv, client, client_from, create, create_namespace, embedded_only, kube_apiserver_in_soak, run,
    wait_for,
};

/// Runs `allot`, checks its exit code and messages, and returns its stdout.
pub(super) fn allot(env: &TestEnv, command: &str, code: i32, expected: &[&str]) -> String {
    let output = run(env, &command.split(' ').collect::<Vec<_>>());
    check(&output, code, expected);
    String::from_utf8(output.stdout).expect("text")
}

async fn wait_for_reason(planes: &Api<NestedControlPlane>, name: &str, reason: &str) {
    let has_reason = |ncp: &NestedControlPlane| {
        ncp.status
            .iter()
            .flat_map(|status| &status.common.conditions)
            .any(|it| it.reason == reason && it.type_ != "Available")
    };
    wait_for(planes, name, has_reason).await;
}

#[tokio::test]
async fn commands_describe_a_control_plane() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, &["--controlplane-runtime", "logical"]).await;
    let admin = client(&env.kubeconfig()).await;
    for command in ["certs demo", "cp kubeconfig demo", "explain controlplane demo"] {
        allot(&env, command, 1, &["default/demo does not exist"]);
    }
    allot(&env, "certs -A --rotate ca", 64, &[]);
    create_namespace(&admin, "team").await;
    create_example(&admin, "team", |_| {}).await;
    let kubeconfig = allot(&env, "cp kubeconfig demo -n team --wait", 0, &[]);
    client_from(&kubeconfig).await.list_core_api_versions().await.unwrap();

    allot(
        &env,
        "explain controlplane demo -n team",
        0,
        &["runtime    logical", "Available=True", "NestedAPIServer demo"],
    );
    let report: Value =
        serde_json::from_str(&allot(&env, "explain controlplane demo -n team -o json", 0, &[])).unwrap();
    assert_eq!(report["components"][2]["status"]["ready"], true);
    allot(&env, "tree", 0, &["NestedControlPlane team/demo logical Ready\n├─ NestedEtcd team/demo"]);
    allot(&env, "tree -n team -o name", 0, &["nestedetcd.controlplane.cluster.x-k8s.io/demo\n"]);
    assert!(!allot(&env, "tree -n default", 0, &[]).contains("demo"));
    allot(&env, "certs", 0, &["pass -A"]);
    let wide = allot(&env, "certs -A -o wide", 0, &["kubernetes-admin", "demo-apiserver.team.svc,", "10.96.0.1"]);
    // The full 90 days remain until the second of issuance has passed.
    assert!(wide.contains("in 89d") || wide.contains("in 90d"), "{wide}");
    allot(&env, "certs demo -n team --rotate sa", 0, &["(2 keys)"]);

    // A control plane whose cluster name is taken must not show the other one's credentials.
    let planes = Api::<NestedControlPlane>::namespaced(admin, "team");
    create(&planes, json!({"metadata": {"name": "twin", "annotations": {names::CLUSTER_NAME: "demo"}}, "spec": {}}))
        .await;
    assert_eq!(allot(&env, "cp kubeconfig twin -n team", 1, &["has no kubeconfig yet"]), "");
    allot(&env, "cp kubeconfig twin -n team --wait --timeout 100ms", 1, &["timed out"]);
    allot(&env, "certs twin -n team --rotate ca", 1, &["has not started yet"]);

    allot(&env, "certs demo -n team --rotate ca --timeout 1ms", 1, &["the rotation continues"]);
    allot(&env, "certs demo -n team --rotate sa", 1, &["a rotation of ca is in progress"]);
}

#[tokio::test]
async fn supplied_and_damaged_secrets_are_reported() {
    embedded_only!("validation does not depend on the platform's API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (secrets, planes) = (Api::<Secret>::default_namespaced(admin.clone()), Api::default_namespaced(admin.clone()));
    let key = RandomKeys.generate().unwrap();
    let ca = CertificateAuthority::new("old", key.clone(), 1_000_000, 60).unwrap();
    let leaf = Leaf {
        common_name: "old".into(),
        organization: None,
        usage: LeafUsage::Client,
        names: vec![],
        lifetime_secs: 60,
    };
    let expired = Kubeconfig {
        name: "old".into(),
        server: "https://localhost".into(),
        ca_pem: None,
        tls_server_name: None,
        namespace: None,
        user: KubeconfigUser::ClientCertificate(ca.issue(&leaf, key.clone(), 1_000_000).unwrap()),
    };
    for (name, data) in [
        ("demo-sa", json!({"tls.crt": key.public_key().to_pem(), "tls.key": key.to_pem().as_str()})),
        ("demo-kubeconfig", json!({"value": expired.to_yaml().as_str()})),
    ] {
        create(&secrets, json!({"metadata": {"name": name}, "stringData": data})).await;
    }
    create_example(&admin, "default", |_| {}).await;
    wait_for(&planes, "demo", NestedControlPlane::is_initialized).await;
    wait_for_reason(&planes, "demo", "CAInvalid").await;
    allot(&env, "certs", 0, &["supplied   expired", "Secret demo-kubeconfig is invalid: the certificate has expired"]);
    secrets.delete("demo-kubeconfig", &DeleteParams::default()).await.unwrap();
    wait_for_reason(&planes, "demo", "Ready").await;
    allot(
        &env,
        "certs demo --rotate sa",
        1,
        &["demo-sa was not rotated, because it is supplied", "nothing was rotated"],
    );

    // Without its owner, the kubeconfig counts as supplied.
    let disown = Patch::Merge(json!({"metadata": {"ownerReferences": null}}));
    secrets.patch("demo-kubeconfig", &PatchParams::default(), &disown).await.unwrap();
    allot(&env, "certs demo --rotate ca", 4, &["kept their keys: demo-ca"]);

    let patch = Patch::Merge(json!({"stringData": {"next.key": key.to_pem().as_str()}}));
    secrets.patch("demo-proxy", &PatchParams::default(), &patch).await.unwrap();
    wait_for_reason(&planes, "demo", "CAInvalid").await;
    allot(&env, "explain controlplane demo", 0, &["Secret demo-proxy is invalid: next.key does not match"]);
    secrets.delete("demo-proxy", &DeleteParams::default()).await.unwrap();
    wait_for_reason(&planes, "demo", "CAMissing").await;
    allot(&env, "certs demo --rotate ca", 1, &["Secret demo-proxy was deleted"]);
}
