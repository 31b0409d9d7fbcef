//! Announces the owner's registry in a cluster, and stops the Pods that may no longer run its images.

use allotment_api::reasons::HostReason;
use allotment_controllers::framework::{Next, ReconcileError};
use allotment_workloads::{Kind, Object, is_finished};

use super::{REJECTION_RETRY_INTERVAL, Result, Scope};
use crate::api::rejection;
use crate::policy::registry::withdrawn_image;
use crate::translate::registry::{announcement, announcement_source, is_announcement};
use crate::translate::update::contains;
use crate::views::Pod;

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

    /// Deletes a host Pod that runs an image of a withdrawn registry. That causes the next reconcile, which deletes its source.
    pub(super) async fn stop_if_registry_is_withdrawn(&self, pod: &Object, copy: &Object) -> Result<()> {
        if copy.is_terminating() || is_finished(copy) {
            return Ok(());
        }
        let Some(image) = withdrawn_image(self.settings, Pod(copy)) else { return Ok(()) };
        let message = format!(
            "the Pod is deleted, because the host now serves other people, and {image} may be an image of its owner's \
             local registry; use another registry, or ask the owner to keep the freedom `registry`"
        );
        self.warn(Kind::Pod, pod, HostReason::ServesTenants.as_str(), &message).await;
        self.host.delete(Kind::Pod, copy).await?;
        Ok(())
    }
}
