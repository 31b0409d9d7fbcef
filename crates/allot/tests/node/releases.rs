//! A release waits for real Pods, and the Deployment in `deploy/updater` replaces itself.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use crate::harness::{IMAGE, Kubectl};

const UPDATER: &str = include_str!("../../../../deploy/updater/deployment.yaml");
const INCLUDE: &str = "annotations: {include.release.openshift.io/edge: 'true'}";

#[test]
#[ignore = "needs a kubelet"]
fn release_waits_for_pods_and_replaces_its_updater() {
    let Some(kubectl) = Kubectl::node("openshift-cluster-version") else { return };
    let payloads = tempfile::tempdir().expect("a directory");
    std::fs::set_permissions(payloads.path(), std::fs::Permissions::from_mode(0o755)).expect("a readable directory");
    kubectl.run("apply -f deploy/updater/00-rbac.yaml");

    let first = release(payloads.path(), 1);
    let arguments = ["release", "apply", &first, "--profile=edge", "--timeout=3m"];
    let output = Command::new(env!("CARGO_BIN_EXE_allot")).args(arguments).output().expect("allot runs");
    let progress = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && progress.contains("waiting on"), "{progress}");
    assert_rolled_out(&kubectl, 1);

    let update = format!(r#"{{"spec":{{"desiredUpdate":{{"image":"{}"}}}}}}"#, release(payloads.path(), 2));
    kubectl.run(&format!("patch clusterversion version --type=merge -p {update}"));
    kubectl.wait_for("get clusterversion version -o jsonpath={.status.history[*].state}", "Completed Completed");
    assert_rolled_out(&kubectl, 2);
    let pod =
        |path| kubectl.run(&format!("get pods -l k8s-app=cluster-version-operator -o jsonpath={{.items[*].{path}}}"));
    assert_eq!(pod("spec.containers[0].env[0].value"), "edge");
    assert!(pod("spec.containers[0].args").contains("2.0.0"));
    assert!(kubectl.run("get lease version -o jsonpath={.spec.holderIdentity}").starts_with(&pod("metadata.name")));
    kubectl.run("delete -f deploy/updater/00-rbac.yaml --wait=false");
}

/// Checks without waiting, because the release has waited already.
fn assert_rolled_out(kubectl: &Kubectl, major: u32) {
    assert_eq!(kubectl.run(&format!("get job migrate-{major} -o jsonpath={{.status.succeeded}}")), "1");
    assert_eq!(kubectl.run("get deployment,statefulset -o jsonpath={..status.readyReplicas}"), "1 1");
    assert_eq!(kubectl.run("get daemonset -o jsonpath={..status.numberAvailable}"), "1");
}

/// Writes a payload under `root`, which the updater's Pod mounts.
fn release(root: &Path, major: u32) -> String {
    let mount = root.display();
    let updater = UPDATER
        .replace("\nmetadata:\n", &format!("\nmetadata:\n  {INCLUDE}\n"))
        .replace("args:\n", "imagePullPolicy: Never\n        args:\n")
        .replace("--external-updater", "--payload={{.ReleaseImage}}")
        .replace(r#"CLUSTER_PROFILE, value: """#, r#"CLUSTER_PROFILE, value: "{{.ClusterProfile}}""#)
        .replace("volumeMounts:\n", &format!("volumeMounts:\n        - {{name: payloads, mountPath: {mount}}}\n"))
        + &format!("      - {{name: payloads, hostPath: {{path: {mount}}}}}\n");
    let metadata = |name: &str| format!("metadata: {{name: {name}, namespace: openshift-cluster-version, {INCLUDE}}}");
    let containers = |arguments| {
        format!("containers: [{{name: main, image: '{IMAGE}', imagePullPolicy: Never, args: [{arguments}]}}]")
    };
    let job = format!(
        "apiVersion: batch/v1\nkind: Job\n{}\nspec:\n  template:\n    spec: {{restartPolicy: Never, {}}}\n",
        metadata(&format!("migrate-{major}")),
        containers("--version"),
    );
    let server = |kind: &str, account: &str| {
        format!(
            "apiVersion: apps/v1\nkind: {kind}\n{}\nspec:\n  selector: {{matchLabels: {{app: {kind}}}}}\n  template:\n    \
             metadata: {{labels: {{app: {kind}, release: v{major}}}}}\n    spec: {{serviceAccountName: {account}, {}}}\n",
            metadata(&kind.to_lowercase()),
            containers("up, --data-dir=/data"),
        )
    };
    let version = format!("{major}.0.0");
    let account = format!("agent-{major}");
    let service_account = format!("apiVersion: v1\nkind: ServiceAccount\n{}\n", metadata(&account));
    let files = [
        ("manifests/0000_00_updater_deployment.yaml", updater.as_str()),
        ("release-manifests/0000_10_migration_job.yaml", &job),
        ("release-manifests/0000_20_agent_daemonset.yaml", &server("DaemonSet", &account)),
        // The DaemonSet cannot start before this later manifest is written.
        ("release-manifests/0000_20_agent_serviceaccount.yaml", &service_account),
        ("release-manifests/0000_20_store_statefulset.yaml", &server("StatefulSet", "default")),
    ];
    allotment_testkit::payload::write(&root.join(&version), &version, &files).expect("a payload");
    format!("{mount}/{version}")
}
