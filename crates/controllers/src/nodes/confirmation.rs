//! Remembers whose nodes this leader term has seen running.
//!
//! Local nodes can stop with the platform. The stored statuses then stay `Ready` until several controllers have run in
//! turn, so they prove nothing at the beginning of a term.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::nodes::NodePool;
use allotment_api::requests::Cluster;
use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;

use crate::area::Controllers;
use crate::controlplanes::State;
use crate::moved::cluster_id;
use crate::providers::control_plane_key;

/// The control planes whose pools have a status that is true in this term.
#[derive(Debug, Default)]
pub(crate) struct Confirmations(Mutex<BTreeSet<ObjectKey>>);

impl Confirmations {
    pub(super) fn add(&self, plane: &ObjectKey) {
        self.0.lock().ignore_poison().insert(plane.clone());
    }

    pub(super) fn remove(&self, plane: &ObjectKey) {
        self.0.lock().ignore_poison().remove(plane);
    }

    fn contains(&self, plane: &ObjectKey) -> bool {
        self.0.lock().ignore_poison().contains(plane)
    }
}

impl Controllers {
    /// Returns the cached pools of a Cluster of the provider `nested`, oldest first.
    pub fn pools_of_cluster(&self, cluster: &Cluster) -> Vec<Arc<NodePool>> {
        let Some(cache) = self.cache::<State>() else { return Vec::new() };
        cache.read().pools_of(&control_plane_key(&cluster_id(cluster)))
    }

    /// Returns the UID of the control plane of a Cluster of the provider `nested`.
    pub fn control_plane_uid_of(&self, cluster: &Cluster) -> Option<String> {
        let key = control_plane_key(&cluster_id(cluster));
        self.cache::<State>()?.read().control_planes.get(&key)?.metadata.uid.clone()
    }

    /// Returns the cached pools of the Cluster that has the pool `name`, oldest first.
    pub fn pools_with(&self, name: &str) -> Vec<Arc<NodePool>> {
        let Some(cache) = self.cache::<State>() else { return Vec::new() };
        let state = cache.read();
        let Some(pool) = state.pools.get(&ObjectKey::new(PLANES_NAMESPACE, name)) else { return Vec::new() };
        state.pools_of(&ObjectKey::new(PLANES_NAMESPACE, &pool.spec.control_plane))
    }

    /// Returns whether a Cluster has a local pool that has not confirmed in this term that its start has ended.
    pub fn awaits_nodes(&self, cluster: &Cluster) -> bool {
        let plane = control_plane_key(&cluster_id(cluster));
        let Some(cache) = self.cache::<State>() else { return false };
        self.has_local_pool(&plane) && !cache.queues.confirmed_pools.contains(&plane)
    }
}
