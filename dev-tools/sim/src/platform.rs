//! The simulated platform: a store, a process that can crash and restart, and controller instances that can crash
//! individually.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_apiserver::auth::{GROUP_MASTERS, UserInfo};
use allotment_apiserver::service::ApiService;
use allotment_controllers::instance::read_instance;
use allotment_controllers::providers::kind::NoPrograms;
use allotment_controllers::{Controllers, Settings};
use allotment_framework::{Env, Tasks};
use allotment_landscape::{CONTROLLERS, Config, Landscape, client_of};
use allotment_machinery::env::Clock as _;
use allotment_pki::{CertificateAuthority, KeySource as _, PrivateKey};
use allotment_store::{HistoryLimits, Memory, Tenant};
use allotment_syncer::VisitService;
use allotment_testutil::rng::Rng;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{Request, StatusCode};
use kube::Client;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use crate::bugs::{Bug, InjectedBug};
use crate::entropy::SeededEntropy;
use crate::invariants::{InvariantChecker, PlannedCrash};
use crate::keys::{FixedKeys, authority};
use crate::lifecycle;
use crate::network::{Losses, Network};
use crate::store::{CrashTimer, FAULTS, NO_FAULTS, ProcessStore};
use crate::time::SimulatedClock;
use crate::virtual_clusters::model::LAB;
use crate::virtual_clusters::{HostName, SimulatedHost, SyncerBug};

/// Number of controller instances that run concurrently.
const INSTANCES: usize = 2;
/// Token lifetime, short enough for renewals to happen within a run.
pub(crate) const TOKEN_LIFETIME: Duration = Duration::from_secs(20 * 60);
const PROVISIONING_DEADLINE: Duration = Duration::from_secs(30 * 60);
const URL: &str = "https://127.0.0.1:7443";
/// Delay before retrying a failed start.
const RESTART_DELAY: Duration = Duration::from_millis(100);
/// Random streams of the platform's components.
mod stream {
    pub(super) const STORE: u64 = 2;
    pub(super) const NAMES: u64 = 3;
    pub(super) const NETWORK: u64 = 4;
    pub(super) const BUG: u64 = 5;
}

const LOSSES: Losses = Losses { calls: 5, replies: 10, watches: 10, delays: 0 };

/// The scenario, which selects the controllers. Those that it does not need would only add store steps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scenario {
    Requests,
    Catalog,
    Placement,
    /// Placement, and the provider `gardener`.
    Chain,
    /// Requests, and the provider `virtual` with a host.
    Virtual(Option<SyncerBug>),
    /// Teams, and the provider `virtual` with two hosts.
    Lifecycle(Option<SyncerBug>),
}

impl Scenario {
    fn hosts(self) -> &'static [HostName] {
        match self {
            Scenario::Virtual(_) => &[LAB],
            Scenario::Lifecycle(_) => &lifecycle::HOSTS,
            _ => &[],
        }
    }

    fn syncer_bug(self) -> Option<SyncerBug> {
        match self {
            Scenario::Virtual(bug) | Scenario::Lifecycle(bug) => bug,
            _ => None,
        }
    }
}

/// One instance of the controllers.
struct Instance {
    tasks: Tasks,
    controllers: Arc<Controllers>,
}

/// The process, from one start to the next crash.
struct Process {
    landscape: Landscape,
    started_at: jiff::Timestamp,
    crashed: CancellationToken,
    instances: Vec<Instance>,
    /// The listener of each host. It goes on recording a visit after its response.
    listeners: Mutex<BTreeMap<HostName, VisitService>>,
}

pub(crate) struct SimulatedPlatform {
    memory: Memory,
    pub(crate) checker: Arc<InvariantChecker>,
    seams: Env,
    keys: Arc<FixedKeys>,
    authority: CertificateAuthority,
    service_account_key: PrivateKey,
    created: jiff::Timestamp,
    crash_timer: Arc<CrashTimer>,
    network: Network,
    injected: Option<Arc<InjectedBug>>,
    scenario: Scenario,
    /// Whether the store has been replaced by a backup.
    is_restored: bool,
    process: Option<Process>,
    hosts: Vec<Arc<SimulatedHost>>,
}

impl SimulatedPlatform {
    /// Starts a new platform with faults disabled.
    pub(crate) async fn start(seed: u64, bug: Option<Bug>, scenario: Scenario) -> SimulatedPlatform {
        let clock = Arc::new(SimulatedClock::new());
        let checker = Arc::new(InvariantChecker::new(clock.clone()));
        if matches!(scenario, Scenario::Lifecycle(_)) {
            checker.report().model.lifecycle = Some(Box::default());
        }
        let mut store_seed = Rng::new(seed, stream::STORE);
        let memory = Memory::new(store_seed.bits(), HistoryLimits::default());
        memory.observe(checker.clone());
        memory.set_faults(NO_FAULTS);
        let keys = Arc::new(FixedKeys::default());
        let key = || keys.generate().expect("the set has keys");
        let created = clock.now();
        let authority = authority();
        let service_account_key = key();
        let entropy = Arc::new(SeededEntropy::new(Rng::new(seed, stream::NAMES)));
        let seams = Env { clock, entropy };
        let mut hosts = Vec::new();
        for (index, name) in scenario.hosts().iter().enumerate() {
            let seed = seed ^ ((index as u64) << 32);
            let host = SimulatedHost::start(*name, seed, scenario.syncer_bug(), &seams, &checker, key()).await;
            hosts.push(Arc::new(host));
        }
        let mut platform = SimulatedPlatform {
            memory,
            checker,
            seams,
            keys,
            authority,
            service_account_key,
            created,
            crash_timer: Arc::default(),
            network: Network::new(Rng::new(seed, stream::NETWORK)),
            injected: None,
            scenario,
            is_restored: false,
            process: None,
            hosts,
        };
        platform.ensure_running().await;
        // Inject the bug only after installation. A bug that prevents startup would not test the invariants.
        platform.injected = bug.map(|bug| Arc::new(InjectedBug::new(bug, Rng::new(seed, stream::BUG))));
        if let Some(injected) = &platform.injected {
            platform.network.inject(injected.clone());
            platform.kill();
            platform.ensure_running().await;
        }
        platform
    }

    /// Enables or disables store and network faults.
    pub(crate) fn enable_faults(&self, enabled: bool) {
        self.memory.set_faults(if enabled { FAULTS } else { NO_FAULTS });
        self.network.set_losses(if enabled { LOSSES } else { Losses::default() });
        self.hosts.iter().for_each(|host| host.enable_faults(enabled));
        if !enabled {
            self.crash_timer.disarm();
        }
    }

    /// Restarts the process and any controller instances that crashed.
    pub(crate) async fn ensure_running(&mut self) {
        if self.has_crashed() {
            self.kill();
        }
        while self.process.is_none() {
            match self.serve().await {
                Some(process) => self.process = Some(process),
                None => tokio::time::sleep(RESTART_DELAY).await,
            }
        }
        if let Some(process) = &mut self.process {
            process.instances.retain(|instance| !instance.tasks.stopping().is_cancelled());
            // The syncer relies on leader election.
            let instances = if self.hosts.is_empty() { INSTANCES } else { 1 };
            while process.instances.len() < instances {
                let tasks = Tasks::default();
                let user = UserInfo::in_process(CONTROLLERS, &[GROUP_MASTERS]);
                let direct = client_of(process.landscape.server(), &Tenant::platform(), user);
                let settings = Settings {
                    access_token_lifetime: TOKEN_LIFETIME,
                    provisioning_deadline: PROVISIONING_DEADLINE,
                    without_catalog: matches!(self.scenario, Scenario::Requests | Scenario::Virtual(_)),
                };
                let client = self.network.wrap(direct);
                let controllers = process.landscape.start_controllers(&tasks, &client, &settings);
                process.instances.push(Instance { tasks, controllers });
            }
        }
    }

    /// Starts the API server. Returns `None` if a store fault prevents it.
    async fn serve(&self) -> Option<Process> {
        let crashed = CancellationToken::new();
        let store =
            ProcessStore::new(self.memory.clone(), crashed.clone(), self.crash_timer.clone(), self.injected.clone());
        let config = Config {
            store: Arc::new(store),
            seams: self.seams.clone(),
            keys: self.keys.clone(),
            authority: self.authority.clone(),
            service_account_key: self.service_account_key.clone(),
            created: self.created,
            url: URL.to_owned(),
            programs: Arc::new(NoPrograms),
        };
        let landscape = Landscape::serve(config).await.ok()?;
        let landscape = match self.scenario {
            Scenario::Requests | Scenario::Catalog => landscape,
            Scenario::Placement => landscape.with_tenancy(),
            Scenario::Chain => landscape.with_tenancy().with_gardener(),
            Scenario::Virtual(_) => landscape.with_virtual_clusters(),
            Scenario::Lifecycle(_) => landscape.with_tenancy().with_virtual_clusters(),
        };
        for host in &self.hosts {
            let link = host.link(crashed.clone(), self.crash_timer.clone());
            landscape.clusters().set_in_process_host(host.name.config, link);
        }
        if matches!(self.scenario, Scenario::Lifecycle(_)) {
            let hosts = self.hosts.clone();
            let disks = lifecycle::Disks { checker: self.checker.clone(), hosts, crashed: crashed.clone() };
            landscape.clusters().set_volume_contents(Arc::new(disks));
        }
        if self.prepare(&landscape).await.is_none() {
            landscape.server().stopping().cancel();
            crashed.cancel();
            return None;
        }
        Some(Process { landscape, started_at: self.now(), crashed, instances: Vec::new(), listeners: Mutex::default() })
    }

    /// Takes the steps of a server before it accepts connections. Returns `None` if a store fault prevents one.
    async fn prepare(&self, landscape: &Landscape) -> Option<()> {
        if self.is_restored {
            let instance = read_instance(landscape.client()).await.ok()?;
            landscape.clusters().suspend_restored_access(&instance);
        }
        landscape.ensure().await.ok()
    }

    /// Kills the process immediately.
    pub(crate) fn kill(&mut self) {
        let Some(process) = self.process.take() else { return };
        process.crashed.cancel();
        process.landscape.server().stopping().cancel();
        for instance in &process.instances {
            instance.tasks.stopping().cancel();
        }
    }

    /// Kills one controller instance after `steps` store steps.
    pub(crate) fn kill_controllers_after(&self, steps: u64, index: usize) {
        if let Some(process) = &self.process
            && let Some(instance) = process.instances.get(index % INSTANCES)
        {
            self.crash_timer.arm(steps, instance.tasks.stopping());
        }
    }

    /// Kills the process after `steps` store steps.
    pub(crate) fn kill_after(&self, steps: u64) {
        if let Some(process) = &self.process {
            self.crash_timer.arm(steps, process.crashed.clone());
        }
    }

    /// Kills the process after this many writes, of which the last has taken effect.
    pub(crate) fn kill_after_writes(&self, writes: usize) {
        if let Some(process) = &self.process {
            let crash = PlannedCrash { writes_left: writes, crashed: process.crashed.clone() };
            self.checker.report().planned_crash = Some(crash);
        }
    }

    /// Returns whether the process has crashed, and waits for its restart.
    pub(crate) fn has_crashed(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.crashed.is_cancelled())
    }

    pub(crate) fn started_at(&self) -> jiff::Timestamp {
        self.process.as_ref().expect("the process was started").started_at
    }

    /// Sends a request to a host's listener for visits. Returns `None` if the process crashes first.
    pub(crate) async fn visit(&self, host: HostName, head: &Parts) -> Option<StatusCode> {
        let process = self.process.as_ref()?;
        let create = || VisitService::new(process.landscape.clusters().virtual_clusters(), host.config);
        let listener = process.listeners.lock().expect("no holder panics").entry(host).or_insert_with(create).clone();
        let response = process.crashed.run_until_cancelled(listener.visit(head)).await?;
        Some(response.status())
    }

    /// Returns an admin client for the platform API.
    pub(crate) fn admin(&self) -> Client {
        let process = self.process.as_ref().expect("the process was started");
        let user = UserInfo::in_process("admin", &[GROUP_MASTERS]);
        client_of(process.landscape.server(), &Tenant::platform(), user)
    }

    /// Returns a client for a user who has only the roles that are bound to it.
    pub(crate) fn user(&self, name: &str) -> Client {
        let process = self.process.as_ref().expect("the process was started");
        client_of(process.landscape.server(), &Tenant::platform(), UserInfo::in_process(name, &[]))
    }

    /// Returns the status with which a logical cluster responds to a token.
    pub(crate) async fn try_token(&self, tenant: &str, token: &str) -> StatusCode {
        let process = self.process.as_ref().expect("the process was started");
        let request = Request::get(format!("/clusters/{tenant}/api")).header(AUTHORIZATION, format!("Bearer {token}"));
        let request = request.body(kube::client::Body::empty()).expect("a token is a valid header");

        let Ok(response) = ApiService::new(process.landscape.server().clone()).oneshot(request).await;
        response.status()
    }

    /// Returns a client for the administrator of a logical cluster. Admission treats it like any network client.
    pub(crate) fn tenant_admin(&self, tenant: &str) -> Client {
        let process = self.process.as_ref().expect("the process was started");
        let user =
            UserInfo { name: "tenant".to_owned(), groups: vec![GROUP_MASTERS.to_owned()], ..UserInfo::default() };
        client_of(process.landscape.server(), &Tenant::logical(tenant), user)
    }

    pub(crate) fn host(&self, name: HostName) -> Arc<SimulatedHost> {
        self.hosts.iter().find(|host| host.name == name).expect("the scenario has this host").clone()
    }

    /// Returns the store, bypassing crashes and injected bugs.
    pub(crate) fn store(&self) -> &Memory {
        &self.memory
    }

    /// Kills the process. The next one uses `memory`.
    pub(crate) fn replace_store(&mut self, memory: Memory) {
        self.kill();
        self.memory = memory;
        self.is_restored = true;
    }

    /// Returns whether all controllers are synced and idle.
    ///
    /// # Panics
    /// Panics if a controller has panicked. Production would recover, but in a simulation it is a failure.
    pub(crate) fn is_idle(&self) -> bool {
        for Instance { tasks, controllers } in self.process.iter().flat_map(|process| &process.instances) {
            assert_eq!((tasks.failure_signal().reason(), controllers.panics()), (None, 0), "the controllers panicked");
        }
        self.process.as_ref().is_some_and(|process| {
            process.instances.iter().all(|instance| instance.controllers.is_synced() && instance.controllers.is_idle())
        })
    }

    /// Returns the storage tenants of the logical clusters, bypassing crashes and injected bugs.
    pub(crate) async fn storage_tenants(&self) -> Vec<String> {
        use allotment_store::Store as _;
        let tenants = self.memory.tenants().await.unwrap_or_default();
        tenants.iter().filter(|tenant| !tenant.is_platform()).map(|tenant| tenant.as_str().to_owned()).collect()
    }

    pub(crate) fn now(&self) -> jiff::Timestamp {
        self.seams.now()
    }
}
