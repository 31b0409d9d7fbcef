//! The syncer on one API server that also plays the host. Time is paused, so rates are exact.

mod events;
mod host_policies;
mod network_policies;
mod registry;
mod restores;
mod services;
mod visits;
mod withdrawals;

mod published;

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use allotment_apiserver::auth::{AccessConfig, GROUP_MASTERS, ServiceAccountIssuer, UserInfo};
use allotment_apiserver::registry::Registry;
use allotment_apiserver::server::{ApiServer, ServerConfig, ServerOptions, TenantConfig, bootstrap_template};
use allotment_apiserver::service::{ApiService, ConnectionTenant};
use allotment_apiserver::shares::{Priority, ShareLimits};
use allotment_apiserver::{ResponseBody, builtin};
use allotment_controllers::providers::{ClusterContext, Endpoint};
use allotment_controllers::runtimes::logical::{self, TenantError};
use allotment_fields::Fields as _;
use allotment_framework::Tasks;
use allotment_machinery::env::{Clock, Entropy};
use allotment_machinery::json;
use allotment_machinery::object::Encoded;
use allotment_macros::async_impl;
use allotment_pki::{KeySource as _, RandomKeys, ServiceAccountKeys, sha256};
use allotment_store::{Expect, HistoryLimits, Key, Memory, Resource, Write};
use http::{Method, Request, Response};
use kube::client::Body;
use tokio::time::sleep;
use tower::ServiceExt as _;

use super::*;
use crate::replica::Directory;
use crate::strict;
use crate::translate::tests::{cluster, wiring};
use crate::volumes::Volumes;

/// The rate at which kube-controller-manager creates or deletes Pods by default.
const UPSTREAM_PODS_PER_SECOND: usize = 20;

#[derive(Debug)]
struct Seams(Instant, AtomicU64);

impl Clock for Seams {
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::from_second(1_782_864_000).unwrap() + self.0.elapsed()
    }
}

impl Entropy for Seams {
    fn fill(&self, out: &mut [u8]) {
        for part in out.chunks_mut(8) {
            part.copy_from_slice(&sha256(&self.1.fetch_add(1, Relaxed).to_be_bytes())[..part.len()]);
        }
    }
}

#[derive(Debug)]
struct Served(ApiServer);

#[async_impl]
impl Tenants for Served {
    async fn ensure(&self, _: &logical::Tenant) -> std::result::Result<(), TenantError> {
        Ok(())
    }

    async fn remove(&self, _: &str) -> std::result::Result<(), TenantError> {
        Ok(())
    }

    async fn is_absent(&self, _: &str) -> std::result::Result<bool, TenantError> {
        Ok(true)
    }

    fn home(&self) -> &str {
        ""
    }

    fn is_served(&self, _: &str) -> bool {
        true
    }

    fn admin(&self, id: &str) -> Client {
        client(&self.0, id, |_| None)
    }

    fn endpoint(&self, _: &str) -> Endpoint {
        unreachable!("the syncer uses only in-process clients")
    }
}

struct NoDirectory;

impl Directory for NoDirectory {
    fn platform(&self) -> Option<Client> {
        None
    }

    fn cluster(&self, _: &Tenant) -> Option<ClusterContext> {
        None
    }

    fn tenant(&self, _: &ObjectKey, _: &str) -> Option<Tenant> {
        None
    }
}

/// Returns an administrator's client. A request gets 403 if `deny` returns a message.
fn client(server: &ApiServer, id: &str, deny: impl Fn(&Request<Body>) -> Option<String> + Send + 'static) -> Client {
    let (service, tenant) = (ApiService::new(server.clone()), Tenant::logical(id));
    let send = move |mut request: Request<Body>| {
        let (denial, service) = (deny(&request), service.clone());
        request.extensions_mut().insert(ConnectionTenant(tenant.clone()));
        request.extensions_mut().insert(UserInfo::in_process("system:test", &[GROUP_MASTERS]));
        async move {
            let Some(message) = denial else { return service.oneshot(request).await.inspect(strict::record) };
            let status = json!({"kind": "Status", "status": "Failure", "code": 403_i64, "message": message});
            Ok::<_, Infallible>(Response::builder().status(403).body(ResponseBody::full(status.to_vec())).unwrap())
        }
    };
    Client::new(tower::service_fn(send), "default")
}

/// Returns a client of a platform API whose only object is the record of a restore, if there was one.
fn platform(traffic: Arc<Mutex<Traffic>>) -> Client {
    let respond = move |request: Request<Body>| {
        let restored_at = traffic.lock().unwrap().restored_at;
        let takeover = traffic.lock().unwrap().taken_over_at.map(time::format).unwrap_or_default();
        let (code, body) = match restored_at.filter(|_| request.uri().path().ends_with("/allot-instance")) {
            Some(time) => {
                let data = json!({"id": "a", "restoredAt": (time::format(time)), "takeOver": takeover});
                (200, json!({"metadata": {}, "data": data}))
            }
            None => (404, json!({"kind": "Status", "status": "Failure", "code": 404_i64, "reason": "NotFound"})),
        };
        std::future::ready(Response::builder().status(code).body(Body::from(body.to_vec())))
    };
    Client::new(tower::service_fn(respond), "default")
}

/// The syncer's requests to the host, as `METHOD PATH`, and the request that the host rejects.
#[derive(Default)]
struct Traffic {
    requests: Vec<String>,
    rejected: String,
    /// The time that the platform API reports for its last restore.
    restored_at: Option<jiff::Timestamp>,
    taken_over_at: Option<jiff::Timestamp>,
}

/// The clusters `v-busy` and `v-quiet`, each with a running CoreDNS and the Pod `first`.
struct Fixture {
    server: ApiServer,
    syncer: Arc<Syncer>,
    traffic: Arc<Mutex<Traffic>>,
}

impl Drop for Fixture {
    fn drop(&mut self) {
        strict::assert_no_dropped_fields();
    }
}

fn namespace(id: &str) -> String {
    format!("allot-{id}")
}

impl Fixture {
    async fn new(memory: u64) -> Self {
        Fixture::with_pod_quota(memory, "9999").await
    }

    async fn with_pod_quota(memory: u64, pods: &str) -> Self {
        let fixture = Fixture::without_clusters(memory, pods).await;
        for id in ["v-busy", "v-quiet"] {
            fixture.add_cluster(id);
            fixture.create_pod(id, "first", 0).await;
        }
        sleep(Duration::from_secs(10)).await;
        assert!(fixture.has_copy("v-busy", "first") && fixture.has_copy("v-quiet", "first"));
        fixture
    }

    async fn without_clusters(memory: u64, pods: &str) -> Self {
        let seams = Arc::new(Seams(Instant::now(), AtomicU64::new(0)));
        let store = Arc::new(Memory::new(0, HistoryLimits::default()));
        let replica = Arc::new(VirtualClusters::new("", store.clone(), Arc::new(NoDirectory)));
        let (builtin, (admission, readiness)) = (Registry::new(builtin::kinds()), Default::default());
        let config =
            ServerConfig { store, clock: seams.clone(), entropy: seams.clone(), builtin, admission, readiness };
        let options = ServerOptions { pod_host: Some(replica.clone()), ..ServerOptions::default() };
        let (server, mut limits) = (ApiServer::start_with(config, options), ShareLimits::default());
        limits.memory = Some(memory);
        server.set_share_limits(limits);
        replica.set_server(&server);
        let template = Arc::new(bootstrap_template(seams.now()));
        for (id, version) in [("host", "1.36.0"), ("v-busy", "1.36.0"), ("v-quiet", "1.30.0")] {
            let keys = ServiceAccountKeys::new(RandomKeys.generate().unwrap(), &[]).unwrap();
            let issuer = ServiceAccountIssuer { issuer: id.to_owned(), keys, audiences: Vec::new() };
            let config = TenantConfig {
                tenant: Tenant::logical(id),
                version: version.to_owned(),
                server_url: "https://127.0.0.1:1".to_owned(),
                root_ca_pem: "ca".into(),
                access: AccessConfig { service_accounts: Some(issuer), ..AccessConfig::default() },
                template: template.clone(),
            };
            server.ensure_tenant(config).await.unwrap();
        }
        let traffic = Arc::<Mutex<Traffic>>::default();
        let log = traffic.clone();
        let host = client(&server, "host", move |request| {
            let (mut log, line) = (log.lock().unwrap(), format!("{} {}", request.method(), request.uri().path()));
            // Like some webhooks, the host never sends the same message twice.
            let denial = (line == log.rejected).then(|| format!("denied request {}", log.requests.len()));
            log.requests.push(line);
            denial
        });
        let quota = ["count/pods", "secrets", "requests.cpu", "services.loadbalancers", "services.nodeports"]
            .map(|name| (name, "9999"));
        let sizes = ["requests.memory", "limits.memory", "limits.ephemeral-storage"].map(|name| (name, "9Ti"));
        let quota: BTreeMap<_, _> = quota.into_iter().chain(sizes).chain([("pods", pods)]).collect();
        let spec = serde_json::json!({"providerRef": "virtual", "host": {"inCluster": true}, "quota": quota,
            "storageClasses": [""], "ingress": {"classes": ["public"], "domain": "test", "namespaces": ["ingress"]}});
        let config = serde_json::from_value(serde_json::json!({"metadata": {"name": "lab"}, "spec": spec})).unwrap();
        let leader = Leader {
            replica: replica.clone(),
            platform: platform(traffic.clone()),
            tenants: Arc::new(Served(server.clone())),
            env: Env { clock: seams.clone(), entropy: seams },
            transfers: Transfers::new(Volumes::new(replica.clone(), platform(traffic.clone())), Tasks::default()),
            controllers: OnceLock::new(),
        };
        let connection = Arc::new(Connection::for_test(host, config));
        let syncer = Arc::new(Syncer::new(Arc::new(leader), "lab", connection, wiring()));
        let (fixture, tasks) = (Fixture { server, syncer, traffic }, Tasks::default());
        fixture.syncer.tasks().into_iter().for_each(|task| tasks.spawn(task));
        sleep(Duration::from_secs(1)).await;
        fixture
    }

    fn add_cluster(&self, id: &str) {
        let (tenant, platform) = (Tenant::logical(id), self.syncer.leader.replica.platform.clone());
        self.syncer.add(&VirtualCluster { tenant, platform, namespace: namespace(id), ..cluster() });
    }

    fn api(&self, id: &str) -> Api {
        Api::new(client(&self.server, id, |_| None))
    }

    async fn create_pod(&self, id: &str, name: &str, padding: usize) {
        let spec = json!({"containers": [{"name": "main", "image": "app", "args": [("x".repeat(padding))]}]});
        let pod = json!({"metadata": {"name": name, "namespace": "default"}, "spec": spec});
        self.api(id).create(Kind::Pod, pod).await.unwrap();
    }

    async fn delete_pod(&self, name: &str) {
        self.api("v-busy").send(Method::DELETE, &Kind::Pod.path("default", name), None).await.unwrap();
    }

    /// Returns the reason for which a Pod of `v-busy` waits.
    async fn obstacle(&self, name: &str) -> String {
        let pod = self.api("v-busy").get(Kind::Pod, "default", name).await.unwrap().unwrap();
        pod.condition("PodScheduled").map_or("", |condition| condition.text("message")).to_owned()
    }

    fn has_copy(&self, id: &str, name: &str) -> bool {
        self.syncer
            .cache
            .text(Kind::Pod, &namespace(id), &Source::new(Kind::Pod, "default", name).copy_name())
            .is_some()
    }

    fn count_requests(&self, start: &str) -> usize {
        self.traffic.lock().unwrap().requests.iter().filter(|line| line.starts_with(start)).count()
    }

    /// Creates the claim `data` in `v-busy`, binds it on the host, and returns its copy.
    async fn bind_claim(&self) -> Object {
        let (host, kind) = (self.api("host"), Kind::PersistentVolumeClaim);
        let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}});
        let claim = json!({"metadata": {"name": "data", "namespace": "default"}, "spec": spec});
        let name = Source::of(kind, &self.api("v-busy").create(kind, claim).await.unwrap()).copy_name();
        sleep(Duration::from_secs(5)).await;
        let mut copy = host.get(kind, &namespace("v-busy"), &name).await.unwrap().unwrap().to_value();
        copy.set("spec.volumeName", "volume");
        let status = json!({"phase": "Bound", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1"}});
        host.set_status(kind, &host.update(kind, "", copy).await.unwrap(), status).await.unwrap()
    }

    /// Uses up the burst of `v-busy`, so that only its sustained rate remains.
    async fn use_burst(&self) {
        let work = self.server.host_share(&Tenant::logical("v-busy")).unwrap().start_work(Priority::Deletion).await;
        let started = Instant::now();
        while started.elapsed().is_zero() {
            work.wait_to_send(0).await;
        }
    }

    fn syncer_bytes(&self) -> u64 {
        let report = self.server.share_report();
        let is_busy = |row: &&serde_json::Value| row["resource"] == "syncer_bytes" && row["cluster"] == "v-busy";
        report.as_array().unwrap().iter().find(is_busy).unwrap()["used"].as_u64().unwrap()
    }
}

async fn check_rollout(pods: usize) {
    let fixture = Fixture::new(1 << 30).await;
    let names: Vec<String> = (0..pods).map(|index| format!("p{index}")).collect();
    let copies = || names.iter().filter(|name| fixture.has_copy("v-busy", name)).count();
    let upstream = Duration::from_secs((pods / UPSTREAM_PODS_PER_SECOND) as u64);
    fixture.use_burst().await;
    let (before, started) = (fixture.count_requests(""), Instant::now());
    for name in &names {
        fixture.create_pod("v-busy", name, 0).await;
    }
    fixture.create_pod("v-quiet", "second", 0).await;
    fixture.delete_pod("first").await;
    sleep(Duration::from_millis(100)).await;
    assert!(fixture.has_copy("v-quiet", "second") && !fixture.has_copy("v-busy", "first"));
    sleep(Duration::from_millis(900)).await;
    assert!(fixture.count_requests("") - before <= 100 && copies() < pods);
    tokio::time::sleep_until(started + upstream).await;
    assert_eq!(copies(), pods);

    fixture.use_burst().await;
    for name in &names {
        fixture.delete_pod(name).await;
    }
    sleep(upstream).await;
    assert_eq!(copies(), 0);
}

#[tokio::test(start_paused = true)]
async fn tokens_of_a_replaced_pod_are_deleted_while_its_successor_waits() {
    let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "missing"}});
    for (field, obstacle) in [("volumes", volume), ("schedulingGates", json!({"name": "example.com/gate"}))] {
        let fixture = Fixture::new(1 << 30).await;
        let (host, name) = (fixture.api("host"), Source::new(Kind::Pod, "default", "first").copy_name());
        let has_tokens = async || host.get(Kind::Secret, &namespace("v-busy"), &name).await.unwrap().is_some();
        assert!(has_tokens().await);
        // The syncer then sees the successor before the host has deleted the first copy.
        fixture.use_burst().await;
        fixture.delete_pod("first").await;
        let spec = json!({"containers": [{"name": "main", "image": "app"}], field: [obstacle]});
        let pod = json!({"metadata": {"name": "first", "namespace": "default"}, "spec": spec});
        fixture.api("v-busy").create(Kind::Pod, pod).await.unwrap();
        sleep(Duration::from_secs(5)).await;
        assert!(!fixture.has_copy("v-busy", "first") && !has_tokens().await, "{field}");
    }
}

#[tokio::test(start_paused = true)]
async fn rollout_is_limited_but_faster_than_upstream_and_delays_no_neighbor_or_deletion() {
    check_rollout(40).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "soak(slow): it creates 1,000 Pods"]
async fn rollout_of_1000_pods_is_faster_than_upstream() {
    check_rollout(1000).await;
}

#[tokio::test(start_paused = true)]
async fn full_share_of_the_memory_holds_back_only_the_clusters_new_pods() {
    // A cluster gets 1Mi.
    let fixture = Fixture::new(32 << 20).await;
    for index in 0..7 {
        fixture.create_pod("v-busy", &format!("p{index}"), 200_000).await;
        sleep(Duration::from_secs(1)).await;
    }
    let obstacle = fixture.obstacle("p6").await;
    assert!(obstacle.starts_with("exceeded share: this cluster holds"), "{obstacle}");
    assert!((1 << 20..1_300_000).contains(&fixture.syncer_bytes()));
    fixture.create_pod("v-quiet", "second", 200_000).await;
    fixture.delete_pod("p0").await;
    fixture.delete_pod("p1").await;
    sleep(REJECTION_RETRY_INTERVAL).await;
    assert!(fixture.has_copy("v-quiet", "second") && fixture.has_copy("v-busy", "p6"));
}

#[tokio::test(start_paused = true)]
async fn events_and_backlog_stay_within_the_share_and_dropped_changes_are_found() {
    // A cluster gets 512Ki.
    let fixture = Fixture::new(16 << 20).await;
    let share = fixture.server.host_share(&Tenant::logical("v-busy")).unwrap();
    // The syncer has no CPU time for a minute.
    let started = Instant::now();
    sleep(Duration::from_secs(1)).await;
    (0..33).for_each(|_| share.charge_cpu(started));
    for index in 0..20 {
        let metadata = json!({"name": (format!("e{index}")), "namespace": (namespace("v-busy"))});
        let about = json!({"kind": "Pod", "name": "any", "namespace": (namespace("v-busy"))});
        let event = json!({"metadata": metadata, "involvedObject": about, "message": ("x".repeat(50_000))});
        fixture.api("host").create(Kind::Event, event).await.unwrap();
    }
    sleep(Duration::from_secs(1)).await;
    assert!((300_000..600_000).contains(&fixture.syncer_bytes()), "{}", fixture.syncer_bytes());
    let state = fixture.syncer.state(&namespace("v-busy")).unwrap();
    (0..300).for_each(|index| {
        fixture.syncer.enqueue(&state, &Work::Object(Source::new(Kind::Pod, "gone", &index.to_string())))
    });
    sleep(Duration::from_secs(1)).await;
    let backlog = state.lanes.backlog();
    fixture.create_pod("v-busy", "late", 0).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(state.lanes.backlog(), backlog);
    sleep(Duration::from_secs(120)).await;
    assert!(fixture.has_copy("v-busy", "late") && fixture.syncer_bytes() < 50_000);
}

#[tokio::test(start_paused = true)]
async fn every_rejection_by_the_host_backs_off() {
    let fixture = Fixture::new(1 << 30).await;
    let (busy, host) = (fixture.api("v-busy"), namespace("v-busy"));
    let first = Source::new(Kind::Pod, "default", "first").copy_name();
    let named = |name: &str, spec: Value| json!({"metadata": {"name": name, "namespace": "default"}, "spec": spec});
    let pod = |name| named(name, json!({"containers": [{"name": "main", "image": "app"}]}));
    let service = named("web", json!({"clusterIP": "None", "selector": {"a": "b"}}));
    let claim = named("data", json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1"}}}));
    for (method, rejected, created) in [
        ("POST", Kind::Pod.path(&host, ""), Some((Kind::Pod, pod("a")))),
        ("POST", Kind::Secret.path(&host, ""), Some((Kind::Pod, pod("b")))),
        ("POST", Kind::Service.path(&host, ""), Some((Kind::Service, service))),
        ("POST", Kind::PersistentVolumeClaim.path(&host, ""), Some((Kind::PersistentVolumeClaim, claim))),
        ("PUT", Kind::Pod.path(&host, &first), None),
    ] {
        let line = format!("{method} {rejected}");
        let before = fixture.count_requests(&line);
        fixture.traffic.lock().unwrap().rejected = line.clone();
        let label = json!({"metadata": {"labels": {"a": "b"}}});
        let (kind, object) = match created {
            Some((kind, object)) => (kind, busy.create(kind, object).await.unwrap()),
            None => {
                (Kind::Pod, busy.send(Method::PATCH, &Kind::Pod.path("default", "first"), Some(label)).await.unwrap())
            }
        };
        sleep(Duration::from_secs(20)).await;
        // At 0, 0.25, 0.75, 1.75, 3.75, 7.75 and 15.75 seconds.
        assert_eq!(fixture.count_requests(&line) - before, 7, "{line}");
        fixture.traffic.lock().unwrap().rejected.clear();
        sleep(Duration::from_secs(20)).await;
        assert!(fixture.count_requests(&line) - before > 7, "{line}");
        assert!(fixture.syncer.cache.text(kind, &host, &Source::of(kind, &object).copy_name()).is_some(), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn pod_reports_a_generation_only_once_the_host_has_it_and_stops_when_it_is_marked_as_failed() {
    let fixture = Fixture::new(1 << 30).await;
    let (busy, path) = (fixture.api("v-busy"), Kind::Pod.path("default", "first"));
    let copy = Kind::Pod.path(&namespace("v-busy"), &Source::new(Kind::Pod, "default", "first").copy_name());
    let observed = async || {
        sleep(Duration::from_secs(5)).await;
        busy.send(Method::GET, &path, None).await.unwrap().int("status.observedGeneration")
    };
    fixture.traffic.lock().unwrap().rejected = format!("PUT {copy}");
    busy.send(Method::PATCH, &path, Some(json!({"spec": {"activeDeadlineSeconds": 999_i64}}))).await.unwrap();
    assert_eq!(observed().await, Some(1));
    fixture.traffic.lock().unwrap().rejected.clear();
    assert_eq!(observed().await, Some(2));

    busy.send(Method::PATCH, &format!("{path}/status"), Some(json!({"status": {"phase": "Failed"}}))).await.unwrap();
    sleep(Duration::from_secs(5)).await;
    assert!(!fixture.has_copy("v-busy", "first"));
}

#[tokio::test(start_paused = true)]
async fn interrupted_deletion_of_a_pod_is_completed() {
    let fixture = Fixture::new(1 << 30).await;
    let (busy, store) = (fixture.api("v-busy"), &fixture.syncer.leader.replica.sources.0);
    let mut pod = busy.get(Kind::Pod, "default", "first").await.unwrap().unwrap().to_value();
    pod.set("metadata.deletionTimestamp", "2026-07-01T00:00:00Z");
    pod.set("metadata.deletionGracePeriodSeconds", 0_i64);
    let (tenant, resource) = (Tenant::logical("v-busy"), Resource::new("pods", ""));
    let key = Key { tenant, resource, namespace: "default".into(), name: "first".into() };
    let expect = Expect::Revision(store.get(&key).await.unwrap().unwrap().revision);
    store.commit(Write::Put { key, expect, body: Encoded::of(pod.as_object().unwrap()).unwrap() }).await.unwrap();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(busy.get(Kind::Pod, "default", "first").await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn restart_deletes_the_volume_of_a_deleted_claim() {
    let (fixture, kind) = (Fixture::new(1 << 30).await, Kind::PersistentVolumeClaim);
    let (busy, copy) = (fixture.api("v-busy"), fixture.bind_claim().await);
    let has_volume = async || {
        sleep(Duration::from_secs(5)).await;
        busy.get(Kind::PersistentVolume, "", "volume").await.unwrap().is_some()
    };
    assert!(has_volume().await);

    // The syncer stops after it has deleted the copy and removed its finalizer.
    fixture.syncer.remove(&fixture.syncer.state(&namespace("v-busy")).unwrap().cluster);
    fixture.api("host").delete(kind, &copy, None).await.unwrap();
    let mut claim = busy.get(kind, "default", "data").await.unwrap().unwrap().to_value();
    claim.take_field("metadata.finalizers");
    busy.delete(kind, &busy.update(kind, "", claim).await.unwrap(), None).await.unwrap();
    assert!(has_volume().await);
    fixture.add_cluster("v-busy");
    assert!(!has_volume().await);
}

#[tokio::test(start_paused = true)]
async fn namespace_of_a_missing_cluster_stays_only_for_its_volumes() {
    let fixture = Fixture::new(1 << 30).await;
    fixture.bind_claim().await;
    for id in ["v-busy", "v-quiet"] {
        fixture.syncer.remove(&fixture.syncer.state(&namespace(id)).unwrap().cluster);
    }
    sleep(Duration::from_secs(5)).await;
    let find = |id| fixture.syncer.cache.get(Kind::Namespace, "", &namespace(id)).filter(|it| !it.is_terminating());
    assert_eq!(find("v-quiet"), None);
    assert!(find("v-busy").unwrap().annotation(crate::names::DELETE_AFTER).unwrap().starts_with("2026-07-08"));
    assert!(!fixture.has_copy("v-busy", "first"));
}

#[tokio::test(start_paused = true)]
async fn pod_status_has_only_the_fields_of_the_clusters_version() {
    let fixture = Fixture::new(1 << 30).await;
    let (host, name) = (fixture.api("host"), Source::new(Kind::Pod, "default", "first").copy_name());
    for (id, generation) in [("v-busy", Some(1)), ("v-quiet", None)] {
        let copy = host.get(Kind::Pod, &namespace(id), &name).await.unwrap().unwrap();
        host.set_status(Kind::Pod, &copy, json!({"phase": "Running", "observedGeneration": 1_i64})).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let pod = fixture.api(id).get(Kind::Pod, "default", "first").await.unwrap().unwrap();
        assert_eq!((pod.text("status.phase"), pod.int("status.observedGeneration")), ("Running", generation));
    }
}

#[tokio::test(start_paused = true)]
async fn replaced_coredns_gets_the_quota_first_but_cannot_block_other_pods() {
    for is_replaced in [true, false] {
        let fixture = Fixture::with_pod_quota(1 << 30, "2").await;
        let busy = fixture.api("v-busy");
        fixture.create_pod("v-busy", "second", 0).await;
        // This quota delays the replacement, so that `second` is the first to ask for the host's.
        let quota = json!({"metadata": {"name": "none", "namespace": "kube-system"}, "spec": {"hard": {"pods": "0"}}});
        busy.create(Kind::ResourceQuota, quota).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        busy.send(Method::DELETE, &Kind::Pod.path("kube-system", ""), None).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let copies = || fixture.syncer.cache.texts(Kind::Pod, &namespace("v-busy"), usize::MAX).len();
        assert_eq!(copies(), 1);
        if is_replaced {
            busy.send(Method::DELETE, &Kind::ResourceQuota.path("kube-system", "none"), None).await.unwrap();
        }
        sleep(Duration::from_secs(15)).await;
        assert_eq!((copies(), fixture.has_copy("v-busy", "second")), (2, !is_replaced));
    }
}

#[tokio::test(start_paused = true)]
async fn first_pod_waits_for_coredns_only_if_it_could_take_its_quota() {
    // In-process clients bypass quota admission, so only the syncer's own check of the Pod count can reject a Pod.
    for (pods, cpu, waits, fits) in [("1", "1", true, false), ("2", "9998", true, true), ("2", "1", false, true)] {
        let fixture = Fixture::without_clusters(1 << 30, pods).await;
        let busy = fixture.api("v-busy");
        fixture.add_cluster("v-busy");
        // This quota delays CoreDNS, so that `first` is the first to ask for the host's.
        let quota = json!({"metadata": {"name": "none", "namespace": "kube-system"}, "spec": {"hard": {"pods": "0"}}});
        busy.create(Kind::ResourceQuota, quota).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let spec = json!({"containers": [{"name": "main", "image": "app", "resources": {"requests": {"cpu": cpu}}}]});
        let pod = json!({"metadata": {"name": "first", "namespace": "default"}, "spec": spec});
        busy.create(Kind::Pod, pod).await.unwrap();
        sleep(Duration::from_secs(2)).await;
        assert_eq!(fixture.has_copy("v-busy", "first"), !waits, "{pods} Pods, {cpu} CPUs");
        busy.send(Method::DELETE, &Kind::ResourceQuota.path("kube-system", "none"), None).await.unwrap();
        sleep(Duration::from_secs(15)).await;
        let copies = fixture.syncer.cache.texts(Kind::Pod, &namespace("v-busy"), usize::MAX).len();
        assert_eq!(
            (copies, fixture.has_copy("v-busy", "first")),
            (1 + usize::from(fits), fits),
            "{pods} Pods, {cpu} CPUs"
        );
    }
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "the API server dropped fields")]
async fn write_of_an_unknown_field_fails_the_test() {
    let namespace = json!({"metadata": {"name": "a"}, "labels": {}});
    Fixture::without_clusters(1 << 30, "1").await.api("host").create(Kind::Namespace, namespace).await.unwrap();
}
