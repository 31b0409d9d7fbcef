//! Announces the owner's registry in a cluster.

use allotment_framework::{Next, ReconcileError};
use allotment_workloads::Kind;

use super::{REJECTION_RETRY_INTERVAL, Result, Scope};
use crate::api::rejection;
use crate::translate::registry::{announcement, announcement_source, is_announcement};
use crate::translate::update::contains;

impl Scope<'_> {
    /// Makes the cluster announce the registry exactly while it serves the cluster.
    pub(super) async fn sync_announcement(&self) -> Result<Next> {
        match self.ensure_announcement().await {
            // The cluster's own webhook or quota can reject the write.
            Err(ReconcileError::Api(error)) if rejection(&error).is_some() => Ok(Next::After(REJECTION_RETRY_INTERVAL)),
            result => result.map(|()| Next::Change),
        }
    }

    async fn ensure_announcement(&self) -> Result<()> {
        let desired = self.syncer.wiring.registry_port.map(announcement);
        let Some(current) = self.read(&announcement_source()).await? else {
            if let Some(desired) = desired {
                self.tenant.create(Kind::ConfigMap, desired).await?;
            }
            return Ok(());
        };
        // The cluster's user can announce a registry of their own.
        if !is_announcement(&current) {
            return Ok(());
        }
        if desired.is_none_or(|desired| !contains(&current, &desired)) {
            // An edit can have made the data immutable. The deletion causes the next reconcile.
            self.tenant.delete(Kind::ConfigMap, &current, None).await?;
        }
        Ok(())
    }
}
