//! Tests a new replica whose caches are held back: it serves, but has not joined the election yet.

use std::pin::pin;

use allotment_api::names::FORCE_DELETE;
use allotment_framework::ObjectKey;
use allotment_pki::login::block_name;

use super::*;

const NAMESPACES: &str = "/api/v1/namespaces";
const CLUSTERS: &str = "/apis/cluster.openmcp.cloud/v1alpha1/clusters";
/// The time after which a request counts as waiting, on the paused clock.
const PENDING_TIMEOUT: Duration = Duration::from_secs(3);

/// A leader with one dedicated cluster, and a new replica.
struct Fixture {
    leader: Replica,
    new: Replica,
    dedicated: Grant,
}

impl Fixture {
    /// Also returns the new replica's landscape, for [`Fixture::sync_caches`].
    async fn start() -> (Fixture, Landscape) {
        let config = replicas_on(Memory::default().into_shared());
        let leader = Replica::start(config(), "leader").await;
        let purpose = json!({"dedicated": true, "tenantMaxObjects": 50});
        leader.admin().create(PURPOSES, object("Purpose", "own", &purpose)).await;
        let dedicated = leader.grant("own", json!({"purposes": ["own"]})).await;

        let landscape = Landscape::serve(config()).await.expect("a landscape");
        landscape.clusters().serve_shared_clusters();
        landscape.clusters().hold_requests_until_synced();
        let server = landscape.server().clone();
        let new = Replica { server, backend: landscape.clusters().backend(), tasks: Tasks::default() };
        (Fixture { leader, new, dedicated }, landscape)
    }

    async fn sync_caches(&self, landscape: Landscape) {
        let timing = LeaseTiming::new(Duration::from_secs(10));
        landscape.run_replica(&self.new.tasks, settings(), "new".to_owned(), timing, permission()).await;
    }
}

async fn assert_waits(response: impl Future<Output = (u16, Value)>) {
    let response = timeout(PENDING_TIMEOUT, response).await;
    assert!(response.is_err(), "{response:?}");
}

#[tokio::test(start_paused = true)]
async fn reads_of_a_dedicated_cluster_are_served_and_charged_to_its_owner() {
    let (Fixture { new, dedicated, .. }, _landscape) = Fixture::start().await;
    let user = new.using(&dedicated);
    assert_eq!(user.get(CONFIG_MAPS).await, 200);

    let _watch = user.open("GET", &format!("{CONFIG_MAPS}?watch=1"), Value::Null).await;
    let report = new.server.share_report();
    let rows = report.as_array().expect("a list of rows");
    let row = rows.iter().find(|row| row["resource"] == "watches" && row["level"] == "owner");
    assert_eq!(row.expect("an owner's watches")["name"], "namespace default");
}

#[tokio::test(start_paused = true)]
async fn replica_is_live_but_not_ready_and_reports_no_partial_usage() {
    let (fixture, landscape) = Fixture::start().await;
    let admin = fixture.new.admin();
    assert_eq!(admin.get("/livez").await, 200);
    assert_eq!(admin.get("/readyz").await, 500);
    assert_eq!(admin.get(REQUESTS).await, 200);
    let mut usage = pin!(admin.send("GET", "/usage", Value::Null));
    assert_waits(&mut usage).await;

    fixture.sync_caches(landscape).await;
    assert_eq!(admin.get("/readyz").await, 200);
    let (_, usage) = usage.await;
    assert!(usage["quotas"].is_array(), "{usage}");
}

#[tokio::test(start_paused = true)]
async fn write_fails_with_the_cause_if_the_caches_do_not_sync() {
    let (Fixture { leader, new, dedicated }, _landscape) = Fixture::start().await;
    let (code, status) = new.using(&dedicated).send("POST", CONFIG_MAPS, named("m")).await;
    assert_eq!(code, 503, "{status}");
    assert!(status["message"].as_str().is_some_and(|text| text.contains("still starting")), "{status}");
    assert_eq!(leader.using(&dedicated).get(&format!("{CONFIG_MAPS}/m")).await, 404);

    assert_eq!(new.user("alice", GROUP_AUTHENTICATED).send("POST", CONFIG_MAPS, named("m")).await.0, 503);
    // An administrator can still repair the platform.
    new.admin().create(CONFIG_MAPS, named("m")).await;
}

#[tokio::test(start_paused = true)]
async fn deletion_must_be_forced_while_its_dependents_are_unknown() {
    let (Fixture { new, .. }, _landscape) = Fixture::start().await;
    let admin = new.admin();
    let secrets = "/api/v1/namespaces/allot-system/secrets";
    let secret = format!("{secrets}/host");
    admin.create(secrets, named("host")).await;

    let (code, status) = admin.send("DELETE", &secret, Value::Null).await;
    assert_eq!(code, 503, "{status}");

    admin.succeed("PATCH", &secret, json!({"metadata": {"annotations": {FORCE_DELETE: "true"}}})).await;
    admin.delete(&secret).await;
}

#[tokio::test(start_paused = true)]
async fn waiting_writes_are_checked_against_the_purposes_quota() {
    let (fixture, landscape) = Fixture::start().await;
    let on_leader = fixture.leader.using(&fixture.dedicated);
    let mut count = 0;
    while on_leader.send("POST", CONFIG_MAPS, named(&format!("m{count}"))).await.0 == 201 {
        count += 1;
    }
    let user = fixture.new.using(&fixture.dedicated);
    let mut create = pin!(user.send("POST", CONFIG_MAPS, named("more")));
    assert_waits(&mut create).await;

    fixture.sync_caches(landscape).await;
    let (code, status) = create.await;
    assert_eq!(code, 403, "{status}");
    assert!(status["message"].as_str().is_some_and(|text| text.contains("limit of 50 objects")), "{status}");
}

#[tokio::test(start_paused = true)]
async fn tenants_of_a_shared_cluster_wait_and_keep_their_prefix() {
    let (fixture, landscape) = Fixture::start().await;
    fixture.leader.admin().create(PURPOSES, object("Purpose", "shared", &json!({"dedicated": false}))).await;
    let grant = fixture.leader.grant("shop", json!({"purposes": ["shared"], "prefix": "shop-"})).await;
    let tenant = fixture.new.using(&grant);
    let mut read = pin!(tenant.send("GET", NAMESPACES, Value::Null));
    let mut own = pin!(tenant.send("POST", NAMESPACES, named("shop-a")));
    let mut foreign = pin!(tenant.send("POST", NAMESPACES, named("other")));
    tokio::join!(assert_waits(&mut read), assert_waits(&mut own), assert_waits(&mut foreign));

    fixture.sync_caches(landscape).await;
    assert_eq!(read.await.0, 200);
    assert_eq!(own.await.0, 201);
    assert_eq!(foreign.await.0, 403);
}

#[tokio::test(start_paused = true)]
async fn revocation_does_not_wait_and_applies_to_waiting_requests() {
    let (fixture, landscape) = Fixture::start().await;
    let user = fixture.new.using(&fixture.dedicated);
    let mut create = pin!(user.send("POST", CONFIG_MAPS, named("m")));
    assert_waits(&mut create).await;

    let admin = fixture.new.admin();
    timeout(PENDING_TIMEOUT, admin.delete(&format!("{ACCESS}/own"))).await.expect("the access ends");
    assert_eq!(user.get(CONFIG_MAPS).await, 401);
    fixture.sync_caches(landscape).await;
    assert_eq!(create.await.0, 401);
}

#[tokio::test(start_paused = true)]
async fn only_reviews_and_revocations_that_need_no_cache_precede_the_sync() {
    let (Fixture { leader, new, .. }, _landscape) = Fixture::start().await;
    let namespaces = "/apis/cluster.openmcp.cloud/v1alpha1/namespaces";
    let policies = format!("{namespaces}/default/accesspolicies");
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]);
    let policy = json!({"from": [{"namespace": "guests"}], "permissions": [{"rules": rules}]});
    leader.admin().create(&policies, object("AccessPolicy", "guests", &policy)).await;
    let block = object("UserBlock", &block_name("bob"), &json!({"user": "bob"}));
    let whoami = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});

    let admin = new.admin();
    for (method, path, body) in [
        ("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews".to_owned(), whoami),
        ("DELETE", format!("{policies}/guests"), Value::Null),
        ("POST", format!("{namespaces}/allot-system/userblocks"), block.clone()),
    ] {
        timeout(PENDING_TIMEOUT, admin.succeed(method, &path, body)).await.expect(&path);
    }
    assert_waits(admin.send("POST", &format!("{namespaces}/default/userblocks"), block)).await;
    assert_waits(admin.send("DELETE", &format!("{REQUESTS}/own"), Value::Null)).await;
}

#[tokio::test(start_paused = true)]
async fn virtual_cluster_serves_its_objects_but_waits_to_reach_its_pods() {
    let (Fixture { leader, new, .. }, _landscape) = Fixture::start().await;
    // The name makes the tenant virtual. It borrows the owner of the dedicated Cluster.
    let (_, clusters) = leader.admin().send("GET", CLUSTERS, Value::Null).await;
    let is_own = |cluster: &&Value| cluster["spec"]["tenants"][0]["name"] == "own";
    let cluster = clusters["items"].as_array().expect("a list").iter().find(is_own).expect("a Cluster");
    let text = |field: &str| cluster["metadata"][field].as_str().expect("a string").to_owned();
    let key = ObjectKey::new(text("namespace"), text("name"));
    let server = NestedServer {
        version: "1.36.0".to_owned(),
        authorities: CaBundle::default(),
        service_account_keys: ServiceAccountKeys::new(RandomKeys.generate().expect("a key"), &[]).expect("keys"),
        seats: None,
    };
    leader.backend.register("v-1", key.clone(), Some(key), None);
    leader.backend.serve("v-1", server).await.expect("the cluster is served");

    let admin = Caller(new.admin().0, "/clusters/v-1".to_owned());
    assert_eq!(admin.get("/apis/apps/v1").await, 200);
    assert_eq!(admin.get("/api/v1/pods").await, 200);
    for path in ["/api/v1/namespaces/default/pods/p/log", "/apis/metrics.k8s.io/v1beta1/pods"] {
        assert_waits(admin.send("GET", path, Value::Null)).await;
    }
}
