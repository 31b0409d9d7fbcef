//! The logical runtime: isolation, sleep, limits, key rotation and cleanup.

use std::collections::BTreeSet;
use std::time::Duration;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, names};
use allotment_api::reasons::ConditionType;
use allotment_api::requests::AccessRequest;
use allotment_store::{Embedded, Key, Options, Resource, Store as _, Tenant, Write};
use futures::StreamExt;
use futures::future::join_all;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams, WatchParams,
};
use kube::config::Kubeconfig;
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};

use crate::access::is_granted;
use crate::agent::fixture::{Garden, secret_text};
use crate::create_cluster::check_command;
use crate::harness::{
    Server, TIMEOUT, TestEnv, allot, client, client_from, client_with_token, client_without_retries, code, create,
    create_namespace, embedded_only, kube_apiserver_in_soak, retry_forbidden, until, wait_for, wait_for_deletion,
};
use crate::quotas::{add, fill};

/// A logical control plane in the `default` namespace. Its components have the same name.
pub(crate) struct Plane {
    admin: Client,
    api: Api<NestedControlPlane>,
    name: String,
}

impl Plane {
    pub(crate) async fn create(admin: &Client, name: &str) -> Plane {
        let plane =
            Plane { admin: admin.clone(), api: Api::namespaced(admin.clone(), "default"), name: name.to_owned() };
        let mut spec = json!({});
        for kind in ComponentKind::REFERENCED {
            let object =
                json!({"apiVersion": names::API_VERSION, "kind": kind.kind(), "metadata": {"name": name}, "spec": {}});
            create(&plane.components(kind), object).await;
            spec[kind.field()] = json!({"name": name});
        }
        let metadata = json!({"name": name, "annotations": {names::RUNTIME: "logical"}});
        create(&plane.api, json!({"metadata": metadata, "spec": spec})).await;
        wait_for(&plane.api, name, NestedControlPlane::is_ready).await;
        plane
    }

    fn components(&self, kind: ComponentKind) -> Api<DynamicObject> {
        let gvk = GroupVersionKind::gvk(names::GROUP, "v1alpha4", kind.kind());
        Api::namespaced_with(self.admin.clone(), "default", &ApiResource::from_gvk(&gvk))
    }

    /// Patches a component's spec, and waits until the controller has applied it.
    async fn set(&self, kind: ComponentKind, spec: Value) {
        let (api, patch) = (self.components(kind), Patch::Merge(json!({"spec": spec})));
        let patched = api.patch(&self.name, &PatchParams::default(), &patch).await.expect("the patch is valid");
        until("the spec is applied", async || {
            let component = api.get(&self.name).await.expect("the component exists");
            component.data["status"]["observedGeneration"].as_i64() == patched.metadata.generation
        })
        .await;
    }

    pub(crate) async fn secret(&self, suffix: &str, key: &str) -> String {
        let secrets = Api::<Secret>::namespaced(self.admin.clone(), "default");
        let secret = secrets.get(&format!("{}-{suffix}", self.name)).await.expect("the Secret exists");
        String::from_utf8_lossy(&secret.data.expect("data")[key].0).into_owned()
    }

    /// Connects with the admin kubeconfig. The client does not retry, so that it sees every failure.
    async fn connect(&self) -> Client {
        let kubeconfig = Kubeconfig::from_yaml(&self.secret("kubeconfig", "value").await).expect("a kubeconfig");
        let mut config = kube::Config::from_custom_kubeconfig(kubeconfig, &Default::default()).await.expect("a config");
        config.default_retry = false;
        Client::try_from(config).expect("a client")
    }

    /// Rotates keys while `client` writes continuously.
    async fn rotate(&self, what: &str, client: &Client) {
        let rotation = async {
            let patch = Patch::Merge(json!({"metadata": {"annotations": {names::ROTATE: what}}}));
            self.api.patch(&self.name, &PatchParams::default(), &patch).await.expect("the patch is valid");
            wait_for(&self.api, &self.name, |ncp| !ncp.annotations().contains_key(names::ROTATE)).await;
        };
        let load = async {
            loop {
                add(&maps(client)).await.expect("no request fails during a rotation");
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            biased;
            () = rotation => {}
            () = load => {}
        }
    }

    async fn delete_without_finalizer(&self) {
        // While it is paused, the controller neither restores the finalizer nor removes the workloads.
        let strip = Patch::Merge(json!({"metadata": {"annotations": {names::PAUSED: "true"}, "finalizers": null}}));
        self.api.patch(&self.name, &PatchParams::default(), &strip).await.expect("the patch is valid");
        self.delete().await;
    }

    pub(crate) async fn delete(&self) {
        self.api.delete(&self.name, &DeleteParams::default()).await.expect("the control plane exists");
        wait_for_deletion(&self.api, &self.name).await;
    }
}

fn maps(client: &Client) -> Api<ConfigMap> {
    Api::namespaced(client.clone(), "default")
}

async fn get(client: &Client, path: &str) -> kube::Result<String> {
    client.request_text(http::Request::get(path).body(Vec::new()).expect("a request")).await
}

async fn token(client: &Client) -> String {
    let accounts = Api::<ServiceAccount>::namespaced(client.clone(), "default");
    wait_for(&accounts, "default", |_| true).await;
    let request = TokenRequest { spec: Some(TokenRequestSpec::default()), ..TokenRequest::default() };
    let response = accounts.create_token_request("default", &PostParams::default(), &request).await;
    response.expect("a response").status.and_then(|status| status.token).expect("a token")
}

#[tokio::test]
async fn handing_over_a_component_stops_its_workload_and_keeps_the_data() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let plane = Plane::create(&client(&env.kubeconfig()).await, "a").await;
    let (target, servers) = (plane.connect().await, plane.components(ComponentKind::ApiServer));
    let kept = add(&maps(&target)).await.expect("the write succeeds").name_any();
    let manage = async |manager: Value| {
        let patch = Patch::Merge(json!({"metadata": {"annotations": {names::MANAGED_BY: manager}}}));
        servers.patch("a", &PatchParams::default(), &patch).await.expect("the patch is valid");
    };
    manage(json!("operator")).await;
    let server = async || servers.get("a").await.expect("the component exists");
    until("the finalizer is removed", async || server().await.finalizers().is_empty()).await;
    assert_ne!(server().await.data["status"]["ready"], true);
    assert_eq!(code(maps(&target).get(&kept).await), 503);
    manage(Value::Null).await;
    until("the data is served again", async || code(maps(&target).get(&kept).await) == 200).await;
}

#[tokio::test]
async fn full_flooded_or_deleted_control_plane_leaves_its_neighbor_intact() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (a, ab) = (Plane::create(&admin, "a").await, Plane::create(&admin, "ab").await);
    let (noisy, quiet) = (a.connect().await, ab.connect().await);
    let kept = add(&maps(&quiet)).await.expect("the write succeeds").name_any();
    assert_eq!(code(maps(&noisy).get(&kept).await), 404);
    let path = format!("/clusters/{}/api", ab.api.get("ab").await.expect("an NCP").uid().expect("a UID"));
    assert_eq!((code(get(&quiet, &path).await), code(get(&noisy, &path).await)), (200, 404));
    let foreign = client_with_token(&ab.secret("kubeconfig", "value").await, &token(&noisy).await).await;
    assert_eq!(code(get(&foreign, "/api").await), 401);

    a.set(ComponentKind::Etcd, json!({"resources": {"limits": {"memory": "400k"}}})).await;
    a.set(ComponentKind::ApiServer, json!({"resources": {"limits": {"cpu": "100m"}}})).await;
    let flood = join_all((0..50).map(async |_| fill(&maps(&noisy)).await));
    let calm = join_all((0..5).map(async |_| code(add(&maps(&quiet)).await)));
    let (rejections, codes) = tokio::join!(flood, calm);
    assert_eq!(codes, [200; 5]);
    assert!(rejections[0].contains("limit of 400000 bytes"), "{}", rejections[0]);
    let is_full = |ncp: &NestedControlPlane| {
        ncp.status.as_ref().is_some_and(|status| ConditionType::QuotaExceeded.is_true(&status.common.conditions))
    };
    wait_for(&a.api, "a", is_full).await;
    assert_eq!(code(maps(&noisy).delete_collection(&DeleteParams::default(), &Default::default()).await), 200);
    wait_for(&a.api, "a", |ncp| !is_full(ncp)).await;

    a.delete().await;
    assert!(get(&noisy, "/api").await.is_err());
    assert_eq!(code(maps(&quiet).get(&kept).await), 200);

    ab.delete_without_finalizer().await;
    until("the orphan refuses its clients", async || code(get(&quiet, "/api").await) == 401).await;
}

#[tokio::test]
async fn orphan_rejects_clients_after_a_restart_and_keeps_its_data_until_it_is_deleted() {
    embedded_only!("the runtime does not depend on the platform's API server");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    check_orphan_lifecycle(&env, server, &client(&env.kubeconfig()).await, 1).await;
}

#[tokio::test]
async fn control_plane_deleted_while_the_server_is_stopped_becomes_an_orphan() {
    embedded_only!("the test deletes the control plane in the embedded store");
    let env = TestEnv::new();
    let check =
        |line: &str, expect: &str| check_command(allot(&env).env("KUBECONFIG", env.kubeconfig()), line, 0, expect);
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let (deleted, asleep) = (Plane::create(&admin, "deleted").await, Plane::create(&admin, "asleep").await);
    asleep.set(ComponentKind::Etcd, json!({"replicas": 0})).await;
    let uid = deleted.api.get("deleted").await.expect("an NCP").uid().expect("a UID");
    server.kill();

    let dir = env.data().join("store");
    let store = Embedded::open(&dir, Options::default()).await.expect("the store opens");
    let resource = Resource::new("nestedcontrolplanes", names::GROUP);
    let key = Key { tenant: Tenant::platform(), resource, namespace: "default".into(), name: "deleted".into() };
    let expect = store.get(&key).await.expect("the read succeeds").expect("the NCP is stored").revision;
    store.commit(Write::Delete { key, expect, last: None }).await.expect("the write succeeds");
    store.close().await;

    let server = Server::start(&env).await;
    until("the orphan is listed", async || check("get orphans", "").contains("default/deleted")).await;
    // The orphan's serving certificate is lost, so use its path and the platform's certificate.
    let by_path = client_without_retries(&std::fs::read_to_string(env.kubeconfig()).expect("a kubeconfig")).await;
    assert_eq!(code(get(&by_path, &format!("/clusters/{uid}/api")).await), 401);
    assert!(!check("get orphans", "").contains("default/asleep"));
    let id = check("get orphans -o name", "n-").trim().to_owned();
    check(&format!("delete orphan {id}"), "Deleted the data of NestedControlPlane default/deleted");
    check("get orphans", "No orphans found");
    server.kill();
    let report = allotment_store::check(&dir).await.expect("an intact store");
    assert_eq!(report.tenants, 2, "the platform and the sleeping control plane keep their data");
}

#[tokio::test]
async fn orphan_on_a_seed_is_listed_and_rejects_clients_after_a_restart() {
    embedded_only!("the runtime does not depend on the platform's API server");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = Garden::create(&env).await.admin;
    let access = json!({"metadata": {"name": "tester"}, "spec": {"clusterRef": {"name": "vault"},
        "permissions": [{"rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]}]}});
    let requests = Api::<AccessRequest>::namespaced(admin.clone(), "allot-clusters");
    create(&requests, access).await;
    let access = wait_for(&requests, "tester", is_granted).await.status.and_then(|status| status.access);
    let secrets = Api::<Secret>::namespaced(admin, "allot-clusters");
    let secret = secrets.get(&access.expect("access").secret_ref.name).await.expect("the Secret exists");
    let seed = client_from(&secret_text(&secret, "kubeconfig")).await;
    let planes = Api::<NestedControlPlane>::all(seed.clone());
    until("the Seed serves control planes", async || planes.list(&Default::default()).await.is_ok()).await;
    check_orphan_lifecycle(&env, server, &seed, 2).await;
}

/// Orphans a control plane on `host`, restarts the server and deletes the orphan.
async fn check_orphan_lifecycle(env: &TestEnv, server: Server, host: &Client, other_tenants: u64) {
    let check = |line: &str, code, expect: &str| {
        check_command(allot(env).env("KUBECONFIG", env.kubeconfig()), line, code, expect)
    };
    let tenants = async || allotment_store::check(&env.data().join("store")).await.expect("an intact store").tenants;
    let plane = Plane::create(host, "cp").await;
    let inside = plane.connect().await;
    check("get orphans", 0, "No orphans found");
    plane.delete_without_finalizer().await;
    until("the orphan is listed", async || check("get orphans", 0, "").contains("default/cp")).await;
    server.kill();
    assert_eq!(tenants().await, other_tenants + 1);

    let server = Server::start(env).await;
    let rejects = async || matches!(get(&inside, "/api").await, Err(kube::Error::Api(status)) if status.code == 401);
    until("the restarted server responds with 401", rejects).await;
    let id = check("get orphans -o name", 0, "n-").trim().to_owned();
    check(&format!("orphan reattach {id}"), 1, "cannot take over the data");
    check(&format!("delete orphan {id}"), 0, "Deleted the data of NestedControlPlane default/cp");
    check("get orphans", 0, "No orphans found");
    server.kill();
    assert_eq!(tenants().await, other_tenants);
}

#[tokio::test]
async fn sleeping_components_keep_their_data() {
    embedded_only!("the runtime does not depend on the platform's API server");
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let plane = Plane::create(&client(&env.kubeconfig()).await, "cp").await;
    let inside = plane.connect().await;
    let kept = add(&maps(&inside)).await.expect("the write succeeds").name_any();

    plane.set(ComponentKind::ControllerManager, json!({"replicas": 0})).await;
    let namespaces = Api::<Namespace>::all(inside.clone());
    create_namespace(&inside, "old").await;
    namespaces.delete("old", &DeleteParams::default()).await.expect("the namespace exists");
    for kind in [ComponentKind::ApiServer, ComponentKind::Etcd] {
        let watch = maps(&inside).watch(&WatchParams::default(), "0").await.expect("a watch");
        plane.set(kind, json!({"replicas": 0})).await;
        assert_eq!(code(get(&inside, "/version").await), 503);
        tokio::time::timeout(TIMEOUT, watch.count()).await.expect("the watch ends");
        plane.set(kind, json!({"replicas": 1})).await;
        until("the API responds", async || maps(&inside).get(&kept).await.is_ok()).await;
    }
    assert_eq!(code(namespaces.get("old").await), 200, "only the controller manager finalizes namespaces");
    plane.set(ComponentKind::ControllerManager, json!({"replicas": 1})).await;
    wait_for_deletion(&namespaces, "old").await;

    plane.set(ComponentKind::Etcd, json!({"replicas": 0})).await;
    // The restarted server must serve the control plane without the Secrets of its CA and its token key.
    let secrets = Api::<Secret>::namespaced(plane.admin.clone(), "default");
    for name in ["cp-ca", "cp-sa"] {
        secrets.delete(name, &DeleteParams::default()).await.expect("the Secret exists");
    }
    server.kill();
    let _server = Server::start(&env).await;
    let sleeps = async || matches!(get(&inside, "/api").await, Err(kube::Error::Api(status)) if status.code == 503);
    until("the restarted server responds with 503", sleeps).await;
    plane.set(ComponentKind::Etcd, json!({"replicas": 1})).await;
    until("the data is back", async || maps(&inside).get(&kept).await.is_ok()).await;
    let account = client_with_token(&plane.secret("kubeconfig", "value").await, &token(&inside).await).await;
    assert_eq!(code(get(&account, "/api").await), 200, "a temporary key signs tokens");
}

#[tokio::test]
async fn keys_rotate_under_load() {
    embedded_only!("the test needs the platform's CA from the admin kubeconfig");
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let plane = Plane::create(&client(&env.kubeconfig()).await, "cp").await;
    let inside = plane.connect().await;
    let binding = json!({"metadata": {"name": "ci"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "default"}]});
    create(&Api::<ClusterRoleBinding>::all(inside.clone()), binding).await;
    // Reach the control plane by its path, with the platform's serving certificate.
    let uid = plane.api.get("cp").await.expect("an NCP").uid().expect("a UID");
    let mut by_path = json!(Kubeconfig::read_from(env.kubeconfig()).expect("a kubeconfig"));
    let url = &mut by_path["clusters"][0]["cluster"]["server"];
    *url = json!(format!("{}/clusters/{uid}", url.as_str().expect("a URL")));
    assert_eq!(code(get(&client_from(&by_path.to_string()).await, "/api").await), 401, "the CAs are separate");
    let old_token = token(&inside).await;
    let account = client_with_token(&by_path.to_string(), &old_token).await;
    retry_forbidden(|| get(&account, "/api/v1/namespaces")).await;
    create_namespace(&account, "any-name").await;

    let old_ca = plane.secret("ca", "tls.crt").await;
    plane.rotate("ca", &account).await;
    let new_ca = plane.secret("ca", "tls.crt").await;
    assert!(!new_ca.contains(&old_ca));
    assert!(get(&inside, "/api").await.is_err(), "the old admin certificate is no longer trusted");
    let inside = plane.connect().await;
    let has_new_ca = |map: &ConfigMap| map.data.as_ref().is_some_and(|data| data["ca.crt"] == new_ca);
    wait_for(&maps(&inside), "kube-root-ca.crt", has_new_ca).await;

    plane.rotate("sa", &account).await;
    let new_token = token(&inside).await;
    assert_ne!(new_token.split('.').next(), old_token.split('.').next(), "the key ID in the header changes");
    assert_eq!(code(get(&client_with_token(&by_path.to_string(), &new_token).await, "/api").await), 200);
}

/// With `ALLOTMENT_SOAK`, this test uses 1,000 control planes and also checks the resident memory.
#[tokio::test]
async fn deleted_control_planes_leave_nothing_behind() {
    embedded_only!("only the platform API serves the API server's metrics");
    let is_soak = std::env::var_os("ALLOTMENT_SOAK").is_some();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = client(&env.kubeconfig()).await;
    let series = async || -> BTreeSet<String> {
        let text = get(&admin, "/metrics").await.expect("metrics");
        assert!(text.contains("\napiserver_tenants 1\n"), "{text}");
        let names = text.lines().filter_map(|line| line.split(' ').next());
        names.map(str::to_owned).collect()
    };
    let resident_pages = || -> Option<u64> {
        std::fs::read_to_string(format!("/proc/{}/statm", server.id())).ok()?.split(' ').nth(1)?.parse().ok()
    };
    Plane::create(&admin, "first").await.delete().await;
    let (series_before, before) = (series().await, resident_pages());

    let indexes = futures::stream::iter(0..if is_soak { 1000 } else { 5 });
    let planes = indexes.map(async |index| Plane::create(&admin, &format!("cp{index}")).await);
    let planes: Vec<Plane> = planes.buffer_unordered(8).collect().await;
    let peak = resident_pages();
    futures::stream::iter(&planes).for_each_concurrent(8, Plane::delete).await;

    assert_eq!(series().await, series_before);
    if let (true, Some(before), Some(peak)) = (is_soak, before, peak) {
        // The allocator and the watch history keep a part.
        let what = format!("three quarters of the growth from {before} to {peak} pages is released");
        until(&what, async || resident_pages() <= Some(before + (peak - before) / 4)).await;
    }
    server.kill();
    let report = allotment_store::check(&env.data().join("store")).await.expect("the store is intact");
    assert_eq!(report.tenants, 1, "only the platform has a key space");
}

#[tokio::test]
async fn control_plane_is_served_after_an_orphan_deletion_and_a_restart() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let plane = Plane::create(&client(&env.kubeconfig()).await, "a").await;
    let inside = maps(&plane.connect().await);
    let kept = add(&inside).await.expect("the write succeeds").name_any();
    plane.api.delete("a", &DeleteParams::orphan()).await.expect("the control plane exists");
    wait_for(&plane.api, "a", |ncp| json!(ncp.status).to_string().contains("keep running")).await;
    server.kill();

    let _server = Server::start(&env).await;
    until("the data is served", async || inside.get(&kept).await.is_ok()).await;
    for kind in ComponentKind::REFERENCED {
        plane.components(kind).delete("a", &DeleteParams::default()).await.expect("the component exists");
    }
    wait_for_deletion(&plane.api, "a").await;
}
