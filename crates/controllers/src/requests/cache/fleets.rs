//! Finds the ProviderConfig and the Clusters of a fleet, and enqueues the fleet when they change.

use std::sync::Arc;

use allotment_api::controlplanes::NestedConfig;
use allotment_api::gardener::{self, GardenerConfig};
use allotment_api::requests::{Cluster, ExistingConfig, FleetRelease, KindConfig, ProviderConfig};
use allotment_core::fleet::is_member;
use allotment_framework::{Change, ObjectKey};

use super::{EXISTING, KIND, LOCAL, NESTED, Queues, State};

/// A ProviderConfig kind that has `spec.release`.
pub(crate) trait FleetConfig {
    fn provider_ref(&self) -> &str;
    fn release(&self) -> Option<&FleetRelease>;
}

macro_rules! impl_fleet_config {
    ($($kind:ty),+) => {$(
        impl FleetConfig for $kind {
            fn provider_ref(&self) -> &str {
                &self.spec.provider_ref
            }

            fn release(&self) -> Option<&FleetRelease> {
                self.spec.release.as_ref()
            }
        }
    )+};
}

impl_fleet_config!(ProviderConfig, ExistingConfig, KindConfig, GardenerConfig);

impl FleetConfig for NestedConfig {
    fn provider_ref(&self) -> &str {
        &self.spec.provider_ref
    }

    fn release(&self) -> Option<&FleetRelease> {
        self.spec.release.as_ref()
    }
}

impl State {
    /// Returns the name of a Cluster's ProviderConfig. Only `gardener` publishes profiles under other names.
    fn config_name<'a>(&'a self, cluster: &'a Cluster) -> &'a str {
        let reference = &cluster.spec.cluster_provider_ref;
        let config = self.gardener_config(&reference.name, &reference.profile);
        config.and_then(|config| config.metadata.name.as_deref()).unwrap_or(&reference.profile)
    }

    fn fleet_key(&self, cluster: &Cluster) -> ObjectKey {
        ObjectKey::new(cluster.spec.cluster_provider_ref.name.clone(), self.config_name(cluster))
    }

    pub(crate) fn fleet_config(&self, fleet: &ObjectKey) -> Option<&dyn FleetConfig> {
        let key = ObjectKey::cluster_wide(fleet.name.clone());
        let config: &dyn FleetConfig = match self.index.provider(&fleet.namespace)?.spec.package.as_str() {
            LOCAL => &**self.configs.get(&key)?,
            EXISTING => &**self.existing_configs.get(&key)?,
            KIND => &**self.kind_configs.get(&key)?,
            NESTED => &**self.nested_configs.get(&key)?,
            gardener::PACKAGE => &**self.gardener_configs.get(&key)?,
            _ => return None,
        };
        (config.provider_ref() == fleet.namespace).then_some(config)
    }

    pub(crate) fn fleet_clusters(&self, fleet: &ObjectKey) -> Vec<Arc<Cluster>> {
        let clusters = self.index.clusters_of_provider(&fleet.namespace).filter_map(|key| self.clusters.get(key));
        clusters.filter(|cluster| self.config_name(cluster) == fleet.name).cloned().collect()
    }

    /// Returns whether the Cluster's ProviderConfig has a release.
    pub(crate) fn needs_release(&self, cluster: &Cluster) -> bool {
        self.fleet_config(&self.fleet_key(cluster)).is_some_and(|config| config.release().is_some())
    }

    /// Returns whether the ProviderConfig of the provider `local` with this name simulates rollouts.
    pub(crate) fn simulates_rollouts(&self, config: &str) -> bool {
        self.configs.get(&ObjectKey::cluster_wide(config)).is_some_and(|config| config.spec.simulate_rollouts)
    }
}

/// Enqueues the fleet of a changed ProviderConfig.
pub(super) fn enqueue_config<K: FleetConfig>(queues: &Queues, change: &Change<K>) {
    for config in [&change.before, &change.after].into_iter().flatten() {
        queues.fleets.add(ObjectKey::new(config.provider_ref(), change.key.name.clone()));
    }
}

/// Enqueues the fleet of a changed Cluster, if it has one.
pub(super) fn enqueue_cluster(state: &State, queues: &Queues, change: &Change<Cluster>) {
    let versions = [&change.before, &change.after].into_iter().flatten();
    for cluster in versions.filter(|cluster| is_member(cluster) || state.needs_release(cluster)) {
        queues.fleets.add(state.fleet_key(cluster));
    }
}
