//! Finds the provider of a Cluster. Clusters without a built-in provider belong to an external one.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::controlplanes::NestedConfig;
use allotment_api::names::is_platform_finalizer;
use allotment_api::requests::{AccessRequest, Cluster};
use allotment_core::instance::NotHolder;
use allotment_framework::{ConcurrencyKey, ObjectKey};
use kube::ResourceExt;

use super::gardener::Gardener;
use super::nested::Nested;
use super::{AdminAccess, ClusterContext, ExternalProviders, NoopRunner, Provider, ProviderError, Runner};
use crate::admission_check::AdmissionCheck;
use crate::area::Registry;
use crate::controlplanes::ControlPlaneOptions;
use crate::fleet::FleetOptions;
use crate::instance::CurrentInstance;
use crate::requests::cache::{KIND, NESTED, RequestsCache};
use crate::requests::snapshot_volumes::SnapshotHosts;
use crate::runtimes::logical::LogicalRuntime;
use crate::tokens::TokenLifetimes;

/// The built-in providers, and the runner for external ones.
#[derive(Debug)]
pub struct ProviderRegistry {
    providers: Vec<Arc<dyn Provider>>,
    runner: Arc<dyn Runner>,
    fleets: FleetOptions,
    /// The settings of the provider `nested`, until the controllers start it.
    nested: Option<ControlPlaneOptions>,
    has_gardener: bool,
    logical_runtime: Option<Arc<LogicalRuntime>>,
    pub(crate) snapshot_hosts: Option<Arc<dyn SnapshotHosts>>,
    admission_check: Option<Arc<dyn AdmissionCheck>>,
    token_lifetimes: Option<Arc<dyn TokenLifetimes>>,
    pub(crate) instance: CurrentInstance,
    /// Set when the controllers start.
    external: Option<Arc<ExternalProviders>>,
}

impl ProviderRegistry {
    /// Creates a registry of built-in providers.
    pub fn new(providers: Vec<Arc<dyn Provider>>) -> Self {
        // The finalizer identifies a Cluster's provider, so admission must protect it.
        debug_assert!(
            providers.iter().all(|provider| is_platform_finalizer(provider.finalizer())),
            "provider finalizers must be in the platform's domain"
        );
        ProviderRegistry {
            providers,
            runner: Arc::new(NoopRunner),
            fleets: FleetOptions::default(),
            nested: None,
            has_gardener: false,
            logical_runtime: None,
            snapshot_hosts: None,
            admission_check: None,
            token_lifetimes: None,
            instance: CurrentInstance::default(),
            external: None,
        }
    }

    /// Adds a built-in provider.
    pub fn with_provider(mut self, provider: Arc<dyn Provider>) -> Self {
        self.providers.push(provider);
        self
    }

    /// Enables ClusterSnapshots of the clusters in the store of `runtime`.
    #[must_use]
    pub fn with_snapshots(self, runtime: Arc<LogicalRuntime>) -> Self {
        ProviderRegistry { logical_runtime: Some(runtime), ..self }
    }

    /// Lets ClusterSnapshots hold the content of claims.
    #[must_use]
    pub fn with_snapshot_hosts(self, hosts: Arc<dyn SnapshotHosts>) -> Self {
        ProviderRegistry { snapshot_hosts: Some(hosts), ..self }
    }

    pub(crate) fn logical_runtime(&self) -> Option<Arc<LogicalRuntime>> {
        self.logical_runtime.clone()
    }

    /// Limits the providers to the clusters that `instance` may change.
    #[must_use]
    pub fn with_instance(self, instance: CurrentInstance) -> Self {
        ProviderRegistry { instance, ..self }
    }

    /// Sets the runner for external providers.
    pub fn with_runner(self, runner: Arc<dyn Runner>) -> Self {
        ProviderRegistry { runner, ..self }
    }

    /// Makes the controllers distrust the objects that fail `check`.
    pub fn with_admission_check(self, check: Arc<dyn AdmissionCheck>) -> Self {
        ProviderRegistry { admission_check: Some(check), ..self }
    }

    /// Returns the check that [`Self::with_admission_check`] has set.
    pub fn admission_check(&self) -> Option<Arc<dyn AdmissionCheck>> {
        self.admission_check.clone()
    }

    pub(crate) fn was_admitted(&self, request: &AccessRequest) -> bool {
        self.admission_check.as_ref().is_none_or(|check| check.was_admitted(request))
    }

    /// Gives the tokens of some AccessRequests their own lifetime.
    #[must_use]
    pub fn with_token_lifetimes(self, token_lifetimes: Option<Arc<dyn TokenLifetimes>>) -> Self {
        ProviderRegistry { token_lifetimes, ..self }
    }

    /// Returns the lifetime of a request's tokens, unless it is the ordinary one.
    pub(crate) fn own_token_lifetime(&self, request: &AccessRequest) -> Option<Duration> {
        self.token_lifetimes.as_ref()?.lifetime_of(request)
    }

    /// Sets the options for the releases of the built-in providers' Clusters.
    pub fn with_fleets(self, fleets: FleetOptions) -> Self {
        ProviderRegistry { fleets, ..self }
    }

    pub(crate) fn fleet_options(&self) -> &FleetOptions {
        &self.fleets
    }

    /// Enables the provider `nested`. The control plane area must run with the same options.
    pub fn with_nested(self, options: &ControlPlaneOptions) -> Self {
        ProviderRegistry { nested: Some(options.clone()), ..self }
    }

    /// Adds the provider `nested` and its watches, if it is enabled.
    pub(crate) fn register_nested(mut self, registry: &mut Registry, cache: &Arc<RequestsCache>) -> Self {
        match self.nested.take() {
            // A standby replica needs only the labels that state locations.
            Some(_) if registry.env.is_none() => registry.watch_optional::<NestedConfig, _>(cache),
            Some(options) => self.providers.push(Arc::new(Nested::register(registry, cache, options))),
            None => {}
        }
        self
    }

    /// Enables the provider `gardener`. Its CRDs must be installed.
    pub fn with_gardener(self) -> Self {
        ProviderRegistry { has_gardener: true, ..self }
    }

    /// Adds the provider `gardener` and its watches, if it is enabled.
    pub(crate) fn register_gardener(mut self, registry: &mut Registry, cache: &Arc<RequestsCache>) -> Self {
        if self.has_gardener {
            Gardener::watch_configs(registry, cache);
            if let Some(env) = registry.env.clone() {
                self.providers.push(Gardener::register(registry, cache, env, self.instance.clone()));
            }
        }
        self
    }

    pub(crate) fn runner(&self) -> Arc<dyn Runner> {
        self.runner.clone()
    }

    pub(crate) fn with_external(self, external: Arc<ExternalProviders>) -> Self {
        ProviderRegistry { external: Some(external), ..self }
    }

    /// Returns the external providers, once the controllers have started.
    pub(crate) fn external(&self) -> Option<&Arc<ExternalProviders>> {
        self.external.as_ref()
    }

    /// Returns the built-in provider for `package`.
    pub(crate) fn by_package(&self, package: &str) -> Option<&Arc<dyn Provider>> {
        self.providers.iter().find(|provider| provider.package() == package)
    }

    /// Returns all built-in providers.
    pub(crate) fn built_in(&self) -> &[Arc<dyn Provider>] {
        &self.providers
    }

    /// Returns the packages of all built-in providers.
    pub fn packages(&self) -> Vec<&'static str> {
        self.providers.iter().map(|provider| provider.package()).collect()
    }

    /// Returns a Cluster's built-in provider. The Cluster's finalizer takes precedence over the ClusterProvider's
    /// package, because it outlives the ClusterProvider.
    pub fn of_cluster(&self, cache: &RequestsCache, cluster: &Cluster) -> Option<Arc<dyn Provider>> {
        let has_finalizer = |provider: &&Arc<dyn Provider>| {
            cluster.finalizers().iter().any(|finalizer| finalizer == provider.finalizer())
        };
        if let Some(provider) = self.providers.iter().find(has_finalizer) {
            return Some(provider.clone());
        }
        let key = ObjectKey::cluster_wide(cluster.spec.cluster_provider_ref.name.clone());
        let package = cache.read().providers.get(&key).map(|found| found.spec.package.clone())?;
        self.by_package(&package).cloned()
    }

    /// Builds the context that `provider` needs for a Cluster.
    pub fn context(&self, cache: &RequestsCache, provider: &dyn Provider, cluster: &Cluster) -> ClusterContext {
        let reference = &cluster.spec.cluster_provider_ref;
        let config = cache.read().config(provider.package(), &reference.profile);
        ClusterContext::of(cluster, config.filter(|config| config.provider == reference.name))
    }

    /// Returns whether a Cluster enforces name prefixes itself.
    pub fn keeps_prefixes(&self, cache: &RequestsCache, cluster: &Cluster) -> bool {
        self.of_cluster(cache, cluster).is_some_and(|provider| provider.keeps_prefixes())
    }

    /// Returns whether the platform reaches a Cluster over the network.
    pub(crate) fn is_remote(&self, cache: &RequestsCache, cluster: &Cluster) -> bool {
        self.of_cluster(cache, cluster).is_none_or(|provider| provider.is_remote())
    }

    /// Returns whether a restored platform must leave a Cluster's infrastructure to the original.
    pub(crate) async fn awaits_takeover(&self, cache: &RequestsCache, cluster: &Cluster) -> kube::Result<bool> {
        if !self.is_remote(cache, cluster) {
            return Ok(false);
        }
        // With the other providers, even a new Cluster uses an imported cluster, a garden or an account of the original.
        let shares_nothing = self.of_cluster(cache, cluster).is_some_and(|it| [KIND, NESTED].contains(&it.package()));
        let key = ObjectKey::cluster_wide(&cluster.spec.cluster_provider_ref.name);
        let provider = cache.read().providers.get(&key).filter(|_| !shares_nothing).cloned();
        match provider {
            Some(provider) if self.instance.awaits_takeover(&provider.metadata).await? => Ok(true),
            _ => self.instance.awaits_takeover(&cluster.metadata).await,
        }
    }

    /// Returns admin access to a Cluster from its built-in or external provider.
    pub async fn admin_access(&self, cache: &RequestsCache, cluster: &Cluster) -> Result<AdminAccess, ProviderError> {
        if self.awaits_takeover(cache, cluster).await? {
            return Err(ProviderError::Unreachable(NotHolder::Restored.to_string()));
        }
        let absent =
            || ProviderError::Absent { namespace: cluster.namespace().unwrap_or_default(), name: cluster.name_any() };
        match (self.of_cluster(cache, cluster), &self.external) {
            (Some(provider), _) => provider.admin_access(&self.context(cache, provider.as_ref(), cluster)).await,
            (None, Some(external)) => external.admin_access(cluster).await,
            (None, None) => Err(absent()),
        }
    }

    /// Returns whether someone else chose a Cluster's address, so that it can be a proxy in front of the API server.
    pub(crate) fn may_be_proxied(&self, cache: &RequestsCache, key: &ObjectKey) -> bool {
        let cluster = cache.read().clusters.get(key).cloned();
        cluster.is_some_and(|cluster| {
            self.of_cluster(cache, &cluster)
                .is_none_or(|provider| provider.package() == crate::requests::cache::EXISTING)
        })
    }

    /// Returns the concurrency key for a Cluster whose provider may be slow.
    pub(crate) fn concurrency_key(&self, cache: &RequestsCache, key: &ObjectKey) -> Option<ConcurrencyKey> {
        let cluster = cache.read().clusters.get(key).cloned()?;
        let remote = self.is_remote(cache, &cluster);
        let provider = &cluster.spec.cluster_provider_ref.name;
        remote.then(|| ConcurrencyKey::new(provider.as_str(), cluster.uid().unwrap_or_default()))
    }
}
