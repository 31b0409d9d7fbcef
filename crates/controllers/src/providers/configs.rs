//! Probes the infrastructure behind each ProviderConfig, and enqueues its dependents when the result changes.

use std::sync::Arc;

use allotment_framework::{ConcurrencyKey, Next, ObjectKey, Reconcile, ReconcileError};
use allotment_macros::async_impl;

use super::ProviderRegistry;
use crate::requests::cache::RequestsCache;

/// The controller for ProviderConfigs. A key's namespace holds the provider package.
pub(crate) struct ConfigController {
    cache: Arc<RequestsCache>,
    providers: Arc<ProviderRegistry>,
}

impl ConfigController {
    pub(crate) fn new(cache: Arc<RequestsCache>, providers: Arc<ProviderRegistry>) -> Self {
        ConfigController { cache, providers }
    }
}

#[async_impl]
impl Reconcile for ConfigController {
    fn name(&self) -> &'static str {
        "providerconfigs"
    }

    fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
        let provider = self.providers.by_package(&key.namespace)?;
        let owner = || self.cache.read().config(&key.namespace, &key.name).map(|config| config.provider);
        provider.is_remote().then(|| ConcurrencyKey::new(owner().unwrap_or_default(), key.to_string()))
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let Some(provider) = self.providers.by_package(&key.namespace) else { return Ok(Next::Change) };
        let Some(config) = self.cache.read().config(&key.namespace, &key.name) else {
            provider.forget(&key.name);
            return Ok(Next::Change);
        };
        let outcome = provider.look(&config).await?;
        if outcome.changed {
            self.cache.config_changed(&config);
        }
        Ok(outcome.again.map_or(Next::Change, Next::After))
    }
}
