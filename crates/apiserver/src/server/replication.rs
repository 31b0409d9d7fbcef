//! Coordination with the other servers of a shared store (docs/adr/storage.md#replicas). On an unshared store, nothing
//! here does any work.
//!
//! # Guarantees
//! A request first waits until this server's caches and tenants reflect every write that any server has acknowledged.
//! A check that must not race with another server's write holds a lock in the store until its own write is stored.

use std::fmt::Debug;
use std::sync::{Arc, Weak};
use std::time::Duration;

use allotment_store::{LockGuard, LockMode, Tenant};
use async_trait::async_trait;
use futures::future::{join, try_join};
use tokio::time::timeout;

use super::ApiServer;
use crate::controllers;
use crate::endpoints::api_error;
use crate::status::ApiError;

/// How long a request waits for the store, which is enough for etcd to elect a leader.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a write waits for a lock. The locks of a server that died expire in the meantime.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);

/// The source that attaches and detaches the logical clusters of a server on a shared store.
#[async_trait]
pub trait TenantSource: Debug + Send + Sync + 'static {
    /// Applies changes to the server as they happen. It runs until it is dropped.
    async fn run(&self);

    /// Applies all acknowledged changes of one tenant, which may not exist.
    async fn refresh(&self, tenant: &Tenant) -> Result<(), ApiError>;

    /// Fails if a write that was just stored must not be acknowledged, because the tenant has been stopped meanwhile.
    async fn confirm_write(&self, tenant: &Tenant) -> Result<(), ApiError>;
}

impl ApiServer {
    /// Sets the tenant source and runs it until the server stops. Only the first call has an effect.
    pub fn set_tenant_source(&self, source: Arc<dyn TenantSource>) {
        // The source refers to the server, so only its task holds a strong reference.
        if self.shared.tenant_source.set(Arc::downgrade(&source)).is_ok() {
            let stopping = self.stopping().clone();
            self.spawn_critical("the tenant source", async move {
                stopping.run_until_cancelled(source.run()).await;
            });
        }
    }

    /// Runs the built-in controllers and the Event expiry until the future is dropped or the server stops. The leader
    /// calls it if [`super::ServerOptions::leader_elected`] is set.
    pub async fn run_controllers(self) {
        join(controllers::run(self.clone()), controllers::expire_events(self)).await;
    }

    /// Waits until the caches, and the configuration of `tenant`, reflect all acknowledged writes.
    pub(crate) async fn catch_up(&self, tenant: &Tenant) -> Result<(), ApiError> {
        let caches = async {
            let revision = self.store().revision().await.map_err(|error| api_error(&error))?;
            self.sync_caches_to(revision).await;
            Ok(())
        };
        let both = timeout(CATCH_UP_TIMEOUT, try_join(caches, self.refresh_tenant(tenant)));
        match self.stopping().run_until_cancelled(both).await {
            Some(Ok(result)) => result.map(drop),
            Some(Err(_)) => Err(ApiError::unavailable("this replica lags behind the store; retry the request")),
            None => Err(ApiError::unavailable("the server is stopping")),
        }
    }

    /// See [`TenantSource::refresh`].
    pub(crate) async fn refresh_tenant(&self, tenant: &Tenant) -> Result<(), ApiError> {
        let Some(source) = self.source_of(tenant) else { return Ok(()) };
        source.refresh(tenant).await
    }

    /// See [`TenantSource::confirm_write`].
    pub(crate) async fn confirm_write(&self, tenant: &Tenant) -> Result<(), ApiError> {
        let Some(source) = self.source_of(tenant) else { return Ok(()) };
        source.confirm_write(tenant).await
    }

    fn source_of(&self, tenant: &Tenant) -> Option<Arc<dyn TenantSource>> {
        self.shared.tenant_source.get().filter(|_| !tenant.is_platform()).and_then(Weak::upgrade)
    }

    /// Keeps all other servers from changing a tenant's `subject` until the guard is dropped. `scope` narrows the lock,
    /// for example to a namespace.
    ///
    /// A write takes its locks in this order: Services, CRD names, ResourceQuotas, storage quota.
    pub(crate) async fn lock_replicas(
        &self,
        tenant: &Tenant,
        subject: &str,
        scope: &str,
    ) -> Result<LockGuard, ApiError> {
        if !self.store().is_shared() {
            return Ok(LockGuard::default());
        }
        let name = format!("{subject}/{}/{scope}", tenant.as_str());
        // Boxed, so that the timer does not enlarge every write.
        match Box::pin(timeout(LOCK_TIMEOUT, self.store().lock(&name, LockMode::Exclusive))).await {
            Ok(locked) => locked.map_err(|error| api_error(&error)),
            Err(_) => Err(ApiError::unavailable(format!(
                "timed out waiting for the {subject} lock; no changes were saved, retry the request"
            ))),
        }
    }
}
