//! The `gardener` provider: each Cluster has a Shoot, in the platform's own API or in another garden.

mod configs;
mod credentials;
mod fault;
mod garden;
mod record;
mod shoots;
mod status;
mod templates;
mod upgrade_check;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::gardener::{ClusterConfig, GardenerConfig, PACKAGE};
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::reasons::ClusterConditionReason as Reason;
use allotment_api::requests::{Cluster, Profile};
use allotment_api::restored::id_of;
use allotment_api::traits::COMPUTE;
use allotment_core::providers::gardener::{ShootReport, profiles};
use allotment_framework::{Env, ObjectKey, WatchOptions};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use k8s_openapi::api::core::v1::Secret;
use kube::api::DynamicObject;
use kube::core::DeserializeGuard;
use kube::{Api, ResourceExt};
use serde_json::json;

use self::configs::{GardenerConfigController, Offer};
use self::credentials::CachedCredential;
use self::fault::Fault;
use self::garden::{Garden, Gardens};
use self::shoots::Located;
pub use self::upgrade_check::{ShootUpgradeError, check_shoot_upgrade};
use super::{AdminAccess, ClusterContext, Config, Health, Offers, Provider, ProviderError, RemoteClient, Removal};
use crate::agent::{self, AgentCache};
use crate::area::{Executor, Registry};
use crate::instance::CurrentInstance;
use crate::requests::cache::{RequestsCache, State};

const FIELD_MANAGER: &str = "allot-gardener";
/// Interval for reading a Shoot, in case its watch has missed a deletion.
const RESYNC_INTERVAL: Duration = Duration::from_secs(300);
/// Interval for a working Shoot whose garden does not respond.
const OUTAGE_INTERVAL: Duration = Duration::from_secs(15);

/// The provider `builtin:gardener`.
pub(super) struct Gardener {
    cache: Arc<RequestsCache>,
    executor: Executor<State>,
    agent: Arc<AgentCache>,
    secrets: Api<Secret>,
    gardens: Gardens,
    instance: CurrentInstance,
    env: Env,
    /// The probed ProviderConfigs, by name.
    offers: Mutex<BTreeMap<String, Offer>>,
    /// The Shoots that have been seen, by Cluster UID.
    tracked: Mutex<BTreeMap<String, Arc<Tracked>>>,
}

/// A Shoot at one address.
struct Tracked {
    garden: Arc<Garden>,
    /// The parts of the status that change with the endpoint or the CA.
    fingerprint: serde_json::Value,
    admin: CachedCredential<RemoteClient>,
}

impl fmt::Debug for Gardener {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Gardener").finish_non_exhaustive()
    }
}

impl Gardener {
    /// Registers the watch of the ProviderConfigs. A standby replica needs it too, to predict decisions.
    pub(super) fn watch_configs(registry: &mut Registry, cache: &Arc<RequestsCache>) {
        // An external provider can define this kind and ClusterConfig with other fields.
        registry.watch_with(cache, WatchOptions::default(), |config: DeserializeGuard<GardenerConfig>| {
            config.0.unwrap_or_else(|foreign| GardenerConfig { metadata: foreign.metadata, spec: Default::default() })
        });
    }

    /// Creates the provider and registers its controller and its other watches.
    pub(super) fn register(
        registry: &mut Registry,
        cache: &Arc<RequestsCache>,
        env: Env,
        instance: CurrentInstance,
    ) -> Arc<Self> {
        registry.watch_with(cache, WatchOptions::default(), |config: DeserializeGuard<ClusterConfig>| {
            config.0.unwrap_or_else(|foreign| ClusterConfig { metadata: foreign.metadata, spec: Default::default() })
        });
        let platform = registry.client.clone();
        let clusters = cache.queues.provisioning.clone();
        let provider = Arc::new(Gardener {
            cache: cache.clone(),
            executor: Executor::new(platform.clone(), FIELD_MANAGER, cache.clone()),
            agent: agent::shared_cache(registry),
            secrets: Api::namespaced(platform.clone(), PLANES_NAMESPACE),
            gardens: Gardens { platform, tasks: registry.tasks.clone(), clusters, open: Mutex::default() },
            instance,
            env,
            offers: Mutex::default(),
            tracked: Mutex::default(),
        });
        registry.controller(cache, &cache.queues.gardener_configs, GardenerConfigController(provider.clone()));
        provider
    }

    /// Returns the ProviderConfigs of a ClusterProvider, each with its probe result if it has one.
    fn configs(&self, provider: &str) -> Vec<(Arc<GardenerConfig>, Option<Offer>)> {
        let state = self.cache.read();
        let active = state
            .gardener_configs
            .iter()
            .filter(|(_, config)| config.spec.provider_ref == provider && config.metadata.deletion_timestamp.is_none());
        active
            .map(|(key, config)| (config.clone(), self.offers.lock().ignore_poison().get(&key.name).cloned()))
            .collect()
    }

    fn cluster(&self, context: &ClusterContext) -> Result<Arc<Cluster>, ProviderError> {
        let key = ObjectKey::new(&context.namespace, &context.name);
        self.cache.read().clusters.get(&key).cloned().ok_or_else(|| absent(context))
    }

    /// Keeps the garden's watch open. If the Shoot has moved, discards its credentials and rechecks its kubeconfigs.
    fn track(&self, context: &ClusterContext, garden: &Arc<Garden>, shoot: &DynamicObject) {
        let status = &shoot.data["status"];
        let fingerprint = json!([status["seedName"], status["advertisedAddresses"], status["credentials"]]);
        let old = self.tracked.lock().ignore_poison().get(&context.uid).cloned();
        if old.is_none_or(|old| old.fingerprint != fingerprint || !Arc::ptr_eq(&old.garden, garden)) {
            let tracked = Tracked { garden: garden.clone(), fingerprint, admin: CachedCredential::new() };
            self.tracked.lock().ignore_poison().insert(context.uid.clone(), Arc::new(tracked));
            self.cache.recheck_access(&ObjectKey::new(&context.namespace, &context.name));
        }
    }

    async fn request_credentials(&self, context: &ClusterContext) -> Result<RemoteClient, ProviderError> {
        let Some(Located { garden, shoot: Some(shoot), .. }) = self.locate(context).await? else {
            return Err(absent(context));
        };
        let key = ObjectKey::of(&shoot.metadata);
        let text = match garden.admin_kubeconfig(&key.name).await {
            // An external API server has no such subresource for custom resources.
            Err(kube::Error::Api(status)) if status.code == 404 && garden.is_own() => {
                let stored = self.agent.stored_kubeconfig(&key, id_of(&shoot.metadata)).await;
                stored.map_err(|error| ProviderError::Unreachable(error.to_string()))?
            }
            response => response.map_err(|error| garden.fault(&error))?,
        };
        let whose = format!("the admin kubeconfig of Shoot {}", key.name);
        RemoteClient::new(&text, None).map_err(|fault| ProviderError::Kubeconfig { whose, fault })
    }
}

#[async_impl]
impl Provider for Gardener {
    fn package(&self) -> &'static str {
        PACKAGE
    }

    fn finalizer(&self) -> &'static str {
        "gardener.cluster.openmcp.cloud/shoot"
    }

    fn offers(&self, _configs: &[Config]) -> Offers {
        Offers::default()
    }

    fn own_profiles(&self, provider: &str) -> Vec<Profile> {
        // The configs are in name order, so one that is called `NAME-workerless` replaces that profile of `NAME`.
        let mut by_name = BTreeMap::new();
        for (config, offer) in self.configs(provider) {
            let Some(offer) = offer.filter(|offer| !offer.versions.is_empty()) else { continue };
            let [mut full, workerless] = profiles(&config.name_any(), &config.spec, &offer.versions);
            // A ProviderConfig can list the trait itself, if an externally managed Seed runs the workers.
            if !offer.runs_workers && !config.spec.traits.iter().any(|name| name == COMPUTE) {
                full.supported_traits.retain(|supported| supported.key() != Some(COMPUTE));
            }
            // The profiles stay published, because access to their Clusters needs them.
            let max_clusters = if offer.is_terminating { Some(0) } else { config.spec.max_clusters };
            for profile in [full, workerless] {
                let profile = Profile { max_clusters, seed_labels: offer.seeds.clone(), ..profile };
                by_name.insert(profile.name.clone(), profile);
            }
        }
        by_name.into_values().collect()
    }

    fn own_problems(&self, provider: &str) -> Option<Vec<String>> {
        let mut problems = Vec::new();
        let mut is_settled = true;
        for (config, offer) in self.configs(provider) {
            let name = config.name_any();
            match offer {
                Some(offer) => {
                    problems.extend(offer.problem.map(|problem| format!("ProviderConfig {name}: {problem}")))
                }
                None => {
                    // The ProviderConfig may be older than its ClusterProvider.
                    self.cache.queues.gardener_configs.add(ObjectKey::cluster_wide(name));
                    is_settled = false;
                }
            }
        }
        is_settled.then_some(problems)
    }

    fn is_remote(&self) -> bool {
        true
    }

    async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let cluster = self.cluster(context)?;
        // The Shoot keeps its selector while the garden cannot be read.
        let seed_requirements = ShootReport::of(&cluster).and_then(|report| report.seed_requirements);
        let mut report = ShootReport { name: shoots::name(context), seed_requirements, ..ShootReport::default() };
        let mut resync = RESYNC_INTERVAL;
        let health = match self.ensure_shoot(context, &cluster, &mut report).await {
            Ok(health) => health,
            Err(Fault::Retry(error)) => return Err(error),
            // A Shoot outlasts an outage of its garden, and must go on granting and revoking access.
            Err(Fault::Reported(Reason::Unreachable, message))
                if let Some(health) = self.probe_health(context, &cluster).await =>
            {
                report.problem = Some(message);
                resync = OUTAGE_INTERVAL;
                health
            }
            Err(Fault::Reported(reason, message)) => Health::Unhealthy { reason, message },
        };

        self.write_report(&cluster, &report).await?;
        if matches!(health, Health::Healthy { .. }) {
            self.cache.queues.provisioning.add_after(ObjectKey::of(&cluster.metadata), resync);
        }
        Ok(health)
    }

    async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let shoot = self.locate(context).await?.and_then(|located| located.shoot).ok_or_else(|| absent(context))?;
        let cluster = self.cluster(context)?;
        Ok(self.health(context, &cluster, &json!(shoot)).await)
    }

    async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError> {
        let removal = match self.remove_shoot(context).await {
            Ok(removal) => removal,
            Err(Fault::Reported(reason, message)) => Removal::Waiting { reason, message },
            Err(Fault::Retry(error)) => return Err(error),
        };
        if removal != Removal::Gone && !context.forced {
            return Ok(removal);
        }
        self.delete_record(context).await?;
        self.tracked.lock().ignore_poison().remove(&context.uid);
        Ok(Removal::Gone)
    }

    async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError> {
        let tracked = self.tracked.lock().ignore_poison().get(&context.uid).cloned();
        let remote = match tracked {
            Some(tracked) => tracked.admin.get(self.request_credentials(context)).await?,
            None => self.request_credentials(context).await?,
        };
        Ok(AdminAccess::foreign(remote.client, remote.endpoint))
    }
}

fn absent(context: &ClusterContext) -> ProviderError {
    ProviderError::Absent { namespace: context.namespace.clone(), name: context.name.clone() }
}
