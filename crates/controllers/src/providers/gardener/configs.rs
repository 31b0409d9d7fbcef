//! The controller that reads the versions for each ProviderConfig from its garden, and checks its template there.

use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::SeedSelector;
use allotment_api::gardener::{GardenerConfig, GardenerConfigSpec, PACKAGE};
use allotment_api::reasons::CatalogReason;
use allotment_api::requests::SupportedVersion;
use allotment_core::agent::workers::workers;
use allotment_core::providers::gardener::machines::{machine_seeds, template_spec};
use allotment_core::providers::gardener::{CloudProfileSource, SeedLabels, candidate_seeds, offered_versions};
use allotment_framework::{ConcurrencyKey, Next, ObjectKey, Reconcile, ReconcileError, is_not_found, redacted_error};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use kube::ResourceExt;
use serde::Deserialize as _;
use serde_json::Value;

use super::Gardener;
use super::garden::{Address, Garden};
use super::templates::{Sample, TemplateError};

/// Interval for the platform's own API, and for a garden whose cloud profile cannot be read.
const SHORT_PROBE_INTERVAL: Duration = Duration::from_secs(2);
const REMOTE_PROBE_INTERVAL: Duration = Duration::from_secs(30);

/// The state of a ProviderConfig.
#[derive(Clone, Default)]
pub(super) struct Offer {
    /// The versions that were last read. They are kept during an outage, so that the profiles are not withdrawn.
    pub(super) versions: Vec<SupportedVersion>,
    /// The Seeds of another garden that the Shoots can get. They are kept too.
    pub(super) seeds: Vec<SeedLabels>,
    pub(super) problem: Option<String>,
    /// Whether the garden gives nodes to the template's worker pools.
    pub(super) runs_workers: bool,
    /// Whether the cloud profile or its parent is being deleted, so that the garden rejects new Shoots.
    pub(super) is_terminating: bool,
    garden: Option<Arc<Garden>>,
    /// The last samples that the garden has accepted. While they stay the same, the provider only reads.
    accepted: Vec<Sample>,
}

impl Offer {
    fn publishes_same_as(&self, other: &Offer) -> bool {
        self.versions == other.versions
            && self.seeds == other.seeds
            && self.problem == other.problem
            && self.runs_workers == other.runs_workers
    }
}

pub(super) struct GardenerConfigController(pub(super) Arc<Gardener>);

#[async_impl]
impl Reconcile for GardenerConfigController {
    fn name(&self) -> &'static str {
        "gardener-configs"
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        Some(ConcurrencyKey::new(PACKAGE, &key.name))
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let Gardener { cache, offers, .. } = self.0.as_ref();
        let Some(config) = self.served_config(key) else {
            offers.lock().ignore_poison().remove(&key.name);
            return Ok(Next::Change);
        };
        let offer = offers.lock().ignore_poison().get(&key.name).cloned();
        let mut offer = offer.or_else(|| self.published_offer(&config)).unwrap_or_default();
        let probed = self.probe(&config.spec, &mut offer).await;
        let is_slow = probed.is_ok() && config.spec.garden_kubeconfig_ref.is_some();
        offer.problem = match probed {
            Ok(garden) => self.check_template(&config, &garden, &mut offer).await.err().map(|it| it.to_string()),
            Err(problem) => Some(problem),
        };
        offer.runs_workers = self.runs_workers(&config.spec, &offer.versions);
        let old = offers.lock().ignore_poison().insert(key.name.clone(), offer.clone());
        if old.is_none_or(|old| !old.publishes_same_as(&offer)) {
            cache.queues.providers.add(ObjectKey::cluster_wide(&config.spec.provider_ref));
        }
        Ok(Next::After(if is_slow { REMOTE_PROBE_INTERVAL } else { SHORT_PROBE_INTERVAL }))
    }
}

impl GardenerConfigController {
    /// Returns the ProviderConfig, unless it belongs to an external provider of the same API group.
    fn served_config(&self, key: &ObjectKey) -> Option<Arc<GardenerConfig>> {
        let state = self.0.cache.read();
        let config = state.gardener_configs.get(key)?;
        let provider = state.providers.get(&ObjectKey::cluster_wide(&config.spec.provider_ref))?;
        (provider.spec.package == PACKAGE).then(|| config.clone())
    }

    /// Returns the versions and Seeds in the provider's status, which outlast a restart during an outage.
    fn published_offer(&self, config: &GardenerConfig) -> Option<Offer> {
        let (state, name) = (self.0.cache.read(), config.name_any());
        let provider = state.providers.get(&ObjectKey::cluster_wide(&config.spec.provider_ref))?;
        let mut profiles = provider.status.as_ref()?.profiles.iter();
        let profile = profiles.find(|it| it.provider_config_ref.as_ref().is_some_and(|config| config.name == name))?;
        Some(Offer {
            versions: profile.supported_versions.clone(),
            seeds: profile.seed_labels.clone(),
            ..Offer::default()
        })
    }

    fn runs_workers(&self, config: &GardenerConfigSpec, versions: &[SupportedVersion]) -> bool {
        if config.garden_kubeconfig_ref.is_some() {
            return true;
        }
        let template = &config.shoot_template;
        let seeds: Vec<_> = machine_seeds(template, self.0.cache.read().index.placement())
            .into_iter()
            .map(ResourceExt::name_any)
            .collect();
        let can_run = |seed: &String| versions.iter().any(|it| !self.0.agent.cannot_start_nodes(seed, &it.version));
        workers(&template_spec(template)).iter().any(|worker| worker.minimum > Some(0)) && seeds.iter().any(can_run)
    }

    async fn check_template(
        &self,
        config: &GardenerConfig,
        garden: &Garden,
        offer: &mut Offer,
    ) -> Result<(), TemplateError> {
        let samples = self.0.render_samples(config, &offer.versions);
        if samples == offer.accepted {
            return Ok(());
        }
        for sample in &samples {
            sample.check(garden).await?;
        }
        offer.accepted = samples;
        Ok(())
    }

    /// Reads the versions and the Seeds, and returns the garden if it offers any.
    async fn probe(&self, config: &GardenerConfigSpec, offer: &mut Offer) -> Result<Arc<Garden>, String> {
        let CloudProfileSource { label, path, pointer, is_private } = CloudProfileSource::of(&config.shoot_template)?;
        let garden = self.0.gardens.connect(&Address::of(config)).await.map_err(|error| redacted_error(&error))??;
        offer.garden = Some(garden.clone());
        let profile = match garden.read(&path).await {
            Ok(profile) => profile,
            Err(_) if is_private && garden.lacks_private_profiles().await => {
                offer.versions.clear();
                return Err(format!(
                    "spec.shootTemplate.spec.cloudProfile: Gardener has no kind PrivateCloudProfile; create a \
                     NamespacedCloudProfile in namespace {} of the garden, and name that instead",
                    garden.namespace
                ));
            }
            Err(error) if is_not_found(&error) => {
                offer.versions.clear();
                return Err(format!("the garden has no {label}; create it, or correct spec.shootTemplate"));
            }
            Err(error) => return Err(format!("cannot read {label} from the garden: {}", redacted_error(&error))),
        };
        let spec = profile.pointer(pointer).unwrap_or(&Value::Null);
        // The profiles must not appear without their Seeds, or a project with SeedBindings would be denied.
        offer.seeds = read_seeds(config, &garden, spec).await?;
        offer.versions = offered_versions(spec, self.0.env.now());

        let mut conditions = profile["status"]["conditions"].as_array().into_iter().flatten();
        offer.is_terminating = profile["metadata"]["deletionTimestamp"].is_string()
            || conditions.any(|condition| condition["reason"] == CatalogReason::ParentDeleting.as_str());
        if offer.is_terminating {
            return Err(format!("{label} or its parent is being deleted; name another one in spec.shootTemplate"));
        }
        match offer.versions.is_empty() {
            true => Err(format!("{label} has no unexpired Kubernetes version; add one")),
            false => Ok(garden),
        }
    }
}

/// Returns the Seeds that the template's Shoots can get in another garden. `profile` is the cloud profile's spec.
async fn read_seeds(config: &GardenerConfigSpec, garden: &Garden, profile: &Value) -> Result<Vec<SeedLabels>, String> {
    if garden.is_own() {
        return Ok(Vec::new());
    }
    let seeds = garden.seeds().await;
    let seeds = seeds.map_err(|error| format!("cannot list the garden's Seeds: {}", redacted_error(&error)))?;
    let selector = SeedSelector::deserialize(&profile["seedSelector"]).unwrap_or_default();
    Ok(candidate_seeds(&config.shoot_template, &selector, &seeds))
}
