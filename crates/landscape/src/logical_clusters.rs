//! The API server that hosts logical clusters. Both run modes use it; embedded mode also serves the platform API from
//! it.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use allotment_api::names::ACCESS_NAMESPACE;
use allotment_api::tenancy::login::LoginInfo;
use allotment_apiserver::ReadinessCheck;
use allotment_apiserver::builtin::kinds;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, InProcessAdmission, ServerConfig, ServerOptions, bootstrap_template};
use allotment_apiserver::tls::ServingCertificates;
use allotment_controllers::controlplanes::{ControlPlaneOptions, Runtime};
use allotment_controllers::instance::CurrentInstance;
use allotment_controllers::providers::ProviderRegistry;
use allotment_controllers::providers::existing::Existing;
use allotment_controllers::providers::kind::{Kind, Programs};
use allotment_controllers::providers::local::Local;
use allotment_controllers::runtimes::logical::{LogicalRuntime, NestedLogicalRuntime, NestedTenants};
use allotment_controllers::tokens::TokenLifetimes;
use allotment_controllers::{Controllers, ControllersBuilder, FleetOptions, Settings};
use allotment_core::access::OBJECT_PREFIX;
use allotment_core::instance::Instance;
use allotment_core::placement::Strategy;
use allotment_core::quota::TenantLimits;
use allotment_framework::{Env, Tasks, Term};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_pki::KeySource;
use allotment_store::{Store, Template};
use allotment_syncer::{PodListeners, ProviderOptions, VirtualClusters, VirtualProvider};
use kube::Client;

use crate::access_drift::AccessDrift;
use crate::backups::{BackupSettings, Backups, Kinds, watch_age};
use crate::cluster_index::ClusterIndex;
use crate::directory::{ClusterDirectory, ServedClusters};
use crate::logins::{Failures, Logins};
use crate::metrics::ControllerMetrics;
use crate::owners::Owners;
use crate::prefixes::PrefixPolicy;
use crate::quotas::Quotas;
use crate::snapshots::SnapshotFiles;
use crate::startup::Startup;
use crate::suspension::RestoredAccess;
use crate::tenants::{LogicalTenants, SharedTenants};
use crate::workloads::Workloads;

/// Configuration of [`LogicalClusters`].
#[derive(Debug)]
pub struct LogicalClustersConfig {
    /// Storage for the logical clusters.
    pub store: Arc<dyn Store>,
    /// The clock and random source.
    pub seams: Env,
    /// Source of private keys for new control planes.
    pub keys: Arc<dyn KeySource>,
    /// The PEM-encoded CA that clients use to verify the server.
    pub root_ca_pem: Arc<str>,
    /// Creation timestamp of every cluster's bootstrap objects.
    pub created: jiff::Timestamp,
    /// The URL that clients use: `https://HOST:PORT`.
    pub url: String,
    /// ID that distinguishes this store from others of the same platform; empty if there is only one.
    pub home: String,
    /// Runner for host programs, such as `kind`.
    pub programs: Arc<dyn Programs>,
}

/// An API server for logical clusters.
pub struct LogicalClusters {
    server: ApiServer,
    env: Env,
    keys: Arc<dyn KeySource>,
    url: String,
    programs: Arc<dyn Programs>,
    root_ca_pem: Arc<str>,
    template: Arc<Template>,
    index: Arc<ClusterIndex>,
    prefixes: Arc<PrefixPolicy>,
    quotas: Arc<Quotas>,
    workloads: Arc<Workloads>,
    directory: Arc<ClusterDirectory>,
    virtual_clusters: Arc<VirtualClusters>,
    instance: CurrentInstance,
    /// Set if the listeners for Pods outlast a leader term.
    pod_listeners: OnceLock<Arc<PodListeners>>,
    pub(crate) metrics: Arc<ControllerMetrics>,
    fleets: OnceLock<FleetOptions>,
    token_lifetimes: OnceLock<Arc<dyn TokenLifetimes>>,
    /// Whether people can sign in at an OIDC issuer.
    trusts_issuer: AtomicBool,
    tenants: Arc<LogicalTenants>,
    /// Set if other replicas use the same store.
    shared: Option<Arc<SharedTenants>>,
    nested: Arc<NestedLogicalRuntime>,
}

/// The areas whose controllers run only if the landscape's owner enables them.
#[derive(Default)]
pub(crate) struct OptionalAreas {
    pub(crate) gardener: bool,
    pub(crate) hosts: bool,
    pub(crate) control_planes: Option<ControlPlaneOptions>,
    pub(crate) tenancy: bool,
    pub(crate) scheduling_strategy: Strategy,
}

impl OptionalAreas {
    /// Starts the caches that admission reads, without any controllers.
    pub(crate) fn watch_only(&self, builder: ControllersBuilder, settings: &Settings) -> Arc<Controllers> {
        let providers = ProviderRegistry::new(Vec::new());
        let providers = if self.gardener { providers.with_gardener() } else { providers };
        let providers = self.control_planes.iter().fold(providers, ProviderRegistry::with_nested);
        let mut builder = builder.default_areas(settings, providers);
        if self.hosts {
            builder = builder.hosts();
        }
        if self.tenancy {
            builder = builder.placement(self.scheduling_strategy);
        }
        Arc::new(builder.start())
    }
}

impl fmt::Debug for LogicalClusters {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("LogicalClusters").field("url", &self.url).finish_non_exhaustive()
    }
}

impl LogicalClusters {
    /// Starts the server with an optional admission plugin and extra readiness checks. Requires a tokio runtime.
    pub fn serve(
        config: LogicalClustersConfig,
        admission: Option<Arc<dyn InProcessAdmission>>,
        readiness: Vec<Arc<dyn ReadinessCheck>>,
    ) -> Self {
        let LogicalClustersConfig { store, seams: env, keys, root_ca_pem, created, url, home, programs } = config;
        let index = Arc::new(ClusterIndex::default());
        let prefixes = Arc::new(PrefixPolicy::new(index.clone(), store.clone()));
        let mut chain: Vec<Arc<dyn InProcessAdmission>> = admission.into_iter().collect();
        chain.push(prefixes.clone());
        chain.push(Arc::new(AccessDrift(prefixes.controllers.clone())));
        let workloads = Arc::new(Workloads::new(index.clone()));
        chain.push(workloads.clone());
        let directory = Arc::new(ClusterDirectory::new(index.clone()));
        let mut virtual_clusters = VirtualClusters::new(&root_ca_pem, store.clone(), directory.clone());
        let instance = virtual_clusters.fence_hosts(env.clone());
        let virtual_clusters = Arc::new(virtual_clusters);
        chain.push(virtual_clusters.clone());
        let mut options = ServerOptions { pod_host: Some(virtual_clusters.clone()), ..ServerOptions::default() };
        let is_shared = store.is_shared();
        options.leader_elected = is_shared;
        let config = ServerConfig {
            store,
            clock: env.clock.clone(),
            entropy: env.entropy.clone(),
            builtin: Registry::new(kinds()),
            admission: chain,
            readiness,
        };
        let server = ApiServer::start_with(config, options);
        virtual_clusters.set_server(&server);
        server.set_managed_accounts(ACCESS_NAMESPACE, OBJECT_PREFIX);
        let template = Arc::new(bootstrap_template(created));
        let quotas = Arc::new(Quotas::new(index.clone(), server.store().clone(), &template));
        server.set_quota_policy(quotas.clone());
        server.set_share_policy(Arc::new(Owners::new(index.clone(), quotas.clone())));
        let metrics = Arc::<ControllerMetrics>::default();
        let source = metrics.clone();
        let names = index.clone();
        server.add_metrics(move || source.render());
        let teams = directory.clone();
        server.add_metrics(move || crate::metrics::render_teams(&teams.controllers));
        server.set_tenant_names(move |tenant| names.name(tenant.as_str()));
        let tenants = Arc::new(LogicalTenants::new(
            server.clone(),
            template.clone(),
            url.clone(),
            home,
            root_ca_pem.clone(),
            index.clone(),
            quotas.clone(),
        ));
        server.add_stream_routes(SnapshotFiles::new(&tenants.snapshots, directory.clone(), virtual_clusters.clone()));
        let shared = is_shared.then(|| Arc::new(SharedTenants::new(tenants.clone())));
        let nested = Arc::new(NestedLogicalRuntime::new(tenants.clone()));
        LogicalClusters {
            server,
            env,
            keys,
            url,
            programs,
            root_ca_pem,
            template,
            index,
            prefixes,
            quotas,
            workloads,
            directory,
            virtual_clusters,
            instance,
            pod_listeners: OnceLock::new(),
            metrics,
            fleets: OnceLock::new(),
            token_lifetimes: OnceLock::new(),
            trusts_issuer: AtomicBool::new(false),
            tenants,
            shared,
            nested,
        }
    }

    /// Sets the default storage quota. Only the first call has an effect.
    pub fn set_tenant_limits(&self, limits: TenantLimits) {
        self.quotas.defaults.get_or_init(|| limits);
    }

    /// Sets whether all logical clusters simulate rollouts, and not only those whose ProviderConfig asks for it.
    pub fn set_simulate_rollouts(&self, enabled: bool) {
        self.workloads.simulate_all.store(enabled, Ordering::Relaxed);
    }

    /// Sets the options of fleets. Call it once, before the controllers start.
    pub fn set_fleet_options(&self, options: FleetOptions) {
        self.fleets.get_or_init(|| options);
    }

    /// Gives the tokens of some AccessRequests their own lifetime. Call it once, before the controllers start.
    pub fn set_token_lifetimes(&self, lifetimes: Arc<dyn TokenLifetimes>) {
        self.token_lifetimes.get_or_init(|| lifetimes);
    }

    /// Sets the listener's certificates, to which nested control planes add their own. Call it once, before the
    /// controllers start.
    pub fn set_serving_certificates(&self, certificates: Arc<ServingCertificates>) {
        self.tenants.certificates.get_or_init(|| certificates);
    }

    /// Serves the routes of `allot login`. Personal tokens last at most `token_lifetime`.
    pub fn serve_logins(&self, info: LoginInfo, token_lifetime: std::time::Duration) {
        self.trusts_issuer.store(info.issuer.is_some(), Ordering::Relaxed);
        self.server.set_routes(Logins::new(info, self.directory.clone(), self.env.clone(), token_lifetime));
    }

    /// Serves backups of a platform whose own objects are in this store, and reports the age of the last one.
    pub fn serve_backups(&self, settings: BackupSettings, platform: Client, tasks: &Tasks) {
        self.add_backup_route(settings, None);
        watch_age(tasks, platform, &self.server);
    }

    pub(crate) fn add_backup_route(&self, settings: BackupSettings, kinds: Option<Kinds>) {
        let directory = self.directory.clone();
        self.server.add_stream_routes(Backups { settings, directory, kinds, failures: Failures::default() });
    }

    /// Checks the effect of the OIDC issuer, if there is one. Call it before the controllers start, which open the hosts.
    ///
    /// # Errors
    /// Fails if the issuer would stop a Pod on an owner's host, or if the Pods cannot be read.
    pub async fn check_issuer(&self, platform: &Client) -> Result<(), crate::LandscapeError> {
        if !self.trusts_issuer.load(Ordering::Relaxed) {
            return Ok(());
        }
        crate::issuer::check_stops_no_pod(platform, self.server.store()).await
    }

    /// Makes `client` the client of a host of virtual clusters. Call it before the controllers start.
    pub fn set_in_process_host(&self, name: &str, client: Client) {
        self.virtual_clusters.set_in_process_host(name, client);
    }

    /// Returns this replica's virtual clusters, so that a simulation can visit them without a socket.
    pub fn virtual_clusters(&self) -> Arc<VirtualClusters> {
        self.virtual_clusters.clone()
    }

    /// Makes transfers use `contents` in place of commands in their Pods. Call it before the controllers start.
    pub fn set_volume_contents(&self, contents: Arc<dyn allotment_syncer::Contents>) {
        self.virtual_clusters.set_volume_contents(contents);
    }

    /// On a shared store, starts serving the clusters that any leader has created. Call it after
    /// [`LogicalClusters::set_serving_certificates`], and before accepting connections.
    pub fn serve_shared_clusters(&self) {
        if let Some(shared) = &self.shared {
            self.server.set_tenant_source(shared.follower.clone());
        }
    }

    /// Makes a request wait for the first sync of the controllers' caches, if its checks need them. Call it before
    /// accepting connections. On a shared store, also call [`LogicalClusters::serve_shared_clusters`].
    pub fn hold_requests_until_synced(&self) {
        let has_full_index = self.shared.as_ref().map(|shared| shared.follower.has_full_index.clone());
        self.server.set_startup_caches(Startup::new(self.index.clone(), self.directory.clone(), has_full_index));
    }

    /// Suspends the credentials from before a restore, if `instance` awaits their confirmation. Call it before accepting
    /// connections.
    pub fn suspend_restored_access(&self, instance: &Instance) {
        if instance.is_access_suspended {
            self.server.set_suspension(RestoredAccess::new(instance.clone(), self.directory.clone()));
        }
    }

    /// On a shared store, limits the controllers' writes to logical clusters to `term`. Call it before they start.
    pub fn begin_term(&self, term: &Term) {
        if let Some(shared) = &self.shared {
            shared.begin_term(term);
        }
    }

    /// Lets admission in logical clusters read the platform API, and the platform's `admission` read those clusters.
    pub(crate) fn connect(&self, client: &Client, admission: &crate::admission::Context) {
        let served = ServedClusters(self.server.downgrade(), Arc::downgrade(&self.directory));
        *admission.logical_clusters.lock().ignore_poison() = Some(served);
        self.prefixes.platform.get_or_init(|| client.clone());
        self.instance.set_client(client);
        self.directory.platform.get_or_init(|| client.clone());
    }

    /// Returns the runtime that hosts NestedControlPlanes in this server.
    pub fn control_plane_runtime(&self) -> Arc<dyn Runtime> {
        match &self.shared {
            // A runtime remembers what it has applied, but another leader may have changed that since.
            Some(shared) => Arc::new(NestedLogicalRuntime::new(shared.clone())),
            None => self.nested.clone(),
        }
    }

    pub(crate) fn backend(&self) -> Arc<dyn NestedTenants> {
        match &self.shared {
            Some(shared) => shared.clone(),
            None => self.tenants.clone(),
        }
    }

    /// Returns the built-in providers, which store their records through `platform`.
    pub fn providers(&self, platform: Client) -> ProviderRegistry {
        self.instance.set_client(&platform);
        let existing = Existing::new(platform.clone(), self.env.clone()).with_instance(self.instance.clone());
        let kind =
            Kind::new(platform.clone(), self.env.clone(), self.programs.clone()).with_instance(self.instance.clone());
        let runtime = Arc::new(LogicalRuntime::new(platform, self.backend(), self.keys.clone(), self.env.clone()));
        ProviderRegistry::new(vec![Arc::new(existing), Arc::new(kind), Arc::new(Local::new(runtime.clone()))])
            .with_snapshots(runtime)
            .with_token_lifetimes(self.token_lifetimes.get().cloned())
            .with_instance(self.instance.clone())
            .with_fleets(self.fleets.get().cloned().unwrap_or_default())
    }

    /// Starts all controllers in `tasks` and connects the name prefix policy to their cache. The caller decides when
    /// admission starts to use them. On a shared store it does so for the policy too, which keeps the standby's cache
    /// until then.
    pub(crate) fn start_controllers(
        &self,
        tasks: &Tasks,
        client: &Client,
        mut providers: ProviderRegistry,
        env: &Env,
        settings: &Settings,
        optional: &OptionalAreas,
    ) -> Arc<Controllers> {
        if let Some(check) = providers.admission_check() {
            self.tenants.snapshots.admission_check.get_or_init(|| check);
        }
        let mut control_planes = optional.control_planes.clone();
        if let Some(options) = &mut control_planes {
            if let Some(machines) = options.nodes.as_ref().and_then(|nodes| nodes.machines.clone()) {
                self.virtual_clusters.set_local_machines(machines);
            }
            options.instance = self.instance.clone();
            options.runtimes.push(self.control_plane_runtime());
            providers = providers.with_nested(options);
        }
        if optional.gardener {
            providers = providers.with_gardener();
        }
        let hosts = optional.hosts.then(|| Arc::new(self.virtual_provider(tasks, client)));
        if let Some(provider) = &hosts {
            providers = providers.with_provider(provider.clone()).with_snapshot_hosts(provider.snapshot_hosts());
        }
        let mut builder = ControllersBuilder::new(tasks, client, env).requests(settings, providers);
        if optional.hosts {
            builder = builder.hosts();
        }
        if !settings.without_catalog {
            builder = builder.catalog();
            if optional.tenancy {
                builder = builder.tenancy().placement(optional.scheduling_strategy);
            }
        }
        if let Some(options) = &control_planes {
            builder = builder.control_planes(options, self.keys.clone());
            if optional.tenancy {
                builder = builder.seed_agent(options, self.keys.clone());
            }
        }
        let controllers = Arc::new(builder.start());
        self.report_issuer(&controllers);
        hosts.inspect(|provider| provider.start(&controllers));
        match &self.shared {
            Some(shared) => {
                tasks.spawn(self.server.clone().run_controllers());
                tasks.spawn(shared.clone().run());
            }
            None => self.set_controllers(&controllers),
        }
        tasks.spawn(self.tenants.snapshots.clone().run());
        self.metrics.started(controllers.clone(), tasks.stopping());
        controllers
    }

    /// On a shared store, serves the virtual clusters to their Pods until `tasks` stop. Call it before the first term.
    pub(crate) fn serve_pods(&self, tasks: &Tasks, optional: &OptionalAreas) {
        if optional.hosts && self.shared.is_some() {
            tasks.spawn(self.pod_listeners.get_or_init(|| self.new_pod_listeners(tasks)).clone().follow());
        }
    }

    /// On a shared store, revokes access to the logical clusters until `tasks` stop. `standby` has only caches.
    pub(crate) fn revoke_as_standby(&self, tasks: &Tasks, platform: &Client, standby: &Controllers) {
        if self.shared.is_none() {
            return;
        }
        // These clients are not limited to a leader's term.
        let tenants = self.tenants.clone();
        standby.revoke_as_standby(tasks, platform, &self.env, move |it| tenants.admin_of(&it.key, &it.uid));
    }

    fn new_pod_listeners(&self, tasks: &Tasks) -> Arc<PodListeners> {
        PodListeners::new(self.virtual_clusters.clone(), tasks, self.tenants.certificates.get().cloned())
    }

    fn virtual_provider(&self, tasks: &Tasks, platform: &Client) -> VirtualProvider {
        let options = ProviderOptions {
            tasks: tasks.clone(),
            platform: platform.clone(),
            tenants: self.backend(),
            keys: self.keys.clone(),
            env: self.env.clone(),
            listeners: self.pod_listeners.get().cloned().unwrap_or_else(|| self.new_pod_listeners(tasks)),
        };
        VirtualProvider::new(self.virtual_clusters.clone(), options)
    }

    /// Sets the controllers whose cache the name prefix policy and the quotas use.
    pub fn set_controllers(&self, controllers: &Arc<Controllers>) {
        self.prefixes.set_controllers(controllers.clone());
        self.workloads.controllers.set(controllers.clone());
        self.quotas.set_controllers(controllers.clone());
        self.report_issuer(controllers);
        // This comes last, because it releases the requests that wait for the caches.
        self.directory.controllers.set(controllers.clone());
    }

    fn report_issuer(&self, controllers: &Controllers) {
        if self.trusts_issuer.load(Ordering::Relaxed) {
            controllers.trust_issuer();
        }
    }

    /// Returns the API server.
    pub fn server(&self) -> &ApiServer {
        &self.server
    }

    /// Returns the instance of the platform that this server belongs to.
    pub fn instance(&self) -> &CurrentInstance {
        &self.instance
    }

    pub(crate) fn template(&self) -> &Arc<Template> {
        &self.template
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    pub(crate) fn root_ca_pem(&self) -> &Arc<str> {
        &self.root_ca_pem
    }

    pub(crate) fn env(&self) -> &Env {
        &self.env
    }
}
