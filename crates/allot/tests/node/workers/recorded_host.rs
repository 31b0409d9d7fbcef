//! Starts the local hosts that earlier releases have recorded.

use std::process::Command;

use tempfile::TempDir;

use crate::harness::{ALLOT, Kubectl, ROOT, output};

#[test]
#[ignore = "needs a sandbox for nodes"]
fn local_host_of_release_0_4_runs_its_pod_again() {
    let Some(_) = Kubectl::host() else { return };
    let hosts = run_pod_again("v0.4");
    assert!(!hosts.contains("OwnerOnly"), "{hosts}");
}

#[test]
#[ignore = "needs a sandbox for nodes"]
fn local_host_of_release_0_5_runs_its_pod_again_and_serves_only_its_owner() {
    let Some(_) = Kubectl::host() else { return };
    let hosts = run_pod_again("v0.5");
    assert!(hosts.contains("OwnerOnly"), "{hosts}");
}

/// Starts a release's platform, and waits until the recorded Pod serves. Returns the output of `allot get hosts`.
fn run_pod_again(release: &str) -> String {
    let home = TempDir::new().expect("a temporary directory");
    let archive = format!("{ROOT}/crates/allot/tests/compat/{release}/local-host.tar.gz");
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--file", &archive, "--directory"]).arg(home.path());
    output(&mut tar, "").expect("extract the recording");
    let allot = |arguments: &str| {
        output(Command::new(ALLOT).args(arguments.split(' ')).env("HOME", home.path()), "").expect(arguments)
    };

    let channels = std::env::var("NODE_CHANNELS").expect("the sandbox sets NODE_CHANNELS");
    allot(&format!("up --detach --local-nodes --channels={channels}"));
    let listed = allot("get clusters");
    assert!(listed.contains(" Starting "), "{listed}");
    // The recording has no images. This loads the Pod's again.
    allot("create host local");
    // The recorded token has expired, so this writes the kubeconfig again.
    allot("create cluster shop --pods --static --ttl 87600h");
    let shop = Kubectl::with_file(home.path().join(".kube/allot/shop.kubeconfig"));
    shop.wait_for("exec web -- busybox wget -qO- http://localhost:8080/hostname", "web");

    let hosts = allot("get hosts");
    allot("down");
    hosts
}
