//! Tests two replicas on one in-memory store, whose requests and watch events are delayed.

mod revocation;
mod startup;

use std::time::Duration;

use allotment_apiserver::auth::{GROUP_AUTHENTICATED, GROUP_MASTERS, UserInfo};
use allotment_apiserver::server::ApiServer;
use allotment_apiserver::service::ApiService;
use allotment_controllers::runtimes::logical::{NestedServer, NestedTenants};
use allotment_pki::{CaBundle, KeySource as _, RandomKeys, ServiceAccountKeys};
use allotment_store::{Faults, Memory, Store as _, Tenant};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use super::*;
use crate::embedded::Config;
use crate::embedded::tests::{ACCESS, PURPOSES, REQUESTS, object, replicas_on, settings};

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const GARDEN: &str = "/apis/core.gardener.cloud/v1beta1";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
/// The timeout of every wait, on the paused clock.
const TIMEOUT: Duration = Duration::from_secs(20);

struct Replica {
    server: ApiServer,
    backend: Arc<dyn NestedTenants>,
    tasks: Tasks,
}

/// A client that prepends a path.
struct Caller(Client, String);

/// Access to a logical cluster.
struct Grant {
    path: String,
    token: String,
}

/// Returns the permission to lead, which a replica has unless an upgrade is under way.
fn permission() -> CancellationToken {
    let permission = CancellationToken::new();
    permission.cancel();
    permission
}

impl Replica {
    async fn start(config: Config, identity: &str) -> Replica {
        let landscape = Landscape::serve(config).await.expect("a landscape");
        landscape.clusters().serve_shared_clusters();
        landscape.ensure().await.expect("installation succeeds");
        let (server, backend, tasks) = (landscape.server().clone(), landscape.clusters().backend(), Tasks::default());
        let timing = LeaseTiming::new(Duration::from_secs(10));
        landscape.run_replica(&tasks, settings(), identity.to_owned(), timing, permission()).await;
        Replica { server, backend, tasks }
    }

    fn user(&self, name: &str, group: &str) -> Caller {
        let user = UserInfo { name: name.to_owned(), groups: vec![group.to_owned()], ..UserInfo::default() };
        Caller(crate::client_of(&self.server, &Tenant::platform(), user), String::new())
    }

    fn admin(&self) -> Caller {
        self.user("admin", GROUP_MASTERS)
    }

    fn using(&self, grant: &Grant) -> Caller {
        let header: http::HeaderValue = format!("Bearer {}", grant.token).parse().expect("a header");
        let service = ApiService::new(self.server.clone()).map_request(move |mut request: http::Request<Body>| {
            request.headers_mut().insert(http::header::AUTHORIZATION, header.clone());
            request
        });
        Caller(Client::new(service, "default"), grant.path.clone())
    }

    /// Requests a cluster and access to its ConfigMaps and namespaces.
    async fn grant(&self, name: &str, request: Value) -> Grant {
        let admin = self.admin();
        admin.create(REQUESTS, object("ClusterRequest", name, &request)).await;
        let rules = json!([{"apiGroups": [""], "resources": ["configmaps", "namespaces"], "verbs": ["*"]}]);
        let spec = json!({"requestRef": {"name": name}, "permissions": [{"rules": rules}]});
        admin.create(ACCESS, object("AccessRequest", name, &spec)).await;
        self.wait_for_grant(name, "https://127.0.0.1:1").await
    }

    /// Waits until the AccessRequest's Secret has a token for the platform at `url`.
    async fn wait_for_grant(&self, name: &str, url: &str) -> Grant {
        let admin = self.admin();
        let access = admin.wait_for(&format!("{ACCESS}/{name}"), |_, it| it["status"]["status"] == "Granted").await;
        let secret = access["status"]["access"]["secretRef"]["name"].as_str().expect("a Secret");
        let entry = |secret: &Value, key: &str| {
            let bytes = STANDARD.decode(secret["data"][key].as_str().expect("an entry")).expect("base64");
            String::from_utf8(bytes).expect("text")
        };
        let path = format!("/api/v1/namespaces/default/secrets/{secret}");
        let secret = admin.wait_for(&path, |code, it| code == 200 && entry(it, "host").starts_with(url)).await;
        Grant { path: entry(&secret, "host").replace(url, ""), token: entry(&secret, "token") }
    }
}

impl Caller {
    async fn open(&self, method: &str, path: &str, body: Value) -> http::Response<Body> {
        let media = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
        let request = http::Request::builder().method(method).uri(format!("{}{path}", self.1));
        let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
        let request = request.header("content-type", media).body(Body::from(body)).expect("a request");
        self.0.send(request).await.expect("a response")
    }

    async fn send(&self, method: &str, path: &str, body: Value) -> (u16, Value) {
        let response = self.open(method, path, body).await;
        let code = response.status().as_u16();
        let body = response.into_body().collect_bytes().await.expect("a body");
        (code, serde_json::from_slice(&body).unwrap_or_default())
    }

    async fn get(&self, path: &str) -> u16 {
        self.send("GET", path, Value::Null).await.0
    }

    async fn succeed(&self, method: &str, path: &str, body: Value) {
        let (code, response) = self.send(method, path, body).await;
        assert!(code < 300, "{method} {path}: {response}");
    }

    async fn create(&self, path: &str, object: Value) {
        self.succeed("POST", path, object).await;
    }

    async fn delete(&self, path: &str) {
        self.succeed("DELETE", path, Value::Null).await;
        self.wait_for(path, |code, _| code == 404).await;
    }

    async fn wait_for(&self, path: &str, condition: impl Fn(u16, &Value) -> bool) -> Value {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let (code, body) = self.send("GET", path, Value::Null).await;
            if condition(code, &body) {
                return body;
            }
            assert!(Instant::now() < deadline, "{path}: {code} {body}");
            sleep(Duration::from_millis(20)).await;
        }
    }
}

/// Starts a leader and a standby.
async fn start() -> (Memory, [Replica; 2]) {
    let store = Memory::default().into_shared();
    let config = replicas_on(store.clone());
    let replicas = [Replica::start(config(), "leader").await, Replica::start(config(), "standby").await];
    store.set_faults(Faults { delay: Duration::from_millis(1), stale: Duration::from_millis(10), ..Faults::default() });
    (store, replicas)
}

fn named(name: &str) -> Value {
    json!({"metadata": {"name": name}})
}

/// Sends all objects at once, alternating between the callers. Returns how many were created.
async fn race(callers: &[Caller; 2], path: &str, objects: impl Iterator<Item = Value>, denial: u16) -> usize {
    let creates = objects.zip(callers.iter().cycle()).map(|(object, caller)| caller.send("POST", path, object));
    let responses = join_all(creates).await;
    assert!(responses.iter().all(|(code, _)| [201, denial].contains(code)), "{responses:?}");
    responses.iter().filter(|(code, _)| *code == 201).count()
}

#[tokio::test(start_paused = true)]
async fn every_replica_serves_a_cluster_until_it_is_revoked_and_deleted() {
    let (store, [leader, standby]) = start().await;
    let grant = leader.grant("a", json!({"purposes": ["mcp"]})).await;
    standby.using(&grant).create(CONFIG_MAPS, named("m")).await;
    assert_eq!(leader.using(&grant).get(&format!("{CONFIG_MAPS}/m")).await, 200);

    let watch = standby.using(&grant).open("GET", &format!("{CONFIG_MAPS}?watch=1"), Value::Null).await;
    leader.admin().delete(&format!("{ACCESS}/a")).await;
    assert_eq!(standby.using(&grant).get(CONFIG_MAPS).await, 401);
    leader.admin().create(&format!("{}{CONFIG_MAPS}", grant.path), named("after-revocation")).await;
    let events = timeout(TIMEOUT, watch.into_body().collect_bytes()).await.expect("the watch ends").expect("a body");
    let events = String::from_utf8_lossy(&events);
    assert!(events.contains("ERROR") && !events.contains("after-revocation"), "{events}");

    standby.admin().delete(&format!("{REQUESTS}/a")).await;
    standby.admin().succeed("DELETE", &REQUESTS.replace("clusterrequests", "clusters"), Value::Null).await;
    leader.admin().wait_for(&format!("{}/version", grant.path), |code, _| code == 404).await;
    assert_eq!(standby.admin().get(&format!("{}/version", grant.path)).await, 404);
    let tenant = Tenant::logical(grant.path.trim_start_matches("/clusters/"));
    let dropped = async {
        while store.tenants().await.expect("a list").contains(&tenant) {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(TIMEOUT, dropped).await.expect("the data is deleted");
}

#[tokio::test(start_paused = true)]
async fn standby_keeps_serving_and_takes_over_from_a_dead_leader() {
    let (_store, [leader, standby]) = start().await;
    let before = standby.grant("before", json!({"purposes": ["mcp"]})).await;
    // Without its API server, the leader cannot release the Lease.
    leader.server.stop().await;
    leader.tasks.stop().await;
    let namespace = "/api/v1/namespaces/orphaned";
    standby.using(&before).create("/api/v1/namespaces", named("orphaned")).await;
    standby.using(&before).succeed("DELETE", namespace, Value::Null).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(standby.using(&before).get(namespace).await, 200, "a standby runs no built-in controllers");

    let probes = async {
        loop {
            assert_eq!(standby.admin().get("/readyz").await, 200);
            assert_eq!(standby.using(&before).get(CONFIG_MAPS).await, 200);
            sleep(Duration::from_millis(100)).await;
        }
    };
    let after = tokio::select! {
        biased;
        grant = timeout(Duration::from_secs(15), standby.grant("after", json!({"purposes": ["mcp"]}))) => grant,
        () = probes => unreachable!("the probes never end"),
    };
    assert_eq!(standby.using(&after.expect("grants resume within 20 s")).get(CONFIG_MAPS).await, 200);
    standby.using(&before).wait_for(namespace, |code, _| code == 404).await;
}

#[tokio::test(start_paused = true)]
async fn tokens_issued_after_a_change_of_the_url_are_valid() {
    let store = Memory::default().into_shared();
    let (config, url) = (replicas_on(store.clone()), "https://127.0.0.1:2");
    let old = Replica::start(config(), "old").await;
    let before = old.grant("a", json!({"purposes": ["mcp"]})).await;
    let new = Replica::start(Config { url: url.to_owned(), ..config() }, "new").await;
    assert_eq!(new.using(&before).get(CONFIG_MAPS).await, 200);
    let id = before.path.trim_start_matches("/clusters/");
    assert!(!new.backend.is_served(id), "the access controller could issue a token with the old issuer");

    store.set_faults(Faults { delay: Duration::from_millis(10), ..Faults::default() });
    old.tasks.stop().await;
    assert_eq!(new.using(&new.wait_for_grant("a", url).await).get(CONFIG_MAPS).await, 200);
}

#[tokio::test(start_paused = true)]
async fn a_lagging_replica_follows_suspension_and_cannot_restore_a_removed_cluster() {
    let (store, [first, second]) = start().await;
    let server = || NestedServer {
        version: "1.36.0".to_owned(),
        authorities: CaBundle::default(),
        service_account_keys: ServiceAccountKeys::new(RandomKeys.generate().expect("a key"), &[]).expect("keys"),
        seats: None,
    };
    store.set_faults(Faults { stale: Duration::from_millis(100), ..Faults::default() });
    let version = async || second.admin().get("/clusters/c/version").await;
    first.backend.serve("c", server()).await.expect("the cluster is served");
    assert_eq!(version().await, 200);
    first.backend.suspend("c").await;
    assert_eq!(version().await, 503);
    first.backend.mark_orphaned("c");
    first.backend.suspend("c").await;
    assert_eq!(version().await, 401);
    first.backend.serve("c", server()).await.expect("the orphan is served again");
    assert_eq!(version().await, 200);
    first.backend.suspend("c").await;
    assert_eq!(version().await, 503);
    first.backend.remove("c").await.expect("the cluster is removed");
    assert_eq!(version().await, 404);
    let error = second.backend.serve("c", server()).await.expect_err("the cluster has a tombstone");
    assert!(error.message.contains("was removed"), "{error}");
    assert!(!store.tenants().await.expect("a list").contains(&Tenant::logical("c")));
}

#[tokio::test(start_paused = true)]
async fn rbac_and_crd_changes_apply_to_the_next_request_on_another_replica() {
    let (_store, [first, second]) = start().await;
    let (admin, alice) = (first.admin(), second.user("alice", GROUP_AUTHENTICATED));
    let bindings = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
    for round in 0..10 {
        let binding = json!({"metadata": {"name": "alice"}, "subjects": [{"kind": "User", "name": "alice"}],
            "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"}});
        admin.create(bindings, binding).await;
        assert_eq!(alice.get(CONFIG_MAPS).await, 200);
        admin.succeed("DELETE", &format!("{bindings}/alice"), Value::Null).await;
        assert_eq!(alice.get(CONFIG_MAPS).await, 403);
        admin.create(CRDS, crd(&format!("things{round}"), &format!("Thing{round}"))).await;
        assert_eq!(second.admin().get(&format!("/apis/example.com/v1/things{round}")).await, 200);
    }
}

fn garden(kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": "core.gardener.cloud/v1beta1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn crd(plural: &str, kind: &str) -> Value {
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.example.com")},
        "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": plural, "kind": kind},
            "versions": [{"name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object"}}}]}})
}

#[tokio::test(start_paused = true)]
async fn addresses_names_and_resource_quotas_are_assigned_once() {
    let (_store, replicas) = start().await;
    let admins = replicas.each_ref().map(Replica::admin);
    for round in 0..5 {
        let service = |side| {
            json!({"metadata": {"name": format!("s{round}-{side}")},
                "spec": {"clusterIP": format!("10.0.1.{round}"), "ports": [{"port": 80}]}})
        };
        assert_eq!(race(&admins, "/api/v1/namespaces/default/services", (0..2).map(service), 422).await, 1);

        let definition = |side| crd(&format!("things{round}x{side}"), &format!("Thing{round}"));
        race(&admins, CRDS, (0..2).map(definition), 201).await;
        let (_, stored) = admins[0].send("GET", CRDS, Value::Null).await;
        let has_kind = |crd: &&Value| crd["status"]["acceptedNames"]["kind"] == format!("Thing{round}");
        assert_eq!(stored["items"].as_array().expect("a list").iter().filter(has_kind).count(), 1);

        let quota = json!({"metadata": {"name": format!("q{round}")}, "spec": {"hard": {"secrets": "1"}}});
        let namespace = format!("/api/v1/namespaces/n{round}");
        admins[0].create("/api/v1/namespaces", named(&format!("n{round}"))).await;
        admins[0].create(&format!("{namespace}/resourcequotas"), quota).await;
        let secrets = (0..4).map(|number| named(&format!("s{number}")));
        assert_eq!(race(&admins, &format!("{namespace}/secrets"), secrets, 403).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn tenants_have_one_prefix_and_one_limit_on_all_replicas() {
    let (_store, replicas) = start().await;
    let purpose = json!({"dedicated": false, "tenantMaxObjects": 5});
    replicas[0].admin().create(PURPOSES, object("Purpose", "small", &purpose)).await;
    let grant = replicas[0].grant("shop", json!({"purposes": ["small"], "prefix": "shop-"})).await;
    let tenants = replicas.each_ref().map(|replica| replica.using(&grant));
    let (code, denial) = tenants[1].send("POST", "/api/v1/namespaces", named("other")).await;
    assert!(code == 403 && denial["message"].as_str().is_some_and(|text| text.contains("\"shop-\"")), "{denial}");

    tenants[1].create("/api/v1/namespaces", named("shop-a")).await;
    // The namespace, its ServiceAccount and its CA bundle count too.
    let admin = Caller(replicas[0].admin().0, grant.path.clone());
    for default in ["serviceaccounts/default", "configmaps/kube-root-ca.crt"] {
        admin.wait_for(&format!("/api/v1/namespaces/shop-a/{default}"), |code, _| code == 200).await;
    }
    let maps = (0..8).map(|number| named(&format!("m{number}")));
    assert_eq!(race(&tenants, "/api/v1/namespaces/shop-a/configmaps", maps, 403).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_profile_and_its_dependents_are_validated_against_each_other() {
    let (_store, [first, second]) = start().await;
    let (first, second) = (first.admin(), second.admin());
    let old = |expires: &str| json!({"version": "1.30.1", "expirationDate": expires});
    let both = json!({"versions": [old("2026-06-01T00:00:00Z"), {"version": "1.31.0"}]});
    let profile = json!({"type": "local", "kubernetes": both,
        "machineImages": [{"name": "linux", "versions": [{"version": "1.0.0", "architectures": ["amd64"]}]}],
        "machineTypes": [{"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi"}], "regions": [{"name": "here"}]});
    first.create(&format!("{GARDEN}/cloudprofiles"), garden("CloudProfile", "central", profile)).await;
    let (parent, children) =
        (format!("{GARDEN}/cloudprofiles/central"), format!("{GARDEN}/namespaces/default/privatecloudprofiles"));
    for round in 0..10 {
        let spec = json!({"parent": "central", "kubernetes": {"versions": [old("2027-01-01T00:00:00Z")]}});
        let child = garden("PrivateCloudProfile", "mine", spec);
        let removal = async {
            sleep(Duration::from_millis(round)).await;
            let patch = json!({"spec": {"kubernetes": {"versions": [{"version": "1.31.0"}]}}});
            second.send("PATCH", &parent, patch).await
        };
        let (created, removed) = tokio::join!(first.send("POST", &children, child), removal);
        assert!(matches!((created.0, removed.0), (201, 422) | (422, 200)), "{created:?} {removed:?}");
        first.succeed("PATCH", &parent, json!({"spec": {"kubernetes": both}})).await;
        if created.0 == 201 {
            first.delete(&format!("{children}/mine")).await;
            // Let the deletion reach the caches.
            sleep(Duration::from_secs(1)).await;
        }
    }
}
