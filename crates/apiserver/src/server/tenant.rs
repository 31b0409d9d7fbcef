//! Per-tenant configuration and runtime state.

use std::fmt;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, RwLock};

use allotment_machinery::schema::{Interner, PatternAccount};
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{Template, Tenant};
use tokio::sync::OwnedMutexGuard;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::ApiServer;
use super::cpu::Ledger;
use super::custom_kinds::CustomKinds;
use super::inherited::Inherited;
use super::keyed_locks::KeyedLocks;
use super::quota::PendingGrowth;
use super::service_allocator::ServiceAllocator;
use crate::auth::{Access, AccessConfig, SharedTables};
use crate::endpoints::ConfigurationCache;
use crate::metrics::RequestCounts;
use crate::registry::Registry;
use crate::resource_quota::Ledgers;
use crate::shares::CachedHolder;
use crate::webhook::TenantCalls;

/// The configuration of a tenant.
pub struct TenantConfig {
    /// The storage tenant.
    pub tenant: Tenant,
    /// The Kubernetes version that `/version` reports, without a leading `v`, such as `1.36.0`. It also selects the
    /// built-in API of a key space that was created from [`super::bootstrap_template`].
    pub version: String,
    /// The external URL, without a trailing slash, such as `https://127.0.0.1:6443/clusters/ID`.
    pub server_url: String,
    /// The certificate authority that clients trust, as PEM; published as `kube-root-ca.crt`.
    pub root_ca_pem: Arc<str>,
    /// The authentication settings.
    pub access: AccessConfig,
    /// The initial objects of a new key space.
    pub template: Arc<Template>,
}

impl fmt::Debug for TenantConfig {
    /// Omits keys and tokens.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TenantConfig")
            .field("tenant", &self.tenant)
            .field("version", &self.version)
            .finish_non_exhaustive()
    }
}

/// One tenant, shared by all its requests.
#[derive(Debug)]
pub struct TenantState {
    /// The storage tenant.
    pub tenant: Tenant,
    /// The Kubernetes version with which the tenant started, without a leading `v`.
    pub version: String,
    /// The external URL.
    pub server_url: String,
    /// The certificate authority with which the tenant started, as PEM.
    pub root_ca_pem: Arc<str>,
    /// Authenticators and the RBAC index.
    pub access: Access,
    pub(crate) service_allocator: ServiceAllocator,
    pub(super) pending_growth: PendingGrowth,
    pub(crate) quota_ledgers: Ledgers,
    pub(crate) requests: RequestCounts,
    naming: KeyedLocks<Box<str>>,
    /// Cancelled when the server stops or the tenant is suspended.
    pub(crate) stop_watches: CancellationToken,
    /// The tenant's webhooks and admission policies.
    pub(crate) admission: ConfigurationCache,
    webhook_calls: OnceLock<Box<TenantCalls>>,
    published: RwLock<Published>,
    registry: RwLock<Arc<Registry>>,
    /// Deduplicates CRD schemas across tenants.
    pub(super) interner: Arc<Interner>,
    pub(crate) rbac_tables: Arc<SharedTables>,
    pub(super) custom_kinds: CustomKinds,
    pub(crate) inherited: Inherited,
    pub(super) cpu: Ledger,
    /// Keeps the accounts for the use of a host between two uses.
    pub(crate) host_holder: CachedHolder,
    /// The memory of the tenant's compiled patterns.
    pub(super) patterns: Arc<PatternAccount>,
    ready: AtomicBool,
    /// Cancelled when the tenant is removed.
    removed: CancellationToken,
    /// The requests and reconciles in flight.
    work: TaskTracker,
}

/// The settings that can change while the tenant is served.
#[derive(Debug)]
struct Published {
    version: Arc<str>,
    root_ca_pem: Arc<str>,
}

impl TenantState {
    pub(super) fn new(config: TenantConfig, registry: Arc<Registry>, server: &ApiServer) -> Self {
        let published = Published { version: config.version.as_str().into(), root_ca_pem: config.root_ca_pem.clone() };
        TenantState {
            inherited: server.shared.bases.of_tenant(server.store().as_ref(), &config.tenant),
            tenant: config.tenant,
            version: config.version,
            server_url: config.server_url,
            root_ca_pem: config.root_ca_pem,
            access: Access::new(config.access),
            service_allocator: ServiceAllocator::default(),
            pending_growth: PendingGrowth::default(),
            quota_ledgers: Ledgers::default(),
            requests: RequestCounts::default(),
            naming: KeyedLocks::default(),
            stop_watches: server.stopping().child_token(),
            admission: ConfigurationCache::default(),
            webhook_calls: OnceLock::new(),
            published: RwLock::new(published),
            registry: RwLock::new(registry),
            interner: Arc::clone(&server.shared.interner),
            rbac_tables: Arc::clone(&server.shared.rbac_tables),
            custom_kinds: CustomKinds::default(),
            cpu: Ledger::default(),
            host_holder: CachedHolder::default(),
            patterns: server.shared.cpu.pattern_account(),
            ready: AtomicBool::new(false),
            removed: CancellationToken::new(),
            work: TaskTracker::new(),
        }
    }

    /// Runs `work`, or cancels it and returns `None` if the tenant is removed first. The removal deletes data only
    /// after `work` has been dropped.
    pub(crate) async fn run_until_removed<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let _working = self.work.token();
        tokio::select! {
            biased;
            () = self.removed.cancelled() => None,
            done = work => Some(done),
        }
    }

    /// Cancels all of the tenant's work and waits for it. No new work starts afterwards.
    pub(super) async fn end(&self) {
        self.removed.cancel();
        self.access.watchers.notify_all();
        self.work.close();
        self.work.wait().await;
    }

    /// Locks the names of an API group for a CRD write, so that two CRDs cannot both acquire a free name.
    ///
    /// A logical cluster has one lock for all groups, which limits its load on the task that compiles every tenant's
    /// CRDs. So does a shared store, where the writes would otherwise queue for the replicas' lock and time out.
    pub(crate) async fn lock_names(&self, server: &ApiServer, group: &str) -> OwnedMutexGuard<()> {
        let scope = if self.tenant.is_platform() && !server.store().is_shared() { group } else { "" };
        self.naming.get(scope.into()).lock_owned().await
    }

    /// Returns whether the tenant has finished loading.
    pub(super) fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Acquire)
    }

    pub(super) fn set_ready(&self) {
        self.ready.store(true, Ordering::Release);
    }

    /// Returns the version that `/version` reports.
    pub fn current_version(&self) -> Arc<str> {
        self.published.read().ignore_poison().version.clone()
    }

    /// Returns the content of `kube-root-ca.crt`.
    pub(crate) fn current_root_ca(&self) -> Arc<str> {
        self.published.read().ignore_poison().root_ca_pem.clone()
    }

    pub(super) fn publish(&self, version: Arc<str>, root_ca_pem: Arc<str>) {
        *self.published.write().ignore_poison() = Published { version, root_ca_pem };
    }

    /// Returns the limits and connections of the tenant's webhook calls, which the first call creates.
    pub(crate) fn webhook_calls(&self) -> &TenantCalls {
        self.webhook_calls.get_or_init(Box::default)
    }

    /// Returns a snapshot of the registry. A request uses one snapshot throughout.
    pub fn registry(&self) -> Arc<Registry> {
        Arc::clone(&self.registry.read().ignore_poison())
    }

    /// Replaces the registry.
    pub(crate) fn set_registry(&self, registry: Arc<Registry>) {
        *self.registry.write().ignore_poison() = registry;
    }
}
