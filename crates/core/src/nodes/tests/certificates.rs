//! Which kubelets get certificates.

use k8s_openapi::jiff::Timestamp;
use serde_json::json;

use super::{network, pool, ready_node};
use crate::nodes::certificates::{Approver, RequestState, SigningRequest, Verdict};
use crate::nodes::{Advertised, Node, NodeNetwork};

const KUBEADM: &str = "kubeadm:default-node-token";

pub(super) fn join(node: &str, group: &str) -> SigningRequest {
    let (user, groups) = ("system:bootstrap:abcdef".to_owned(), vec![format!("system:bootstrappers:{group}")]);
    SigningRequest { node: node.to_owned(), user, groups, ..SigningRequest::default() }
}

pub(super) fn from_node(user: &str, node: &str, hosts: &[&str]) -> SigningRequest {
    let (user, hosts): (_, Vec<_>) = (format!("system:node:{user}"), hosts.iter().map(ToString::to_string).collect());
    SigningRequest { node: node.to_owned(), user, is_serving: !hosts.is_empty(), hosts, ..SigningRequest::default() }
}

/// Decides in a cluster whose second pool has `source`, and whose node `one` reports `address`.
fn decide(request: &SigningRequest, source: &str, address: &str) -> &'static str {
    let nodes = [("one", "a", address), ("two", "a", "192.0.2.12"), ("down", "a", ""), ("stray", "gone", "192.0.2.14")];
    let mut nodes =
        nodes.map(|(name, pool, ip)| Node { is_ready: name != "down", ..Node::parse(&ready_node(name, pool, ip)) });
    nodes[0].metadata.creation_timestamp = serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap();
    let now = Timestamp::from_second(100).unwrap();
    let joined = |node, created| SigningRequest { state: RequestState::Issued, created, ..join(node, "pool:uid-a") };
    let advertised = Some(Advertised { host: "api.example".to_owned(), addresses: vec![[203, 0, 113, 1].into()] });
    let approver = Approver {
        pools: &[&pool("a", "manual", json!({})), &pool("b", source, json!({}))],
        nodes: &nodes,
        requests: &[joined("joining", now), joined("deleted", Timestamp::UNIX_EPOCH)],
        network: &NodeNetwork { advertised, ..network() },
        now,
        api_server_hosts: &["192.0.2.1".to_owned(), "kubernetes".to_owned()],
    };
    match approver.decide(request) {
        Verdict::Approve => "approve",
        Verdict::Deny(_) => "deny",
        Verdict::Wait(_) => "wait",
    }
}

#[test]
fn a_token_joins_only_its_own_pool() {
    for (node, group, source, expected) in [
        ("new", "pool:uid-a", "manual", "approve"),
        ("new", "pool:uid-deleted", "manual", "deny"),
        ("new", "pool:uid-b", "local", "deny"),
        ("new", KUBEADM, "manual", "deny"),
        ("new", KUBEADM, "clusterAPI", "approve"),
        ("one", "pool:uid-a", "manual", "deny"),
        ("down", "pool:uid-a", "manual", "approve"),
        ("down", "pool:uid-b", "manual", "deny"),
        ("down", KUBEADM, "clusterAPI", "deny"),
        ("joining", "pool:uid-b", "manual", "deny"),
        ("deleted", "pool:uid-b", "manual", "approve"),
    ] {
        assert_eq!(decide(&join(node, group), source, ""), expected, "{node} with {group}");
    }
}

#[test]
fn a_member_gets_certificates_only_for_itself() {
    for (request, expected) in [
        (from_node("one", "one", &[]), "approve"),
        (from_node("one", "one", &["one", "192.0.2.11"]), "approve"),
        (SigningRequest { created: Timestamp::MAX, ..from_node("one", "one", &["192.0.2.99"]) }, "wait"),
        (from_node("one", "one", &["192.0.2.99"]), "deny"),
        (from_node("one", "two", &[]), "deny"),
        (from_node("stray", "stray", &[]), "wait"),
        (from_node("stray", "stray", &["192.0.2.14"]), "wait"),
        (SigningRequest { is_serving: true, ..join("one", "pool:uid-a") }, "wait"),
    ] {
        assert_eq!(decide(&request, "manual", "192.0.2.11"), expected, "{request:?}");
    }
}

#[test]
fn reporting_an_address_does_not_make_it_the_nodes_own() {
    let claim = |host| decide(&from_node("one", "one", &[host]), "manual", host);
    for host in ["192.0.2.1", "::ffff:192.0.2.1", "10.96.7.7", "127.0.0.2", "Kubernetes.", "*.default", "hook.team.svc"]
    {
        assert_eq!(claim(host), "deny", "{host}");
    }
    assert_eq!(["203.0.113.1", "API.example."].map(claim), ["deny"; 2]);
    assert_eq!(["192.0.2.12", "::ffff:192.0.2.12", "two", "TWO.", "down"].map(claim), ["wait"; 5]);
}
