//! Lets CoreDNS take free quota before the cluster's other Pods.

use std::time::Duration;

use allotment_controllers::framework::ReconcileError;
use allotment_workloads::{Fields as _, Kind, is_finished};
use tokio::time::Instant;

use super::{Result, Scope, Work};
use crate::cache;
use crate::names::Source;
use crate::translate::dns;

/// The time for which each attempt to start a Pod waits for CoreDNS. It is twice the grace period of CoreDNS. The wait
/// must end, because CoreDNS can depend on another Pod, such as that of a webhook.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);

impl Scope<'_> {
    /// Returns how much longer a Pod must wait for CoreDNS before its next attempt to start.
    pub(super) async fn dns_delay(&self, pod: &Source) -> Result<Option<Duration>> {
        let must_wait = !dns::is_pod(&pod.namespace, &pod.name) && self.dns_needs_quota().await?;
        let (mut memory, now) = (self.state.memory(), Instant::now());
        let deadline = memory.dns_deadlines.remove(pod).unwrap_or(now + DNS_TIMEOUT);
        if !must_wait || deadline <= now {
            return Ok(None);
        }
        memory.dns_deadlines.insert(pod.clone(), deadline);
        Ok(Some(deadline - now))
    }

    /// Returns whether a Pod of CoreDNS is not on the host yet, or is about to be created.
    async fn dns_needs_quota(&self) -> Result<bool> {
        let (sources, tenant) = (&self.syncer.leader.replica.sources, &self.cluster.tenant);
        let mut pods = sources.entries(tenant, Kind::Pod, Some(dns::NAMESPACE)).await.map_err(ReconcileError::other)?;
        pods.retain(|pod| dns::is_pod(&pod.namespace, &pod.name));
        let mut has_active_copy = false;
        for pod in pods {
            let name = Source::new(Kind::Pod, &pod.namespace, &pod.name).host_name();
            let Some(copy) = self.syncer.cache.text(Kind::Pod, &self.cluster.namespace, &name) else { return Ok(true) };
            if !has_active_copy {
                self.turn.spend(copy.len()).await;
                has_active_copy = cache::parse(&copy).is_some_and(|copy| !copy.is_terminating() && !is_finished(&copy));
            }
        }
        if has_active_copy {
            return Ok(false);
        }
        if let Some(deployment) = self.read(&Source::new(Kind::Deployment, dns::NAMESPACE, dns::DEPLOYMENT)).await? {
            return Ok(deployment.int("spec.replicas") != Some(0));
        }
        // A cluster's only Pod creates CoreDNS while it starts, which is faster.
        let has_many_pods = sources.count(tenant, Kind::Pod).await.map_err(ReconcileError::other)? > 1;
        if has_many_pods {
            self.enqueue(&Work::Dns);
        }
        Ok(has_many_pods)
    }
}
