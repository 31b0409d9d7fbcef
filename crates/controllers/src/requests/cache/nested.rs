//! The kinds that the provider `nested` reads. They are watched only if that provider is enabled.

use allotment_api::controlplanes::NestedConfig;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::nodes::NodePool;
use allotment_api::restored::id_of;
use allotment_framework::{Change, ObjectCache, ObjectKey};
use kube::ResourceExt;

use super::kinds::provisioned_in;
use super::{NESTED, Queues, RequestsCache, State};
use crate::area::Cached;
use crate::contract::records::CLUSTER;

impl Cached<State> for NestedConfig {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.nested_configs
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index_labels(NESTED, change);
    }

    fn enqueue(_state: &State, queues: &Queues, change: &Change<Self>) {
        super::fleets::enqueue_config(queues, change);
        for config in [&change.before, &change.after].into_iter().flatten() {
            queues.providers.add(ObjectKey::cluster_wide(config.spec.provider_ref.clone()));
        }
    }
}

impl Cached<State> for NestedControlPlane {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.control_planes
    }

    fn index(state: &mut State, change: &Change<Self>) {
        // Issued kubeconfigs contain the endpoint and the CA. A CA rotation shows in the annotations.
        if let (Some(before), Some(after)) = (&change.before, &change.after)
            && before.is_initialized()
            && (before.spec != after.spec || before.annotations() != after.annotations())
            && let Some(cluster) = after.annotations().get(CLUSTER).and_then(|text| ObjectKey::parse(text))
        {
            let affected =
                state.access.iter().filter(|(_, access)| provisioned_in(access).is_some_and(|(key, _)| key == cluster));
            state.needs_drift_check.extend(affected.map(|(key, _)| key.clone()));
        }
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        enqueue_cluster(queues, change);
        state.needs_drift_check.iter().for_each(|key| queues.access.add(key.clone()));
    }
}

impl Cached<State> for NodePool {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.node_pools
    }

    fn enqueue(_state: &State, queues: &Queues, change: &Change<Self>) {
        enqueue_cluster(queues, change);
    }
}

/// Enqueues the Cluster for which the provider created an object.
fn enqueue_cluster<K: ResourceExt>(queues: &Queues, change: &Change<K>) {
    let object = change.after.as_ref().or(change.before.as_ref());
    if let Some(cluster) = object.and_then(|object| ObjectKey::parse(object.annotations().get(CLUSTER)?)) {
        queues.provisioning.add(cluster);
    }
}

impl RequestsCache {
    /// Marks the AccessRequest with this UID for an early drift check, and enqueues it.
    pub(crate) fn mark_drift(&self, uid: &str) {
        let find = |state: &State| {
            let found = state.access.iter().find(|(_, access)| id_of(&access.metadata) == uid);
            found.map(|(key, _)| key.clone())
        };
        if let Some(key) = self.read_consistent().and_then(|state| find(&state)) {
            self.mark_drift_of(key);
        }
    }

    /// Works like [`Self::mark_drift`] for a known key.
    pub(crate) fn mark_drift_of(&self, key: ObjectKey) {
        self.write().needs_drift_check.insert(key.clone());
        self.queues.access.add(key);
    }

    /// Clears an AccessRequest's mark for an early drift check. Returns its UID if it was marked.
    pub(crate) fn take_drift_mark(&self, access: &ObjectKey) -> Option<String> {
        self.read().needs_drift_check.get(access)?;
        let mut state = self.write();
        state.needs_drift_check.remove(access);
        Some(id_of(&state.access.get(access)?.metadata).to_owned())
    }
}
