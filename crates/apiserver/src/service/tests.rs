//! Tests of request cancellation, races and panic isolation.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use allotment_machinery::env::{Clock, Entropy};
use allotment_machinery::json::{Value, parse};
use allotment_machinery::object::Encoded;
use allotment_store::{
    Entry, Event, Expect, Faults, HistoryLimits, Key, ListQuery, Memory, Outcome, Page, Resource, Revision, Store,
    StoreError, Watch, WatchScope, Write,
};
use async_trait::async_trait;
use http_body_util::Full;

use super::*;
use crate::auth::{AccessConfig, GROUP_MASTERS};
use crate::builtin;
use crate::registry::Registry;
use crate::server::{AdmissionRequest, InProcessAdmission, ServerConfig, TenantConfig, bootstrap_template};

const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
struct TestEnv(AtomicU64);

impl Clock for TestEnv {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::UNIX_EPOCH
    }
}

impl Entropy for TestEnv {
    fn fill(&self, out: &mut [u8]) {
        let next = self.0.fetch_add(1, Ordering::Relaxed).to_be_bytes();
        out.iter_mut().rev().zip(next.iter().rev()).for_each(|(out, next)| *out = *next);
    }
}

/// The object name that triggers the injected panics.
const PANIC_TRIGGER: &str = "trigger-panic";

/// An admission plugin that panics on [`PANIC_TRIGGER`].
#[derive(Debug)]
struct PanickingAdmission;

#[async_trait]
impl InProcessAdmission for PanickingAdmission {
    fn covers(&self, _group: &str, _resource: &str, _namespace: &str) -> bool {
        true
    }

    async fn validate(&self, request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        assert_ne!(request.name, PANIC_TRIGGER, "injected panic");
        Ok(Vec::new())
    }
}

/// An admission plugin that begins to reject writes after the server has first asked it.
#[derive(Debug, Default)]
struct LateAdmission(AtomicUsize);

#[async_trait]
impl InProcessAdmission for LateAdmission {
    fn covers(&self, _group: &str, resource: &str, _namespace: &str) -> bool {
        resource == "secrets" && self.0.fetch_add(1, Ordering::Relaxed) > 0
    }

    async fn validate(&self, _request: &AdmissionRequest<'_>) -> Result<Vec<String>, ApiError> {
        Err(ApiError::new(403, "Forbidden", "frozen"))
    }
}

/// A store whose watches panic on [`PANIC_TRIGGER`]. The counter is the number of ClusterRole lists that will panic.
#[derive(Debug)]
struct PanickingStore(Memory, AtomicUsize);

#[derive(Debug)]
struct PanickingWatch(Box<dyn Watch>);

#[async_trait]
impl Watch for PanickingWatch {
    async fn next(&mut self) -> Result<Arc<Event>, StoreError> {
        let event = self.0.next().await;
        assert!(event.as_ref().is_ok_and(|event| &*event.entry.name != PANIC_TRIGGER), "injected panic");
        event
    }

    fn progress(&self) -> Revision {
        self.0.progress()
    }
}

#[async_trait]
impl Store for PanickingStore {
    async fn commit(&self, write: Write) -> Result<Outcome, StoreError> {
        self.0.commit(write).await
    }

    async fn get(&self, key: &Key) -> Result<Option<Arc<Entry>>, StoreError> {
        self.0.get(key).await
    }

    async fn list(&self, query: ListQuery) -> Result<Page, StoreError> {
        let roles = query.scope.resource == Resource::new("clusterroles", "rbac.authorization.k8s.io");
        let injected =
            self.1.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(usize::from(roles)));
        assert!(!roles || injected.is_err(), "injected panic");
        self.0.list(query).await
    }

    async fn watch(&self, scope: WatchScope, from: Revision) -> Result<Box<dyn Watch>, StoreError> {
        Ok(Box::new(PanickingWatch(self.0.watch(scope, from).await?)))
    }

    async fn revision(&self) -> Result<Revision, StoreError> {
        self.0.revision().await
    }

    async fn tenants(&self) -> Result<Vec<Tenant>, StoreError> {
        self.0.tenants().await
    }

    async fn resources(&self, tenant: &Tenant) -> Result<Vec<(Resource, usize)>, StoreError> {
        self.0.resources(tenant).await
    }
}

async fn start(store: &Memory) -> ApiServer {
    start_with(Arc::new(store.clone()), Vec::new()).await
}

async fn start_with(store: Arc<dyn Store>, admission: Vec<Arc<dyn InProcessAdmission>>) -> ApiServer {
    let env = Arc::<TestEnv>::default();
    let server = ApiServer::start(ServerConfig {
        store,
        clock: env.clone(),
        entropy: env,
        builtin: Registry::new(builtin::kinds()),
        admission,
        readiness: Vec::new(),
    });
    let config = TenantConfig {
        tenant: Tenant::platform(),
        version: "1.36.0".to_owned(),
        server_url: String::new(),
        root_ca_pem: Arc::from(""),
        access: AccessConfig::default(),
        template: Arc::new(bootstrap_template(jiff::Timestamp::UNIX_EPOCH)),
    };
    server.ensure_tenant(config).await.expect("the tenant is served");
    server
}

fn create(name: &str) -> Request<Full<Bytes>> {
    post("/api/v1/namespaces/default/configmaps", format!(r#"{{"metadata": {{"name": "{name}"}}}}"#))
}

fn post(path: &str, body: String) -> Request<Full<Bytes>> {
    let request = Request::post(path).header("content-type", "application/json");
    let mut request = request.body(Full::new(Bytes::from(body))).expect("a request");
    request.extensions_mut().insert(UserInfo::in_process("system:test", &[GROUP_MASTERS]));
    request
}

#[tokio::test]
async fn plugin_rejects_a_write_that_began_before_it_covered_it() {
    let store = Arc::new(Memory::new(0, HistoryLimits::default()));
    let server = start_with(store, vec![Arc::new(LateAdmission::default())]).await;
    let request = post("/api/v1/namespaces/default/secrets", r#"{"metadata": {"name": "late"}}"#.to_owned());
    let response = ApiService::new(server.clone()).handle(request).await.expect("infallible");
    assert_eq!(response.status(), 403);
    tokio::time::timeout(TIMEOUT, server.stop()).await.expect("the server stops");
}

#[tokio::test]
async fn unconditional_update_retries_after_a_lost_race() {
    let store = Memory::new(0, HistoryLimits::default());
    let server = start(&store).await;
    let service = ApiService::new(server.clone());
    assert_eq!(service.handle(create("raced")).await.expect("infallible").status(), 201);
    let update = async |text: &str| {
        let body = format!(r#"{{"metadata": {{"name": "raced"}}, "data": {{"text": "{text}"}}, "odd": 1}}"#);
        let mut request = post("/api/v1/namespaces/default/configmaps/raced", body);
        *request.method_mut() = Method::PUT;
        service.handle(request).await.expect("infallible")
    };

    // The delay lets both updates read the same revision.
    store.set_faults(Faults { delay: Duration::from_millis(20), ..Faults::default() });
    let (first, second) = tokio::join!(update("a"), update("b"));
    store.set_faults(Faults::default());
    for response in [first, second] {
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers().get_all(header::WARNING).iter().count(), 1, "a retry repeats no warning");
    }
    tokio::time::timeout(TIMEOUT, server.stop()).await.expect("the server stops");
}

#[tokio::test]
async fn dropped_write_completes_in_the_background() {
    let store = Memory::new(0, HistoryLimits::default());
    let server = start(&store).await;
    let service = ApiService::new(server.clone());
    let (namespace, name) = (Arc::from("default"), Arc::from("left"));
    let key = Key { tenant: Tenant::platform(), resource: Resource::new("configmaps", ""), namespace, name };
    let from = store.revision().await.expect("the read succeeds");
    let mut watch = store.watch(WatchScope::All, from).await.expect("a watch");

    store.set_faults(Faults { delay: Duration::from_millis(100), ..Faults::default() });
    let mut request = service.handle(create("left"));
    assert!(futures::poll!(&mut request).is_pending(), "the store delays the request");
    store.set_faults(Faults::default());
    assert!(store.get(&key).await.expect("the read succeeds").is_none(), "the request is dropped before its write");
    drop(request);
    let written = async { while watch.next().await.expect("an event").entry.name != key.name {} };
    tokio::time::timeout(TIMEOUT, written).await.expect("the write completes");

    let completed = service.handle(create("whole")).await.expect("infallible");
    assert_eq!(completed.status(), 201);
    tokio::time::timeout(TIMEOUT, server.stop()).await.expect("the server stops");
}

#[tokio::test]
async fn dropped_write_evaluates_no_policy_and_is_not_stored() {
    let store = Memory::new(0, HistoryLimits::default());
    let server = start(&store).await;
    let service = ApiService::new(server.clone());
    let policy = r#"{"failurePolicy": "Ignore", "validations": [{"expression": "true"}], "matchConstraints":
        {"resourceRules": [{"operations": ["*"], "apiGroups": [""], "apiVersions": ["*"], "resources": ["*"]}]}}"#;
    let binding = r#"{"policyName": "p", "validationActions": ["Deny"]}"#;
    for (plural, spec) in [("policies", policy), ("policybindings", binding)] {
        let path = format!("/apis/admissionregistration.k8s.io/v1/validatingadmission{plural}");
        let request = post(&path, format!(r#"{{"metadata": {{"name": "p"}}, "spec": {spec}}}"#));
        assert_eq!(service.handle(request).await.expect("infallible").status(), 201);
    }
    let user = UserInfo { name: "remote".to_owned(), groups: vec![GROUP_MASTERS.to_owned()], ..UserInfo::default() };
    let [mut dropped, mut awaited] = [create("same"), create("same")];
    dropped.extensions_mut().insert(user.clone());
    awaited.extensions_mut().insert(user);
    // The request drops its extensions when it ends.
    let (running, mut ended) = tokio::sync::mpsc::channel::<()>(1);
    dropped.extensions_mut().insert(running);
    drop(service.handle(dropped));
    ended.recv().await;
    assert_eq!(service.handle(awaited).await.expect("infallible").status(), 201);
    server.stop().await;
}

#[tokio::test]
async fn handler_panic_returns_500_and_is_isolated() {
    let store = Arc::new(Memory::new(0, HistoryLimits::default()));
    let server = start_with(store, vec![Arc::new(PanickingAdmission)]).await;
    let service = ApiService::new(server.clone());
    // Cover both paths: inline, as on a connection, and spawned, as for an in-process client.
    let inline = service.handle(create(PANIC_TRIGGER)).await.expect("infallible");
    let spawned = tower::Service::call(&mut service.clone(), create(PANIC_TRIGGER)).await.expect("infallible");
    for response in [inline, spawned] {
        assert_eq!(response.status(), 500);
        let body = response.into_body().collect().await.expect("a body").to_bytes();
        let status = String::from_utf8_lossy(&body);
        assert!(status.contains(r#""kind":"Status""#) && status.contains(r#""code":500"#), "{status}");
        assert!(!status.contains(PANIC_TRIGGER), "the panic message must not reach the client: {status}");
    }
    for name in ["one", "two"] {
        assert_eq!(service.handle(create(name)).await.expect("infallible").status(), 201, "{name}");
    }
    assert!(server.render_metrics().await.contains("apiserver_request_panics_total 2"));
    let fatal_error = tokio::time::timeout(Duration::from_millis(10), server.fatal_error()).await;
    assert!(fatal_error.is_err(), "the server must keep running: {fatal_error:?}");
    tokio::time::timeout(TIMEOUT, server.stop()).await.expect("the server stops");
}

#[tokio::test]
async fn critical_task_panic_is_reported() {
    let store = Arc::new(PanickingStore(Memory::new(0, HistoryLimits::default()), AtomicUsize::new(0)));
    let server = start_with(store, Vec::new()).await;
    let service = ApiService::new(server.clone());
    assert_eq!(service.handle(create(PANIC_TRIGGER)).await.expect("infallible").status(), 201);
    let message = tokio::time::timeout(TIMEOUT, server.fatal_error()).await.expect("the panic is reported");
    assert!(message.ends_with(" panicked"), "{message}");
    tokio::time::timeout(TIMEOUT, server.stop()).await.expect("the server stops");
}

#[tokio::test(start_paused = true)]
async fn retries_aggregation_after_a_panic() {
    let store = Arc::new(PanickingStore(Memory::new(0, HistoryLimits::default()), AtomicUsize::new(0)));
    let server = start_with(store.clone(), Vec::new()).await;
    // Let the new tenant's initial reconciles finish.
    tokio::time::sleep(TIMEOUT).await;
    store.1.store(2, Ordering::Relaxed);
    let name = Arc::from("part");
    let role = r#"{"metadata": {"name": "part", "uid": "part", "labels": {"rbac.authorization.k8s.io/aggregate-to-view": "true"}},
        "rules": [{"verbs": ["get"], "apiGroups": ["example.com"], "resources": ["things"]}]}"#;
    let Ok(Value::Object(role)) = parse(role.as_bytes()) else { panic!("{role}") };
    let key = |name| Key {
        tenant: Tenant::platform(),
        resource: Resource::new("clusterroles", "rbac.authorization.k8s.io"),
        namespace: Arc::from(""),
        name,
    };
    let body = Encoded::of(&role).expect("has a uid");
    store.commit(Write::Put { key: key(name), expect: Expect::Absent, body }).await.expect("is written");
    let grants = async || {
        let view =
            store.get(&key(Arc::from("view"))).await.expect("the read succeeds").expect("the bootstrap role exists");
        String::from_utf8_lossy(&view.body()).contains("example.com")
    };
    tokio::time::sleep(Duration::from_secs(50)).await;
    assert!(!grants().await, "it panicked twice");
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(grants().await, "the retry must succeed without another role change");
    server.stop().await;
}
