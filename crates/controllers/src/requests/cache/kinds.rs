//! The cached kinds of the requests area, with their indexes and the reconciles that they trigger.
//!
//! The index tracks most dependencies itself. The `enqueue` hooks cover the controllers that it does not know.

use std::sync::Arc;

use allotment_api::names;
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::requests::{
    AccessPolicy, AccessRequest, Cluster, ClusterProvider, ClusterRequest, ClusterRequestGrant, ExistingConfig,
    KindConfig, ProviderConfig, Purpose, TraitEquivalence, UserBlock,
};
use allotment_core::decisions::{access_decision, request_decision};
use allotment_core::dependents::Item;
use allotment_core::lifetimes;
use allotment_core::requests::{Object, ObjectKind, asks_to_delete_released, is_provisioned, same_for_provider};
use allotment_framework::{Change, ObjectCache, ObjectKey};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt;

use super::fleets::{self, FleetConfig};
use super::{AccessSecret, AsConfig, Config, ConfigSettings, EXISTING, KIND, Queues, State};
use crate::area::Cached;

/// Applies a change to the index that decisions read.
fn update_index<K>(state: &mut State, change: &Change<K>, kind: ObjectKind, to_object: fn(Arc<K>) -> Object) {
    match &change.after {
        Some(object) => state.index.apply(state.verified(to_object(object.clone()))),
        None => state.index.delete(kind, &change.key),
    }
}

impl Cached<State> for ClusterRequest {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.requests
    }

    fn index(state: &mut State, change: &Change<Self>) {
        update_index(state, change, ObjectKind::Request, Object::Request);
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        if let Some(log) = &state.decisions {
            log.observe(change, request_decision);
        }
        state.enqueue_owner_only_hosts(queues);
        if [&change.before, &change.after].into_iter().flatten().any(|request| lifetimes::is_tracked(request)) {
            queues.expiry.add(change.key.clone());
        }
        let settings = |side: &Option<Arc<Self>>| {
            let spec = &side.as_deref()?.spec;
            Some((spec.quota.clone(), spec.sleep.clone(), spec.mounts.clone(), spec.move_to.clone()))
        };
        let is_for_provider = |it: &&Arc<Self>| {
            let [before, after] = [&change.before, &change.after].map(|side| settings(side).unwrap_or_default());
            // Mounts also depend on the request's permission for local nodes.
            let has_mounts = !it.spec.mounts.is_empty();
            state.index.nodes_of(it).is_some() || has_mounts || before != after
        };
        if let Some(cluster) = change
            .after
            .as_ref()
            .filter(is_for_provider)
            .and_then(|it| ObjectKey::parse(it.annotations().get(names::CLUSTER_NAME)?))
        {
            queues.provisioning.add(cluster);
        }
        let asks = |side: &Option<Arc<Self>>| side.as_deref().is_some_and(asks_to_delete_released);
        if asks(&change.after) && !asks(&change.before) {
            state.index.clusters_released_by(&change.key.namespace).into_iter().for_each(|key| queues.cleanup.add(key));
        }
    }
}

impl Cached<State> for ClusterRequestGrant {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.grants
    }

    fn index(state: &mut State, change: &Change<Self>) {
        update_index(state, change, ObjectKind::Grant, Object::Grant);
    }
}

impl Cached<State> for Cluster {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.clusters
    }

    fn index(state: &mut State, change: &Change<Self>) {
        update_index(state, change, ObjectKind::Cluster, Object::Cluster);
        let has_leftovers =
            |cluster: &Cluster| cluster.status.as_ref().is_some_and(|status| !status.leftovers.is_empty());
        let uid = |cluster: &Cluster| cluster.uid().unwrap_or_default();
        match (&change.before, &change.after) {
            (Some(before), Some(after)) if has_leftovers(before) && !has_leftovers(after) => {
                _ = state.needs_sweep.insert(uid(after))
            }
            (Some(before), None) => _ = state.needs_sweep.remove(&uid(before)),
            (_, Some(_)) | (None, None) => {}
        }
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        fleets::enqueue_cluster(state, queues, change);
        super::hosts::enqueue_cluster(state, queues, change);
        let states = change.before.as_ref().zip(change.after.as_ref());
        if let (None, Some(cluster)) = (&change.before, &change.after) {
            enqueue_listed(queues, &change.key, cluster);
        } else if !states.is_some_and(|(before, after)| same_for_provider(before, after)) {
            queues.provisioning.add(change.key.clone());
        }
        queues.cleanup.add(change.key.clone());
        // A terminating ClusterProvider waits for its Clusters to be deleted.
        if let (Some(before), None) = (&change.before, &change.after) {
            queues.providers.add(ObjectKey::cluster_wide(before.spec.cluster_provider_ref.name.clone()));
        }
    }
}

/// Enqueues one of possibly many Clusters for provisioning, as after a restart. The running ones must not delay those
/// that are new, changed or requested.
fn enqueue_listed(queues: &Queues, key: &ObjectKey, cluster: &Cluster) {
    if is_provisioned(cluster) && cluster.metadata.deletion_timestamp.is_none() {
        queues.provisioning.add_to_backlog(key.clone());
    } else {
        queues.provisioning.add(key.clone());
    }
}

impl Cached<State> for Purpose {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.purposes
    }

    fn index(state: &mut State, change: &Change<Self>) {
        update_index(state, change, ObjectKind::Purpose, Object::Purpose);
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        let sleep = |side: &Option<Arc<Self>>| {
            side.as_deref().map(|it| (it.spec.sleep_after_idle.clone(), it.spec.wake_on_visit)).unwrap_or_default()
        };
        if sleep(&change.before) != sleep(&change.after) {
            state.index.virtual_clusters().for_each(|(key, ..)| queues.provisioning.add(key.clone()));
        }
        // The webhooks of the groups' owners can end, although their Clusters do not change.
        let groups = |side: &Option<Arc<Self>>| Some(side.as_deref()?.spec.tenant_api_groups.clone());
        if groups(&change.before) != groups(&change.after) {
            state.index.clusters_with_claims(&change.key.name).for_each(|key| queues.cleanup.add(key.clone()));
        }
    }
}

impl Cached<State> for ClusterProvider {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.providers
    }

    fn index(state: &mut State, change: &Change<Self>) {
        update_index(state, change, ObjectKind::Provider, Object::Provider);
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        queues.providers.add(change.key.clone());
        let package_and_profiles = |side: &Option<Arc<Self>>| {
            side.as_ref().map(|found| {
                let profiles = found.status.iter().flat_map(|status| &status.profiles);
                (found.spec.package.clone(), profiles.map(|profile| profile.name.clone()).collect::<Vec<_>>())
            })
        };
        if package_and_profiles(&change.before) == package_and_profiles(&change.after) {
            return;
        }
        // The package selects a Cluster's provider, and provisioning waits for the profile. Both change rarely, so a
        // full scan is acceptable.
        let is_affected = |cluster: &Cluster| cluster.spec.cluster_provider_ref.name == change.key.name;
        for (key, cluster) in state.clusters.iter().filter(|(_, cluster)| is_affected(cluster)) {
            enqueue_listed(queues, key, cluster);
        }
    }
}

impl Cached<State> for ProviderConfig {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.configs
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index_labels(Self::PACKAGE, change);
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        enqueue_for_config(state, queues, change);
        // The published profile also depends on `spec.simulateRollouts`.
        if let Some((before, after)) = change.before.as_ref().zip(change.after.as_ref())
            && before.spec.simulate_rollouts != after.spec.simulate_rollouts
        {
            queues.providers.add(ObjectKey::cluster_wide(after.spec.provider_ref.clone()));
        }
    }
}

impl Cached<State> for ExistingConfig {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.existing_configs
    }

    fn index(state: &mut State, change: &Change<Self>) {
        link_config(state, change, |config| {
            let secret = ObjectKey::new(PLANES_NAMESPACE, &config.spec.kubeconfig_ref.name);
            (&config.spec.provider_ref, Item::Secret(secret))
        });
        state.index_labels(Self::PACKAGE, change);
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        enqueue_for_config(state, queues, change);
        queues.configs.add(ObjectKey::new(EXISTING, change.key.name.clone()));
    }
}

impl Cached<State> for KindConfig {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.kind_configs
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index_labels(Self::PACKAGE, change);
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        enqueue_for_config(state, queues, change);
        queues.configs.add(ObjectKey::new(KIND, change.key.name.clone()));
    }
}

/// Records what a ProviderConfig needs to reach its clusters. `link` returns its ClusterProvider and that object.
pub(super) fn link_config<K>(state: &mut State, change: &Change<K>, link: fn(&K) -> (&String, Item)) {
    for (config, exists) in [(&change.before, false), (&change.after, true)] {
        let Some((provider, target)) = config.as_deref().map(link) else { continue };
        let config = Item::Config { provider: provider.clone(), name: change.key.name.clone() };
        state.index.link_config(config, exists.then_some(target));
    }
}

/// Enqueues the ClusterProvider and the Clusters that depend on a changed ProviderConfig.
fn enqueue_for_config<K: AsConfig + FleetConfig>(state: &State, queues: &Queues, change: &Change<K>) {
    fleets::enqueue_config(queues, change);
    let settings = |side: &Option<Arc<K>>| side.as_ref().and_then(|config| config.as_config());
    let before = settings(&change.before);
    let after = settings(&change.after);
    if before == after {
        return;
    }
    for config in [before, after].into_iter().flatten() {
        queues.providers.add(ObjectKey::cluster_wide(config.provider.clone()));
        enqueue_clusters(state, queues, &config);
    }
}

/// Enqueues the Clusters created from `config` for provisioning.
pub(super) fn enqueue_clusters(state: &State, queues: &Queues, config: &Config) {
    for key in state.index.clusters_of_provider(&config.provider) {
        let is_affected = |cluster: &Arc<Cluster>| cluster.spec.cluster_provider_ref.profile == config.name;
        if config.settings != ConfigSettings::Local && state.clusters.get(key).is_some_and(is_affected) {
            queues.provisioning.add(key.clone());
        }
    }
}

impl Cached<State> for TraitEquivalence {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.equivalences
    }

    fn index(state: &mut State, change: &Change<Self>) {
        update_index(state, change, ObjectKind::Equivalence, Object::Equivalence);
    }
}

impl Cached<State> for UserBlock {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.blocks
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index.set_block(&change.key, change.after.as_ref().map(|block| &block.spec));
    }

    fn enqueue(_state: &State, queues: &Queues, change: &Change<Self>) {
        queues.add_departures(change);
    }
}

impl Cached<State> for AccessRequest {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.access
    }

    fn index(state: &mut State, change: &Change<Self>) {
        update_index(state, change, ObjectKind::Access, Object::Access);
        let entry = |access: &Self| Some((access.annotations().get(names::LIVE_IN)?.clone(), change.key.clone()));
        if let Some(before) = change.before.as_deref().and_then(entry) {
            state.access_by_cluster.remove(&before);
        }
        state.access_by_cluster.extend(change.after.as_deref().and_then(entry));
        if let Some((cluster, uid)) = vacated_cluster(change) {
            state.mark_for_sweep(&cluster, &uid);
        }
        if asks_for_drift_check(change) {
            state.needs_drift_check.insert(change.key.clone());
        }
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        if let Some(log) = &state.decisions {
            log.observe(change, access_decision);
        }
        state.enqueue_owner_only_hosts(queues);
        if let Some((cluster, _)) = vacated_cluster(change) {
            queues.cleanup.add(cluster);
        }
    }
}

impl State {
    /// Returns the AccessRequests that are provisioned in the Cluster with this UID.
    pub(crate) fn access_in(&self, cluster_uid: &str) -> Vec<&AccessRequest> {
        let entries = self.access_by_cluster.range((cluster_uid.to_owned(), ObjectKey::new("", ""))..);
        let own = entries.take_while(|(uid, _)| uid == cluster_uid);
        own.filter_map(|(_, key)| self.access.get(key).map(|access| &**access)).collect()
    }
}

/// Returns whether a standby has just reported that it changed the AccessRequest's objects in the target cluster.
fn asks_for_drift_check(change: &Change<AccessRequest>) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else { return false };
    let Some(report) = after.annotations().get(names::DRIFT_CHECK) else { return false };
    before.annotations().get(names::DRIFT_CHECK) != Some(report)
}

/// Returns the key and UID of the Cluster that an AccessRequest has just left. A replica with a stale cache can still
/// create objects there.
fn vacated_cluster(change: &Change<AccessRequest>) -> Option<(ObjectKey, String)> {
    let before = provisioned_in(change.before.as_deref()?)?;
    let after = change.after.as_deref().and_then(provisioned_in);
    (after.as_ref() != Some(&before)).then_some(before)
}

/// Returns the key and UID of the Cluster in which an AccessRequest is provisioned, according to its annotations.
pub(super) fn provisioned_in(access: &AccessRequest) -> Option<(ObjectKey, String)> {
    let annotations = access.annotations();
    let cluster = annotations.get(names::LIVE_IN_NAME).and_then(|name| ObjectKey::parse(name))?;
    Some((cluster, annotations.get(names::LIVE_IN)?.clone()))
}

impl Cached<State> for AccessPolicy {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.policies
    }

    fn index(state: &mut State, change: &Change<Self>) {
        update_index(state, change, ObjectKind::Policy, Object::Policy);
    }

    fn enqueue(state: &State, queues: &Queues, _change: &Change<Self>) {
        state.enqueue_owner_only_hosts(queues);
    }
}

impl Cached<State> for Namespace {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.namespaces
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index.set_namespace_state(&change.key.name, change.after.as_ref().map(|it| &it.metadata));
        update_index(state, change, ObjectKind::Namespace, |namespace| Object::Namespace {
            name: namespace.name_any(),
            labels: namespace.labels().clone(),
        });
    }
}

impl Cached<State> for Lease {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.heartbeats
    }

    fn enqueue(_state: &State, queues: &Queues, change: &Change<Self>) {
        if let Some(provider) = provider_of_lease(&change.key.name) {
            queues.providers.add(ObjectKey::cluster_wide(provider));
        }
    }
}

/// Returns the ClusterProvider that a heartbeat Lease belongs to.
fn provider_of_lease(lease: &str) -> Option<&str> {
    let name = lease.strip_prefix("provider-")?;
    (names::provider_object(name) == lease).then_some(name)
}

impl Cached<State> for AccessSecret {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.secrets
    }

    fn index(state: &mut State, change: &Change<Self>) {
        for (secret, added) in [(&change.before, false), (&change.after, true)] {
            let Some(secret) = secret else { continue };
            let secrets = state.secrets_of.entry(secret.request()).or_default();
            match added {
                true => _ = secrets.insert(change.key.clone()),
                false => _ = secrets.remove(&change.key),
            }
            if secrets.is_empty() {
                state.secrets_of.remove(&secret.request());
            }
        }
    }

    fn enqueue(_state: &State, queues: &Queues, change: &Change<Self>) {
        for secret in [&change.before, &change.after].into_iter().flatten() {
            queues.access.add(secret.request());
        }
    }
}
