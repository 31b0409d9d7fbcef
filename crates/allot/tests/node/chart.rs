//! The life of a Helm release. The harness checks the first installation, and each test leaves a release behind.

use std::net::Ipv4Addr;

use allotment_testkit::issuer::Issuer;
use allotment_testkit::platform::isolated;

use crate::harness::{IMAGE, Kubectl, allot, ctr, output};
use crate::helm;

const REQUEST: &str = include_str!("../../../../examples/request.yaml");
const ACCESS: &str = include_str!("../../../../examples/access.yaml");
/// The address at which Pods reach the sandbox.
const NODE_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 244, 0, 1);
const LEADER: &str = "get lease allot-controllers -o jsonpath={.spec.holderIdentity}";
const ROLLOUT: &str = "rollout status deployment/allot-controllers --timeout=5m --request-timeout=0";

/// A team with access to its own cluster, in which it has stored a Secret.
struct Team {
    platform: Kubectl,
    cluster: Kubectl,
}

impl Team {
    fn grant(namespace: &'static str) -> Self {
        let platform = Kubectl::at(namespace);
        let manifests = format!("{REQUEST}---\n{ACCESS}").replace("team-a", namespace).replace("configmaps", "secrets");
        // The API server may still hold a connection to a webhook server that has ended.
        platform.wait_until("apply -f -", &manifests, |_| true);
        let cluster = Kubectl::connect(&platform.allot("access build --wait"));
        cluster.wait_for("get secrets -o name", "");
        cluster.run("create secret generic kept --from-literal=password=plaintext");
        Team { platform, cluster }
    }

    /// Checks that the kubeconfig still works, and that the data is still there.
    #[track_caller]
    fn assert_intact(&self) {
        self.cluster.wait_for("get secret kept -o go-template={{.data.password|base64decode}}", "plaintext");
    }
}

#[test]
#[ignore = "needs a kubelet"]
fn clusters_survive_a_killed_leader_and_an_upgrade() {
    let Some(system) = Kubectl::node("allot-system") else { return };
    system.run("diff --server-side --force-conflicts -f deploy/crds");
    let before = Team::grant("before-kill");

    let leader = system.run(LEADER);
    let (pod, _) = leader.split_once('_').expect("the identity starts with the Pod's name");
    let container = system.run(&format!("get pod {pod} -o jsonpath={{..containerStatuses[0].containerID}}"));
    ctr(&["tasks", "kill", "--signal=SIGKILL", container.trim_start_matches("containerd://")]);
    system.wait_until(LEADER, "", |holder| !holder.is_empty() && holder != leader);
    before.assert_intact();
    let after = Team::grant("after-kill");

    upgrade_with_console(&system, "--set=leaseSeconds=20");
    system.wait_for("get lease allot-controllers -o jsonpath={.spec.leaseDurationSeconds}", "20");
    before.assert_intact();
    after.assert_intact();
    if helm::is_on_etcd() {
        let stored = helm::etcd_contents();
        assert!(stored.contains("kept") && !stored.contains("cGxhaW50ZXh0"), "the Secret is not encrypted in etcd");
    }
}

#[test]
#[ignore = "needs a kubelet"]
fn uninstall_keeps_objects_and_admits_only_an_administrators_cleanup() {
    let Some(system) = Kubectl::node("allot-system") else { return };
    let team = Team::grant("uninstall");
    let platform = &team.platform;
    platform.run("create rolebinding alice --clusterrole=admin --user=alice");
    // Dry runs pass through admission, and leave the objects for the next installation.
    let label = "label clusterrequest build changed=true --dry-run=server";
    let delete = "delete clusterrequest build --dry-run=server";
    let release = r#"patch clusterrequest build --type=merge -p {"metadata":{"finalizers":null}} --dry-run=server"#;
    let as_alice = |command: &str| format!("{command} --as=alice");
    platform.wait_until(&as_alice(label), "", |_| true);

    helm::uninstall(&system);
    platform.run("get clusterrequest/build accessrequest/build clusterrequestgrant/build");
    for command in [delete, release] {
        platform.wait_until(command, "", |_| true);
    }
    for command in [label.to_owned(), as_alice(label), as_alice(delete), as_alice(release)] {
        assert_uninstalled(platform.try_run(&command, ""));
    }
    assert_uninstalled(platform.try_run("create -f -", &ACCESS.replace("team-a", "uninstall").replace("build", "new")));
    platform.run("create configmap unaffected --as=alice");

    helm::install(&[]);
    team.assert_intact();
    platform.wait_until(&as_alice(label), "", |_| true);
    let logs = system.run("logs --selector=app=allot-controllers --tail=-1");
    assert!(logs.contains("acquired the leader Lease") && !logs.contains("bypassed admission"), "{logs}");
}

#[test]
#[ignore = "needs a kubelet"]
fn allot_in_a_pod_uses_its_service_account() {
    let Some(_) = Kubectl::node("allot-system") else { return };
    let team = Team::grant("in-pod");
    team.platform.run("create serviceaccount refresh");
    team.platform.run("create rolebinding refresh --clusterrole=admin --serviceaccount=in-pod:refresh");
    let account = r#"--overrides={"spec":{"serviceAccountName":"refresh"}}"#;
    let command = "create snapshot golden --cluster build --replace";
    team.platform.run(&format!("run refresh --image={IMAGE} --restart=OnFailure {account} -- {command}"));
    team.platform.wait_for("get pod refresh -o jsonpath={.status.phase}", "Succeeded");
    team.platform.run("get clustersnapshot golden");
}

#[test]
#[ignore = "needs a kubelet"]
fn scheduled_backups_keep_the_newest() {
    let Some(system) = Kubectl::node("allot-system") else { return };
    let claim = serde_json::json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    system.try_run("create -f -", &claim.to_string()).expect("a claim");
    helm::install(&[
        "--set=backup.schedule=@yearly,backup.claimName=backups,backup.keep=1,backup.resources.requests.cpu=0",
    ]);

    let [first, second] = ["first", "second"].map(|job| {
        system.run(&format!("create job {job} --from=cronjob/allot-backup"));
        system.wait_for(&format!("get job {job} -o jsonpath={{.status.succeeded}}"), "1");
        system.run(&format!("logs --selector=job-name={job}"))
    });
    assert!(
        first.contains("Wrote /backups/platform-") && !first.contains("Deleted") && !first.contains("warning"),
        "{first}"
    );
    assert!(second.contains("Deleted /backups/platform-"), "{second}");
    assert_ne!(system.run("get configmap allot-backup -o jsonpath={.data.lastSuccess}"), "");

    system.run("delete jobs first second --cascade=foreground");
    helm::install(&[]);
}

#[test]
#[ignore = "needs a kubelet"]
fn login_is_not_sent_to_an_address_of_pods() {
    let Some(_) = Kubectl::node("allot-system") else { return };
    allot("create team outside");
    let invitation = allot("invite bob --team outside");
    let home = tempfile::tempdir().expect("a directory");

    let mut login = isolated(env!("CARGO_BIN_EXE_allot"), home.path());
    let error = output(login.args(invitation.split_whitespace().skip(1)), "").expect_err("a refusal");
    assert!(error.contains("only Pods can reach") && error.contains("platformURL"), "{error}");
}

/// Upgrades the release with the console enabled, and checks that its Service serves the sign-in page.
fn upgrade_with_console(system: &Kubectl, flag: &str) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let issuer = runtime.block_on(Issuer::start_at(NODE_ADDRESS, "console")).expect("an issuer");
    system.try_run("create configmap issuer --from-file=ca.crt=/dev/stdin", issuer.ca_pem()).expect("a ConfigMap");
    helm::install(&[
        flag,
        "--set=console.enabled=true,console.url=https://console.example,console.resources.requests.cpu=0",
        "--set=console.oidc.clientID=console,console.oidc.ca.configMapName=issuer",
        &format!("--set=console.oidc.issuerURL={}", issuer.url()),
    ]);
    let page = "get --raw /api/v1/namespaces/allot-system/services/allot-console:http/proxy/requests";
    system.wait_until(page, "", |html| html.contains("https://console.example/auth/login"));
    // Without the issuer, the Pod could not restart. Other tests must not wait for it.
    system.run("delete deployment/allot-console configmap/issuer");
}

#[track_caller]
fn assert_uninstalled(result: Result<String, String>) {
    assert!(result.as_ref().is_err_and(|error| error.contains("allotment-is-uninstalled")), "{result:?}");
}

#[test]
#[ignore = "needs a kubelet"]
fn release_adopts_the_manifests_of_version_0_1() {
    let Some(system) = Kubectl::node("allot-system") else { return };
    // Building version 0.1 would take too long. The compatibility tests cover the data that it wrote.
    ctr(&["images", "tag", &format!("docker.io/library/{IMAGE}"), "docker.io/library/allot:0.1.0"]);
    adopt(&system, "crates/allot/tests/compat/v0.1/deploy", "old-manifests");
}

#[test]
#[ignore = "soak(node): reinstalls the chart"]
fn release_adopts_the_current_manifests() {
    let Some(system) = Kubectl::node("allot-system") else { return };
    adopt(&system, "deploy/controllers", "current-manifests");
}

/// Replaces the release with the manifests in `dir`, grants a cluster, and upgrades to the chart as the manual says.
fn adopt(system: &Kubectl, dir: &str, namespace: &'static str) {
    if helm::is_on_etcd() {
        return allotment_skip::skip("the manifests use a volume");
    }
    helm::uninstall(system);
    // Make the kept volume look as if the manifests had created it.
    system.run("annotate pvc allot-clusters helm.sh/resource-policy- meta.helm.sh/release-name-");
    // The checks below use these roles to tell which leader has run.
    system.run("delete clusterrole allotment:requests-edit allotment:project-admin");
    system.run(&format!("apply -f {dir}"));
    system.run(ROLLOUT);
    // The Pod of version 0.1 is ready before the leader has registered its webhooks.
    system.wait_for("get clusterrole allotment:requests-edit -o jsonpath={.kind}", "ClusterRole");
    let team = Team::grant(namespace);

    helm::install(&["--take-ownership"]);
    assert_eq!(system.run("get deployment allot-controllers -o jsonpath={.spec..image}"), IMAGE);
    assert_eq!(
        system.run(r"get pvc allot-clusters -o jsonpath={.metadata.annotations.helm\.sh/resource-policy}"),
        "keep"
    );
    team.assert_intact();
    // Version 0.1 lacks the permissions for projects, so this role exists only with the chart's rules.
    system.run("get clusterrole allotment:project-admin");
}
