//! Implements logical control planes as storage tenants of the in-process API server.

mod follower;
mod owner_marker;
mod record;
mod shared;

use std::sync::{Arc, OnceLock};

use allotment_apiserver::auth::{AccessConfig, GROUP_MASTERS, ServiceAccountIssuer, UserInfo};
use allotment_apiserver::server::{ApiServer, TenantConfig};
use allotment_apiserver::tls::ServingCertificates;
use allotment_controllers::providers::Endpoint;
use allotment_controllers::runtimes::logical::{NestedServer, NestedTenants, Snapshots, Tenant, TenantError, Tenants};
use allotment_core::quota::QuotaUsage;
use allotment_framework::ObjectKey;
use allotment_machinery::json;
use allotment_machinery::object::Encoded;
use allotment_macros::async_impl;
use allotment_pki::{CaBundle, CertificatePair, ServiceAccountKeys};
use allotment_store::{Entry, Expect, ListQuery, Scope, Store, Template, Tenant as StorageTenant, Write};
use futures::future::try_join_all;
use kube::Client;

use crate::client::client_of;
use crate::cluster_index::{ClusterIndex, NestedOwner};
use crate::quotas::Quotas;
use crate::snapshots::StoredSnapshots;
pub use record::SYSTEM_TENANT;
pub(crate) use shared::SharedTenants;

/// The token issuer of nested control planes, as in the templates. It names no tenant, so tokens survive a migration.
const NESTED_ISSUER: &str = "https://kubernetes.default.svc.cluster.local";
/// The user name with which the controllers write to logical clusters.
pub(crate) const ADMIN: &str = "system:allotment";
/// The writes of a copy that share one sync of the store.
const MAX_CONCURRENT_COPIES: usize = 128;

/// The backend of the logical runtime.
pub(crate) struct LogicalTenants {
    server: ApiServer,
    template: Arc<Template>,
    /// `https://HOST:PORT`
    base_url: String,
    home: String,
    root_ca_pem: Arc<str>,
    index: Arc<ClusterIndex>,
    quotas: Arc<Quotas>,
    pub(crate) snapshots: Arc<StoredSnapshots>,
    /// Unset if the server has no TLS listener.
    pub(crate) certificates: OnceLock<Arc<ServingCertificates>>,
}

impl std::fmt::Debug for LogicalTenants {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("LogicalTenants").field("base_url", &self.base_url).finish_non_exhaustive()
    }
}

impl LogicalTenants {
    /// Creates a backend that serves clusters under `base_url`. `home` is the ID of the store.
    pub(crate) fn new(
        server: ApiServer,
        template: Arc<Template>,
        base_url: String,
        home: String,
        root_ca_pem: Arc<str>,
        index: Arc<ClusterIndex>,
        quotas: Arc<Quotas>,
    ) -> Self {
        let snapshots = Arc::new(StoredSnapshots::new(server.clone(), quotas.clone()));
        LogicalTenants {
            server,
            template,
            base_url,
            home,
            root_ca_pem,
            index,
            quotas,
            snapshots,
            certificates: OnceLock::new(),
        }
    }

    fn config(&self, id: &str, version: String, access: AccessConfig) -> TenantConfig {
        let server_url = self.server_url(id);
        TenantConfig {
            tenant: StorageTenant::logical(id),
            version,
            access,
            server_url,
            root_ca_pem: Arc::clone(&self.root_ca_pem),
            template: Arc::clone(&self.template),
        }
    }

    fn server_url(&self, id: &str) -> String {
        format!("{}/clusters/{id}", self.base_url)
    }

    /// Returns an administrator's client for a Cluster, if it is logical and this replica has loaded it.
    pub(crate) fn admin_of(&self, cluster: &ObjectKey, uid: &str) -> Option<Client> {
        let id = self.index.id(cluster, uid).or_else(|| self.index.nested_id(cluster))?;
        Some(self.admin(&id))
    }

    /// Drops the owner and the certificate of a cluster that is no longer served.
    fn forget(&self, id: &str) {
        self.index.remove(id);
        if let Some(certificates) = self.certificates.get() {
            certificates.remove_tenant(id);
        }
    }
}

/// Configures authentication with client certificates from `authorities` and tokens signed with `keys`.
pub(crate) fn access(authorities: CaBundle, keys: ServiceAccountKeys, issuer: &str) -> AccessConfig {
    let service_accounts = ServiceAccountIssuer { issuer: issuer.to_owned(), keys, audiences: Vec::new() };
    AccessConfig {
        client_authorities: authorities,
        service_accounts: Some(service_accounts),
        ..AccessConfig::default()
    }
}

async fn copy_entry(store: &dyn Store, entry: &Entry, target: &StorageTenant) -> Result<(), TenantError> {
    let body = json::parse(&entry.body()).ok().and_then(|object| Encoded::of(object.as_object()?));
    let body = body.ok_or_else(|| failed(format!("a stored object of {} is undecodable", entry.resource.as_str())))?;
    store.commit(Write::Put { key: entry.key(target), expect: Expect::Absent, body }).await.map(drop).map_err(failed)
}

fn failed(error: impl std::fmt::Display) -> TenantError {
    TenantError { message: error.to_string() }
}

#[async_impl]
impl Tenants for LogicalTenants {
    async fn ensure(&self, tenant: &Tenant) -> Result<(), TenantError> {
        // Register the Cluster before serving it, so that no request bypasses the name prefix policy.
        self.index.set(&tenant.id, tenant.cluster.clone(), tenant.cluster_uid.clone());
        let keys = ServiceAccountKeys::new(tenant.service_account_key.clone(), &[]).map_err(failed)?;
        let access = access(tenant.authority.bundle(), keys, &self.server_url(&tenant.id));
        let config = self.config(&tenant.id, tenant.version.clone(), access);
        // Reconfiguring a cluster makes it verify all credentials again, so only an upgraded one does it.
        if self.server.tenant(&config.tenant).is_some_and(|served| served.version == config.version) {
            return Ok(());
        }
        self.server.apply_tenant(config).await.map_err(failed)
    }

    fn home(&self) -> &str {
        &self.home
    }

    fn is_served(&self, id: &str) -> bool {
        self.server.tenant(&StorageTenant::logical(id)).is_some()
    }

    fn is_current(&self, id: &str, cluster: &ObjectKey, cluster_uid: &str, version: &str) -> bool {
        let is_registered = self.index.get(id).is_some_and(|(key, uid)| key == *cluster && uid == cluster_uid);
        let served = self.server.tenant(&StorageTenant::logical(id));
        is_registered && served.is_some_and(|served| served.version == version)
    }

    async fn remove(&self, id: &str) -> Result<(), TenantError> {
        self.server.remove_tenant(&StorageTenant::logical(id)).await.map_err(failed)?;
        self.forget(id);
        self.snapshots.request_sweep();
        Ok(())
    }

    async fn is_absent(&self, id: &str) -> Result<bool, TenantError> {
        Ok(!self.has_storage(id).await?)
    }

    fn stores_records(&self) -> bool {
        self.server.tenant(&StorageTenant::platform()).is_some()
    }

    fn served_clusters(&self) -> Vec<ObjectKey> {
        self.index.clusters()
    }

    async fn stop_orphans(&self, cluster: &ObjectKey, uid: Option<&str>) {
        for id in self.index.orphans(cluster, uid) {
            self.mark_orphaned(&id);
            self.server.suspend_tenant(&StorageTenant::logical(&id)).await;
            self.index.remove(&id);
            tracing::warn!(%cluster, id, "stopped serving a logical cluster whose Cluster is gone; see `allot get orphans`");
        }
    }

    fn mark_orphaned(&self, id: &str) {
        self.server.mark_orphaned(&StorageTenant::logical(id));
    }

    async fn next_requested(&self) -> Vec<String> {
        self.server.next_requested_tenants().await.iter().map(|tenant| tenant.as_str().to_owned()).collect()
    }

    fn snapshots(&self) -> Option<&dyn Snapshots> {
        Some(self.snapshots.as_ref())
    }

    fn admin(&self, id: &str) -> Client {
        let user = UserInfo::in_process(ADMIN, &[GROUP_MASTERS]);
        client_of(&self.server, &StorageTenant::logical(id), user)
    }

    fn endpoint(&self, id: &str) -> Endpoint {
        Endpoint {
            server: self.server_url(id),
            certificate_authority: self.root_ca_pem.to_string(),
            tls_server_name: None,
        }
    }
}

#[async_impl]
impl NestedTenants for LogicalTenants {
    async fn has_storage(&self, id: &str) -> Result<bool, TenantError> {
        Ok(!self.server.store().resources(&StorageTenant::logical(id)).await.map_err(failed)?.is_empty())
    }

    async fn create_storage(&self, id: &str) -> Result<(), TenantError> {
        let write = Write::Instantiate { tenant: StorageTenant::logical(id), template: Arc::clone(&self.template) };
        self.server.store().commit(write).await.map(drop).map_err(failed)
    }

    fn register(&self, id: &str, owner: ObjectKey, cluster: Option<ObjectKey>, max_bytes: Option<u64>) {
        self.index.set_nested(id, NestedOwner { key: owner, cluster, max_bytes });
    }

    fn set_shoot(&self, id: &str, shoot: ObjectKey) {
        self.index.set_shoot(id, shoot);
    }

    fn set_host(&self, id: &str, host: &str) {
        self.index.set_host(id, host);
    }

    fn served_for(&self, host: &str) -> Vec<(String, ObjectKey)> {
        self.index.hosted_by(host).into_iter().filter(|(id, _)| self.is_served(id)).collect()
    }

    async fn store_owner(&self, id: &str, host: &str, owner: &ObjectKey) -> Result<(), TenantError> {
        owner_marker::ensure(self.server.store().as_ref(), id, host, owner).await
    }

    async fn unserved_for(&self, host: &str) -> Result<Vec<(String, ObjectKey)>, TenantError> {
        let store = self.server.store().as_ref();
        let mut tenants = store.tenants().await.map_err(failed)?;
        tenants.retain(|tenant| !tenant.is_hidden() && self.server.tenant(tenant).is_none());
        owner_marker::hosted_by(store, &tenants, host).await
    }

    async fn copy_storage(&self, source: &str, target: &str) -> Result<(), TenantError> {
        if source == target || self.is_served(source) || self.is_served(target) {
            return Err(failed("an API server is still running, so the data cannot be copied yet"));
        }
        if !self.has_storage(source).await? {
            return Err(failed("the data directory does not hold the control plane; use the original --data-dir"));
        }
        let store = self.server.store().as_ref();
        let target = StorageTenant::logical(target);
        // These writes also wait for any write that the source had submitted before it stopped.
        let template = Arc::new(Template::empty());
        store.commit(Write::DropTenant { tenant: target.clone() }).await.map_err(failed)?;
        store.commit(Write::Instantiate { tenant: target.clone(), template }).await.map_err(failed)?;
        let source = StorageTenant::logical(source);
        for (resource, _) in store.resources(&source).await.map_err(failed)? {
            // The target's reconcile writes its own marker, possibly during the copy.
            if resource.as_str() == owner_marker::RESOURCE {
                continue;
            }
            let scope = Scope { tenant: source.clone(), resource, namespace: None };
            let page = store.list(ListQuery { scope, at: None, after: None, limit: 0 }).await.map_err(failed)?;
            for batch in page.entries.chunks(MAX_CONCURRENT_COPIES) {
                try_join_all(batch.iter().map(|entry| copy_entry(store, entry, &target))).await?;
            }
        }
        Ok(())
    }

    fn percent_used(&self, id: &str) -> u64 {
        let quotas = self.quotas.usage(self.server.store().as_ref(), &StorageTenant::logical(id));
        quotas.iter().flatten().map(QuotaUsage::percent).max().unwrap_or(0)
    }

    async fn store_problem(&self) -> Option<String> {
        self.server.store().writable().await.err().map(|error| error.to_string())
    }

    fn set_certificate(&self, id: &str, certificate: &CertificatePair) -> Result<(), TenantError> {
        self.certificates.get().map_or(Ok(()), |certificates| certificates.set_tenant(id, certificate).map_err(failed))
    }

    async fn serve(&self, id: &str, server: NestedServer) -> Result<(), TenantError> {
        let NestedServer { version, authorities, service_account_keys, seats } = server;
        let root_ca_pem = authorities.to_pem().into();
        let access = access(authorities, service_account_keys, NESTED_ISSUER);
        let config = TenantConfig { root_ca_pem, ..self.config(id, version, access) };
        self.server.set_tenant_seats(&config.tenant, seats);
        self.server.apply_tenant(config).await.map_err(failed)
    }

    async fn suspend(&self, id: &str) {
        self.server.suspend_tenant(&StorageTenant::logical(id)).await;
    }

    fn set_controllers_running(&self, id: &str, running: bool) {
        self.server.set_controllers_paused(&StorageTenant::logical(id), !running);
    }
}
