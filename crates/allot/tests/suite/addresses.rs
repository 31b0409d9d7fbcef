//! Kubeconfigs outlast a change of the platform's public address.

use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::config::Kubeconfig;

use crate::access::setup_access;
use crate::harness::{Server, TestEnv, client, client_from, eventually, external_only, kube_apiserver_in_soak};

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn kubeconfig_works_after_two_changes_of_the_address() {
    external_only!("tests `allot controllers`");
    let env = TestEnv::new();
    let server = Server::start_with(&env, &["--url=https://first.example"]).await;
    let (_, issued) = setup_access(&client(&env.kubeconfig()).await, "team").await;
    drop(server);

    // The test has no DNS, so it connects to loopback and verifies the old name.
    let mut kubeconfig = Kubeconfig::from_yaml(&issued).expect("a kubeconfig");
    let cluster = kubeconfig.clusters[0].cluster.as_mut().expect("a cluster");
    let address = format!("127.0.0.1:{}", env.port);
    cluster.server = cluster.server.as_ref().map(|url| url.replace("first.example", &address));
    cluster.tls_server_name = Some("first.example".to_owned());
    let kubeconfig = serde_json::to_string(&kubeconfig).expect("JSON");

    for url in ["--url=https://second.example", "--url=https://third.example"] {
        let _server = Server::start_with(&env, &[url]).await;
        let namespaces = Api::<Namespace>::all(client_from(&kubeconfig).await);
        eventually(async || namespaces.get("default").await).await;
    }
}

#[tokio::test]
async fn kubeconfig_works_after_the_platform_gets_a_public_address() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let (_, issued) = setup_access(&client(&env.kubeconfig()).await, "team").await;
    server.interrupt().await;

    let _server = Server::start_with(&env, &["--url=https://public.example"]).await;
    let namespaces = Api::<Namespace>::all(client_from(&issued).await);
    eventually(async || namespaces.get("default").await).await;
}
