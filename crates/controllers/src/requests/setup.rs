//! Registers the requests area, which includes Clusters, access and providers, and exposes its index.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::names::{ACCESS_REQUEST, HEARTBEAT, SYSTEM_NAMESPACE};
use allotment_api::requests::{
    AccessPolicy, AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, ClusterSnapshot,
    ExistingConfig, KindConfig, ProviderConfig, Purpose, TraitEquivalence, UserBlock,
};
use allotment_core::instance::Instance;
use allotment_core::nodes::validation::is_local;
use allotment_core::requests::{RequestIndex, Takeover};
use allotment_framework::{Env, ObjectKey, WatchOptions};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Secret};

use super::cache::{AccessSecret, RequestsCache, State};
use super::lifetimes::ExpiryController;
use super::scheduler::{Scheduler, SchedulingLock};
use super::snapshots;
use super::spares::SparesController;
use crate::access::{AccessController, DeparturesController};
use crate::admission_check::{SchedulerKey, Trust};
use crate::area::{Controllers, DecisionLog, Registry};
use crate::clusters::{
    CleanupController, LifecycleController, ProvisioningController, defer_granted_access, remove_stray_records,
    serve_requested_first,
};
use crate::fleet::FleetController;
use crate::instance::read_instance;
use crate::providers::{
    AdminAccess, ConfigController, ExternalProviders, ProviderController, ProviderError, ProviderRegistry,
};
use crate::remote::PrefixPolicies;
use crate::settings::Settings;

/// The delay before the instance is read again. The controllers wait for it.
const INSTANCE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the started providers, unless this is a standby replica.
pub(crate) fn register(
    registry: &mut Registry,
    settings: &Settings,
    providers: ProviderRegistry,
) -> Option<Arc<ProviderRegistry>> {
    let cache = registry.add_cache(State::new(settings.provisioning_deadline));
    cache.write().trust = Trust(providers.admission_check());
    register_watches(registry, &cache);

    let Some(env) = registry.env.clone() else {
        // During an upgrade, a standby must become ready before a new leader installs this CRD.
        registry.watch_optional::<ClusterSnapshot, _>(&cache);
        providers.register_gardener(registry, &cache).register_nested(registry, &cache);
        return None;
    };
    registry.watch::<ClusterSnapshot, _>(&cache);
    register_restore_time(registry, &cache);
    if let Some(check) = providers.admission_check() {
        cache.write().index.set_signing_key(Arc::new(SchedulerKey::new(check)));
    }
    cache.write().decisions = Some(DecisionLog::register(registry, env.clone()));
    let client = registry.client.clone();
    let queues = &cache.queues;
    let external = ExternalProviders::new(registry, cache.clone(), env.clone(), providers.runner());
    let providers = providers.register_gardener(registry, &cache);
    let providers = Arc::new(providers.with_external(external).register_nested(registry, &cache));
    cache.write().registry = Arc::downgrade(&providers);
    let policies = Arc::new(PrefixPolicies::new(registry.tasks.clone(), client.clone(), cache.clone(), env.clone()));
    let scheduling_lock = SchedulingLock::default();
    let token_lifetime_secs = i64::try_from(settings.access_token_lifetime.as_secs()).unwrap_or(i64::MAX);

    registry.task(defer_granted_access(cache.clone(), env.clone()));
    if let Some(runtime) = providers.logical_runtime() {
        registry.task(serve_requested_first(cache.clone(), runtime.clone()));
        snapshots::register(
            registry,
            &cache,
            runtime,
            providers.snapshot_hosts.clone(),
            env.clone(),
            scheduling_lock.clone(),
        );
    }
    let scheduler = Scheduler::new(client.clone(), cache.clone(), env.clone(), scheduling_lock.clone());
    let configs = ConfigController::new(cache.clone(), providers.clone());
    let provider_status = ProviderController::new(client.clone(), cache.clone(), providers.clone(), env.clone());
    let spares = SparesController::new(client.clone(), cache.clone(), env.clone(), scheduling_lock);
    let expiry = ExpiryController::new(client.clone(), cache.clone(), env.clone());
    let lifecycle = LifecycleController::new(client.clone(), cache.clone(), env.clone());
    let provisioning = ProvisioningController::new(client.clone(), cache.clone(), providers.clone(), env.clone());
    let cleanup =
        CleanupController::new(client.clone(), cache.clone(), providers.clone(), policies.clone(), env.clone());
    let fleets = FleetController::new(registry, cache.clone(), providers.clone(), env.clone());
    let departures = DeparturesController::new(client.clone(), cache.clone(), providers.clone());
    let access = AccessController::new(client, cache.clone(), providers.clone(), policies, env, token_lifetime_secs);

    registry.controller(&cache, &queues.requests, scheduler);
    registry.controller(&cache, &queues.expiry, expiry);
    registry.controller(&cache, &queues.configs, configs);
    registry.controller(&cache, &queues.providers, provider_status);
    registry.controller(&cache, &queues.purposes, spares);
    registry.controller(&cache, &queues.clusters, lifecycle);
    registry.controller(&cache, &queues.provisioning, provisioning);
    registry.controller(&cache, &queues.cleanup, cleanup);
    registry.controller(&cache, &queues.access, access);
    registry.controller(&cache, &queues.departures, departures);
    registry.controller(&cache, &queues.fleets, fleets);
    registry.task(remove_stray_records(cache.clone(), providers.clone()));
    Some(providers)
}

/// Makes the controllers wait until the index has the time of the last restore. Then follows the instance until its
/// takeover and its access are confirmed.
fn register_restore_time(registry: &mut Registry, cache: &Arc<RequestsCache>) {
    let client = registry.client.clone();
    let cache = cache.clone();
    let mark_read = cache.barrier.add_watch();
    let env = registry.env.clone();
    // A standby has no clock, and deletes nothing.
    let now = move || env.as_ref().map_or(Timestamp::MAX, Env::now);

    registry.task(async move {
        let instance = read_instance_with_retries(&client).await;
        let mut takeover = takeover_of(&instance, now());
        let mut is_suspended = instance.is_access_suspended;
        cache.write().index.set_restored_at(instance.restored_at);
        cache.write().index.set_takeover(takeover);
        cache.write().index.set_access_suspended(is_suspended);
        mark_read();

        while takeover == Some(Takeover::Pending) || is_suspended {
            tokio::time::sleep(INSTANCE_RETRY_INTERVAL).await;
            let instance = read_instance_with_retries(&client).await;

            let current = takeover_of(&instance, now());
            if takeover == Some(Takeover::Pending) && current != takeover {
                takeover = current;
                cache.write().index.set_takeover(takeover);
                cache.read().clusters.iter().for_each(|(key, _)| cache.queues.clusters.add(key.clone()));
            }
            if is_suspended && !instance.is_access_suspended {
                is_suspended = false;
                resume_access(&cache);
            }
        }
    });
}

fn takeover_of(instance: &Instance, now: Timestamp) -> Option<Takeover> {
    if instance.awaits_takeover(Timestamp::MIN, now) {
        return Some(Takeover::Pending);
    }
    instance.taken_over_at.map(Takeover::Done)
}

/// Checks the cluster of each AccessRequest again, because the last check may have found a grant that had to wait.
fn resume_access(cache: &RequestsCache) {
    cache.write().index.set_access_suspended(false);

    let keys: Vec<_> = cache.read().access.iter().map(|(key, _)| key.clone()).collect();
    for key in keys {
        cache.mark_drift_of(key);
    }
}

async fn read_instance_with_retries(client: &kube::Client) -> Instance {
    loop {
        match read_instance(client).await {
            Ok(instance) => return instance,
            Err(error) => tracing::warn!(%error, "failed to read the time of the last restore, retrying"),
        }
        tokio::time::sleep(INSTANCE_RETRY_INTERVAL).await;
    }
}

fn register_watches(registry: &mut Registry, cache: &Arc<RequestsCache>) {
    registry.watch::<ClusterProvider, _>(cache);
    registry.watch::<ProviderConfig, _>(cache);
    registry.watch::<ExistingConfig, _>(cache);
    registry.watch::<KindConfig, _>(cache);
    registry.watch::<Purpose, _>(cache);
    registry.watch::<TraitEquivalence, _>(cache);
    registry.watch::<Namespace, _>(cache);
    registry.watch::<Cluster, _>(cache);
    registry.watch::<ClusterRequest, _>(cache);
    registry.watch::<ClusterRequestGrant, _>(cache);
    registry.watch::<AccessPolicy, _>(cache);
    registry.watch::<UserBlock, _>(cache);
    registry.watch::<AccessRequest, _>(cache);

    let secrets = WatchOptions::default().labels(ACCESS_REQUEST);
    registry.watch_with(cache, secrets, |secret: Secret| AccessSecret::read(&secret));
    let leases = WatchOptions::default().namespace(SYSTEM_NAMESPACE).labels(HEARTBEAT);
    registry.watch_with(cache, leases, |lease: Lease| lease);
}

impl Controllers {
    /// Returns whether no ClusterProvider is waiting to publish its profiles and no Cluster is waiting for its
    /// provider. Reconciles that failed and are backing off do not count.
    pub fn initial_reconciles_done(&self) -> bool {
        self.cache::<State>()
            .is_none_or(|cache| cache.queues.providers.is_empty() && cache.queues.provisioning.is_empty())
    }

    /// Returns whether every ClusterProvider has a status. A new one has none until its first reconcile.
    pub fn providers_have_status(&self) -> bool {
        self.cache::<State>()
            .is_none_or(|cache| cache.read().providers.iter().all(|(_, provider)| provider.status.is_some()))
    }

    /// Returns whether the index is complete: its kinds have been listed, and no cache update has panicked.
    pub fn has_snapshot(&self) -> bool {
        self.cache::<State>().is_some_and(|cache| cache.barrier.is_open() && cache.read_consistent().is_some())
    }

    /// Returns whether the ProviderConfig of a Cluster of the provider `local` sets `spec.simulateRollouts`.
    pub fn simulates_rollouts(&self, cluster: &ObjectKey) -> bool {
        let Some(state) = self.cache::<State>().and_then(|cache| cache.read_consistent()) else { return false };
        state
            .clusters
            .get(cluster)
            .is_some_and(|cluster| state.simulates_rollouts(&cluster.spec.cluster_provider_ref.profile))
    }

    /// Compares the objects in the target cluster with the AccessRequest that has this UID, ahead of its drift check.
    pub fn check_access_drift(&self, uid: &str) {
        if let Some(cache) = self.cache::<State>() {
            cache.mark_drift(uid);
        }
    }

    /// Returns a cached Cluster.
    pub fn cluster(&self, key: &ObjectKey) -> Option<Arc<Cluster>> {
        self.cache::<State>()?.read_consistent()?.clusters.get(key).cloned()
    }

    /// Returns whether the pool of a Cluster's control plane has local nodes.
    pub(crate) fn has_local_pool(&self, plane: &ObjectKey) -> bool {
        let Some(state) = self.cache::<State>().and_then(|cache| cache.read_consistent()) else { return false };
        state.node_pools.get(plane).is_some_and(|pool| is_local(&pool.spec.template))
    }

    /// Caches the response to a provider's own write of a Cluster.
    pub fn observe_cluster(&self, cluster: Cluster) {
        self.cache::<State>().inspect(|cache| cache.apply_response(cluster));
    }

    /// Calls the provider of a Cluster again after `delay`.
    pub fn reconcile_cluster(&self, key: &ObjectKey, delay: Duration) {
        self.cache::<State>().inspect(|cache| cache.queues.provisioning.add_after(key.clone(), delay));
    }

    /// Reconciles a ClusterProvider and the Clusters of one of its profiles, for a provider that watches its own
    /// ProviderConfigs.
    pub fn profile_changed(&self, provider: &str, profile: &str) {
        let Some(cache) = self.cache::<State>() else { return };
        cache.queues.providers.add(ObjectKey::cluster_wide(provider));
        let state = cache.read();
        for key in state.index.clusters_of_provider(provider) {
            if state.clusters.get(key).is_some_and(|cluster| cluster.spec.cluster_provider_ref.profile == profile) {
                cache.queues.provisioning.add(key.clone());
            }
        }
    }

    /// Returns admin access to a Cluster from its provider.
    ///
    /// # Errors
    /// Fails if the controllers do not run, or the cluster is not available.
    pub async fn admin_access(&self, cluster: &Cluster) -> Result<AdminAccess, ProviderError> {
        let running = self.cache::<State>().and_then(|cache| Some((cache, cache.read().registry.upgrade()?)));
        let stopped = || ProviderError::Unreachable("the providers are not running".to_owned());
        let (cache, providers) = running.ok_or_else(stopped)?;
        providers.admin_access(cache, cluster).await
    }

    /// Calls `read` with the index that decisions use. The index is empty if the requests area is disabled.
    pub fn with_index<T>(&self, read: impl FnOnce(&RequestIndex) -> T) -> T {
        match self.cache::<State>() {
            Some(cache) => read(&cache.read().index),
            None => read(&RequestIndex::default()),
        }
    }

    /// Calls `read` with the index. Returns `None` if the requests area is disabled or a cache update has panicked.
    pub fn try_with_index<T>(&self, read: impl FnOnce(&RequestIndex) -> T) -> Option<T> {
        self.cache::<State>()?.read_consistent().map(|state| read(&state.index))
    }
}
