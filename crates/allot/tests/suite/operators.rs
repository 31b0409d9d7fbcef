//! The install manifests of public operators apply to a granted logical cluster.

use allotment_skip::shared_data;

use crate::create_cluster::check_command;
use crate::harness::{Server, TestEnv, allot, client_from, embedded_only};
use crate::manifests::{Installer, describe, read_objects};

const PROJECTS: [&str; 11] = [
    "cert-manager",
    "cluster-api",
    "crossplane",
    "flux",
    "gateway-api",
    "istio",
    "keda",
    "kueue",
    "metrics-server",
    "openmcp-operator",
    "strimzi",
];

#[tokio::test]
#[ignore = "needs xz"]
async fn operators_install() {
    embedded_only!("logical clusters are the same in both modes");
    check_install(&PROJECTS).await;
}

#[tokio::test]
#[ignore = "soak(slow): its CRDs are 4 MB"]
async fn prometheus_operator_installs() {
    embedded_only!("logical clusters are the same in both modes");
    check_install(&["prometheus-operator"]).await;
}

/// Installs each project in a cluster of its own, and fails with every object that is rejected.
async fn check_install(projects: &[&str]) {
    let Some(directory) = shared_data::find("operators") else { return };
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let mut rejected = Vec::new();
    for project in projects {
        let line = format!("create cluster {project} --write-kubeconfig -");
        let kubeconfig = check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), &line, 0, "");
        let mut installer = Installer::new(client_from(&kubeconfig).await, "default");
        for object in read_objects(&directory.join(format!("{project}.yaml.xz")), "default") {
            if let Err(error) = installer.apply(&object).await {
                rejected.push(format!("{project}: {}: {error}", describe(&object)));
            }
        }
    }
    assert!(rejected.is_empty(), "{}", rejected.join("\n"));
}
