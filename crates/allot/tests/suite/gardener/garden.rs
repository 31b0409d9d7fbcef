//! Runs Gardener's API server, scheduler and controller manager on loopback, with the project `dev` and the Seed `lab`.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use allotment_fields::Fields as _;
use allotment_machinery::yaml;
use allotment_testkit::kubernetes::{Kubernetes, Options};
use allotment_testkit::ports;
use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, PostParams};
use kube::config::{AuthInfo, Kubeconfig};
use kube::{Api, Client};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::sync::oneshot;

use super::gardenlet::{Behavior, Gardenlet};
use crate::harness::{client_without_retries, eventually};

pub(super) const CORE: &str = "core.gardener.cloud/v1beta1";
pub(super) const PROJECT: &str = "garden-dev";
const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/gardener");
/// The groups that Gardener's own programs read, without their suffix, and their versions.
const APIS: [(&str, &str); 5] = [
    ("core", "v1beta1"),
    ("core", "v1"),
    ("security", "v1alpha1"),
    ("seedmanagement", "v1alpha1"),
    ("operations", "v1alpha1"),
];

pub(super) struct Garden {
    pub(super) admin: Client,
    behavior: Arc<Mutex<Behavior>>,
    gardenlet: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
    scheduler: Option<Child>,
    controller_manager: Option<Child>,
    apiserver: Option<Child>,
    port: u16,
    kubernetes: Kubernetes,
    /// Declared last, so that the programs stop before their files are removed.
    dir: TempDir,
}

impl Garden {
    pub(super) async fn start() -> Self {
        let dir = TempDir::with_prefix("allot-garden-").expect("a temporary directory");
        let kubernetes = start_kubernetes(dir.path()).await;
        let [port] = ports::unused().expect("a port");
        let mut garden = Garden {
            admin: client_without_retries(&std::fs::read_to_string(kubernetes.kubeconfig()).expect("a file")).await,
            behavior: Arc::default(),
            gardenlet: None,
            scheduler: None,
            controller_manager: None,
            apiserver: None,
            port,
            kubernetes,
            dir,
        };

        garden.register_apis().await;
        garden.start_apiserver().await;
        garden.start_scheduler("SameRegion").await;
        garden.start_controller_manager();
        for object in read_documents("landscape.yaml") {
            ensure(&garden.admin, &object).await;
        }

        garden.start_gardenlet();
        garden
    }

    pub(super) fn set_behavior(&self, behavior: Behavior) {
        *self.behavior.lock().expect("gardenlet does not panic") = behavior;
    }

    pub(super) fn shoots(&self) -> Api<DynamicObject> {
        api(&self.admin, CORE, "Shoot", Some(PROJECT))
    }

    /// Returns the kubeconfig of the project's ServiceAccount, once that has its role.
    pub(super) async fn member_kubeconfig(&self) -> String {
        let accounts = Api::<ServiceAccount>::namespaced(self.admin.clone(), PROJECT);
        let issued = accounts.create_token_request("allot", &PostParams::default(), &TokenRequest::default()).await;
        let token = issued.expect("a token").status.and_then(|status| status.token).expect("a token");

        let mut kubeconfig = Kubeconfig::read_from(self.kubernetes.kubeconfig()).expect("a kubeconfig");
        kubeconfig.auth_infos[0].auth_info = Some(AuthInfo { token: Some(token.into()), ..AuthInfo::default() });
        let text = serde_json::to_string(&kubeconfig).expect("JSON");

        let shoots = api(&client_without_retries(&text).await, CORE, "Shoot", Some(PROJECT));
        eventually(async || shoots.list(&Default::default()).await).await;
        text
    }

    /// Returns the URLs of the writes that the project's ServiceAccount has sent, including dry runs.
    pub(super) fn member_writes(&self) -> Vec<String> {
        let log = std::fs::read_to_string(self.dir.path().join("audit.log")).expect("a log");
        let events = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        events.map(|event| event.text("requestURI").to_owned()).collect()
    }

    pub(super) async fn stop_apiserver(&mut self) {
        self.apiserver.take().expect("it runs").kill().await.expect("it ends");
    }

    pub(super) async fn start_apiserver(&mut self) {
        let kubeconfig = self.kubernetes.kubeconfig();
        let mut flags = vec![
            "--bind-address=127.0.0.1".to_owned(),
            format!("--secure-port={}", self.port),
            format!("--etcd-servers={}", self.kubernetes.etcd_url()),
            "--tls-cert-file=kubernetes/server.crt".to_owned(),
            "--tls-private-key-file=kubernetes/server.key".to_owned(),
            "--cluster-identity=test".to_owned(),
            "--feature-gates=VersionClassificationLifecycle=true".to_owned(),
        ];
        for flag in ["kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig"] {
            flags.push(format!("--{flag}={}", kubeconfig.display()));
        }
        self.apiserver = Some(self.spawn("apiserver", &flags));

        for (group, version) in APIS {
            let name = format!("{group}.gardener.cloud/{version}");
            eventually(async || self.admin.list_api_group_resources(&name).await.map_err(|it| self.with_log(&it)))
                .await;
        }
    }

    /// Makes kube-apiserver forward Gardener's groups.
    async fn register_apis(&self) {
        let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "gardener", "namespace": "default"},
            "spec": {"type": "ExternalName", "externalName": "localhost"}});
        ensure(&self.admin, &service).await;

        for (group, version) in APIS {
            let spec = json!({"group": format!("{group}.gardener.cloud"), "version": version, "groupPriorityMinimum": 100,
                "versionPriority": if version == "v1" { 50 } else { 100 }, "insecureSkipTLSVerify": true,
                "service": {"name": "gardener", "namespace": "default", "port": self.port}});
            let name = format!("{version}.{group}.gardener.cloud");
            let service = json!({"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
                "metadata": {"name": name}, "spec": spec});
            ensure(&self.admin, &service).await;
        }

        // Gardener's API server exits if it cannot read how kube-apiserver authenticates.
        let maps = api(&self.admin, "v1", "ConfigMap", Some("kube-system"));
        eventually(async || maps.get("extension-apiserver-authentication").await).await;
    }

    /// Starts the scheduler, in place of a running one.
    pub(super) async fn start_scheduler(&mut self, strategy: &str) {
        if let Some(mut running) = self.scheduler.take() {
            running.kill().await.expect("it ends");
        }
        let config = json!({"apiVersion": "scheduler.config.gardener.cloud/v1alpha1", "kind": "SchedulerConfiguration",
            "clientConnection": {"kubeconfig": self.kubernetes.kubeconfig()},
            "schedulers": {"shoot": {"concurrentSyncs": 5, "candidateDeterminationStrategy": strategy}}});
        self.scheduler = Some(self.spawn_controller("scheduler", config));
    }

    fn start_controller_manager(&mut self) {
        // The stand-in misses heartbeats while it starts a Shoot's programs.
        let config = json!({"apiVersion": "controllermanager.config.gardener.cloud/v1alpha1",
            "kind": "ControllerManagerConfiguration", "gardenClientConnection": {"kubeconfig": self.kubernetes.kubeconfig()},
            "controllers": {"seed": {"monitorPeriod": "20m"}}});
        self.controller_manager = Some(self.spawn_controller("controller-manager", config));
    }

    fn spawn_controller(&self, program: &str, mut config: Value) -> Child {
        let [probes, metrics] =
            ports::unused().expect("ports").map(|port| json!({"bindAddress": "127.0.0.1", "port": port}));
        config["server"] = json!({"healthProbes": probes, "metrics": metrics});
        config["leaderElection"] = json!({"leaderElect": false});
        std::fs::write(self.dir.path().join(format!("{program}.json")), config.to_string()).expect("a file");
        self.spawn(program, &[format!("--config={program}.json")])
    }

    /// The stand-in has its own thread, because a test blocks while a command runs.
    fn start_gardenlet(&mut self) {
        let gardenlet = Gardenlet::new(self.admin.clone(), self.dir.path(), self.behavior.clone());
        let (stop, stopped) = oneshot::channel();
        let runtime = tokio::runtime::Handle::current();
        let run = async move || {
            tokio::select! {
                biased;
                () = gardenlet.run() => {}
                _ = stopped => {}
            }
        };
        self.gardenlet = Some((stop, std::thread::spawn(move || runtime.block_on(run()))));
    }

    fn spawn(&self, program: &str, flags: &[String]) -> Child {
        let log = std::fs::File::create(self.dir.path().join(format!("{program}.log"))).expect("a log");
        let mut command = Command::new(programs().join("gardener").join(program));
        // The controllers prefer this variable to their configuration.
        command.args(flags).env_remove("KUBECONFIG").env("GOGC", "400").current_dir(self.dir.path());
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("a log")).stderr(log);
        command.kill_on_drop(true).spawn().expect("Gardener is built")
    }

    fn with_log(&self, error: &kube::Error) -> String {
        let log = std::fs::read_to_string(self.dir.path().join("apiserver.log")).unwrap_or_default();
        format!("{error}; the last line of the log is: {}", log.lines().last().unwrap_or_default())
    }
}

impl Drop for Garden {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.gardenlet.take() {
            drop(stop);
            // A panic of the stand-in is in the output, and makes the test time out.
            let _ = thread.join();
        }
    }
}

/// Starts the kube-apiserver into which Gardener's is aggregated.
async fn start_kubernetes(dir: &Path) -> Kubernetes {
    let proxy = SelfSigned::new(dir, "front-proxy");
    let writes = json!({"level": "Metadata", "users": [format!("system:serviceaccount:{PROJECT}:allot")],
        "verbs": ["create", "update", "patch", "delete"]});
    let policy = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": [writes]});
    std::fs::write(dir.join("audit.json"), policy.to_string()).expect("a file");

    let flags = vec![
        format!("--audit-policy-file={}", dir.join("audit.json").display()),
        format!("--audit-log-path={}", dir.join("audit.log").display()),
        format!("--requestheader-client-ca-file={}", proxy.certificate.display()),
        format!("--proxy-client-cert-file={}", proxy.certificate.display()),
        format!("--proxy-client-key-file={}", proxy.key.display()),
        "--requestheader-username-headers=X-Remote-User".to_owned(),
        "--requestheader-group-headers=X-Remote-Group".to_owned(),
        "--requestheader-extra-headers-prefix=X-Remote-Extra-".to_owned(),
    ];
    let dir = dir.join("kubernetes");
    let options = Options { programs: programs(), dir, controllers: false, quotas: false, durable: false, flags };
    Kubernetes::start(&options).await.expect("Kubernetes starts")
}

/// The files of a CA with an RSA key, which is the only type that Gardener signs with.
pub(super) struct SelfSigned {
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
}

impl SelfSigned {
    pub(super) fn new(dir: &Path, name: &str) -> Self {
        for line in [
            format!("genrsa -traditional -out {name}.key 2048"),
            format!("req -x509 -key {name}.key -subj /CN={name} -days 7 -out {name}.crt"),
        ] {
            let output = std::process::Command::new("openssl").args(line.split(' ')).current_dir(dir).output();
            assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
        }
        SelfSigned { certificate: dir.join(format!("{name}.crt")), key: dir.join(format!("{name}.key")) }
    }
}

/// Returns the documents of a file in `tests/gardener`.
pub(super) fn read_documents(name: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(Path::new(FILES).join(name)).expect("a file");
    let documents = yaml::parse_stream(&text).expect("YAML");
    documents.iter().map(|document| serde_json::from_slice(&document.value.to_vec()).expect("JSON")).collect()
}

/// Returns the Seed `lab` with another name, and without labels.
pub(super) fn seed_manifest(name: &str) -> Value {
    let mut seed = read_documents("landscape.yaml").into_iter().find(|it| it["kind"] == "Seed").expect("a Seed");
    seed["metadata"] = json!({"name": name});
    seed["spec"]["ingress"]["domain"] = json!(format!("ingress.{name}.invalid"));
    seed
}

pub(super) fn programs() -> PathBuf {
    std::env::var_os("ALLOTMENT_KUBERNETES").expect("ALLOTMENT_KUBERNETES is set").into()
}

pub(super) fn api(client: &Client, api_version: &str, kind: &str, namespace: Option<&str>) -> Api<DynamicObject> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    }
}

/// Returns the collection that an object belongs to.
pub(super) fn api_of(client: &Client, object: &Value) -> Api<DynamicObject> {
    api(client, object.text("apiVersion"), object.text("kind"), object["metadata"]["namespace"].as_str())
}

/// Creates an object unless it exists. It retries, because Gardener's admission reads the object's references from caches.
pub(super) async fn ensure(client: &Client, object: &Value) {
    let api = api_of(client, object);
    let object: DynamicObject = serde_json::from_value(object.clone()).expect("an object");
    eventually(async || match api.create(&PostParams::default(), &object).await {
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
        created => created.map(drop),
    })
    .await;
}
