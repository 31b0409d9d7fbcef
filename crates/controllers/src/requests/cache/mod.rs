//! The cache of the requests area: its objects, the index that decisions read, and the work queues.

mod access_inputs;
mod access_secret;
mod fleets;
mod gardener;
mod hosts;
mod kinds;
mod kubeconfig;
mod local_nodes;
mod nested;
mod placement;
mod provider_config;
mod snapshots;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, RwLockWriteGuard, Weak};
use std::time::Duration;

use allotment_api::controlplanes::NestedConfig;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::gardener::{ClusterConfig, GardenerConfig};
use allotment_api::hosts::HostConfig;
use allotment_api::names::{SYSTEM_NAMESPACE, provider_object};
use allotment_api::nodes::NodePool;
use allotment_api::requests::{
    AccessPolicy, AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, ClusterSnapshot,
    ExistingConfig, KindConfig, ObjectRef, ProviderConfig, Purpose, TraitEquivalence, UserBlock,
};
use allotment_api::restored::id_of;
use allotment_core::access::departures::DepartureSource;
use allotment_core::requests::{QueueOrder, Rank, RequestIndex, Step, schedule_with_waiting};
use allotment_framework::{Change, MAX_CONCURRENCY, ObjectCache, ObjectKey, Queue};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt;

use crate::admission_check::Trust;
use crate::area::{Cache, CacheState, DecisionLog};
use crate::contract::records::{shoot_name_of, uid_hash};
pub(crate) use access_secret::{AccessSecret, OPAQUE, is_opaque};
pub use kubeconfig::kubeconfig_fault;
pub(crate) use placement::watch_placement;
pub(crate) use provider_config::NESTED;
pub use provider_config::{AsConfig, Config, ConfigSettings, EXISTING, KIND, LOCAL};

/// Maximum number of queued new requests added to a scheduling batch. This is twenty per Cluster for a hundred
/// Clusters. It is limited because the request that runs the batch waits for all of its writes.
const MAX_NEW_PER_BATCH: usize = 2048;

/// One queue per controller.
#[derive(Debug, Default)]
pub struct Queues {
    /// ClusterRequests: new ones first, then by priority and age.
    pub requests: Arc<Queue<ObjectKey, Option<Rank>>>,
    /// ClusterRequests that have a lifetime, or had one.
    pub(crate) expiry: Arc<Queue<ObjectKey>>,
    /// Clusters, for the lifecycle controller.
    pub clusters: Arc<Queue<ObjectKey>>,
    /// Clusters, for the provisioning controller.
    pub provisioning: Arc<Queue<ObjectKey>>,
    /// Clusters, for the cleanup controller.
    pub cleanup: Arc<Queue<ObjectKey>>,
    pub access: Arc<Queue<ObjectKey>>,
    /// UserBlocks and Projects that have pending departures. The key of a Project has no namespace.
    pub(crate) departures: Arc<Queue<ObjectKey>>,
    /// Purposes, for the spares controller.
    pub purposes: Arc<Queue<ObjectKey>>,
    pub providers: Arc<Queue<ObjectKey>>,
    /// ProviderConfigs. The key's namespace holds the provider package.
    pub configs: Arc<Queue<ObjectKey>>,
    /// Fleets, by ProviderConfig. The key's namespace holds the ClusterProvider.
    pub(crate) fleets: Arc<Queue<ObjectKey>>,
    pub(crate) gardener_configs: Arc<Queue<ObjectKey>>,
    pub(crate) hosts: Arc<Queue<ObjectKey>>,
    pub(crate) snapshots: Arc<Queue<ObjectKey>>,
}

impl Queues {
    fn add_departures(&self, change: &Change<impl DepartureSource>) {
        if change.after.as_ref().is_some_and(|source| !source.pending_departures().is_empty()) {
            self.departures.add(change.key.clone());
        }
    }
}

/// All objects that the controllers read.
#[derive(Debug, Default)]
pub struct State {
    /// The indexed view that decision functions read.
    pub index: RequestIndex,
    pub(crate) trust: Trust,
    pub requests: ObjectCache<ClusterRequest>,
    pub grants: ObjectCache<ClusterRequestGrant>,
    pub clusters: ObjectCache<Cluster>,
    pub purposes: ObjectCache<Purpose>,
    pub providers: ObjectCache<ClusterProvider>,
    /// ProviderConfigs of provider `local`.
    pub configs: ObjectCache<ProviderConfig>,
    /// ProviderConfigs of provider `existing`.
    pub existing_configs: ObjectCache<ExistingConfig>,
    /// ProviderConfigs of provider `kind`.
    pub kind_configs: ObjectCache<KindConfig>,
    /// ProviderConfigs of provider `nested`.
    pub(crate) nested_configs: ObjectCache<NestedConfig>,
    /// The control planes and pools of provider `nested`.
    pub(crate) control_planes: ObjectCache<NestedControlPlane>,
    pub(crate) node_pools: ObjectCache<NodePool>,
    /// ProviderConfigs and ClusterConfigs of provider `gardener`.
    pub(crate) gardener_configs: ObjectCache<GardenerConfig>,
    pub(crate) cluster_configs: ObjectCache<ClusterConfig>,
    /// ProviderConfigs of provider `virtual`.
    pub(crate) hosts: ObjectCache<HostConfig>,
    /// Whether the objects that reserve Seeds are watched.
    pub(crate) has_placement: bool,
    placement: placement::Objects,
    pub equivalences: ObjectCache<TraitEquivalence>,
    pub access: ObjectCache<AccessRequest>,
    /// The UID of a Cluster, and the key of each AccessRequest that is provisioned in it.
    access_by_cluster: BTreeSet<(String, ObjectKey)>,
    pub policies: ObjectCache<AccessPolicy>,
    pub(crate) blocks: ObjectCache<UserBlock>,
    pub(crate) snapshots: ObjectCache<ClusterSnapshot>,
    /// Namespaces, for their labels.
    pub namespaces: ObjectCache<Namespace>,
    /// Summaries of the AccessRequests' Secrets, without tokens.
    pub secrets: ObjectCache<AccessSecret>,
    /// Heartbeat Leases of external providers.
    pub heartbeats: ObjectCache<Lease>,
    /// Secret keys, by the AccessRequest in their owner reference.
    secrets_of: BTreeMap<ObjectKey, BTreeSet<ObjectKey>>,
    /// UIDs of Clusters that may hold leftovers which no status lists, because an access ended there or the list of
    /// leftovers was cleared.
    needs_sweep: BTreeSet<String>,
    /// `None` on a standby replica, so that only the leader records decisions.
    pub(crate) decisions: Option<DecisionLog>,
    /// The running providers. They own the cache, so a strong reference would form a cycle.
    pub(crate) registry: Weak<crate::providers::ProviderRegistry>,
    /// AccessRequests whose objects were changed, or whose cluster may have a new endpoint or CA.
    needs_drift_check: BTreeSet<ObjectKey>,
}

impl State {
    /// Creates an empty state. A Cluster that misses `provisioning_deadline` accepts no more requests.
    pub(crate) fn new(provisioning_deadline: Duration) -> Self {
        let seconds = i64::try_from(provisioning_deadline.as_secs()).unwrap_or(i64::MAX);
        // Enqueue more equivalent requests than there are workers, so that no worker idles when capacity frees up.
        let snapshot = RequestIndex::with_provisioning_deadline(seconds).with_representatives(2 * MAX_CONCURRENCY);
        State { index: snapshot.with_shoot_names(shoot_name_of).with_uid_hash(uid_hash), ..State::default() }
    }

    /// Returns the heartbeat Lease of an external provider.
    pub(crate) fn lease_of(&self, provider: &str) -> Option<Arc<Lease>> {
        self.heartbeats.get(&ObjectKey::new(SYSTEM_NAMESPACE, provider_object(provider))).cloned()
    }

    /// Returns the named ProviderConfig of a built-in package, unless it is terminating.
    pub fn config(&self, package: &str, name: &str) -> Option<Config> {
        let key = ObjectKey::cluster_wide(name);
        match package {
            LOCAL => self.configs.get(&key)?.as_config(),
            EXISTING => self.existing_configs.get(&key)?.as_config(),
            KIND => self.kind_configs.get(&key)?.as_config(),
            _ => None,
        }
    }

    /// Returns the ProviderConfigs of a ClusterProvider in name order.
    pub(crate) fn configs_of(&self, package: &str, provider: &str) -> Vec<Config> {
        fn all<K: AsConfig>(objects: &ObjectCache<K>) -> Vec<Config> {
            objects.iter().filter_map(|(_, config)| config.as_config()).collect()
        }
        let mut configs = match package {
            LOCAL => all(&self.configs),
            EXISTING => all(&self.existing_configs),
            KIND => all(&self.kind_configs),
            _ => Vec::new(),
        };
        configs.retain(|config| config.provider == provider);
        configs
    }

    /// Returns an AccessRequest's Secret, or else a Secret of an earlier AccessRequest with the same name.
    pub fn secret_of(&self, request: &ObjectKey, uid: &str) -> Option<&Arc<AccessSecret>> {
        let named = || self.secrets_of.get(request).into_iter().flatten().filter_map(|key| self.secrets.get(key));
        named().find(|secret| secret.facts(uid).owned).or_else(|| named().next())
    }

    /// Returns the Cluster in which an AccessRequest is provisioned, or else the Cluster that it refers to.
    pub(crate) fn cluster_of_access(&self, key: &ObjectKey) -> Option<ObjectKey> {
        let access = self.access.get(key)?;
        if let Some((cluster, _)) = kinds::provisioned_in(access) {
            return Some(cluster);
        }
        let named = |reference: &ObjectRef| {
            let namespace = reference.namespace.clone().unwrap_or_else(|| key.namespace.clone());
            ObjectKey::new(namespace, reference.name.clone())
        };
        let cluster = access.spec.cluster_ref.as_ref().map(named);
        cluster.or_else(|| {
            let grant = self.grants.get(&named(access.spec.request_ref.as_ref()?))?;
            let bound = &grant.spec.cluster_ref;
            Some(ObjectKey::new(bound.namespace.clone(), bound.name.clone()))
        })
    }

    /// Marks a Cluster for a leftover sweep, if it still exists.
    fn mark_for_sweep(&mut self, cluster: &ObjectKey, uid: &str) {
        let exists = self.clusters.get(cluster).is_some_and(|cluster| cluster.uid().as_deref() == Some(uid));
        if exists {
            self.needs_sweep.insert(uid.to_owned());
        }
    }
}

impl CacheState for State {
    type Queues = Queues;

    fn after_update(mut state: RwLockWriteGuard<'_, Self>, queues: &Queues) {
        let due = state.index.take_dirty();
        // Enqueue requests under the lock. The scheduler reads the index and this queue together, and must not
        // see new capacity without the requests that are waiting for it.
        for key in due.requests {
            let rank = state.index.rank(&key);
            queues.requests.add_ranked(key, rank);
        }
        drop(state);
        due.clusters.into_iter().for_each(|key| queues.clusters.add(key));
        due.access.into_iter().for_each(|key| queues.access.add(key));
        due.purposes.into_iter().for_each(|key| queues.purposes.add(key));
    }
}

/// The cache that the request, Cluster, access and provider controllers share.
pub(crate) type RequestsCache = Cache<State>;

impl RequestsCache {
    /// Returns the next writes that schedule `requests`.
    ///
    /// The batch also takes other requests that are not `excluded`: queued new ones, so that one Cluster update serves
    /// several, and waiting ones that rank ahead of a request in the batch.
    pub fn schedule(
        &self,
        requests: impl IntoIterator<Item = ObjectKey>,
        excluded: &BTreeSet<ObjectKey>,
        now: Timestamp,
        proposals: &mut dyn Iterator<Item = String>,
    ) -> Vec<Step> {
        // Scheduling modifies the index temporarily and restores it before returning.
        let mut state = self.write();
        // A rank holds the request's position, which saves a lookup for each of the many queued requests.
        let new = Rank::undecided();
        let after = |rank: &Option<Rank>| self.queues.requests.rank_after(rank);
        let ranks = std::iter::successors(after(&Some(new.start)), after).flatten().take_while(|rank| *rank < new.end);
        let mut queued =
            ranks.take(MAX_NEW_PER_BATCH).map(Rank::into_order).filter(|order| !excluded.contains(order.key()));
        let batch: Vec<QueueOrder> = requests.into_iter().filter_map(|key| state.index.queue_order(&key)).collect();
        schedule_with_waiting(&mut state.index, batch, &mut queued, excluded, now, proposals)
    }

    /// Records that a request's write was rejected permanently. Until it changes, the request no longer represents
    /// equivalent pending requests.
    pub(crate) fn mark_rejected(&self, request: &ObjectKey) {
        let mut state = self.write();
        state.index.record_rejected_write(request);
        State::after_update(state, &self.queues);
    }

    /// Schedules a leftover sweep of a Cluster, unless the AccessRequest is still provisioned there.
    pub(crate) fn sweep_if_vacated(&self, access: &ObjectKey, uid: &str, cluster: &ObjectKey, cluster_uid: &str) {
        let mut state = self.write();
        let request = state.access.get(access).filter(|access| id_of(&access.metadata) == uid);
        let provisioned =
            request.and_then(|access| kinds::provisioned_in(access)).is_some_and(|(_, current)| current == cluster_uid);
        if !provisioned {
            state.mark_for_sweep(cluster, cluster_uid);
            drop(state);
            self.queues.cleanup.add(cluster.clone());
        }
    }

    /// Enqueues the ClusterProvider and Clusters of a ProviderConfig whose probe result changed.
    pub(crate) fn config_changed(&self, config: &Config) {
        self.queues.providers.add(ObjectKey::cluster_wide(config.provider.clone()));
        kinds::enqueue_clusters(&self.read(), &self.queues, config);
    }

    /// Clears and returns a Cluster's sweep mark. If the sweep fails, call [`Self::restore_sweep_mark`].
    pub(crate) fn take_sweep_mark(&self, cluster_uid: &str) -> bool {
        self.write().needs_sweep.remove(cluster_uid)
    }

    /// Marks a Cluster again after a failed sweep.
    pub(crate) fn restore_sweep_mark(&self, cluster: &ObjectKey, cluster_uid: &str) {
        self.write().mark_for_sweep(cluster, cluster_uid);
    }
}

#[cfg(test)]
mod tests;
