//! Providers that run as child processes of `allot up --provider-dir`.

use std::fs;
use std::time::Duration;

use allotment_api::requests::{ClusterRequest, ClusterRequestGrant};
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use serde_json::json;

use crate::external_providers::{ExampleProvider, create_provider, provider_dir};
use crate::harness::{Server, TIMEOUT, TestEnv, client, create, create_namespace, embedded_only, wait_for};
use crate::requests::is_ready;

/// A provider that ignores SIGTERM. It creates the file `twice` if an earlier instance is still running.
const IGNORES_SIGTERM: &str = r#"#!/bin/sh
[ "$1" = init ] && exit 0
trap '' TERM
for other in $(cat pids 2>/dev/null); do
  kill -0 "$other" 2>/dev/null && touch twice
done
echo $$ >> pids
while :; do sleep 0.1; done
"#;

#[tokio::test]
async fn restart_never_runs_two_provider_instances() {
    embedded_only!("only `allot up` runs provider executables");
    let env = TestEnv::new();
    let dir = provider_dir(&env, "deaf.sh", IGNORES_SIGTERM);
    let flags = ["--provider-dir", dir.to_str().expect("text")];
    let server = Server::start_with(&env, &flags).await;
    create_provider(&client(&env.kubeconfig()).await, "deaf", "deaf.sh").await;
    let work_dir = env.data().join("providers/deaf");
    let starts = || fs::read_to_string(work_dir.join("pids")).unwrap_or_default().lines().count();
    let wait_for_starts = async |times: usize| {
        let started = tokio::time::Instant::now();
        while starts() < times {
            assert!(started.elapsed() < TIMEOUT, "the provider started only {} times", starts());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    wait_for_starts(1).await;
    server.kill();
    let _server = Server::start_with(&env, &flags).await;
    wait_for_starts(2).await;
    assert!(!work_dir.join("twice").exists(), "two instances ran concurrently");
}

#[tokio::test]
#[ignore = "needs python3"]
async fn failing_cluster_does_not_block_the_example_provider() {
    embedded_only!("only `allot up` runs provider executables");
    let env = TestEnv::new();
    let example = ExampleProvider::start(&env).await;
    let leases = Api::<Lease>::namespaced(example.admin.clone(), "allot-system");
    let lease = leases.get("provider-planes").await.expect("the heartbeat Lease");
    let process: u32 =
        lease.spec.and_then(|spec| spec.holder_identity).expect("the provider's PID").parse().expect("a number");
    crate::harness::signal(process, "STOP");
    // Make the first Cluster fail by putting a file where its directory belongs.
    for (namespace, is_bad) in [("a-team", true), ("b-team", false)] {
        create_namespace(&example.admin, namespace).await;
        let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest", "metadata": {"name": "r"},
            "spec": {"purposes": ["mcp"], "traits": [{"trait": "infrastructure/vendor/planes"}]}});
        create(&Api::<ClusterRequest>::namespaced(example.admin.clone(), namespace), object).await;
        let grants = Api::<ClusterRequestGrant>::namespaced(example.admin.clone(), namespace);
        let uid = wait_for(&grants, "r", |_| true).await.spec.cluster_ref.uid;
        if is_bad {
            let clusters = env.data().join("providers/planes/clusters");
            fs::create_dir_all(&clusters).expect("a directory");
            fs::write(clusters.join(uid), "in the way").expect("a file");
        }
    }
    crate::harness::signal(process, "CONT");
    let requests = Api::<ClusterRequest>::namespaced(example.admin.clone(), "b-team");
    wait_for(&requests, "r", is_ready).await;
    let requests = Api::<ClusterRequest>::namespaced(example.admin.clone(), "a-team");
    assert!(!is_ready(&requests.get("r").await.expect("the object exists")), "the blocked Cluster became ready");
}
