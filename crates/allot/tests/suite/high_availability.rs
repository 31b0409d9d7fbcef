//! Several replicas on one etcd, in both modes.

use std::net::{TcpListener, TcpStream};
use std::path::Path;

use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::hosts::{self, HostConfig};
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::requests::{Cluster, ClusterProvider, ClusterRequest};
use allotment_testkit::ports;
use futures::StreamExt as _;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Node, Secret};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, WatchParams};
use kube::config::Kubeconfig;
use kube::{Api, Client};
use serde_json::json;

use crate::access::setup_access;
use crate::controlplanes::logical::Plane;
use crate::etcd::EtcdCluster;
use crate::harness::{
    LEADER_MESSAGE, STANDBY_MESSAGE, Server, TIMEOUT, TestEnv, allot, client, code, create, embedded_only, eventually,
    external_only, is_external, wait_for, wait_for_deletion,
};
use crate::snapshots;

/// The host of the public URL, which no replica listens on.
const PUBLIC_HOST: &str = "127.0.0.2";

/// The etcd and the public URL of a platform. There is no load balancer, so tests rewrite the URL in kubeconfigs.
struct Installation {
    env: TestEnv,
    etcd: EtcdCluster,
    url: String,
    _reserved: TcpListener,
}

struct Replica {
    server: Server,
    public_url: String,
    own_url: String,
}

impl Installation {
    async fn new() -> Self {
        let reserved = TcpListener::bind((PUBLIC_HOST, 0)).expect("a port");
        let url = format!("https://{}", reserved.local_addr().expect("an address"));
        Installation { env: TestEnv::new(), etcd: EtcdCluster::start().await, url, _reserved: reserved }
    }

    /// Starts a leader and a standby with `arguments`. Only the leader gets `--url`.
    async fn start(&self, arguments: &[&str]) -> [Replica; 2] {
        // A long Lease keeps the roles stable on a busy machine.
        let first = [arguments, &["--url", &self.url, "--lease-duration", "1m"]].concat();
        [self.start_replica("first", &first).await, self.start_replica("second", arguments).await]
    }

    async fn start_replica(&self, name: &str, arguments: &[&str]) -> Replica {
        let (mut command, [port]) = (allot(&self.env), ports::unused().expect("a port"));
        command.args(arguments).args(self.etcd.flags());
        let (log, data) = (format!("{name}.log"), self.env.path().join(name));
        let server = Server::launch_at(&self.env, command, &log, port, &data).await;
        Replica { server, public_url: self.url.clone(), own_url: format!("https://127.0.0.1:{port}") }
    }
}

impl Replica {
    /// Connects with an issued kubeconfig. The serving certificate must cover the public URL.
    async fn connect(&self, kubeconfig: &str) -> Client {
        self.connect_with(kubeconfig, true).await
    }

    async fn connect_with(&self, kubeconfig: &str, default_retry: bool) -> Client {
        assert!(kubeconfig.contains(&self.public_url), "the kubeconfig does not name {}", self.public_url);
        let mut config = Kubeconfig::from_yaml(&kubeconfig.replace(&self.public_url, &self.own_url)).expect("YAML");
        let cluster = config.clusters[0].cluster.as_mut().expect("a cluster");
        cluster.tls_server_name.get_or_insert_with(|| PUBLIC_HOST.to_owned());
        let mut config = kube::Config::from_custom_kubeconfig(config, &Default::default()).await.expect("a config");
        config.default_retry = default_retry;
        Client::try_from(config).expect("a client")
    }
}

async fn list(client: &Client) -> u16 {
    code(Api::<Namespace>::all(client.clone()).list(&ListParams::default()).await)
}

async fn wait_for_code(client: &Client, expected: u16) {
    eventually(async || {
        let found = list(client).await;
        if found == expected { Ok(()) } else { Err(format!("the response is {found}, not {expected}")) }
    })
    .await;
}

/// Makes the platform's own API server a host, with a node on loopback. Returns the address for its Pods.
async fn add_host(admin: &Client, kubeconfig: &Path) -> String {
    let status = json!({"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
        "conditions": [{"type": "Ready", "status": "True"}]});
    let nodes = Api::<Node>::all(admin.clone());
    create(&nodes, json!({"metadata": {"name": "node"}, "status": status})).await;
    let kubeconfig = std::fs::read_to_string(kubeconfig).expect("a kubeconfig");
    let secret = json!({"metadata": {"name": "lab"}, "stringData": {"kubeconfig": kubeconfig}});
    create(&Api::<Secret>::namespaced(admin.clone(), PLANES_NAMESPACE), secret).await;
    let provider = json!({"metadata": {"name": "virtual"}, "spec": {"package": hosts::PACKAGE}});
    create(&Api::<ClusterProvider>::all(admin.clone()), provider).await;
    let configs = Api::<HostConfig>::all(admin.clone());
    let spec = json!({"providerRef": "virtual", "host": {"kubeconfigRef": {"name": "lab"}}});
    create(&configs, json!({"metadata": {"name": "lab"}, "spec": spec})).await;
    let address = |host: &HostConfig| host.status.as_ref()?.platform_address.clone();
    address(&wait_for(&configs, "lab", |host| address(host).is_some()).await).expect("an address")
}

/// Grants, uses and revokes access across two replicas. Then copies that cluster before and after killing the leader.
async fn check_failover(admin: &Client, admin_kubeconfig: &Path, leader: Replica, standby: &Replica) {
    let for_pods = add_host(admin, admin_kubeconfig).await;
    let (access, kubeconfig) = setup_access(admin, "revoked").await;
    let clients = [standby.connect(&kubeconfig).await, leader.connect(&kubeconfig).await];
    let maps = clients.clone().map(|client| Api::<ConfigMap>::namespaced(client, "default"));
    create(&maps[0], json!({"metadata": {"name": "m"}})).await;
    assert_eq!(code(maps[1].get("m").await), 200);
    snapshots::take(admin, "revoked").await;
    access.delete("a", &DeleteParams::default()).await.expect("delete succeeds");
    wait_for_deletion(&access, "a").await;
    assert_eq!([list(&clients[0]).await, list(&clients[1]).await], [401, 401]);
    let requests = Api::<ClusterRequest>::namespaced(admin.clone(), "revoked");
    requests.delete("r", &DeleteParams::default()).await.expect("delete succeeds");
    let clusters = Api::<Cluster>::namespaced(admin.clone(), "revoked");
    clusters.delete_collection(&DeleteParams::default(), &ListParams::default()).await.expect("delete succeeds");
    wait_for_code(&clients[0], 404).await;
    assert_eq!(list(&clients[1]).await, 404);

    snapshots::use_by_default(admin, "revoked").await;
    let kept = standby.connect(&setup_access(admin, "kept").await.1).await;
    standby.server.wait_for_log("serving virtual clusters to the Pods of a host").await;
    leader.server.kill();
    TcpStream::connect(for_pods).expect("the standby listens for Pods");
    assert_eq!(list(&kept).await, 200, "the standby serves without a leader");
    shorten_lease(admin).await;
    if is_external() {
        // Admission resumes when the new leader has registered its own webhook address.
        standby.server.wait_for_log(LEADER_MESSAGE).await;
    }
    let (_, kubeconfig) = setup_access(admin, "after").await;
    for copy in [standby.connect(&kubeconfig).await, kept] {
        assert_eq!(code(Api::<ConfigMap>::namespaced(copy, "default").get("m").await), 200);
    }
}

/// Kills the leader, and then deletes one AccessRequest and narrows another.
async fn check_revocation_without_a_leader(admin: &Client, leader: Replica, standby: &Replica) {
    let (to_delete, kubeconfig) = setup_access(admin, "deleted").await;
    let deleted = standby.connect(&kubeconfig).await;
    let (to_narrow, kubeconfig) = setup_access(admin, "narrowed").await;
    let narrowed = standby.connect(&kubeconfig).await;
    let maps = Api::<ConfigMap>::namespaced(deleted.clone(), "default");
    let watch = maps.watch(&WatchParams::default(), "0").await.expect("a watch");
    let holder = lease_holder(admin).await;
    leader.server.kill();
    if is_external() {
        // The webhooks have the leader's own address here, in place of a Service in front of all replicas.
        let mutating = Api::<MutatingWebhookConfiguration>::all(admin.clone());
        mutating.delete("allotment", &DeleteParams::default()).await.expect("delete succeeds");
        let validating = Api::<ValidatingWebhookConfiguration>::all(admin.clone());
        validating.delete("allotment", &DeleteParams::default()).await.expect("delete succeeds");
    }
    assert_eq!([list(&deleted).await, list(&narrowed).await], [200, 200]);

    // kube-apiserver can call deleted webhooks for another moment.
    eventually(async || to_delete.delete("a", &DeleteParams::default()).await.map_err(|error| error.to_string())).await;
    wait_for_code(&deleted, 401).await;
    tokio::time::timeout(TIMEOUT, watch.count()).await.expect("the watch ends");

    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}]);
    let patch = Patch::Merge(json!({"spec": {"permissions": [{"namespace": "default", "rules": rules}]}}));
    to_narrow.patch("a", &PatchParams::default(), &patch).await.expect("patch succeeds");
    wait_for_code(&narrowed, 403).await;
    assert_eq!(code(Api::<ConfigMap>::namespaced(narrowed, "default").list(&ListParams::default()).await), 200);
    assert_eq!(lease_holder(admin).await, holder, "the killed replica still has the Lease");

    shorten_lease(admin).await;
    wait_for_deletion(&to_delete, "a").await;
}

async fn lease_holder(admin: &Client) -> String {
    let leases = Api::<Lease>::namespaced(admin.clone(), "allot-system");
    let lease = leases.get("allot-controllers").await.expect("the Lease exists");
    lease.spec.and_then(|spec| spec.holder_identity).expect("a holder")
}

/// Makes the Lease of a killed leader expire soon.
async fn shorten_lease(admin: &Client) {
    let leases = Api::<Lease>::namespaced(admin.clone(), "allot-system");
    let patch = Patch::Merge(json!({"spec": {"leaseDurationSeconds": 1}}));
    leases.patch("allot-controllers", &PatchParams::default(), &patch).await.expect("the Lease exists");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn replicas_of_allot_up_share_clusters_and_fail_over() {
    embedded_only!("tests `allot up`");
    let installation = Installation::new().await;
    let (env, [leader, standby]) = (&installation.env, installation.start(&["up"]).await);
    let admin = client(&env.path().join("second/kubeconfig")).await;
    let readiness = http::Request::get("/readyz").body(Vec::new()).expect("a request");
    assert_eq!(admin.request_text(readiness).await.expect("the standby is ready"), "ok");

    // A nested control plane is selected by its TLS server name.
    let plane = Plane::create(&admin, "nested").await;
    let nested = standby.connect(&plane.secret("kubeconfig", "value").await).await;
    assert_eq!(list(&nested).await, 200);
    check_failover(&admin, &env.path().join("second/kubeconfig"), leader, &standby).await;
    assert_eq!(list(&nested).await, 200);
    plane.delete().await;

    assert!(standby.server.interrupt().await.success());
    let mut command = allot(env);
    command.args(["up", "--reset", "--listen", "127.0.0.1:0", "--data-dir"]).arg(env.path().join("second"));
    let output = command.output().expect("allot runs");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(11) && text.contains("pass --etcd-servers"), "{text}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn control_plane_deleted_without_a_leader_stops_serving() {
    embedded_only!("tests `allot up`");
    let installation = Installation::new().await;
    let (env, [leader, standby]) = (&installation.env, installation.start(&["up"]).await);
    let admin = client(&env.path().join("second/kubeconfig")).await;
    let (kept, lost) = (Plane::create(&admin, "kept").await, Plane::create(&admin, "lost").await);
    let kept = standby.connect(&kept.secret("kubeconfig", "value").await).await;
    let lost = standby.connect_with(&lost.secret("kubeconfig", "value").await, false).await;
    leader.server.kill();
    let planes = Api::<NestedControlPlane>::namespaced(admin.clone(), "default");
    let strip = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    planes.patch("lost", &PatchParams::default(), &strip).await.expect("patch succeeds");
    planes.delete("lost", &DeleteParams::default()).await.expect("delete succeeds");
    assert_eq!(list(&lost).await, 200);
    shorten_lease(&admin).await;
    standby.server.wait_for_log("a control plane was deleted without its finalizer").await;
    wait_for_code(&lost, 401).await;
    assert_eq!(list(&kept).await, 200);
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn replicas_of_allot_controllers_share_clusters_and_fail_over() {
    external_only!("tests `allot controllers`");
    let installation = Installation::new().await;
    let env = &installation.env;
    env.kubernetes().await;
    let kubeconfig = env.controller_kubeconfig();
    let [leader, standby] =
        installation.start(&["controllers", "--kubeconfig", kubeconfig.to_str().expect("a path")]).await;
    assert!(standby.server.log().contains(STANDBY_MESSAGE), "{}", standby.server.log());
    let admin = client(&env.kubeconfig()).await;
    check_failover(&admin, &env.kubeconfig(), leader, &standby).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn standby_of_allot_up_revokes_access_without_a_leader() {
    embedded_only!("tests `allot up`");
    let installation = Installation::new().await;
    let [leader, standby] = installation.start(&["up"]).await;
    let admin = client(&installation.env.path().join("second/kubeconfig")).await;
    check_revocation_without_a_leader(&admin, leader, &standby).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver"]
async fn standby_of_allot_controllers_revokes_access_without_a_leader() {
    external_only!("tests `allot controllers`");
    let installation = Installation::new().await;
    let env = &installation.env;
    env.kubernetes().await;
    let kubeconfig = env.controller_kubeconfig();
    let [leader, standby] =
        installation.start(&["controllers", "--kubeconfig", kubeconfig.to_str().expect("a path")]).await;
    let admin = client(&env.kubeconfig()).await;
    check_revocation_without_a_leader(&admin, leader, &standby).await;
}

#[tokio::test]
async fn rejects_local_state_together_with_etcd() {
    embedded_only!("tests `allot up`");
    let env = TestEnv::new();
    assert!(Server::start(&env).await.interrupt().await.success());
    // Each check fails before the command connects.
    let unused = TcpListener::bind("127.0.0.1:0").expect("a port");
    let servers = format!("http://{}", unused.local_addr().expect("an address"));
    let check = |data: &str, flags: &[&str], exit_code: i32, message: &str| {
        let mut command = allot(&env);
        command.args(["up", "--listen", "127.0.0.1:0", "--etcd-servers", &servers, "--data-dir"]);
        command.arg(env.path().join(data));
        let output = command.args(flags).output().expect("allot runs");
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(exit_code) && text.contains(message), "{text}");
    };
    check("data", &[], 11, "holds an embedded store");
    check("new", &["--provider-dir", "."], 64, "provider processes keep their data on one machine");
    check("new", &["--controlplane-runtime", "process"], 64, "keep their data on one machine");
}
