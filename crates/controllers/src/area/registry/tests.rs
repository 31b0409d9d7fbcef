//! Tests of the registry with minimal areas and a mock API server.

use std::sync::Mutex;
use std::time::Duration;

use allotment_framework::{Next, ObjectCache, ReconcileError, fixed_env};
use async_trait::async_trait;
use http::{Request, Response};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::client::Body;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::*;

const SLOW_LIST: Duration = Duration::from_secs(10);

/// The state of a test area. `ID` makes the areas distinct types.
#[derive(Debug, Default)]
struct State<const ID: u8> {
    config_maps: ObjectCache<ConfigMap>,
    secrets: ObjectCache<Secret>,
}

impl<const ID: u8> CacheState for State<ID> {
    type Queues = Arc<Queue<ObjectKey>>;
}

impl<const ID: u8> Cached<State<ID>> for ConfigMap {
    fn objects(state: &mut State<ID>) -> &mut ObjectCache<Self> {
        &mut state.config_maps
    }

    fn own_queue(queue: &Arc<Queue<ObjectKey>>) -> Option<&Queue<ObjectKey>> {
        Some(queue)
    }
}

impl<const ID: u8> Cached<State<ID>> for Secret {
    fn objects(state: &mut State<ID>) -> &mut ObjectCache<Self> {
        &mut state.secrets
    }
}

/// A controller that calls a closure.
struct FnController<F>(F);

#[async_trait]
impl<F: Fn() + Send + Sync + 'static> Reconcile for FnController<F> {
    fn name(&self) -> &'static str {
        "test"
    }

    async fn reconcile(&self, _key: &ObjectKey) -> Result<Next, ReconcileError> {
        self.0();
        Ok(Next::Change)
    }
}

/// Returns a registry and the log of its list requests. Each list has one object, and listing Secrets is slow.
fn registry() -> (Registry, Arc<Mutex<Vec<http::Uri>>>) {
    let lists = Arc::new(Mutex::new(Vec::new()));
    let log = lists.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (uri, log) = (request.uri().clone(), log.clone());
        async move {
            if uri.to_string().contains("watch=true") {
                std::future::pending::<()>().await;
            }
            if uri.path().ends_with("/secrets") {
                sleep(SLOW_LIST).await;
            }
            log.lock().unwrap().push(uri);
            let item = json!({"metadata": {"namespace": "team", "name": "a", "resourceVersion": "1"}});
            let list = json!({"metadata": {"resourceVersion": "1"}, "items": [item]});
            Ok::<_, kube::Error>(Response::new(Body::from(list.to_string().into_bytes())))
        }
    });
    (Registry::new(Tasks::default(), Client::new(service, "default"), Some(fixed_env())), lists)
}

#[tokio::test(start_paused = true)]
async fn controllers_wait_for_all_watches_of_their_own_cache() {
    let (mut registry, _) = registry();
    let (fast, slow) = (registry.add_cache(State::<0>::default()), registry.add_cache(State::<1>::default()));
    let (started, (sender, mut reconciles)) = (Instant::now(), tokio::sync::mpsc::unbounded_channel());
    let reporter = |area: &'static str| {
        let sender = sender.clone();
        FnController(move || sender.send((area, started.elapsed())).unwrap())
    };
    registry.controller(&slow, &slow.queues, reporter("slow"));
    registry.controller(&fast, &fast.queues, reporter("fast"));
    registry.watch::<ConfigMap, _>(&fast);
    registry.watch::<ConfigMap, _>(&slow);
    registry.watch::<Secret, _>(&slow);
    let controllers = registry.start();

    assert_eq!(reconciles.recv().await, Some(("fast", Duration::ZERO)));
    assert!(!controllers.is_synced() && !controllers.is_idle());
    assert_eq!(reconciles.recv().await, Some(("slow", SLOW_LIST)));
    assert!(controllers.is_synced() && controllers.is_idle());
}

#[tokio::test(start_paused = true)]
async fn cache_waits_for_the_list_of_an_optional_kind() {
    let (mut registry, _) = registry();
    let cache = registry.add_cache(State::<0>::default());
    registry.watch_optional::<Secret, _>(&cache);
    registry.start().synced().await;
    assert_eq!(cache.read().secrets.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn cache_syncs_without_an_optional_kind_only_if_its_list_is_refused() {
    for (code, syncs) in [(404_u16, true), (403, true), (429, false), (500, false)] {
        let failing = tower::service_fn(move |_: Request<Body>| async move {
            Ok::<_, kube::Error>(Response::builder().status(code).body(Body::empty()).unwrap())
        });
        let mut registry = Registry::new(Tasks::default(), Client::new(failing, "default"), None);
        let cache = registry.add_cache(State::<0>::default());
        registry.watch_optional::<Secret, _>(&cache);
        let controllers = registry.start();
        let synced = tokio::time::timeout(SLOW_LIST, controllers.synced()).await;
        assert_eq!(synced.is_ok(), syncs, "{code}");
    }
}

#[tokio::test(start_paused = true)]
async fn shares_only_watches_with_equal_options() {
    let (mut registry, lists) = registry();
    let first = registry.add_cache(State::<0>::default());
    let second = registry.add_cache(State::<1>::default());
    let scoped = registry.add_cache(State::<2>::default());
    registry.watch::<ConfigMap, _>(&first);
    registry.watch::<ConfigMap, _>(&second);
    let options = WatchOptions::default().namespace("team").labels("app").page_size(7);
    registry.watch_with(&scoped, options, |object: ConfigMap| object);
    registry.start().synced().await;

    assert_eq!((first.read().config_maps.len(), second.read().config_maps.len()), (1, 1));
    let lists = lists.lock().unwrap();
    let paths: Vec<_> = lists.iter().map(http::Uri::path).collect();
    assert_eq!(paths, ["/api/v1/configmaps", "/api/v1/namespaces/team/configmaps"]);
    let query = lists[1].query().unwrap();
    assert!(query.contains("labelSelector=app") && query.contains("limit=7"), "{query}");
}

#[tokio::test(start_paused = true)]
async fn counts_panics_of_registered_controllers() {
    let (mut registry, _) = registry();
    let cache = registry.add_cache(State::<0>::default());
    registry.watch::<ConfigMap, _>(&cache);
    registry.controller(&cache, &cache.queues, FnController(|| panic!("injected")));
    let controllers = registry.start();
    // The paused clock advances only when all tasks are idle.
    sleep(Duration::from_millis(1)).await;
    assert_eq!(controllers.panics(), 1);
}

#[tokio::test]
async fn finds_caches_by_state_type() {
    let (mut registry, _) = registry();
    registry.add_cache(State::<0>::default());
    assert!(registry.cache::<State<0>>().is_some() && registry.cache::<State<1>>().is_none());
    let controllers = registry.start();
    assert!(controllers.cache::<State<0>>().is_some() && controllers.cache::<State<1>>().is_none());
}

#[tokio::test(start_paused = true)]
async fn ends_delays_when_the_wall_clock_jumps() {
    #[derive(Debug)]
    struct SettableClock(Mutex<jiff::Timestamp>);

    impl allotment_machinery::env::Clock for SettableClock {
        fn now(&self) -> jiff::Timestamp {
            *self.0.lock().unwrap()
        }
    }

    let (mut registry, _) = registry();
    let clock = Arc::new(SettableClock(Mutex::new(jiff::Timestamp::UNIX_EPOCH)));
    registry.env = Some(Env { clock: clock.clone(), ..fixed_env() });
    let cache = registry.add_cache(State::<0>::default());
    let (sender, mut reconciles) = tokio::sync::mpsc::unbounded_channel();
    registry.watch::<Secret, _>(&cache);
    registry.controller(&cache, &cache.queues, FnController(move || sender.send(()).unwrap()));
    cache.queues.add_after(ObjectKey::new("team", "a"), Duration::from_secs(3600));
    let _controllers = registry.start();

    let minute = Duration::from_secs(60);
    assert!(tokio::time::timeout(minute, reconciles.recv()).await.is_err(), "the delay ended without a jump");
    *clock.0.lock().unwrap() += Duration::from_secs(8 * 3600);
    assert_eq!(tokio::time::timeout(minute, reconciles.recv()).await, Ok(Some(())));
}
