//! Tests of batching and write failures. Scheduling decisions are tested in `allotment-core`.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use allotment_api::placement::Seed;
use allotment_api::requests::{Cluster, ClusterProvider, ClusterRequest, Purpose};
use allotment_api::tenancy::{Project, SeedBinding};
use allotment_core::write::merge_apply;
use allotment_framework::FailureSignal;
use allotment_machinery::env::{Clock, Entropy};
use allotment_machinery::sync::IgnorePoison;
use http::{Method, Request, Response};
use http_body_util::BodyExt;
use jiff::Timestamp;
use kube::client::Body;
use kube::runtime::watcher::Event;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::*;
use crate::area::Cached;
use crate::contract::records::shoot_name_of;

#[derive(Debug, Default)]
struct Deterministic(Mutex<u8>);

impl Clock for Deterministic {
    fn now(&self) -> Timestamp {
        Timestamp::from_second(1_800_000_000).expect("valid timestamp")
    }
}

impl Entropy for Deterministic {
    fn fill(&self, out: &mut [u8]) {
        for byte in out {
            let mut state = self.0.lock().expect("lock is not poisoned");
            *state = state.wrapping_add(37);
            *byte = *state;
        }
    }
}

/// A mock API server that stores writes and rejects creates in the namespace `terminating`.
#[derive(Debug, Default)]
struct Server {
    objects: Mutex<BTreeMap<String, Value>>,
    written: Mutex<Vec<String>>,
    rejected: Mutex<usize>,
    /// The number of writes to the request `r00` that will fail with a conflict.
    conflicts: Mutex<usize>,
}

impl Server {
    async fn respond(&self, request: Request<Body>) -> Result<Response<Body>, kube::Error> {
        let (parts, body) = request.into_parts();
        if parts.method == Method::GET {
            let (objects, path) = (self.objects.lock().ignore_poison(), parts.uri.path());
            let plural = path.rsplit('/').next();
            let items = objects.iter().filter(|(path, _)| path.rsplit('/').nth(1) == plural).map(|(_, item)| item);
            let list = json!({"metadata": {}, "items": Vec::from_iter(items)});
            return Ok(response(200, objects.get(path).unwrap_or(&list)));
        }
        let body = body.collect().await?.to_bytes();
        let body: Value = serde_json::from_slice(&body).map_err(kube::Error::SerdeError)?;
        let mut path = parts.uri.path().trim_end_matches("/status").to_owned();
        let mut conflicts = self.conflicts.lock().ignore_poison();
        if path.ends_with("/clusterrequests/r00") && *conflicts > 0 {
            *conflicts -= 1;
            let status = json!({"kind": "Status", "status": "Failure", "code": 409, "reason": "Conflict",
                "message": "the object has been modified"});
            return Ok(response(409, &status));
        }
        let mut objects = self.objects.lock().ignore_poison();
        let mut object = json!({"metadata": {"uid": format!("uid-{path}")}});
        if parts.method == Method::POST {
            if path.contains("/namespaces/terminating/") {
                *self.rejected.lock().ignore_poison() += 1;
                let cause = json!({"reason": "NamespaceTerminating", "field": "metadata.namespace", "message": ""});
                let status = json!({"kind": "Status", "status": "Failure", "code": 403, "reason": "Forbidden",
                    "message": "it is being terminated", "details": {"causes": [cause]}});
                return Ok(response(403, &status));
            }
            path = format!("{path}/{}", body["metadata"]["name"].as_str().expect("a name"));
            object["metadata"]["uid"] = json!(format!("uid-{path}"));
        } else {
            object = objects.get(&path).cloned().expect("the object exists");
        }
        self.written.lock().ignore_poison().push(path.clone());
        merge_apply(&mut object, &body);
        object["metadata"]["resourceVersion"] = json!((objects.len() + 1000 + version(&object)).to_string());
        objects.insert(path, object.clone());
        Ok(response(200, &object))
    }
}

impl Server {
    /// Returns the number of writes to `cluster`.
    fn writes_of(&self, cluster: &Cluster) -> usize {
        let name = format!("/clusters/{}", cluster.metadata.name.as_deref().expect("a name"));
        self.written.lock().expect("lock is not poisoned").iter().filter(|path| path.ends_with(&name)).count()
    }
}

fn version(object: &Value) -> usize {
    object["metadata"]["resourceVersion"].as_str().and_then(|version| version.parse().ok()).unwrap_or(0)
}

fn response(code: u16, body: &Value) -> Response<Body> {
    let body = serde_json::to_vec(body).expect("JSON");
    Response::builder().status(code).body(Body::from(body)).expect("a response")
}

fn put<K: Cached<State> + kube::Resource<DynamicType = ()> + DeserializeOwned>(
    cache: &RequestsCache,
    server: &Server,
    mut object: Value,
) {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default().to_owned();
    let namespace = text("namespace");
    let path = format!("{}/{}", K::url_path(&(), (!namespace.is_empty()).then_some(&*namespace)), text("name"));
    object["metadata"]["uid"] = json!(format!("uid-{path}"));
    object["metadata"]["resourceVersion"] = json!("1");
    object["metadata"]["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
    cache.apply_event(Event::Apply(serde_json::from_value::<K>(object.clone()).expect("an object")));
    server.objects.lock().expect("lock is not poisoned").insert(path, object);
}

/// Returns a cache and a server with one provider and two Purposes.
fn fixture() -> (Arc<RequestsCache>, Arc<Server>) {
    let (cache, server) = (
        Arc::new(RequestsCache::new(State::new(Duration::from_secs(1800)), FailureSignal::default())),
        Arc::new(Server::default()),
    );
    let profile = json!({"name": "a", "supportedVersions": [{"version": "1.30.1"}]});
    let provider = json!({"metadata": {"name": "p"}, "spec": {"package": "builtin:p"}, "status": {"ready": true, "reason": "AllGood", "message": "", "profiles": [profile]}});
    put::<ClusterProvider>(&cache, &server, provider);
    put::<Purpose>(&cache, &server, json!({"metadata": {"name": "own"}, "spec": {"dedicated": true}}));
    put::<Purpose>(&cache, &server, json!({"metadata": {"name": "all"}, "spec": {}}));
    (cache, server)
}

fn add_request(cache: &RequestsCache, server: &Server, namespace: &str, name: &str, spec: Value) -> ObjectKey {
    let request = json!({"metadata": {"namespace": namespace, "name": name}, "spec": spec});
    put::<ClusterRequest>(cache, server, request);
    ObjectKey::new(namespace, name)
}

fn scheduler(cache: &Arc<RequestsCache>, server: &Arc<Server>, scheduling_lock: &SchedulingLock) -> Arc<Scheduler> {
    let env = Env { clock: Arc::new(Deterministic::default()), entropy: Arc::new(Deterministic::default()) };
    let server = server.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let server = server.clone();
        async move { server.respond(request).await }
    });
    Arc::new(Scheduler::new(Client::new(service, "default"), cache.clone(), env, scheduling_lock.clone()))
}

/// Dequeues all ready requests, as busy workers would.
async fn dequeue_all(cache: &RequestsCache) -> Vec<ObjectKey> {
    let mut taken = Vec::new();
    while let Ok(key) = tokio::time::timeout(Duration::ZERO, cache.queues.requests.take()).await {
        taken.push(key);
    }
    taken
}

#[tokio::test(start_paused = true)]
async fn batches_queued_requests_into_one_cluster_write() {
    let (cache, server) = fixture();
    let scheduler = scheduler(&cache, &server, &SchedulingLock::default());
    let first = add_request(&cache, &server, "team", "first", json!({"purposes": ["all"]}));
    dequeue_all(&cache).await;
    scheduler.reconcile(&first).await.expect("reconcile succeeds");
    let others: Vec<ObjectKey> = (0..40)
        .map(|index| add_request(&cache, &server, "team", &format!("r{index}"), json!({"purposes": ["all"]})))
        .collect();
    let cluster =
        || cache.read().clusters.iter().next().map(|(_, cluster)| (**cluster).clone()).expect("a Cluster exists");
    let before = server.writes_of(&cluster());
    // The other requests are still queued.
    scheduler.reconcile(&others[0]).await.expect("reconcile succeeds");
    assert_eq!(cluster().spec.tenants.len(), 41);
    assert_eq!(server.writes_of(&cluster()) - before, 1);
}

#[tokio::test(start_paused = true)]
async fn reserves_capacity_for_higher_ranked_queued_requests() {
    let (cache, server) = fixture();
    let purpose = json!({"metadata": {"name": "one"}, "spec": {"maxTenants": 1, "maxClusters": 1}});
    put::<Purpose>(&cache, &server, purpose.clone());
    let scheduler = scheduler(&cache, &server, &SchedulingLock::default());
    let first = add_request(&cache, &server, "team", "first", json!({"purposes": ["one"]}));
    scheduler.reconcile(&first).await.expect("reconcile succeeds");
    let low = add_request(&cache, &server, "team", "low", json!({"purposes": ["one"]}));
    let high = add_request(&cache, &server, "team", "high", json!({"purposes": ["one"], "priority": 5}));
    let mut taken = dequeue_all(&cache).await;
    for key in [&low, &high] {
        scheduler.reconcile(key).await.expect("reconcile succeeds");
    }
    let reason = |key: &ObjectKey| {
        cache.read().requests.get(key).expect("the request is cached").status.clone().unwrap_or_default().reason
    };
    assert_eq!((reason(&low), reason(&high)), ("MaxClustersReached".to_owned(), "MaxClustersReached".to_owned()));
    // Add capacity for one tenant, then reconcile only the low-priority request.
    taken.iter().for_each(|key| cache.queues.requests.done(key));
    taken = dequeue_all(&cache).await;
    taken.iter().for_each(|key| cache.queues.requests.done(key));
    let mut enlarged = purpose;
    enlarged["metadata"]["resourceVersion"] = json!("7");
    enlarged["spec"]["maxTenants"] = json!(2);
    cache.apply_event(Event::Apply(serde_json::from_value::<Purpose>(enlarged).expect("a Purpose")));
    scheduler.reconcile(&low).await.expect("reconcile succeeds");
    let clusters: Vec<Arc<Cluster>> = cache.read().clusters.iter().map(|(_, cluster)| cluster.clone()).collect();
    let tenants: Vec<&str> = clusters[0].spec.tenants.iter().map(|tenant| &*tenant.name).collect();
    assert_eq!((clusters.len(), tenants), (1, vec!["first", "high"]));
}

#[tokio::test(start_paused = true)]
async fn waiting_requests_keep_their_position_while_they_are_reconciled() {
    // The added capacity, the conflicts of the first waiting request, and the waiting requests that get capacity.
    // Forty exceeds the number of representatives.
    for (capacity, conflicts, expected) in [(1, 0, 0..1), (40, 0, 0..40), (1, 1, 0..1), (1, usize::MAX, 49..50)] {
        let (cache, server) = fixture();
        let mut purpose = json!({"metadata": {"name": "one"}, "spec": {"maxTenants": 1, "maxClusters": 1}});
        put::<Purpose>(&cache, &server, purpose.clone());
        let scheduler = scheduler(&cache, &server, &SchedulingLock::default());
        let name = |index: usize| format!("r{index:02}");
        for request in std::iter::once("first".to_owned()).chain((0..50).map(name)) {
            let key = add_request(&cache, &server, "team", &request, json!({"purposes": ["one"]}));
            // The key is never marked as done, as if its worker were still writing the status.
            dequeue_all(&cache).await;
            scheduler.reconcile(&key).await.expect("reconcile succeeds");
        }
        // This batch finds that the waiting requests do not fit yet.
        let unrelated = add_request(&cache, &server, "team", "unrelated", json!({"purposes": ["own"]}));
        scheduler.reconcile(&unrelated).await.expect("reconcile succeeds");

        purpose["metadata"]["resourceVersion"] = json!("7");
        purpose["spec"]["maxTenants"] = json!(1 + capacity);
        cache.apply_event(Event::Apply(serde_json::from_value::<Purpose>(purpose).expect("a Purpose")));
        *server.conflicts.lock().ignore_poison() = conflicts;
        scheduler.reconcile(&ObjectKey::new("team", name(49))).await.expect("reconcile succeeds");

        let state = cache.read();
        let tenants = state.clusters.iter().flat_map(|(_, cluster)| cluster.spec.tenants.iter().skip(1));
        let joined: Vec<String> = tenants.map(|tenant| tenant.name.clone()).collect();
        assert_eq!(joined, Vec::from_iter(expected.map(name)), "capacity {capacity}, {conflicts} conflicts");
    }
}

#[tokio::test(start_paused = true)]
async fn new_request_keeps_its_position_while_its_first_status_is_written() {
    // The later request is in the same group, or in another one.
    for namespace in ["team", "team-b"] {
        let (cache, server) = fixture();
        let mut purpose = json!({"metadata": {"name": "one"}, "spec": {"maxTenants": 1, "maxClusters": 1}});
        put::<Purpose>(&cache, &server, purpose.clone());
        let scheduler = scheduler(&cache, &server, &SchedulingLock::default());
        let first = add_request(&cache, &server, "team", "first", json!({"purposes": ["one"]}));
        scheduler.reconcile(&first).await.expect("reconcile succeeds");
        // A worker has dequeued this request, and its status write has not reached the server.
        let early = add_request(&cache, &server, "team", "early", json!({"purposes": ["one"]}));
        dequeue_all(&cache).await;
        assert!(matches!(scheduler.decide(&early), Plan::WriteStatus(_)));
        // This batch finds that the request does not fit yet.
        let unrelated = add_request(&cache, &server, "team", "unrelated", json!({"purposes": ["own"]}));
        scheduler.reconcile(&unrelated).await.expect("reconcile succeeds");

        purpose["metadata"]["resourceVersion"] = json!("7");
        purpose["spec"]["maxTenants"] = json!(2);
        cache.apply_event(Event::Apply(serde_json::from_value::<Purpose>(purpose).expect("a Purpose")));
        let late = add_request(&cache, &server, namespace, "late", json!({"purposes": ["one"]}));
        scheduler.reconcile(&late).await.expect("reconcile succeeds");

        let state = cache.read();
        let tenants = state.clusters.iter().flat_map(|(_, cluster)| cluster.spec.tenants.iter().skip(1));
        let joined: Vec<&str> = tenants.map(|tenant| &*tenant.name).collect();
        assert_eq!(joined, ["early"], "later request in {namespace}");
    }
}

#[tokio::test(start_paused = true)]
async fn limit_on_waiting_requests_does_not_split_a_burst() {
    let (cache, server) = fixture();
    put::<Purpose>(&cache, &server, json!({"metadata": {"name": "big"}, "spec": {"maxTenants": 500}}));
    let scheduler = scheduler(&cache, &server, &SchedulingLock::default());
    let add = |name: &str| add_request(&cache, &server, "team", name, json!({"purposes": ["big"]}));
    scheduler.reconcile(&add("first")).await.expect("reconcile succeeds");
    for index in 0..300 {
        add(&format!("r{index:03}"));
    }
    let mut names = (0..1000).map(|index| format!("p{index:03}bcdfgh"));
    let steps = cache.schedule([ObjectKey::new("team", "r000")], &BTreeSet::new(), scheduler.env.now(), &mut names);
    assert_eq!(steps.iter().flat_map(|step| step.requests()).count(), 300);
}

#[tokio::test(start_paused = true)]
async fn arrivals_do_not_retry_a_new_request_that_is_backing_off() {
    let (cache, server) = fixture();
    let scheduler = scheduler(&cache, &server, &SchedulingLock::default());
    let add = |name: &str| add_request(&cache, &server, "team", name, json!({"purposes": ["all"]}));
    scheduler.reconcile(&add("first")).await.expect("reconcile succeeds");
    let failed = BTreeSet::from([add("failing")]);
    dequeue_all(&cache).await;
    let mut names = (0..1000).map(|index| format!("p{index:03}bcdfgh"));
    cache.schedule([add("r1")], &failed, scheduler.env.now(), &mut names);
    let steps = cache.schedule([add("r2")], &BTreeSet::new(), scheduler.env.now(), &mut names);
    let scheduled: Vec<&str> = steps.iter().flat_map(|step| step.requests()).map(|key| &*key.name).collect();
    assert_eq!(scheduled, ["r1", "r2"]);
}

#[tokio::test(start_paused = true)]
async fn failing_cluster_creation_does_not_block_other_requests() {
    let (cache, server) = fixture();
    let add = |namespace: &str, name: &str, spec: Value| add_request(&cache, &server, namespace, name, spec);
    let last = add("team", "last", json!({"purposes": ["all"]}));
    let stuck: Vec<ObjectKey> = (0..3)
        .map(|index| add("terminating", &format!("r{index}"), json!({"purposes": ["own"], "priority": 10})))
        .collect();

    dequeue_all(&cache).await;
    let scheduling_lock = SchedulingLock::default();
    let scheduler = scheduler(&cache, &server, &scheduling_lock);
    // Make all requests wait for the lock. The first to get it has the lowest priority.
    let held = scheduling_lock.lock_owned().await;
    let mut reconciles = JoinSet::new();
    for key in [&last].into_iter().chain(&stuck).cloned() {
        let scheduler = scheduler.clone();
        reconciles.spawn(async move { (scheduler.reconcile(&key).await, key) });
        tokio::task::yield_now().await;
    }
    drop(held);
    let mut failed = Vec::new();
    while let Some(joined) = reconciles.join_next().await {
        let (result, key) = joined.expect("the task does not panic");
        match key == last {
            true => _ = result.expect("reconcile succeeds"),
            false => failed.extend(result.err().map(|_| key)),
        }
    }
    assert!(cache.read().grants.get(&last).is_some(), "the request has a Grant");
    assert_eq!(cache.read().clusters.iter().count(), 1, "only the shared Cluster was created");
    failed.sort();
    assert_eq!(failed, stuck, "each request fails in its own reconcile");
    // Each is rejected once in the first batch and once in its own reconcile.
    assert_eq!(*server.rejected.lock().expect("lock is not poisoned"), 2 * stuck.len());
    let clusters: Vec<Arc<Cluster>> = cache.read().clusters.iter().map(|(_, cluster)| cluster.clone()).collect();
    assert_eq!(clusters[0].spec.tenants[0].name, "last");
}

#[tokio::test(start_paused = true)]
async fn request_does_not_join_a_seed_whose_reservation_the_cache_lacks() {
    let (cache, server) = fixture();
    let scheduler = scheduler(&cache, &server, &SchedulingLock::default());
    cache.write().has_placement = true;
    let mut provider = json!(**cache.read().providers.get(&ObjectKey::cluster_wide("p")).expect("the provider"));
    provider["spec"]["package"] = json!(allotment_api::gardener::PACKAGE);
    provider["metadata"]["resourceVersion"] = json!("2");
    cache.apply_event(Event::Apply(serde_json::from_value::<ClusterProvider>(provider).expect("a provider")));
    put::<Seed>(&cache, &server, json!({"metadata": {"name": "vault", "labels": {"vault": "yes"}}, "spec": {}}));
    put::<Project>(&cache, &server, json!({"metadata": {"name": "bank"}, "spec": {}}));
    let schedule = async |namespace: &str| {
        let key = add_request(&cache, &server, namespace, "r", json!({"purposes": ["all"]}));
        dequeue_all(&cache).await;
        scheduler.reconcile(&key).await.expect("reconcile succeeds");
        let state = cache.read();
        let mut clusters = state.clusters.iter().map(|(_, cluster)| cluster);
        let cluster = clusters.find(|cluster| cluster.spec.tenants.iter().any(|tenant| tenant.namespace == namespace));
        cluster.and_then(|cluster| cluster.metadata.uid.clone()).expect("the request has a Cluster")
    };
    let first = schedule("garden-bank").await;
    let shoot = ObjectKey::new("garden-bank", shoot_name_of(&first));
    cache.write().index.set_shoot(&shoot, Some(vec!["vault".to_owned()]));
    assert_eq!(schedule("early").await, first);

    let (other_cache, _) = fixture();
    let binding = json!({"metadata": {"namespace": "garden-bank", "name": "vault"}, "taintSeed": true,
        "seedSelector": {"matchLabels": {"vault": "yes"}}});
    put::<SeedBinding>(&other_cache, &server, binding);
    assert_ne!(schedule("late").await, first);
}
