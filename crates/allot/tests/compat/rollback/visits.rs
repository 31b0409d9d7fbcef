//! The last release has no listener for visits, so it must return the routes of previews to their Pods.

use std::fs;
use std::net::SocketAddr;

use allotment_fields::Fields as _;
use allotment_testkit::simulated_node::SimulatedNode;
use allotment_testutil::polling::eventually;
use kube::Client;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::{CORE, HOST, NETWORKING, REQUESTS, add, create_cluster, run_pod};
use crate::DOWNGRADE_RELEASE;
use crate::downgrade::previous;
use crate::fixture::{ALLOT, Fixture};
use crate::objects::get;

/// The place that an Ingress of the host leads to.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Backend {
    Listener,
    Pods,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(downgrade): needs the last release's binary"]
async fn last_release_returns_the_routes_of_previews_and_loses_nothing() {
    let fixture = Fixture::new(DOWNGRADE_RELEASE);
    let command = format!("up --data-dir previews --listen {}", fixture.address());
    let fixture = fixture.serve(&command).await;
    fs::copy(fixture.path("previews/kubeconfig"), fixture.path("admin.kubeconfig")).expect("copy the kubeconfig");
    let admin = fixture.client("admin").await;
    let host = create_cluster(&fixture, "lab", "").await;
    let _node = SimulatedNode::start(host.clone()).await;
    let [port] = allotment_testkit::ports::unused().expect("a port");
    // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
    fixture.assert_runs(&format!(
        "create host lab --host-kubeconfig lab.kubeconfig --platform-address 192.0.2.1:{port} --domain apps.test \
         --ingress-class public --ingress-namespace edge"
    ));
    wait_for_listener(&admin).await;

    let asleep = deploy(&fixture, "asleep", " --pods --asleep --wake-on-visit").await;
    let listening = deploy(&fixture, "listening", " --pods").await;
    fixture.assert_runs("sleep cluster listening --wake-on-visit --after-idle 2s");
    wait_for_reason(&admin, "listening", "AwaitingVisit").await;
    // The second idle time now outlasts the test.
    fixture.assert_runs("sleep cluster listening --wake-on-visit --after-idle 1h");
    wait_for_route(&host, "asleep", Backend::Listener).await;
    wait_for_route(&host, "listening", Backend::Listener).await;
    let running = pods_of(&host, "listening").await;
    assert_eq!(running.len(), 1);
    let state = async || [observe(&admin, &asleep, "asleep").await, observe(&admin, &listening, "listening").await];
    let before = state().await;

    let fixture = fixture.switch_to(previous()).await.serve(&command).await;
    wait_for_route(&host, "asleep", Backend::Pods).await;
    wait_for_route(&host, "listening", Backend::Pods).await;
    assert_eq!(pods_of(&host, "listening").await, running);

    let _fixture = fixture.switch_to(ALLOT).await.serve(&command).await;
    let route = wait_for_route(&host, "asleep", Backend::Listener).await;
    wait_for_route(&host, "listening", Backend::Pods).await;
    assert_eq!(state().await, before);
    assert_eq!(pods_of(&host, "listening").await, running);
    assert_eq!(pods_of(&host, "asleep").await, Vec::<Value>::new());

    let name = route["spec"]["rules"][0]["host"].as_str().expect("a host name");
    eventually(async || {
        let status = visit(wait_for_listener(&admin).await, name).await.map_err(|error| error.to_string())?;
        if pods_of(&host, "asleep").await.len() == 1 { Ok(()) } else { Err(format!("no Pod after {status}")) }
    })
    .await;
}

/// Creates a cluster with a Pod, and with an Ingress whose path is the cluster's name.
async fn deploy(fixture: &Fixture, name: &str, flags: &str) -> Client {
    let cluster = create_cluster(fixture, name, flags).await;
    run_pod(&cluster, "web").await;
    let spec = json!({"selector": {"app": "web"}, "ports": [{"port": 80}]});
    add(&cluster, CORE, "services", json!({"metadata": {"name": "web"}, "spec": spec})).await;
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let path = json!({"path": format!("/{name}"), "pathType": "Prefix", "backend": backend});
    let spec = json!({"rules": [{"http": {"paths": [path]}}]});
    add(&cluster, NETWORKING, "ingresses", json!({"metadata": {"name": "web"}, "spec": spec})).await;
    cluster
}

/// Returns what a rollback must keep of a preview.
async fn observe(admin: &Client, cluster: &Client, name: &str) -> Value {
    let pod = get(cluster, &format!("{CORE}/namespaces/default/pods/web")).await;
    let ingress = get(cluster, &format!("{NETWORKING}/namespaces/default/ingresses/web")).await;
    let request = request(admin, name).await;
    json!({"request": request["spec"], "pod": pod["metadata"]["uid"], "ingress": ingress["spec"]})
}

async fn request(admin: &Client, name: &str) -> Value {
    get(admin, &format!("{REQUESTS}/namespaces/default/clusterrequests/{name}")).await
}

async fn wait_for_reason(admin: &Client, name: &str, reason: &str) {
    eventually(async || {
        let found = request(admin, name).await;
        let has_reason = found.list("status.conditions").iter().any(|condition| condition["reason"] == reason);
        if has_reason { Ok(()) } else { Err(found) }
    })
    .await;
}

/// Waits until visits can wake the host's clusters, and returns the address on which the platform listens for them.
async fn wait_for_listener(admin: &Client) -> SocketAddr {
    let is_passed = |condition: &Value| condition["type"] == "Visits" && condition["status"] == "True";
    let config = eventually(async || {
        let config = get(admin, HOST).await;
        if config.list("status.conditions").iter().any(is_passed) { Ok(config) } else { Err(config) }
    })
    .await;
    let address = |field: &str| config.text(field).parse::<SocketAddr>().expect(field);
    let bound = SocketAddr::new(address("status.listenAddress").ip(), address("status.visitAddress").port());
    assert!(bound.ip().is_loopback(), "the platform listens on {bound}");
    bound
}

/// Waits for the host's copy of a cluster's Ingress.
async fn ingress_of(host: &Client, name: &str) -> Value {
    let path = json!(format!("/{name}"));
    eventually(async || {
        let all = get(host, &format!("{NETWORKING}/ingresses")).await;
        let copy = all.list("items").iter().find(|copy| first_path(copy)["path"] == path);
        copy.cloned().ok_or_else(|| format!("the host has no Ingress of {name}"))
    })
    .await
}

fn first_path(ingress: &Value) -> &Value {
    &ingress["spec"]["rules"][0]["http"]["paths"][0]
}

/// Waits until the host's copy of a cluster's Ingress leads to a backend, and returns the copy.
async fn wait_for_route(host: &Client, name: &str, expected: Backend) -> Value {
    eventually(async || {
        let copy = ingress_of(host, name).await;
        let is_listener = first_path(&copy)["backend"]["service"]["name"] == "visits";
        let backend = if is_listener { Backend::Listener } else { Backend::Pods };
        if backend == expected { Ok(copy) } else { Err(format!("the Ingress of {name} leads to {backend:?}")) }
    })
    .await
}

/// Returns the UIDs of the host's Pods that run a cluster's application.
async fn pods_of(host: &Client, name: &str) -> Vec<Value> {
    let ingress = ingress_of(host, name).await;
    let all = get(host, &format!("{CORE}/namespaces/{}/pods", ingress.text("metadata.namespace"))).await;
    let pods = all.list("items").iter().filter(|pod| pod["spec"]["containers"][0]["image"] == "web:1");
    pods.map(|pod| pod["metadata"]["uid"].clone()).collect()
}

/// Sends a browser's request, which does not wait for the Pods, and returns the status line.
async fn visit(listener: SocketAddr, name: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(listener).await?;
    stream.write_all(format!("GET / HTTP/1.1\r\nHost: {name}\r\nAccept: text/html\r\n\r\n").as_bytes()).await?;
    let mut status = String::new();
    BufReader::new(stream).read_line(&mut status).await?;
    Ok(status)
}
