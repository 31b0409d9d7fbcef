//! The [`Reconcile`] trait and the worker loop that drives it. A panic during a reconcile affects only that key.

use std::fmt::Debug;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Notify;
use tracing::{debug, error, warn};

use super::concurrency::{ConcurrencyKey, ConcurrencyLimiter};
use super::watch::error_chain;
use super::{LogThrottle, ObjectKey, Queue, ReconcileError};

/// The requeue policy after a successful reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Wait for a change.
    Change,
    /// Requeue after this delay, or earlier if something changes. Consecutive zero delays back off like errors.
    After(Duration),
}

/// Maximum concurrent reconciles per controller. Concurrent writes share store commits, but more than this would crowd
/// out other API clients.
pub const MAX_CONCURRENCY: usize = 16;

/// How long a reconcile keeps its worker in [`without_worker`]. Work that ends sooner stays within the controller's limit.
const WORKER_TIMEOUT: Duration = Duration::from_millis(250);

tokio::task_local! {
    /// The waiting reconciles of the current controller. Unset for a reconcile that has a [`ConcurrencyKey`].
    static WAITING: Arc<Waiting>;
}

/// The reconciles of one controller that have given up their worker.
#[derive(Debug, Default)]
struct Waiting {
    count: AtomicUsize,
    increased: Notify,
}

/// One count of [`Waiting`], until it is dropped.
struct WaitingGuard(Arc<Waiting>);

impl WaitingGuard {
    fn new(waiting: &Arc<Waiting>) -> Self {
        waiting.count.fetch_add(1, Ordering::Relaxed);
        waiting.increased.notify_one();
        WaitingGuard(Arc::clone(waiting))
    }
}

impl Drop for WaitingGuard {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Awaits `work`, and lets the controller start another reconcile if it is slow.
///
/// Use it for work whose duration a tenant controls and that has a fair queue of its own, such as loading a cluster.
pub async fn without_worker<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    if let Ok(output) = tokio::time::timeout(WORKER_TIMEOUT, work.as_mut()).await {
        return output;
    }
    let _waiting = WAITING.try_with(WaitingGuard::new).ok();
    work.await
}

/// A controller that moves one object at a time towards its desired state.
///
/// # Examples
/// A controller that keeps a label on Namespaces:
///
/// ```
/// use std::sync::Arc;
///
/// use allotment_framework::{
///     Next, ObjectKey, Queue, Reconcile, ReconcileError, Synced, Tasks, Writer, run_controller, run_watch,
/// };
/// use k8s_openapi::api::core::v1::Namespace;
/// use kube::runtime::watcher::Event;
/// use kube::{Api, ResourceExt};
///
/// struct Labeler {
///     api: Api<Namespace>,
/// }
///
/// #[async_trait::async_trait]
/// impl Reconcile for Labeler {
///     fn name(&self) -> &'static str {
///         "labeler"
///     }
///
///     async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
///         let Some(current) = self.api.get_opt(&key.name).await? else { return Ok(Next::Change) };
///         let mut desired = current.clone();
///         desired.labels_mut().insert("example.com/managed".into(), "true".into());
///         // This writes only if the label is missing. After a conflict, the worker retries.
///         Writer::new("labeler").update(&self.api, &current, &desired).await?;
///         Ok(Next::Change)
///     }
/// }
///
/// fn start(tasks: &Tasks, api: Api<Namespace>) {
///     let queue = Arc::new(Queue::<ObjectKey>::default());
///     tasks.spawn(run_controller(Arc::new(Labeler { api: api.clone() }), queue.clone(), 4));
///     tasks.spawn(run_watch(api, "", Synced::default(), move |event| {
///         if let Event::Apply(namespace) | Event::InitApply(namespace) = event {
///             queue.add(ObjectKey::of(&namespace.metadata));
///         }
///     }));
/// }
/// ```
#[async_trait]
pub trait Reconcile: Send + Sync + 'static {
    /// Returns the controller's name for logs.
    fn name(&self) -> &'static str;

    /// Returns the target that reconciling `key` depends on, if it may be slow. Such reconciles count against
    /// per-target concurrency limits instead of the controller's own.
    fn lane(&self, _key: &ObjectKey) -> Option<ConcurrencyKey> {
        None
    }

    /// Reconciles the object with this key, which may no longer exist. Errors are retried with backoff.
    ///
    /// The method must be idempotent and cancel-safe: its future can be dropped at any await.
    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError>;
}

/// Reconciles keys from `queue` until the future is dropped.
///
/// At most `concurrency` keys run at once, in addition to those limited by a [`ConcurrencyKey`].
pub async fn run_controller<R>(controller: Arc<dyn Reconcile>, queue: Arc<Queue<ObjectKey, R>>, concurrency: usize)
where
    R: Clone + Debug + Default + Ord + Send,
{
    let mut running = FuturesUnordered::new();
    let mut limiter = ConcurrencyLimiter::default();
    let throttle = LogThrottle::default();
    let waiting = Arc::<Waiting>::default();
    loop {
        let free = running.len() - limiter.running() - waiting.count.load(Ordering::Relaxed) < concurrency;
        let (target, key) = tokio::select! {
            biased;
            Some(target) = running.next(), if !running.is_empty() => {
                match limiter.release(target) {
                    Some((target, key)) => (Some(target), key),
                    None => continue,
                }
            }
            key = queue.take(), if free => match controller.lane(&key) {
                Some(target) => match limiter.acquire(target, key) {
                    Some((target, key)) => (Some(target), key),
                    None => continue,
                },
                None => (None, key),
            },
            () = waiting.increased.notified(), if !free => continue,
        };
        let reconcile = process_key(controller.clone(), queue.clone(), key, throttle.clone());
        running.push(match target {
            Some(_) => reconcile.map(|()| target).boxed(),
            None => WAITING.scope(Arc::clone(&waiting), reconcile).map(|()| None).boxed(),
        });
    }
}

async fn process_key<R>(
    controller: Arc<dyn Reconcile>,
    queue: Arc<Queue<ObjectKey, R>>,
    key: ObjectKey,
    throttle: LogThrottle,
) where
    R: Clone + Debug + Default + Ord + Send,
{
    // Unwind safety: reconciles are cancel-safe, and `Shared` detects an interrupted cache update.
    let result = AssertUnwindSafe(controller.reconcile(&key)).catch_unwind().await;
    match result {
        Err(_) => {
            let delay = queue.retry_panic(key.clone());
            let name = controller.name();
            error!(controller = name, object = %key, ?delay, "reconcile panicked, retrying");
        }
        // A deadline that stays in the past must not cause a busy loop.
        Ok(Ok(Next::After(Duration::ZERO))) => {
            queue.retry(key.clone());
        }
        Ok(Ok(next)) => {
            queue.succeeded(&key);
            if let Next::After(delay) = next {
                queue.add_after(key.clone(), delay);
            }
        }
        Ok(Err(error)) => {
            let name = controller.name();
            let text = error_chain(&error);
            let delay = queue.retry(key.clone());
            if error.is_race() {
                debug!(controller = name, object = %key, ?delay, error = %text, "lost a race with a concurrent write");
            } else if let Some(suppressed) = throttle.record(&text) {
                // An error that affects every object, such as an API server outage, is logged for only one.
                warn!(controller = name, object = %key, ?delay, suppressed, error = %text, "reconcile failed, retrying");
            } else {
                debug!(controller = name, object = %key, ?delay, error = %text, "reconcile failed, retrying");
            }
        }
    }
    queue.done(&key);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Mutex;

    use allotment_machinery::sync::IgnorePoison;

    use super::*;

    /// A controller that counts its calls. It panics immediately for one key and after an await for another.
    #[derive(Default)]
    struct Panicking(Mutex<BTreeMap<String, usize>>);

    #[async_trait]
    impl Reconcile for Panicking {
        fn name(&self) -> &'static str {
            "injected"
        }

        fn lane(&self, key: &ObjectKey) -> Option<ConcurrencyKey> {
            (key.name == "late").then(|| ConcurrencyKey::new("p", "late"))
        }

        async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
            {
                let mut calls = self.0.lock().ignore_poison();
                *calls.entry(key.name.clone()).or_default() += 1;
                assert_ne!(key.name, "bad", "injected");
            }
            tokio::task::yield_now().await;
            assert_ne!(key.name, "late", "injected");
            Ok(Next::Change)
        }
    }

    /// A controller that always requeues immediately, and counts its calls.
    #[derive(Default)]
    struct Overdue(Mutex<usize>);

    #[async_trait]
    impl Reconcile for Overdue {
        fn name(&self) -> &'static str {
            "overdue"
        }

        async fn reconcile(&self, _: &ObjectKey) -> Result<Next, ReconcileError> {
            *self.0.lock().unwrap() += 1;
            Ok(Next::After(Duration::ZERO))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn backs_off_when_a_key_keeps_requeuing_immediately() {
        let (controller, queue) = (Arc::new(Overdue::default()), Arc::new(Queue::<ObjectKey>::default()));
        queue.add(ObjectKey::new("n", "overdue"));
        tokio::time::timeout(Duration::from_secs(1), run_controller(controller.clone(), queue, 1)).await.unwrap_err();
        // At 0, 1, 3, 7, ... and 511 milliseconds.
        assert_eq!(*controller.0.lock().unwrap(), 10);
    }

    /// A controller that never finishes a key in the namespace `slow`, and counts the other keys.
    #[derive(Default)]
    struct Loading(AtomicUsize);

    #[async_trait]
    impl Reconcile for Loading {
        fn name(&self) -> &'static str {
            "loading"
        }

        async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
            let delay = if key.namespace == "slow" { Duration::from_secs(3600) } else { WORKER_TIMEOUT / 2 };
            without_worker(tokio::time::sleep(delay)).await;
            self.0.fetch_add(1, Ordering::Relaxed);
            Ok(Next::Change)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_loads_give_up_their_workers_and_fast_ones_do_not() {
        let (controller, queue) = (Arc::new(Loading::default()), Arc::new(Queue::<ObjectKey>::default()));
        (0..4).for_each(|index| queue.add(ObjectKey::new("slow", index.to_string())));
        (0..100).for_each(|index| queue.add(ObjectKey::new("team", index.to_string())));
        // Two workers pass the slow keys in two timeouts, and then finish two keys in each half of one.
        let time = 4 * WORKER_TIMEOUT + WORKER_TIMEOUT / 4;
        tokio::time::timeout(time, run_controller(controller.clone(), queue, 2)).await.unwrap_err();
        assert_eq!(controller.0.load(Ordering::Relaxed), 8);
    }

    #[test]
    fn custom_errors_keep_their_message() {
        let error = ReconcileError::other("invalid manifest");
        assert_eq!(error_chain(&error), "invalid manifest");
        assert!(!error.is_race() && !error.is_permanent_rejection());
    }

    #[tokio::test(start_paused = true)]
    async fn retries_panicking_keys_without_blocking_others() {
        let (controller, queue) = (Arc::new(Panicking::default()), Arc::new(Queue::<ObjectKey>::default()));
        let key = |name: &str| ObjectKey::new("n", name);
        ["bad", "late", "good"].into_iter().for_each(|name| queue.add(key(name)));
        let started = tokio::time::Instant::now();
        let result =
            tokio::time::timeout(Duration::from_secs(100), run_controller(controller.clone(), queue.clone(), 1)).await;
        assert!(result.is_err(), "the worker keeps running");
        assert_eq!(started.elapsed(), Duration::from_secs(100));
        let calls = controller.0.lock().ignore_poison().clone();
        // At 0, 1, 3, 7, 15, 31 and 63 seconds.
        let expected = [("bad", 7), ("good", 1), ("late", 7)].map(|(name, times)| (name.to_owned(), times));
        assert_eq!(calls, BTreeMap::from(expected));
        assert_eq!(queue.panics(), 14);
    }
}
