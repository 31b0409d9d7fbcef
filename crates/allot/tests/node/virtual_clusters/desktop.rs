//! `--pods` on a machine that cannot run local nodes. The test node plays the cluster of a desktop tool.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::platform::{BUSYBOX, HOST_KUBECONFIG, import_images};
use crate::harness::{ALLOT, Kubectl, Process, output, signal_daemon};

/// The address that the tool forwards to the machine's loopback interface, as Colima does.
const GATEWAY: &str = "192.168.5.2";
const COREFILE: &str = "/etc/kubernetes/Corefile";
const CREATE: &str = "create cluster dev --pods";

/// A user whose kubeconfig has the test node at a loopback address.
struct Desktop(TempDir);

impl Desktop {
    fn new() -> Self {
        let home = TempDir::new().expect("a temporary directory");
        let kubeconfig = fs::read_to_string(HOST_KUBECONFIG).expect("the node's kubeconfig");
        let kubeconfig = kubeconfig.replace("10.244.0.1:6443", "127.0.0.1:6443\n    tls-server-name: kubernetes");
        fs::create_dir(home.path().join(".kube")).expect("a directory");
        fs::write(home.path().join(".kube/config"), kubeconfig).expect("a file");
        Desktop(home)
    }

    /// Runs `allot` on a terminal, on which the user types `answer`. It lacks a capability that local nodes need.
    fn allot(&self, arguments: &str, answer: &str) -> String {
        let allot =
            format!("setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin {ALLOT} {arguments}; echo exit $?");
        let mut terminal = Command::new("script");
        terminal.args(["--quiet", "--command", &allot, "/dev/null"]);
        terminal.env("HOME", self.0.path()).env("TERM", "dumb").env_remove("KUBECONFIG");
        output(&mut terminal, &format!("{answer}\n")).expect("script runs")
    }
}

impl Drop for Desktop {
    fn drop(&mut self) {
        self.allot("down", "");
    }
}

/// Makes `host.docker.internal` resolve, and forwards the platform's port from its address.
fn start_gateway() -> Process {
    let zone = format!("internal {{\n bind 10.244.0.1\n hosts {{\n {GATEWAY} host.docker.internal\n }}\n}}\n");
    fs::write(COREFILE, fs::read_to_string(COREFILE).expect("the Corefile") + &zone).expect("a file");
    signal_daemon("coredns", "USR1");
    output(Command::new("ip").args(["address", "add", GATEWAY, "dev", "lo"]), "").expect("a new address");
    let relay = ["relay", &format!("{GATEWAY}:7444"), "127.0.0.1:7444"];
    Process(Command::new(ALLOT).args(relay).spawn().expect("the relay starts"))
}

/// The node without add-ons runs the chart, which makes its cluster a platform instead of a desktop's cluster.
#[test]
#[ignore = "needs a kubelet with NODE_ADD_ONS=network-policies,traefik"]
fn existing_cluster_becomes_the_host_only_after_a_typed_yes() {
    let Some(node) = Kubectl::host() else { return };
    import_images();
    let _gateway = start_gateway();
    let desktop = Desktop::new();

    let scripted = desktop.allot(&format!("{CREATE} --yes"), "yes");
    assert!(scripted.contains("--find-address") && scripted.ends_with("exit 1"), "{scripted}");
    let declined = desktop.allot(CREATE, "y");
    assert!(declined.contains("its nodes include node") && declined.ends_with("exit 1"), "{declined}");
    assert!(desktop.allot("get hosts", "").contains("No hosts found"));

    let created = desktop.allot(CREATE, "yes");
    let addresses = format!("Pods connect to {GATEWAY}:7444, and the platform listens on 127.0.0.1:7444.");
    assert!(created.contains(&addresses) && created.ends_with("exit 0"), "{created}");
    assert!(!node.run("get pods").contains("allot-find-address"));
    let cluster = Kubectl::with_file(desktop.0.path().join(".kube/allot/dev.kubeconfig"));
    cluster.run(&format!("create job hello --image {BUSYBOX} -- busybox echo hello"));
    cluster.wait_for("logs job/hello", "hello");
    // CoreDNS becomes ready once it has reached its cluster through the gateway.
    cluster.wait_for("get deployment coredns -n kube-system -o jsonpath={.status.readyReplicas}", "1");

    let deleted = desktop.allot("delete cluster dev --now", "");
    assert!(deleted.ends_with("exit 0"), "{deleted}");
    let removed = desktop.allot("delete host desktop", "");
    assert!(removed.ends_with("exit 0"), "{removed}");
}
