//! Changes to a tenant while the server runs: suspending it, pausing its controllers and replacing its settings.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use allotment_store::Tenant;
use tokio::sync::Notify;

use super::{ApiServer, TenantConfig};
use crate::status::ApiError;

/// The state that applies to a tenant even while it is not served.
#[derive(Debug, Default)]
pub(super) struct Lifecycle {
    tenants: Mutex<TenantSets>,
    resync_requested: Notify,
}

#[derive(Debug, Default)]
struct TenantSets {
    suspended: BTreeSet<Tenant>,
    paused: BTreeSet<Tenant>,
    resync: BTreeSet<Tenant>,
}

impl Lifecycle {
    /// Ends a suspension, if there is one.
    pub(super) fn resume(&self, tenant: &Tenant) {
        if self.lock().suspended.remove(tenant) {
            self.request_resync(tenant);
        }
    }

    pub(super) fn forget(&self, tenant: &Tenant) {
        let mut tenants = self.lock();
        tenants.suspended.remove(tenant);
        tenants.paused.remove(tenant);
    }

    fn request_resync(&self, tenant: &Tenant) {
        self.lock().resync.insert(tenant.clone());
        self.resync_requested.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, TenantSets> {
        self.tenants.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ApiServer {
    /// Like [`ApiServer::ensure_tenant`], but also updates the version, CAs and service account keys of a tenant that
    /// is already served. Its requests are not interrupted.
    pub async fn apply_tenant(&self, config: TenantConfig) -> Result<(), ApiError> {
        let Some(state) = self.tenant(&config.tenant) else { return self.ensure_tenant(config).await.map(drop) };
        state.access.set_client_authorities(config.access.client_authorities);
        state.access.set_service_account_issuer(config.access.service_accounts);
        let has_new_ca = state.current_root_ca() != config.root_ca_pem;
        state.publish(Arc::from(config.version), config.root_ca_pem);
        if has_new_ca {
            self.shared.lifecycle.request_resync(&config.tenant);
        }
        Ok(())
    }

    /// Stops serving a tenant but keeps its data. Its watches end, and its requests get 503 until the next
    /// [`ApiServer::ensure_tenant`].
    pub async fn suspend_tenant(&self, tenant: &Tenant) {
        let lock = self.shared.tenant_locks.get(tenant);
        let _guard = lock.lock().await;
        self.shared.lifecycle.lock().suspended.insert(tenant.clone());
        let state = self.shared.tenants.write().unwrap_or_else(PoisonError::into_inner).remove(tenant);
        if let Some(state) = state {
            state.stop_watches.cancel();
            state.end().await;
        }
    }

    /// Pauses or resumes a tenant's built-in controllers. ClusterRole aggregation continues, because it revokes access.
    pub fn set_controllers_paused(&self, tenant: &Tenant, paused: bool) {
        let lifecycle = &self.shared.lifecycle;
        if paused {
            lifecycle.lock().paused.insert(tenant.clone());
        } else if lifecycle.lock().paused.remove(tenant) {
            lifecycle.request_resync(tenant);
        }
    }

    /// Lowers the number of requests that a tenant can execute concurrently. `None` restores the default.
    pub fn set_tenant_seats(&self, tenant: &Tenant, seats: Option<usize>) {
        self.flow_control().set_tenant_seats(tenant, seats);
    }

    pub(crate) fn is_suspended(&self, tenant: &Tenant) -> bool {
        self.shared.lifecycle.lock().suspended.contains(tenant)
    }

    pub(crate) fn has_paused_controllers(&self, tenant: &Tenant) -> bool {
        self.shared.lifecycle.lock().paused.contains(tenant)
    }

    /// Waits for tenants whose objects the built-in controllers must reconcile again. This method is cancel-safe.
    pub(crate) async fn next_resync(&self) -> BTreeSet<Tenant> {
        self.shared.lifecycle.resync_requested.notified().await;
        std::mem::take(&mut self.shared.lifecycle.lock().resync)
    }
}
