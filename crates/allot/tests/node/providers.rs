//! The example provider, whose package is an image.

use std::process::Command;

use crate::harness::{ALLOT, Kubectl, import_release_image, output};

const EXAMPLE: &str = "examples/providers/scratch";

#[test]
#[ignore = "soak(node): builds and runs a provider image"]
fn image_package_is_deployed_and_grants_a_cluster() {
    let Some(kubectl) = Kubectl::node("default") else { return };
    let dir = tempfile::tempdir().expect("a directory");
    let program = format!("{}/scratch-provider", dir.path().display());
    let build = ["build", "-C", EXAMPLE, "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", &program];
    output(Command::new("go").args(build), "").expect("the example compiles");
    import_release_image(&["--binary", &program, "--with", ALLOT, "--tag=registry.example.com/scratch-provider:v1"]);

    let system = Kubectl::at("allot-system");
    system.run(&format!("apply -f {EXAMPLE}/provider.yaml"));
    system.wait_for("get clusterprovider scratch -o jsonpath={.status.ready}", "true");
    system.run(&format!("apply -f {EXAMPLE}/config.yaml"));
    system.wait_for("get clusterprovider scratch -o jsonpath={.status.profiles[0].name}", "scratch");
    let create = "create cluster try --trait infrastructure/vendor/scratch --timeout 3m --static --write-kubeconfig -";
    let cluster = Kubectl::connect(&kubectl.allot(create));
    cluster.run("create configmap hello");
    let pod = system.run("get pods -l cluster.openmcp.cloud/provider=scratch -o jsonpath={..podIP}");
    assert!(cluster.run("config view -o jsonpath={..server}").starts_with(&format!("https://{pod}:")));

    kubectl.allot("delete cluster try");
    system.run(&format!("delete -f {EXAMPLE}/config.yaml -f {EXAMPLE}/provider.yaml --wait=false"));
    system.wait_for("get deployments,pods -l cluster.openmcp.cloud/provider=scratch -o name", "");
    system.run(&format!("delete -f {EXAMPLE}/crd.yaml"));
}
