//! The lifecycle of external providers, using the documented example provider.
//!
//! In embedded mode the server runs it as a child process. In external mode the test cluster runs no Pods, so the test
//! starts it with the arguments and ServiceAccount of its Deployment.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use allotment_api::requests::{AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant};
use allotment_machinery::yaml;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Secret, ServiceAccount};
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::config::Kubeconfig;
use kube::core::GroupVersionKind;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::harness::{
    Server, TIMEOUT, TestEnv, client, client_from, code, create, create_namespace, is_external, retry_forbidden,
    wait_for, wait_for_deletion,
};
use crate::requests::is_ready;

/// The documented example provider.
const EXAMPLE: &str = include_str!("../../../../docs/providers/planes.py");
const MANIFESTS: &str = include_str!("../../../../docs/providers/planes.yaml");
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
            let _ = Command::new("kill").arg(child.id().to_string()).status();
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
async fn token(admin: &Client, provider: &str) -> String {
    let accounts = Api::<ServiceAccount>::namespaced(admin.clone(), "allot-system");
    let account = format!("provider-{provider}");
    wait_for(&accounts, &account, |_| true).await;
    let spec = Some(TokenRequestSpec { expiration_seconds: Some(3600), ..TokenRequestSpec::default() });
    let request = TokenRequest { spec, ..TokenRequest::default() };
    let response = accounts.create_token_request(&account, &PostParams::default(), &request).await;
    response.expect("a token").status.and_then(|status| status.token).expect("a token")
}

/// Returns a JSON kubeconfig for the platform with the given credentials.
fn kubeconfig_for(env: &TestEnv, user: &Value) -> String {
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
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let executable = if is_external() { "embedded server (`allot up`) only" } else { "--provider-dir DIR" };
    for (name, package, reason, expected_message) in [
        ("a", "builtin:moon", "PackageNotAllowed", "there is builtin:"),
        ("b", "planes.py", "PackageNotAllowed", executable),
        ("c", "/bin/sh", "PackageNotAllowed", executable),
        ("d", "registry.example.com/local-cluster-provider:v1", "PackageNotAllowed", "that of builtin:local"),
    ] {
        create_provider(&admin, name, package).await;
        let message = wait_for_not_ready(&admin, name, reason).await;
        assert!(message.contains(expected_message) && message.starts_with("spec.package: "), "{package}: {message}");
    }
    if !is_external() {
        create_provider(&admin, "image", IMAGE).await;
        let message = wait_for_not_ready(&admin, "image", "PackageNeedsKubernetes").await;
        assert!(message.contains("`allot controllers`"), "{message}");
    }
}

#[tokio::test]
async fn provider_survives_bad_file_mode_and_cannot_block_deletion() {
    if is_external() {
        return;
    }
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
async fn image_provider_is_deployed_and_cleaned_up() {
    if !is_external() {
        return;
    }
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
    if is_external() {
        return;
    }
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

/// Lists the processes whose command line contains the test's provider directory.
fn provider_processes(env: &TestEnv) -> Vec<String> {
    let text = env.data().join("providers").display().to_string();
    let found = Command::new("pgrep").args(["-a", "-f", &text]).output().expect("pgrep runs");
    String::from_utf8_lossy(&found.stdout).lines().map(str::to_owned).collect()
}

#[tokio::test]
#[ignore = "needs python3"]
async fn provider_stops_with_the_server_and_recovers() {
    if is_external() {
        return;
    }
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
    let env = TestEnv::new();
    let example = ExampleProvider::start(&env).await;
    let leases = Api::<Lease>::namespaced(example.admin.clone(), "allot-system");
    let lease = wait_for(&leases, "provider-planes", |lease| {
        lease.spec.as_ref().is_some_and(|spec| spec.holder_identity.is_some())
    })
    .await;
    let process = lease.spec.and_then(|spec| spec.holder_identity).expect("the provider's PID");
    let signal = |name: &str| assert!(Command::new("kill").args([name, &process]).status().expect("kill").success());
    signal("-STOP");
    let message = wait_for_not_ready(&example.admin, "planes", "HeartbeatMissed").await;
    assert!(message.contains("allot-system/provider-planes"), "{message}");
    let providers = Api::<ClusterProvider>::all(example.admin.clone());
    let status = providers.get("planes").await.expect("the object exists").status.expect("a status");
    assert_eq!(status.profiles.len(), 1, "the profiles must stay published");
    signal("-CONT");
    wait_for(&providers, "planes", is_healthy).await;
}

#[tokio::test]
#[ignore = "needs python3"]
async fn provider_has_minimal_permissions() {
    let env = TestEnv::new();
    let example = ExampleProvider::start(&env).await;
    let admin = &example.admin;
    let provider_client = client_from(&kubeconfig_for(&env, &json!({"token": token(admin, "planes").await}))).await;

    create_namespace(admin, "team").await;
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest", "metadata": {"name": "r"},
        "spec": {"purposes": ["mcp"], "traits": [{"trait": "infrastructure/vendor/local"}]}});
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    create(&requests, object).await;
    wait_for(&requests, "r", is_ready).await;
    let clusters = Api::<Cluster>::namespaced(provider_client.clone(), "team");
    let name = clusters.list(&ListParams::default()).await.expect("list succeeds").items[0].name_any();
    let (params, merge) = (PatchParams::default(), |patch: Value| Patch::Merge(patch));
    let phase = merge(json!({"status": {"phase": "Failed"}}));
    assert_eq!(
        code(clusters.patch_status(&name, &params, &phase).await),
        403,
        "the Cluster belongs to another provider"
    );
    let finalizer = merge(json!({"metadata": {"finalizers": ["provider.cluster.openmcp.cloud/planes"]}}));
    assert_eq!(code(clusters.patch(&name, &params, &finalizer).await), 403, "the Cluster belongs to another provider");
    assert_eq!(code(clusters.delete(&name, &DeleteParams::default()).await), 403);

    let providers = Api::<ClusterProvider>::all(provider_client.clone());
    let ready = merge(json!({"status": {"ready": false}}));
    assert_eq!(code(providers.patch_status("planes", &params, &ready).await), 403, "only the platform sets readiness");
    let profiles = merge(json!({"status": {"profiles": []}}));
    assert_eq!(code(providers.patch_status("local", &params, &profiles).await), 403);
    assert_eq!(code(providers.get("local").await), 403);

    assert_eq!(
        code(Api::<Secret>::namespaced(provider_client.clone(), "allot-planes").list(&ListParams::default()).await),
        403
    );
    assert_eq!(
        code(Api::<Secret>::namespaced(provider_client.clone(), "allot-planes").get("access-planes").await),
        200
    );
    assert_eq!(code(Api::<Secret>::all(provider_client.clone()).list(&ListParams::default()).await), 403);
    assert_eq!(code(Api::<Namespace>::all(provider_client.clone()).list(&ListParams::default()).await), 403);
    let leases = Api::<Lease>::namespaced(provider_client.clone(), "allot-system");
    assert_eq!(
        code(leases.patch("allot-controllers", &params, &merge(json!({"spec": {"holderIdentity": "x"}}))).await),
        403
    );

    let kind =
        ApiResource::from_gvk(&GroupVersionKind::gvk("planes.cluster.openmcp.cloud", "v1alpha1", "ProviderConfig"));
    let configs = Api::<DynamicObject>::all_with(provider_client, &kind);
    let other = merge(json!({"spec": {"providerRef": "local"}}));
    assert_eq!(code(configs.patch("own", &params, &other).await), 403, "only operators can change ProviderConfigs");
}

#[tokio::test]
async fn access_waits_for_safe_admin_credentials() {
    if is_external() {
        return;
    }
    let env = TestEnv::new();
    // The executable only sleeps. The test acts as the provider.
    let dir = provider_dir(&env, "idle.sh", "#!/bin/sh\n[ \"$1\" = init ] || exec sleep 600\n");
    let _server = Server::start_with(&env, &["--provider-dir", dir.to_str().expect("text")]).await;
    let admin = client(&env.kubeconfig()).await;
    create_provider(&admin, "idle", "idle.sh").await;
    let provider_client = client_from(&kubeconfig_for(&env, &json!({"token": token(&admin, "idle").await}))).await;
    let params = PatchParams::default();
    let now = jiff::Timestamp::now();
    let heartbeat = Patch::Merge(json!({"spec": {"renewTime": format!("{now:.6}"), "leaseDurationSeconds": 600}}));
    let leases = Api::<Lease>::namespaced(provider_client.clone(), "allot-system");
    retry_forbidden(|| leases.patch("provider-idle", &params, &heartbeat)).await;
    let profile = json!({"name": "x", "supportedVersions": [{"version": "1.36.3"}],
        "supportedTraits": [{"trait": "infrastructure/vendor/idle"}]});
    let providers = Api::<ClusterProvider>::all(provider_client.clone());
    let profiles = Patch::Merge(json!({"status": {"profiles": [profile]}}));
    retry_forbidden(|| providers.patch_status("idle", &params, &profiles)).await;

    create_namespace(&admin, "team").await;
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "team");
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "ClusterRequest", "metadata": {"name": "r"},
        "spec": {"purposes": ["mcp"], "traits": [{"trait": "infrastructure/vendor/idle"}]}});
    create(&requests, object).await;
    let grants = Api::<ClusterRequestGrant>::namespaced(admin.clone(), "team");
    let grant = wait_for(&grants, "r", |_| true).await;
    let (name, uid) = (grant.spec.cluster_ref.name, grant.spec.cluster_ref.uid);
    let clusters = Api::<Cluster>::namespaced(provider_client.clone(), "team");
    let healthy = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "Cluster", "metadata": {"name": name},
        "status": {"phase": "Succeeded", "kubernetes": {"version": "1.36.3"}, "conditions": [{"type": "ClusterHealthy",
            "status": "True", "reason": "AllGood", "message": "", "lastTransitionTime": "2027-01-01T00:00:00Z"}]}});
    let apply = PatchParams::apply("idle").force();
    clusters
        .patch_status(&name, &apply, &Patch::Apply(healthy))
        .await
        .expect("the provider can write its status fields");
    wait_for(&requests, "r", is_ready).await;

    let access = Api::<AccessRequest>::namespaced(admin.clone(), "team");
    let object = json!({"apiVersion": "cluster.openmcp.cloud/v1alpha1", "kind": "AccessRequest", "metadata": {"name": "a"},
        "spec": {"requestRef": {"name": "r"}, "permissions": [
            {"rules": [{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["list"]}]}]}});
    create(&access, object).await;
    let exchange = Api::<Secret>::namespaced(provider_client, "allot-planes");
    let request_key = format!("admin.cluster.openmcp.cloud/{uid}");
    let is_requested = |secret: &Secret| secret.annotations().contains_key(&request_key);
    let is_clear = |secret: &Secret| !is_requested(secret) && secret.data.as_ref().is_none_or(|data| data.is_empty());
    let requested = wait_for_exchange(&exchange, &is_requested).await;
    let expiry: jiff::Timestamp = requested.annotations()[&request_key].parse().expect("a time");
    assert!(expiry > now && expiry.duration_since(now) < jiff::SignedDuration::from_mins(16), "{expiry}");
    wait_for(&access, "a", |request| request.status.as_ref().is_some_and(|status| status.reason == "NoAdminAccess"))
        .await;

    let credentials = |text: &str| Patch::Merge(json!({"data": { (uid.clone()): STANDARD.encode(text) }}));
    let marker = env.path().join("was-run");
    let exec = json!({"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "touch", "args": [marker]}});
    exchange
        .patch("access-idle", &params, &credentials(&kubeconfig_for(&env, &exec)))
        .await
        .expect("the write succeeds");
    wait_for_exchange(&exchange, &is_clear).await;
    assert!(!marker.exists(), "a provider's program was run");
    // The AccessRequest's status names the provider and the problem.
    let is_reported = |request: &AccessRequest| {
        let status = request.status.clone().unwrap_or_default();
        let problem = "ClusterProvider idle gave an answer that cannot be used";
        status.reason == "NoAdminAccess" && status.message.contains(problem)
    };
    let message = wait_for(&access, "a", is_reported).await.status.expect("a status").message;
    assert!(message.contains("exec"), "{message}");

    // On the next request, supply the platform's admin kubeconfig in place of a real cluster's.
    wait_for_exchange(&exchange, &is_requested).await;
    let admin_kubeconfig = fs::read_to_string(env.kubeconfig()).expect("the kubeconfig");
    exchange.patch("access-idle", &params, &credentials(&admin_kubeconfig)).await.expect("the write succeeds");
    wait_for(&access, "a", crate::access::is_granted).await;
    wait_for_exchange(&exchange, &is_clear).await;
}

/// Polls the credential exchange Secret, which the provider can get but not watch.
async fn wait_for_exchange(exchange: &Api<Secret>, condition: &impl Fn(&Secret) -> bool) -> Secret {
    let started = tokio::time::Instant::now();
    loop {
        let found = exchange.get("access-idle").await.expect("the provider can read its Secret");
        if condition(&found) {
            return found;
        }
        assert!(
            started.elapsed() < TIMEOUT,
            "{:?} {:?}",
            found.metadata.annotations,
            found.data.map(|data| data.len())
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Returns a ProviderConfig CRD.
fn crd(group: &str, kind: &str) -> Value {
    let schema = json!({"type": "object", "properties": {
        "spec": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}});
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("providerconfigs.{group}")},
        "spec": {"group": group, "scope": "Cluster", "names": {"plural": "providerconfigs", "kind": kind},
            "versions": [{"name": "v1alpha1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}]}})
}

#[tokio::test]
async fn provider_is_limited_to_labelled_secrets_and_its_api_group() {
    let env = TestEnv::new();
    let (server, package) = if is_external() {
        (Server::start(&env).await, "registry.example.com/idle-cluster-provider:v1")
    } else {
        let dir = provider_dir(&env, "idle.sh", "#!/bin/sh\n[ \"$1\" = init ] || exec sleep 600\n");
        (Server::start_with(&env, &["--provider-dir", dir.to_str().expect("text")]).await, "idle.sh")
    };
    let admin = client(&env.kubeconfig()).await;
    create_provider(&admin, "idle", package).await;
    let provider_client = client_from(&kubeconfig_for(&env, &json!({"token": token(&admin, "idle").await}))).await;

    let group = "idle.cluster.openmcp.cloud";
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("apiextensions.k8s.io", "v1", "CustomResourceDefinition"));
    let crds = Api::<DynamicObject>::all_with(provider_client.clone(), &kind);
    let create_crd = async |group: &str, kind: &str| {
        let object = serde_json::from_value(crd(group, kind)).expect("an object");
        let response = crds.create(&PostParams::default(), &object).await;
        response.map(drop).map_err(|error| error.to_string())
    };
    for (group, kind, expected_message) in [
        ("gardener.cluster.openmcp.cloud", "ProviderConfig", "of its own group only"),
        ("existing.cluster.openmcp.cloud", "ProviderConfig", "of its own group"),
        (group, "Foo", "go together"),
    ] {
        let started = tokio::time::Instant::now();
        loop {
            let message = create_crd(group, kind).await.expect_err("the request is rejected");
            if message.contains(expected_message) {
                break;
            }
            // New RBAC rules and the new ClusterProvider take a moment to reach the caches.
            assert!(started.elapsed() < TIMEOUT, "{group} {kind}: {message}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    create_crd(group, "ProviderConfig").await.expect("the caller owns the object");
    let deleted = crds.delete(&format!("providerconfigs.{group}"), &DeleteParams::default()).await;
    assert_eq!(code(deleted.map(|_| ())), 403);
    let deleted = crds.delete("providerconfigs.kind.cluster.openmcp.cloud", &DeleteParams::default()).await;
    assert_eq!(code(deleted.map(|_| ())), 403);

    let secrets = Api::<Secret>::namespaced(admin.clone(), "allot-system");
    let label = "secrets.cluster.openmcp.cloud/read-by";
    create(&secrets, json!({"metadata": {"name": "labelled", "labels": {label: "idle"}}})).await;
    create(&secrets, json!({"metadata": {"name": "plain"}})).await;
    create(&secrets, json!({"metadata": {"name": "unnamed", "labels": {label: "idle"}}})).await;
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1alpha1", "ProviderConfig"));
    let configs = Api::<DynamicObject>::all_with(admin.clone(), &kind);
    let config = json!({"apiVersion": format!("{group}/v1alpha1"), "kind": "ProviderConfig", "metadata": {"name": "c"},
        "spec": {"providerRef": "idle", "aSecretRef": {"name": "labelled"}, "bSecretRef": {"name": "plain"}}});
    let config: DynamicObject = serde_json::from_value(config).expect("an object");
    let started = tokio::time::Instant::now();
    while let Err(error) = configs.create(&PostParams::default(), &config).await {
        assert!(started.elapsed() < TIMEOUT, "the CRD is not served: {error}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let reads = Api::<Secret>::namespaced(provider_client.clone(), "allot-system");
    let wait_for_code = async |name: &str, expect: u16| {
        let started = tokio::time::Instant::now();
        loop {
            let got = code(reads.get(name).await);
            if got == expect {
                return;
            }
            assert!(started.elapsed() < TIMEOUT, "{name}: {got}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    wait_for_code("labelled", 200).await;
    for name in ["plain", "unnamed"] {
        assert_eq!(code(reads.get(name).await), 403, "{name}");
    }
    let events = Api::<k8s_openapi::api::core::v1::Event>::all(admin.clone());
    let started = tokio::time::Instant::now();
    let text = loop {
        let all = events.list(&ListParams::default()).await.expect("a list").items;
        let mut matching = all.into_iter().filter(|event| event.reason.as_deref() == Some("SecretNotShared"));
        if let Some(event) = matching.next() {
            break event.message.unwrap_or_default();
        }
        assert!(started.elapsed() < TIMEOUT, "no SecretNotShared Event was emitted");
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert!(text.contains("kubectl label secret plain -n allot-system") && !text.contains("labelled"), "{text}");
    let labels = Patch::Merge(json!({"metadata": {"labels": {label: "idle"}}}));
    secrets.patch("plain", &PatchParams::default(), &labels).await.expect("a label");
    wait_for_code("plain", 200).await;
    let labels = Patch::Merge(json!({"metadata": {"labels": {label: "other"}}}));
    secrets.patch("labelled", &PatchParams::default(), &labels).await.expect("a label");
    wait_for_code("labelled", 403).await;
    server.kill();
}
