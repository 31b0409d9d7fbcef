//! A pool whose machines come from Cluster API's real core and kubeadm bootstrap controllers.

mod infrastructure;
mod settings;
mod templates;

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::Sender;

use allotment_api::nodes::names::POOL_LABEL;
use allotment_machinery::yaml;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};

use self::infrastructure::GROUP;
use super::fixture::{ADDRESS, BUSYBOX, PlatformWithNodes, VERSION};
use crate::harness::{Kubectl, Process, go_program, output};

const CLUSTER: &str = "clusters.cluster.x-k8s.io web";
const FLAGS: &str = "--allow-webhook-address=127.0.0.1/32";

#[test]
#[ignore = "soak(node): needs Cluster API and a kubelet"]
fn machines_join_scale_and_leave_with_their_pool() {
    let Some(platform) = PlatformWithNodes::start_with(FLAGS) else { return };
    let admin = platform.admin();
    let _cluster_api = start_cluster_api(&platform, &platform.kubeconfig());
    // The webhooks reject the Cluster until their controller listens.
    admin.wait_until("apply -f -", &manifests(), |_| true);
    admin.run("apply -f examples/control-planes/demo.yaml");
    let wait_for_nodes = |count: usize| {
        let counts = "-o jsonpath={.status.replicas}/{.status.readyReplicas}";
        for kind in ["nodepool", "machinedeployment"] {
            admin.wait_for(&format!("get {kind} workers {counts}"), &format!("{count}/{count}"));
        }
    };

    let cluster = platform.connect("web");
    wait_for_nodes(1);
    let versions = format!("get {CLUSTER} -o jsonpath={{.status.controlPlane.versions[*].version}}");
    admin.wait_for(&versions, &format!("v{VERSION}"));
    let machine = admin.run("get machines -o jsonpath={.items[*].status.nodeRef.name}");
    cluster.wait_for(&format!("get nodes -l {POOL_LABEL}=workers,tier=web -o name"), &format!("node/{machine}"));
    assert_eq!(admin.run("get machinedeployment workers -o jsonpath={.metadata.generation}"), "1");
    assert_eq!(cluster.run("get nodes -o jsonpath={..podCIDR}"), "10.200.0.0/24");
    let conflict = r#"get ncp demo -o jsonpath={.status.conditions[?(@.reason=="NetworkConflict")].message}"#;
    admin.wait_until(conflict, "", |message| message.contains("serviceDomain is example.com"));
    // Logs need the tunnel and the kubelet's serving certificate.
    cluster.run(&format!("run hello --image={BUSYBOX} --restart=Never -- echo hello"));
    cluster.wait_for("logs hello", "hello");

    cluster.run(&format!("run bare --image={BUSYBOX} -- sleep 1d"));
    cluster.wait_for("get pod bare -o jsonpath={.status.phase}", "Running");
    for count in [2, 1] {
        admin.run(&format!("scale nodepool workers --replicas={count}"));
        if count == 1 {
            let messages = "get nodepool workers -o jsonpath={..message}";
            admin.wait_until(messages, "", |it| it.contains("waiting for the Pods default/bare"));
            assert_eq!(admin.run("get machinedeployment workers -o jsonpath={.spec.replicas}"), "2");
            cluster.run("delete pod bare --now");
        }
        wait_for_nodes(count);
        cluster.wait_until("get nodes -o name", "", |names| names.lines().count() == count);
    }

    admin.run("delete nodepool workers --wait=false");
    admin.wait_for("get nodepools -o name", "");
    assert_eq!(admin.run("get machinedeployments,machines,examplemachines -o name"), "");
    admin.wait_for("get kubeadmconfigtemplates -o name", "");
    cluster.wait_for("get nodes -o name", "");

    // Deleting the Cluster must also end a pool that still has a machine.
    platform.apply(&manifests());
    wait_for_nodes(1);
    admin.run(&format!("delete {CLUSTER} --wait=false"));
    admin.wait_for("get clusters.cluster.x-k8s.io,capn,machinedeployments,examplemachines -o name", "");
}

fn manifests() -> String {
    format!(
        "
apiVersion: cluster.x-k8s.io/v1beta2
kind: Cluster
metadata: {{name: web}}
spec:
  clusterNetwork: {{pods: {{cidrBlocks: [10.200.0.0/16]}}, serviceDomain: example.com}}
  controlPlaneRef: {{apiGroup: controlplane.cluster.x-k8s.io, kind: NestedControlPlane, name: demo}}
---
apiVersion: {GROUP}/v1
kind: ExampleMachineTemplate
metadata: {{name: small}}
spec: {{template: {{spec: {{}}}}}}
---
apiVersion: controlplane.cluster.x-k8s.io/v1alpha4
kind: NodePool
metadata: {{name: workers}}
spec:
  controlPlane: demo
  labels: {{tier: web}}
  network: {{address: {ADDRESS}}}
  source:
    clusterAPI:
      infrastructureRef: {{apiGroup: {GROUP}, kind: ExampleMachineTemplate, name: small}}
"
    )
}

/// Runs Cluster API and the infrastructure provider against a cluster, until the result is dropped.
fn start_cluster_api(platform: &PlatformWithNodes, kubeconfig: &Path) -> (Sender<()>, [Process; 2]) {
    let admin = || Kubectl::with_file(kubeconfig.to_owned());
    let provider = infrastructure::start(admin());
    (provider, ["cluster-api", "cluster-api/bootstrap"].map(|dir| start_controller(platform, &admin(), dir)))
}

/// Installs a controller's CRDs and admission webhooks, and starts it.
fn start_controller(platform: &PlatformWithNodes, admin: &Kubectl, dir: &str) -> Process {
    let (name, dir) = (dir.replace('/', "-"), go_program(dir));
    let crds = format!("-f {}", dir.join("crds").display());
    admin.run(&format!("create --validate=false {crds}"));
    admin.run(&format!("label {crds} cluster.x-k8s.io/v1beta2=v1beta2"));
    admin.run(&format!("wait --for=condition=Established --timeout=5m {crds}"));

    let keys = platform.home.join(&name);
    fs::create_dir(&keys).expect("a directory");
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey rsa:2048 -nodes -subj /CN=webhook -addext subjectAltName=IP:127.0.0.1".split(' '));
    let certificate = output(openssl.arg("-keyout").arg(keys.join("tls.key")), "").expect("a certificate");
    fs::write(keys.join("tls.crt"), &certificate).expect("a file");
    let [port] = allotment_testkit::ports::unused().expect("a port");
    for mut configuration in parse_yaml(&fs::read_to_string(dir.join("webhooks.yaml")).expect("the webhooks")) {
        configuration["metadata"]["name"] = json!(name);
        for webhook in configuration["webhooks"].as_array_mut().expect("a list") {
            let path = webhook["clientConfig"]["service"]["path"].as_str().expect("a path");
            let url = format!("https://127.0.0.1:{port}{path}");
            webhook["clientConfig"] = json!({"url": url, "caBundle": BASE64_STANDARD.encode(&certificate)});
        }
        admin.try_run("apply -f -", &configuration.to_string()).expect("valid webhooks");
    }

    let mut command = admin.configure(Command::new(dir.join("manager")));
    command.args(["--health-addr=0", "--diagnostics-address=0", &format!("--webhook-port={port}")]);
    command.arg("--webhook-cert-dir").arg(keys).stderr(File::create(format!("/var/log/{name}.log")).expect("a log"));
    Process(command.spawn().expect("the controller starts"))
}

fn parse_yaml(text: &str) -> Vec<Value> {
    let documents = yaml::parse_stream(text).expect("YAML");
    documents.iter().map(|document| serde_json::from_slice(&document.value.to_vec()).expect("JSON")).collect()
}
