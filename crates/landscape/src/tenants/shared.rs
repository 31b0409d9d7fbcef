//! The backend of the logical runtime on a shared store. The leader writes a record for each logical cluster, and the
//! [`Follower`] of every replica applies it.
//!
//! # Guarantees
//! A cluster's record changes only under its lock in the store. Removal writes a tombstone first, so a former leader
//! cannot bring the cluster back. Once an asynchronous method succeeds, its change applies to the next request on every
//! replica. The changes of the other methods are published with it, or in the background.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_apiserver::auth::{GROUP_MASTERS, UserInfo};
use allotment_controllers::providers::Endpoint;
use allotment_controllers::runtimes::logical::{NestedServer, NestedTenants, Snapshots, Tenant, TenantError, Tenants};
use allotment_framework::{ObjectKey, Term};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use allotment_pki::{CertificatePair, PublicKey};
use allotment_store::{Expect, LockGuard, LockMode, Revision, StoreError, Tenant as StorageTenant, Write};
use futures::future::{join, join_all};
use kube::Client;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::follower::{Follower, RETRY_INTERVAL, decode, undecodable};
use super::record::{self, Api, Owner, Patch, RECORDS, Record, Server, TOMBSTONES, deletion};
use super::{ADMIN, LogicalTenants, NESTED_ISSUER, failed};
use crate::admission::KeyedLocks;
use crate::client::{client_of, client_through};

/// The minimum lifetime of a tombstone. A former leader stops within seconds of noticing that it lost the Lease.
const TOMBSTONE_LIFETIME: Duration = Duration::from_secs(3600);

/// The logical clusters of all replicas, as the leader controls them.
pub(crate) struct SharedTenants {
    local: Arc<LogicalTenants>,
    pub(crate) follower: Arc<Follower>,
    /// The changes that are not published yet.
    staged: Mutex<BTreeMap<String, Patch>>,
    has_staged: Notify,
    publishing: KeyedLocks<String>,
    /// An administrator's client for the whole server, which rejects writes after the leader's term.
    fenced_admin: Mutex<Option<Client>>,
}

impl fmt::Debug for SharedTenants {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SharedTenants").finish_non_exhaustive()
    }
}

impl SharedTenants {
    pub(crate) fn new(local: Arc<LogicalTenants>) -> Self {
        SharedTenants {
            follower: Arc::new(Follower::new(local.clone())),
            local,
            staged: Mutex::default(),
            has_staged: Notify::new(),
            publishing: KeyedLocks::new(),
            fenced_admin: Mutex::default(),
        }
    }

    /// Limits the writes of new admin clients to `term`, and discards what an earlier term did not publish.
    pub(crate) fn begin_term(&self, term: &Term) {
        let user = UserInfo::in_process(ADMIN, &[GROUP_MASTERS]);
        let client = term.fenced_client(client_of(&self.local.server, &StorageTenant::platform(), user));
        *self.fenced_admin.lock().ignore_poison() = Some(client);
        self.staged().clear();
    }

    /// Publishes staged changes and deletes old tombstones. The leader runs it until its term ends.
    pub(crate) async fn run(self: Arc<Self>) {
        join(self.publish_staged(), self.expire_tombstones()).await;
    }

    async fn publish_staged(&self) {
        loop {
            self.has_staged.notified().await;
            let ids: Vec<String> = self.staged().keys().cloned().collect();
            let results = join_all(ids.iter().map(|id| self.publish(id))).await;
            if let Some(error) = results.into_iter().find_map(Result::err) {
                self.follower.log_failure("publish a logical cluster", &error);
                sleep(RETRY_INTERVAL).await;
                self.has_staged.notify_one();
            }
        }
    }

    async fn expire_tombstones(&self) {
        let store = self.follower.store();
        let mut cutoff = Revision::default();
        loop {
            sleep(TOMBSTONE_LIFETIME).await;
            let Ok(page) = store.list(record::all(TOMBSTONES)).await else { continue };
            for entry in page.entries {
                if entry.revision <= cutoff {
                    // The next sweep retries a failure.
                    let _ = store.commit(deletion(&entry)).await;
                }
            }
            cutoff = page.revision;
        }
    }

    fn staged(&self) -> MutexGuard<'_, BTreeMap<String, Patch>> {
        self.staged.lock().ignore_poison()
    }

    fn stage(&self, id: &str, change: impl FnOnce(&mut Patch)) {
        change(self.staged().entry(id.to_owned()).or_default());
        self.has_staged.notify_one();
    }

    /// Writes a cluster's staged changes and applies them to this replica. After an error, they stay staged.
    async fn publish(&self, id: &str) -> Result<(), TenantError> {
        let _lock = self.publishing.exclusive(id.to_owned()).await;
        let patch = self.staged().get(id).cloned();
        if let Some(patch) = patch {
            let exists = self.write(id, &patch).await?;
            self.unstage(id, &patch);
            if !exists {
                return Err(failed(format!("tenant {id} was removed")));
            }
        }
        self.follower.sync(id).await
    }

    /// Forgets a patch, unless more changes were staged since.
    fn unstage(&self, id: &str, patch: &Patch) {
        let mut staged = self.staged();
        if staged.get(id) == Some(patch) {
            staged.remove(id);
        }
    }

    /// Patches a record. Returns false if the cluster was removed.
    async fn write(&self, id: &str, patch: &Patch) -> Result<bool, TenantError> {
        if let (Expect::Revision(_), current) = self.read(id).await?
            && current.patched(patch) == current
        {
            return Ok(true);
        }
        let store = self.follower.store();
        let _lock = self.lock(id).await.map_err(failed)?;
        if store.get(&record::key(TOMBSTONES, id)).await.map_err(failed)?.is_some() {
            return Ok(false);
        }
        let (expect, current) = self.read(id).await?;
        let desired = current.patched(patch);
        if desired.is_serving() && !current.is_serving() {
            self.local.create_storage(id).await?;
        }
        let body = desired.encode(id).ok_or_else(|| undecodable(id))?;
        store.commit(Write::Put { key: record::key(RECORDS, id), expect, body }).await.map_err(failed)?;
        Ok(true)
    }

    /// Returns a record, or an empty one, with the precondition for replacing it.
    async fn read(&self, id: &str) -> Result<(Expect, Record), TenantError> {
        Ok(match self.follower.read(id).await? {
            Some(entry) => (Expect::Revision(entry.revision), decode(&entry)?),
            None => (Expect::Absent, Record::default()),
        })
    }

    async fn lock(&self, id: &str) -> Result<LockGuard, StoreError> {
        self.follower.ensure_records_tenant().await?;
        self.follower.store().lock(&format!("tenant/{id}"), LockMode::Exclusive).await
    }

    /// Replaces a record with a tombstone.
    async fn withdraw(&self, id: &str) -> Result<(), TenantError> {
        let store = self.follower.store();
        let _lock = self.lock(id).await.map_err(failed)?;
        let body = record::tombstone(id).ok_or_else(|| undecodable(id))?;
        match store.commit(Write::Put { key: record::key(TOMBSTONES, id), expect: Expect::Absent, body }).await {
            Ok(_) | Err(StoreError::Conflict { .. }) => {}
            Err(error) => return Err(failed(error)),
        }
        if let Some(entry) = self.follower.read(id).await? {
            store.commit(deletion(&entry)).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Publishes a change for a caller that cannot handle errors. The background task retries it.
    async fn publish_or_retry(&self, id: &str) {
        if let Err(error) = self.publish(id).await {
            self.follower.log_failure("publish a logical cluster", &error);
        }
    }
}

#[async_impl]
impl Tenants for SharedTenants {
    async fn ensure(&self, tenant: &Tenant) -> Result<(), TenantError> {
        let server = Server {
            version: tenant.version.clone(),
            issuer: self.local.server_url(&tenant.id),
            root_ca: self.local.root_ca_pem.to_string(),
            client_authorities: tenant.authority.bundle().to_pem(),
            signing_key: tenant.service_account_key.to_pem().to_string(),
            verifying_keys: Vec::new(),
            seats: None,
        };
        self.stage(&tenant.id, |patch| {
            patch.owner = Some(Owner::Cluster { key: tenant.cluster.to_string(), uid: tenant.cluster_uid.clone() });
            patch.api = Some(Api::Serving(server));
        });
        self.publish(&tenant.id).await
    }

    fn home(&self) -> &str {
        self.local.home()
    }

    /// After a change of the URL, a cluster counts as served only once `ensure` has published its new issuer. A token
    /// issued before that would stop working at once, and would not be replaced until its renewal.
    fn is_served(&self, id: &str) -> bool {
        let tenant = self.local.server.tenant(&StorageTenant::logical(id));
        let tokens = tenant.and_then(|tenant| tenant.access.service_account_issuer());
        tokens.is_some_and(|tokens| tokens.issuer == NESTED_ISSUER || tokens.issuer == self.local.server_url(id))
    }

    async fn remove(&self, id: &str) -> Result<(), TenantError> {
        let _lock = self.publishing.exclusive(id.to_owned()).await;
        self.staged().remove(id);
        self.withdraw(id).await?;
        self.follower.sync(id).await?;
        self.local.remove(id).await
    }

    async fn is_absent(&self, id: &str) -> Result<bool, TenantError> {
        self.local.is_absent(id).await
    }

    fn stores_records(&self) -> bool {
        self.local.stores_records()
    }

    fn served_clusters(&self) -> Vec<ObjectKey> {
        self.local.served_clusters()
    }

    async fn stop_orphans(&self, cluster: &ObjectKey, uid: Option<&str>) {
        for id in self.local.index.orphans(cluster, uid) {
            self.mark_orphaned(&id);
            self.stage(&id, |patch| (patch.owner, patch.api) = (Some(Owner::None), Some(Api::Suspended)));
            self.publish_or_retry(&id).await;
            tracing::warn!(%cluster, id, "stopped serving a logical cluster whose Cluster is gone; see `allot get orphans`");
        }
    }

    fn mark_orphaned(&self, id: &str) {
        self.stage(id, |patch| patch.orphaned = true);
    }

    fn snapshots(&self) -> Option<&dyn Snapshots> {
        self.local.snapshots()
    }

    fn admin(&self, id: &str) -> Client {
        let fenced = self.fenced_admin.lock().ignore_poison().clone();
        fenced.map_or_else(|| self.local.admin(id), |client| client_through(client, &StorageTenant::logical(id)))
    }

    fn endpoint(&self, id: &str) -> Endpoint {
        self.local.endpoint(id)
    }
}

#[async_impl]
impl NestedTenants for SharedTenants {
    async fn has_storage(&self, id: &str) -> Result<bool, TenantError> {
        self.local.has_storage(id).await
    }

    async fn create_storage(&self, id: &str) -> Result<(), TenantError> {
        self.local.create_storage(id).await
    }

    fn register(&self, id: &str, owner: ObjectKey, cluster: Option<ObjectKey>, max_bytes: Option<u64>) {
        let key = owner.to_string();
        let cluster = cluster.map(|cluster| cluster.to_string());
        self.stage(id, |patch| patch.owner = Some(Owner::ControlPlane { key, cluster, max_bytes }));
    }

    fn set_shoot(&self, id: &str, shoot: ObjectKey) {
        self.stage(id, |patch| patch.shoot = Some(shoot.to_string()));
    }

    fn set_host(&self, id: &str, host: &str) {
        self.stage(id, |patch| patch.host = Some(host.to_owned()));
    }

    fn served_for(&self, host: &str) -> Vec<(String, ObjectKey)> {
        self.local.served_for(host)
    }

    async fn store_owner(&self, id: &str, host: &str, owner: &ObjectKey) -> Result<(), TenantError> {
        self.local.store_owner(id, host, owner).await
    }

    async fn unserved_for(&self, host: &str) -> Result<Vec<(String, ObjectKey)>, TenantError> {
        self.local.unserved_for(host).await
    }

    async fn copy_storage(&self, source: &str, target: &str) -> Result<(), TenantError> {
        // The copy starts only if neither is served here, which then holds for all replicas.
        self.follower.sync(source).await?;
        self.follower.sync(target).await?;
        self.local.copy_storage(source, target).await
    }

    fn percent_used(&self, id: &str) -> u64 {
        self.local.percent_used(id)
    }

    async fn store_problem(&self) -> Option<String> {
        self.local.store_problem().await
    }

    fn set_certificate(&self, id: &str, certificate: &CertificatePair) -> Result<(), TenantError> {
        // Publish only what the listeners accept.
        self.local.set_certificate(id, certificate)?;
        let pair = (certificate.certificate_pem(), certificate.key_pem().to_string());
        self.stage(id, |patch| patch.certificate = Some(pair));
        Ok(())
    }

    async fn serve(&self, id: &str, server: NestedServer) -> Result<(), TenantError> {
        let NestedServer { version, authorities, service_account_keys: keys, seats } = server;
        let server = Server {
            version,
            issuer: NESTED_ISSUER.to_owned(),
            root_ca: authorities.to_pem(),
            client_authorities: authorities.to_pem(),
            signing_key: keys.signing().to_pem().to_string(),
            verifying_keys: keys.verifying().iter().map(PublicKey::to_pem).collect(),
            seats,
        };
        self.stage(id, |patch| patch.api = Some(Api::Serving(server)));
        self.publish(id).await
    }

    async fn suspend(&self, id: &str) {
        self.stage(id, |patch| patch.api = Some(Api::Suspended));
        self.publish_or_retry(id).await;
    }

    fn set_controllers_running(&self, id: &str, running: bool) {
        self.stage(id, |patch| patch.controllers_paused = Some(!running));
    }
}
