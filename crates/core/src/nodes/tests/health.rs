//! Which node holds an address, and what the platform reports about nodes.

use allotment_api::nodes::names::{ADDRESS_LABEL, PROBLEM};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::certificates::{from_node, join};
use super::{merge, network, pool, ready_node};
use crate::nodes::addresses::{desired_label, has_moved};
use crate::nodes::certificates::{Approver, RequestState, SigningRequest};
use crate::nodes::{Node, health};

const SHARED: &str = "10.0.2.15";

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Returns a node with an address label, and a status of its condition `Ready`.
fn node(name: &str, created: i64, address: &str, label: Option<&str>, ready: &str) -> Node {
    let mut node = ready_node(name, "a", address);
    merge(
        &mut node,
        &json!({"metadata": {"creationTimestamp": at(created).to_string(), "labels": {ADDRESS_LABEL: label}}}),
    );
    node["status"]["conditions"][0]["status"] = json!(ready);
    Node::parse(&node)
}

fn pod(add_on: &str, node: &str, unready_since: i64, state: &Value) -> Value {
    let ready = json!({"type": "Ready", "status": "False", "lastTransitionTime": at(unready_since).to_string()});
    json!({"metadata": {"labels": {"k8s-app": add_on}}, "spec": {"nodeName": node},
        "status": {"conditions": [ready], "containerStatuses": [{"image": "proxy:1", "state": state}]}})
}

/// Returns the problem of the first node at second 100.
fn diagnose(nodes: &[Node], requests: &[SigningRequest], pods: &[Value]) -> String {
    let (pools, network) = (&[&pool("a", "manual", json!({}))], &network());
    let cluster = Approver { pools, nodes, requests, network, api_server_hosts: &[], now: at(100) };
    health::diagnose(&cluster, &nodes[0], pods).map_or("none".to_owned(), |it| format!("{}: {it}", it.reason.as_str()))
}

#[test]
fn one_node_holds_an_address() {
    for (case, (old_label, old_ready), young_label, expected) in [
        ("both join", (None, "True"), None, [SHARED, "conflict"]),
        ("neither has a Pod network", (None, "False"), None, [SHARED, "conflict"]),
        ("the older one moves", (Some("10.0.2.9"), "True"), Some(SHARED), ["conflict", SHARED]),
        ("the holder is offline", (Some(SHARED), "Unknown"), Some("conflict"), [SHARED, SHARED]),
        ("the holder returns", (Some(SHARED), "True"), Some(SHARED), [SHARED, "conflict"]),
    ] {
        let nodes = [node("old", 1, SHARED, old_label, old_ready), node("a-young", 2, SHARED, young_label, "True")];
        assert_eq!(nodes.each_ref().map(|it| desired_label(&nodes, it).unwrap()), expected, "{case}");
    }
    let twins = ["a", "b"].map(|name| node(name, 1, SHARED, None, "True"));
    assert_eq!(twins.each_ref().map(|it| desired_label(&twins, it).unwrap()), [SHARED, "conflict"]);
}

#[test]
fn a_node_named_like_an_address_does_not_take_it() {
    let nodes = [node("one", 1, SHARED, Some(SHARED), "True"), node(SHARED, 2, SHARED, None, "True")];
    assert_eq!(nodes.each_ref().map(|it| desired_label(&nodes, it).unwrap()), [SHARED, "conflict"]);
}

#[test]
fn add_ons_restart_when_their_node_gets_another_address() {
    let moves = |old, new| has_moved(&node("one", 1, SHARED, old, "True"), Some(new));
    assert!(moves(Some("10.0.2.9"), SHARED) && moves(Some("conflict"), SHARED));
    assert!(!moves(None, SHARED) && !moves(Some(SHARED), SHARED) && !moves(Some(SHARED), "conflict"));
}

#[test]
fn a_conflict_names_the_holder() {
    let nodes = [node("two", 2, SHARED, None, "True"), node("one", 1, SHARED, None, "True")];
    assert!(diagnose(&nodes, &[], &[]).starts_with("AddressConflict: node one already has the address 10.0.2.15"));
}

#[test]
fn a_node_of_no_pool_must_join_again() {
    let stray = Node::parse(&ready_node("two", "typo", SHARED));
    assert!(diagnose(&[stray, node("one", 0, SHARED, None, "True")], &[], &[]).contains("belongs to no valid pool"));
}

#[test]
fn the_last_request_of_a_kubelet_decides() {
    let denied = || RequestState::Denied("it is reserved".to_owned());
    for (requests, expected) in [
        (
            vec![(99, denied())],
            "CertificateDenied: the kubelet gets no serving certificate, which logs and exec need: it is",
        ),
        (vec![(20, denied()), (30, RequestState::Issued)], "none"),
        (vec![(5, denied())], "none"),
        (vec![(99, RequestState::Pending)], "none"),
        (vec![(20, RequestState::Pending)], "node two holds two"),
        (vec![(20, RequestState::Approved)], "has not signed it"),
    ] {
        let request =
            |(created, state)| SigningRequest { created: at(created), state, ..from_node("one", "one", &["two"]) };
        let requests: Vec<_> = requests.into_iter().map(request).collect();
        let mut nodes = [node("one", 10, SHARED, None, "True"), node("two", 10, "10.0.2.16", None, "True")];
        nodes[0].addresses.push("two".to_owned());
        let problem = diagnose(&nodes, &requests, &[]);
        assert!(problem.contains(expected), "{requests:?}: {problem}");
    }
}

#[test]
fn an_add_on_that_stays_unready_is_a_problem_of_its_node() {
    let (running, pulling) = (json!({"running": {}}), json!({"waiting": {"reason": "ErrImagePull"}}));
    for (pod, ready, expected) in [
        (pod("konnectivity-agent", "one", 10, &running), "True", "let the machine reach 192.0.2.1:8132"),
        (pod("konnectivity-agent", "one", 99, &running), "True", "none"),
        (pod("konnectivity-agent", "one", 10, &running), "Unknown", "none"),
        (pod("konnectivity-agent", "two", 10, &running), "True", "none"),
        (pod("kube-proxy", "one", 10, &pulling), "True", "kube-proxy cannot pull proxy:1"),
        (pod("kube-proxy", "one", 10, &running), "True", "kube-proxy is not ready"),
    ] {
        let problem = diagnose(&[node("one", 1, SHARED, None, ready)], &[], &[pod]);
        assert!(problem.contains(expected), "{problem}");
    }
    let nodes = [node("down", 1, "", None, "Unknown"), node("up", 1, "", None, "True")];
    let pods = ["down", "up"].map(|name| pod("kube-proxy", name, 10, &running));
    assert_eq!([&pods[..1], &pods].map(|pods| health::blocking_node(pods, &nodes).unwrap().name()), ["down", "up"]);
}

#[test]
fn a_denied_join_is_reported_until_it_succeeds_or_is_old() {
    let denied = SigningRequest { state: RequestState::Denied("no pool".to_owned()), ..join("one", "other") };
    let user = "system:bootstrap:second".to_owned();
    let joined = SigningRequest { created: at(5), state: RequestState::Issued, user, ..join("one", "pool:uid-a") };
    let requests = [denied, joined];
    assert_eq!(health::denied_joins(&requests[..1], at(10))[0].message, "a machine cannot join: no pool");
    assert_eq!(health::denied_joins(&requests, at(10)), []);
    assert_eq!(health::denied_joins(&requests[..1], at(1000)), []);
}

#[test]
fn a_solved_problem_is_removed_once() {
    let mut object = ready_node("one", "a", SHARED);
    merge(&mut object, &json!({"metadata": {"annotations": {PROBLEM: "old"}}}));
    let patch = health::patch(&Node::parse(&object), Some(SHARED), None).unwrap();
    merge(&mut object, &patch);
    assert_eq!(Node::parse(&object).problem(), None);
    assert_eq!(health::patch(&Node::parse(&object), Some(SHARED), None), None);
}
