//! A user who holds a full share of the connections, or leaves rejections unread.

use allotment_apiserver::listener::Limits;
use allotment_apiserver::shares::ShareLimits;
use tokio::io::AsyncWriteExt as _;

use super::http2::{self, Connection, END_HEADERS, END_STREAM, HEADERS, SETTINGS};
use super::{TOKEN, TestServer, UNPRIVILEGED_TOKEN, read_to_close, read_until, request};

#[tokio::test]
async fn one_users_connections_keep_out_neither_an_administrator_nor_its_own_deletions() {
    const SLOTS: usize = 48;
    let server = TestServer::new(Limits { connections: SLOTS, ..Limits::default() }).await;
    let role_ref = r#""roleRef":{"apiGroup":"rbac.authorization.k8s.io","kind":"ClusterRole","name":"cluster-admin"}"#;
    let body =
        format!(r#"{{"metadata":{{"name":"b"}},{role_ref},"subjects":[{{"kind":"User","name":"unprivileged"}}]}}"#);
    let head = format!("content-length: {}\r\nconnection: close\r\n", body.len());
    let mut stream = server.connect().await;
    let bind = request("POST", "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings", &head) + &body;
    stream.write_all(bind.as_bytes()).await.expect("writes");
    assert!(read_to_close(&mut stream).await.starts_with("HTTP/1.1 201"));

    let send = async |method: &str, path: &str| {
        let mut stream = server.connect().await;
        stream
            .write_all(request(method, path, "").replace(TOKEN, UNPRIVILEGED_TOKEN).as_bytes())
            .await
            .expect("writes");
        (read_until(&mut stream, "\r\n").await, stream)
    };
    let mut held = Vec::new();
    for _ in 0..2 * SLOTS {
        held.push(send("GET", "/api/v1/namespaces/default/configmaps?watch=1").await);
    }
    let count = |code: &str| held.iter().filter(|(status, _)| status.contains(code)).count();
    assert_eq!((count("200"), count("429")), (9, 2 * SLOTS - 9));
    read_until(&mut held[2 * SLOTS - 1].1, "holds 9 of its limit of 9 busy connections").await;
    server.assert_serving().await;
    assert!(send("GET", "/readyz").await.0.contains("200"));
    assert!(send("DELETE", "/api/v1/namespaces/default/configmaps/kube-root-ca.crt").await.0.contains("200"));
    read_until(&mut held[0].1, "DELETED").await;
}

#[tokio::test]
async fn unread_rejections_lose_their_bodies_but_probes_on_other_connections_do_not() {
    let server = TestServer::new(Limits::default()).await;
    // The common share of unsent responses is then 256 KiB.
    let limits = ShareLimits { memory: Some(8 << 20), ..ShareLimits::default() };
    server.api.set_share_limits(limits);
    // Sends requests without reading their bodies. Returns the number of responses that have one.
    let unread = async |path: &str, count: u32| {
        let mut connection = Connection::open(server.connect().await).await;
        // SETTINGS_INITIAL_WINDOW_SIZE is 0.
        connection.send(&http2::frame(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 0])).await;
        let mut block = http2::header_block("GET", path);
        block.truncate(block.len() - TOKEN.len());
        block.extend(UNPRIVILEGED_TOKEN.as_bytes());
        let mut with_body = 0;
        for stream in 0..count {
            connection.send(&http2::frame(HEADERS, END_HEADERS | END_STREAM, 2 * stream + 1, &block)).await;
            let response = connection.next().await.expect("a response");
            assert_eq!(response.kind, HEADERS);
            with_body += u32::from(response.flags & END_STREAM == 0);
        }
        (with_body, connection)
    };
    let (with_body, held) = unread("/api/v1/secrets", 200).await;
    assert!((100..140).contains(&with_body), "{with_body}");
    assert_eq!(unread("/readyz", 20).await.0, 15, "a connection's own memory covers the first responses");
    drop(held);
    server.wait_for(async || unread("/readyz", 20).await.0 == 20, "the release of the share").await;
}
