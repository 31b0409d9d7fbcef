//! The [`Store`] and [`Watch`] traits that every backend implements, and their errors.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;

use crate::{
    Database, DiskSpace, Entry, Event, Key, ListQuery, LockGuard, LockMode, Outcome, Page, Resource, Revision, Tenant,
    Usage, WatchScope, Write,
};

/// The reason of [`StoreError::disk_full`].
const DISK_FULL: &str =
    "the disk is full except for a reserve; free space or delete objects, and writes resume without a restart";

/// An error from a store operation.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// The write's precondition failed. Nothing was written.
    #[error("the object does not match the write's precondition")]
    Conflict {
        /// The stored object, if it exists.
        current: Option<Arc<Entry>>,
    },
    /// The tenant does not exist. Nothing was written.
    #[error("storage tenant {tenant:?} does not exist: it was dropped or never created")]
    NoTenant { tenant: Tenant },
    /// The requested revision has been compacted.
    #[error("revision {asked} has been compacted; the oldest available revision is {oldest}")]
    Compacted {
        /// The requested revision.
        asked: Revision,
        /// The oldest available revision.
        oldest: Revision,
    },
    /// The requested revision is newer than the current one.
    #[error("revision {asked} is a future revision; the current revision is {current}")]
    Future {
        /// The requested revision.
        asked: Revision,
        /// The latest revision.
        current: Revision,
    },
    /// The store has no space for the write. Reads and deletions still work, and writes resume without a restart.
    #[error("the store is read-only: {reason}")]
    Full {
        /// The cause and the fix.
        reason: &'static str,
    },
    /// The store rejects writes until it is restarted, but reads still work.
    #[error("the store is read-only: {reason}")]
    ReadOnly {
        /// The cause. It contains no server paths and is safe to show to clients.
        reason: Arc<str>,
    },
    /// The write was submitted and may or may not have been applied.
    #[error("the outcome of the write is unknown: {reason}")]
    Unknown {
        /// The cause, which is safe to show to clients.
        reason: Arc<str>,
    },
    /// The store cannot be reached. Nothing was written.
    #[error("the store is not available: {reason}")]
    Unavailable { reason: Arc<str> },
}

impl StoreError {
    /// Returns the error for a lack of disk space that the store recovers from by itself.
    pub fn disk_full() -> Self {
        StoreError::Full { reason: DISK_FULL }
    }

    /// Returns whether this is [`StoreError::Full`].
    pub fn is_disk_full(&self) -> bool {
        matches!(self, StoreError::Full { .. })
    }
}

/// A revisioned object store.
///
/// # Guarantees
/// - An acknowledged write is durable and visible to every later read.
/// - Writes are totally ordered by revision. A read reflects all writes up to its revision.
/// - A watch delivers every event in its scope exactly once and in order, or ends with [`StoreError::Compacted`].
/// - Dropping the future returned by [`Store::commit`] does not roll back the write.
/// - A tenant exists from [`Write::Instantiate`] to [`Write::DropTenant`], even while it is empty. At any other time,
///   writes to it fail with [`StoreError::NoTenant`].
///
/// # Examples
///
/// Create an object, update it with compare-and-swap, and watch the change:
///
/// ```
/// use std::sync::Arc;
///
/// use allotment_machinery::{json, object::Encoded};
/// use allotment_store::{
///     EventKind, Expect, Key, Memory, Resource, Store, StoreError, Template, Tenant, WatchScope, Write,
/// };
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), StoreError> {
/// let store = Memory::default();
///
/// // A tenant must exist before it accepts writes.
/// let tenant = Tenant::platform();
/// let template = Arc::new(Template { id: "empty".into(), entries: Vec::new() });
/// store.commit(Write::Instantiate { tenant: tenant.clone(), template }).await?;
///
/// let resource = Resource::new("configmaps", "");
/// let key = Key { tenant, resource, namespace: "default".into(), name: "settings".into() };
/// let put = |expect, color: &str| {
///     let object = json!({"metadata": {"name": "settings", "uid": "1234"}, "data": {"color": color}});
///     let body = object.as_object().and_then(Encoded::of).expect("the object has a UID");
///     Write::Put { key: key.clone(), expect, body }
/// };
/// let created = store.commit(put(Expect::Absent, "red")).await?.revision;
/// let updated = store.commit(put(Expect::Revision(created), "green")).await?.revision;
///
/// // A write that is based on a stale revision fails and changes nothing.
/// let stale = store.commit(put(Expect::Revision(created), "blue")).await;
/// assert!(matches!(stale, Err(StoreError::Conflict { .. })));
/// assert_eq!(store.get(&key).await?.map(|entry| entry.revision), Some(updated));
///
/// // A watch replays the events after its start revision.
/// let mut watch = store.watch(WatchScope::All, created).await?;
/// let event = watch.next().await?;
/// assert_eq!((event.kind, event.revision), (EventKind::Modified, updated));
/// # Ok(())
/// # }
/// ```
#[async_trait]
pub trait Store: Debug + Send + Sync + 'static {
    /// Commits one write atomically.
    async fn commit(&self, write: Write) -> Result<Outcome, StoreError>;

    /// Returns the latest version of an object.
    async fn get(&self, key: &Key) -> Result<Option<Arc<Entry>>, StoreError>;

    /// Returns one page of a collection.
    async fn list(&self, query: ListQuery) -> Result<Page, StoreError>;

    /// Watches the events in `scope` after revision `from`. If `from` is a future revision, the watch waits for it.
    async fn watch(&self, scope: WatchScope, from: Revision) -> Result<Box<dyn Watch>, StoreError>;

    /// Returns the latest revision.
    async fn revision(&self) -> Result<Revision, StoreError>;

    /// Returns an error if the store is known to reject writes or is low on disk space. Does not attempt a write.
    async fn writable(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Returns what the tenant stores, except under the given [`Key::prefix`]es. It includes all acknowledged writes.
    ///
    /// A backend that does not count returns zero, which disables quotas.
    fn usage(&self, _tenant: &Tenant, _except: &[String]) -> Usage {
        Usage::default()
    }

    /// Returns what the tenant stores under one [`Key::prefix`].
    fn prefix_usage(&self, _tenant: &Tenant, _prefix: &str) -> Usage {
        Usage::default()
    }

    /// Returns the estimated memory of a set of objects, in bytes. A backend that does not count returns zero.
    fn footprint(&self, _part: crate::Part<'_>) -> u64 {
        0
    }

    /// Returns the footprint of each of the platform's namespaces.
    fn namespace_footprints(&self) -> Vec<(String, u64)> {
        Vec::new()
    }

    /// Returns what a tenant was created from, or `None` if that was empty or is unknown.
    fn origin(&self, _tenant: &Tenant) -> Option<crate::Origin> {
        None
    }

    /// Returns the revision up to which a tenant's objects are those of its template or base.
    fn template_revision(&self, _tenant: &Tenant) -> Option<Revision> {
        None
    }

    /// Returns the bases that this server has seen, sorted by name.
    fn bases(&self) -> Vec<Tenant> {
        Vec::new()
    }

    /// Returns all objects of a tenant at the latest revision, sorted by resource, namespace and name.
    async fn list_tenant(&self, tenant: &Tenant) -> Result<Page, StoreError> {
        let export = self.export().await?;
        Ok(Page { revision: export.revision(), entries: export.objects(tenant), remaining: 0 })
    }

    /// Returns the remaining disk space, if it is known.
    fn disk_space(&self) -> Option<DiskSpace> {
        None
    }

    /// Returns the accounts of the backend's database, if that keeps history and can have a quota.
    fn database(&self) -> Option<&dyn Database> {
        None
    }

    /// Returns whether other servers may write to the same store.
    fn is_shared(&self) -> bool {
        false
    }

    /// Waits for the lock `name`, which all servers of the store share. The default does nothing.
    ///
    /// Reads under the lock, including [`Store::usage`], reflect the writes of earlier conflicting holders. If the server
    /// loses the lock, for example because it was paused, all its writes fail with [`StoreError::Unavailable`] until it
    /// has dropped its guards. Therefore hold a guard only from validating a write until it is committed. Locks are not
    /// reentrant. This method is cancel-safe.
    async fn lock(&self, _name: &str, _mode: LockMode) -> Result<LockGuard, StoreError> {
        Ok(LockGuard::default())
    }

    /// Returns all tenants, sorted by name.
    async fn tenants(&self) -> Result<Vec<Tenant>, StoreError>;

    /// Returns the tenant's non-empty collections and their object counts, sorted by resource.
    async fn resources(&self, tenant: &Tenant) -> Result<Vec<(Resource, usize)>, StoreError>;

    /// Returns the objects of all tenants at one revision, which reflects all acknowledged writes.
    async fn export(&self) -> Result<crate::Export, StoreError> {
        Err(StoreError::Unavailable { reason: "this store does not support exports".into() })
    }
}

/// An active watch. It reads from the store's history instead of a per-watcher queue, and ends with
/// [`StoreError::Compacted`] if it falls too far behind.
#[async_trait]
pub trait Watch: Debug + Send {
    /// Waits for the next event. This method is cancel-safe.
    async fn next(&mut self) -> Result<Arc<Event>, StoreError>;

    /// Returns the next event without waiting, to drain a batch after [`Watch::next`]. It may return `None` even if
    /// newer events exist.
    fn ready(&mut self) -> Result<Option<Arc<Event>>, StoreError> {
        Ok(None)
    }

    /// Returns the revision up to which all events in the scope have been delivered.
    fn progress(&self) -> Revision;

    /// Returns about how many watches have the same scope, including this one.
    fn fan_out(&self) -> usize {
        1
    }
}
