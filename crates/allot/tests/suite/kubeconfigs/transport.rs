//! Retries, timeouts and the renewal of credentials.

use std::time::Duration;

use allotment_framework::client::{ClientConfig, Kubeconfig, RequestTimeout, Retry};
use allotment_framework::error_chain;
use http::{Method, Request};
use hyper::body::Incoming;
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};

use super::fixture::{Identity, StandIn, kubeconfig, respond, write_script};
use crate::harness::TestEnv;

/// Starts a server that responds with the status in the path, and never to any other path.
async fn server() -> (Identity, StandIn) {
    let authority = Identity::new("ca", None);
    let server = StandIn::start(&authority, |request: Request<Incoming>| async move {
        match request.uri().path()[1..].parse() {
            Ok(status) => respond(status, ""),
            Err(_) => std::future::pending().await,
        }
    })
    .await;
    (authority, server)
}

fn client((authority, server): &(Identity, StandIn), user: Value, retry: Retry) -> Client {
    let parsed = Kubeconfig::parse(kubeconfig(&server.url(), authority, user).to_string().as_bytes()).expect("YAML");
    let config = ClientConfig::new(&parsed.context(None).expect("a context")).expect("a valid kubeconfig");
    config.with_retry(retry).client().expect("a client")
}

async fn send(client: &Client, method: Method, status: u16) {
    let request = Request::builder().method(method).uri(format!("/{status}")).body(Body::from(b"{}".to_vec()));
    assert_eq!(client.send(request.expect("a request")).await.expect("a response").status(), status);
}

#[tokio::test]
async fn controllers_repeat_only_throttled_reads() {
    crate::harness::embedded_only!("it uses no platform");
    let server = server().await;
    let client = client(&server, json!({"token": "t"}), Retry::Reads);
    for method in [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE] {
        for status in [429, 500, 503, 504] {
            send(&client, method.clone(), status).await;
            let expected = if method == Method::GET && status == 429 { 4 } else { 1 };
            assert_eq!(server.1.take_calls().len(), expected, "{method} {status}");
        }
    }
}

#[tokio::test]
async fn commands_repeat_a_write_only_if_it_was_throttled() {
    crate::harness::embedded_only!("it uses no platform");
    let authority = Identity::new("ca", None);
    let statuses = std::sync::Arc::new(std::sync::Mutex::new(vec![201, 503, 429]));
    let handler = move |_| std::future::ready(respond(statuses.lock().expect("the lock").pop().expect("a status"), ""));
    let server = StandIn::start(&authority, handler).await;
    send(&client(&(authority, server), json!({}), Retry::ReadsAndWrites), Method::POST, 503).await;
}

#[tokio::test]
async fn a_silent_server_causes_a_timeout() {
    crate::harness::embedded_only!("it uses no platform");
    let server = server().await;
    let request = Request::get("/silent").extension(RequestTimeout(Duration::from_millis(50))).body(Vec::new());
    let response = client(&server, json!({}), Retry::Reads).request_text(request.expect("a request")).await;
    let error = error_chain(&response.expect_err("a timeout"));
    assert!(error.contains("no response within"), "{error}");
}

#[tokio::test]
async fn reads_a_token_file_again_after_a_rejection() {
    crate::harness::embedded_only!("it uses no platform");
    let (env, server) = (TestEnv::new(), server().await);
    let path = env.path().join("token");
    std::fs::write(&path, "old\n").expect("a file");
    let client = client(&server, json!({"tokenFile": path}), Retry::Reads);
    send(&client, Method::GET, 401).await;
    std::fs::write(&path, "new\n").expect("a file");
    send(&client, Method::GET, 401).await;
    // The last token remains in use while the file is missing.
    std::fs::remove_file(&path).expect("the file exists");
    send(&client, Method::GET, 200).await;
    let tokens: Vec<_> = server.1.take_calls().iter().map(|call| call.headers["authorization"].clone()).collect();
    assert_eq!(tokens, ["Bearer old", "Bearer new", "Bearer new"]);
}

#[tokio::test]
async fn runs_a_plugin_again_only_after_expiry_or_rejection() {
    crate::harness::embedded_only!("it uses no platform");
    let (env, server) = (TestEnv::new(), server().await);
    let plugin = env.path().join("plugin");
    write_script(&plugin, r#"echo >> "$0.runs"; cat "$0.output""#);
    let issue = |expires: &str| {
        let identity = Identity::new("admin", Some(&server.0));
        let status = json!({"clientCertificateData": identity.pem(), "clientKeyData": identity.key_pem(),
            "expirationTimestamp": expires});
        std::fs::write(plugin.with_extension("output"), json!({"status": status}).to_string()).expect("a file");
        Some(identity.der)
    };
    let client = client(&server, json!({"exec": {"command": plugin}}), Retry::Reads);
    let expired = issue("2000-01-01T00:00:00Z");
    send(&client, Method::GET, 200).await;
    let valid = issue("2200-01-01T00:00:00Z");
    tokio::join!(send(&client, Method::GET, 200), send(&client, Method::GET, 200));
    let next = issue("2200-01-01T00:00:00Z");
    send(&client, Method::GET, 401).await;
    send(&client, Method::GET, 200).await;
    let used: Vec<_> = server.1.take_calls().into_iter().map(|call| call.certificate).collect();
    assert!(used == [expired, valid.clone(), valid.clone(), valid, next], "a request used the wrong certificate");
    assert_eq!(std::fs::read_to_string(plugin.with_extension("runs")).expect("a file").lines().count(), 3);
}

#[tokio::test]
async fn a_plugin_outlasts_a_cancelled_request_of_a_controller() {
    crate::harness::embedded_only!("it uses no platform");
    let (env, server) = (TestEnv::new(), server().await);
    let plugin = env.path().join("plugin");
    let script = r#"echo >> "$0.runs"; until [ -e "$0.go" ]; do sleep 0.05; done; echo '{"status": {"token": "t"}}'"#;
    write_script(&plugin, script);
    let client = client(&server, json!({"exec": {"command": plugin}}), Retry::Reads);
    let first = tokio::time::timeout(Duration::from_millis(200), send(&client, Method::GET, 200)).await;
    assert!(first.is_err(), "the plugin ended too early");
    std::fs::write(plugin.with_extension("go"), "").expect("a file");
    send(&client, Method::GET, 200).await;
    assert_eq!(std::fs::read_to_string(plugin.with_extension("runs")).expect("a file").lines().count(), 1);
}
