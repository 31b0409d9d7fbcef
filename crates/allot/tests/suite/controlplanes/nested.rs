//! The provider `nested`, the asset and template commands, and the admission of components.

use allotment_api::controlplanes::names::REACHED_VERSION;
use allotment_api::controlplanes::{NestedConfig, NestedControlPlane, NestedEtcd};
use allotment_api::requests::{ClusterProvider, ClusterRequest, Purpose};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::commands::allot;
use super::process::fixture::shell;
use super::process::substitutes::serve_a_requested_cluster;
use crate::harness::{
    Server, TestEnv, client, client_from, create, embedded_only, is_external, kube_apiserver_in_soak, run, wait_for,
};
use crate::quotas::fill;
use crate::requests::is_ready;

/// Runs a command that must succeed, and returns its stdout.
fn succeed(env: &TestEnv, arguments: &[&str]) -> String {
    let output = run(env, arguments);
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[tokio::test]
#[ignore = "needs kube-apiserver and kubectl"]
async fn substitutes_and_then_installed_programs_serve_a_cluster() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start_with(&env, if is_external() { &["--controlplane-runtime=process"] } else { &[] }).await;
    let admin = client(&env.kubeconfig()).await;
    let nested = ["create", "cluster", "real", "--trait", "infrastructure/vendor/nested", "--timeout=3m"];
    let nested = [&nested[..], &["--static", "--write-kubeconfig", "-"]].concat();

    // The developer's own PATH may already have the programs.
    let installed = succeed(&env, &["assets", "list", "-o", "name"]);
    if !installed.lines().any(|path| path.ends_with("/etcd") || path.ends_with("/kube-apiserver")) {
        let denied = run(&env, &nested);
        assert_eq!(denied.status.code(), Some(2), "{denied:?}");
        assert!(String::from_utf8_lossy(&denied.stderr).contains("`allot assets install`"), "{denied:?}");
        succeed(&env, &["delete", "cluster", "real"]);
        serve_a_requested_cluster(&env).await;
    }
    let programs = std::env::var("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set");
    succeed(&env, &["assets", "install", "--from", &programs]);
    let cluster = client_from(&succeed(&env, &nested)).await;

    let deployments = Api::<Deployment>::namespaced(cluster.clone(), "default");
    let labels = json!({"app": "web"});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web:1"}]}});
    let spec = json!({"selector": {"matchLabels": labels}, "template": template});
    create(&deployments, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    wait_for(&deployments, "web", |web| web.status.as_ref().is_some_and(|status| status.replicas == Some(1))).await;
    let pods = Api::<Pod>::namespaced(cluster, "default").list(&ListParams::default()).await.expect("a list");
    assert_eq!(pods.items[0].owner_references()[0].kind, "ReplicaSet");

    // Without the opt-in rule, the Balanced strategy would send the third request to `nested`.
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "default");
    for name in ["a", "b", "c"] {
        create(&requests, json!({"metadata": {"name": name}, "spec": {"purposes": ["mcp"]}})).await;
        wait_for(&requests, name, is_ready).await;
    }
    let planes = Api::<NestedControlPlane>::all(admin).list(&ListParams::default()).await.expect("a list");
    assert_eq!(planes.items.len(), 1, "`local` remains the default");
}

#[tokio::test]
async fn purpose_limits_a_logical_control_plane() {
    embedded_only!("quotas do not depend on the platform's API server");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let (admin, params) = (client(&env.kubeconfig()).await, PatchParams::default());
    let (runtime, limit) = (json!({"spec": {"runtime": "logical"}}), json!({"spec": {"tenantMaxBytes": "90k"}}));
    Api::<NestedConfig>::all(admin.clone()).patch("nested", &params, &Patch::Merge(runtime)).await.unwrap();
    Api::<Purpose>::all(admin.clone()).patch("mcp", &params, &Patch::Merge(limit)).await.unwrap();
    let providers = Api::<ClusterProvider>::all(admin.clone());
    wait_for(&providers, "nested", |provider| json!(provider.status).to_string().contains("1.30.14")).await;

    let create = "create cluster a --purpose mcp --trait infrastructure/vendor/nested --static --write-kubeconfig -";
    let message = fill(&Api::namespaced(client_from(&allot(&env, create, 0, &[])).await, "default")).await;
    assert!(message.contains("limit of 90000 bytes") && message.contains("the Purpose's"), "{message}");
}

#[tokio::test]
async fn exported_channels_drive_versions_and_admission() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let dir = env.path().join("channels");
    let path = dir.to_str().expect("UTF-8");
    succeed(&env, &["channels", "export", path]);
    assert!(!run(&env, &["channels", "export", path]).status.success(), "an export must not overwrite edits");
    std::fs::write(dir.join("legacy"), "manifests: [{name: etcd, version: 3.5.21}]").expect("a channel");
    let listed = succeed(&env, &["cp", "templates", "--channels", path, "-o", "json"]);
    let expected = json!({"component": "etcd", "version": "3.5.21", "channels": ["edge", "legacy", "stable"]});
    assert_eq!(serde_json::from_str::<Value>(&listed).expect("JSON")[0], expected);

    let _server = Server::start_with(&env, &["--channels", path, "--controlplane-runtime=logical"]).await;
    let admin = client(&env.kubeconfig()).await;
    let etcds = Api::<NestedEtcd>::namespaced(admin.clone(), "default");
    create(&etcds, json!({"metadata": {"name": "e"}, "spec": {"channel": "legacy"}})).await;
    let planes = Api::<NestedControlPlane>::namespaced(admin, "default");
    create(&planes, json!({"metadata": {"name": "c"}, "spec": {"etcd": {"name": "e"}}})).await;
    wait_for(&etcds, "e", |etcd| json!(etcd.annotations())[REACHED_VERSION] == "3.5.21").await;

    let set_flag = async |flag: &str| {
        let patch = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "c-etcd"},
            "spec": {"template": {"spec": {"containers": [{"name": "etcd", "args": [flag]}]}}}});
        etcds.patch("e", &PatchParams::default(), &Patch::Merge(json!({"spec": {"patches": [patch]}}))).await
    };
    set_flag("--log-level=warn").await.expect("the patch is valid");
    let error = set_flag("--data-dir=/tmp").await.expect_err("the patch moves the data").to_string();
    assert!(error.contains("spec.patches[0]: ") && error.contains("--data-dir"), "{error}");
}

#[test]
fn directory_of_setup_envtest_supplies_only_etcd() {
    embedded_only!("it starts no platform");
    let env = TestEnv::new();
    let script = r#"
        mkdir 1.36.0-linux-amd64 && cd 1.36.0-linux-amd64
        printf '#!/bin/sh\necho etcd Version: 3.6.16' > etcd
        printf '#!/bin/sh\necho Kubernetes v1.36.0' > kube-apiserver
        chmod +x * && pwd"#;
    let (from, assets) = (shell(&env, script), env.path().join("assets"));
    let output = run(&env, &["assets", "install", "--from", from.trim(), "--assets", assets.to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("has no kube-controller-manager"), "{output:?}");
    assert!(assets.join("3.6.16/etcd").exists());
    assert!(!assets.join("1.36.0").exists(), "kube-apiserver alone would disable the substitutes");
}
