//! The lifecycle of external providers, using the documented example provider.
//!
//! In embedded mode the server runs it as a child process. In external mode the test cluster runs no Pods, so the test
//! starts it with the arguments and ServiceAccount of its Deployment.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest};
use allotment_machinery::yaml;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::core::GroupVersionKind;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::harness::{
    Server, TIMEOUT, TestEnv, allot, client, create, create_namespace, embedded_only, eventually, external_only,
    is_external, kube_apiserver_in_soak, running_pid, signal, try_signal, wait_for, wait_for_deletion,
};
use crate::requests::is_ready;

/// The documented example provider.
const EXAMPLE: &str = include_str!("../../../../examples/providers/planes.py");
const MANIFESTS: &str = include_str!("../../../../examples/providers/planes.yaml");
/// The example's package in external mode.
const IMAGE: &str = "registry.example.com/planes-cluster-provider:v1";

/// A platform with the example provider, which is ready and publishes profile `own`.
pub(crate) struct ExampleProvider {
    server: Option<Server>,
    /// An administrator of the platform.
    pub(crate) admin: Client,
    /// The provider process, if the test started it.
    child: Option<Child>,
}

impl ExampleProvider {
    pub(crate) async fn start(env: &TestEnv) -> ExampleProvider {
        let server = if is_external() { Server::start(env).await } else { start_with_providers(env).await };
        let admin = client(&env.kubeconfig()).await;
        let [mut provider, config] = manifests();
        if is_external() {
            provider["spec"]["package"] = IMAGE.into();
        }
        create(&Api::<ClusterProvider>::all(admin.clone()), provider).await;
        let child = if is_external() { Some(run_like_deployment(env, &admin).await) } else { None };
        let providers = Api::<ClusterProvider>::all(admin.clone());
        wait_for(&providers, "planes", is_healthy).await;
        let kind =
            ApiResource::from_gvk(&GroupVersionKind::gvk("planes.cluster.openmcp.cloud", "v1alpha1", "ProviderConfig"));
        let configs = Api::<DynamicObject>::all_with(admin.clone(), &kind);
        create(&configs, config).await;
        wait_for(&providers, "planes", |provider| {
            provider.status.as_ref().is_some_and(|status| status.profiles.iter().any(|profile| profile.name == "own"))
        })
        .await;
        ExampleProvider { server: Some(server), admin, child }
    }
}

/// Returns the example's ClusterProvider and ProviderConfig.
fn manifests() -> [Value; 2] {
    let documents = yaml::parse_stream(MANIFESTS).expect("YAML").into_iter();
    let documents: Vec<Value> =
        documents.map(|document| serde_json::from_slice(&document.value.to_vec()).expect("JSON")).collect();
    documents.try_into().expect("two manifests")
}

impl Drop for ExampleProvider {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Use SIGTERM, so that the provider stops its clusters.
            try_signal(child.id(), "TERM");
            let _ = child.wait();
        }
        if let Some(server) = self.server.take() {
            server.kill();
        }
    }
}

/// Creates a provider directory that contains one executable.
pub(crate) fn provider_dir(env: &TestEnv, name: &str, text: &str) -> PathBuf {
    let dir = env.path().join("providers");
    fs::create_dir_all(&dir).expect("a directory");
    let file = dir.join(name);
    fs::write(&file, text).expect("a file");
    for path in [&dir, &file] {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
    }
    dir
}

async fn start_with_providers(env: &TestEnv) -> Server {
    let dir = provider_dir(env, "planes.py", EXAMPLE);
    Server::start_with(env, &["--provider-dir", dir.to_str().expect("text")]).await
}

pub(crate) async fn create_provider(admin: &Client, name: &str, package: &str) {
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterProvider",
        "metadata": {"name": name}, "spec": {"package": package}});
    create(&Api::<ClusterProvider>::all(admin.clone()), object).await;
}

fn is_healthy(provider: &ClusterProvider) -> bool {
    provider.status.as_ref().is_some_and(|status| status.ready && status.reason == "AllGood")
}

/// Waits until a ClusterProvider is not ready for `reason`, and returns the status message.
async fn wait_for_not_ready(admin: &Client, name: &str, reason: &str) -> String {
    let providers = Api::<ClusterProvider>::all(admin.clone());
    let reason = reason.to_owned();
    let found = wait_for(&providers, name, move |provider| {
        provider.status.as_ref().is_some_and(|status| status.reason == reason && !status.ready)
    })
    .await;
    found.status.expect("a status").message
}

/// Requests a token for the provider's ServiceAccount.
pub(crate) async fn token(admin: &Client, provider: &str) -> String {
    let accounts = Api::<ServiceAccount>::namespaced(admin.clone(), "allot-system");
    let account = format!("provider-{provider}");
    wait_for(&accounts, &account, |_| true).await;
    let spec = Some(TokenRequestSpec { expiration_seconds: Some(3600), ..TokenRequestSpec::default() });
    let request = TokenRequest { spec, ..TokenRequest::default() };
    let response = accounts.create_token_request(&account, &PostParams::default(), &request).await;
    response.expect("a token").status.and_then(|status| status.token).expect("a token")
}

/// Returns a JSON kubeconfig for the platform with the given credentials.
pub(crate) fn kubeconfig_for(env: &TestEnv, user: &Value) -> String {
    let text = fs::read_to_string(env.kubeconfig()).expect("the kubeconfig exists");
    let admin_config = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    let cluster = admin_config.clusters[0].cluster.clone().expect("a cluster");
    let ca = match (&cluster.certificate_authority_data, &cluster.certificate_authority) {
        (Some(data), _) => data.clone(),
        (None, Some(path)) => STANDARD.encode(fs::read(path).expect("a CA")),
        (None, None) => panic!("the kubeconfig has no CA"),
    };
    json!({"apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": cluster.server, "certificate-authority-data": ca}}],
        "users": [{"name": "c", "user": user}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}]})
    .to_string()
}

/// Runs the example as its Deployment would.
async fn run_like_deployment(env: &TestEnv, admin: &Client) -> Child {
    let deployments = Api::<Deployment>::namespaced(admin.clone(), "allot-system");
    let deployment = wait_for(&deployments, "provider-planes", |_| true).await;
    let pod = deployment.spec.expect("a spec").template.spec.expect("a Pod");
    assert_eq!(pod.service_account_name.as_deref(), Some("provider-planes"));
    let dir = provider_dir(env, "planes.py", EXAMPLE);
    fs::write(dir.join("token"), token(admin, "planes").await).expect("the token");
    let kubeconfig = dir.join("kubeconfig");
    fs::write(&kubeconfig, kubeconfig_for(env, &json!({"tokenFile": dir.join("token")}))).expect("the kubeconfig");
    let start = |container: &k8s_openapi::api::core::v1::Container| {
        let mut command = Command::new(dir.join("planes.py"));
        let file = kubeconfig.to_str().expect("text").to_owned();
        let arguments = container.args.clone().unwrap_or_default().into_iter();
        let arguments = arguments.map(|argument| if argument.starts_with("/etc/") { file.clone() } else { argument });
        command.args(arguments).current_dir(&dir).stdin(Stdio::null()).env("ALLOT", env!("CARGO_BIN_EXE_allot"));
        command
    };
    let init = start(&pod.init_containers.expect("init")[0]).status().expect("python3 runs");
    assert!(init.success(), "init exited with {init}");
    start(&pod.containers[0]).spawn().expect("python3 runs")
}

#[tokio::test]
async fn rejects_disallowed_packages_with_a_hint() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let executable = if is_external() { "embedded server (`allot up`) only" } else { "--provider-dir DIR" };
    for (name, package, reason, expected_message) in [
        ("a", "builtin:moon", "PackageNotAllowed", "available: builtin:"),
        ("b", "planes.py", "PackageNotAllowed", executable),
        ("c", "/bin/sh", "PackageNotAllowed", executable),
        ("d", "registry.example.com/local-cluster-provider:v1", "PackageNotAllowed", "reserved for builtin:local"),
    ] {
        create_provider(&admin, name, package).await;
        let message = wait_for_not_ready(&admin, name, reason).await;
        assert!(message.contains(expected_message) && message.starts_with("spec.package: "), "{package}: {message}");
    }
    if !is_external() {
        let provider = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterProvider",
            "metadata": {"name": "image"}, "spec": {"package": IMAGE}});
        let path = "/apis/cluster.openmcp.cloud/v1alpha1/clusterproviders";
        let warnings = crate::commands::post_for_warnings(&admin, path, &provider).await;
        let message = wait_for_not_ready(&admin, "image", "PackageNeedsKubernetes").await;
        assert_eq!(warnings, [message.as_str()]);
        assert!(message.contains("`allot controllers`"), "{message}");
    }
}

#[tokio::test]
#[ignore = "needs python3"]
async fn provider_survives_bad_file_mode_and_cannot_block_deletion() {
    embedded_only!("only `allot up` runs provider executables");
    let env = TestEnv::new();
    let example = ExampleProvider::start(&env).await;
    let admin = example.admin.clone();
    let providers = Api::<ClusterProvider>::all(admin.clone());
    let has_profiles =
        |provider: &ClusterProvider| provider.status.as_ref().is_some_and(|status| !status.profiles.is_empty());
    let accounts = Api::<ServiceAccount>::namespaced(admin.clone(), "allot-system");
    let uid = wait_for(&accounts, "provider-planes", |_| true).await.metadata.uid;
    let file = env.path().join("providers/planes.py");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o775)).expect("chmod succeeds");
    let message = wait_for_not_ready(&admin, "planes", "PackageNotAllowed").await;
    assert!(message.contains("chmod go-w"), "{message}");
    assert!(
        has_profiles(&providers.get("planes").await.expect("the object exists")),
        "the profiles must stay published"
    );
    fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).expect("chmod succeeds");
    wait_for(&providers, "planes", is_healthy).await;
    assert_eq!(accounts.get("provider-planes").await.expect("the object exists").metadata.uid, uid);

    // A provider could add finalizers to the objects that it can write.
    let keep = json!({"metadata": {"finalizers": ["example.com/keep"]}});
    let (params, keep) = (PatchParams::default(), Patch::Merge(&keep));
    let secrets = Api::<Secret>::namespaced(admin.clone(), "allot-planes");
    let leases = Api::<Lease>::namespaced(admin.clone(), "allot-system");
    secrets.patch("access-planes", &params, &keep).await.expect("the write succeeds");
    leases.patch("provider-planes", &params, &keep).await.expect("the write succeeds");
    providers.delete("planes", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&providers, "planes").await;
    assert!(secrets.get_opt("access-planes").await.expect("a response").is_none());
    assert!(leases.get_opt("provider-planes").await.expect("a response").is_none());
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn image_provider_is_deployed_and_cleaned_up() {
    external_only!("only `allot controllers` deploys provider images");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterProvider",
        "metadata": {"name": "g"}, "spec": {"package": IMAGE, "packagePullSecret": [{"name": "pull"}]}});
    let providers = Api::<ClusterProvider>::all(admin.clone());
    create(&providers, object).await;
    let deployments = Api::<Deployment>::namespaced(admin.clone(), "allot-system");
    let deployment = wait_for(&deployments, "provider-g", |_| true).await;
    let pod = deployment.spec.expect("a spec").template.spec.expect("a Pod");
    assert_eq!(pod.image_pull_secrets.expect("a valid object")[0].name, "pull");
    let message = wait_for_not_ready(&admin, "g", "Starting").await;
    assert!(message.contains("allot-system/provider-g"), "{message}");
    providers.delete("g", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&providers, "g").await;
    wait_for_deletion(&deployments, "provider-g").await;
    wait_for_deletion(&Api::<ServiceAccount>::namespaced(admin.clone(), "allot-system"), "provider-g").await;
    wait_for_deletion(&Api::<Lease>::namespaced(admin.clone(), "allot-system"), "provider-g").await;
    wait_for_deletion(&Api::<Secret>::namespaced(admin, "allot-planes"), "access-g").await;
}

#[tokio::test]
async fn failed_init_is_reported_and_retried() {
    embedded_only!("only `allot up` runs provider executables");
    let env = TestEnv::new();
    let dir = provider_dir(&env, "broken.sh", "#!/bin/sh\necho \"$1 knows no $3\"\nexit 3\n");
    let server = Server::start_with(&env, &["--provider-dir", dir.to_str().expect("text")]).await;
    let admin = client(&env.kubeconfig()).await;
    create_provider(&admin, "broken", "broken.sh").await;
    let message = wait_for_not_ready(&admin, "broken", "InitFailed").await;
    assert!(message.contains("init exited with code 3") && message.contains("server's log"), "{message}");
    server.wait_for_log("init knows no broken").await;
    server.wait_for_log("restarting in 2 s").await;
    let providers = Api::<ClusterProvider>::all(admin.clone());
    providers.delete("broken", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&providers, "broken").await;
    assert!(!env.data().join("providers/broken").exists(), "the working directory was not removed");
}

#[tokio::test]
async fn guard_stops_the_provider_of_a_killed_guard() {
    embedded_only!("it uses no platform");
    let env = TestEnv::new();
    let start = |program: &[&str]| {
        let mut command = tokio::process::Command::from(allot(&env));
        command.args(["provider-guard", "--lock", "p", "--"]).args(program).current_dir(env.path());
        command.stdin(Stdio::piped()).kill_on_drop(true).spawn().expect("allot runs")
    };
    let mut first = start(&["sleep", "60"]);
    let orphan = eventually(async || running_pid(&env.path().join("p_pid")).ok_or("the provider is not running")).await;
    let _input = first.stdin.take();
    first.kill().await.expect("the guard is running");
    // The second provider succeeds only if the first has exited.
    let mut second = start(&["sh", "-c", &format!("! grep -qs '^State:.[ST]' /proc/{orphan}/status")]);
    let _input = second.stdin.take();
    assert!(second.wait().await.expect("the guard exits").success(), "process {orphan} is still running");
}

/// Lists the processes whose command line contains the test's provider directory.
fn provider_processes(env: &TestEnv) -> Vec<String> {
    let text = env.data().join("providers").display().to_string();
    let processes = std::fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let lines = processes.filter_map(|process| std::fs::read_to_string(process.path().join("cmdline")).ok());
    lines.filter(|line| line.contains(&text)).collect()
}

#[tokio::test]
#[ignore = "needs python3"]
async fn provider_stops_with_the_server_and_recovers() {
    embedded_only!("only `allot up` runs provider executables");
    let env = TestEnv::new();
    let mut example = ExampleProvider::start(&env).await;
    create_namespace(&example.admin, "team").await;
    let requests = Api::<ClusterRequest>::namespaced(example.admin.clone(), "team");
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest", "metadata": {"name": "r"},
        "spec": {"purposes": ["mcp"], "traits": [{"trait": "infrastructure/vendor/planes"}]}});
    create(&requests, object).await;
    wait_for(&requests, "r", is_ready).await;
    // The guard, the provider, and the cluster that it started.
    assert!(provider_processes(&env).len() >= 3, "{:?}", provider_processes(&env));
    example.server.take().expect("allot runs").kill();
    let started = tokio::time::Instant::now();
    while !provider_processes(&env).is_empty() {
        assert!(started.elapsed() < TIMEOUT, "processes outlived the server: {:?}", provider_processes(&env));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    example.server = Some(start_with_providers(&env).await);
    let admin = client(&env.kubeconfig()).await;
    let clusters = Api::<Cluster>::namespaced(admin.clone(), "team");
    let name = clusters.list(&ListParams::default()).await.expect("a list").items[0].name_any();
    let access = crate::access::is_granted;
    let requests = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest", "metadata": {"name": "a"},
        "spec": {"clusterRef": {"name": name}, "permissions": [
            {"rules": [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get", "list"]}]}]}});
    create(&requests, object).await;
    wait_for(&requests, "a", access).await;
    assert!(example.server.take().expect("allot runs").interrupt().await.success());
    assert_eq!(provider_processes(&env), Vec::<String>::new(), "processes outlived a graceful shutdown");
}

#[tokio::test]
#[ignore = "needs python3"]
async fn provider_is_not_ready_without_heartbeat() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let example = ExampleProvider::start(&env).await;
    let leases = Api::<Lease>::namespaced(example.admin.clone(), "allot-system");
    let lease = wait_for(&leases, "provider-planes", |lease| {
        lease.spec.as_ref().is_some_and(|spec| spec.holder_identity.is_some())
    })
    .await;
    let process = lease.spec.and_then(|spec| spec.holder_identity).expect("the provider's PID");
    let process = process.parse().expect("a number");
    signal(process, "STOP");
    let message = wait_for_not_ready(&example.admin, "planes", "HeartbeatMissed").await;
    assert!(message.contains("allot-system/provider-planes"), "{message}");
    let providers = Api::<ClusterProvider>::all(example.admin.clone());
    let status = providers.get("planes").await.expect("the object exists").status.expect("a status");
    assert_eq!(status.profiles.len(), 1, "the profiles must stay published");
    signal(process, "CONT");
    wait_for(&providers, "planes", is_healthy).await;
}

#[tokio::test]
#[ignore = "soak(slow): needs python3"]
async fn hung_provider_is_restarted() {
    let env = TestEnv::new();
    let mut example = ExampleProvider::start(&env).await;
    let leases = Api::<Lease>::namespaced(example.admin.clone(), "allot-system");
    let holder = |lease: &Lease| lease.spec.as_ref()?.holder_identity.as_ref()?.parse().ok();
    let process = holder(&leases.get("provider-planes").await.expect("the Lease")).expect("the provider's PID");
    signal(process, "STOP");
    // The Lease's duration, the timeout and one check.
    tokio::time::sleep(Duration::from_secs(15 + 300 + 30)).await;
    if is_external() {
        let deployments = Api::<Deployment>::namespaced(example.admin.clone(), "allot-system");
        wait_for(&deployments, "provider-planes", |it| json!(it.spec).to_string().contains("restarted-at")).await;
        // No kubelet runs the Deployment, so replace the process as a rollout would.
        signal(process, "KILL");
        example.child.take().expect("a process").wait().expect("the process exits");
        example.child = Some(run_like_deployment(&env, &example.admin).await);
    } else {
        wait_for(&leases, "provider-planes", |lease| holder(lease) != Some(process)).await;
    }
    wait_for(&Api::<ClusterProvider>::all(example.admin.clone()), "planes", is_healthy).await;
}
