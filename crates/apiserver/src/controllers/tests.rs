//! Tests of the built-in controllers on an in-memory store, including recovery at startup.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use allotment_machinery::env::{Clock, Entropy};
use allotment_machinery::json;
use allotment_machinery::json::{Value, parse};
use allotment_machinery::object::Encoded;
use allotment_store::{
    Expect, HistoryLimits, Key, ListQuery, Memory, Resource, Scope, Store, Template, Tenant, WatchScope, Write,
};

use crate::auth::AccessConfig;
use crate::builtin;
use crate::registry::Registry;
use crate::server::{ApiServer, ServerConfig, ServerOptions, TenantConfig};

/// A fixed clock and a counting random source whose next `panics` calls panic.
#[derive(Debug, Default)]
struct TestEnv {
    next: AtomicU8,
    panics: AtomicU8,
}

impl Clock for TestEnv {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::UNIX_EPOCH
    }
}

impl Entropy for TestEnv {
    fn fill(&self, out: &mut [u8]) {
        let injected =
            self.panics.try_update(Ordering::Relaxed, Ordering::Relaxed, |remaining| remaining.checked_sub(1));
        assert!(injected.is_err(), "injected panic");
        out.fill(self.next.fetch_add(1, Ordering::Relaxed));
    }
}

async fn start(store: &Arc<dyn Store>) -> ApiServer {
    start_at(store, "").await
}

/// Starts a server that advertises `url`.
async fn start_at(store: &Arc<dyn Store>, url: &str) -> ApiServer {
    start_with(store, url, Arc::default()).await
}

async fn start_with(store: &Arc<dyn Store>, url: &str, env: Arc<TestEnv>) -> ApiServer {
    serve(start_without_tenants(store, env), url).await
}

fn start_without_tenants(store: &Arc<dyn Store>, env: Arc<TestEnv>) -> ApiServer {
    let options = ServerOptions { leader_elected: store.is_shared(), ..ServerOptions::default() };
    let config = ServerConfig {
        store: Arc::clone(store),
        clock: env.clone(),
        entropy: env,
        builtin: Registry::new(builtin::kinds()),
        admission: Vec::new(),
        readiness: Vec::new(),
    };
    ApiServer::start_with(config, options)
}

async fn serve(server: ApiServer, url: &str) -> ApiServer {
    let config = TenantConfig {
        tenant: Tenant::platform(),
        version: "1.36.0".to_owned(),
        server_url: url.to_owned(),
        root_ca_pem: Arc::from("certificates"),
        access: AccessConfig::default(),
        template: empty(),
    };
    server.ensure_tenant(config).await.expect("the tenant is served");
    server
}

fn empty() -> Arc<Template> {
    Arc::new(Template { id: "empty".to_owned(), entries: Vec::new() })
}

fn key(resource: &str, namespace: &str, name: &str) -> Key {
    let resource = Resource::new(resource, "");
    Key { tenant: Tenant::platform(), resource, namespace: Arc::from(namespace), name: Arc::from(name) }
}

async fn put(store: &Arc<dyn Store>, key: Key, object: &str) {
    let Ok(Value::Object(object)) = parse(object.as_bytes()) else { panic!("{object}") };
    let current = store.get(&key).await.expect("the read succeeds");
    let expect = current.map_or(Expect::Absent, |entry| Expect::Revision(entry.revision));
    let body = Encoded::of(&object).expect("has a uid");
    store.commit(Write::Put { key, expect, body }).await.expect("is written");
}

/// Waits until the object's existence matches `exists`.
async fn wait_for_existence(store: &Arc<dyn Store>, key: &Key, exists: bool) {
    wait_for(store, key, |object| object.is_some() == exists).await;
}

async fn wait_for(store: &Arc<dyn Store>, key: &Key, condition: impl Fn(Option<&Value>) -> bool) {
    let mut watch = store.watch(WatchScope::All, store.revision().await.expect("a revision")).await.expect("a watch");
    let settled = async {
        loop {
            let entry = store.get(key).await.expect("the read succeeds");
            let object = entry.map(|entry| parse(&entry.body()).expect("JSON"));
            if condition(object.as_ref()) {
                return;
            }
            watch.next().await.expect("an event");
        }
    };
    tokio::time::timeout(Duration::from_secs(10), settled)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for {key:?}"));
}

const NAMESPACE: &str = r#"{"metadata":{"name":"n","uid":"ns"},"spec":{"finalizers":["kubernetes"]}}"#;
const DELETING: &str = r#"{"metadata":{"name":"n","uid":"ns","deletionTimestamp":"2020-01-01T00:00:00Z"},"spec":{"finalizers":["kubernetes"]},"status":{"phase":"Terminating"}}"#;

#[tokio::test]
async fn namespace_gets_defaults_and_deletes_its_content() {
    let store: Arc<dyn Store> = Arc::new(Memory::new(0, HistoryLimits::default()));
    let server = start(&store).await;
    put(&store, key("namespaces", "", "n"), NAMESPACE).await;
    wait_for_existence(&store, &key("serviceaccounts", "n", "default"), true).await;
    wait_for_existence(&store, &key("configmaps", "n", "kube-root-ca.crt"), true).await;
    put(&store, key("namespaces", "", "n"), DELETING).await;
    wait_for_existence(&store, &key("namespaces", "", "n"), false).await;
    for (resource, _) in store.resources(&Tenant::platform()).await.expect("the read succeeds") {
        let scope = Scope { tenant: Tenant::platform(), resource, namespace: Some(Arc::from("n")) };
        let remaining =
            store.list(ListQuery { scope, at: None, after: None, limit: 0 }).await.expect("the read succeeds");
        assert!(remaining.entries.is_empty(), "{:?}", remaining.entries);
    }
    server.stop().await;
}

#[tokio::test]
async fn resumes_pending_deletions_at_startup() {
    let store: Arc<dyn Store> = Arc::new(Memory::new(0, HistoryLimits::default()));
    store
        .commit(Write::Instantiate { tenant: Tenant::platform(), template: empty() })
        .await
        .expect("the tenant is created");
    put(&store, key("namespaces", "", "n"), DELETING).await;
    put(&store, key("configmaps", "n", "a"), r#"{"metadata":{"name":"a","namespace":"n","uid":"a"}}"#).await;
    let orphan = r#"{"metadata":{"name":"b","namespace":"m","uid":"b","ownerReferences":[{"apiVersion":"v1","kind":"ConfigMap","name":"never","uid":"x"}]}}"#;
    put(&store, key("configmaps", "m", "b"), orphan).await;
    let server = start(&store).await;
    wait_for_existence(&store, &key("namespaces", "", "n"), false).await;
    wait_for_existence(&store, &key("configmaps", "m", "b"), false).await;
    assert!(store.get(&key("configmaps", "n", "a")).await.expect("the read succeeds").is_none());
    server.stop().await;
}

#[tokio::test]
async fn repairs_kubernetes_service_at_startup() {
    let store: Arc<dyn Store> = Arc::new(Memory::new(0, HistoryLimits::default()));
    store
        .commit(Write::Instantiate { tenant: Tenant::platform(), template: empty() })
        .await
        .expect("the tenant is created");
    put(&store, key("namespaces", "", "default"), &NAMESPACE.replace("\"n\"", "\"default\"")).await;
    let service_key = |resource| key(resource, "default", "kubernetes");
    let slice = Key { resource: Resource::new("endpointslices", "discovery.k8s.io"), ..service_key("endpoints") };
    let check = async |url: &str, address: &str, port: i64, family: &str| {
        let server = start_at(&store, url).await;
        let https = json!([{"name": "https", "port": port, "protocol": "TCP"}]);
        let subsets = json!([{"addresses": [{"ip": address}], "ports": (https.clone())}]);
        let endpoints = json!([{"addresses": [address], "conditions": {"ready": true}}]);
        let service = json!([{"name": "https", "port": 443, "protocol": "TCP", "targetPort": port}]);
        for (key, fields) in [
            (service_key("services"), vec![(&["spec", "ports"][..], service)]),
            (service_key("endpoints"), vec![(&["subsets"][..], subsets)]),
            (
                slice.clone(),
                vec![
                    (&["addressType"][..], Value::from(family)),
                    (&["endpoints"][..], endpoints),
                    (&["ports"][..], https),
                ],
            ),
        ] {
            let matches = |object: &Value| fields.iter().all(|(path, value)| object.at(path) == Some(value));
            wait_for(&store, &key, |object| object.is_some_and(matches)).await;
        }
        server.stop().await;
    };
    check("https://192.0.2.7:7443", "192.0.2.7", 7443, "IPv4").await;
    for (key, remaining) in [
        (service_key("services"), r#""spec":{"clusterIP":"10.0.0.1"}"#),
        (service_key("services"), r#""type":"nothing else""#),
        (service_key("endpoints"), r#""type":"nothing else""#),
        (slice.clone(), r#""addressType":"IPv4""#),
        (slice.clone(), r#""addressType":"IPv4","endpoints":null,"ports":[]"#),
    ] {
        let bare = r#"{"metadata":{"name":"kubernetes","namespace":"default","uid":"bare"},LEFT}"#;
        put(&store, key, &bare.replace("LEFT", remaining)).await;
        check("https://192.0.2.7:7443", "192.0.2.7", 7443, "IPv4").await;
    }
    check("https://192.0.2.8:443", "192.0.2.8", 443, "IPv4").await;
    check("https://[2001:db8::1]:6443", "2001:db8::1", 6443, "IPv6").await;
}

#[tokio::test]
async fn leader_reverts_edited_kubernetes_endpoints_on_a_shared_store() {
    let store: Arc<dyn Store> = Arc::new(Memory::new(0, HistoryLimits::default()).into_shared());
    let server = start_at(&store, "https://192.0.2.7:7443").await;
    let mut leader = tokio::task::JoinSet::new();
    leader.spawn(server.clone().run_controllers());
    put(&store, key("namespaces", "", "default"), &NAMESPACE.replace("\"n\"", "\"default\"")).await;
    let endpoints = key("endpoints", "default", "kubernetes");
    wait_for_existence(&store, &endpoints, true).await;
    // The work from startup could repair the first edit.
    for _ in 0..3 {
        put(&store, endpoints.clone(), r#"{"metadata":{"name":"kubernetes","namespace":"default","uid":"e"}}"#).await;
        wait_for(&store, &endpoints, |object| object.is_some_and(|object| object.get("subsets").is_some())).await;
    }
    server.stop().await;
}

#[tokio::test]
async fn retries_panicked_reconcile_without_blocking_others() {
    let (store, env): (Arc<dyn Store>, _) =
        (Arc::new(Memory::new(0, HistoryLimits::default())), Arc::<TestEnv>::default());
    let server = start_with(&store, "", env.clone()).await;
    env.panics.store(3, Ordering::Relaxed);
    put(&store, key("namespaces", "", "n"), NAMESPACE).await;
    put(&store, key("namespaces", "", "m"), &NAMESPACE.replace(r#""n""#, r#""m""#)).await;
    for namespace in ["n", "m"] {
        wait_for_existence(&store, &key("serviceaccounts", namespace, "default"), true).await;
        wait_for_existence(&store, &key("configmaps", namespace, "kube-root-ca.crt"), true).await;
    }
    assert_eq!(env.panics.load(Ordering::Relaxed), 0);
    let fatal_error = tokio::time::timeout(Duration::from_millis(10), server.fatal_error()).await;
    assert!(fatal_error.is_err(), "the server must keep running: {fatal_error:?}");
    server.stop().await;
}

#[tokio::test(start_paused = true)]
async fn tenant_that_is_served_late_is_reconciled_without_backoff() {
    let store: Arc<dyn Store> = Arc::new(Memory::new(0, HistoryLimits::default()));
    store.commit(Write::Instantiate { tenant: Tenant::platform(), template: empty() }).await.expect("a tenant");
    put(&store, key("namespaces", "", "n"), r#"{"metadata":{"name":"n","uid":"1"}}"#).await;
    let server = start_without_tenants(&store, Arc::default());
    // Retries would now be further apart than the timeout below.
    tokio::time::sleep(Duration::from_secs(45)).await;
    let server = serve(server, "").await;
    wait_for_existence(&store, &key("serviceaccounts", "n", "default"), true).await;
    server.stop().await;
}
