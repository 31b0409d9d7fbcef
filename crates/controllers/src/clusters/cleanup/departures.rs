//! Keeps trying to take departed people out of a logical cluster's role bindings
//! (docs/adr/access.md#names-in-role-bindings).

use std::collections::BTreeSet;

use allotment_api::requests::Cluster;
use allotment_core::access::is_logical;
use allotment_framework::{Next, ObjectKey, ReconcileError};
use kube::ResourceExt as _;

use super::{CleanupController, RETRY_INTERVAL};
use crate::remote::departures::Unbinder;

impl CleanupController {
    /// Applies the recorded departures, whatever the state of the Cluster.
    pub(super) async fn unbind_departed(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let cluster = self.cache.read().clusters.get(key).cloned();
        let Some(cluster) = cluster.filter(|cluster| is_logical(cluster)) else { return Ok(Next::Change) };

        let is_applied = self.unbinder().apply_or_record(&cluster, &BTreeSet::new()).await?;
        let is_complete = is_applied && self.catch_up(&cluster).await;
        Ok(if is_complete { Next::Change } else { Next::After(RETRY_INTERVAL) })
    }

    /// Repeats the departures that still hold, because a restored or reattached cluster can be older than they are.
    /// Returns false if that must be retried.
    async fn catch_up(&self, cluster: &Cluster) -> bool {
        // It follows the sweep, which waits after a start until the clusters are served.
        let uid = cluster.uid().unwrap_or_default();
        if !self.history().awaits_catch_up(&uid) {
            return true;
        }

        let due = self.cache.read().index.current_departures(cluster);
        let is_applied = self.unbinder().try_apply(cluster, &due).await;
        if is_applied {
            self.history().caught_up.insert(uid);
        }
        is_applied
    }

    fn unbinder(&self) -> Unbinder<'_> {
        Unbinder { cache: &self.cache, providers: &self.providers, executor: &self.executor }
    }
}
