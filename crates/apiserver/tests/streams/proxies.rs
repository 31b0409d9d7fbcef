//! The Pod and Service proxies.

use allotment_machinery::json;

use super::echo::EchoServer;
use super::{CORE, Cluster, WEBSOCKET, assert_aborted, assert_closed, assert_fails, first_line, text};

#[tokio::test]
async fn forwards_a_request_without_credentials_and_sandboxes_the_response() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    let headers = [
        ("accept", "text/html"),
        ("cookie", "session=1"),
        ("impersonate-user", "alice"),
        ("x-remote-user", "admin"),
        ("connection", "x-hop"),
        ("x-hop", "1"),
        ("x-reply-set-cookie", "session=2"),
        ("x-reply-access-control-allow-origin", "*"),
    ];
    let path = format!("{CORE}/pods/web/proxy/a%2Fb//c/");
    let response = cluster.send("PUT", &format!("{path}?x=1;y"), &headers, "hello").await;
    assert_eq!(response.headers()["x-server"], "echo");
    assert!(response.headers()["content-security-policy"].as_bytes().starts_with(b"sandbox "));
    assert!(["set-cookie", "access-control-allow-origin"].iter().all(|name| !response.headers().contains_key(*name)));
    assert_eq!(text(response).await, "hello");
    let (uri, mut headers) = cluster.forwarded();
    headers.retain(|line| !line.starts_with("x-reply-"));
    assert_eq!(uri, "/a%2Fb//c/?x=1;y");
    assert_eq!(
        headers,
        ["accept: text/html", "content-length: 5", "host: api.test", &format!("x-forwarded-uri: {path}")]
    );
    for method in ["HEAD", "OPTIONS", "DELETE"] {
        assert_eq!(cluster.send(method, &path, &[], "").await.status(), 200, "{method}");
    }
    assert_eq!(cluster.get(&format!("{CORE}/pods/web%2Fproxy/secret")).await.status(), 404);
}

#[tokio::test]
async fn redirects_stay_below_the_proxy() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    let prefix = format!("{CORE}/pods/web:8080/proxy");
    assert_eq!(cluster.get(&format!("{prefix}?a=1")).await.headers()["location"], format!("{prefix}/?a=1"));
    let redirect =
        async |to: &str| cluster.send("GET", &format!("{prefix}/a/b"), &[("x-reply-location", to)], "").await;
    for (target, path) in [
        ("/login?next=/..", "/login?next=/.."),
        ("c/", "/a/c/"),
        ("?page=2", "/a/b?page=2"),
        ("../../../%2e%2e/secrets", "/secrets"),
        ("http://api.test/login", "/login"),
        (&format!("{prefix}/login"), "/login"),
    ] {
        assert_eq!(redirect(target).await.headers()["location"], format!("{prefix}{path}"), "{target}");
    }
    for target in ["https://other.test/", "//other.test/", "/\\other.test", "/..%2F..%2Fsecrets", "data:text/html,a"] {
        assert_fails(redirect(target).await, 502, "attempted to redirect").await;
    }
}

#[tokio::test]
async fn undeclared_port_needs_the_permission_to_forward_ports() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    cluster.host.listen("web", 9000, cluster.echo.address);
    let path = |port: &str| format!("{CORE}/pods/web:{port}/proxy/");
    assert_eq!(cluster.get(&path("9000")).await.status(), 200);
    assert_fails(cluster.get(&path("9001")).await, 503, "error trying to reach service").await;
    assert_fails(cluster.get(&path("http")).await, 400, "invalid pod request").await;
    cluster.allow(&["get"], &["pods/proxy"]).await;
    assert_eq!(cluster.get(&path("8080")).await.status(), 200);
    assert_fails(cluster.get(&path("9000")).await, 403, "cannot create resource \"pods/portforward\"").await;
}

#[tokio::test]
async fn service_proxy_reaches_only_ready_pods_that_the_selector_matches() {
    let cluster = Cluster::start().await;
    cluster.service().await;
    cluster.pod("unready", false).await;
    cluster.pod("other", true).await;
    cluster.fixture.patch(&format!("{CORE}/pods/other"), &json!({"metadata": {"labels": {"app": "db"}}})).await;
    let path = |id: &str| format!("{CORE}/services/{id}/proxy/");
    assert_fails(cluster.get(&path("web:80")).await, 503, "no endpoints available for service \"web\"").await;
    assert_fails(cluster.get(&path("web:81")).await, 503, "no service port 81 found").await;
    assert_fails(cluster.get(&path("absent")).await, 404, "services \"absent\" not found").await;

    let (uid, secure) = (cluster.pod("web", true).await, EchoServer::start(Some(cluster.tls.clone())).await);
    cluster.host.listen("web", 8443, secure.address);
    for id in ["web:80", "web:http", "https:web:443"] {
        assert_eq!(cluster.get(&path(id)).await.status(), 200, "{id}");
    }
    assert_eq!(*cluster.host.dialed.lock().expect("not poisoned"), [8080, 8080, 8443].map(|port| (uid.clone(), port)));

    cluster.fixture.patch(&format!("{CORE}/services/web"), &json!({"spec": {"selector": null}})).await;
    assert_fails(cluster.get(&path("web:80")).await, 503, "it has no selector").await;
}

#[tokio::test]
async fn upgrades_and_long_responses_end_with_their_access() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    let h2c = [("connection", "Upgrade"), ("upgrade", "h2c")];
    assert_eq!(cluster.send("GET", &format!("{CORE}/pods/web/proxy/"), &h2c, "").await.status(), 200);
    let mut tunnel = cluster.tunnel("GET", &format!("{CORE}/pods/web/proxy/socket"), WEBSOCKET).await;
    let mut events = first_line(cluster.get(&format!("{CORE}/pods/web/proxy/events?follow=true")).await).await;
    cluster.allow(&["get"], &["pods"]).await;
    assert_closed(&mut tunnel).await;
    assert_aborted(&mut events).await;
}
