//! Caches ClusterSnapshots, and checks that admission has seen the objects that take or use one.

use allotment_api::requests::{ClusterRequest, ClusterSnapshot};
use allotment_core::cluster_snapshots::use_message;
use allotment_core::metadata::annotation;
use allotment_core::requests::named_snapshot;
use kube::api::ObjectMeta;

use super::{Queues, State};
use crate::framework::{Cached, Change, ObjectCache, ObjectKey, Queue};

impl Cached<State> for ClusterSnapshot {
    fn objects(state: &mut State) -> &mut ObjectCache<Self> {
        &mut state.cluster_snapshots
    }

    fn index(state: &mut State, change: &Change<Self>) {
        state.snapshot.set_cluster_snapshot(change.key.clone(), change.after.clone());
    }

    fn own_queue(queues: &Queues) -> Option<&Queue<ObjectKey>> {
        Some(&queues.cluster_snapshots)
    }
}

impl State {
    /// Returns whether an object has admission's signature of `message`, or needs none.
    pub(crate) fn has_snapshot_signature(&self, metadata: &ObjectMeta, message: &str) -> bool {
        let signature = annotation(metadata, ClusterSnapshot::SIGNATURE).unwrap_or_default();
        let check = self.registry.upgrade().and_then(|providers| providers.admission_check());
        check.is_none_or(|check| check.has_signed(message, signature))
    }

    /// Tells the scheduler whether it can trust a request's reference to a snapshot.
    pub(super) fn index_copy_request(&mut self, change: &Change<ClusterRequest>) {
        let is_admitted = change.after.as_ref().is_none_or(|request| {
            let message = named_snapshot(request).map(|key| use_message(&change.key.namespace, &key));
            message.is_none_or(|message| self.has_snapshot_signature(&request.metadata, &message))
        });
        self.snapshot.set_copy_admitted(&change.key, is_admitted);
    }
}
