//! Caches ClusterSnapshots.

use allotment_api::requests::ClusterSnapshot;
use allotment_core::snapshots::volumes::{DataIndex, holding_id};
use allotment_framework::{Change, ObjectCache, ObjectKey, Queue};

use super::{Queues, State};
use crate::area::Cached;

impl Cached<State> for ClusterSnapshot {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.snapshots
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.index.set_cluster_snapshot(change.key.clone(), change.after.clone());
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.snapshots)
    }

    fn enqueue(state: &State, queues: &Queues, change: &Change<Self>) {
        let before = change.before.as_deref();
        let after = change.after.as_deref();
        let hold_changes = before.and_then(holding_id) != after.and_then(holding_id);
        let index_changes = before.map(DataIndex::known) != after.map(DataIndex::known);
        for snapshot in before.into_iter().chain(after) {
            let request = ObjectKey::new(&change.key.namespace, &snapshot.spec.cluster_request_ref.name);
            if hold_changes && let Some(grant) = state.grants.get(&request) {
                let source = &grant.spec.cluster_ref;
                queues.provisioning.add(ObjectKey::new(&source.namespace, &source.name));
            }
            if index_changes {
                DataIndex::known(snapshot).hosts().for_each(|host| queues.hosts.add(ObjectKey::cluster_wide(host)));
            }
        }
    }
}
