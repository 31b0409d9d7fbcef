//! Previews that a visit wakes. No ingress controller runs, so the tests read the host's routes, and send their requests
//! straight to the listener.

mod argo_cd;
mod envoy;
mod failures;
mod host_faults;
mod idle_times;
mod listener;
mod preview;
mod protection;
mod writes;

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

use allotment_fields::Fields as _;
use futures::future::join_all;
use serde_json::{Value, json};

use self::listener::{Listener, Visitor};
use self::preview::{Backend, Preview, REWRITE, SSL_REDIRECT, add_host, http_route, ingress};
use super::host::Host;
use super::until;
use crate::garden::Verb;
use crate::harness::{eventually, kube_apiserver_in_soak};
use crate::teams::Fixture;

/// The time after which the listener redirects a program although its Pods have not started.
const WAIT_TIMEOUT: Duration = Duration::from_secs(14);

#[tokio::test(flavor = "multi_thread")]
async fn copy_starts_asleep_and_a_visit_starts_only_its_new_version() {
    kube_apiserver_in_soak!();
    let fixture = Fixture::new().await;
    let host = add_host(&fixture, "lab").await;
    let listener = Listener::of(&fixture, "lab").await;
    let jane = fixture.member("jane", "--team shop");
    Preview::awake(&fixture, &host, "main").await;
    jane.can("create snapshot golden --cluster main", "");

    let preview = Preview::connect(&fixture, "pr", "--from golden --asleep --wake-on-visit").await;
    preview.wait_for_reason("Idle").await;
    preview.wait_for_routes(&host, Backend::Listener).await;
    assert_routes_only_reach_the_listener(&preview, &host, &listener).await;
    assert_own_routes_are_unchanged(&preview).await;
    preview.wait_for_url().await;

    let activity = preview.activity().await;
    assert_eq!(listener.visit("unknown.apps.test", Visitor::Program, "/").await.status, 404);
    for path in ["/robots.txt", "/favicon.ico"] {
        listener.visit(&preview.host_name, Visitor::Program, path).await;
    }
    preview.set_image("Deployment", "main", "main:2").await;
    preview.wait_for_stopped_pods(&["main:2"]).await;
    assert_eq!(preview.activity().await, activity, "only a visit is activity");
    assert_eq!(preview.copies(&host, "v1", "Pod").await, Vec::<Value>::new());

    // The Pods cannot start yet, so the browser must get the page.
    let paused = host.pause().await;
    let programs = join_all((0..20).map(|number| assert_redirected(&listener, &preview, &host, number)));
    let browser = async {
        preview.wait_for_reason("Waking").await;
        let page = listener.visit(&preview.host_name, Visitor::Browser, "/").await;
        assert_eq!(page.status, 503, "{page:?}");
        assert!(page.header("content-type").starts_with("text/html"), "{page:?}");
        preview.wait_for_routes(&host, Backend::Listener).await;
        drop(paused);
    };
    tokio::join!(programs, browser);

    preview.wait_for_routes(&host, Backend::Pods).await;
    assert_eq!(host.count_starts("main:2").await, 1);
    assert_eq!(host.count_starts("main:1").await, 1, "only the source runs the old version");
    assert_eq!(preview.ingress_copy(&host).await.entry("metadata.annotations", REWRITE), Some("/$2"));
    assert!(preview.route_copy(&host).await.to_string().contains("URLRewrite"));
    assert_own_routes_are_unchanged(&preview).await;
    assert_pods_cannot_reach_the_listener(&preview, &host, &listener).await;
}

/// Sends a GET or a POST, which waits for the Pods.
async fn assert_redirected(listener: &Listener, preview: &Preview, host: &Host, number: usize) {
    let visitor = if number.is_multiple_of(2) { Visitor::Program } else { Visitor::Form };
    let target = format!("/api/orders?number={number}");

    let sent = Instant::now();
    let response = listener.visit(&preview.host_name, visitor, &target).await;
    if sent.elapsed() < WAIT_TIMEOUT {
        assert_eq!(host.count_starts("main:2").await, 1, "the redirect has come before the Pod");
    }

    assert_eq!(response.status, 307, "{response:?}");
    assert_eq!(response.header("location"), target);
    assert_eq!(response.header("cache-control"), "no-store");
    assert_eq!(response.header("connection"), "close");
}

/// The listener must see the visitor's own path, because it redirects to that.
async fn assert_routes_only_reach_the_listener(preview: &Preview, host: &Host, listener: &Listener) {
    let ingress = preview.ingress_copy(host).await;
    assert_eq!(ingress.entry("metadata.annotations", REWRITE), None);
    assert_eq!(ingress.entry("metadata.annotations", SSL_REDIRECT), Some("false"));
    let route = preview.route_copy(host).await;
    let rule = &route["spec"]["rules"][0];
    assert_eq!(rule["matches"], http_route("")["spec"]["rules"][0]["matches"]);
    assert!(rule.list("filters").is_empty(), "{rule}");

    let is_for_visits = |object: &&Value| object["metadata"]["name"] == "visits";
    let slices = async || preview.copies(host, "discovery.k8s.io/v1", "EndpointSlice").await;
    until("the Service has endpoints", async || slices().await.iter().any(|slice| is_for_visits(&slice))).await;
    let slices = slices().await;
    let slice = slices.iter().find(is_for_visits).expect("an EndpointSlice");
    assert_eq!(slice["endpoints"][0]["addresses"], json!([listener.published.ip()]));
    assert_eq!(slice["ports"][0]["port"], listener.published.port());
    let endpoints = async || preview.copies(host, "v1", "Endpoints").await.into_iter().find(|it| is_for_visits(&it));
    let endpoints = eventually(async || endpoints().await.ok_or("the Service has no Endpoints")).await;
    assert_eq!(endpoints["subsets"][0]["addresses"], json!([{"ip": listener.published.ip()}]));
    assert_eq!(endpoints["subsets"][0]["ports"][0]["port"], listener.published.port());
    let services = preview.copies(host, "v1", "Service").await;
    let service = services.iter().find(is_for_visits).expect("a Service");
    assert_eq!(service["spec"]["selector"], Value::Null);
}

async fn assert_own_routes_are_unchanged(preview: &Preview) {
    let original = ingress("main");
    let current = preview.user.can(Verb::Get, &original).await;
    assert_eq!(current["spec"]["rules"][0]["http"], original["spec"]["rules"][0]["http"]);
    assert_eq!(current.entry("metadata.annotations", REWRITE), Some("/$2"));
    let original = http_route("main");
    assert_eq!(preview.user.can(Verb::Get, &original).await["spec"], original["spec"]);
}

async fn assert_pods_cannot_reach_the_listener(preview: &Preview, host: &Host, listener: &Listener) {
    let policies = preview.copies(host, "networking.k8s.io/v1", "NetworkPolicy").await;
    let rules: Vec<&Value> = policies.iter().flat_map(|policy| policy.list("spec.egress")).collect();
    // This shows that the check can read the rules.
    assert!(rules.iter().any(|rule| allows(rule, listener.platform)), "Pods cannot reach their API: {rules:?}");
    for rule in rules {
        assert!(!allows(rule, listener.published), "{rule} allows {}", listener.published);
    }
}

/// Returns whether an egress rule allows TCP connections to an address that is no Pod's.
fn allows(rule: &Value, address: SocketAddrV4) -> bool {
    let has_address = |peer: &Value| {
        let is_excepted = peer.list("ipBlock.except").iter().any(|range| contains(range, *address.ip()));
        contains(peer.field("ipBlock.cidr"), *address.ip()) && !is_excepted
    };
    let has_port = |port: &Value| {
        let first = port["port"].as_u64().unwrap_or(0);
        let last = port["endPort"].as_u64().or(port["port"].as_u64()).unwrap_or(u64::MAX);
        port["protocol"] == "TCP" && (first..=last).contains(&u64::from(address.port()))
    };
    // An empty list allows everything.
    let allows_address = rule.list("to").is_empty() || rule.list("to").iter().any(has_address);
    let allows_port = rule.list("ports").is_empty() || rule.list("ports").iter().any(has_port);
    allows_address && allows_port
}

fn contains(cidr: &Value, address: Ipv4Addr) -> bool {
    let Some((network, length)) = cidr.as_str().and_then(|cidr| cidr.split_once('/')) else { return false };
    let Ok(network) = network.parse::<Ipv4Addr>() else { return false };
    let common_bits = (network.to_bits() ^ address.to_bits()).leading_zeros();
    common_bits >= length.parse::<u32>().expect("a prefix length")
}
