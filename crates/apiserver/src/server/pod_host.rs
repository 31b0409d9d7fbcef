//! The interface to the system that runs the Pods of some tenants.

use std::fmt::Debug;
use std::sync::Arc;

use allotment_store::Tenant;
use async_trait::async_trait;

use super::ApiServer;

/// Runs Pods for tenants. Those tenants get the workload controllers, and their Pods terminate gracefully.
#[doc(hidden)]
#[async_trait]
pub trait PodHost: Debug + Send + Sync + 'static {
    /// Returns whether the tenant runs Pods. The result for one tenant never changes.
    fn runs_pods(&self, tenant: &Tenant) -> bool;
}

impl ApiServer {
    /// Returns the host of a tenant's Pods, if it runs any.
    #[doc(hidden)]
    pub fn pod_host(&self, tenant: &Tenant) -> Option<&Arc<dyn PodHost>> {
        self.options().pod_host.as_ref().filter(|host| host.runs_pods(tenant))
    }
}
