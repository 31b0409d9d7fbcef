//! The real Argo CD runs a preview with the manifests of its guide.

use std::fs::File;
use std::process::{Command, Stdio};

use allotment_fields::Fields as _;
use allotment_testutil::polling::eventually_within;
use serde_json::{Value, json};
use tokio::process::Child;

use super::listener::{Listener, Visitor};
use super::preview::{Preview, add_host, manifest, workload};
use crate::controlplanes::process::fixture::{PROGRAM_TIMEOUT, shell};
use crate::garden::{User, Verb};
use crate::harness::{TestEnv, embedded_only};
use crate::lifecycle::pod_spec;
use crate::teams::Fixture;

const ACCESS: &str = include_str!("../../../../../../examples/gitops/argo-cd.yaml");
const HEALTH: &str = include_str!("../../../../../../examples/gitops/argo-cd-health.yaml");
const PREVIEWS: &str = include_str!("../../../../../../examples/gitops/argo-cd-previews.yaml");
/// The objects of an installation without which the controllers do not work.
const INSTALLATION: &str = "
{apiVersion: v1, kind: ConfigMap, metadata: {name: argocd-cm, labels: {app.kubernetes.io/part-of: argocd}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: argocd-secret, labels: {app.kubernetes.io/part-of: argocd}},
 stringData: {server.secretkey: test}}
---
{apiVersion: argoproj.io/v1alpha1, kind: AppProject, metadata: {name: default},
 spec: {sourceRepos: ['*'], destinations: [{server: '*', namespace: '*'}]}}
";
const REDIS: &str = "--redis=127.0.0.1:6379";
const REPO_SERVER: &str = "127.0.0.1:8081";
/// The variable that tells the test that it has its own network.
const ISOLATED: &str = "ALLOTMENT_TEST_HAS_OWN_NETWORK";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(slow): needs Argo CD, kubectl and root"]
async fn argo_cd_syncs_waves_and_hooks_into_a_sleeping_preview() {
    embedded_only!("kube-apiserver needs an address outside the test's own network");
    if std::env::var_os(ISOLATED).is_none() {
        return repeat_in_own_network("argo_cd_syncs_waves_and_hooks_into_a_sleeping_preview");
    }
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    let listener = Listener::of(&fixture, "lab").await;
    fixture.member("jane", "--team shop");
    let preview = Preview::awake(&fixture, &host, "shop").await;

    let argo = ArgoCd::start(&fixture.env, &preview.admin);
    let first = argo.push("shop:1");
    argo.apply(ACCESS);
    argo.apply(PREVIEWS);
    argo.wait_for_operation(&first, "Succeeded", "").await;
    assert_eq!(host.count_starts("finishes").await, 1, "the hook has run");

    preview.idle_until(&fixture, "Idle").await;
    argo.wait_for_sleeping_workloads().await;

    // The first wave changes nothing, so only the second one can wake the cluster.
    let paused = host.pause().await;
    let second = argo.push("shop:2");
    argo.refresh().await;
    argo.wait_for_operation(&second, "Running", "waiting for healthy state of apps/Deployment/shop").await;
    preview.wait_for_reason("Waking").await;
    drop(paused);
    argo.wait_for_operation(&second, "Succeeded", "").await;
    assert_eq!(host.count_starts("finishes").await, 2, "the hook has run without a visit");

    preview.idle_until(&fixture, "Idle").await;
    argo.wait_for_sleeping_workloads().await;
    let old_starts = host.count_starts("shop:1").await;
    assert_eq!(listener.visit(&preview.host_name, Visitor::Program, "/").await.status, 307);
    assert_eq!(host.count_starts("shop:2").await, 2);
    assert_eq!(host.count_starts("shop:1").await, old_starts);
}

/// Runs a test of this module again in new namespaces, because the application controller listens on every address.
fn repeat_in_own_network(test: &str) {
    let (_crate, module) = module_path!().split_once("::").expect("a module");
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-ec", r#"ip link set lo up; exec "$0" "$@""#]);
    command.arg(std::env::current_exe().expect("an executable"));
    command.args(["--ignored", "--exact", &format!("{module}::{test}")]);

    let output = command.env(ISOLATED, "1").stderr(Stdio::inherit()).output().expect("unshare runs");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed"), "{report}");
}

/// Argo CD's controllers, and the Git repository of one application.
struct ArgoCd<'a> {
    env: &'a TestEnv,
    admin: &'a User,
    _processes: Vec<Child>,
}

impl<'a> ArgoCd<'a> {
    fn start(env: &'a TestEnv, admin: &'a User) -> Self {
        let dir = std::env::var("ALLOTMENT_ARGO_CD").expect("ALLOTMENT_ARGO_CD is set");
        std::fs::write(env.path().join("installation.yaml"), INSTALLATION).expect("a file");
        std::fs::write(env.path().join("health.yaml"), HEALTH).expect("a file");
        let script = format!(
            "kubectl create namespace argocd
             kubectl create -k '{dir}/crds'
             kubectl wait --for condition=Established --timeout 5m crds --all
             kubectl -n argocd create -f installation.yaml
             kubectl -n argocd patch configmap argocd-cm --type merge --patch-file health.yaml
             git init --initial-branch main repository
             mkdir repository/deploy"
        );
        shell(env, &script);

        let spawn = |program: &str, name: &str, flags: &[&str]| {
            let log = File::create(env.path().join(format!("{name}.log"))).expect("a file");
            let mut command = tokio::process::Command::new(format!("{dir}/bin/{program}"));
            command.args(flags).current_dir(env.path()).kill_on_drop(true);
            command.env("KUBECONFIG", env.kubeconfig()).env("HOME", env.path()).env("TMPDIR", env.path());
            command.env("ARGOCD_BINARY_NAME", name).env("ARGOCD_FAKE_IN_CLUSTER", "true");
            command.env("ARGOCD_GPG_ENABLED", "false");
            command.stdout(log.try_clone().expect("a file")).stderr(log).spawn().expect("the program starts")
        };
        let application_flags = ["-n", "argocd", REDIS, "--repo-server", REPO_SERVER, "--persist-resource-health"];
        let set_flags = ["-n", "argocd", "--argocd-repo-server", REPO_SERVER, "--metrics-addr=0", "--probe-addr=0"];
        let processes = vec![
            spawn("redis-server", "redis", &["--save", ""]),
            spawn("argocd", "argocd-repo-server", &[REDIS]),
            spawn("argocd", "argocd-application-controller", &application_flags),
            spawn("argocd", "argocd-applicationset-controller", &set_flags),
        ];
        ArgoCd { env, admin, _processes: processes }
    }

    /// Applies an example to the team's namespace and the test's repository.
    fn apply(&self, example: &str) {
        let repository = format!("file://{}/repository", self.env.path().display());
        let manifests =
            example.replace("team-a", "garden-shop").replace("https://git.example.com/shop.git", &repository);
        shell(self.env, &format!("kubectl apply -f - <<'EOF'\n{manifests}\nEOF"));
    }

    /// Commits a database, a server with this image in a later wave, and a hook. Returns the revision.
    fn push(&self, image: &str) -> String {
        let mut database = workload("StatefulSet", "db");
        database["spec"]["serviceName"] = json!("db");
        let mut server = workload("Deployment", "shop");
        server["metadata"]["annotations"] = json!({"argocd.argoproj.io/sync-wave": "1"});
        server["spec"]["template"]["spec"] = pod_spec(image, "Always");
        let mut hook =
            manifest("batch/v1", "Job", "migration", json!({"template": {"spec": pod_spec("finishes", "Never")}}));
        hook["metadata"]["annotations"] = json!({"argocd.argoproj.io/hook": "PostSync"});

        let manifests = format!("{database}\n---\n{server}\n---\n{hook}\n");
        std::fs::write(self.env.path().join("repository/deploy/shop.yaml"), format!("---\n{manifests}"))
            .expect("a file");
        let script = "cd repository
            git add deploy
            git -c user.name=Jane -c user.email=jane@example.com commit --quiet --message Deploy
            git rev-parse HEAD";
        shell(self.env, script).trim().to_owned()
    }

    /// Does what the webhook of a Git server causes.
    async fn refresh(&self) {
        let patch = json!({"metadata": {"annotations": {"argocd.argoproj.io/refresh": "normal"}}});
        self.admin.can(Verb::Merge(patch), &application()).await;
    }

    async fn wait_for_operation(&self, revision: &str, phase: &str, message: &str) {
        self.wait_for_status(|status| {
            let operation = &status["operationState"];
            operation["syncResult"]["revision"] == revision
                && operation["phase"] == phase
                && operation["message"].as_str().unwrap_or_default().contains(message)
        })
        .await;
    }

    async fn wait_for_sleeping_workloads(&self) {
        self.wait_for_status(|status| {
            let resources = status.list("resources").iter();
            let sleeping = resources.filter(|resource| resource["health"]["message"] == "The cluster sleeps");
            status["health"]["status"] == "Healthy" && sleeping.count() == 2
        })
        .await;
    }

    async fn wait_for_status(&self, is_expected: impl Fn(&Value) -> bool) {
        eventually_within(PROGRAM_TIMEOUT, async || {
            let found = self.admin.send(&Verb::Get, &application()).await.unwrap_or_default();
            if is_expected(&found["status"]) {
                return Ok(());
            }
            Err(format!("{}\n{}", found["status"], shell(self.env, "tail -n 10 argocd-*.log")))
        })
        .await;
    }
}

/// Returns a manifest that identifies the Application that the ApplicationSet generates.
fn application() -> Value {
    let metadata = json!({"name": "garden-shop-shop", "namespace": "argocd"});
    json!({"apiVersion": "argoproj.io/v1alpha1", "kind": "Application", "metadata": metadata})
}
