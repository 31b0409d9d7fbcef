//! The interface to the system that runs the Pods of some tenants.

use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use allotment_machinery::json::Value;
use allotment_store::Tenant;
use allotment_workloads::Object;
use async_trait::async_trait;
use http::Response;

use super::{ApiServer, PodError, PodId, PodStream, RelayBody, RelayRequest};

/// Runs Pods for tenants. Those tenants get the workload controllers, and their Pods terminate gracefully.
#[async_trait]
pub trait PodHost: Debug + Send + Sync + 'static {
    /// Returns whether the tenant runs Pods. The result for one tenant never changes.
    fn runs_pods(&self, tenant: &Tenant) -> bool;

    /// Sends a request for a subresource of a Pod to the host, and returns a response with the status 101 or 2xx. After
    /// a 101, the response's extensions hold hyper's `OnUpgrade`. The caller limits the time.
    async fn relay(&self, _pod: PodId<'_>, _request: RelayRequest) -> Result<Response<RelayBody>, PodError> {
        Err(PodError::NotRunning)
    }

    /// Opens a connection to a TCP port of a Pod. It must not use an address that the tenant can write.
    async fn connect(&self, _pod: PodId<'_>, _port: u16) -> Result<PodStream, PodError> {
        Err(PodError::NotRunning)
    }

    /// Returns the addresses of the tenant's `default/kubernetes` Service, or `None` while they are unknown. The server
    /// then keeps the stored addresses. Call [`ApiServer::api_service_changed`] after the result changes.
    fn api_service(&self, _tenant: &Tenant) -> Option<ApiServiceAddresses> {
        None
    }

    /// Returns the recent resource usage of the tenant's Pods. The tenant sees the error, so it must name the fix and
    /// must not describe the host.
    async fn pod_samples(&self, _tenant: &Tenant) -> Result<Box<dyn PodSamples>, String> {
        Err("the cluster's host measures no Pods".to_owned())
    }

    /// Returns whether the tenant's Pods are stopped on purpose. CronJobs and autoscalers then pause.
    fn is_asleep(&self, _tenant: &Tenant) -> bool {
        false
    }

    /// Returns whether only those writes are activity that need one of the tenant's webhooks.
    fn wakes_on_visit(&self, _tenant: &Tenant) -> bool {
        false
    }

    /// Returns whether the tenant sleeps until a visit. Its rollouts then do not wait for Pods, which cannot start.
    fn awaits_visit(&self, _tenant: &Tenant) -> bool {
        false
    }

    /// Returns whether the tenant's Pods are starting after a sleep, and nothing is known to prevent that.
    fn is_waking(&self, _tenant: &Tenant) -> bool {
        false
    }

    /// Returns whether the host wants to hear of people's activity in the tenant. It must be cheap.
    fn follows_activity(&self, _tenant: &Tenant) -> bool {
        false
    }

    /// Records a person's request. If that wakes the tenant, waits a limited time for the Pods that the request needs,
    /// and returns true. Returns a message for the user if the tenant stays asleep.
    async fn record_activity(&self, _tenant: &Tenant, _needs: NeededPods<'_>) -> Result<bool, String> {
        Ok(false)
    }

    /// Records activity until the future is dropped.
    async fn keep_active(&self, _tenant: &Tenant) {
        std::future::pending().await
    }
}

/// The Pods without which a request cannot be served.
#[derive(Clone, Copy, Debug)]
pub enum NeededPods<'a> {
    Webhooks,
    /// The Pod with this namespace and name.
    One(&'a str, &'a str),
    All,
}

/// The resource usage of one tenant's Pods, at one time.
pub trait PodSamples: Send + Sync {
    /// Returns the `timestamp`, `window` and `containers` of a Pod's PodMetrics, if the host has measured it.
    fn of(&self, pod: &Object) -> Option<Value>;
}

/// The addresses at which a tenant's Pods reach its API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiServiceAddresses {
    /// The cluster IP that the host allocated.
    pub cluster_ip: IpAddr,
    /// The listener behind the cluster IP.
    pub endpoint: SocketAddr,
}

impl ApiServer {
    /// Returns the host of a tenant's Pods, if it runs any.
    pub fn pod_host(&self, tenant: &Tenant) -> Option<&Arc<dyn PodHost>> {
        self.options().pod_host.as_ref().filter(|host| host.runs_pods(tenant))
    }

    /// Makes the built-in controllers read [`PodHost::api_service`] again.
    pub fn api_service_changed(&self, tenant: &Tenant) {
        self.shared.lifecycle.request_resync(tenant);
    }

    pub(crate) fn is_asleep(&self, tenant: &Tenant) -> bool {
        self.pod_host(tenant).is_some_and(|host| host.is_asleep(tenant))
    }

    pub(crate) fn awaits_visit(&self, tenant: &Tenant) -> bool {
        self.pod_host(tenant).is_some_and(|host| host.awaits_visit(tenant))
    }

    /// Returns whether a kubelet, or a client in its role, removes the tenant's terminating Pods.
    pub(crate) fn has_kubelets(&self, tenant: &Tenant) -> bool {
        self.options().external_kubelets || self.pod_host(tenant).is_some()
    }
}
