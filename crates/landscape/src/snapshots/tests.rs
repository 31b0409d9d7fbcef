//! Snapshots and copies on an API server with an in-memory store.

use allotment_apiserver::auth::{AccessConfig, GROUP_MASTERS, UserInfo};
use allotment_apiserver::server::{TenantConfig, bootstrap_template};
use allotment_core::quota::TenantLimits;
use allotment_store::{Faults, Memory};
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::*;
use crate::embedded::tests::replicas_on;
use crate::{Landscape, client_of};

const VERSION: &str = "1.36.0";
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

struct Fixture {
    store: Memory,
    snapshots: Arc<StoredSnapshots>,
    _landscape: Landscape,
}

impl Fixture {
    /// Starts a server with the tenant `source`.
    async fn new() -> Self {
        let store = Memory::default();
        let landscape = Landscape::serve(replicas_on(store.clone())()).await.unwrap();
        let quotas = Quotas::new(Arc::default(), Arc::new(store.clone()), landscape.clusters().template());
        let snapshots = Arc::new(StoredSnapshots::new(landscape.server().clone(), Arc::new(quotas)));
        let fixture = Fixture { store, snapshots, _landscape: landscape };
        fixture.serve("source").await;
        fixture
    }

    async fn serve(&self, id: &str) -> Arc<TenantState> {
        let config = TenantConfig {
            tenant: Tenant::logical(id),
            version: VERSION.to_owned(),
            server_url: "https://127.0.0.1:1".to_owned(),
            root_ca_pem: id.into(),
            access: AccessConfig::default(),
            template: Arc::new(bootstrap_template(jiff::Timestamp::UNIX_EPOCH)),
        };
        self.snapshots.server.ensure_tenant(config).await.unwrap()
    }

    async fn take(&self, id: &str) -> Result<SnapshotInfo, SnapshotError> {
        self.snapshots.take(&SnapshotRequest::new(id, "source", "team", "record")).await
    }

    /// Creates the object, or gets the path if it is null.
    async fn send(&self, id: &str, path: &str, object: Value) -> Value {
        let user = UserInfo { name: "admin".to_owned(), groups: vec![GROUP_MASTERS.to_owned()], ..UserInfo::default() };
        let (method, body) = if object.is_null() { ("GET", String::new()) } else { ("POST", object.to_string()) };
        let request = http::Request::builder().method(method).uri(path).header("content-type", "application/json");
        let client = client_of(&self.snapshots.server, &Tenant::logical(id), user);
        let response = client.send(request.body(Body::from(body.into_bytes())).unwrap()).await.unwrap();
        serde_json::from_slice(&response.into_body().collect_bytes().await.unwrap()).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn copy_starts_with_shared_kinds_active_policies_and_its_own_identity() {
    const ADMISSION: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic";
    let fixture = Fixture::new().await;
    let version =
        json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    let names = json!({"plural": "widgets", "kind": "Widget"});
    let crd = json!({"group": "example.com", "scope": "Cluster", "names": names, "versions": [version]});
    let rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["widgets"]});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]});
    for (path, spec) in [
        ("/apis/apiextensions.k8s.io/v1/customresourcedefinitions".to_owned(), crd),
        (format!("{ADMISSION}ies"), policy),
        (format!("{ADMISSION}ybindings"), json!({"policyName": "widgets.example.com", "validationActions": ["Deny"]})),
    ] {
        let created =
            fixture.send("source", &path, json!({"metadata": {"name": "widgets.example.com"}, "spec": spec})).await;
        assert_ne!(created["kind"], "Status", "{created}");
    }
    let info = fixture.take("s").await.unwrap();
    let (source, mut uids) = (fixture.serve("source").await.registry(), BTreeSet::new());
    for id in ["source", "a", "b"] {
        fixture.snapshots.create_copy("s", id, VERSION).await.unwrap();
        let registry = fixture.serve(id).await.registry();
        assert!(Arc::ptr_eq(registry.custom_kinds().next().unwrap(), source.custom_kinds().next().unwrap()));
        let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}});
        let denial = fixture.send(id, "/apis/example.com/v1/widgets", widget).await;
        assert!(denial.to_string().contains("ValidatingAdmissionPolicy"), "{denial}");
        let system = fixture.send(id, "/api/v1/namespaces/kube-system", Value::Null).await;
        assert!(uids.insert(system["metadata"]["uid"].as_str().unwrap().to_owned()));
        sleep(Duration::from_secs(1)).await;
        assert_eq!(
            fixture.send(id, &format!("{CONFIG_MAPS}/kube-root-ca.crt"), Value::Null).await["data"]["ca.crt"],
            id
        );
    }
    fixture.snapshots.server.remove_tenant(&Tenant::logical("source")).await.unwrap();
    assert_eq!(fixture.take("s").await, Ok(info.clone()));
    assert_eq!(fixture.snapshots.list().await, Ok(vec![info]));
    assert_eq!(fixture.take("late").await, Err(SnapshotError::SourceNotServed));
    let mismatch = fixture.snapshots.create_copy("s", "c", "1.35.0").await;
    assert!(matches!(mismatch, Err(SnapshotError::VersionMismatch { .. })), "{mismatch:?}");
}

#[tokio::test(start_paused = true)]
async fn released_snapshot_counts_until_its_last_copy_is_gone() {
    let fixture = Fixture::new().await;
    let (snapshots, mut tasks) = (&fixture.snapshots, tokio::task::JoinSet::new());
    tasks.spawn(snapshots.clone().run());
    snapshots.quotas.defaults.set(TenantLimits { max_objects: 20, ..TenantLimits::default() }).unwrap();
    fixture.take("s").await.unwrap();
    snapshots.create_copy("s", "a", VERSION).await.unwrap();
    snapshots.release("s").await.unwrap();
    assert_eq!(snapshots.describe("s").await, Ok(None));
    assert_eq!(snapshots.create_copy("s", "a", VERSION).await, Ok(()));
    assert_eq!(snapshots.create_copy("s", "b", VERSION).await, Err(SnapshotError::NotFound));
    let denial = fixture.take("next").await.unwrap_err();
    assert!(matches!(&denial, SnapshotError::LimitExceeded(text) if text.contains("--tenant-max-objects")), "{denial}");
    snapshots.server.remove_tenant(&Tenant::logical("a")).await.unwrap();
    sleep(SWEEP_INTERVAL * 2).await;
    assert!(fixture.store.bases().is_empty());
    fixture.take("next").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn interrupted_snapshot_under_write_load_is_absent_or_consistent() {
    let fixture = Fixture::new().await;
    fixture.store.set_faults(Faults { delay: Duration::from_millis(1), ..Faults::default() });
    let (mut revisions, mut unfinished) = (Vec::new(), 0);
    let write = async {
        loop {
            let created =
                fixture.send("source", CONFIG_MAPS, json!({"metadata": {"name": revisions.len().to_string()}})).await;
            revisions.push(created["metadata"]["resourceVersion"].as_str().unwrap().parse::<u64>().unwrap());
        }
    };
    let take = async {
        for millis in 1.. {
            if let Ok(taken) = timeout(Duration::from_millis(millis), fixture.take("s")).await {
                return taken.unwrap();
            }
            if fixture.snapshots.describe("s").await.unwrap().is_none() {
                assert_eq!(fixture.snapshots.create_copy("s", "a", VERSION).await, Err(SnapshotError::NotFound));
                unfinished += fixture.store.bases().len();
            }
        }
        unreachable!("the range has no end")
    };
    let info = tokio::select! {
        biased;
        info = take => info,
        info = write => info,
    };
    let copied = fixture.store.list_tenant(&Tenant::base("team", "s")).await.unwrap().entries;
    let copied = copied.iter().filter(|entry| entry.resource.as_str() == "configmaps").count();
    assert_eq!(copied, revisions.iter().filter(|revision| **revision <= info.revision).count());
    assert!(unfinished > 0 && copied < revisions.len(), "{unfinished} unfinished, {copied} copied");
    assert_eq!(fixture.snapshots.reserved.footprint(), 0);
}

#[tokio::test(start_paused = true)]
async fn unfinished_snapshot_delays_only_its_own_namespace() {
    let fixture = Fixture::new().await;
    fixture.store.set_faults(Faults { delay: Duration::from_millis(10), ..Faults::default() });
    let mut stalled = std::pin::pin!(fixture.take("stalled"));
    while fixture.store.bases().is_empty() {
        timeout(Duration::from_millis(1), &mut stalled).await.unwrap_err();
    }
    assert!(fixture.snapshots.reserved.footprint() > 0);
    timeout(SWEEP_INTERVAL, fixture.take("same")).await.unwrap_err();
    let other = SnapshotRequest::new("other", "source", "neighbor", "record");
    timeout(SWEEP_INTERVAL, fixture.snapshots.take(&other)).await.unwrap().unwrap();
    assert_eq!(fixture.store.bases().len(), 2, "the neighbor's sweep must spare the unfinished base");
    let finished = stalled.await.unwrap();
    assert_eq!(fixture.snapshots.describe("stalled").await, Ok(Some(finished)));
}

#[tokio::test(start_paused = true)]
async fn damaged_or_newer_snapshot_is_not_copied() {
    let fixture = Fixture::new().await;
    fixture.take("damaged").await.unwrap();
    fixture.snapshots.server.drop_base(&Tenant::base("team", "damaged")).await.unwrap();
    let newer = allotment_machinery::json!({"metadata": {"uid": "newer"}, "format": 2_i64});
    let body = Encoded::of(newer.as_object().unwrap()).unwrap();
    fixture.store.commit(Write::Put { key: marker::key("newer"), expect: Expect::Absent, body }).await.unwrap();
    for (id, cause) in [("damaged", "holds 0 of its"), ("newer", "use a newer release")] {
        let error = fixture.snapshots.create_copy(id, "a", VERSION).await.unwrap_err();
        assert!(matches!(&error, SnapshotError::Unreadable(text) if text.contains(cause)), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn sweep_continues_after_busy_and_failing_namespaces() {
    let Fixture { store, snapshots, _landscape } = Fixture::new().await;
    let bases: Vec<_> = (10..50).map(|index| Tenant::base(&format!("n{index}"), "s")).collect();
    for tenant in bases.iter().cloned().chain([marker::tenant()]) {
        store.commit(Write::Instantiate { tenant, template: Arc::new(Template::empty()) }).await.unwrap();
    }
    let busy = snapshots.namespaces.exclusive("n10".to_owned()).await;
    store.set_faults(Faults { lost_requests: 500, ..Faults::default() });
    assert_eq!(timeout(SWEEP_INTERVAL, snapshots.sweep_all()).await.unwrap().unwrap(), BUSY_RETRY_DELAY);
    let remains: Vec<_> = bases.iter().map(|base| store.bases().contains(base)).collect();
    assert!(remains[0], "the busy namespace is spared");
    assert!(remains[1..].windows(2).any(|pair| pair == [true, false]), "a success follows a failure: {remains:?}");
    drop(busy);
    store.set_faults(Faults::default());
    assert_eq!(snapshots.sweep_all().await.unwrap(), SWEEP_INTERVAL);
    assert!(store.bases().is_empty());
}

#[tokio::test(start_paused = true)]
async fn large_snapshot_finishes_although_some_writes_fail() {
    let fixture = Fixture::new().await;
    for index in 0..500 {
        fixture.send("source", CONFIG_MAPS, json!({"metadata": {"name": format!("c{index}")}})).await;
    }
    let expected = fixture.take("without-faults").await.unwrap().objects;

    fixture.store.set_faults(Faults { unavailable: 10, lost_requests: 10, lost_replies: 10, ..Faults::default() });
    // The few steps around the objects can still fail, and the controller then starts again.
    for _ in 0..5 {
        if fixture.take("s").await.is_ok() {
            break;
        }
    }
    fixture.store.set_faults(Faults::default());

    let info = fixture.snapshots.describe("s").await.unwrap().expect("the snapshot is finished");
    assert_eq!(info.objects, expected);
}
