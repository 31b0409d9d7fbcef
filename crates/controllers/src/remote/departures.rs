//! Takes departed people out of a cluster's role bindings, or records them for the cleanup controller
//! (docs/adr/access.md#names-in-role-bindings).

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_core::access::departures::{Unbinding, record_departures, recorded_departures};
use allotment_framework::{ObjectKey, ReconcileError, error_chain};
use tracing::debug;

use super::released;
use crate::area::Executor;
use crate::providers::ProviderRegistry;
use crate::requests::cache::{RequestsCache, State};

/// Timeout for obtaining admin access to a cluster, and changing its bindings.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(10);

/// The parts of a controller that apply departures.
pub(crate) struct Unbinder<'a> {
    pub(crate) cache: &'a RequestsCache,
    pub(crate) providers: &'a ProviderRegistry,
    pub(crate) executor: &'a Executor<State>,
}

impl Unbinder<'_> {
    /// Applies `new` and the recorded departures. Returns false if the Cluster's record has them instead.
    pub(crate) async fn apply_or_record(
        &self,
        cluster: &Cluster,
        new: &BTreeSet<Unbinding>,
    ) -> Result<bool, ReconcileError> {
        let recorded = recorded_departures(cluster).map_err(ReconcileError::other)?;
        let mut remaining = new | &recorded;
        if self.try_apply(cluster, &remaining).await {
            remaining.clear();
        }

        if let Some(write) = record_departures(cluster, &remaining) {
            self.executor.apply(&write).await?;
        }
        Ok(remaining.is_empty())
    }

    /// Returns whether no binding has these names any more.
    pub(crate) async fn try_apply(&self, cluster: &Cluster, due: &BTreeSet<Unbinding>) -> bool {
        if due.is_empty() {
            return true;
        }

        // The box keeps this large future out of the reconciles that have no work.
        let attempt = Box::pin(async {
            let admin = self.providers.admin_access(self.cache, cluster).await.map_err(|error| error_chain(&error))?;
            released::unbind(&admin.client, due).await.map_err(|error| error_chain(&error))
        });
        let result = tokio::time::timeout(CLUSTER_TIMEOUT, attempt).await;
        let Err(error) = result.unwrap_or_else(|_| Err("timed out".to_owned())) else { return true };
        debug!(cluster = %ObjectKey::of(&cluster.metadata), %error, "failed to unbind departed people");
        false
    }
}
