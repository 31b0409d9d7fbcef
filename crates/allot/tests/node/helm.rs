//! Installs the chart in `deploy/chart` on the test node.
//!
//! A soak run repeats the chart's tests in further clusters, with `NODE_HELM=3` and with `NODE_STORAGE=etcd`.

use std::process::Command;

use crate::harness::{Kubectl, go_program, import_image, output};

/// The certificates that kubeadm has issued for an etcd on the node's address.
const PKI: &str = "/etc/kubernetes/pki";
const ETCD_URL: &str = "https://10.244.0.1:12379";
/// Any 32 bytes in base64.
const ENCRYPTION_KEY: &str = "YWxsb3RtZW50LXRlc3Qta2V5LW9mLTMyLWJ5dGVzISE=";

pub(crate) fn is_on_etcd() -> bool {
    std::env::var("NODE_STORAGE").is_ok_and(|storage| storage == "etcd")
}

/// Installs or upgrades the release, and waits until it is ready.
pub(crate) fn install(flags: &[&str]) {
    let mut command = helm();
    command.args(["upgrade", "--install", "allotment", "deploy/chart", "--create-namespace", "--wait"]).args(flags);
    // Without flags, an upgrade would reuse the values of another test.
    command.arg("--reset-values");
    // Helm 4 applies server-side, and kubectl owns the fields of adopted objects and those that other tests patch.
    command.args((major() == "4").then_some("--force-conflicts"));
    if is_on_etcd() {
        command.args(["--set=replicas=3,storage.type=etcd,storage.etcd.prefix=/chart"]);
        command.arg(format!("--set=storage.etcd.servers={{{ETCD_URL}}}"));
        command.arg("--set=storage.etcd.tls.secretName=etcd-client,encryption.secretName=encryption");
    }
    let printed = output(&mut command, "").expect("helm installs the chart");
    assert!(printed.contains("Logical clusters are served at https://"), "{printed}");
}

/// Uninstalls the release, and waits until its Pods have ended.
pub(crate) fn uninstall(system: &Kubectl) {
    output(helm().args(["uninstall", "allotment", "--wait"]), "").expect("helm uninstalls the release");
    system.wait_for("get deployments,pods -o name", "");
    // The leader loses its permissions before it can release the Lease. Spare the next one the wait.
    system.run(r#"patch lease allot-controllers -p {"spec":{"holderIdentity":""}}"#);
}

/// Runs an etcd that requires client certificates, and creates the Secrets that [`install`] refers to.
pub(crate) fn start_etcd(system: &Kubectl) {
    import_image("etcd:chart", &go_program("etcd"));
    let pod = serde_json::json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "etcd"},
        "spec": {
            "hostNetwork": true,
            "volumes": [{"name": "pki", "hostPath": {"path": format!("{PKI}/etcd")}}],
            "containers": [{
                "name": "etcd", "image": "etcd:chart", "volumeMounts": [{"name": "pki", "mountPath": "/pki"}],
                "readinessProbe": {"tcpSocket": {"port": 12379}, "periodSeconds": 1},
                "args": [
                    "--data-dir=/data", "--listen-peer-urls=http://127.0.0.1:12380", "--client-cert-auth",
                    format!("--listen-client-urls={ETCD_URL}"), format!("--advertise-client-urls={ETCD_URL}"),
                    "--trusted-ca-file=/pki/ca.crt", "--cert-file=/pki/server.crt", "--key-file=/pki/server.key",
                ],
            }],
        },
    });
    let default = Kubectl::at("default");
    default.try_run("create -f -", &pod.to_string()).expect("the Pod is valid");
    default.wait_for("get pod etcd -o jsonpath={..containerStatuses[0].ready}", "true");
    system.run(&format!("create secret generic encryption --from-literal=keys={ENCRYPTION_KEY}"));
    system.run(&format!(
        "create secret generic etcd-client --from-file=ca.crt={PKI}/etcd/ca.crt \
         --from-file=tls.crt={PKI}/apiserver-etcd-client.crt --from-file=tls.key={PKI}/apiserver-etcd-client.key"
    ));
}

/// Returns the keys and values under the release's prefix in etcd.
pub(crate) fn etcd_contents() -> String {
    etcdctl("get")
}

/// Runs a command of etcdctl on the release's prefix.
pub(crate) fn etcdctl(verb: &str) -> String {
    let mut command = Command::new(go_program("etcdctl"));
    command.args(["--endpoints", ETCD_URL, verb, "--prefix", "/chart"]).arg(format!("--cacert={PKI}/etcd/ca.crt"));
    command.args(
        [("cert", "crt"), ("key", "key")].map(|(flag, end)| format!("--{flag}={PKI}/apiserver-etcd-client.{end}")),
    );
    output(&mut command, "").expect("etcdctl succeeds")
}

fn major() -> String {
    std::env::var("NODE_HELM").unwrap_or_else(|_| "4".to_owned())
}

/// Returns the command for the selected version of Helm.
pub(crate) fn command() -> Command {
    Command::new(std::env::var_os(format!("HELM_{}", major())).expect("xtask sets the path of helm"))
}

fn helm() -> Command {
    let mut command = command();
    command.arg("--namespace=allot-system");
    command
}
