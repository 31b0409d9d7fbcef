//! The host: a second API server with its own store, which the syncer reaches through a faulty network.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use allotment_apiserver::auth::{AccessConfig, GROUP_MASTERS, ServiceAccountIssuer, UserInfo};
use allotment_apiserver::builtin::kinds;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, PodHost, ServerConfig, ServerOptions, TenantConfig, bootstrap_template};
use allotment_controllers::providers::host_role;
use allotment_framework::{Env, Tasks};
use allotment_landscape::client_of;
use allotment_pki::{PrivateKey, ServiceAccountKeys};
use allotment_store::{HistoryLimits, Memory, Store as _, Tenant};
use allotment_testutil::rng::Rng;
use http::Request;
use kube::Client;
use kube::client::Body;
use tokio_util::sync::CancellationToken;

use super::bugs::SyncerBug;
use super::client::{JsonClient, manifests};

use super::node::Node;
use crate::invariants::InvariantChecker;
use crate::network::{Losses, Network};
use crate::store::{CrashTimer, FAULTS, NO_FAULTS};

const URL: &str = "https://host.example";
const LOSSES: Losses = Losses { calls: 10, replies: 20, watches: 20, delays: 30 };
/// Each run has one resource whose requests fail far more often, so that few seeds reach rare sequences of failures.
const FLAKY_LOSSES: Losses = Losses { calls: 200, replies: 300, watches: 200, delays: 400 };
const FLAKY_RESOURCES: [&str; 8] =
    ["pods", "pods", "persistentvolumeclaims", "secrets", "configmaps", "services", "ingresses", "namespaces"];
const OUTAGE: Losses = Losses { calls: 1000, replies: 1000, watches: 1000, delays: 0 };
/// Random streams of the host's components.
mod stream {
    pub(crate) const STORE: u64 = 11;
    pub(crate) const NETWORK: u64 = 12;
    pub(crate) const NODE: u64 = 13;
    pub(crate) const FLAKY: u64 = 14;
}

/// The names of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostName {
    /// The name of its ProviderConfig.
    pub(crate) config: &'static str,
    /// Its storage tenant, which names it in traces.
    pub(crate) tenant: &'static str,
}

pub(crate) struct SimulatedHost {
    pub(crate) name: HostName,
    memory: Memory,
    server: ApiServer,
    network: Network,
    /// The requests for `flaky_resource` also pass through this network.
    flaky_network: Network,
    flaky_resource: &'static str,
    bug: Option<SyncerBug>,
    has_faults: AtomicBool,
    is_reachable: AtomicBool,
    tasks: Tasks,
}

/// Gives the host graceful deletion and the controllers for claims and endpoints.
#[derive(Debug)]
struct RunsPods;

impl PodHost for RunsPods {
    fn runs_pods(&self, _tenant: &Tenant) -> bool {
        true
    }
}

impl SimulatedHost {
    /// Starts a host with one node and the syncer's role. `checker` observes its writes.
    pub(crate) async fn start(
        name: HostName,
        seed: u64,
        bug: Option<SyncerBug>,
        env: &Env,
        checker: &Arc<InvariantChecker>,
        signing_key: PrivateKey,
    ) -> Self {
        let memory = Memory::new(Rng::new(seed, stream::STORE).bits(), HistoryLimits::default());
        memory.observe(checker.clone());
        memory.set_faults(NO_FAULTS);
        let options = ServerOptions {
            pod_host: Some(Arc::new(RunsPods)),
            service_range: "10.96.0.0/16".parse().expect("the range is valid"),
            ..ServerOptions::default()
        };
        let config = ServerConfig {
            store: Arc::new(memory.clone()),
            clock: env.clock.clone(),
            entropy: env.entropy.clone(),
            builtin: Registry::new(kinds()),
            admission: Vec::new(),
            readiness: Vec::new(),
        };
        let server = ApiServer::start_with(config, options);
        let keys = ServiceAccountKeys::new(signing_key, &[]).expect("a key can sign");
        let issuer = ServiceAccountIssuer { issuer: URL.to_owned(), keys, audiences: Vec::new() };
        let tenant = TenantConfig {
            tenant: Tenant::logical(name.tenant),
            version: "1.36.3".to_owned(),
            server_url: URL.to_owned(),
            root_ca_pem: "unused".into(),
            access: AccessConfig { service_accounts: Some(issuer), ..AccessConfig::default() },
            template: Arc::new(bootstrap_template(env.now())),
        };
        server.ensure_tenant(tenant).await.expect("the store has no faults yet");
        let network = Network::new(Rng::new(seed, stream::NETWORK));
        let mut rng = Rng::new(seed, stream::FLAKY);
        let flaky_resource = *rng.pick(&FLAKY_RESOURCES);
        let flaky_network = Network::new(rng);
        let host = SimulatedHost {
            name,
            memory,
            server,
            network,
            flaky_network,
            flaky_resource,
            bug,
            has_faults: AtomicBool::new(false),
            is_reachable: AtomicBool::new(true),
            tasks: Tasks::default(),
        };
        let admin = host.admin();
        host_role::install(&admin.0).await.expect("the host accepts the role");
        for object in manifests(include_str!("host.yaml")) {
            admin.create(object).await;
        }
        let node = Node::new(name.tenant, admin, checker.clone(), env.clone(), Rng::new(seed, stream::NODE));
        host.tasks.spawn(node.run());
        host
    }

    /// Returns the syncer's client for one process. Each request is a point at which the process can crash.
    pub(crate) fn link(&self, crashed: CancellationToken, crash_timer: Arc<CrashTimer>) -> Client {
        let user = UserInfo::service_account("allot-host", "syncer", "");
        let client = self.network.wrap(client_of(&self.server, &Tenant::logical(self.name.tenant), user));
        let bug = self.bug;
        let flaky = self.flaky_network.wrap(client.clone());
        let flaky_resource = self.flaky_resource;
        let service = tower::service_fn(move |mut request: Request<Body>| {
            bug.inspect(|bug| bug.alter(&mut request));
            let is_flaky = request.uri().path().rsplit('/').take(2).any(|segment| segment == flaky_resource);
            let client = if is_flaky { &flaky } else { &client };
            let client = client.clone();
            let crashed = crashed.clone();
            let crash_timer = crash_timer.clone();
            async move { crash_timer.step(&crashed, client.send(request)).await }
        });
        Client::new(service, "default")
    }

    /// Enables or disables store and network faults. Either ends an outage.
    pub(crate) fn enable_faults(&self, enabled: bool) {
        self.has_faults.store(enabled, Ordering::Relaxed);
        self.is_reachable.store(true, Ordering::Relaxed);
        self.memory.set_faults(if enabled { FAULTS } else { NO_FAULTS });
        self.network.set_losses(if enabled { LOSSES } else { Losses::default() });
        self.flaky_network.set_losses(if enabled { FLAKY_LOSSES } else { Losses::default() });
    }

    /// Starts or ends an outage. The node and the operator still reach the API server.
    pub(crate) fn set_reachable(&self, is_reachable: bool) {
        self.is_reachable.store(is_reachable, Ordering::Relaxed);
        let usual = if self.has_faults.load(Ordering::Relaxed) { LOSSES } else { Losses::default() };
        self.network.set_losses(if is_reachable { usual } else { OUTAGE });
    }

    pub(crate) fn is_reachable(&self) -> bool {
        self.is_reachable.load(Ordering::Relaxed)
    }

    /// Discards the history of events, so that a watch that is behind has to list again.
    pub(crate) async fn expire_watches(&self) {
        if let Ok(revision) = self.memory.revision().await {
            self.memory.compact(revision);
        }
    }

    pub(crate) fn admin(&self) -> JsonClient {
        JsonClient(client_of(
            &self.server,
            &Tenant::logical(self.name.tenant),
            UserInfo::in_process("admin", &[GROUP_MASTERS]),
        ))
    }
}
