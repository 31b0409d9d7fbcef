//! Removes the copies that use a withdrawn freedom. No webhook, quota or share of their cluster can prevent that.

use allotment_api::reasons::HostReason;
use allotment_fields::Fields as _;
use allotment_framework::Next;
use allotment_workloads::{Kind, Object, is_finished};

use super::traffic::ROUTE_KINDS;
use super::{Result, Scope, Work};
use crate::names::Source;
use crate::policy::registry::withdrawn_image;
use crate::translate::traffic::Publisher;
use crate::views::Pod;

/// A Pod has its freedom until it ends, and a colleague's access waits for that.
const WITHDRAWAL_GRACE_SECONDS: i64 = 2;

impl Scope<'_> {
    /// Ends the withdrawn freedoms that a copy still has after its reconcile, whose outcome is `result`.
    pub(super) async fn finish_withdrawal(&self, source: &Source, result: &Result<Next>) -> Result<()> {
        if !self.settings.is_opened() {
            return Ok(());
        }
        if source.kind == Kind::Pod {
            self.stop_if_registry_is_withdrawn(source).await?;
        } else if ROUTE_KINDS.contains(&source.kind) && !matches!(result, Ok(Next::Change)) {
            self.unpublish_if_withdrawn(source).await?;
        }
        self.state.first_pass.complete(&Work::Object(source.clone()).key(&self.cluster.namespace));
        Ok(())
    }

    /// Ends a host Pod as an eviction does. Its source follows, and a controller can replace that.
    pub(super) async fn stop_for_withdrawal(&self, copy: &Object, reason: &str, message: &str) -> Result<()> {
        if copy.int("metadata.deletionGracePeriodSeconds").is_some_and(|grace| grace <= WITHDRAWAL_GRACE_SECONDS) {
            return Ok(());
        }
        if let Some(source) = Source::of_copy(copy)
            && let Ok(Some(pod)) = self.read(&source).await
        {
            self.warn(Kind::Pod, &pod, reason, message).await;
        }
        Ok(self.host.api.delete(Kind::Pod, copy, Some(WITHDRAWAL_GRACE_SECONDS)).await?)
    }

    async fn stop_if_registry_is_withdrawn(&self, source: &Source) -> Result<()> {
        let copy = self.host.cached(Kind::Pod, &source.copy_name());
        let Some(copy) = copy.filter(|copy| !is_finished(copy)) else { return Ok(()) };
        let Some(image) = withdrawn_image(self.settings, Pod(&copy)) else { return Ok(()) };
        let message = format!(
            "the Pod is deleted, because the host now serves other people, and {image} may be an image of its owner's \
             local registry; use another registry, or ask the owner to keep the freedom `registry`"
        );
        self.stop_for_withdrawal(&copy, HostReason::ServesTenants.as_str(), &message).await
    }

    /// Deletes a copy that could not be updated, if it publishes too much. A later attempt publishes the rest again.
    async fn unpublish_if_withdrawn(&self, source: &Source) -> Result<()> {
        let Some(copy) = self.host.cached(source.kind, &source.copy_name()) else { return Ok(()) };
        if !Publisher::new(self.cluster, self.settings, self.request()).permits_copy(source.kind, &copy) {
            self.host.delete(source.kind, &copy).await?;
        }
        Ok(())
    }
}
