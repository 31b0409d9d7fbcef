//! Watches over WebSocket, and tokens in subprotocols.

use std::time::Duration;

use allotment_apiserver::listener::Limits;
use allotment_apiserver::shares::ShareLimits;
use allotment_machinery::json::{self, Value};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::{SinkExt as _, StreamExt as _};
use http::Response;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::{CORE, Cluster, TOKEN, Tunnel, WEBSOCKET, assert_fails, soon, text};
use crate::config_map;

/// The example of RFC 6455, section 1.3.
const HANDSHAKE: &[(&str, &str)] =
    &[("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="), ("sec-websocket-version", "13")];
const WATCH: &str =
    "/clusters/virtual/api/v1/namespaces/default/configmaps?watch=true&fieldSelector=metadata.name!%3Dkube-root-ca.crt";

type Socket = WebSocketStream<Tunnel>;

/// Sends a handshake as a browser does.
async fn handshake(cluster: &Cluster, path: &str, token: &str) -> Response<Incoming> {
    let protocols = format!("base64url.bearer.authorization.k8s.io.{}, chat", URL_SAFE_NO_PAD.encode(token));
    let headers = [WEBSOCKET, HANDSHAKE, &[("sec-websocket-protocol", protocols.as_str())]].concat();
    cluster.send_anonymous("GET", path, &headers, "").await
}

async fn open(cluster: &Cluster, path: &str) -> Socket {
    let response = handshake(cluster, path, TOKEN).await;
    assert_eq!(response.status(), 101, "{}", text(response).await);
    assert_eq!(response.headers()["sec-websocket-accept"], "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    assert_eq!(response.headers()["sec-websocket-protocol"], "chat");
    let tunnel = TokioIo::new(hyper::upgrade::on(response).await.expect("an upgrade"));
    WebSocketStream::from_raw_socket(tunnel, Role::Client, None).await
}

async fn message(socket: &mut Socket) -> Message {
    soon(socket.next()).await.expect("a message").expect("a valid frame")
}

/// Returns a field of the next event's object.
async fn field(socket: &mut Socket, path: &[&str]) -> String {
    let Message::Text(text) = message(socket).await else { panic!("not a text message") };
    let event = json::parse(text.as_bytes()).expect("one event");
    event.get("object").and_then(|object| object.at(path)).and_then(Value::as_str).unwrap_or_default().to_owned()
}

async fn assert_closes(socket: &mut Socket) {
    let message = message(socket).await;
    assert!(matches!(&message, Message::Close(Some(frame)) if frame.code == CloseCode::Normal), "{message:?}");
}

async fn with_one_watch(limits: Limits) -> Cluster {
    let (cluster, mut shares) = (Cluster::with_limits(limits).await, ShareLimits::default());
    shares.user_watches = 1;
    cluster.fixture.server.set_share_limits(shares);
    cluster
}

async fn wait_for_release(cluster: &Cluster) {
    soon(async { while cluster.get(WATCH).await.status() != 200 {} }).await;
}

#[tokio::test]
async fn each_event_is_one_message_until_access_ends() {
    let (cluster, maps) = (Cluster::start().await, format!("{CORE}/configmaps"));
    let texts = ["two\nlines".to_owned(), "x".repeat(200_000), String::new()];
    for (name, text) in ["a", "b", "c"].into_iter().zip(&texts) {
        cluster.fixture.create(&maps, config_map(name, text)).await;
    }
    let mut socket = open(&cluster, WATCH).await;
    for text in &texts {
        assert_eq!(field(&mut socket, &["data", "text"]).await, *text);
    }
    socket.send(Message::text("ignored ".repeat(100))).await.expect("sent");
    socket.send(Message::Ping("alive".into())).await.expect("sent");
    assert_eq!(message(&mut socket).await, Message::Pong("alive".into()));
    cluster.fixture.create(&maps, config_map("new", "")).await;
    assert_eq!(field(&mut socket, &["metadata", "name"]).await, "new");

    cluster.allow(&["list"], &["*"]).await;
    cluster.fixture.create(&maps, config_map("later", "")).await;
    assert_eq!(field(&mut socket, &["reason"]).await, "Forbidden");
    assert_closes(&mut socket).await;
}

#[tokio::test]
async fn watch_holds_its_share_until_either_side_closes_it() {
    let cluster = with_one_watch(Limits::default()).await;
    for last in [Message::Close(None), Message::text("x".repeat(5000))] {
        let mut socket = open(&cluster, WATCH).await;
        assert_fails(handshake(&cluster, WATCH, TOKEN).await, 429, "exceeded share: user alice").await;
        socket.send(last).await.expect("sent");
        // The server releases the share before it closes the connection.
        let _closed = soon(socket.next()).await;
    }
    assert_closes(&mut open(&cluster, &format!("{WATCH}&timeoutSeconds=1")).await).await;
    drop(open(&cluster, WATCH).await);
    wait_for_release(&cluster).await;
}

#[tokio::test]
async fn client_that_stops_reading_is_disconnected() {
    let cluster = with_one_watch(Limits { stalled: Duration::from_millis(200), ..Limits::default() }).await;
    // This exceeds the buffers of both sockets.
    for index in 0..12 {
        let large = config_map(&format!("m{index}"), &"x".repeat(1_000_000));
        cluster.fixture.create(&format!("{CORE}/configmaps"), large).await;
    }
    let _unread = open(&cluster, WATCH).await;
    wait_for_release(&cluster).await;
}

#[tokio::test]
async fn rejects_a_wrong_token_or_handshake() {
    let cluster = Cluster::start().await;
    assert_fails(handshake(&cluster, WATCH, "wrong").await, 401, "Unauthorized").await;
    assert_fails(cluster.send("GET", WATCH, WEBSOCKET, "").await, 400, "Sec-WebSocket-Key").await;
}

#[tokio::test]
async fn token_in_a_subprotocol_reaches_neither_the_host_nor_a_pod() {
    let cluster = Cluster::start().await;
    cluster.pod("web", true).await;
    for path in ["exec?command=sh&stdout=true", "log", "proxy/"] {
        let response = handshake(&cluster, &format!("{CORE}/pods/web/{path}"), TOKEN).await;
        assert_eq!(response.status(), 101, "{path}: {}", text(response).await);
        let (_, headers) = cluster.forwarded();
        assert!(headers.contains(&"sec-websocket-protocol: chat".to_owned()), "{headers:?}");
        assert!(!headers.iter().any(|header| header.contains("authorization")), "{headers:?}");
    }
}
