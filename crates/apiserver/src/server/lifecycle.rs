//! Changes to a tenant while the server runs: suspending it, pausing its controllers and replacing its settings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use allotment_store::{StoreError, Tenant};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::{ApiServer, TenantConfig, TenantState};
use crate::status::ApiError;

/// How long after startup requests wait for a stored tenant.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// The state that applies to a tenant even while it is not served.
#[derive(Debug, Default)]
pub(super) struct Lifecycle {
    tenants: Mutex<TenantSets>,
    resync_requested: Notify,
    /// Notified when a tenant leaves the `starting` set.
    started: Notify,
    /// Notified when a tenant enters the `requested` set.
    requested: Notify,
}

#[derive(Debug, Default)]
struct TenantSets {
    /// The stored tenants that this process has not served yet, and until when their requests wait.
    starting: BTreeMap<Tenant, Instant>,
    /// The starting tenants that have had a request.
    requested: BTreeSet<Tenant>,
    suspended: BTreeSet<Tenant>,
    orphaned: BTreeSet<Tenant>,
    paused: BTreeSet<Tenant>,
    resync: BTreeSet<Tenant>,
    /// The tenants that need a resync once they are served.
    awaited: BTreeSet<Tenant>,
}

impl Lifecycle {
    /// Ends a suspension, if there is one.
    pub(super) fn resume(&self, tenant: &Tenant) {
        self.finish_starting(tenant);
        self.lock().orphaned.remove(tenant);
        let is_awaited = self.lock().awaited.remove(tenant);
        if self.lock().suspended.remove(tenant) || is_awaited {
            self.request_resync(tenant);
        }
    }

    pub(super) fn forget(&self, tenant: &Tenant) {
        self.finish_starting(tenant);
        let mut tenants = self.lock();
        tenants.suspended.remove(tenant);
        tenants.orphaned.remove(tenant);
        tenants.paused.remove(tenant);
        tenants.resync.remove(tenant);
        tenants.awaited.remove(tenant);
    }

    fn record_request(&self, tenant: &Tenant) {
        let mut tenants = self.lock();
        if tenants.starting.contains_key(tenant) && tenants.requested.insert(tenant.clone()) {
            self.requested.notify_one();
        }
    }

    fn finish_starting(&self, tenant: &Tenant) {
        if self.lock().starting.remove(tenant).is_some() {
            self.started.notify_waiters();
        }
    }

    pub(super) fn request_resync(&self, tenant: &Tenant) {
        self.lock().resync.insert(tenant.clone());
        self.resync_requested.notify_one();
    }

    fn lock(&self) -> MutexGuard<'_, TenantSets> {
        self.tenants.lock().ignore_poison()
    }
}

impl ApiServer {
    /// Expects [`ApiServer::ensure_tenant`] for every tenant in the store. Call it before accepting connections.
    ///
    /// Requests to these tenants wait briefly and then get 503. A client would take a 404 to mean that its object was
    /// deleted.
    pub async fn expect_stored_tenants(&self) -> Result<(), StoreError> {
        let deadline = Instant::now() + STARTUP_TIMEOUT;
        let is_expected = |tenant: &Tenant| !tenant.is_hidden() && self.tenant(tenant).is_none();
        let stored = self.store().tenants().await?.into_iter().filter(is_expected);
        let starting = stored.map(|tenant| (tenant, deadline)).collect();
        self.shared.lifecycle.lock().starting = starting;
        Ok(())
    }

    /// Waits for requests to expected tenants, and returns those tenants, so that the caller can start them first. This
    /// method is cancel-safe.
    pub async fn next_requested_tenants(&self) -> BTreeSet<Tenant> {
        self.shared.lifecycle.requested.notified().await;
        std::mem::take(&mut self.shared.lifecycle.lock().requested)
    }

    /// Waits until an expected tenant is served, suspended or removed, or until the startup timeout.
    pub(crate) async fn wait_for_startup(&self, tenant: &Tenant) {
        let lifecycle = &self.shared.lifecycle;
        lifecycle.record_request(tenant);
        loop {
            let started = lifecycle.started.notified();
            let Some(deadline) = lifecycle.lock().starting.get(tenant).copied() else { return };
            if self.stopping().run_until_cancelled(tokio::time::timeout_at(deadline, started)).await != Some(Ok(())) {
                return;
            }
        }
    }

    /// Like [`ApiServer::ensure_tenant`], but also updates the version, CAs and service account keys of a tenant that
    /// is already served. Its requests are not interrupted.
    pub async fn apply_tenant(&self, config: TenantConfig) -> Result<(), ApiError> {
        let Some(state) = self.tenant(&config.tenant) else { return self.ensure_tenant(config).await.map(drop) };
        self.reconfigure(&state, config);
        Ok(())
    }

    /// Like [`ApiServer::apply_tenant`], but never creates the key space. A server that lags behind a shared store
    /// therefore cannot bring back a deleted tenant.
    pub async fn attach_tenant(&self, config: TenantConfig) -> Result<(), ApiError> {
        let lock = self.shared.tenant_locks.get(&config.tenant);
        let _guard = lock.lock().await;
        let Some(state) = self.tenant(&config.tenant) else {
            // An interrupted call may have registered an older configuration.
            self.shared.tenants.write().ignore_poison().remove(&config.tenant);
            return self.start_serving(config).await.map(drop);
        };
        self.reconfigure(&state, config);
        Ok(())
    }

    /// Stops serving a tenant whose data another server deletes. Its requests get 404.
    pub async fn detach_tenant(&self, tenant: &Tenant) {
        let lock = self.shared.tenant_locks.get(tenant);
        let _guard = lock.lock().await;
        self.stop_serving(tenant).await;
    }

    fn reconfigure(&self, state: &TenantState, config: TenantConfig) {
        state.access.set_client_authorities(config.access.client_authorities);
        let signer = || state.access.service_account_issuer().map(|issuer| issuer.keys.signing().public_key().key_id());
        let old_signer = signer();
        state.access.set_service_account_issuer(config.access.service_accounts);
        let has_new_ca = state.current_root_ca() != config.root_ca_pem;
        self.upgrade_registry(state, &config.version);
        state.publish(Arc::from(config.version), config.root_ca_pem);
        // The front proxy's CA is derived from the signing key.
        if has_new_ca || signer() != old_signer {
            self.shared.lifecycle.request_resync(&config.tenant);
        }
    }

    /// Stops serving a tenant but keeps its data. Its watches end, and its requests get 503 until the next
    /// [`ApiServer::ensure_tenant`].
    pub async fn suspend_tenant(&self, tenant: &Tenant) {
        let lock = self.shared.tenant_locks.get(tenant);
        let _guard = lock.lock().await;
        self.shared.lifecycle.lock().suspended.insert(tenant.clone());
        self.shared.lifecycle.finish_starting(tenant);
        let state = self.shared.tenants.write().ignore_poison().remove(tenant);
        if let Some(state) = state {
            state.stop_watches.cancel();
            state.end().await;
        }
    }

    /// Records that a tenant's owner is gone. While the tenant is not served, its requests get 401 instead of 503.
    pub fn mark_orphaned(&self, tenant: &Tenant) {
        self.shared.lifecycle.lock().orphaned.insert(tenant.clone());
        self.shared.lifecycle.finish_starting(tenant);
    }

    pub(crate) fn is_orphaned(&self, tenant: &Tenant) -> bool {
        self.shared.lifecycle.lock().orphaned.contains(tenant)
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

    /// Returns whether a tenant has data but is suspended or has not started yet.
    pub(crate) fn is_unavailable(&self, tenant: &Tenant) -> bool {
        let tenants = self.shared.lifecycle.lock();
        tenants.suspended.contains(tenant) || tenants.starting.contains_key(tenant)
    }

    /// Returns the tenants that are served, and the stored ones that have not started yet.
    pub(crate) fn served_and_starting_tenants(&self) -> BTreeSet<Tenant> {
        // A tenant is served before it leaves the starting ones, so this order misses none.
        let mut tenants: BTreeSet<Tenant> = self.shared.lifecycle.lock().starting.keys().cloned().collect();
        tenants.extend(self.tenants().iter().map(|state| state.tenant.clone()));
        tenants
    }

    pub(crate) fn has_paused_controllers(&self, tenant: &Tenant) -> bool {
        self.shared.lifecycle.lock().paused.contains(tenant)
    }

    /// Requests a resync for the time when a tenant is served. Returns false if it is served already.
    pub(crate) fn resync_when_served(&self, tenant: &Tenant) -> bool {
        // Register first, because the tenant may be starting.
        self.shared.lifecycle.lock().awaited.insert(tenant.clone());
        self.tenant(tenant).is_none() || !self.shared.lifecycle.lock().awaited.remove(tenant)
    }

    /// Waits for tenants whose objects the built-in controllers must reconcile again. This method is cancel-safe.
    pub(crate) async fn next_resync(&self) -> BTreeSet<Tenant> {
        self.shared.lifecycle.resync_requested.notified().await;
        std::mem::take(&mut self.shared.lifecycle.lock().resync)
    }
}
