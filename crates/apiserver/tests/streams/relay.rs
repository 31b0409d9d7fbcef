//! Logs, `exec`, `attach` and port forwarding.

use std::time::Duration;

use allotment_apiserver::listener::Limits;
use allotment_machinery::json;
use allotment_store::Tenant;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::echo::FAREWELL;
use super::{
    CLUSTER, CORE, Cluster, SPDY, WEBSOCKET, assert_aborted, assert_closed, assert_echoes, assert_fails, first_line,
    header_lines, soon,
};

fn path(subresource: &str) -> String {
    format!("{CORE}/pods/web/{subresource}")
}

#[tokio::test]
async fn log_sends_only_known_parameters_and_streams_without_compression() {
    let cluster = Cluster::start().await;
    let uid = cluster.pod("web", true).await;
    let log = path("log?follow=true&tailLines=3&insecureSkipTLSVerifyBackend=true&other=1");
    let response = cluster.send("GET", &log, &[("accept-encoding", "gzip"), ("accept", "text/plain")], "").await;
    assert_eq!(response.headers()["content-type"], "text/plain");
    assert!(response.headers().contains_key("warning") && !response.headers().contains_key("x-server"));
    let body = first_line(response).await;
    assert_eq!(cluster.forwarded(), (format!("/{uid}/log?follow=true&tailLines=3&container=app"), Vec::new()));
    drop(body);
    soon(cluster.echo.connections.wait()).await;
}

#[tokio::test]
async fn errors_use_the_names_of_the_tenant() {
    let cluster = Cluster::start().await;
    cluster.pod("starting", false).await;
    cluster.pod("web", true).await;
    let message = "container \"app\" in pod \"starting\" of default is waiting to start";
    assert_fails(cluster.get(&format!("{CORE}/pods/starting/log")).await, 400, message).await;
    assert_fails(cluster.get(&format!("{CORE}/pods/absent/log")).await, 404, "pods \"absent\" not found").await;
    assert_fails(cluster.get(&path("log?container=injected")).await, 400, "container injected is not valid").await;
    assert_fails(cluster.get(&path("log?tailLines=-1")).await, 422, "tailLines").await;
    assert_fails(cluster.get(&path("exec?command=sh")).await, 400, "Upgrade request required").await;
    assert_fails(cluster.send("GET", &path("portforward?ports=0"), WEBSOCKET, "").await, 400, "as a port").await;
    let unscheduled = json!({"metadata": {"name": "new"}, "spec": {"containers": [{"name": "app", "image": "app"}]}});
    cluster.fixture.create(&format!("{CORE}/pods"), unscheduled).await;
    assert_eq!(cluster.get(&format!("{CORE}/pods/new/log")).await.status(), 204);
    let exec = cluster.send("POST", &format!("{CORE}/pods/new/exec"), SPDY, "").await;
    assert_fails(exec, 400, "pod new does not have a host assigned").await;
    assert!(cluster.echo.last_request().is_none());
}

#[tokio::test]
async fn upgrades_carry_no_credentials() {
    let cluster = Cluster::start().await;
    let uid = cluster.pod("web", true).await;
    let extra = [
        ("x-stream-protocol-version", "v4.channel.k8s.io"),
        ("x-stream-protocol-version", "v3.channel.k8s.io"),
        ("impersonate-user", "alice"),
        ("cookie", "session=1"),
    ];
    let exec = path("exec?command=sh&command=a%26tty%3D1+b&stdout=1&tty=false&other=1");
    let response = cluster.send("POST", &exec, &[SPDY, &extra].concat(), "").await;
    let (status, lines) = (response.status(), header_lines(response.headers()));
    assert!(status == 101 && lines.contains(&"x-stream-protocol-version: v4.channel.k8s.io".to_owned()), "{lines:?}");
    assert!(!response.headers().contains_key("x-server"));
    let (uri, headers) = cluster.forwarded();
    assert_eq!(uri, format!("/{uid}/exec?command=sh&command=a%26tty%3D1%20b&stdout=true&container=app"));
    let versions = ["x-stream-protocol-version: v3.channel.k8s.io", "x-stream-protocol-version: v4.channel.k8s.io"];
    assert_eq!(headers, [["connection: Upgrade", "upgrade: SPDY/3.1"], versions].concat());

    let protocols = ("sec-websocket-protocol", "base64url.bearer.authorization.k8s.io.c2VjcmV0, v5.channel.k8s.io");
    cluster.tunnel("GET", &path("attach?stdin=true&command=sh"), &[WEBSOCKET, &[protocols]].concat()).await;
    let (uri, headers) = cluster.forwarded();
    assert_eq!(uri, format!("/{uid}/attach?stdin=true&container=app"));
    assert_eq!(headers, ["connection: Upgrade", "sec-websocket-protocol: v5.channel.k8s.io", "upgrade: websocket"]);

    cluster.tunnel("GET", &path("portforward?ports=80,81&ports=82"), WEBSOCKET).await;
    assert_eq!(cluster.forwarded().0, format!("/{uid}/portforward?ports=80%2C81%2C82"));

    cluster.tunnel("GET", &path("log"), &[WEBSOCKET, &[protocols]].concat()).await;
    assert_eq!(cluster.forwarded(), (format!("/{uid}/log?container=app"), headers));
}

#[tokio::test]
async fn tunnel_delivers_all_output_after_the_input_ends() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    let (mut output, mut input) = tokio::io::split(cluster.tunnel("POST", &path("exec"), SPDY).await);
    let (data, mut received) = ((0..1_000_000_u32).map(|index| (index % 251) as u8).collect::<Vec<_>>(), Vec::new());
    let write = async {
        input.write_all(&data).await?;
        input.shutdown().await
    };
    soon(async { tokio::try_join!(write, output.read_to_end(&mut received)) }).await.expect("copied");
    assert!(received == [&data, FAREWELL].concat());
    soon(cluster.echo.connections.wait()).await;
}

#[tokio::test]
async fn websocket_needs_create_for_as_long_as_it_is_open() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    let mut exec = cluster.tunnel("GET", &path("exec"), WEBSOCKET).await;
    let mut log = first_line(cluster.get(&path("log?follow=true")).await).await;
    cluster.allow(&["get", "create"], &["pods/exec", "pods/log"]).await;
    assert_echoes(&mut exec).await;

    cluster.allow(&["get"], &["*"]).await;
    assert_closed(&mut exec).await;
    for subresource in ["exec", "attach", "portforward"] {
        let message = format!("cannot create resource \"pods/{subresource}\"");
        assert_fails(cluster.send("GET", &path(subresource), WEBSOCKET, "").await, 403, &message).await;
    }
    assert!(!cluster.echo.connections.is_empty(), "the log is still open");
    cluster.allow(&["get"], &["pods"]).await;
    assert_aborted(&mut log).await;
    soon(cluster.echo.connections.wait()).await;
}

#[tokio::test]
async fn streams_end_with_their_tenant_and_their_server() {
    for is_removal in [true, false] {
        let cluster = Cluster::start().await;
        cluster.pod("web", true).await;
        let mut exec = cluster.tunnel("POST", &path("exec"), SPDY).await;
        let mut log = first_line(cluster.get(&path("log?follow=true")).await).await;
        match is_removal {
            true => soon(cluster.fixture.server.remove_tenant(&Tenant::logical("virtual"))).await.expect("removed"),
            false => soon(cluster.fixture.server.stop()).await,
        }
        assert_closed(&mut exec).await;
        assert_aborted(&mut log).await;
    }
}

#[tokio::test]
async fn streams_outlast_the_timeouts_of_the_listener() {
    let short = Duration::from_millis(500);
    let cluster = Cluster::with_limits(Limits { idle: short, body: short, unread: short, ..Limits::default() }).await;
    cluster.pod("web", true).await;
    let mut exec = cluster.tunnel("POST", &path("exec"), SPDY).await;
    let _log = first_line(cluster.get(&path("log?follow=true")).await).await;
    tokio::time::sleep(2 * short).await;
    assert_echoes(&mut exec).await;
    assert_eq!(cluster.echo.connections.len(), 2);
}

#[tokio::test]
async fn open_streams_count_against_the_shares_of_their_user() {
    let cluster = Cluster::start().await;
    let limits = allotment_apiserver::shares::ShareLimits {
        user_watches: 2,
        ..allotment_apiserver::shares::ShareLimits::default()
    };
    cluster.fixture.server.set_share_limits(limits);
    cluster.pod("web", true).await;
    let exec = cluster.tunnel("POST", &path("exec"), SPDY).await;
    let _log = first_line(cluster.get(&path("log?follow=true")).await).await;
    assert_fails(cluster.send("POST", &path("exec"), SPDY, "").await, 429, "exceeded share: user alice").await;
    drop(exec);
    soon(async { while cluster.get(&path("log")).await.status() != 200 {} }).await;
}

#[tokio::test]
async fn open_streams_hold_no_seat() {
    let cluster = Cluster::start().await;
    cluster.fixture.server.set_tenant_seats(&Tenant::logical("virtual"), Some(1));
    cluster.pod("web", true).await;
    let _exec = cluster.tunnel("POST", &path("exec"), SPDY).await;
    let _log = first_line(cluster.get(&path("log?follow=true")).await).await;
    assert_eq!(cluster.get(&format!("{CORE}/pods")).await.status(), 200);
}

#[tokio::test]
async fn audit_event_completes_when_the_tunnel_closes() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    let log = crate::audit::start_metadata_log(&cluster.fixture);
    let exec = cluster.tunnel("POST", &path("exec?command=sh"), SPDY).await;
    let stages = async || {
        cluster.fixture.server.flush_audit_log().await;
        let events = log.events().into_iter().filter(|event| event.at(&["objectRef", "subresource"]).is_some());
        let stage = |event: json::Value| {
            json!([
                (event.get("stage").cloned().unwrap_or_default()),
                (event.at(&["responseStatus", "code"]).cloned().unwrap_or_default())
            ])
            .to_string()
        };
        events.map(stage).collect::<Vec<_>>()
    };
    assert_eq!(stages().await, [r#"["RequestReceived",null]"#, r#"["ResponseStarted",101]"#]);
    drop(exec);
    soon(async {
        while stages().await.len() < 3 {
            tokio::task::yield_now().await;
        }
    })
    .await;
    assert_eq!(stages().await[2], r#"["ResponseComplete",101]"#);
}

#[tokio::test]
async fn admission_policy_sees_the_connection() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    let rule = json!({"operations": ["CONNECT"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods/exec"]});
    let expression = "object.kind == 'PodExecOptions' && request.name == 'web' && object.command[0] != 'sh'";
    let policy = json!({"matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": expression, "message": "no shells"}]});
    let binding = json!({"policyName": "shells", "validationActions": ["Deny"]});
    for (plural, spec) in [("policies", policy), ("policybindings", binding)] {
        let path = format!("{CLUSTER}/apis/admissionregistration.k8s.io/v1/validatingadmission{plural}");
        cluster.fixture.create(&path, json!({"metadata": {"name": "shells"}, "spec": spec})).await;
    }
    assert_fails(cluster.send("GET", &path("exec?command=sh"), WEBSOCKET, "").await, 422, "no shells").await;
    assert!(cluster.echo.last_request().is_none());
    cluster.tunnel("POST", &path("exec?command=ls"), SPDY).await;
}

#[tokio::test]
async fn logical_cluster_never_calls_the_host() {
    let cluster = Cluster::start().await;
    let pods = "/clusters/logical/api/v1/namespaces/default/pods";
    let spec = json!({"nodeName": "node", "containers": [{"name": "app", "image": "app"}]});
    cluster.fixture.create(pods, json!({"metadata": {"name": "web"}, "spec": spec})).await;
    assert_eq!(cluster.fixture.get(&format!("{pods}/web/log")).await.code, 404);
    assert!(cluster.echo.last_request().is_none());
}

#[tokio::test]
async fn status_in_a_websocket_uses_the_names_of_the_tenant() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    let response = cluster.send("GET", &path("exec?command=framed"), WEBSOCKET, "").await;
    let mut tunnel = super::Tunnel::new(hyper::upgrade::on(response).await.expect("an upgrade"));
    // The host echoes this frame.
    tunnel.write_all(b"\x82\x10\x03allot-v-1/web-x").await.expect("written");
    tunnel.flush().await.expect("flushed");
    let mut reply = [0; 14];
    soon(tunnel.read_exact(&mut reply)).await.expect("a reply");
    assert_eq!(&reply, b"\x82\x0c\x03default/web");
}
