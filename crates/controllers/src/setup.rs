//! Starts the watches and controllers of a chosen set of areas.

use std::sync::Arc;

use allotment_core::placement::Strategy;
use allotment_framework::{Env, Tasks};
use allotment_pki::KeySource;
use kube::Client;
use prometheus_client::encoding::prometheus_text;

use crate::admission_check::{AdmissionCheck, Trust};
use crate::area::{Controllers, Registry};
use crate::controlplanes::{self, ControlPlaneOptions};
use crate::providers::ProviderRegistry;
use crate::settings::Settings;
use crate::{catalog, requests};

/// A builder that selects the areas to run. Each area has one method, which takes that area's settings.
///
/// # Panics
/// Adding the same area twice panics.
///
/// # Examples
/// ```
/// use allotment_controllers::ControllersBuilder;
/// use allotment_framework::{Env, Tasks};
///
/// async fn run_catalog_only(tasks: &Tasks, client: &kube::Client, env: &Env) {
///     let controllers = ControllersBuilder::new(tasks, client, env).catalog().start();
///     controllers.synced().await;
/// }
/// ```
#[must_use = "nothing runs until `start` is called"]
pub struct ControllersBuilder {
    registry: Registry,
    providers: Option<Arc<ProviderRegistry>>,
    trust: Trust,
}

impl ControllersBuilder {
    /// Creates a builder whose watches and controllers run in `tasks`.
    pub fn new(tasks: &Tasks, client: &Client, env: &Env) -> Self {
        ControllersBuilder {
            registry: Registry::new(tasks.clone(), client.clone(), Some(env.clone())),
            providers: None,
            trust: Trust::default(),
        }
    }

    /// Creates a builder that fills the caches but runs no controllers, for admission on a standby replica.
    pub fn watch_only(tasks: &Tasks, client: &Client) -> Self {
        let registry = Registry::new(tasks.clone(), client.clone(), None);
        ControllersBuilder { registry, providers: None, trust: Trust::default() }
    }

    /// Makes the areas that are added later distrust the objects that fail `check`.
    pub fn admission_check(self, check: Option<Arc<dyn AdmissionCheck>>) -> Self {
        ControllersBuilder { trust: Trust(check), ..self }
    }

    /// Adds ClusterRequests, Clusters, AccessRequests and providers.
    pub fn requests(mut self, settings: &Settings, providers: ProviderRegistry) -> Self {
        self.trust = Trust(providers.admission_check().or(self.trust.0));
        self.providers = requests::register(&mut self.registry, settings, providers);
        self
    }

    /// Adds the ProviderConfigs of hosts to the requests area, which must come first.
    pub fn hosts(mut self) -> Self {
        requests::hosts::register(&mut self.registry);
        self
    }

    /// Adds CloudProfiles, private profiles and Shoots.
    pub fn catalog(mut self) -> Self {
        catalog::register(&mut self.registry, self.trust.clone());
        self
    }

    /// Adds Projects, ProjectGroups and SeedBindings.
    pub fn tenancy(mut self) -> Self {
        crate::tenancy::register(&mut self.registry, self.trust.clone());
        self
    }

    /// Adds the Shoot scheduler and the Seed controller. The scheduler's ConfigMap overrides `strategy`.
    pub fn placement(mut self, strategy: Strategy) -> Self {
        crate::placement::register(&mut self.registry, strategy, self.trust.clone());
        self
    }

    /// Adds NestedControlPlanes and their components. The area needs no other, so it can run against any cluster.
    pub fn control_planes(mut self, options: &ControlPlaneOptions, keys: Arc<dyn KeySource>) -> Self {
        controlplanes::register(&mut self.registry, options, keys, self.trust.clone());
        self
    }

    /// Adds the seed agent, which runs the control planes of Shoots. Add the requests area first.
    pub fn seed_agent(mut self, options: &ControlPlaneOptions, keys: Arc<dyn KeySource>) -> Self {
        if let Some(providers) = self.providers.clone() {
            crate::agent::register(&mut self.registry, providers, options, keys, self.trust.clone());
        }
        self
    }

    /// Starts the added areas. They run until their tasks are stopped.
    pub fn start(self) -> Controllers {
        self.registry.start()
    }

    /// Adds the requests area, and the catalog unless `settings` disables it.
    pub fn default_areas(self, settings: &Settings, providers: ProviderRegistry) -> Self {
        let builder = self.requests(settings, providers);
        if settings.without_catalog { builder } else { builder.catalog() }
    }
}

impl Controllers {
    /// Renders the metrics of the controllers and of the objects in their caches, in the Prometheus text format.
    pub fn render_metrics(&self) -> String {
        let mut registry = prometheus_client::registry::Registry::with_prefix("allot");
        let mut text = String::new();
        self.observe_reconciles(&mut registry);
        requests::metrics::observe(self, &mut registry);
        // Writing into a string cannot fail.
        let _ = prometheus_text::encode(&mut text, &registry);
        text
    }
}

/// Starts the requests area in `tasks`, and the catalog unless `settings` disables it.
///
/// Running several instances against one API server is safe.
pub fn start(
    tasks: &Tasks,
    client: &Client,
    providers: ProviderRegistry,
    env: &Env,
    settings: &Settings,
) -> Controllers {
    ControllersBuilder::new(tasks, client, env).default_areas(settings, providers).start()
}

/// Starts the same watches as [`start`], but no controllers.
pub fn observe(tasks: &Tasks, client: &Client, settings: &Settings) -> Controllers {
    ControllersBuilder::watch_only(tasks, client).default_areas(settings, ProviderRegistry::new(Vec::new())).start()
}
