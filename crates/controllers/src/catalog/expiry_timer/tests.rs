//! Tests of the expiry timer with the profile controller, a mock API server and simulated time.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use allotment_api::catalog::{CachedProfile, CloudProfile, FINALIZER, Shoot, Stored};
use allotment_core::catalog::{CachedShoot, IndexedCloudProfile};
use allotment_framework::{Next, Reconcile, ReconcileError, Tasks, fixed_env, run_controller};
use allotment_machinery::env::Clock;
use async_trait::async_trait;
use http::{Request, Response};
use jiff::SignedDuration;
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::*;
use crate::catalog::cached::Entry;
use crate::catalog::profiles::ProfileController;

const PROFILES: i64 = 100;
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3_600);
/// Maximum delay between an expiration date and the reconcile.
const TOLERANCE: SignedDuration = SignedDuration::from_secs(1);

/// An adjustable wall clock that advances with tokio's clock.
#[derive(Debug)]
struct WallClock {
    start: Instant,
    set_ahead_secs: AtomicI64,
}

impl Clock for WallClock {
    fn now(&self) -> Timestamp {
        let passed = SignedDuration::try_from(self.start.elapsed()).expect("elapsed time fits");
        let ahead = SignedDuration::from_secs(self.set_ahead_secs.load(Ordering::Relaxed));
        Timestamp::UNIX_EPOCH + passed + ahead
    }
}

/// A profile controller that records when each private profile is reconciled.
struct Recorder {
    profiles: ProfileController,
    clock: Arc<WallClock>,
    reconciles: Arc<Mutex<BTreeMap<ObjectKey, Vec<Timestamp>>>>,
}

#[async_trait]
impl Reconcile for Recorder {
    fn name(&self) -> &'static str {
        "counted"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        if !key.namespace.is_empty() {
            self.reconciles
                .lock()
                .expect("lock is not poisoned")
                .entry(key.clone())
                .or_default()
                .push(self.clock.now());
        }
        self.profiles.reconcile(key).await
    }
}

struct Fixture {
    cache: Arc<CatalogCache>,
    clock: Arc<WallClock>,
    reconciles: Arc<Mutex<BTreeMap<ObjectKey, Vec<Timestamp>>>>,
}

impl Fixture {
    /// Starts with a hundred converged private profiles. Each has a version that expires at a different time within a
    /// day, and a Shoot that keeps the version from being removed.
    async fn start(tasks: &Tasks) -> Fixture {
        let clock = Arc::new(WallClock { start: Instant::now(), set_ahead_secs: AtomicI64::new(0) });
        let (cache, env) = (Arc::new(CatalogCache::default()), Env { clock: clock.clone(), ..fixed_env() });
        cache.apply_response(Entry::<IndexedCloudProfile>::new(Stored::<CloudProfile>::Read(
            serde_json::from_value(parent()).expect("valid CloudProfile"),
        )));
        for number in 0..PROFILES {
            let private = serde_json::from_value(private(number, date(number))).expect("a profile");
            cache.apply_response(Entry::<CachedProfile>::new(Stored::Read(private)));
            let shoot = serde_json::from_value(shoot(number)).expect("a Shoot");
            cache.apply_response(Entry::<CachedShoot>::new(Stored::<Shoot>::Read(shoot)));
        }
        let reconciles = Arc::<Mutex<_>>::default();
        let profiles =
            ProfileController::new(Client::new(tower::service_fn(respond), "default"), cache.clone(), env.clone());
        let recorder = Recorder { profiles, clock: clock.clone(), reconciles: reconciles.clone() };
        tasks.spawn(run_expiry_timer(cache.clone(), env));
        tasks.spawn(run_controller(Arc::new(recorder), cache.queues.profiles.clone(), 16));
        let fixture = Fixture { cache, clock, reconciles };
        tokio::time::sleep(MINUTE).await;
        assert_eq!(fixture.reconciles().len(), usize::try_from(PROFILES).expect("count fits"));
        fixture
    }

    /// Returns the reconciles since the previous call.
    fn reconciles(&self) -> BTreeMap<ObjectKey, Vec<Timestamp>> {
        std::mem::take(&mut *self.reconciles.lock().expect("lock is not poisoned"))
    }
}

/// Returns the expiration date of a profile. All dates fall within the first day.
fn date(number: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(2) + SignedDuration::from_secs(number * 700)
}

fn key(number: i64) -> ObjectKey {
    ObjectKey::new("team", format!("p{number}"))
}

fn metadata(name: &str) -> Value {
    json!({"name": name, "uid": name, "resourceVersion": "1", "generation": 1, "finalizers": [FINALIZER]})
}

fn parent() -> Value {
    json!({"metadata": metadata("central"), "spec": {"type": "local", "kubernetes": {"versions": [{"version": "1.30.1"}]},
        "machineImages": [], "machineTypes": [], "regions": [{"name": "r1"}]}})
}

fn private(number: i64, date: Timestamp) -> Value {
    let mut object = json!({"metadata": metadata(&format!("p{number}")), "spec": {"parent": {"kind": "CloudProfile", "name": "central"},
        "machineImages": [{"name": "own", "versions": [{"version": "1.0.0", "cri": [{"name": "containerd"}],
            "architectures": ["amd64"], "expirationDate": date.to_string()}]}]}});
    object["metadata"]["namespace"] = json!("team");
    object
}

fn shoot(number: i64) -> Value {
    let mut object = json!({"metadata": metadata(&format!("s{number}")), "spec": {
        "cloudProfile": {"kind": "PrivateCloudProfile", "name": format!("p{number}")}, "region": "r1",
        "kubernetes": {"version": "1.30.1"}, "provider": {"type": "local", "workers": [{"name": "w", "minimum": 1,
            "maximum": 1, "machine": {"type": "small", "image": {"name": "own", "version": "1.0.0"}}}]}}});
    object["metadata"]["namespace"] = json!("team");
    object
}

/// Accepts every status write and responds with the next resource version.
async fn respond(request: Request<Body>) -> Result<Response<Body>, tower::BoxError> {
    let (parts, body) = request.into_parts();
    let mut object: Value = serde_json::from_slice(&body.collect_bytes().await?)?;
    if parts.uri.path().ends_with("/status") {
        let version = object["metadata"]["resourceVersion"].as_str().and_then(|version| version.parse::<u64>().ok());
        object["metadata"]["resourceVersion"] = json!((version.unwrap_or(0) + 1).to_string());
        object["metadata"]["generation"] = json!(1);
        object["metadata"]["finalizers"] = json!([FINALIZER]);
        let namespace = parts.uri.path().contains("/namespaces/team/").then_some("team");
        object["metadata"]["namespace"] = json!(namespace);
    }
    Ok(Response::new(Body::from(object.to_string().into_bytes())))
}

#[tokio::test(start_paused = true)]
async fn reconciles_each_profile_once_at_its_date() {
    let tasks = Tasks::default();
    let fixture = Fixture::start(&tasks).await;
    tokio::time::sleep(DAY).await;
    let reconciles = fixture.reconciles();
    for number in 0..PROFILES {
        let (due, at) = (date(number), reconciles.get(&key(number)).cloned().unwrap_or_default());
        assert!(at.len() == 1 && due <= at[0] && at[0] <= due + TOLERANCE, "due {due}, reconciled at {at:?}");
    }
    assert_eq!(fixture.cache.queues.expiry.earliest(), None);
    tasks.stop().await;
}

#[tokio::test(start_paused = true)]
async fn notices_wall_clock_jumps() {
    let tasks = Tasks::default();
    let fixture = Fixture::start(&tasks).await;
    let past = date(PROFILES / 2) + SignedDuration::from_secs(1);
    let ahead = past.duration_since(fixture.clock.now());
    fixture.clock.set_ahead_secs.store(ahead.as_secs(), Ordering::Relaxed);
    tokio::time::sleep(15 * MINUTE + Duration::from_secs(1)).await;
    let (reconciles, now) = (fixture.reconciles(), fixture.clock.now());
    for number in 0..PROFILES {
        let times = reconciles.get(&key(number)).map_or(0, Vec::len);
        assert_eq!(times, usize::from(date(number) <= now), "p{number}, due {}", date(number));
    }
    tasks.stop().await;
}

#[tokio::test(start_paused = true)]
async fn tracks_changed_and_removed_dates() {
    let tasks = Tasks::default();
    let fixture = Fixture::start(&tasks).await;
    let soon = fixture.clock.now() + SignedDuration::from_secs(300);
    let mut changed = private(7, soon);
    (changed["metadata"]["resourceVersion"], changed["metadata"]["generation"]) = (json!("9"), json!(2));
    fixture
        .cache
        .apply_response(Entry::<CachedProfile>::new(Stored::Read(serde_json::from_value(changed).expect("a profile"))));
    let mut deleted = private(0, date(0));
    deleted["metadata"]["resourceVersion"] = json!("9");
    let deleted = Stored::Read(serde_json::from_value(deleted).expect("a profile"));
    fixture.cache.apply_event(kube::runtime::watcher::Event::Delete(Entry::<CachedProfile>::new(deleted)));
    tokio::time::sleep(MINUTE).await;
    let initial = fixture.reconciles();
    assert!(initial.contains_key(&key(7)) && initial.contains_key(&key(0)), "{initial:?}");
    tokio::time::sleep(5 * MINUTE).await;
    let reconciles = fixture.reconciles();
    assert_eq!(reconciles.keys().collect::<Vec<_>>(), [&key(7)]);
    assert!(reconciles[&key(7)].iter().all(|at| soon <= *at && *at <= soon + TOLERANCE), "{reconciles:?}, due {soon}");
    assert_eq!(fixture.cache.queues.expiry.earliest(), Some(date(1)));
    tasks.stop().await;
}
