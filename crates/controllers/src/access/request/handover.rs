//! Marks the ServiceAccount that inherits or bequeaths webhooks and token Secrets. The cluster then moves them
//! (docs/adr/access.md#inherited-objects).

use allotment_api::names::{ACCESS_HANDOVER, ACCESS_NAMESPACE};
use allotment_api::requests::AccessRequest;
use allotment_core::access::TargetCluster;
use allotment_core::access::released::{Handover, decide_handover};
use allotment_framework::{ReconcileError, error_chain};
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use tracing::warn;

use super::{AccessController, CLUSTER_TIMEOUT, Observation};

impl AccessController {
    /// Applies the handover that is due, if any. It precedes both a grant and the deletion of the ServiceAccount.
    pub(super) async fn hand_over(
        &self,
        request: &AccessRequest,
        target: &TargetCluster,
        observation: &Observation,
    ) -> Result<(), ReconcileError> {
        let Observation::Read(state) = observation else { return Ok(()) };
        let handover = decide_handover(&self.cache.read().index, request, target, state, self.env.now());
        let Some(handover) = handover else { return Ok(()) };

        match self.mark_account(target, &handover).await {
            Err(error) if !handover.is_required => {
                warn!(cluster = %target.key, error = %error_chain(&error), "failed to hand over a cluster's webhooks");
                Ok(())
            }
            result => result,
        }
    }

    async fn mark_account(&self, target: &TargetCluster, handover: &Handover) -> Result<(), ReconcileError> {
        let Some(admin) = self.admin(target).await? else { return Ok(()) };
        let accounts = Api::<ServiceAccount>::namespaced(admin.client.clone(), ACCESS_NAMESPACE);
        let patch = Patch::Merge(json!({"metadata": {"annotations": {ACCESS_HANDOVER: handover.value}}}));
        let params = PatchParams::default();

        let write = tokio::time::timeout(CLUSTER_TIMEOUT, accounts.patch(&handover.account, &params, &patch));
        write.await.map_err(ReconcileError::other)??;
        Ok(())
    }
}
