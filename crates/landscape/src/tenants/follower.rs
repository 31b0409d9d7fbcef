//! Serves the logical clusters of a shared store as their records specify. Every replica does this, also the leader.
//!
//! A watch applies each change. A request does not rely on it, and reads the record of its cluster itself.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use allotment_apiserver::server::{TenantConfig, TenantSource};
use allotment_apiserver::status::ApiError;
use allotment_controllers::runtimes::logical::{NestedTenants as _, TenantError};
use allotment_framework::{LogThrottle, ObjectKey};
use allotment_machinery::sync::IgnorePoison;
use allotment_macros::async_impl;
use allotment_pki::CertificatePair;
use allotment_store::{Entry, Revision, Store, StoreError, Template, Tenant, WatchScope, Write, with_one_read_barrier};
use futures::{StreamExt as _, stream};
use tokio::sync::OnceCell;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::record::{self, Api, NAMESPACE, Owner, RECORDS, Record, TOMBSTONES};
use super::{LogicalTenants, failed};
use crate::admission::KeyedLocks;

pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The clusters that load at once when a replica starts. Their reads share round trips to the store.
const MAX_CONCURRENCY: usize = 64;

/// The [`TenantSource`] of a replica.
pub(crate) struct Follower {
    pub(super) local: Arc<LogicalTenants>,
    /// The revision of each record that is in effect. It is zero while a change is only partly applied.
    applied: Mutex<BTreeMap<String, Revision>>,
    applying: KeyedLocks<String>,
    has_records_tenant: OnceCell<()>,
    /// Cancelled once the index has the owner of every cluster, including those that are not served yet.
    pub(crate) has_full_index: CancellationToken,
    throttle: LogThrottle,
}

impl fmt::Debug for Follower {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Follower").finish_non_exhaustive()
    }
}

impl Follower {
    pub(super) fn new(local: Arc<LogicalTenants>) -> Self {
        Follower {
            local,
            applied: Mutex::default(),
            applying: KeyedLocks::new(),
            has_records_tenant: OnceCell::new(),
            has_full_index: CancellationToken::new(),
            throttle: LogThrottle::default(),
        }
    }

    pub(super) fn store(&self) -> &dyn Store {
        self.local.server.store().as_ref()
    }

    pub(super) async fn ensure_records_tenant(&self) -> Result<(), StoreError> {
        let create = || async {
            let template = Arc::new(Template { id: "empty".to_owned(), entries: Vec::new() });
            self.store().commit(Write::Instantiate { tenant: record::tenant(), template }).await.map(drop)
        };
        self.has_records_tenant.get_or_try_init(create).await.copied()
    }

    /// Returns the latest version of a cluster's record.
    pub(super) async fn read(&self, id: &str) -> Result<Option<Arc<Entry>>, TenantError> {
        self.store().get(&record::key(RECORDS, id)).await.map_err(failed)
    }

    /// Applies the latest version of a cluster's record, unless it is in effect.
    pub(super) async fn sync(&self, id: &str) -> Result<(), TenantError> {
        if self.is_applied(id, self.read(id).await?.as_deref()) {
            return Ok(());
        }
        let _lock = self.applying.exclusive(id.to_owned()).await;
        // Another task may have applied a newer version during the wait.
        let entry = self.read(id).await?;
        if self.is_applied(id, entry.as_deref()) {
            return Ok(());
        }
        self.applied().insert(id.to_owned(), Revision::default());
        if let Some(entry) = entry {
            self.apply(id, decode(&entry)?).await?;
            self.applied().insert(id.to_owned(), entry.revision);
        } else {
            self.local.server.detach_tenant(&Tenant::logical(id)).await;
            self.local.forget(id);
            self.applied().remove(id);
        }
        Ok(())
    }

    /// Logs a failure that will be retried.
    pub(super) fn log_failure(&self, action: &str, error: &dyn fmt::Display) {
        if self.throttle.record(&error.to_string()).is_some() {
            warn!(%error, "failed to {action}, retrying");
        }
    }

    fn is_applied(&self, id: &str, entry: Option<&Entry>) -> bool {
        self.applied().get(id).copied() == entry.map(|entry| entry.revision)
    }

    fn applied(&self) -> MutexGuard<'_, BTreeMap<String, Revision>> {
        self.applied.lock().ignore_poison()
    }

    /// Registers the owners of the clusters that no task has begun to load. The caller must then sync those clusters.
    ///
    /// The quota of a team and the share of an owner sum up all of their clusters, and loading those takes much longer.
    fn register_owners(&self, entries: &[Arc<Entry>]) {
        for entry in entries {
            // The sync of the cluster reports an invalid record.
            let Some(record) = Record::decode(entry) else { continue };
            let mut applied = self.applied();
            if !applied.contains_key(&*entry.name) {
                applied.insert(entry.name.to_string(), Revision::default());
                let _ = self.register_owner(&entry.name, &record);
            }
        }
        self.has_full_index.cancel();
    }

    fn register_owner(&self, id: &str, record: &Record) -> Result<(), TenantError> {
        let local = &self.local;
        let parse = |key: &str| ObjectKey::parse(key).ok_or_else(|| undecodable(id));
        match &record.owner {
            Owner::None => {}
            Owner::Cluster { key, uid } => local.index.set(id, parse(key)?, uid.clone()),
            Owner::ControlPlane { key, cluster, max_bytes } => {
                local.register(id, parse(key)?, cluster.as_deref().map(parse).transpose()?, *max_bytes);
            }
        }
        if let Some(shoot) = &record.shoot {
            local.set_shoot(id, parse(shoot)?);
        }
        if let Some(host) = &record.host {
            local.set_host(id, host);
        }
        Ok(())
    }

    async fn apply(&self, id: &str, record: Record) -> Result<(), TenantError> {
        let local = &self.local;
        // Register the owner before serving the cluster, so that no request bypasses the name prefix policy.
        self.register_owner(id, &record)?;
        if let Some((chain, key)) = &record.certificate {
            local.set_certificate(id, &CertificatePair::from_pem(chain, key).map_err(failed)?)?;
        }
        local.set_controllers_running(id, !record.controllers_paused);
        if record.orphaned {
            local.server.mark_orphaned(&Tenant::logical(id));
        }
        match record.api {
            Api::NotStarted => {}
            Api::Suspended => local.suspend(id).await,
            Api::Serving(server) => {
                let config = local.config(id, server.version.clone(), server.access().map_err(failed)?);
                let config = TenantConfig { root_ca_pem: server.root_ca.into(), ..config };
                local.server.set_tenant_seats(&config.tenant, server.seats);
                local.server.attach_tenant(config).await.map_err(failed)?;
            }
        }
        if record.owner == Owner::None {
            local.index.remove(id);
        }
        Ok(())
    }

    /// Applies all records, and then their changes until the watch fails.
    async fn list_and_watch(&self) -> Result<(), StoreError> {
        self.ensure_records_tenant().await?;
        let page = self.store().list(record::all(RECORDS)).await?;
        let mut watch = self.store().watch(WatchScope::Tenant(record::tenant()), page.revision).await?;
        self.register_owners(&page.entries);
        let mut due: BTreeSet<String> = self.applied().keys().cloned().collect();
        due.extend(page.entries.into_iter().map(|entry| entry.name.to_string()));
        loop {
            // The watch reports each later change, so the reads of a batch need not ask a shared store again.
            due = with_one_read_barrier(self.sync_all(due)).await;
            let mut next = tokio::select! {
                biased;
                event = watch.next() => Some(event?),
                () = sleep(RETRY_INTERVAL), if !due.is_empty() => None,
            };
            while let Some(event) = next {
                match (&*event.entry.namespace, event.entry.resource.as_str()) {
                    (NAMESPACE, RECORDS) => {
                        due.insert(event.entry.name.to_string());
                    }
                    // The server may be waiting for a stored cluster that never had a record.
                    (NAMESPACE, TOMBSTONES) => {
                        self.local.server.detach_tenant(&Tenant::logical(&event.entry.name)).await;
                    }
                    _ => {}
                }
                next = watch.ready()?;
            }
        }
    }

    /// Syncs the clusters, and returns those that failed.
    async fn sync_all(&self, ids: BTreeSet<String>) -> BTreeSet<String> {
        let sync = |id: String| async move {
            let error = self.sync(&id).await.err()?;
            self.log_failure("serve a logical cluster", &error);
            Some(id)
        };
        let failures: Vec<Option<String>> =
            stream::iter(ids).map(sync).buffer_unordered(MAX_CONCURRENCY).collect().await;
        failures.into_iter().flatten().collect()
    }
}

#[async_impl]
impl TenantSource for Follower {
    async fn run(&self) {
        loop {
            if let Err(error) = self.list_and_watch().await {
                self.log_failure("watch the logical clusters", &error);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn refresh(&self, tenant: &Tenant) -> Result<(), ApiError> {
        let unavailable = |error| ApiError::unavailable(format!("cannot load this cluster: {error}"));
        self.sync(tenant.as_str()).await.map_err(unavailable)
    }

    /// The leader copies a nested control plane as soon as it has recorded the suspension. The copy can lack a write
    /// that this replica stores later.
    async fn confirm_write(&self, tenant: &Tenant) -> Result<(), ApiError> {
        let id = tenant.as_str();
        if self.local.index.nested(id).is_none() {
            return Ok(());
        }
        if self.sync(id).await.is_ok() && self.local.server.tenant(tenant).is_some() {
            return Ok(());
        }
        let message = "the outcome of the write is unknown, because the cluster may have been stopped meanwhile; read \
                       the object before retrying";
        Err(ApiError::new(504, "Timeout", message))
    }
}

pub(super) fn decode(entry: &Entry) -> Result<Record, TenantError> {
    Record::decode(entry).ok_or_else(|| undecodable(&entry.name))
}

pub(super) fn undecodable(id: &str) -> TenantError {
    failed(format!("the record of logical cluster {id} is invalid; run the same version on all replicas"))
}
