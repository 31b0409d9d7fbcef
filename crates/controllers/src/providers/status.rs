//! Reconciles built-in and external ClusterProviders, following the plans of `allotment_core::providers`.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::names::KIND_OPT_IN;
use allotment_api::reasons::EventReason;
use allotment_api::reasons::ProviderReason;
use allotment_api::requests::{AccessType, ClusterProvider, NameRef, Profile, SupportedTrait, SupportedVersion};
use allotment_api::traits;
use allotment_core::instance::NotHolder;
use allotment_core::metadata::annotation;
use allotment_core::providers::{
    Package, PackageRef, ProviderObserved, ProviderPlan, Readiness, Refusal, Removal, decide_provider, external_group,
    is_served,
};
use allotment_framework::{ConcurrencyKey, Env, Next, ObjectKey, Reconcile, ReconcileError, emit_warning};
use allotment_macros::async_impl;
use kube::{Client, ResourceExt};

use super::external::RECHECK_INTERVAL;
use super::{Config, OfferedProfile, ProviderRegistry};
use crate::area::Executor;
use crate::requests::cache::{LOCAL, RequestsCache, State};

const MANAGER: &str = "allot-providers";
/// Maximum steps per reconcile. A new ClusterProvider needs two.
const MAX_STEPS: usize = 8;
/// Requeue delay while a provider's process is stopping.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The controller for ClusterProviders.
pub struct ProviderController {
    client: Client,
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    providers: Arc<ProviderRegistry>,
    env: Env,
}

impl ProviderController {
    /// Creates the controller.
    pub fn new(client: Client, cache: Arc<RequestsCache>, providers: Arc<ProviderRegistry>, env: Env) -> Self {
        let executor = Executor::new(client.clone(), MANAGER, cache.clone());
        ProviderController { client, executor, cache, providers, env }
    }

    /// Returns the provider's ProviderConfigs in name order.
    fn configs(&self, package: &str, provider: &str) -> Vec<Config> {
        self.cache.read().configs_of(package, provider)
    }

    /// Observes the provider's package, starting it first if it is external. Returns `None` until its state is known.
    async fn observe(
        &self,
        provider: &ClusterProvider,
        readiness: &Readiness,
    ) -> Result<Option<Package>, ReconcileError> {
        let name = provider.name_any();
        let package = provider.spec.package.as_str();
        if let Some(built_in) = self.providers.by_package(package) {
            let Some(problems) = built_in.own_problems(&name) else { return Ok(None) };
            let mut offers = built_in.offers(&self.configs(built_in.package(), &name));
            offers.unusable.extend(problems);
            let publish = |offer: OfferedProfile| {
                let opt_in_trait = self.opt_in_trait(package, &offer.config);
                publish(offer, opt_in_trait)
            };
            let profiles = offers.profiles.into_iter().map(publish).chain(built_in.own_profiles(&name)).collect();
            let package = Package::BuiltIn { readiness: readiness.clone(), profiles, unusable: offers.unusable };
            return Ok(offers.settled.then_some(package));
        }
        let built_in = self.providers.packages();
        let Some(external) = self.providers.external() else {
            let refusal = external_group(&name, PackageRef::parse(package), &built_in).err();
            return Ok(Some(Package::Refused(refusal.unwrap_or_else(|| Refusal::no_provider_dir(package)))));
        };
        match external.admit(&name, package, &built_in) {
            Err(refusal) => Ok(Some(Package::Refused(refusal))),
            Ok(_) if self.providers.instance.awaits_takeover(&provider.metadata).await? => {
                external.halt(&name).await?;
                let reason = ProviderReason::PackageNotAllowed;
                let message = NotHolder::Restored.to_string();
                Ok(Some(Package::Refused(Refusal { reason, message, may_pass: true })))
            }
            Ok(group) => {
                let run = external.serve(provider, group).await?;
                Ok(Some(Package::Outside { heartbeat: external.heartbeat(&name), run }))
            }
        }
    }

    fn opt_in_trait(&self, package: &str, config: &str) -> Option<&'static str> {
        let state = self.cache.read();
        match package {
            LOCAL => state.simulates_rollouts(config).then_some(traits::SIMULATED_ROLLOUTS),
            super::KIND => {
                let config = state.kind_configs.get(&ObjectKey::cluster_wide(config))?;
                (annotation(&config.metadata, KIND_OPT_IN) == Some("true")).then_some(traits::KIND)
            }
            _ => None,
        }
    }

    /// Removes the process and identity of an external provider. Returns whether the removal is complete.
    async fn remove_external(&self, name: &str, deleted: bool) -> Result<bool, ReconcileError> {
        match self.providers.external().filter(|external| external.has_resources(name)) {
            Some(external) => Ok(external.remove(name, deleted).await? == Removal::Gone),
            None => Ok(true),
        }
    }

    async fn decide(&self, key: &ObjectKey, readiness: &Readiness) -> Result<Option<ProviderPlan>, ReconcileError> {
        let Some(provider) = self.cache.read().providers.get(key).cloned() else { return Ok(None) };
        let clusters: Vec<ObjectKey> = self.cache.read().index.clusters_of_provider(&key.name).cloned().collect();
        let package = if is_served(&provider, !clusters.is_empty()) {
            match self.observe(&provider, readiness).await? {
                Some(package) => package,
                None => return Ok(None),
            }
        } else {
            // The next plan only changes the finalizer, so the package does not matter.
            Package::BuiltIn { readiness: readiness.clone(), profiles: Vec::new(), unusable: Vec::new() }
        };
        let now = self.env.now();
        Ok(Some(decide_provider(&ProviderObserved { provider: &provider, package, clusters: &clusters, now })))
    }

    /// Removes an external provider that is no longer needed, or only stops its process if the package is temporarily
    /// not allowed. Returns whether that is complete.
    async fn stop_obsolete(&self, key: &ObjectKey) -> Result<bool, ReconcileError> {
        let provider = self.cache.read().providers.get(key).cloned();
        let Some(provider) = provider else { return self.remove_external(&key.name, true).await };
        let package = provider.spec.package.as_str();
        let Some(external) = self.providers.external().filter(|_| self.providers.by_package(package).is_none()) else {
            return self.remove_external(&key.name, false).await;
        };
        match external.admit(&key.name, package, &self.providers.packages()) {
            Ok(_) => Ok(true),
            Err(refusal) if refusal.retains_state() => Ok(external.halt(&key.name).await? == Removal::Gone),
            Err(_) => self.remove_external(&key.name, false).await,
        }
    }
}

fn publish(mut offer: OfferedProfile, opt_in_trait: Option<&str>) -> Profile {
    offer.traits.extend(opt_in_trait.map(str::to_owned));
    let version =
        |offer: super::OfferedVersion| SupportedVersion { version: offer.version, deprecated: offer.deprecated };
    let types = offer.oidc.as_ref().map(|_| vec![AccessType::Token, AccessType::Oidc]);
    Profile {
        name: offer.name,
        provider_config_ref: Some(NameRef { name: offer.config }),
        supported_versions: offer.versions.into_iter().map(version).collect(),
        supported_traits: offer
            .traits
            .into_iter()
            .map(|name| SupportedTrait { trait_: Some(name), name: None })
            .collect(),
        max_clusters: offer.max_clusters,
        access_types: types.unwrap_or_default(),
        oidc: offer.oidc,
        opt_in_trait: opt_in_trait.map(str::to_owned),
        ..Profile::default()
    }
}

#[async_impl]
impl Reconcile for ProviderController {
    fn name(&self) -> &'static str {
        "clusterproviders"
    }

    /// Limits providers whose readiness check can run a slow program.
    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        let package = self.cache.read().providers.get(key).map(|found| found.spec.package.clone())?;
        let remote = self.providers.by_package(&package).is_some_and(|provider| provider.is_remote());
        remote.then(|| ConcurrencyKey::new(package, key.name.as_str()))
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let package = self.cache.read().providers.get(key).map(|found| found.spec.package.clone());
        let built_in = package.and_then(|package| self.providers.by_package(&package));
        let (readiness, again) = match built_in {
            Some(built_in) => built_in.readiness().await,
            None => (Readiness::Ready, Some(RECHECK_INTERVAL)),
        };
        if !self.stop_obsolete(key).await? {
            return Ok(Next::After(STOP_POLL_INTERVAL));
        }
        for _ in 0..MAX_STEPS {
            let Some(plan) = self.decide(key, &readiness).await? else { return Ok(Next::Change) };
            if let ProviderPlan::Done { again: Some(heartbeat_due) } = plan {
                return Ok(Next::After(again.map_or(heartbeat_due, |again| again.min(heartbeat_due))));
            }
            if let ProviderPlan::RemoveFinalizer { told: warning, .. } = &plan {
                if !self.remove_external(&key.name, true).await? {
                    return Ok(Next::After(STOP_POLL_INTERVAL));
                }
                let provider = self.cache.read().providers.get(key).cloned();
                if let (Some(provider), Some(warning)) = (provider, warning) {
                    let reason = EventReason::DeletedByForce;
                    emit_warning(&self.client, &self.env, provider.as_ref(), reason, warning).await?;
                }
            }
            let Some(write) = plan.write() else { break };
            self.executor.apply(write).await?;
            if matches!(plan, ProviderPlan::RemoveFinalizer { .. }) {
                break;
            }
        }
        Ok(again.map_or(Next::Change, Next::After))
    }
}
