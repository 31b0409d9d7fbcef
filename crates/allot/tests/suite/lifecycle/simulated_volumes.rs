//! The simulated host's `exec`, on which the tests of transfers depend.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::Api;
use kube::api::AttachParams;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::host::Host;
use super::{run_database, run_pod};
use crate::harness::{create, embedded_only};
use crate::teams::Fixture;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs root and the transfer image"]
async fn simulated_host_runs_commands_with_the_mounts_of_a_pod() {
    embedded_only!("it tests the fixture");
    let fixture = Fixture::new().await;
    let host = Host::with_volumes(&fixture, "lab").await;
    let dev = fixture.member("jane", "--team shop").cluster("dev --pods").await;
    run_database(&dev).await;
    assert!(host.volume(&dev, "data-db-0").await.is_empty());

    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let claims = Api::<PersistentVolumeClaim>::default_namespaced(host.client.clone());
    create(&claims, json!({"metadata": {"name": "data"}, "spec": claim})).await;
    let mounts =
        json!([{"name": "data", "mountPath": "/data"}, {"name": "data", "mountPath": "/view", "readOnly": true}]);
    let spec = json!({"containers": [{"name": "main", "image": "debian", "volumeMounts": mounts}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]});
    run_pod(&host.client, "transfer", spec, "Running").await;

    host.storage().set_full(true);
    assert!(run(&host, "touch /data/file 2>&1", "").await.contains("No space left"));
    host.storage().set_full(false);
    assert_eq!(run(&host, "head -c 5 > /data/file; cat /view/file", "typed").await, "typed");
    assert!(run(&host, "rm /view/file 2>&1", "").await.contains("Read-only"));

    let stall = host.storage().stall_after(64 << 10);
    let resume = async move { stall.reached().await };
    let (zeros, ()) = tokio::join!(run(&host, "head -c 1000000 /dev/zero", ""), resume);
    assert_eq!(zeros.len(), 1_000_000);
}

/// Runs a script in the Pod `transfer`, and returns its standard output.
async fn run(host: &Host, script: &str, input: &str) -> String {
    let pods = Api::<Pod>::default_namespaced(host.client.clone());
    let streams = AttachParams::default().stdin(true).stderr(false);
    let mut process = pods.exec("transfer", ["sh", "-c", script], &streams).await.expect("the command starts");
    let mut stdin = process.stdin().expect("a stream");
    stdin.write_all(input.as_bytes()).await.expect("the command reads its input");
    let mut output = String::new();
    process.stdout().expect("a stream").read_to_string(&mut output).await.expect("the output");
    output
}
