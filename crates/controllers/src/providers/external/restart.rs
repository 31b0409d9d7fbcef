//! Restarts an external provider that runs, but has stopped sending heartbeats.

use allotment_api::names::{SYSTEM_NAMESPACE, provider_object};
use allotment_api::reasons::ProviderReason;
use allotment_api::requests::ClusterProvider;
use allotment_core::providers::{Heartbeat, Run};
use allotment_framework::{ReconcileError, emit, new_event, with_timeout};
use allotment_machinery::sync::IgnorePoison as _;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Resource as _, ResourceExt as _};

use super::ExternalProviders;

impl ExternalProviders {
    pub(super) async fn restart_if_hung(&self, provider: &ClusterProvider, run: &Run) -> Result<(), ReconcileError> {
        let name = provider.name_any();
        let expired = match (run, self.heartbeat(&name)) {
            (Run::Running, Heartbeat::Missed { .. }) => self.confirm_expiry(&name).await,
            _ => None,
        };
        let now = self.env.now();
        let is_hung = self.watchdogs.lock().ignore_poison().entry(name.clone()).or_default().check(expired, now);
        let Some(last) = expired.filter(|_| is_hung) else { return Ok(()) };
        self.runner.restart(&name).await?;
        let message = format!("restarted the provider, which has sent no heartbeat since {last}; check its log");
        let event = new_event(now, provider.object_ref(&()), "Warning", ProviderReason::HeartbeatMissed, &message);
        Ok(with_timeout(emit(&self.client, &event)).await?)
    }

    /// Returns the renewal time of an expired Lease. The cached one also expires while the API server is unavailable.
    async fn confirm_expiry(&self, provider: &str) -> Option<Timestamp> {
        let leases = Api::<Lease>::namespaced(self.client.clone(), SYSTEM_NAMESPACE);
        let lease = with_timeout(leases.get(&provider_object(provider))).await.ok()?;
        match Heartbeat::read(lease.spec.as_ref(), self.env.now()) {
            Heartbeat::Missed { last } => Some(last),
            _ => None,
        }
    }
}
