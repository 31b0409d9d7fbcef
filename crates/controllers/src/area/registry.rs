//! Collects the caches, watches and controllers of all areas, and starts them together.
//!
//! Cache sync, idleness and panic counts are derived from the registrations. Nothing runs before
//! [`Registry::start`], so a controller waits for all watches of its cache regardless of the registration order.

use std::any::{Any, type_name};
use std::fmt::Debug;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, RefUnwindSafe};
use std::sync::{Arc, Mutex};

use allotment_framework::{
    Consumer, Env, MAX_CONCURRENCY, ObjectKey, Queue, Reconcile, Tasks, WatchOptions, WatchSet, run_controller,
};
use allotment_machinery::sync::IgnorePoison as _;
use futures::FutureExt;
use futures::future::BoxFuture;
use kube::runtime::watcher::Event;
use kube::{Client, Resource};
use serde::de::DeserializeOwned;

use super::cache::SyncBarrier;
use super::metrics::ReconcileMetrics;
use super::{Cache, CacheState, Cached};

/// The caches, watches and controllers that will run against one API server.
pub(crate) struct Registry {
    pub(crate) tasks: Tasks,
    pub(crate) client: Client,
    /// The controllers' environment. It is `None` on a standby replica, where areas register only their watches.
    pub(crate) env: Option<Env>,
    watches: WatchSet,
    workers: Vec<BoxFuture<'static, ()>>,
    handle: Controllers,
}

impl Registry {
    pub(crate) fn new(tasks: Tasks, client: Client, env: Option<Env>) -> Self {
        let handle = Controllers { caches: Vec::new(), queues: Vec::new(), metrics: AssertUnwindSafe::default() };
        Registry { tasks, client, env, watches: WatchSet::default(), workers: Vec::new(), handle }
    }

    /// Registers an area's cache.
    ///
    /// # Panics
    /// Panics if a cache with this state type is already registered.
    pub(crate) fn add_cache<S: CacheState>(&mut self, state: S) -> Arc<Cache<S>> {
        assert!(self.cache::<S>().is_none(), "{} is registered twice", type_name::<S>());
        let cache = Arc::new(Cache::new(state, self.tasks.failure_signal().clone()));
        self.handle.caches.push(cache.clone());
        cache
    }

    /// Returns the cache of an area that was registered earlier.
    pub(crate) fn cache<S: CacheState>(&self) -> Option<Arc<Cache<S>>> {
        self.handle.shared_cache()
    }

    /// Registers a watch that stores all objects of kind `K` in `cache`.
    pub(crate) fn watch<K, S>(&mut self, cache: &Arc<Cache<S>>)
    where
        K: Cached<S> + Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send,
        S: CacheState,
    {
        self.watch_with(cache, WatchOptions::default(), |object: K| object);
    }

    /// Works like [`Self::watch`], but the cache syncs without this kind if its CRD or the permission is missing.
    pub(crate) fn watch_optional<K, S>(&mut self, cache: &Arc<Cache<S>>)
    where
        K: Cached<S> + Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send,
        S: CacheState,
    {
        self.watch_optional_with(cache, WatchOptions::<K>::default());
    }

    /// Works like [`Self::watch_optional`], with options.
    pub(crate) fn watch_optional_with<K, S>(&mut self, cache: &Arc<Cache<S>>, options: WatchOptions<K>)
    where
        K: Cached<S> + Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send,
        S: CacheState,
    {
        let cache = cache.clone();
        let pending = Mutex::new(Some(cache.barrier.add_watch()));
        let mark_listed: Arc<dyn Fn() + Send + Sync> = Arc::new(move || {
            let first = pending.lock().ignore_poison().take();
            if let Some(mark_listed) = first {
                mark_listed();
            }
        });
        let optional = OptionalKind { kind: consumer::<K, S>(cache.clone()), mark_listed: mark_listed.clone() };
        self.watches.subscribe(options, Box::new(optional), move |event| {
            let is_listed = matches!(event, Event::InitDone);
            cache.apply_event(event);
            if is_listed {
                mark_listed();
            }
        });
    }

    /// Registers a watch that converts each object before storing it. The conversion runs outside the cache's lock.
    ///
    /// Watches of the same `K` with equal options share one connection, even across areas. Register only one watch
    /// per cached type `C` and cache, because a relist replaces all objects of that type.
    pub(crate) fn watch_with<K, C, S>(
        &mut self,
        cache: &Arc<Cache<S>>,
        options: WatchOptions<K>,
        convert: impl Fn(K) -> C + Send + 'static,
    ) where
        K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
        C: Cached<S>,
        S: CacheState,
    {
        let cache = cache.clone();
        let mut mark_listed = Some(cache.barrier.add_watch());
        self.watches.subscribe(options, consumer::<C, S>(cache.clone()), move |event| match event {
            Event::Apply(object) => cache.apply_event(Event::Apply(convert(object))),
            Event::Delete(object) => cache.apply_event(Event::Delete(convert(object))),
            Event::Init => cache.apply_event(Event::<C>::Init),
            Event::InitApply(object) => cache.apply_event(Event::InitApply(convert(object))),
            Event::InitDone => {
                cache.apply_event(Event::<C>::InitDone);
                if let Some(mark_listed) = mark_listed.take() {
                    mark_listed();
                }
            }
        });
    }

    /// Registers a controller that processes `queue` once `cache` has synced.
    pub(crate) fn controller<S, R>(
        &mut self,
        cache: &Arc<Cache<S>>,
        queue: &Arc<Queue<ObjectKey, R>>,
        controller: impl Reconcile,
    ) where
        S: CacheState,
        R: Clone + Debug + Default + Ord + Send + 'static,
    {
        let cache = cache.clone();
        let queue = queue.clone();
        self.handle.queues.push(queue.clone());
        let controller = self.handle.metrics.measure(controller, queue.clone());
        self.task(async move {
            // On a partial cache, objects that have not been listed yet would appear to be deleted.
            cache.barrier.wait().await;
            run_controller(Arc::new(controller), queue, MAX_CONCURRENCY).await;
        });
    }

    /// Registers a background task, such as a timer. It does not wait for any cache to sync.
    pub(crate) fn task(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.workers.push(task.boxed());
    }

    /// Spawns the watches, then the controllers and tasks, each in registration order.
    pub(crate) fn start(self) -> Controllers {
        self.watches.spawn(&self.tasks, &self.client);
        for worker in self.workers {
            self.tasks.spawn(worker);
        }
        if let Some(env) = self.env {
            self.tasks.spawn(requeue_after_clock_jumps(env, self.handle.queues.clone()));
        }
        self.handle
    }
}

/// The objects of kind `K` in a cache.
struct CachedKind<K, S: CacheState>(Arc<Cache<S>>, PhantomData<fn() -> K>);

fn consumer<K: Cached<S>, S: CacheState>(cache: Arc<Cache<S>>) -> Box<dyn Consumer> {
    Box::new(CachedKind::<K, S>(cache, PhantomData))
}

impl<K: Cached<S>, S: CacheState> Consumer for CachedKind<K, S> {
    fn has(&self, key: &ObjectKey, version: u64) -> bool {
        K::objects(&mut self.0.write()).skip_event(key, version)
    }

    fn set_list_version(&self, version: u64) {
        K::objects(&mut self.0.write()).set_list_version(version);
    }
}

/// A kind for which a cache stops waiting once the server has refused its list.
struct OptionalKind {
    kind: Box<dyn Consumer>,
    /// Only the first call has an effect.
    mark_listed: Arc<dyn Fn() + Send + Sync>,
}

impl Consumer for OptionalKind {
    fn has(&self, key: &ObjectKey, version: u64) -> bool {
        self.kind.has(key, version)
    }

    fn set_list_version(&self, version: u64) {
        self.kind.set_list_version(version);
    }

    fn note_refused_list(&self) {
        (self.mark_listed)();
    }
}

/// Ends all delays after each clock jump, because their deadlines, such as a token's renewal, may have passed.
async fn requeue_after_clock_jumps(env: Env, queues: Vec<Arc<dyn AnyQueue>>) {
    loop {
        env.clock_jump().await;
        tracing::info!("the clock jumped ahead, reconciling all objects that have a deadline");
        queues.iter().for_each(|queue| queue.end_delays());
    }
}

/// A handle to running watches and controllers. Dropping it does not stop them; stop their [`Tasks`] instead.
#[derive(Debug)]
pub struct Controllers {
    caches: Vec<Arc<dyn AnyCache>>,
    queues: Vec<Arc<dyn AnyQueue>>,
    /// A panic cannot leave counters inconsistent.
    metrics: AssertUnwindSafe<ReconcileMetrics>,
}

impl Controllers {
    /// Waits until every watch has completed its initial list.
    pub async fn synced(&self) {
        for cache in &self.caches {
            cache.barrier().wait().await;
        }
    }

    /// Returns whether every watch has completed its initial list.
    pub fn is_synced(&self) -> bool {
        self.caches.iter().all(|cache| cache.barrier().is_open())
    }

    /// Returns whether no controller has work ready or in progress. Delayed requeues do not count.
    pub fn is_idle(&self) -> bool {
        self.queues.iter().all(|queue| queue.is_empty())
    }

    /// Returns the number of reconciles that have panicked.
    pub fn panics(&self) -> u64 {
        self.queues.iter().map(|queue| queue.panics()).sum()
    }

    /// Counts a failed attempt to sync an object with a host.
    pub fn count_sync_error(&self) {
        self.metrics.sync_errors.inc();
    }

    /// Adds the metrics of reconciles and queues to `registry`.
    pub(crate) fn observe_reconciles(&self, registry: &mut prometheus_client::registry::Registry) {
        self.metrics.observe(registry);
    }

    /// Returns an area's cache, or `None` if the area is disabled. Areas build their public accessors on this.
    pub(crate) fn cache<S: CacheState>(&self) -> Option<&Cache<S>> {
        self.caches.iter().find_map(|cache| (cache.as_ref() as &dyn Any).downcast_ref())
    }

    /// Works like [`Self::cache`], for a task that outlives the borrow.
    pub(crate) fn shared_cache<S: CacheState>(&self) -> Option<Arc<Cache<S>>> {
        self.caches.iter().find_map(|cache| (cache.clone() as Arc<dyn Any + Send + Sync>).downcast().ok())
    }
}

/// A [`Cache`] with its state type erased.
trait AnyCache: Any + Debug + Send + Sync + RefUnwindSafe {
    fn barrier(&self) -> &SyncBarrier;
}

impl<S: CacheState> AnyCache for Cache<S> {
    fn barrier(&self) -> &SyncBarrier {
        &self.barrier
    }
}

/// A [`Queue`] with its rank type erased.
pub(super) trait AnyQueue: Debug + Send + Sync + RefUnwindSafe {
    fn depth(&self) -> usize;
    fn is_empty(&self) -> bool;
    fn panics(&self) -> u64;
    fn end_delays(&self);
}

impl<R: Clone + Debug + Default + Ord + Send> AnyQueue for Queue<ObjectKey, R> {
    fn depth(&self) -> usize {
        self.len()
    }

    fn is_empty(&self) -> bool {
        Queue::is_empty(self)
    }

    fn panics(&self) -> u64 {
        Queue::panics(self)
    }

    fn end_delays(&self) {
        Queue::end_delays(self);
    }
}

#[cfg(test)]
mod tests;
