//! A tenant's compiled webhooks and policies. They are loaded by the first write after a change.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLock};

use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{ListQuery, Resource, Revision, Scope};

use super::policy::{Binding, BoundPolicy, Policy};
use super::webhook::Webhook;
use crate::builtin::admissionregistration::GROUP;
use crate::endpoints::api_error;
use crate::server::{Component, Context};
use crate::status::ApiError;

/// Returns whether objects of this resource configure dynamic admission.
pub(crate) fn is_configuration(resource: &Resource) -> bool {
    resource.as_str().strip_suffix(GROUP).is_some_and(|plural| plural.ends_with('.'))
}

/// The webhooks and policies of a tenant, in the order of their names.
#[derive(Debug, Default)]
pub(super) struct Configuration {
    pub(super) mutating_webhooks: Compiled<Vec<Webhook>>,
    pub(super) validating_webhooks: Compiled<Vec<Webhook>>,
    pub(super) mutating_policies: Policies,
    pub(super) validating_policies: Policies,
}

/// Compiled objects by name, each with the revision from which it was compiled.
pub(super) type Compiled<T> = BTreeMap<Arc<str>, (Revision, Arc<T>)>;

/// The policies of one kind and their bindings.
#[derive(Debug, Default)]
pub(super) struct Policies {
    policies: Compiled<Policy>,
    bindings: Compiled<Binding>,
    /// The policies that have bindings.
    pub(super) bound: Vec<BoundPolicy>,
}

/// The cache of a tenant's [`Configuration`].
#[derive(Debug, Default)]
pub(crate) struct ConfigurationCache {
    /// The number of invalidations.
    generation: AtomicU64,
    loaded: RwLock<Option<Loaded>>,
    /// Held while loading, so that concurrent writes compile once.
    loading: tokio::sync::Mutex<()>,
}

#[derive(Clone, Debug)]
struct Loaded {
    generation: u64,
    /// `None` if the tenant has no webhooks and no policies.
    configuration: Option<Arc<Configuration>>,
}

impl ConfigurationCache {
    /// Makes the next write load the configuration again.
    pub(crate) fn invalidate(&self) {
        self.generation.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns a configuration that reflects all earlier invalidations, or `None` if it is empty.
    pub(super) async fn get(&self, cx: &Context) -> Result<Option<Arc<Configuration>>, ApiError> {
        let required = self.generation.load(Ordering::Acquire);
        match self.loaded() {
            Some(loaded) if loaded.generation >= required => Ok(loaded.configuration),
            _ => Box::pin(self.reload(cx, required)).await,
        }
    }

    fn loaded(&self) -> Option<Loaded> {
        self.loaded.read().ignore_poison().clone()
    }

    async fn reload(&self, cx: &Context, required: u64) -> Result<Option<Arc<Configuration>>, ApiError> {
        let _loading = self.loading.lock().await;
        let previous = match self.loaded() {
            Some(loaded) if loaded.generation >= required => return Ok(loaded.configuration),
            loaded => loaded.and_then(|loaded| loaded.configuration).unwrap_or_default(),
        };
        // Read the generation first, so that a change during the lists causes another load.
        let generation = self.generation.load(Ordering::Acquire);
        let configuration = Configuration::load(cx, &previous).await?;
        let configuration = (!configuration.is_empty()).then(|| Arc::new(configuration));
        let loaded = Loaded { generation, configuration: configuration.clone() };
        *self.loaded.write().ignore_poison() = Some(loaded);
        Ok(configuration)
    }
}

impl Configuration {
    async fn load(cx: &Context, previous: &Self) -> Result<Self, ApiError> {
        let is_enabled = |plugin| cx.server.options().is_enabled(plugin);
        let mut loaded = Configuration::default();
        if is_enabled(Component::MutatingAdmissionWebhook) {
            loaded.mutating_webhooks =
                load(cx, "mutatingwebhookconfigurations", &previous.mutating_webhooks, Webhook::all_of).await?;
        }
        if is_enabled(Component::ValidatingAdmissionWebhook) {
            loaded.validating_webhooks =
                load(cx, "validatingwebhookconfigurations", &previous.validating_webhooks, Webhook::all_of).await?;
        }
        if is_enabled(Component::MutatingAdmissionPolicy) {
            loaded.mutating_policies = Policies::load(cx, "mutating", &previous.mutating_policies).await?;
        }
        if is_enabled(Component::ValidatingAdmissionPolicy) {
            loaded.validating_policies = Policies::load(cx, "validating", &previous.validating_policies).await?;
        }
        Ok(loaded)
    }

    fn is_empty(&self) -> bool {
        [&self.mutating_webhooks, &self.validating_webhooks].iter().all(|webhooks| webhooks.is_empty())
            && [&self.mutating_policies, &self.validating_policies].iter().all(|kind| kind.policies.is_empty())
    }
}

impl Policies {
    async fn load(cx: &Context, phase: &str, previous: &Self) -> Result<Self, ApiError> {
        let policies = load(cx, &format!("{phase}admissionpolicies"), &previous.policies, Policy::new).await?;
        let bindings = load(cx, &format!("{phase}admissionpolicybindings"), &previous.bindings, Binding::new).await?;
        let mut by_policy: BTreeMap<&str, Vec<Arc<Binding>>> = BTreeMap::new();
        for (_, binding) in bindings.values() {
            by_policy.entry(&binding.policy).or_default().push(Arc::clone(binding));
        }
        let bound = by_policy
            .into_iter()
            .filter_map(|(name, bindings)| Some(BoundPolicy { policy: Arc::clone(&policies.get(name)?.1), bindings }))
            .collect();
        Ok(Policies { policies, bindings, bound })
    }
}

/// Lists a resource and compiles the objects that have changed since `previous`.
async fn load<T: Send + Sync + 'static>(
    cx: &Context,
    plural: &str,
    previous: &Compiled<T>,
    compile: fn(&Map) -> T,
) -> Result<Compiled<T>, ApiError> {
    let scope = Scope { tenant: cx.tenant.tenant.clone(), resource: Resource::new(plural, GROUP), namespace: None };
    let page = cx.server.store().list(ListQuery { scope, at: None, after: None, limit: 0 }).await;
    let mut compiled = Compiled::new();
    for entry in page.map_err(|error| api_error(&error))?.entries {
        let unchanged = previous.get(&entry.name).filter(|(revision, _)| *revision == entry.revision);
        let value = match unchanged.map(|(_, value)| Arc::clone(value)).or_else(|| cx.tenant.inherited.get(&entry)) {
            Some(known) => known,
            None => {
                cx.meter.spend(entry.body_len()).await;
                let Ok(Value::Object(object)) = json::parse(&entry.body()) else {
                    return Err(ApiError::internal(format!("failed to decode {plural} {:?}", entry.name)));
                };
                cx.tenant.inherited.share(&entry, Arc::new(cx.compute(|| compile(&object)).await))
            }
        };
        compiled.insert(Arc::clone(&entry.name), (entry.revision, value));
    }
    Ok(compiled)
}
