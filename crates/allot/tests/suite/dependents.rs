//! Deletions that would harm another team. In the fixture, the host cluster `ops/real` runs the cluster `team/dev`.

use allotment_api::catalog::Shoot;
use allotment_api::names::{API_VERSION, FORCE_DELETE, PLANES_NAMESPACE};
use allotment_api::requests::ClusterRequest;
use allotment_controllers::shoot_name_of;
use allotment_fields::Fields as _;
use allotment_testkit::simulated_node::SimulatedNode;
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::{DeleteParams, ListParams};
use serde_json::{Value, json};

use crate::agent::fixture::Garden;
use crate::console::Console;
use crate::create_cluster::check_command;
use crate::garden::Verb::{Create, Delete, Get, List, Merge};
use crate::garden::{User, manifest};
use crate::harness::{
    Server, TestEnv, allot, client, client_from, code, create_namespace, eventually, external_only,
    kube_apiserver_in_soak,
};
use crate::permissions::restricted_kubeconfig;
use crate::webhook_callers::{delete_webhooks, wait_for_signed_objects};

const CREATE_DEV: &str = "create cluster dev -n team --pods --static --write-kubeconfig - --timeout 1m";
const IN_USE: &str = "in use by ClusterRequest team/dev";
const PLANES_API: &str = allotment_api::controlplanes::names::API_VERSION;

struct Fixture {
    admin: User,
    /// The host's Cluster, and the Shoot or control plane behind it.
    cluster: Value,
    backing: Value,
    _node: SimulatedNode,
}

fn object(api_version: &str, kind: &str, key: &str) -> Value {
    let (namespace, name) = key.split_once('/').map_or((None, key), |(namespace, name)| (Some(namespace), name));
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"namespace": namespace, "name": name}})
}

fn config(provider: &str, name: &str) -> Value {
    object(&format!("{provider}.{API_VERSION}"), "ProviderConfig", name)
}

fn metadata<'a>(object: &'a Value, field: &str) -> &'a str {
    object["metadata"][field].as_str().expect(field)
}

#[track_caller]
fn check(env: &TestEnv, line: &str, code: i32, expect: &str) -> String {
    check_command(allot(env).env("KUBECONFIG", env.kubeconfig()), line, code, expect)
}

impl Fixture {
    async fn on_shoot(env: &TestEnv) -> Self {
        Garden::create(env).await.add_provider().await;
        let fixture = Fixture::new(env, "infrastructure/vendor/sandbox").await;
        let shoot = format!("garden-ledger/{}", shoot_name_of(metadata(&fixture.cluster, "uid")));
        Fixture { backing: manifest("Shoot", &shoot, json!({})), ..fixture }
    }

    async fn on_control_plane(env: &TestEnv) -> Self {
        let (admin, mut config) = (User(client(&env.kubeconfig()).await), config("nested", "small"));
        config["spec"] = json!({"providerRef": "nested", "runtime": "logical", "traits": ["example.com/small"]});
        admin.can(Create, &config).await;
        admin
            .wait_for(&object(API_VERSION, "ClusterProvider", "nested"), |it| {
                it["status"].to_string().contains("small")
            })
            .await;
        let fixture = Fixture::new(env, "example.com/small").await;
        let backing = admin.can(List, &object(PLANES_API, "NestedControlPlane", "")).await[0].take();
        Fixture { backing, ..fixture }
    }

    async fn new(env: &TestEnv, trait_: &str) -> Self {
        let admin = User(client(&env.kubeconfig()).await);
        for name in ["ops", "team"] {
            create_namespace(&admin.0, name).await;
        }
        let line = format!("create cluster real -n ops --trait {trait_} --lifetime 1h --static --write-kubeconfig -");
        let node = SimulatedNode::start(client_from(&check(env, &line, 0, "Created")).await).await;
        let cluster = admin.can(List, &object(API_VERSION, "Cluster", "ops/")).await[0].take();
        let line =
            format!("create host pool --cluster ops/{} --allow-unisolated --timeout 1m", metadata(&cluster, "name"));
        check(env, &line, 0, "warning: cluster real expires at");
        // With a Service, the cluster has a namespace on its host.
        let mut service = object("v1", "Service", "default/web");
        service["spec"] = json!({"ports": [{"port": 80}]});
        User(client_from(&check(env, CREATE_DEV, 0, "Created")).await).can(Create, &service).await;
        Fixture { admin, cluster, backing: Value::Null, _node: node }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn only_an_administrator_can_force_a_deletion_beneath_a_host() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let Fixture { admin, cluster, backing, _node } = Fixture::on_shoot(&env).await;
    for object in [
        &cluster,
        &object(API_VERSION, "ClusterProvider", "virtual"),
        &object(API_VERSION, "ClusterProvider", "gardener"),
        &config("virtual", "pool"),
        &config("gardener", "ledger"),
        &config("local", "local"),
        &object("v1", "Namespace", "ops"),
        &object("v1", "Namespace", "allot-clusters"),
    ] {
        admin.cannot(Delete, object, &[IN_USE, FORCE_DELETE]).await;
    }
    for object in [&backing, &manifest("Project", "ledger", json!({}))] {
        admin
            .cannot(Delete, object, &["in use by ClusterRequest ops/real, ClusterRequest team/dev", FORCE_DELETE])
            .await;
    }
    let requests = Api::<ClusterRequest>::namespaced(admin.0.clone(), "ops");
    assert_eq!(code(requests.delete_collection(&DeleteParams::foreground(), &ListParams::default()).await), 403);
    check(&env, "delete cluster real -n ops", 1, "run `allot delete cluster real -n ops --force`");
    let real = admin.can(Get, &object(API_VERSION, "ClusterRequest", "ops/real")).await;
    let fields = json!({"namespace": "ops", "name": "real", "uid": metadata(&real, "uid")});
    let (status, reply) = Console::start(&env, &env.kubeconfig(), &[]).await.act("delete", fields).await;
    assert!(status >= 400 && [IN_USE, "force"].iter().all(|it| reply.to_string().contains(it)), "{status} {reply}");
    assert_eq!(admin.can(Get, &real).await["metadata"]["deletionTimestamp"], Value::Null);

    let rules = json!([{"apiGroups": ["cluster.openmcp.cloud"], "resources": ["*"], "verbs": ["*"]}]);
    let owner = User(client(restricted_kubeconfig(&env, &admin.0, "ops", rules).await.as_ref()).await);
    for object in [&object(API_VERSION, "ClusterRequest", "ops/real"), &cluster] {
        for verb in [Delete, Merge(json!({"metadata": {"annotations": {FORCE_DELETE: "true"}}}))] {
            owner.cannot(verb, object, &["in use by 1 dependent,", "ask an administrator"]).await;
        }
    }

    check(&env, "delete cluster real -n ops --force --timeout 1m", 0, "Deleted cluster real");
    admin.wait_for(&backing, Value::is_null).await;
    check(&env, "delete host pool", 1, "allot delete host pool --force");
    check(&env, "delete host pool --force --timeout 1m", 0, "Removed host pool");
    let kubeconfig = check(&env, "create cluster next --static --write-kubeconfig -", 0, "Created");
    let host = client_from(&kubeconfig).await;
    let _node = SimulatedNode::start(host.clone()).await;
    let next = admin.can(List, &object(API_VERSION, "Cluster", "default/")).await[0].take();
    check(&env, &format!("create host pool --cluster {} --timeout 1m", metadata(&next, "name")), 0, "is ready");
    let is_synced = async || {
        let namespaces = User(host.clone()).can(List, &object("v1", "Namespace", "")).await.to_string();
        namespaces.contains("team/").then_some(()).ok_or("the new host has no namespace for the cluster")
    };
    eventually(is_synced).await;
    check(&env, "delete cluster dev -n team --now --timeout 1m", 0, "Deleted cluster dev");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn project_cannot_destroy_the_clusters_of_other_teams() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    Garden::create(&env).await.add_provider().await;
    let admin = User(client(&env.kubeconfig()).await);
    let sandbox = "--trait infrastructure/vendor/sandbox";
    let create = |team| format!("create cluster sh -n {team} -p workload {sandbox} --static --write-kubeconfig -");
    check(&env, &create("garden-blog"), 0, "Created");
    let shoot = admin.can(List, &manifest("Shoot", "garden-ledger/", json!({}))).await[0].take();
    let rules = json!([{"apiGroups": ["core.gardener.cloud"], "resources": ["*"], "verbs": ["*"]}]);
    let owner = User(client(restricted_kubeconfig(&env, &admin.0, "garden-ledger", rules).await.as_ref()).await);
    owner.cannot(Delete, &shoot, &["in use by 1 dependent,", "ask an administrator"]).await;
    let shoots = Api::<Shoot>::namespaced(owner.0.clone(), "garden-ledger");
    assert_eq!(code(shoots.delete_collection(&DeleteParams::default(), &ListParams::default()).await), 403);
    for object in [manifest("Project", "ledger", json!({})), object("v1", "Namespace", "garden-ledger")] {
        admin.cannot(Delete, &object, &["in use by ClusterRequest garden-blog/sh"]).await;
    }

    owner.can(Delete, &manifest("PrivateCloudProfile", "garden-ledger/ledger", json!({}))).await;
    admin
        .wait_for_reason(&object(API_VERSION, "ClusterProvider", "gardener"), "ConfigsUsable", "ConfigNotUsable")
        .await;
    check(&env, "doctor", 0, "PrivateCloudProfile ledger or its parent is being deleted");
    check(&env, &format!("request late -n garden-blog -p mcp {sandbox}"), 0, "late");
    let late = object(API_VERSION, "ClusterRequest", "garden-blog/late");
    admin.wait_for(&late, |it| it["status"].to_string().contains("no matching profile accepts new Clusters")).await;
    check(&env, &create("default"), 0, "Created");

    let request = http::Request::delete(format!("/apis/{API_VERSION}/clusterproviders/gardener"));
    let response =
        admin.0.send(request.body(kube::client::Body::empty()).expect("a request")).await.expect("a response");
    assert!(response.status().is_success(), "{}", response.status());
    assert!(format!("{:?}", response.headers()).contains("its deletion waits for them"), "{:?}", response.headers());
    let key = shoot["metadata"]["annotations"]["example.com/cluster"].as_str().expect("the Cluster's key");
    for verb in [Merge(json!({"metadata": {"annotations": {FORCE_DELETE: "true"}}})), Delete] {
        admin.can(verb, &object(API_VERSION, "Cluster", key)).await;
    }
    admin.wait_for(&shoot, Value::is_null).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn control_plane_of_a_host_outlasts_its_lifetime() {
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let _server = Server::start(&env).await;
    let Fixture { admin, cluster, backing, _node } = Fixture::on_control_plane(&env).await;
    let request = object(API_VERSION, "ClusterRequest", "ops/real");
    admin.can(Merge(json!({"spec": {"idleGrace": "0s"}})), &object(API_VERSION, "Purpose", "mcp")).await;
    // Admission accepts only a deadline in the future.
    let mut lifetimes = (1..).map(|step| json!({"spec": {"lifetime": format!("{}s", 2 * step)}}));
    eventually(async || admin.send(&Merge(lifetimes.next().expect("endless")), &request).await).await;
    admin.wait_for(&request, Value::is_null).await;
    check(&env, "doctor", 0, "has no request and is deleted once it is unused");
    let key = format!("{PLANES_NAMESPACE}/{}", metadata(&backing, "name"));
    for object in [&backing, &object(PLANES_API, "NestedEtcd", &key), &object("v1", "Secret", &format!("{key}-ca"))] {
        admin.cannot(Delete, object, &[IN_USE]).await;
    }
    assert_eq!(admin.can(Get, &cluster).await["metadata"]["deletionTimestamp"], Value::Null);
    check(&env, "delete cluster dev -n team --now --timeout 1m", 0, "Deleted cluster dev");
    admin.wait_for(&cluster, Value::is_null).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs kube-apiserver"]
async fn namespace_of_a_team_cannot_be_deleted_while_the_controllers_are_down() {
    external_only!("embedded mode has no webhooks");
    kube_apiserver_in_soak!();
    let env = TestEnv::new();
    let server = Server::start(&env).await;
    let admin = User(client(&env.kubeconfig()).await);
    check(&env, "create team shop", 0, "Created");
    create_namespace(&admin.0, "unrelated").await;
    assert!(server.interrupt().await.success());

    let error = admin.send(&Delete, &object("v1", "Namespace", "garden-shop")).await.expect_err("it fails closed");
    assert!(error.to_string().contains("team-namespaces"), "{error}");
    admin.send(&Delete, &object("v1", "Namespace", "unrelated")).await.expect("other systems are not blocked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs kube-apiserver"]
async fn finalizers_hold_the_deletions_that_bypassed_admission() {
    external_only!("embedded mode has no webhooks");
    kube_apiserver_in_soak!();
    for is_shoot in [true, false] {
        let env = TestEnv::new();
        let server = Server::start(&env).await;
        let Fixture { admin, cluster, backing, _node } =
            if is_shoot { Fixture::on_shoot(&env).await } else { Fixture::on_control_plane(&env).await };
        let host = admin.wait_for(&config("virtual", "pool"), |it| !it.list("metadata.finalizers").is_empty()).await;
        wait_for_signed_objects(&admin.0).await;
        assert!(server.interrupt().await.success());
        delete_webhooks(&admin.0).await;
        for object in [&object(API_VERSION, "ClusterRequest", "ops/real"), &host, &cluster, &backing] {
            eventually(async || admin.send(&Delete, object).await).await;
        }

        let _server = Server::start(&env).await;
        for object in [&cluster, &backing] {
            admin.wait_for(object, |it| it["status"].to_string().contains("in use by 1 dependent;")).await;
        }
        admin.wait_for_reason(&host, "Ready", "Passed").await;
        let kubeconfig = check(&env, CREATE_DEV, 0, "");
        assert_eq!(code(Api::<Namespace>::all(client_from(&kubeconfig).await).get("default").await), 200);
        // This waits until the host has accepted the deletion of the cluster's namespace.
        check(&env, "delete cluster dev -n team --now --timeout 1m", 0, "Deleted cluster dev");
        for object in [&host, &cluster, &backing] {
            admin.wait_for(object, Value::is_null).await;
        }
    }
}
