//! The test node as the Seed of a platform that runs outside it.

use std::process::Command;

use allotment_testkit::platform::{Server, isolated};
use k8s_openapi::ByteString;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::control_planes::import_images;
use crate::harness::{ALLOT, Kubectl};

const STATE: &str = "get shoot pods -o jsonpath={.status.seedName}:{.status.lastOperation.state}";
const ADMIN_KUBECONFIG: &str = "/apis/core.gardener.cloud/v1beta1/namespaces/default/shoots/pods/adminkubeconfig";

/// A running `allot up`. Its processes end with the test node at the latest.
struct GardenPlatform {
    /// Declared before `dir`, so that it stops before its data is removed.
    _server: Server,
    dir: TempDir,
}

impl GardenPlatform {
    fn start() -> (Self, Kubectl) {
        let dir = TempDir::new().expect("a temporary directory");
        let mut command = isolated(ALLOT, dir.path());
        command.args(["up", "--data-dir=data", "--kubeconfig=kubeconfig", "--listen=127.0.0.1:0", "--assets"]);
        command.arg(std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set"));
        let mut server = Server::spawn(command.current_dir(&dir), None);
        let kubeconfig = dir.path().join("kubeconfig");
        server.wait_for_file(&kubeconfig);
        let garden = Kubectl::connect(&std::fs::read_to_string(kubeconfig).expect("a kubeconfig"));
        garden.wait_for("get --raw /readyz", "ok");
        (GardenPlatform { _server: server, dir }, garden)
    }

    fn migrate(&self, garden: &Kubectl, seed: &str) {
        let arguments = ["shoot", "migrate", "pods", "--kubeconfig=kubeconfig", "--seed", seed];
        assert!(Command::new(ALLOT).args(arguments).current_dir(&self.dir).status().expect("a status").success());
        garden.wait_for(STATE, &format!("{seed}:Succeeded"));
    }
}

#[test]
#[ignore = "needs a kubelet"]
fn shoot_runs_in_pods_on_its_seed() {
    let Some(node) = Kubectl::node("shoot--default--pods") else { return };
    import_images();
    let (platform, garden) = GardenPlatform::start();
    create_shoot(&garden, &node);
    connect(&garden, Some(&node)).wait_for("create configmap kept -o name", "configmap/kept");

    // The two migrations take minutes.
    if std::env::var_os("ALLOTMENT_SOAK").is_some() {
        garden.run(r#"patch seed vault --type=merge -p {"spec":{"settings":{"controlPlaneRuntime":"process"}}}"#);
        garden.wait_for("get seed vault -o jsonpath={.status.controlPlaneRuntime}", "process");
        platform.migrate(&garden, "vault");
        connect(&garden, None).run("annotate configmap kept via=vault");
        platform.migrate(&garden, "node");
        connect(&garden, Some(&node)).wait_for("get configmap kept -o jsonpath={..annotations.via}", "vault");
    }

    garden.run("annotate shoot pods confirmation.gardener.cloud/deletion=true");
    garden.run("delete shoot pods --wait=false");
    garden.wait_for("get shoots -o name", "");
    assert_eq!(node.run("get ncp,statefulsets,pvc -o name"), "");
}

fn create_shoot(garden: &Kubectl, node: &Kubectl) {
    let create = |kind: &str, name: &str, spec: Value| {
        let object = json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": kind, "metadata": {"name": name}, "spec": spec});
        garden.try_run("create -f -", &object.to_string()).expect(kind);
    };
    let landscape = include_str!("../../../../examples/gardener/landscape.yaml").replace("allot-clusters", "default");
    garden.try_run("create -f -", &landscape).expect("the example is valid");
    let kubeconfig = node.run("config view --raw --flatten");
    garden.try_run("create secret generic node --from-file=kubeconfig=/dev/stdin", &kubeconfig).expect("a Secret");
    let seed = json!({"secretRef": {"name": "node", "namespace": "default"},
        "provider": {"type": "sandbox", "region": "lab"}, "settings": {"controlPlaneRuntime": "kubernetes"}});
    create("Seed", "node", seed);
    garden.wait_for("get seed node -o jsonpath={.status.conditions[0].status}", "True");
    let shoot = json!({"cloudProfile": {"name": "sandbox"}, "region": "lab", "seedName": "node",
        "kubernetes": {"version": "1.36.3"}, "provider": {"type": "sandbox"}});
    create("Shoot", "pods", shoot);
    garden.wait_for(STATE, "node:Succeeded");
}

/// Connects with an admin kubeconfig. On the node it uses the Service's IP, because only Pods resolve its name.
fn connect(garden: &Kubectl, node: Option<&Kubectl>) -> Kubectl {
    let response = garden.try_run(&format!("create -f - --raw {ADMIN_KUBECONFIG}"), "{}").expect("a kubeconfig");
    let response: Value = serde_json::from_str(&response).expect("JSON");
    let bytes: ByteString = serde_json::from_value(response["status"]["kubeconfig"].clone()).expect("base64");
    let shoot = Kubectl::connect(&String::from_utf8(bytes.0).expect("text"));
    if let Some(node) = node {
        let ip = node.run("get services -l controlplane.allotment.dev/component=apiserver -o jsonpath={..clusterIP}");
        shoot.run(&format!("config set-cluster default--pods --server=https://{ip}:6443"));
    }
    shoot
}
