//! Test fixtures: temporary directories, server processes, clients and wait helpers.
//!
//! By default, [`Server::start`] runs `allot up` (embedded mode). With `ALLOTMENT_BESIDE` set, it runs `allot controllers`
//! against kube-apiserver (external mode), with only the permissions in `deploy/controllers/rbac.yaml`.
//! `ALLOTMENT_KUBERNETES` is the directory with the Kubernetes binaries, which `cargo xtask assets` builds.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allotment_machinery::yaml;
use allotment_testkit::kubernetes::{Kubernetes, Options};
use allotment_testkit::{platform, ports};
use allotment_testutil::polling::eventually_within;
pub(crate) use allotment_testutil::polling::{TIMEOUT, eventually};
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, ServiceAccount};
use k8s_openapi::api::rbac::v1::ClusterRole;
use kube::api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig};
use kube::core::{GroupVersionKind, Selector, SelectorExt as _};
use kube::runtime::wait::await_condition;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tempfile::TempDir;
use tokio::sync::OnceCell;

/// The flags for a replica whose Lease must expire by itself. A busy machine can make it lose the Lease at any time.
pub(crate) const SHORT_LEASE: [&str; 2] = ["--lease-duration", "3s"];
/// The messages that a replica prints when it becomes leader or standby.
pub(crate) const LEADER_MESSAGE: &str = "acting; this replica is the leader";
pub(crate) const STANDBY_MESSAGE: &str = "standing by";
/// The documented RBAC manifests for external mode.
const RBAC: &str = include_str!("../../../../deploy/controllers/rbac.yaml");

/// Returns whether the suite runs in external mode.
pub(crate) fn is_external() -> bool {
    std::env::var_os("ALLOTMENT_BESIDE").is_some()
}

/// Declares that the test runs only in embedded mode.
macro_rules! embedded_only {
    ($reason:literal) => {
        if $crate::harness::is_external() {
            return allotment_skip::other_mode($reason);
        }
    };
}

/// Declares that the test runs only in external mode.
macro_rules! external_only {
    ($reason:literal) => {
        if !$crate::harness::is_external() {
            return allotment_skip::other_mode($reason);
        }
    };
}

/// Whether `allot apiserver` takes the place of kube-apiserver. The runner gives each test its own process.
static USES_SUBSTITUTE: AtomicBool = AtomicBool::new(false);

pub(crate) fn use_substitute() {
    USES_SUBSTITUTE.store(true, Ordering::SeqCst);
}

/// Declares that other tests already cover what this one needs from kube-apiserver, which costs ten times as much as a
/// typical test. In `verify`, its external mode then uses `allot apiserver`.
macro_rules! kube_apiserver_in_soak {
    () => {
        if std::env::var_os("ALLOTMENT_BESIDE").is_some_and(|value| value == "short") {
            $crate::harness::use_substitute();
        }
    };
}

pub(crate) use {embedded_only, external_only, kube_apiserver_in_soak};

/// The resources of one test, which outlive server restarts.
pub(crate) struct TestEnv {
    /// Declared before `dir`, so that the servers stop before their data is removed.
    kubernetes: OnceCell<Kubernetes>,
    dir: TempDir,
    pub(crate) port: u16,
    /// Further flags of kube-apiserver.
    pub(crate) kubernetes_flags: Vec<String>,
}

impl TestEnv {
    pub(crate) fn new() -> Self {
        let dir = TempDir::with_prefix("allot-test-").expect("a temporary directory");
        let [port] = ports::unused().expect("a port");
        TestEnv { kubernetes: OnceCell::new(), dir, port, kubernetes_flags: Vec::new() }
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.path().join("data")
    }

    pub(crate) fn kubeconfig(&self) -> PathBuf {
        self.path().join("kubeconfig")
    }

    /// Returns the path of the kubeconfig for `allot controllers`.
    pub(crate) fn controller_kubeconfig(&self) -> PathBuf {
        self.path().join("controllers.kubeconfig")
    }

    /// Starts kube-apiserver on first use, and writes the admin and controller kubeconfigs.
    pub(crate) async fn kubernetes(&self) -> &Kubernetes {
        let start = || async {
            let programs = std::env::var_os("ALLOTMENT_KUBERNETES").map(PathBuf::from);
            let options = Options {
                programs: programs.expect("ALLOTMENT_KUBERNETES is set"),
                dir: self.path().join("kubernetes"),
                controllers: true,
                quotas: false,
                durable: false,
                flags: self.kubernetes_flags.clone(),
            };
            let started = if USES_SUBSTITUTE.load(Ordering::SeqCst) {
                Kubernetes::start_substitutes(&options, Path::new(env!("CARGO_BIN_EXE_allot"))).await
            } else {
                Kubernetes::start(&options).await
            };
            let kubernetes = started.expect("Kubernetes starts");

            std::fs::copy(kubernetes.kubeconfig(), self.kubeconfig()).expect("a kubeconfig");
            self.install_rbac().await;
            kubernetes
        };
        self.kubernetes.get_or_init(start).await
    }

    /// Makes the Lease of a killed or paused leader expire soon.
    pub(crate) async fn shorten_lease(&self) {
        if self.kubernetes.initialized() {
            let admin = client_from(&std::fs::read_to_string(self.kubeconfig()).expect("the kubeconfig exists")).await;
            let leases = Api::<Lease>::namespaced(admin, "allot-system");
            let patch = Patch::Merge(serde_json::json!({"spec": {"leaseDurationSeconds": 1}}));
            // There is no Lease before the first start.
            let _ = leases.patch("allot-controllers", &PatchParams::default(), &patch).await;
        }
    }

    /// Applies the RBAC manifests and writes a kubeconfig for their ServiceAccount.
    async fn install_rbac(&self) {
        let text = std::fs::read_to_string(self.kubeconfig()).expect("the kubeconfig exists");
        let admin = client_from(&text).await;
        for document in yaml::parse_stream(RBAC).expect("YAML") {
            let object: DynamicObject = serde_json::from_slice(&document.value.to_vec()).expect("an object");
            let types = object.types.clone().expect("a kind");
            let (group, version) = types.api_version.split_once('/').unwrap_or(("", &types.api_version));
            let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &types.kind));
            let api: Api<DynamicObject> = match object.namespace() {
                Some(namespace) => Api::namespaced_with(admin.clone(), &namespace, &kind),
                None => Api::all_with(admin.clone(), &kind),
            };
            let params = PatchParams::apply("test");
            api.patch(&object.name_any(), &params, &Patch::Apply(&object)).await.expect("the write succeeds");
        }
        let accounts = Api::<ServiceAccount>::namespaced(admin, "allot-system");
        let spec = Some(TokenRequestSpec { expiration_seconds: Some(7200), ..TokenRequestSpec::default() });
        let request = TokenRequest { spec, ..TokenRequest::default() };
        let response = accounts.create_token_request("allot-controllers", &PostParams::default(), &request).await;
        let token = response.expect("a token").status.and_then(|status| status.token).expect("a token");
        let mut kubeconfig = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
        for user in &mut kubeconfig.auth_infos {
            user.auth_info = Some(AuthInfo { token: Some(token.clone().into()), ..Default::default() });
        }
        std::fs::write(self.controller_kubeconfig(), serde_json::to_string(&kubeconfig).expect("JSON"))
            .expect("a kubeconfig");
    }
}

impl Drop for TestEnv {
    /// Kills the control plane processes, which outlive their server.
    fn drop(&mut self) {
        for pid in control_plane_pids(self) {
            try_signal(pid, "KILL");
        }
    }
}

/// Returns the PIDs of the test's running control plane processes.
pub(crate) fn control_plane_pids(env: &TestEnv) -> BTreeSet<u32> {
    let entries = |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let files = entries(env.data().join("control-planes")).flat_map(entries);
    files.filter(|file| file.extension().is_some_and(|it| it == "pid")).filter_map(|file| running_pid(&file)).collect()
}

/// Reads a control plane's PID file, if its process still holds the lock.
pub(crate) fn running_pid(path: &Path) -> Option<u32> {
    let file = std::fs::File::open(path).ok().filter(|file| file.try_lock_shared().is_err())?;
    std::io::read_to_string(file).ok()?.trim().parse().ok()
}

/// Returns an `allot` command that is isolated from the user's files.
pub(crate) fn allot(env: &TestEnv) -> Command {
    isolated(env, env!("CARGO_BIN_EXE_allot"))
}

pub(crate) fn isolated(env: &TestEnv, program: &str) -> Command {
    let mut command = platform::isolated(program, env.path());
    // Fake executables in `bin` take precedence.
    let path = std::env::var("PATH").unwrap_or_default();
    command.env("PATH", format!("{}:{path}", env.path().join("bin").display()));
    // This dead proxy makes any client fail that uses a proxy for loopback.
    command.env("HTTPS_PROXY", "http://127.0.0.1:9").env("https_proxy", "http://127.0.0.1:9");
    // The example provider runs each cluster as an `allot` process.
    command.env("ALLOT", env!("CARGO_BIN_EXE_allot"));
    command
}

/// Runs a client command with the admin kubeconfig.
pub(crate) fn run(env: &TestEnv, arguments: &[&str]) -> Output {
    let kubeconfig = env.kubeconfig();
    allot(env).args(arguments).env("KUBECONFIG", kubeconfig).output().expect("the command runs")
}

/// A server in the suite's mode, with the port and the files of a [`TestEnv`]. Dropping it sends SIGKILL.
pub(crate) struct Server(platform::Server);

impl Server {
    pub(crate) async fn start(env: &TestEnv) -> Server {
        Server::start_with(env, &[]).await
    }

    pub(crate) async fn start_with(env: &TestEnv, flags: &[&str]) -> Server {
        Server::start_as(env, allot(env), flags).await
    }

    /// Starts a server under the resource limits that these arguments of `prlimit` set.
    pub(crate) async fn start_limited(env: &TestEnv, limits: &[&str]) -> Server {
        let mut command = isolated(env, "prlimit");
        command.args(limits).arg(env!("CARGO_BIN_EXE_allot"));
        Server::start_as(env, command, &[]).await
    }

    async fn start_as(env: &TestEnv, mut command: Command, flags: &[&str]) -> Server {
        if is_external() {
            env.shorten_lease().await;
            let server = Server::replica_as(env, command, "log", flags).await;
            server.wait_for_log(LEADER_MESSAGE).await;
            wait_for_aggregated_roles(&client(&env.kubeconfig()).await).await;
            return server;
        }
        command.arg("up").arg("--kubeconfig").arg(env.kubeconfig()).args(flags);
        // As in external mode, the flags of a start replace those of the last one.
        if !flags.is_empty() && !flags.contains(&"--unset") {
            command.arg("--reset");
        }
        Server::launch(env, command, "log").await
    }

    /// Starts an `allot controllers` replica in either mode. Replicas in one test share a data directory.
    pub(crate) async fn replica(env: &TestEnv, log: &str, flags: &[&str]) -> Server {
        Server::replica_as(env, allot(env), log, flags).await
    }

    async fn replica_as(env: &TestEnv, mut command: Command, log: &str, flags: &[&str]) -> Server {
        env.kubernetes().await;
        command.arg("controllers").arg("--kubeconfig").arg(env.controller_kubeconfig()).args(flags);
        Server::launch(env, command, log).await
    }

    pub(crate) async fn launch(env: &TestEnv, command: Command, log: &str) -> Server {
        Server::launch_at(env, command, log, env.port, &env.data()).await
    }

    /// Starts a server with its own port and data directory, and waits until it is ready.
    pub(crate) async fn launch_at(env: &TestEnv, mut command: Command, log: &str, port: u16, data: &Path) -> Server {
        let pid_file = env.path().join(format!("{log}.pid"));
        command.args(["--listen", &format!("127.0.0.1:{port}")]).arg("--data-dir").arg(data).stdin(Stdio::null());
        Server(platform::Server::start(&mut command, &pid_file, &env.path().join(log)).await)
    }

    /// Returns the process's stderr so far.
    pub(crate) fn log(&self) -> String {
        self.0.log()
    }

    /// Waits until the log contains `text`.
    pub(crate) async fn wait_for_log(&self, text: &str) {
        let started = tokio::time::Instant::now();
        while !self.log().contains(text) {
            assert!(started.elapsed() < TIMEOUT, "expected {text:?} in the log: {}", self.log());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Sends a signal, by its name without `SIG`.
    pub(crate) fn signal(&self, name: &str) {
        signal(self.id(), name);
    }

    /// Returns the process ID.
    pub(crate) fn id(&self) -> u32 {
        self.0.child().id()
    }

    /// Waits for the process to exit, and returns its exit code and log.
    pub(crate) async fn wait_for_exit(mut self) -> (Option<i32>, String) {
        let status = self.0.wait_for_exit().await;
        (status.code(), self.log())
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub(crate) fn kill(self) {
        self.0.kill();
    }

    /// Sends SIGINT and returns the exit status.
    pub(crate) async fn interrupt(mut self) -> std::process::ExitStatus {
        self.signal("INT");
        self.0.wait_for_exit().await
    }
}

/// Waits until roles such as `edit` have all of the platform's rules. An external controller manager adds them in
/// several writes, so a user could otherwise create an object and then not read it.
async fn wait_for_aggregated_roles(admin: &Client) {
    let api = Api::<ClusterRole>::all(admin.clone());
    eventually(async || {
        let roles = api.list(&ListParams::default()).await.map_err(|error| error.to_string())?.items;
        for role in &roles {
            let rules = role.rules.as_deref().unwrap_or_default();
            for source in roles.iter().filter(|source| aggregates(role, source)) {
                if source.rules.iter().flatten().any(|rule| !rules.contains(rule)) {
                    return Err(format!("ClusterRole {} lacks rules of {}", role.name_any(), source.name_any()));
                }
            }
        }
        Ok(())
    })
    .await;
}

fn aggregates(role: &ClusterRole, source: &ClusterRole) -> bool {
    let selectors = role.aggregation_rule.iter().flat_map(|rule| rule.cluster_role_selectors.iter().flatten());
    selectors.map(|it| Selector::try_from(it.clone()).expect("a selector")).any(|it| it.matches(source.labels()))
}

/// Sends a signal to a process that the test started, by its name without `SIG`.
pub(crate) fn signal(pid: u32, name: &str) {
    assert!(try_signal(pid, name), "cannot send SIG{name} to process {pid}");
}

/// Returns whether the signal was sent. It uses the shell's `kill`, because a minimal system lacks the program.
pub(crate) fn try_signal(pid: u32, name: &str) -> bool {
    Command::new("sh").args(["-c", &format!("kill -s {name} {pid}")]).status().is_ok_and(|status| status.success())
}

/// Builds a client from a kubeconfig file.
pub(crate) async fn client(kubeconfig: &Path) -> Client {
    client_from(&std::fs::read_to_string(kubeconfig).expect("the kubeconfig exists")).await
}

/// Builds a client from kubeconfig text.
pub(crate) async fn client_from(text: &str) -> Client {
    Client::try_from(config_from(text).await).expect("a client")
}

/// Builds a client that returns 429 and 503, instead of retrying.
pub(crate) async fn client_without_retries(text: &str) -> Client {
    let mut config = config_from(text).await;
    config.default_retry = false;
    Client::try_from(config).expect("a client")
}

async fn config_from(text: &str) -> kube::Config {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let kubeconfig = Kubeconfig::from_yaml(text).expect("a kubeconfig");
    let config = kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await;
    config.expect("a valid kubeconfig")
}

/// Builds a client that impersonates `user`.
pub(crate) async fn impersonate(kubeconfig: &str, user: &str) -> Client {
    let mut kubeconfig = Kubeconfig::from_yaml(kubeconfig).expect("a kubeconfig");
    for auth in kubeconfig.auth_infos.iter_mut().filter_map(|user| user.auth_info.as_mut()) {
        auth.impersonate = Some(user.to_owned());
    }
    client_from(&serde_json::to_string(&kubeconfig).expect("JSON")).await
}

/// Builds a client for the kubeconfig's server that authenticates only with `token`.
pub(crate) async fn client_with_token(kubeconfig: &str, token: &str) -> Client {
    let mut kubeconfig = Kubeconfig::from_yaml(kubeconfig).expect("a kubeconfig");
    kubeconfig.auth_infos[0].auth_info = Some(AuthInfo { token: Some(token.to_owned().into()), ..AuthInfo::default() });
    client_from(&serde_json::to_string(&kubeconfig).expect("JSON")).await
}

/// Creates an object from JSON.
pub(crate) async fn create<K>(api: &Api<K>, object: Value) -> K
where
    K: Clone + Debug + DeserializeOwned + Serialize,
{
    let object: K = serde_json::from_value(object).expect("a valid object");
    api.create(&PostParams::default(), &object).await.expect("the write succeeds")
}

pub(crate) async fn create_namespace(client: &Client, name: &str) {
    let api = Api::<Namespace>::all(client.clone());
    create(&api, serde_json::json!({"metadata": {"name": name}})).await;
}

/// Waits until `condition` holds. The description completes "waiting until".
#[track_caller]
pub(crate) fn until(description: &str, condition: impl AsyncFn() -> bool) -> impl Future<Output = ()> {
    until_within(TIMEOUT, description, condition)
}

/// Works like [`until`], with another timeout.
#[track_caller]
pub(crate) fn until_within(
    timeout: Duration,
    description: &str,
    condition: impl AsyncFn() -> bool,
) -> impl Future<Output = ()> {
    eventually_within(
        timeout,
        async move || if condition().await { Ok(()) } else { Err(format!("waiting until {description}")) },
    )
}

/// Waits until the object meets `condition`, and returns it.
pub(crate) async fn wait_for<K>(api: &Api<K>, name: &str, condition: impl Fn(&K) -> bool) -> K
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let met = await_condition(api.clone(), name, move |object: Option<&K>| object.is_some_and(&condition));
    match tokio::time::timeout(TIMEOUT, met).await {
        Ok(found) => found.expect("the watch stays open").expect("the object exists"),
        Err(_) => panic!("{name} did not meet the condition within {TIMEOUT:?}: {:#?}", api.get_opt(name).await),
    }
}

/// Waits until the object is deleted.
pub(crate) async fn wait_for_deletion<K>(api: &Api<K>, name: &str)
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    // A watch also reports no object before its initial list, so confirm with a GET.
    let deleted = async {
        loop {
            let watched = await_condition(api.clone(), name, |object: Option<&K>| object.is_none()).await;
            if watched.is_ok() && api.get_opt(name).await.is_ok_and(|object| object.is_none()) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    if tokio::time::timeout(TIMEOUT, deleted).await.is_err() {
        panic!("{name} still exists after {TIMEOUT:?}: {:#?}", api.get_opt(name).await);
    }
}

/// Returns the HTTP status code of an API error, or 200 for success.
pub(crate) fn code<T>(response: Result<T, kube::Error>) -> u16 {
    match response {
        Ok(_) => 200,
        Err(kube::Error::Api(status)) => status.code,
        Err(error) => panic!("the request failed without a response: {error}"),
    }
}

/// Retries a call while it is forbidden, because new RBAC rules take a moment to apply.
pub(crate) async fn retry_forbidden<T, F: Future<Output = Result<T, kube::Error>>>(call: impl Fn() -> F) -> T {
    let retry = async {
        loop {
            match call().await {
                Err(kube::Error::Api(status)) if status.code == 403 => {
                    tokio::time::sleep(Duration::from_millis(20)).await
                }
                result => break result.expect("the write succeeds"),
            }
        }
    };
    tokio::time::timeout(TIMEOUT, retry).await.expect("the permissions take effect")
}
