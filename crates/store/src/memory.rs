//! An in-memory backend for simulations and tests. It can inject the delays and failures of a remote store, driven by a
//! seeded random number generator.

use std::fmt::Debug;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use async_trait::async_trait;

use crate::cursor::Cursor;
use crate::history::{Change, HistoryLimits};
use crate::lock::LocalLocks;
use crate::shared::{Pending, Proposal, Shared};
use crate::state::State;
use crate::{
    Entry, Event, Key, ListQuery, LockGuard, LockMode, Outcome, Page, Resource, Revision, Store, StoreError, Tenant,
    Usage, Watch, WatchScope, Write,
};

/// The faults that [`Memory`] injects. The default is none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// Maximum latency of each request and each response.
    pub delay: Duration,
    /// Requests per 1,000 that fail with [`StoreError::Unavailable`].
    pub unavailable: u32,
    /// Writes per 1,000 that fail with [`StoreError::Unknown`] without being applied.
    pub lost_requests: u32,
    /// Writes per 1,000 that fail with [`StoreError::Unknown`] after being applied.
    pub lost_replies: u32,
    /// Maximum delay of each watch event.
    pub stale: Duration,
    /// Writes per 1,000 that trigger a compaction of the entire history.
    pub compactions: u32,
}

/// A committed write, as reported to an [`Observer`].
#[derive(Clone, Copy, Debug)]
pub enum ObservedWrite<'a> {
    /// One object changed.
    Object(&'a Event),
    /// A tenant was created from a template.
    Instantiated { tenant: &'a Tenant, revision: Revision },
    /// A tenant and all its objects were removed.
    Dropped { tenant: &'a Tenant, revision: Revision },
}

/// A hook that receives every write in order, regardless of faults and compaction.
pub trait Observer: Debug + Send + Sync + 'static {
    /// Handles a write. It runs under the store's write lock and must not call back into the store.
    fn seen(&self, write: ObservedWrite<'_>);
}

/// An in-memory store. Clones share the same data.
#[derive(Clone, Debug)]
pub struct Memory {
    shared: Arc<Shared>,
    observer: Arc<OnceLock<Arc<dyn Observer>>>,
    /// Serializes writes. Held from preparing a write until it is published.
    write_lock: Arc<Mutex<()>>,
    injector: Arc<Mutex<FaultInjector>>,
    locks: LocalLocks,
    is_shared: bool,
}

/// The fault configuration and its random number generator.
#[derive(Debug)]
struct FaultInjector {
    state: u64,
    faults: Faults,
}

impl FaultInjector {
    /// Returns the next SplitMix64 value (Steele, Lea, Flood: Fast Splittable Pseudorandom Number Generators).
    fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut out = self.state;
        out = (out ^ (out >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        out = (out ^ (out >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        out ^ (out >> 31)
    }

    fn should_inject(&mut self, per_mille: u32) -> bool {
        per_mille > 0 && self.next() % 1000 < u64::from(per_mille)
    }

    fn up_to(&mut self, max: Duration) -> Duration {
        let micros = max.as_micros() as u64;
        if micros == 0 { Duration::ZERO } else { Duration::from_micros(self.next() % (micros + 1)) }
    }
}

impl Memory {
    /// Creates an empty store without faults. `seed` drives any faults that are enabled later.
    pub fn new(seed: u64, limits: HistoryLimits) -> Self {
        Memory {
            shared: Arc::new(Shared::new(State::new(0, limits))),
            observer: Arc::default(),
            write_lock: Arc::default(),
            injector: Arc::new(Mutex::new(FaultInjector { state: seed, faults: Faults::default() })),
            locks: LocalLocks::default(),
            is_shared: false,
        }
    }

    /// Makes [`Store::is_shared`] return `true`, for tests that run several servers on clones of this store.
    #[must_use]
    pub fn into_shared(self) -> Self {
        Memory { is_shared: true, ..self }
    }

    /// Registers an observer for all later writes. Only the first call has an effect.
    pub fn observe(&self, observer: Arc<dyn Observer>) {
        let _ = self.observer.set(observer);
    }

    /// Replaces the injected faults.
    pub fn set_faults(&self, faults: Faults) {
        self.injector().faults = faults;
    }

    /// Compacts the history up to `revision`, capped at the latest revision.
    pub fn compact(&self, revision: Revision) {
        self.shared.write().compact(revision.0);
    }

    fn injector(&self) -> std::sync::MutexGuard<'_, FaultInjector> {
        self.injector.lock().ignore_poison()
    }

    fn should_inject(&self, rate: impl FnOnce(&Faults) -> u32) -> bool {
        let mut injector = self.injector();
        let per_mille = rate(&injector.faults);
        injector.should_inject(per_mille)
    }

    /// Sleeps for the one-way latency of a request or response.
    async fn simulate_latency(&self) {
        let delay = {
            let mut injector = self.injector();
            let max = injector.faults.delay;
            injector.up_to(max)
        };
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
    }

    async fn read_with_faults<T>(
        &self,
        operation: impl FnOnce(&Shared) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.simulate_latency().await;
        if self.should_inject(|faults| faults.unavailable) {
            return Err(StoreError::Unavailable { reason: "injected fault".into() });
        }
        let result = operation(&self.shared);
        self.simulate_latency().await;
        result
    }

    fn write(&self, write: Write) -> Result<Outcome, StoreError> {
        let write = Proposal::from(write);
        let write_lock = self.write_lock.lock().ignore_poison();
        let revision = self.shared.revision().0 + 1;
        let prepared = self.shared.prepare(&Pending::new(), write, revision)?;
        if let Some(change) = prepared.change {
            if let Some(observer) = self.observer.get() {
                observer.seen(observed_write(&change, Revision(revision)));
            }
            self.shared.publish(vec![change]);
        }
        drop(write_lock);
        Ok(prepared.outcome)
    }
}

fn observed_write(change: &Change, revision: Revision) -> ObservedWrite<'_> {
    match change {
        Change::Object(event) => ObservedWrite::Object(event),
        Change::Instantiated(tenant, _) => ObservedWrite::Instantiated { tenant, revision },
        Change::Dropped(tenant) => ObservedWrite::Dropped { tenant, revision },
    }
}

impl Default for Memory {
    fn default() -> Self {
        Memory::new(0, HistoryLimits::default())
    }
}

#[async_trait]
impl Store for Memory {
    async fn commit(&self, write: Write) -> Result<Outcome, StoreError> {
        self.simulate_latency().await;
        if self.should_inject(|faults| faults.unavailable) {
            return Err(StoreError::Unavailable { reason: "injected fault".into() });
        }
        if self.should_inject(|faults| faults.lost_requests) {
            self.simulate_latency().await;
            return Err(StoreError::Unknown { reason: "injected fault: request dropped".into() });
        }
        let outcome = self.write(write);
        if self.should_inject(|faults| faults.compactions) {
            self.compact(self.shared.revision());
        }
        self.simulate_latency().await;
        if self.should_inject(|faults| faults.lost_replies) {
            return Err(StoreError::Unknown { reason: "injected fault: response dropped".into() });
        }
        outcome
    }

    async fn get(&self, key: &Key) -> Result<Option<Arc<Entry>>, StoreError> {
        self.read_with_faults(|shared| Ok(shared.get(key))).await
    }

    async fn list(&self, query: ListQuery) -> Result<Page, StoreError> {
        self.read_with_faults(|shared| shared.list(&query)).await
    }

    async fn watch(&self, scope: WatchScope, from: Revision) -> Result<Box<dyn Watch>, StoreError> {
        let cursor = self.read_with_faults(|_| Cursor::new(self.shared.clone(), scope, from)).await?;
        Ok(Box::new(DelayedWatch { cursor, injector: self.injector.clone(), pending: None }))
    }

    async fn revision(&self) -> Result<Revision, StoreError> {
        self.read_with_faults(|shared| Ok(shared.revision())).await
    }

    fn usage(&self, tenant: &Tenant, except: &[String]) -> Usage {
        self.shared.usage(tenant, except)
    }

    fn footprint(&self, part: crate::Part<'_>) -> u64 {
        self.shared.read().footprints.of(part)
    }

    fn namespace_footprints(&self) -> Vec<(String, u64)> {
        self.shared.read().footprints.namespaces()
    }

    fn origin(&self, tenant: &Tenant) -> Option<crate::Origin> {
        self.shared.read().origin(tenant)
    }

    fn template_revision(&self, tenant: &Tenant) -> Option<Revision> {
        self.shared.read().template_revision(tenant)
    }

    fn bases(&self) -> Vec<Tenant> {
        self.shared.read().bases()
    }

    async fn list_tenant(&self, tenant: &Tenant) -> Result<Page, StoreError> {
        self.read_with_faults(|shared| shared.list_tenant(tenant)).await
    }

    fn prefix_usage(&self, tenant: &Tenant, prefix: &str) -> Usage {
        self.shared.prefix_usage(tenant, prefix)
    }

    fn is_shared(&self) -> bool {
        self.is_shared
    }

    async fn lock(&self, name: &str, mode: LockMode) -> Result<LockGuard, StoreError> {
        Ok(self.locks.lock(name, mode).await)
    }

    async fn tenants(&self) -> Result<Vec<Tenant>, StoreError> {
        self.read_with_faults(|shared| Ok(shared.read().tenants())).await
    }

    async fn export(&self) -> Result<crate::Export, StoreError> {
        self.read_with_faults(|shared| Ok(crate::Export::capture(&shared.read()))).await
    }

    async fn resources(&self, tenant: &Tenant) -> Result<Vec<(Resource, usize)>, StoreError> {
        self.read_with_faults(|shared| Ok(shared.read().resources(tenant))).await
    }
}

/// A watch that delays its events.
#[derive(Debug)]
struct DelayedWatch {
    cursor: Cursor,
    injector: Arc<Mutex<FaultInjector>>,
    /// The next event and its delivery time.
    pending: Option<(tokio::time::Instant, Arc<Event>)>,
}

#[async_trait]
impl Watch for DelayedWatch {
    async fn next(&mut self) -> Result<Arc<Event>, StoreError> {
        if self.pending.is_none() {
            let event = self.cursor.next().await?;
            let late = {
                let mut injector = self.injector.lock().ignore_poison();
                let max = injector.faults.stale;
                injector.up_to(max)
            };
            if late.is_zero() {
                return Ok(event);
            }
            self.pending = Some((tokio::time::Instant::now() + late, event));
        }
        if let Some((deadline, _)) = &self.pending {
            tokio::time::sleep_until(*deadline).await;
        }
        match self.pending.take() {
            Some((_, event)) => Ok(event),
            None => self.cursor.next().await,
        }
    }

    fn ready(&mut self) -> Result<Option<Arc<Event>>, StoreError> {
        let injector = self.injector.lock().ignore_poison();
        let late = !injector.faults.stale.is_zero();
        drop(injector);
        if late || self.pending.is_some() { Ok(None) } else { self.cursor.ready() }
    }

    fn progress(&self) -> Revision {
        let progress = self.cursor.progress();
        self.pending.as_ref().map_or(progress, |(_, event)| progress.min(Revision(event.revision.0 - 1)))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Wake, Waker};

    use super::*;
    use crate::conformance::{body, create_tenant, key, template};
    use crate::{Expect, Scope};

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn scope(tenant: &str, namespace: Option<&str>) -> WatchScope {
        let key = key(tenant, "", "");
        WatchScope::Scope(Scope { tenant: key.tenant, resource: key.resource, namespace: namespace.map(Arc::from) })
    }

    async fn create(store: &Memory, key: Key) -> Arc<Entry> {
        create_tenant(store, key.tenant.as_str()).await;
        let write = Write::Put { key, expect: Expect::Absent, body: body("x") };
        store.commit(write).await.expect("creates").entry.expect("put returns the entry")
    }

    #[tokio::test]
    async fn wakes_only_matching_watches_and_unregisters_them() {
        let store = Memory::default();
        create_tenant(&store, "t").await;
        let mut watches = Vec::new();
        for scope in [
            scope("t", Some("other")),
            scope("u", None),
            WatchScope::Tenant(Tenant::logical("u")),
            scope("t", Some("n")),
            scope("t", None),
            WatchScope::Tenant(Tenant::logical("t")),
            WatchScope::All,
        ] {
            watches.push(store.watch(scope, Revision(0)).await.expect("watches"));
        }
        let wakes: Vec<Arc<Wakes>> = watches.iter().map(|_| Arc::default()).collect();
        let mut waiting: Vec<_> = watches.iter_mut().map(|watch| watch.next()).collect();
        for (next, wakes) in waiting.iter_mut().zip(&wakes) {
            let waker = Waker::from(wakes.clone());
            assert!(next.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        }
        let write = Write::Put { key: key("t", "n", "one"), expect: Expect::Absent, body: body("x") };
        store.commit(write).await.expect("creates");
        let woken: Vec<_> = wakes.iter().map(|wakes| wakes.0.load(Ordering::Relaxed)).collect();
        assert_eq!(woken, [0, 0, 0, 1, 1, 1, 1]);
        drop(waiting);
        assert!(store.shared.read().is_watched());
        drop(watches);
        assert!(!store.shared.read().is_watched());
    }

    #[tokio::test]
    async fn dropping_a_tenant_frees_its_history() {
        let store = Memory::default();
        let tenant = Tenant::logical("t");
        store.commit(Write::Instantiate { tenant: tenant.clone(), template: template() }).await.expect("instantiates");
        let first = Arc::downgrade(&create(&store, key("t", "a", "x")).await);
        let entry = store.get(&key("t", "a", "x")).await.expect("read succeeds").expect("exists");
        let write = Write::Put { key: key("t", "a", "x"), expect: Expect::Revision(entry.revision), body: body("y") };
        drop(entry);
        let second = Arc::downgrade(&store.commit(write).await.expect("updates").entry.expect("exists"));
        assert!(first.upgrade().is_some(), "the history retains the old entry");
        store.commit(Write::DropTenant { tenant }).await.expect("drops");
        assert!(first.upgrade().is_none() && second.upgrade().is_none());
        assert!(store.shared.read().spaces.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn injects_faults_deterministically() {
        let run = async |seed| {
            let store = Memory::new(seed, HistoryLimits::default());
            create_tenant(&store, "t").await;
            store.set_faults(Faults {
                delay: Duration::from_millis(5),
                unavailable: 200,
                lost_requests: 200,
                lost_replies: 200,
                stale: Duration::from_millis(50),
                compactions: 0,
            });
            let mut results = Vec::new();
            for index in 0..100 {
                let write =
                    Write::Put { key: key("t", "n", &index.to_string()), expect: Expect::Absent, body: body("x") };
                let before = store.shared.revision();
                let result = store.commit(write).await;
                let done = store.shared.revision() > before;
                results.push(match result {
                    Ok(_) if done => "done",
                    Err(StoreError::Unknown { .. }) if done => "done, unknown",
                    Err(StoreError::Unknown { .. }) => "not done, unknown",
                    Err(StoreError::Unavailable { .. }) if !done => "unavailable",
                    other => panic!("{other:?}, done: {done}"),
                });
            }
            let start = tokio::time::Instant::now();
            store.set_faults(Faults { stale: Duration::from_millis(50), ..Faults::default() });
            let mut watch = store.watch(WatchScope::All, Revision(0)).await.expect("watches");
            while watch.progress() < store.shared.revision() {
                watch.next().await.expect("watch is open");
            }
            (results, start.elapsed())
        };
        let (results, late) = run(7).await;
        for result in ["done", "done, unknown", "not done, unknown", "unavailable"] {
            assert!(results.contains(&result), "never: {result}");
        }
        assert!(late > Duration::ZERO);
        assert_eq!(run(7).await, (results.clone(), late));
        assert_ne!(run(8).await.0, results);
    }
}
