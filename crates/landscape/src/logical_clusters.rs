//! The API server that hosts logical clusters. Both run modes use it; embedded mode also serves the platform API from
//! it.

use std::fmt;
use std::sync::Arc;

use allotment_apiserver::ReadinessCheck;
use allotment_apiserver::builtin::kinds;
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, InProcessAdmission, ServerConfig, bootstrap_template};
use allotment_controllers::framework::{Env, Tasks};
use allotment_controllers::providers::ProviderRegistry;
use allotment_controllers::providers::existing::Existing;
use allotment_controllers::providers::kind::{Kind, Programs};
use allotment_controllers::providers::local::Local;
use allotment_controllers::runtimes::logical::LogicalRuntime;
use allotment_controllers::{Controllers, Settings, start};
use allotment_pki::KeySource;
use allotment_store::{Store, Template};
use kube::Client;

use crate::prefixes::{ClusterIndex, PrefixPolicy};
use crate::tenants::LogicalTenants;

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
    home: String,
    programs: Arc<dyn Programs>,
    root_ca_pem: Arc<str>,
    template: Arc<Template>,
    prefixes: Arc<PrefixPolicy>,
    index: Arc<ClusterIndex>,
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
        let prefixes = Arc::new(PrefixPolicy::new(index.clone()));
        let mut chain: Vec<Arc<dyn InProcessAdmission>> = admission.into_iter().collect();
        chain.push(prefixes.clone());
        let server = ApiServer::start(ServerConfig {
            store,
            clock: env.clock.clone(),
            entropy: env.entropy.clone(),
            builtin: Registry::new(kinds()),
            admission: chain,
            readiness,
        });
        let template = Arc::new(bootstrap_template(created));
        LogicalClusters { server, env, keys, url, home, programs, root_ca_pem, template, prefixes, index }
    }

    /// Returns the built-in providers, which store their records through `platform`.
    pub fn providers(&self, platform: Client) -> ProviderRegistry {
        let tenants = LogicalTenants::new(
            self.server.clone(),
            self.template.clone(),
            self.url.clone(),
            self.home.clone(),
            Arc::clone(&self.root_ca_pem),
            Arc::clone(&self.index),
        );
        let existing = Existing::new(platform.clone(), self.env.clone());
        let kind = Kind::new(platform.clone(), self.env.clone(), self.programs.clone());
        let runtime = LogicalRuntime::new(platform, Arc::new(tenants), self.keys.clone(), self.env.clone());
        ProviderRegistry::new(vec![Arc::new(existing), Arc::new(kind), Arc::new(Local::new(Arc::new(runtime)))])
    }

    /// Starts all controllers in `tasks` and connects the name prefix policy to their cache. The caller decides when
    /// admission starts to use them.
    pub(crate) fn start_controllers(
        &self,
        tasks: &Tasks,
        client: &Client,
        providers: ProviderRegistry,
        env: &Env,
        settings: &Settings,
    ) -> Arc<Controllers> {
        let controllers = Arc::new(start(tasks, client, providers, env, settings));
        self.set_controllers(&controllers);
        controllers
    }

    /// Sets the controllers whose cache the name prefix policy uses.
    pub fn set_controllers(&self, controllers: &Arc<Controllers>) {
        self.prefixes.set_controllers(controllers.clone());
    }

    /// Returns the API server.
    pub fn server(&self) -> &ApiServer {
        &self.server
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
