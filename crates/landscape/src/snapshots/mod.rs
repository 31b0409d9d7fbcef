//! Stores the snapshots of logical and virtual clusters (docs/adr/backups-and-snapshots.md#snapshot-storage).
//!
//! A snapshot is a base in the store and a marker. Taking it writes the marker last, and releasing it deletes the
//! marker. A base without a marker is thus unfinished or released, and is dropped once it has no copies.

mod content;
mod files;
mod marker;
mod reservations;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_apiserver::server::{ApiServer, TenantState};
use allotment_apiserver::shares::BaseExcess;
use allotment_controllers::providers::AdmissionCheck;
use allotment_controllers::runtimes::logical::{SnapshotError, SnapshotInfo, SnapshotRequest, Snapshots};
use allotment_core::requests::is_spare;
use allotment_core::snapshots::signatures::copy_message;
use allotment_machinery::object::Encoded;
use allotment_macros::async_impl;
use allotment_store::{Entry, Expect, Key, LockGuard, LockMode, Store, StoreError, Template, Tenant, Write};
use allotment_syncer::is_virtual;
use futures::stream::{FuturesUnordered, TryStreamExt as _};
use tokio::sync::{Notify, Semaphore};
use tokio::task::yield_now;

use crate::admission::KeyedLocks;
use crate::owners::sole_part;
use crate::quotas::Quotas;
use content::Filter;
pub(crate) use files::SnapshotFiles;
use marker::Marker;
use reservations::{Reservation, Reservations};

/// How often the leader retries dropping the bases without a marker.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// The time until the next sweep if a namespace was taking a snapshot.
const BUSY_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The limits of a batch of objects. Other requests get the thread and the store's writer between two batches.
const MAX_BATCH_OBJECTS: usize = 128;
const MAX_BATCH_BYTES: usize = 2 << 20;
/// Maximum batches in flight, which bounds the memory for rendered objects. Namespaces take turns, batch by batch.
const MAX_BATCHES: usize = 4;
/// Maximum attempts to write one object. A failure discards the whole base, so without retries a large snapshot would
/// never finish on a store that fails now and then.
const MAX_PUT_ATTEMPTS: usize = 3;
const PUT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The snapshots in the store of an API server.
#[derive(Debug)]
pub(crate) struct StoredSnapshots {
    server: ApiServer,
    quotas: Arc<Quotas>,
    /// Held while a base of the namespace is written or dropped, so that its limit holds and a sweep spares a snapshot
    /// in progress.
    namespaces: KeyedLocks<String>,
    batches: Semaphore,
    /// Held from the check of a copy until its write, so that the next check counts it.
    copying: tokio::sync::Mutex<()>,
    reserved: Reservations,
    sweep_requested: Notify,
    /// Unset if no Cluster can bypass admission.
    pub(crate) admission_check: OnceLock<Arc<dyn AdmissionCheck>>,
}

impl StoredSnapshots {
    pub(crate) fn new(server: ApiServer, quotas: Arc<Quotas>) -> Self {
        StoredSnapshots {
            server,
            quotas,
            namespaces: KeyedLocks::new(),
            batches: Semaphore::new(MAX_BATCHES),
            copying: tokio::sync::Mutex::default(),
            reserved: Reservations::default(),
            sweep_requested: Notify::new(),
            admission_check: OnceLock::new(),
        }
    }

    /// Erases unfinished and released snapshots. The leader runs it until its term ends.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            let delay = self.sweep_all().await.unwrap_or_else(|error| {
                tracing::warn!(%error, "failed to list unused snapshots, retrying");
                SWEEP_INTERVAL
            });
            // Both a request and the timeout start the next sweep.
            let _ = tokio::time::timeout(delay, self.sweep_requested.notified()).await;
        }
    }

    /// Sweeps the namespaces that are not busy, and returns the time until the next sweep.
    async fn sweep_all(&self) -> Result<Duration, StoreError> {
        let bases = self.unmarked().await?;
        let mut delay = SWEEP_INTERVAL;
        let namespaces: BTreeSet<&str> = bases.iter().filter_map(namespace_of).collect();
        for namespace in namespaces {
            let Some(_local) = self.namespaces.try_exclusive(namespace.to_owned()) else {
                delay = BUSY_RETRY_DELAY;
                continue;
            };
            let sweep = async {
                let _fence = self.fence(namespace).await?;
                self.sweep(namespace).await
            };
            if let Err(error) = sweep.await {
                tracing::warn!(%error, namespace, "failed to erase unused snapshots, retrying");
            }
        }
        Ok(delay)
    }

    /// Reports that a snapshot may have lost its last copy.
    pub(crate) fn request_sweep(&self) {
        self.sweep_requested.notify_one();
    }

    fn store(&self) -> &dyn Store {
        self.server.store().as_ref()
    }

    /// The store's lock fences off a former leader.
    async fn fence(&self, namespace: &str) -> Result<LockGuard, StoreError> {
        self.store().lock(&format!("snapshots/{namespace}"), LockMode::Exclusive).await
    }

    async fn unmarked(&self) -> Result<Vec<Tenant>, StoreError> {
        let mut bases = self.store().bases();
        if !bases.is_empty() {
            let markers = self.store().list(marker::all()).await?.entries;
            // The store lists the markers in the order of their names.
            let is_unmarked = |id: &str| markers.binary_search_by(|marker| (*marker.name).cmp(id)).is_err();
            bases.retain(|base| base.as_base().is_some_and(|(_, id)| is_unmarked(id)));
        }
        Ok(bases)
    }

    /// Drops a namespace's bases that have neither a marker nor copies. The caller must hold the locks.
    async fn sweep(&self, namespace: &str) -> Result<(), StoreError> {
        let mut bases = self.unmarked().await?;
        bases.retain(|base| namespace_of(base) == Some(namespace));
        for base in bases {
            match self.server.drop_base(&base).await {
                // A conflict means that the base still has copies.
                Ok(()) | Err(StoreError::Conflict { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns the marker of a snapshot that has all of its objects.
    async fn read(&self, id: &str) -> Result<Option<Marker>, SnapshotError> {
        let key = marker::key(id);
        let Some(entry) = self.store().get(&key).await.map_err(unavailable)? else { return Ok(None) };
        let marker = Marker::decode(&entry)?;
        let found = self.store().usage(&marker.base(), &[]).objects;
        let expected = marker.objects;
        if found == expected {
            return Ok(Some(marker));
        }
        // It may have been erased after the first read.
        if self.store().get(&key).await.map_err(unavailable)?.is_none() {
            return Ok(None);
        }
        Err(SnapshotError::Unreadable(format!(
            "the store holds {found} of its {expected} objects, for example after a repair; take a new snapshot"
        )))
    }

    /// Writes the objects of a snapshot, and returns its marker. The caller must hold the locks.
    async fn write_base(&self, request: &SnapshotRequest, source: &TenantState) -> Result<Marker, SnapshotError> {
        let page = self.store().list_tenant(&source.tenant).await.map_err(unavailable)?;
        let taken = self.server.clock().now().as_second();
        let version = source.current_version().to_string();
        let mut filter = Filter::new(is_virtual(&source.tenant));
        let mut kept = Vec::new();
        for batch in batches(&page.entries) {
            for entry in batch {
                if filter.observe(entry) {
                    kept.push(entry.clone());
                }
            }
            yield_now().await;
        }
        let claims = content::claim_uids(&kept);
        // A new claim with the name of a deleted one must not get that one's data.
        if request.copied_claims.iter().any(|uid| !claims.contains(uid)) {
            return Err(SnapshotError::ClaimDeleted);
        }
        let reservation = self.reserve(&request.namespace, &source.tenant, &kept)?;

        let base = Tenant::base(&request.namespace, &request.id);
        let pairs = self.write_objects(&base, &filter, &kept, reservation).await?;
        self.server.share_kinds(source, &base, &pairs);
        Ok(Marker {
            id: request.id.clone(),
            namespace: request.namespace.clone(),
            record: request.record.clone(),
            images: request.images.clone(),
            revision: page.revision.0,
            taken,
            version,
            objects: kept.len() as u64,
            secrets: kept.iter().filter(|entry| entry.resource.as_str() == "secrets").count() as u64,
            bytes: self.store().usage(&base, &[]).bytes,
            claims: Some(claims.len() as u64),
            volumes: request.volumes.clone(),
        })
    }

    /// Creates a base, and returns each object with its counterpart there. The caller must hold the locks.
    async fn write_objects(
        &self,
        base: &Tenant,
        filter: &Filter,
        kept: &[Arc<Entry>],
        mut reservation: Reservation<'_>,
    ) -> Result<Vec<(Arc<Entry>, Arc<Entry>)>, SnapshotError> {
        for tenant in [base.clone(), marker::tenant()] {
            let template = Arc::new(Template::empty());
            self.store().commit(Write::Instantiate { tenant, template }).await.map_err(unavailable)?;
        }
        let mut pairs = Vec::with_capacity(kept.len());
        for batch in batches(kept) {
            let _turn = self.batches.acquire().await.map_err(unavailable)?;
            let mut writes: FuturesUnordered<_> = batch.iter().map(|entry| self.put(base, filter, entry)).collect();
            while let Some(pair) = writes.try_next().await? {
                pairs.extend(pair);
            }
            reservation.release(batch);
        }
        Ok(pairs)
    }

    /// Finishes a snapshot.
    async fn write_marker(&self, marker: &Marker) -> Result<(), SnapshotError> {
        let body = marker.encode().ok_or_else(|| unavailable("failed to encode the snapshot's marker"))?;
        let write = Write::Put { key: marker::key(&marker.id), expect: Expect::Absent, body };
        self.store().commit(write).await.map(drop).map_err(unavailable)
    }

    /// Checks the limits, and keeps concurrent snapshots from counting on the same free space.
    fn reserve(
        &self,
        namespace: &str,
        source: &Tenant,
        entries: &[Arc<Entry>],
    ) -> Result<Reservation<'_>, SnapshotError> {
        let limit = self.quotas.snapshot_limit(source);
        self.reserved.reserve(namespace, entries, |pending| {
            self.server.check_base_room(namespace, limit, entries, pending).map_err(SnapshotError::LimitExceeded)?;
            self.server.check_base_in_etcd(namespace, entries, pending).map_err(|excess| match excess {
                BaseExcess::Written(message) => SnapshotError::Unavailable(message),
                BaseExcess::Stored(message) => SnapshotError::LimitExceeded(message),
            })
        })
    }

    async fn copy(
        &self,
        cluster: Option<&Cluster>,
        id: &str,
        tenant: &str,
        version: &str,
    ) -> Result<(), SnapshotError> {
        let tenant = Tenant::logical(tenant);
        // An earlier attempt has already created the copy.
        if !self.store().resources(&tenant).await.map_err(unavailable)?.is_empty() {
            return Ok(());
        }
        let marker = self.read(id).await?.ok_or(SnapshotError::NotFound)?;
        if marker.version != version {
            return Err(SnapshotError::VersionMismatch { snapshot: marker.version, requested: version.to_owned() });
        }
        let _turn = self.copying.lock().await;
        let entries = self.store().list_tenant(&marker.base()).await.map_err(unavailable)?.entries;
        let stored = self.store().tenants().await.map_err(unavailable)?;
        let pending = self.reserved.footprint();
        // A request that takes the waiting spare is checked as its owner.
        if cluster.is_some_and(is_spare) && !self.server.fits_spare_copy(&entries, &stored, pending) {
            return Err(unavailable("little storage is left, so the spare is not copied before a request takes it"));
        }
        let owner = cluster.and_then(sole_part).map(|part| part.owner);
        let fits = self.server.fits_copy(&entries, owner.as_deref(), &stored, pending);
        if !fits.map_err(SnapshotError::LimitExceeded)? {
            return Err(unavailable("little storage is left, so the copy waits until other clusters have started"));
        }
        let template = Arc::new(Template::of_base(&marker.base()));
        match self.store().commit(Write::Instantiate { tenant, template }).await {
            // The base was dropped after its marker was read.
            Err(StoreError::NoTenant { .. }) => Err(SnapshotError::NotFound),
            result => result.map(drop).map_err(unavailable),
        }
    }

    /// Stores one object, and returns it with its counterpart in the base.
    async fn put(
        &self,
        base: &Tenant,
        filter: &Filter,
        entry: &Arc<Entry>,
    ) -> Result<Option<(Arc<Entry>, Arc<Entry>)>, SnapshotError> {
        let body = filter.render(entry).ok_or_else(|| {
            let resource = entry.resource.as_str();
            let Entry { namespace, name, .. } = &**entry;
            SnapshotError::Unreadable(format!("{resource} {namespace}/{name} of the source is damaged; delete it"))
        })?;
        let stored = self.create_with_retries(entry.key(base), body).await.map_err(unavailable)?;
        Ok(stored.map(|stored| (entry.clone(), stored)))
    }

    async fn create_with_retries(&self, key: Key, body: Encoded) -> Result<Option<Arc<Entry>>, StoreError> {
        let mut attempt = 1;
        loop {
            let write = Write::Put { key: key.clone(), expect: Expect::Absent, body: body.clone() };
            match self.store().commit(write).await {
                Ok(committed) => return Ok(committed.entry),
                // The base started empty and has one writer, so an earlier attempt was applied without an answer.
                Err(StoreError::Conflict { current: Some(stored) }) if attempt > 1 => return Ok(Some(stored)),
                Err(StoreError::Unknown { .. } | StoreError::Unavailable { .. }) if attempt < MAX_PUT_ATTEMPTS => {}
                Err(error) => return Err(error),
            }
            attempt += 1;
            tokio::time::sleep(PUT_RETRY_DELAY).await;
        }
    }
}

#[async_impl]
impl Snapshots for StoredSnapshots {
    async fn take(&self, request: &SnapshotRequest) -> Result<SnapshotInfo, SnapshotError> {
        let _local = self.namespaces.exclusive(request.namespace.clone()).await;
        let _fence = self.fence(&request.namespace).await.map_err(unavailable)?;
        if let Some(marker) = self.read(&request.id).await? {
            return Ok(marker.into_info());
        }
        let source = self.server.tenant(&Tenant::logical(&request.source));
        let source = source.filter(|source| !source.tenant.is_platform()).ok_or(SnapshotError::SourceNotServed)?;
        // This also removes an earlier attempt.
        self.sweep(&request.namespace).await.map_err(unavailable)?;
        // A failure leaves a base without a marker, which the sweep drops.
        let marker = self.write_base(request, &source).await.inspect_err(|_| self.request_sweep())?;
        self.write_marker(&marker).await?;
        Ok(marker.into_info())
    }

    async fn describe(&self, id: &str) -> Result<Option<SnapshotInfo>, SnapshotError> {
        Ok(self.read(id).await?.map(Marker::into_info))
    }

    async fn list(&self) -> Result<Vec<SnapshotInfo>, SnapshotError> {
        let markers = self.store().list(marker::all()).await.map_err(unavailable)?.entries;
        // `describe` reports an unreadable marker. It must not hide the others.
        Ok(markers.iter().filter_map(|entry| Marker::decode(entry).ok()).map(Marker::into_info).collect())
    }

    async fn release(&self, id: &str) -> Result<(), SnapshotError> {
        let key = marker::key(id);
        if let Some(entry) = self.store().get(&key).await.map_err(unavailable)? {
            match self.store().commit(Write::Delete { key, expect: entry.revision, last: None }).await {
                // A concurrent release can have deleted the marker.
                Ok(_) | Err(StoreError::Conflict { current: None }) => {}
                Err(error) => return Err(unavailable(error)),
            }
        }
        self.request_sweep();
        Ok(())
    }

    fn admits_copy(&self, id: &str, namespace: &str, signature: &str) -> bool {
        self.admission_check.get().is_none_or(|check| check.has_signed(&copy_message(namespace, id), signature))
    }

    async fn create_copy(&self, id: &str, tenant: &str, version: &str) -> Result<(), SnapshotError> {
        self.copy(None, id, tenant, version).await
    }

    async fn create_copy_for(
        &self,
        cluster: &Cluster,
        id: &str,
        tenant: &str,
        version: &str,
    ) -> Result<(), SnapshotError> {
        self.copy(Some(cluster), id, tenant, version).await
    }
}

fn namespace_of(base: &Tenant) -> Option<&str> {
    base.as_base().map(|(namespace, _)| namespace)
}

fn batches(mut entries: &[Arc<Entry>]) -> Vec<&[Arc<Entry>]> {
    let mut batches = Vec::new();
    while !entries.is_empty() {
        let (batch, rest) = entries.split_at(batch_length(entries));
        batches.push(batch);
        entries = rest;
    }
    batches
}

/// Returns how many of the first entries form a batch.
fn batch_length(entries: &[Arc<Entry>]) -> usize {
    let mut length = 0;
    let mut bytes = 0;
    for entry in entries.iter().take(MAX_BATCH_OBJECTS) {
        bytes += entry.body_len();
        if bytes > MAX_BATCH_BYTES {
            break;
        }
        length += 1;
    }
    // An object above the limit forms a batch of its own.
    length.max(1)
}

fn unavailable(error: impl std::fmt::Display) -> SnapshotError {
    SnapshotError::Unavailable(error.to_string())
}
