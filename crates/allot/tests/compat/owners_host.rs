//! Uses the freedoms of the owner's host on a personal platform, and then gives another person access.

use allotment_fields::Fields as _;
use allotment_testkit::simulated_node::SimulatedNode;
use allotment_testutil::polling::eventually;
use kube::Client;
use serde_json::json;

use crate::checks::DATA;
use crate::conditions::wait_for;
use crate::fixture::Fixture;
use crate::objects::{create, get};

pub(crate) async fn owners_host_keeps_its_freedoms_until_it_is_shared(fixture: Fixture) {
    let fixture = fixture.start(DATA).await;
    let host = fixture.client("laptop").await;
    let cluster = fixture.client("dev").await;
    let _node = SimulatedNode::start(host.clone()).await;

    // A tenant could use neither this host name nor the recorded one.
    let ingress = json!({"metadata": {"name": "blog"}, "spec": {"rules": [{"host": "blog.test"}]}});
    eventually(async || create(&cluster, "/apis/networking.k8s.io/v1/namespaces/default/ingresses", &ingress).await)
        .await;
    wait_for_host_names(&host, &["blog.test", "shop.test"]).await;
    let hosts = fixture.output("get hosts");
    assert!(hosts.contains("OwnerOnly"), "{hosts}");

    // The owner had chosen to keep only the freedom `node-ports`.
    fixture.assert_runs("share cluster dev --with bob --write-kubeconfig bob.kubeconfig");
    wait_for_host_names(&host, &[]).await;
    let spec = json!({"type": "NodePort", "selector": {"app": "blog"}, "ports": [{"port": 80, "nodePort": 30081}]});
    let service = json!({"metadata": {"name": "blog"}, "spec": spec});
    assert_eq!(create(&cluster, "/api/v1/namespaces/default/services", &service).await, Ok(()));
    assert_eq!(list_node_ports(&host).await, [30080, 30081]);
}

/// Waits until the host publishes exactly these names, which are sorted.
async fn wait_for_host_names(host: &Client, expected: &[&str]) {
    wait_for(host, "/apis/networking.k8s.io/v1/ingresses", |ingresses| {
        let rules = ingresses.list("items").iter().flat_map(|ingress| ingress.list("spec.rules"));
        let mut names: Vec<&str> = rules.map(|rule| rule.text("host")).collect();
        names.sort_unstable();
        names == expected
    })
    .await;
}

async fn list_node_ports(host: &Client) -> Vec<i64> {
    let services = get(host, "/api/v1/services").await;
    let ports = services.list("items").iter().flat_map(|service| service.list("spec.ports"));
    let mut numbers: Vec<i64> = ports.filter_map(|port| port.int("nodePort")).collect();
    numbers.sort_unstable();
    numbers
}
