//! The ProviderConfigs of hosts. They are watched only if the provider `virtual` is enabled.

use std::sync::Arc;

use allotment_api::hosts::HostConfig;
use allotment_api::requests::Cluster;
use allotment_framework::{Change, ObjectCache, ObjectKey, Queue};
use allotment_lifecycle::Whereabouts;

use super::{Queues, State};
use crate::area::Cached;

impl Cached<State> for HostConfig {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.hosts
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index.set_host_location(&change.key.name, change.after.as_deref());
        state.index.set_host_state(&change.key.name, change.after.as_deref());
        state.index.link_host(&change.key.name, change.after.as_ref().map(|host| &host.spec));
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.hosts)
    }
}

impl State {
    /// Enqueues the hosts that must open to tenants if another person has got access.
    pub(crate) fn enqueue_owner_only_hosts(&self, queues: &Queues) {
        for (name, _) in self.index.owner_only_hosts() {
            queues.hosts.add(ObjectKey::cluster_wide(name));
        }
    }
}

/// Enqueues the hosts that have gained or lost a Cluster.
pub(super) fn enqueue_cluster(state: &State, queues: &Queues, change: &Change<Cluster>) {
    let hosts = |side: &Option<Arc<Cluster>>| {
        side.as_ref().map(|it| [Some(it.spec.cluster_provider_ref.profile.clone()), Whereabouts::known(it).origin])
    };
    let sides = [hosts(&change.before), hosts(&change.after)];
    if sides[0] != sides[1] {
        let keys = sides.into_iter().flatten().flatten().flatten().map(ObjectKey::cluster_wide);
        keys.filter(|key| state.hosts.get(key).is_some()).for_each(|key| queues.hosts.add(key));
    }
}
