//! A data directory at the root of a Kubernetes volume.

use std::process::Command;

use k8s_openapi::api::core::v1::Namespace;
use kube::Api;

use crate::access::setup_access;
use crate::harness::{Server, TestEnv, allot, client, client_from, code, is_external, kube_apiserver_in_soak};

#[tokio::test]
async fn restarts_after_fs_group_and_reports_other_modes() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let chmod = |mode: &str| {
        assert!(Command::new("chmod").args(["-R", mode]).arg(env.data()).status().expect("chmod runs").success());
    };
    std::fs::create_dir_all(env.data().join("lost+found")).expect("a directory");
    let first = Server::start(&env).await;
    let (_, kubeconfig) = setup_access(&client(&env.kubeconfig()).await, "kept").await;
    assert!(first.interrupt().await.success());

    chmod("g+rwX");
    let second = Server::start(&env).await;
    let namespaces = Api::<Namespace>::all(client_from(&kubeconfig).await);
    assert_eq!(code(namespaces.list(&Default::default()).await), 200);
    assert!(second.interrupt().await.success());

    chmod("go+rwX");
    let mut command = allot(&env);
    command.arg(if is_external() { "controllers" } else { "up" }).args(["--listen", "127.0.0.1:0"]);
    command.arg("--kubeconfig").arg(env.kubeconfig()).arg("--data-dir").arg(env.data());
    let output = command.output().expect("allot runs");
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(14), "{error}");
    assert!(error.contains("chmod 0700") && !error.contains("no clusters"), "{error}");
}
