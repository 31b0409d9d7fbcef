//! Embedded mode: the platform API, admission and the controllers in one process.

mod election;
mod repair;
#[cfg(test)]
pub(crate) mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use allotment_apiserver::auth::{GROUP_MASTERS, UserInfo};
use allotment_apiserver::server::{ApiServer, TenantConfig};
use allotment_apiserver::status::ApiError;
use allotment_controllers::controlplanes::ControlPlaneOptions;
use allotment_controllers::providers::Runner;
use allotment_controllers::providers::kind::Programs;
use allotment_controllers::{Controllers, Settings};
use allotment_core::placement::Strategy;
use allotment_framework::{Env, Tasks, supervise};
use allotment_pki::{CertificateAuthority, KeySource, PrivateKey, ServiceAccountKeys};
use allotment_store::{LockMode, Store, Tenant};
use kube::Client;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::admission::{CONTROLLERS, Context, Freeze};
use crate::areas;
use crate::blocks::StoredBlocks;
use crate::client::{client_of, weak_client_of};
use crate::error::LandscapeError;
use crate::install::definitions::Definitions;
use crate::install::manifests::Installer;
use crate::logical_clusters::{LogicalClusters, LogicalClustersConfig, OptionalAreas};
use crate::migrations;
use crate::readiness::ControllersSynced;
use crate::tenants::access;

/// The Kubernetes version that the platform API reports at `/version`.
const PLATFORM_VERSION: &str = "1.36.3";
/// Field manager of the installed objects.
const FIELD_MANAGER: &str = "allot-up";
/// Maximum time that startup waits for new providers, because a provider's first check can run a slow program.
const PROVIDERS_TIMEOUT: Duration = Duration::from_secs(5);
const PROVIDERS_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Configuration of a [`Landscape`].
#[derive(Debug)]
pub struct Config {
    /// Storage for the platform and its logical clusters.
    pub store: Arc<dyn Store>,
    /// The clock and random source.
    pub seams: Env,
    /// Source of private keys for new control planes.
    pub keys: Arc<dyn KeySource>,
    /// The platform's certificate authority.
    pub authority: CertificateAuthority,
    /// Signing key for the platform's service account tokens.
    pub service_account_key: PrivateKey,
    /// Creation time of the landscape, used as the timestamp of every cluster's bootstrap objects.
    pub created: jiff::Timestamp,
    /// The URL that clients use: `https://HOST:PORT`.
    pub url: String,
    /// Runner for host programs, such as `kind`.
    pub programs: Arc<dyn Programs>,
}

/// A function that starts further controllers in the leader's tasks, with the leader's client.
type LeaderTasks = Box<dyn Fn(&Tasks, &Client) + Send + Sync>;

/// A landscape with an embedded API server.
pub struct Landscape {
    clusters: LogicalClusters,
    client: Client,
    admission: Arc<Context>,
    freeze: Freeze,
    readiness: Arc<ControllersSynced>,
    runner: Option<Arc<dyn Runner>>,
    leader_tasks: Option<LeaderTasks>,
    optional: OptionalAreas,
}

impl fmt::Debug for Landscape {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Landscape").field("planes", &self.clusters).finish_non_exhaustive()
    }
}

impl Landscape {
    /// Starts serving the platform API in this process. Requires a tokio runtime.
    ///
    /// # Errors
    /// Fails if the store is unavailable or the keys are invalid.
    pub async fn serve(config: Config) -> Result<Self, LandscapeError> {
        let Config { store, seams: env, keys, authority, service_account_key, created, url, programs } = config;
        let admission = Arc::new(Context::new(CONTROLLERS, env.clock.clone()).with_store(&store));
        let readiness = Arc::new(ControllersSynced::default());
        let access = access(authority.bundle(), ServiceAccountKeys::new(service_account_key, &[])?, &url);
        let clusters = LogicalClustersConfig {
            store,
            seams: env,
            keys,
            root_ca_pem: authority.certificate().to_pem().into(),
            created,
            url,
            home: String::new(),
            programs,
        };
        let freeze = Freeze::default();
        let chain = Arc::new(areas::admission_chain(areas::ALL, &admission).with_first(freeze.clone()));
        let clusters = LogicalClusters::serve(clusters, Some(chain), vec![readiness.clone()]);
        clusters.server().set_restrictions(StoredBlocks::new());
        let metrics = clusters.metrics.clone();
        clusters.server().add_metrics(move || metrics.render_leadership());
        let platform = TenantConfig {
            tenant: Tenant::platform(),
            version: PLATFORM_VERSION.to_owned(),
            server_url: clusters.url().to_owned(),
            root_ca_pem: Arc::clone(clusters.root_ca_pem()),
            access,
            template: Arc::clone(clusters.template()),
        };
        clusters.server().ensure_tenant(platform).await.map_err(LandscapeError::Serve)?;
        let user = UserInfo::in_process(CONTROLLERS, &[GROUP_MASTERS]);
        // The server owns admission, so a strong reference would form a cycle.
        let weak_client = weak_client_of(clusters.server().downgrade(), user.clone());
        clusters.connect(&weak_client, &admission);
        admission.set_client(weak_client);
        let client = client_of(clusters.server(), &Tenant::platform(), user);
        let optional = OptionalAreas::default();
        Ok(Landscape { clusters, client, admission, freeze, readiness, runner: None, leader_tasks: None, optional })
    }

    /// Sets the runner for external providers. Without one, they are not started.
    #[must_use]
    pub fn with_runner(self, runner: Arc<dyn Runner>) -> Self {
        Landscape { runner: Some(runner), ..self }
    }

    /// Sets a function that runs whenever the controllers start.
    #[must_use]
    pub fn with_leader_tasks(self, leader_tasks: Option<LeaderTasks>) -> Self {
        Landscape { leader_tasks, ..self }
    }

    /// Enables the controller for nested control planes. The landscape adds the logical runtime to `options`.
    #[must_use]
    pub fn with_control_planes(mut self, options: ControlPlaneOptions) -> Self {
        self.admission.set_control_planes(options.clone());
        self.optional.control_planes = Some(options);
        self
    }

    /// Enables the controllers for projects, groups and Shoot placement.
    #[must_use]
    pub fn with_tenancy(mut self) -> Self {
        self.optional.tenancy = true;
        self
    }

    /// Sets the Shoot scheduler's strategy, unless its ConfigMap sets one.
    #[must_use]
    pub fn with_scheduling_strategy(mut self, strategy: Strategy) -> Self {
        self.optional.scheduling_strategy = strategy;
        self
    }

    /// Enables the provider `gardener`.
    #[must_use]
    pub fn with_gardener(mut self) -> Self {
        self.optional.gardener = true;
        self
    }

    /// Enables the provider `virtual`.
    #[must_use]
    pub fn with_virtual_clusters(mut self) -> Self {
        self.optional.hosts = true;
        self
    }

    /// Installs any missing namespaces, CRDs, roles and default objects.
    ///
    /// # Errors
    /// Fails if a request to the API server fails.
    pub async fn ensure(&self) -> Result<(), LandscapeError> {
        self.ensure_with(async { Definitions::generate() }).await
    }

    /// Like [`Landscape::ensure`], with CRDs that are generated elsewhere. Only their installation waits for them.
    ///
    /// # Errors
    /// Fails if a request to the API server fails.
    pub async fn ensure_with(&self, definitions: impl Future<Output = Definitions>) -> Result<(), LandscapeError> {
        // Replicas that start together install one after the other.
        let _lock = match self.server().store().lock("install", LockMode::Exclusive).await {
            Ok(lock) => Some(lock),
            // A full store grants no locks, but must be served so that objects can be deleted.
            Err(error) if error.is_disk_full() => None,
            Err(error) => return Err(LandscapeError::Serve(ApiError::unavailable(error.to_string()))),
        };
        Installer::new(self.client.clone(), FIELD_MANAGER, areas::ALL).ensure(definitions).await?;

        // Replicas of an earlier release may still use a shared store, so there only the leader migrates.
        if self.server().store().is_shared() {
            return Ok(());
        }
        migrations::run(&self.client, FIELD_MANAGER).await
    }

    /// Starts all controllers in `tasks`, using `client` for the platform API.
    ///
    /// Several instances can run safely at once. Admission and readiness use the one that started last.
    pub fn start_controllers(&self, tasks: &Tasks, client: &Client, settings: &Settings) -> Arc<Controllers> {
        let controllers = self.spawn_controllers(tasks, client, &self.client, settings);
        self.use_caches(&controllers);
        controllers
    }

    /// Starts all controllers. The providers store their records through `records`.
    fn spawn_controllers(
        &self,
        tasks: &Tasks,
        client: &Client,
        records: &Client,
        settings: &Settings,
    ) -> Arc<Controllers> {
        if let Some(start) = &self.leader_tasks {
            start(tasks, client);
        }
        let providers = self.clusters.providers(records.clone());
        let providers = match &self.runner {
            Some(runner) => providers.with_runner(runner.clone()),
            None => providers,
        };
        self.clusters.start_controllers(tasks, client, providers, self.clusters.env(), settings, &self.optional)
    }

    fn use_caches(&self, controllers: &Arc<Controllers>) {
        self.admission.controllers.set(controllers.clone());
        self.readiness.controllers.set(controllers.clone());
        self.clusters.set_controllers(controllers);
    }

    /// Starts all controllers and returns when they can grant requests or have failed.
    ///
    /// If a controller task panics, all controllers restart with fresh caches after a backoff. The API stays available.
    pub async fn supervise_controllers(self, tasks: &Tasks, settings: Settings) {
        let repairs = repair::repair_crds(self.client.clone(), self.clusters.env().clone(), true);
        self.supervise_with(tasks, settings, |_| {}).await;
        tasks.spawn(repairs);
    }

    /// Supervises the controllers and passes each new task set to `on_start`.
    async fn supervise_with(
        self,
        tasks: &Tasks,
        settings: Settings,
        mut on_start: impl FnMut(&Tasks) + Send + 'static,
    ) {
        let started = CancellationToken::new();
        let parent = tasks.clone();
        let landscape = Arc::new(self);
        let ready = started.clone();
        tasks.spawn(async move {
            let start_set = |set: Tasks| {
                let controllers = landscape.start_controllers(&set, &landscape.client, &settings);
                let ready = ready.clone();
                on_start(&set);
                async move {
                    controllers.synced().await;
                    wait_for_providers(&controllers).await;
                    ready.cancel();
                    std::future::pending().await
                }
            };
            let on_failure = || {
                landscape.clear_caches();
                ready.cancel();
            };
            supervise(&parent, start_set, on_failure).await
        });
        started.cancelled().await;
    }

    fn clear_caches(&self) {
        self.admission.controllers.clear();
        self.readiness.controllers.clear();
    }

    /// Makes the platform API reject all further writes, except those of [`Landscape::client`].
    pub fn freeze(&self) {
        self.freeze.set();
    }

    /// Returns the controllers' in-process client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the host of the logical clusters.
    pub fn clusters(&self) -> &LogicalClusters {
        &self.clusters
    }

    /// Returns the API server.
    pub fn server(&self) -> &ApiServer {
        self.clusters.server()
    }
}

/// Waits briefly for the providers to publish their profiles. A request would be denied until then.
///
/// Also waits for the first reconciles of any control planes, whose stored status says that they are ready.
async fn wait_for_providers(controllers: &Controllers) {
    let deadline = Instant::now() + PROVIDERS_TIMEOUT;
    let is_current = || !controllers.has_control_planes() || controllers.is_idle();
    while !(controllers.providers_have_status() && is_current()) && Instant::now() < deadline {
        sleep(PROVIDERS_POLL_INTERVAL).await;
    }
}
