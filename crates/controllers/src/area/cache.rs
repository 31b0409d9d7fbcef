//! An area's cache: its objects and indexes behind one lock, its work queues and its sync barrier. It does no I/O.

use std::fmt::Debug;
use std::panic::RefUnwindSafe;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{RwLockReadGuard, RwLockWriteGuard};

use allotment_framework::{Change, FailureSignal, ObjectCache, ObjectKey, Queue, Synced};
use kube::Resource;
use kube::runtime::watcher::Event;

use super::shared::Shared;

/// The cached data of an area: one [`ObjectCache`] per kind, and any indexes over them.
pub trait CacheState: Debug + Sized + Send + Sync + 'static {
    /// The work queues of the area's controllers.
    type Queues: Debug + Default + Send + Sync + RefUnwindSafe;

    /// Runs after every update, to enqueue keys that the indexes have collected. It takes the guard by value so
    /// that it can choose what to enqueue before releasing the lock.
    fn after_update(_state: RwLockWriteGuard<'_, Self>, _queues: &Self::Queues) {}
}

/// A kind that is cached in state `S`. One kind can be cached by several areas.
///
/// The hooks run under the write lock, in the order below, so they must not block or access the [`Cache`].
pub(crate) trait Cached<S: CacheState>: Resource + Sized + 'static {
    /// Returns the storage for this kind.
    fn objects(state: &mut S) -> &mut ObjectCache<Self>;

    /// Updates the indexes after a change.
    fn index(_state: &mut S, _change: &Change<Self>) {}

    /// Returns the queue that receives the key of every changed object, if there is one.
    fn own_queue(_queues: &S::Queues) -> Option<&Queue<ObjectKey>> {
        None
    }

    /// Returns an object's key in its own queue. Kinds that share a queue need keys that tell them apart.
    fn queue_key(key: &ObjectKey) -> ObjectKey {
        key.clone()
    }

    /// Enqueues any other keys that a change affects. `state` already includes the change.
    fn enqueue(_state: &S, _queues: &S::Queues, _change: &Change<Self>) {}
}

/// The cache that an area's watches and controllers share.
///
/// Each area has its own instance, so a slow list or a long update in one area does not block another.
#[derive(Debug, Default)]
pub struct Cache<S: CacheState> {
    state: Shared<S>,
    pub(crate) queues: S::Queues,
    pub(crate) barrier: SyncBarrier,
}

impl<S: CacheState> Cache<S> {
    /// Creates a cache that triggers `failure_signal` if it is accessed after an update has panicked.
    pub(crate) fn new(state: S, failure_signal: FailureSignal) -> Self {
        Cache {
            state: Shared::new(state, failure_signal),
            queues: S::Queues::default(),
            barrier: SyncBarrier::default(),
        }
    }

    /// Locks the state for reading. Do not hold the guard across an await.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, S> {
        self.state.read()
    }

    /// Locks the state for reading. Returns `None` instead of unwinding if an update has panicked.
    pub(crate) fn read_consistent(&self) -> Option<RwLockReadGuard<'_, S>> {
        self.state.read_consistent()
    }

    /// Locks the state for bookkeeping that changes no objects. No hooks run.
    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, S> {
        self.state.write()
    }

    /// Applies a watch event.
    pub(crate) fn apply_event<K: Cached<S>>(&self, event: Event<K>) {
        self.update(K::own_queue(&self.queues), |objects| objects.apply_event(event));
    }

    /// Stores an object from an API response, so that the next decision sees it even if the watch lags.
    pub(crate) fn apply_response<K: Cached<S>>(&self, object: K) {
        self.update(K::own_queue(&self.queues), |objects| objects.apply_response(object));
    }

    /// Stores an object that has just converged, without adding it to its [own queue](Cached::own_queue).
    pub(crate) fn apply_converged<K: Cached<S>>(&self, object: K) {
        self.update(None, |objects| objects.apply_response(object));
    }

    /// Removes an object that is known to be deleted, ahead of the watch, if its UID matches.
    pub(crate) fn evict<K: Cached<S>>(&self, key: &ObjectKey, uid: &str) {
        self.update(K::own_queue(&self.queues), |objects: &mut ObjectCache<K>| objects.forget(key, uid));
    }

    fn update<K, I>(&self, own_queue: Option<&Queue<ObjectKey>>, update: impl FnOnce(&mut ObjectCache<K>) -> I)
    where
        K: Cached<S>,
        I: IntoIterator<Item = Change<K>>,
    {
        let mut state = self.state.write();
        for change in update(K::objects(&mut state)) {
            K::index(&mut state, &change);
            if let Some(queue) = own_queue {
                queue.add(K::queue_key(&change.key));
            }
            K::enqueue(&state, &self.queues, &change);
        }
        S::after_update(state, &self.queues);
    }
}

/// A barrier that opens when every watch of a cache has completed its initial list.
#[derive(Debug, Default)]
pub(crate) struct SyncBarrier {
    /// The number of registered watches. It is final before the first task is spawned.
    watches: AtomicUsize,
    listed: Synced,
}

impl SyncBarrier {
    pub(crate) async fn wait(&self) {
        self.listed.wait(self.watches.load(Ordering::Relaxed)).await;
    }

    pub(crate) fn is_open(&self) -> bool {
        self.listed.reached(self.watches.load(Ordering::Relaxed))
    }

    /// Adds a watch to wait for. Returns the callback that reports its initial list.
    pub(crate) fn add_watch(&self) -> impl FnOnce() + Send + use<> {
        self.watches.fetch_add(1, Ordering::Relaxed);
        let listed = self.listed.clone();
        move || listed.mark_listed()
    }
}
