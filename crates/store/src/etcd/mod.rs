//! The backend that stores objects in etcd, so that several servers can share them
//! (docs/adr/storage.md#the-etcd-engine).
//!
//! Each server mirrors the whole key prefix in memory and serves all reads and watches from there. Only the one watch on
//! etcd changes the mirror, even for the server's own writes.

mod accounts;
mod barrier;
mod client;
mod commit;
mod compaction;
mod connection;
mod engine;
mod format;
mod layout;
mod locks;
mod mirror;
mod options;
mod pages;
mod presence;
mod recovery;
mod reencryption;
#[cfg(test)]
mod tests;
mod transfer;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use allotment_etcd::proto;
use async_trait::async_trait;
use futures::future::BoxFuture;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;

pub use barrier::with_one_read_barrier;
use engine::{Engine, over_quota};
pub use options::{EtcdError, EtcdOptions};

use crate::cursor::Cursor;
use crate::{
    Database, DatabaseSpace, Entry, Export, Key, ListQuery, LockGuard, LockMode, Occupancy, Outcome, Page, Resource,
    Revision, Store, StoreError, Tenant, Usage, Watch, WatchScope, Write,
};

/// A store in etcd. Clones share one connection and one mirror.
#[derive(Clone)]
pub struct Etcd {
    engine: Arc<Engine>,
    /// The background tasks, which are aborted when the last clone is dropped.
    tasks: Arc<Mutex<JoinSet<()>>>,
}

impl Etcd {
    /// Connects to etcd, creates the store if the prefix is empty, and loads all objects.
    ///
    /// # Errors
    /// Fails if the options are invalid, no supported etcd responds in time, or the stored data cannot be read. A wrong
    /// encryption key changes nothing.
    // An `async fn` would have the engine compiled by each crate that awaits it, at that crate's optimization level.
    pub fn open(options: EtcdOptions) -> BoxFuture<'static, Result<Self, EtcdError>> {
        Box::pin(Self::start(options))
    }

    async fn start(options: EtcdOptions) -> Result<Self, EtcdError> {
        let (barriers, waiting) = mpsc::unbounded_channel();
        let engine = Arc::new(Engine::new(options, barriers)?);
        let (endpoint, link, unsealed) = engine.connect_first().await?;
        let mut tasks = JoinSet::new();
        tasks.spawn(engine.clone().stay_connected(endpoint, link));
        tasks.spawn(engine.clone().serve_barriers(waiting));
        tasks.spawn(engine.clone().renew_session());
        tasks.spawn(engine.clone().release_claims());
        tasks.spawn(engine.clone().compact_periodically());
        if !engine.options.is_transfer() {
            tasks.spawn(engine.clone().track_history());
            tasks.spawn(engine.clone().recover_when_full());
        }
        if engine.options.reencrypt {
            engine.reencrypt(unsealed).await;
        }
        Ok(Etcd { engine, tasks: Arc::new(Mutex::new(tasks)) })
    }

    /// Releases this server's locks and disconnects. Later reads and writes fail with [`StoreError::Unavailable`].
    pub async fn close(&self) {
        self.engine.closed.store(true, Ordering::Relaxed);
        self.tasks.lock().await.shutdown().await;
        if let Some(link) = self.engine.set_link(None) {
            self.engine.close_session(&link).await;
        }
    }
}

impl fmt::Debug for Etcd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Etcd").field("prefix", &self.engine.options.prefix).finish_non_exhaustive()
    }
}

impl Database for Etcd {
    fn space(&self) -> Option<DatabaseSpace> {
        self.engine.mirror().accounts.space()
    }

    fn check_not_full(&self) -> Result<(), StoreError> {
        if self.engine.quota_exceeded.load(Ordering::Relaxed) { Err(over_quota()) } else { Ok(()) }
    }

    fn occupancy(&self, tenant: &Tenant, part: Option<&str>) -> Occupancy {
        self.engine.mirror().accounts.occupancy(tenant, part)
    }

    fn occupants(&self) -> Vec<Tenant> {
        self.engine.mirror().accounts.occupants()
    }
}

#[async_trait]
impl Store for Etcd {
    async fn commit(&self, write: Write) -> Result<Outcome, StoreError> {
        self.engine.commit(write.into()).await
    }

    async fn get(&self, key: &Key) -> Result<Option<Arc<Entry>>, StoreError> {
        self.engine.read_barrier().await?;
        Ok(self.engine.shared.get(key))
    }

    async fn list(&self, query: ListQuery) -> Result<Page, StoreError> {
        if query.at.is_none_or(|at| at > self.engine.shared.revision()) {
            self.engine.read_barrier().await?;
        }
        self.engine.shared.list(&query)
    }

    async fn watch(&self, scope: WatchScope, from: Revision) -> Result<Box<dyn Watch>, StoreError> {
        // Otherwise the watch could report progress before `from`, and a client that resumes there would repeat events.
        if from > self.engine.shared.revision() {
            self.engine.read_barrier().await?;
        }
        Ok(Box::new(Cursor::new(self.engine.shared.clone(), scope, from)?))
    }

    async fn revision(&self) -> Result<Revision, StoreError> {
        self.engine.read_barrier().await?;
        Ok(self.engine.shared.revision())
    }

    async fn writable(&self) -> Result<(), StoreError> {
        self.check_not_full()
    }

    fn usage(&self, tenant: &Tenant, except: &[String]) -> Usage {
        self.engine.shared.usage(tenant, except)
    }

    fn footprint(&self, part: crate::Part<'_>) -> u64 {
        self.engine.shared.read().footprints.of(part)
    }

    fn namespace_footprints(&self) -> Vec<(String, u64)> {
        self.engine.shared.read().footprints.namespaces()
    }

    fn origin(&self, tenant: &Tenant) -> Option<crate::Origin> {
        self.engine.shared.read().origin(tenant)
    }

    fn template_revision(&self, tenant: &Tenant) -> Option<Revision> {
        self.engine.shared.read().template_revision(tenant)
    }

    fn bases(&self) -> Vec<Tenant> {
        self.engine.shared.read().bases()
    }

    async fn list_tenant(&self, tenant: &Tenant) -> Result<Page, StoreError> {
        self.engine.read_barrier().await?;
        self.engine.shared.list_tenant(tenant)
    }

    fn prefix_usage(&self, tenant: &Tenant, prefix: &str) -> Usage {
        self.engine.shared.prefix_usage(tenant, prefix)
    }

    fn database(&self) -> Option<&dyn Database> {
        Some(self)
    }

    fn is_shared(&self) -> bool {
        true
    }

    async fn lock(&self, name: &str, mode: LockMode) -> Result<LockGuard, StoreError> {
        self.engine.lock(name, mode).await
    }

    async fn export(&self) -> Result<Export, StoreError> {
        self.engine.read_barrier().await?;
        let mirror = self.engine.mirror();
        Ok(Export::capture_with(&self.engine.shared.read(), &mirror.templates))
    }

    async fn tenants(&self) -> Result<Vec<Tenant>, StoreError> {
        self.engine.read_barrier().await?;
        Ok(self.engine.shared.read().tenants())
    }

    async fn resources(&self, tenant: &Tenant) -> Result<Vec<(Resource, usize)>, StoreError> {
        self.engine.read_barrier().await?;
        Ok(self.engine.shared.read().resources(tenant))
    }
}
