//! The kinds that the provider `gardener` reads. They are watched only if that provider is enabled.

use std::sync::Arc;

use allotment_api::gardener::{ClusterConfig, GardenerConfig, PACKAGE};
use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_core::dependents::Item;
use allotment_core::providers::gardener::WORKERLESS_SUFFIX;
use allotment_framework::{Change, ObjectCache, ObjectKey, Queue};

use super::kinds::{link_config, provisioned_in};
use super::{Queues, RequestsCache, State};
use crate::area::Cached;

impl Cached<State> for GardenerConfig {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.gardener_configs
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index_labels(PACKAGE, change);
        link_config(state, change, |GardenerConfig { spec, .. }| {
            let target = match &spec.garden_kubeconfig_ref {
                Some(it) => Item::Secret(ObjectKey::new(it.namespace.as_deref().unwrap_or(SYSTEM_NAMESPACE), &it.name)),
                None => Item::Namespace(spec.shoot_template.metadata.namespace.clone()),
            };
            (&spec.provider_ref, target)
        });
        state.index.set_gardener_config(&change.key.name, change.after.as_ref().map(|config| &config.spec));
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.gardener_configs)
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        super::fleets::enqueue_config(queues, change);
        for config in [&change.before, &change.after].into_iter().flatten() {
            let provider = &config.spec.provider_ref;
            queues.providers.add(ObjectKey::cluster_wide(provider));
            state.index.clusters_of_provider(provider).for_each(|key| queues.provisioning.add(key.clone()));
        }
    }
}

impl Cached<State> for ClusterConfig {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.cluster_configs
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        for (key, cluster) in state.clusters.in_namespace(&change.key.namespace) {
            if cluster.spec.cluster_config_ref.as_ref().is_some_and(|config| config.name == change.key.name) {
                queues.provisioning.add(key.clone());
            }
        }
    }
}

impl State {
    /// Returns the ProviderConfig behind a profile of a `gardener` provider. An exact name takes precedence.
    pub(crate) fn gardener_config(&self, provider: &str, profile: &str) -> Option<&Arc<GardenerConfig>> {
        let names = [profile].into_iter().chain(profile.strip_suffix(WORKERLESS_SUFFIX));
        let mut configs = names.filter_map(|name| self.gardener_configs.get(&ObjectKey::cluster_wide(name)));
        configs.find(|config| config.spec.provider_ref == provider)
    }
}

impl RequestsCache {
    /// Checks the kubeconfigs that were issued for a Cluster, because its endpoint or CA may have changed.
    pub(crate) fn recheck_access(&self, cluster: &ObjectKey) {
        let mut guard = self.write();
        let state = &mut *guard;
        for (key, access) in state.access.iter() {
            if provisioned_in(access).is_some_and(|(key, _)| key == *cluster) {
                state.needs_drift_check.insert(key.clone());
                self.queues.access.add(key.clone());
            }
        }
    }
}
