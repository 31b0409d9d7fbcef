//! The changes after which a Pod with a mount would be deleted.

use std::net::TcpListener;

use allotment_api::nodes::names::DELETE_PODS;
use allotment_api::requests::ClusterRequest;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use super::Laptop;
use crate::create_cluster::check_command;
use crate::harness::{Server, TestEnv, code, eventually, is_external, isolated, kube_apiserver_in_soak};
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_change_of_mounts_nor_an_issuer_deletes_a_pod_unasked() {
    kube_apiserver_in_soak!();
    let mut laptop = Laptop::new().await;
    let pods = Api::<Pod>::default_namespaced(laptop.create_cluster("dev").await);
    let requests = Api::<ClusterRequest>::default_namespaced(laptop.admin.clone());
    let change = async |mounts: Value, consent: &str| {
        let patch = json!({"metadata": {"annotations": {DELETE_PODS: consent}}, "spec": {"mounts": mounts}});
        code(requests.patch("dev", &PatchParams::default(), &Patch::Merge(patch)).await)
    };
    let source = json!({"directory": "/home/owner/src", "path": "/src"});
    let unused = json!({"directory": "/home/owner/data", "path": "/data"});
    assert_eq!(change(json!([source, unused]), "first").await, 200);

    let volumes = json!([{"name": "src", "hostPath": {"path": "/src"}}]);
    let spec = json!({"containers": [{"name": "main", "image": "app"}], "volumes": volumes});
    let pod: Pod = serde_json::from_value(json!({"metadata": {"name": "reader"}, "spec": spec})).expect("a Pod");
    eventually(async || pods.create(&PostParams::default(), &pod).await).await;

    // An annotation from an earlier write accepts nothing, and is not needed for a mount that no Pod uses.
    assert_eq!(change(json!([unused]), "first").await, 422);
    assert_eq!(change(json!([source]), "first").await, 200);

    let Fixture { server, env } = laptop.platform;
    server.interrupt().await;
    fail_to_start_with_issuer(&env, "would stop the Pods default/reader in cluster dev (mounts)");
    laptop.platform = Fixture { server: Server::start(&env).await, env };
    assert!(laptop.hosts.get("lab").await.expect("the host").spec.serves_only_owner());

    let remove = "create cluster dev --pods --static --write-kubeconfig - --no-mounts";
    laptop.platform.operate_until(remove, 1, "the Pods default/reader would lose a mount").await;
    laptop.platform.operate(&format!("{remove} --delete-pods"), "Removed the mount of /home/owner/src");
}

fn fail_to_start_with_issuer(env: &TestEnv, expected: &str) {
    let issuer = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = issuer.local_addr().expect("an address");
    let ca_file = crate::login::write_certificate(env).0;

    // A server that does start would never return.
    let mut command = isolated(env, "timeout");
    command.args(["60", env!("CARGO_BIN_EXE_allot")]);
    if is_external() {
        command.arg("controllers").arg("--kubeconfig").arg(env.controller_kubeconfig());
    } else {
        command.arg("up");
    }
    command.arg("--data-dir").arg(env.data()).arg("--oidc-ca-file").arg(ca_file);

    let flags = format!("--listen 127.0.0.1:0 --oidc-issuer-url https://{address} --oidc-client-id allot");
    check_command(&mut command, &flags, 1, expected);
}
