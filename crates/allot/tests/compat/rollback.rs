//! Follows the steps that docs/operations/earlier-releases.md gives for the rollback of an owner's host.

mod visits;

use std::fs;

use allotment_core::loaded_images::LOADED_IMAGES;
use allotment_fields::Fields as _;
use allotment_testkit::simulated_node::SimulatedNode;
use allotment_testutil::polling::eventually;
use kube::Client;
use serde_json::{Value, json};

use crate::DOWNGRADE_RELEASE;
use crate::downgrade::previous;
use crate::fixture::{ALLOT, Fixture};
use crate::objects::{CRDS, create, get, patch, text};

const REQUESTS: &str = "/apis/cluster.openmcp.cloud/v1alpha1";
const HOST: &str = "/apis/virtual.cluster.openmcp.cloud/v1alpha1/providerconfigs/lab";
const CORE: &str = "/api/v1";
const NETWORKING: &str = "/apis/networking.k8s.io/v1";
const GATEWAY_API: &str = "/apis/gateway.networking.k8s.io/v1";
const IMAGE: &str = "/spec/containers/0/image";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "soak(downgrade): needs the last release's binary"]
async fn owners_host_rolls_back_as_documented() {
    let fixture = Fixture::new(DOWNGRADE_RELEASE);
    // The recorded platform has other people, so it cannot have an owner's host.
    let command = format!("up --data-dir personal --listen {}", fixture.address());
    let fixture = fixture.serve(&command).await;
    fs::copy(fixture.path("personal/kubeconfig"), fixture.path("admin.kubeconfig")).expect("copy the kubeconfig");
    let admin = fixture.client("admin").await;
    let host = create_cluster(&fixture, "lab", "").await;
    let _node = SimulatedNode::start(host.clone()).await;
    add_host(&fixture, &admin, &host).await;
    let dev = create_cluster(&fixture, "web", " --pods").await;
    let pinned = load_image(&admin).await;
    use_freedoms(&dev).await;
    run_pod(&dev, "first").await;
    wait_for_copies(&host, CORE, "pods", IMAGE, json!([pinned])).await;
    wait_for_copies(&host, CORE, "services", "/spec/type", json!(["NodePort"])).await;
    wait_for_copies(&host, NETWORKING, "ingresses", "/spec/rules/0/host", json!(["shop.test"])).await;
    wait_for_copies(&host, GATEWAY_API, "grpcroutes", "/spec/parentRefs/0/name", json!(["main"])).await;

    fixture.assert_runs("create host lab --owner-only=false --keep none");
    let owner = get(&admin, HOST).await["spec"]["owner"].take();
    assert_eq!(owner["servesTenants"], json!(true));
    let route = http::Request::delete(format!("{GATEWAY_API}/namespaces/default/grpcroutes/web")).body(Vec::new());
    dev.request_text(route.expect("a valid request")).await.expect("the route exists");
    wait_for_copies(&host, GATEWAY_API, "grpcroutes", "/kind", json!([])).await;

    let fixture = fixture.switch_to(previous()).await.serve(&command).await;
    run_pod(&dev, "second").await;
    // The existing Pod keeps its build.
    wait_for_copies(&host, CORE, "pods", IMAGE, json!([pinned, "web:1"])).await;
    wait_for_copies(&host, CORE, "services", "/spec/type", json!(["ClusterIP"])).await;
    wait_for_copies(&host, NETWORKING, "ingresses", "/spec/rules/0/host", json!([])).await;
    fixture.assert_runs("create host lab --node-ports 1 --yes");
    wait_for_copies(&host, CORE, "services", "/spec/type", json!(["NodePort"])).await;

    let _fixture = fixture.switch_to(ALLOT).await.serve(&command).await;
    assert_eq!(get(&admin, HOST).await["spec"]["owner"], owner);
    run_pod(&dev, "third").await;
    wait_for_copies(&host, CORE, "pods", IMAGE, json!([pinned, "web:1", pinned])).await;
}

async fn create_cluster(fixture: &Fixture, name: &str, flags: &str) -> Client {
    fixture.assert_runs(&format!("create cluster {name} --static --write-kubeconfig {name}.kubeconfig{flags}"));
    fixture.client(name).await
}

/// Returns the reference to a request's Cluster.
async fn cluster_of(admin: &Client, request: &str) -> Value {
    get(admin, &format!("{REQUESTS}/namespaces/default/clusterrequests/{request}")).await["status"]["clusterRef"].take()
}

async fn add_host(fixture: &Fixture, admin: &Client, host: &Client) {
    install_route(host, "HTTPRoute").await;
    install_route(host, "GRPCRoute").await;
    let cluster = cluster_of(admin, "lab").await;
    let [port] = allotment_testkit::ports::unused().expect("a port");
    // An EndpointSlice cannot have a loopback address. Nothing connects to this one.
    fixture.assert_runs(&format!(
        "create host lab --cluster {}/{} --platform-address 192.0.2.1:{port} --domain localhost --ingress-class public \
         --gateway edge/main --ingress-namespace edge --owner-only",
        text(&cluster["namespace"]),
        text(&cluster["name"])
    ));
}

/// Makes the write of `allot load image`, which needs real nodes. Returns the image that the host's Pods get.
async fn load_image(admin: &Client) -> String {
    let cluster = cluster_of(admin, "web").await;
    let path = format!("{REQUESTS}/namespaces/{}/clusters/{}", text(&cluster["namespace"]), text(&cluster["name"]));
    let digest = format!("sha256:{}", "a".repeat(64));
    let record = json!({"docker.io/library/web:1": digest}).to_string();
    assert_eq!(patch(admin, &path, &json!({"metadata": {"annotations": {LOADED_IMAGES: record}}})).await, Ok(()));
    format!("web:1@{digest}")
}

async fn use_freedoms(cluster: &Client) {
    install_route(cluster, "GRPCRoute").await;
    let service = json!({"type": "NodePort", "selector": {"a": "b"}, "ports": [{"port": 80, "nodePort": 30080}]});
    add(cluster, CORE, "services", json!({"metadata": {"name": "web"}, "spec": service})).await;
    let ingress = json!({"rules": [{"host": "shop.test"}]});
    add(cluster, NETWORKING, "ingresses", json!({"metadata": {"name": "web"}, "spec": ingress})).await;
    let route = json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "GRPCRoute", "metadata": {"name": "web"},
        "spec": {"parentRefs": [{"name": "main"}], "rules": [{"backendRefs": [{"name": "web", "port": 80}]}]}});
    add(cluster, GATEWAY_API, "grpcroutes", route).await;
}

async fn run_pod(cluster: &Client, name: &str) {
    let pod = json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "web", "image": "web:1"}]}});
    add(cluster, CORE, "pods", pod).await;
}

/// Creates an object in the namespace `default`, as soon as the cluster and its host are available.
async fn add(cluster: &Client, api: &str, resource: &str, object: Value) {
    eventually(async || create(cluster, &format!("{api}/namespaces/default/{resource}"), &object).await).await;
}

/// Installs a kind of route that accepts any fields.
async fn install_route(client: &Client, kind: &str) {
    let plural = format!("{}s", kind.to_lowercase());
    let version = json!({"name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}});
    let metadata = json!({"name": format!("{plural}.gateway.networking.k8s.io"),
        "annotations": {"api-approved.kubernetes.io": "unapproved"}});
    let spec = json!({"group": "gateway.networking.k8s.io", "scope": "Namespaced",
        "names": {"kind": kind, "plural": plural}, "versions": [version]});
    assert_eq!(create(client, CRDS, &json!({"metadata": metadata, "spec": spec})).await, Ok(()));
}

/// Waits until the host's copies from the namespace `default` have these values at a JSON pointer.
async fn wait_for_copies(host: &Client, api: &str, resource: &str, pointer: &str, expected: Value) {
    let is_from_default = |copy: &&Value| {
        copy.entry("metadata.annotations", "virtual.allotment.dev/source").is_some_and(|it| it.contains("/default/"))
    };
    eventually(async || {
        let list = get(host, &format!("{api}/{resource}")).await;
        let copies = list.list("items").iter().filter(is_from_default);
        let values: Value = copies.map(|copy| copy.pointer(pointer).cloned().unwrap_or_default()).collect();
        if values == expected { Ok(()) } else { Err(format!("the host's {resource} have {values}")) }
    })
    .await;
}
