//! The drill of docs/operations/recover-on-kubernetes.md: a platform of the chart is lost, and returns from its backup.
//!
//! The test has one Kubernetes cluster. It erases all that the platform has stored there, so every object gets a new UID.
//! The host's Pods stay, as on a separate host.

use std::process::{Command, Stdio};

use crate::database::{self, COUNT_ROWS, SEEDED_ROWS, WAIT_FOR_SEED};
use crate::harness::{ALLOT, Kubectl, Process, allot, has_add_ons, output};
use crate::helm;
use crate::virtual_clusters::import_images;

/// The sandbox has no registry.
const VALUES: &str = "--set=inClusterHost=true,host.extraArgs={--preloaded-image=*}";
const CONTAINER: &str = "get pod db-0 -o jsonpath={..containerStatuses[*].containerID}";

fn shell(cluster: &Kubectl, script: &str) -> String {
    output(cluster.configure(Command::new("bash")).args(["-ec", script]), "").expect(script)
}

fn erase_platform(system: &Kubectl) {
    helm::uninstall(system);
    system.run("delete validatingwebhookconfigurations,mutatingwebhookconfigurations allotment --ignore-not-found");
    let script = r#"for crd in $(kubectl get crds -o name | grep -E 'openmcp.cloud$|gardener.cloud$|controlplane.cluster.x-k8s.io$'); do
        kubectl get "${crd#*/}" -A -o go-template='{{range .items}}{{.metadata.name}} {{or .metadata.namespace "default"}}{{"\n"}}{{end}}' |
        while read -r name namespace; do
            kubectl patch "${crd#*/}" "$name" -n "$namespace" --type merge -p '{"metadata":{"finalizers":null}}' || true
        done
        kubectl delete "$crd"
    done"#;
    shell(system, script);
    system.run("delete namespaces allot-planes allot-clusters garden-shop garden-bank --ignore-not-found --timeout=1m --request-timeout=0");
    system.run("delete pvc,configmaps,leases --all --timeout=1m --request-timeout=0");
    if helm::is_on_etcd() {
        helm::etcdctl("del");
    }
}

#[test]
#[ignore = "soak(node): needs NODE_ADD_ONS=volumes"]
fn lost_platform_returns_from_its_backup() {
    if !has_add_ons("volumes") {
        return;
    }
    let Some(system) = Kubectl::node("allot-system") else { return };
    import_images();
    database::provide_image("import");
    helm::install(&[VALUES]);
    system.wait_for("get clusterprovider virtual -o jsonpath={.status.profiles[0].name}", "in-cluster");
    let [shop, bank] = [("shop", " --pods"), ("bank", "")].map(|(team, flags)| {
        allot(&format!("create team {team}"));
        Kubectl::connect(&allot(&format!("create cluster dev -n garden-{team}{flags} --static --write-kubeconfig -")))
    });
    bank.run("create configmap ledger --from-literal=balance=7");
    shell(&shop, &format!("{}\n{WAIT_FOR_SEED}", database::install()));
    let container = shop.run(CONTAINER);

    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("platform.backup").display().to_string();
    allot(&format!("backup {file}"));
    let restore = ["restore", &file, "--chart", "--take-over"];
    let refusal = output(Command::new(ALLOT).args(restore), "").expect_err("the platform has clusters");
    assert!(refusal.contains("pass --replace"), "{refusal}");

    erase_platform(&system);
    helm::install(&[VALUES]);
    let replicas = if helm::is_on_etcd() { "3" } else { "1" };
    // The command is killed after each of its first steps.
    for (query, reached) in [
        ("get deployment allot-controllers -o jsonpath={.spec.replicas}", "0"),
        ("get pod allot-restore -o name", "pod/allot-restore"),
        ("get deployment allot-controllers -o jsonpath={.spec.replicas}", replicas),
    ] {
        let _killed = Process(Command::new(ALLOT).args(restore).stdout(Stdio::null()).spawn().expect("allot runs"));
        system.wait_for(query, reached);
    }
    let report = output(Command::new(ALLOT).args(restore), "").expect("the restore succeeds");
    assert!(report.contains("The API server has the backup's"), "{report}");

    let balance = "get configmap ledger -o jsonpath={.data.balance}";
    assert!(bank.try_run(balance, "").is_err(), "access is suspended");
    allot("confirm-access");
    bank.wait_for(balance, "7");
    shop.wait_for("get pod db-0 -o jsonpath={.status.phase}", "Running");
    assert_eq!(shell(&shop, COUNT_ROWS).trim(), SEEDED_ROWS);
    assert_eq!(shop.run(CONTAINER), container);
    allot("create cluster later -n garden-shop --pods");
}
