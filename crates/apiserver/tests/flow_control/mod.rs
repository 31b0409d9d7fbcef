//! Fairness between tenants and users under load. The tests check the order in which writes reach the store, not their
//! timing.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_apiserver::auth::{GROUP_MASTERS, UserInfo};
use allotment_machinery::json::Value;
use allotment_machinery::sync::IgnorePoison;
use allotment_store::{
    Entry, HistoryLimits, Key, ListQuery, Memory, Outcome, Page, Resource, Revision, Store, StoreError, Tenant, Watch,
    WatchScope, Write,
};
use http::Request;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::fixture::Fixture;
use crate::{CONFIG_MAPS, config_map};

/// The server's concurrency limits, in total and per tenant.
const SEATS: usize = 128;
const SEATS_PER_TENANT: usize = 96;
/// The queue limit per user.
const QUEUED_PER_USER: usize = 512;
/// The watch limits per cluster and per user.
const MAX_WATCHES: usize = 4096;
const WATCHES_PER_USER: usize = 1024;
/// The upper bound for every wait.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A store that blocks writes of objects named `held…` until they are released, and records their arrival order.
#[derive(Clone, Debug)]
struct BlockingStore {
    store: Memory,
    gate: Arc<Semaphore>,
    /// `TENANT/NAME`
    arrived: Arc<Mutex<Vec<String>>>,
}

impl BlockingStore {
    fn arrived(&self) -> Vec<String> {
        self.arrived.lock().ignore_poison().clone()
    }

    /// Waits until `count` writes have arrived.
    async fn wait_for(&self, count: usize) {
        let waiting = async {
            while self.arrived().len() < count {
                tokio::task::yield_now().await;
            }
        };
        let arrived = || self.arrived().len();
        assert!(tokio::time::timeout(TIMEOUT, waiting).await.is_ok(), "{} writes arrived, expected {count}", arrived());
    }

    /// Lets pending requests queue up, then releases writes one at a time until `write` arrives. Returns the number
    /// released.
    async fn release_until(&self, write: &str) -> usize {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        let mut released = 0;
        while !self.arrived().iter().any(|name| name == write) {
            let arrived = self.arrived().len();
            self.gate.add_permits(1);
            self.wait_for(arrived + 1).await;
            released += 1;
        }
        released
    }
}

#[async_trait::async_trait]
impl Store for BlockingStore {
    async fn commit(&self, write: Write) -> Result<Outcome, StoreError> {
        if let Write::Put { key, .. } = &write
            && key.name.starts_with("held")
        {
            let arrived = format!("{}/{}", key.tenant.as_str(), key.name);
            self.arrived.lock().ignore_poison().push(arrived);
            self.gate.acquire().await.expect("it is never closed").forget();
        }
        self.store.commit(write).await
    }

    async fn get(&self, key: &Key) -> Result<Option<Arc<Entry>>, StoreError> {
        self.store.get(key).await
    }

    async fn list(&self, query: ListQuery) -> Result<Page, StoreError> {
        self.store.list(query).await
    }

    async fn watch(&self, scope: WatchScope, from: Revision) -> Result<Box<dyn Watch>, StoreError> {
        self.store.watch(scope, from).await
    }

    async fn revision(&self) -> Result<Revision, StoreError> {
        self.store.revision().await
    }

    async fn tenants(&self) -> Result<Vec<Tenant>, StoreError> {
        self.store.tenants().await
    }

    async fn resources(&self, tenant: &Tenant) -> Result<Vec<(Resource, usize)>, StoreError> {
        self.store.resources(tenant).await
    }
}

async fn start(tenants: &[&str]) -> Fixture<BlockingStore> {
    let store = Memory::new(0, HistoryLimits::default());
    let blocking = BlockingStore { store, gate: Arc::new(Semaphore::new(0)), arrived: Arc::default() };
    let fixture = Fixture::with_store(blocking).await;
    for tenant in tenants {
        fixture.tenant(tenant).await;
    }
    fixture
}

/// Makes a request come from a remote administrator, who is subject to flow control.
fn as_remote<B>(mut request: Request<B>, user: &str) -> Request<B> {
    let user = UserInfo { name: user.to_owned(), groups: vec![GROUP_MASTERS.to_owned()], ..UserInfo::default() };
    request.extensions_mut().insert(user);
    request
}

/// Creates `name` as a remote client and returns the status code.
fn send(
    fixture: &Fixture<BlockingStore>,
    tenant: &str,
    user: &str,
    name: &str,
) -> impl Future<Output = u16> + Send + use<> {
    let path = format!("/clusters/{tenant}{CONFIG_MAPS}");
    let request = as_remote(fixture.request("POST", &path, &config_map(name, "")), user);
    let service = allotment_apiserver::service::ApiService::new(fixture.server.clone());
    async move { tower::ServiceExt::oneshot(service, request).await.expect("infallible").status().as_u16() }
}

#[tokio::test]
async fn tenant_delay_is_independent_of_other_backlogs() {
    let fixture = start(&["noisy", "loud", "quiet"]).await;
    let mut clients = JoinSet::new();
    for number in 0..500 {
        for user in ["a", "b"] {
            clients.spawn(send(&fixture, "noisy", user, &format!("held-{user}{number}")));
        }
    }
    fixture.store.wait_for(SEATS_PER_TENANT).await;
    clients.spawn(send(&fixture, "quiet", "c", "held-first"));
    fixture.store.wait_for(SEATS_PER_TENANT + 1).await;
    assert_eq!(fixture.store.release_until("quiet/held-first").await, 0, "one tenant must leave seats for others");

    // Another tenant takes the remaining seats.
    for number in 0..500 {
        clients.spawn(send(&fixture, "loud", "d", &format!("held-{number}")));
    }
    fixture.store.wait_for(SEATS).await;
    clients.spawn(send(&fixture, "quiet", "c", "held-second"));
    clients.spawn(send(&fixture, "quiet", "c", "held-third"));
    let response = fixture.get(&format!("/clusters/quiet{CONFIG_MAPS}")).await;
    assert_eq!(response.code, 200, "in-process requests are exempt");
    // Each round serves one request per tenant.
    let released =
        [fixture.store.release_until("quiet/held-second").await, fixture.store.release_until("quiet/held-third").await];
    assert!(released.iter().all(|released| *released <= 3), "{released:?} writes were served first");
    fixture.store.gate.add_permits(2000);
    while let Some(code) = clients.join_next().await {
        assert_eq!(code.expect("no panic"), 201);
    }
}

#[tokio::test]
async fn users_are_queued_fairly_and_overflow_gets_429() {
    let fixture = start(&["one"]).await;
    let mut clients = JoinSet::new();
    for number in 0..SEATS_PER_TENANT + QUEUED_PER_USER + 10 {
        clients.spawn(send(&fixture, "one", "noisy", &format!("held-{number}")));
    }
    // Only the rejected requests can finish at this point.
    for _ in 0..10 {
        let rejected =
            tokio::time::timeout(TIMEOUT, clients.join_next()).await.expect("the request is rejected immediately");
        assert_eq!(rejected.expect("a client is pending").expect("no panic"), 429);
    }
    clients.spawn(send(&fixture, "one", "quiet", "held-quiet"));
    let released = fixture.store.release_until("one/held-quiet").await;
    assert!(released <= 2, "{released} writes were served first");
    fixture.store.gate.add_permits(2000);
    while let Some(code) = clients.join_next().await {
        assert_eq!(code.expect("no panic"), 201);
    }
}

#[tokio::test]
async fn watches_and_health_checks_need_no_seat() {
    let fixture = start(&["one"]).await;
    let mut watches = Vec::new();
    for _ in 0..SEATS * 2 {
        let request = fixture.request("GET", &format!("/clusters/one{CONFIG_MAPS}?watch=1"), &Value::Null);
        let response = fixture.raw(as_remote(request, "w")).await;
        assert_eq!(response.status(), 200);
        watches.push(response);
    }
    let mut clients = JoinSet::new();
    for number in 0..SEATS_PER_TENANT + 10 {
        clients.spawn(send(&fixture, "one", "w", &format!("held-{number}")));
    }
    fixture.store.wait_for(SEATS_PER_TENANT).await;
    let request = as_remote(fixture.request("GET", "/clusters/one/readyz", &Value::Null), "w");
    let response = tokio::time::timeout(TIMEOUT, fixture.raw(request)).await.expect("health checks bypass the queue");
    assert_eq!(response.status(), 200);
    fixture.store.gate.add_permits(2000);
    while let Some(code) = clients.join_next().await {
        assert_eq!(code.expect("no panic"), 201);
    }
}

#[tokio::test]
async fn watch_limit_is_per_tenant() {
    let fixture = start(&["one", "two"]).await;
    let watch_as = async |tenant: &str, user: &str| {
        let request = fixture.request("GET", &format!("/clusters/{tenant}{CONFIG_MAPS}?watch=1"), &Value::Null);
        fixture.raw(as_remote(request, user)).await
    };
    let watch = async |tenant: &str| watch_as(tenant, "w").await;
    let mut open = Vec::new();
    for number in 0..MAX_WATCHES {
        open.push(watch_as("one", &format!("user-{}", number / WATCHES_PER_USER)).await);
    }
    assert!(open.iter().all(|response| response.status() == 200));
    let rejected = watch("one").await;
    assert_eq!(rejected.status(), 429);
    assert_eq!(rejected.headers().get("retry-after").map(|value| value.as_bytes()), Some(&b"1"[..]));
    assert_eq!(watch("two").await.status(), 200);
    open.pop();
    assert_eq!(watch("one").await.status(), 200, "a closed watch frees its permit");
}
