//! The API as Pods see it, through their own listener.

use allotment_apiserver::listener::{self, Limits};
use allotment_apiserver::service::PodService;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Response;
use hyper::body::Incoming;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::{CLUSTER, CORE, Cluster, text};

const IN_CLUSTER: &str = "https://kubernetes.default.svc.cluster.local";
const DISCOVERY: &str = "/.well-known/openid-configuration";

/// Sends all further requests to a listener for Pods.
pub(super) async fn enter(cluster: &mut Cluster) -> DropGuard {
    let (socket, stop) = (TcpListener::bind("127.0.0.1:0").await.expect("a port"), CancellationToken::new());
    cluster.address = socket.local_addr().expect("an address");
    let (service, tls) = (PodService::new(cluster.fixture.server.clone()), Some(cluster.tls.clone()));
    TaskTracker::new().spawn(listener::serve(socket, tls, service, Limits::default(), stop.clone()));
    stop.drop_guard()
}

async fn document(response: Response<Incoming>) -> Value {
    assert_eq!(response.status(), 200, "{}", text(response).await);
    json::parse(text(response).await.as_bytes()).expect("JSON")
}

#[tokio::test]
async fn only_version_and_health_need_no_token() {
    let mut cluster = Cluster::start().await;
    assert_eq!(cluster.send_anonymous("GET", "/version", &[], "").await.status(), 401);
    let _listener = enter(&mut cluster).await;
    assert_eq!(document(cluster.send_anonymous("GET", "/version", &[], "").await).await.text("major"), "1");
    for path in ["/healthz", "/livez", "/readyz?verbose"] {
        assert_eq!(text(cluster.send_anonymous("GET", path, &[], "").await).await, "ok", "{path}");
    }
    for path in ["/", "/api", "/metrics", "/readyz/store", DISCOVERY, CORE, "/clusters/logical/version"] {
        assert_eq!(cluster.send_anonymous("GET", path, &[], "").await.status(), 401, "{path}");
    }
    assert_eq!(cluster.send_anonymous("GET", "/version", &[("authorization", "Bearer x")], "").await.status(), 401);
}

#[tokio::test]
async fn pod_follows_the_issuer_of_its_token_to_the_keys() {
    let mut cluster = Cluster::start().await;
    cluster.fixture.create(&format!("{CORE}/serviceaccounts"), json!({"metadata": {"name": "app"}})).await;
    let token = cluster.fixture.create(&format!("{CORE}/serviceaccounts/app/token"), json!({"spec": {}})).await;
    let token = token.text("status.token");
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).expect("a payload")).expect("base64url");
    let claims = json::parse(&claims).expect("JSON");
    let outside = cluster.fixture.get(&format!("{CLUSTER}{DISCOVERY}")).await.body;
    assert_eq!(outside.text("issuer"), claims.text("iss"));
    assert!(!outside.text("jwks_uri").starts_with(IN_CLUSTER), "{outside}");

    let (_listener, authorization) = (enter(&mut cluster).await, format!("Bearer {token}"));
    let get = async |url: &str| {
        let path = url.strip_prefix(IN_CLUSTER).expect("an address in the cluster");
        document(cluster.send_anonymous("GET", path, &[("authorization", authorization.as_str())], "").await).await
    };
    let discovery = get(&format!("{}{DISCOVERY}", claims.text("iss"))).await;
    assert_eq!(discovery.text("issuer"), claims.text("iss"));
    assert_eq!(get(&format!("{IN_CLUSTER}{DISCOVERY}")).await, discovery, "the token selects the cluster");
    assert_eq!(get(discovery.text("jwks_uri")).await.get("keys").and_then(Value::as_array).map(<[_]>::len), Some(1));
}
