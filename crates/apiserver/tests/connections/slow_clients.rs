//! Clients that hold resources: idle connections, incomplete requests and unread responses.

use std::sync::Arc;

use allotment_apiserver::listener::Limits;
use allotment_apiserver::tls::{ServingCertificates, server_config};
use allotment_pki::{CertificateAuthority, KeySource as _, Leaf, LeafUsage, RandomKeys, SubjectName};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::http2::{Connection, HEADERS, frame, get, header_block};
use super::memory::{MEMORY_BUDGET, Memory};
use super::{SHORT_TIMEOUT, TOKEN, TestServer, UNPRIVILEGED_TOKEN, read_to_close, read_until, request};

const WATCH: &str = "/api/v1/namespaces/default/configmaps?watch=1";

#[tokio::test]
async fn incomplete_headers_time_out() {
    let server = TestServer::new(Limits { first_request: SHORT_TIMEOUT, ..Limits::default() }).await;
    let beginnings: [&[u8]; 5] = [
        b"",
        b"P",
        b"GET /version HTTP/1.1\r\nhost: x\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        &[
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            &frame(4, 0, 0, &[])[..],
            &frame(HEADERS, 1, 1, &header_block("GET", "/")),
        ]
        .concat(),
    ];
    for beginning in beginnings {
        let mut stream = server.connect().await;
        stream.write_all(beginning).await.expect("writes");
        read_to_close(&mut stream).await;
    }
    server.assert_serving().await;
    server.wait_until_idle().await;
}

#[tokio::test]
async fn trickled_headers_do_not_extend_the_timeout() {
    let server = TestServer::new(Limits { first_request: SHORT_TIMEOUT, ..Limits::default() }).await;
    let mut stream = server.connect().await;
    let trickling = async {
        stream.write_all(b"GET /version HTTP/1.1\r\n").await?;
        loop {
            stream.write_all(b"a: b\r\n").await?;
            tokio::time::sleep(SHORT_TIMEOUT / 10).await;
        }
    };
    let ended: Result<std::io::Result<()>, _> = tokio::time::timeout(super::TIMEOUT, trickling).await;
    assert!(matches!(ended, Ok(Err(_))), "the connection ends");
    server.assert_serving().await;
}

#[tokio::test]
async fn incomplete_body_times_out() {
    let server = TestServer::new(Limits { body: SHORT_TIMEOUT, ..Limits::default() }).await;
    let mut stream = server.connect().await;
    let head = request("POST", "/api/v1/namespaces/default/configmaps", "content-length: 1000\r\n");
    stream.write_all(head.as_bytes()).await.expect("writes");
    stream.write_all(b"{\"metadata\"").await.expect("writes");
    assert!(read_until(&mut stream, "\r\n").await.starts_with("HTTP/1.1 408"));
    server.assert_serving().await;
    drop(stream);
    server.wait_until_idle().await;
}

#[tokio::test]
async fn idle_timeout_spares_watches() {
    let server = TestServer::new(Limits { idle: SHORT_TIMEOUT, ..Limits::default() }).await;
    let mut watch = server.connect().await;
    watch.write_all(request("GET", WATCH, "").as_bytes()).await.expect("writes");
    read_until(&mut watch, "ADDED").await;
    let mut idle = server.connect().await;
    idle.write_all(request("GET", "/version", "").as_bytes()).await.expect("writes");
    assert!(read_to_close(&mut idle).await.starts_with("HTTP/1.1 200"), "the server responds, then closes");
    let mut idle = Connection::open(server.connect().await).await;
    idle.send(&get(1, "/version")).await;
    assert!(idle.ends_with_goaway().await, "GOAWAY lets the client reconnect without losing requests");
    // The watch has outlived both idle connections.
    create(&server, "a", 1).await;
    read_until(&mut watch, "\"name\":\"a\"").await;
}

/// Creates a ConfigMap with `bytes` bytes of data.
async fn create(server: &TestServer, name: &str, bytes: usize) {
    let body = format!(r#"{{"metadata":{{"name":"{name}"}},"data":{{"a":"{}"}}}}"#, "x".repeat(bytes));
    let head = format!("content-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n", body.len());
    let mut stream = server.connect().await;
    stream.write_all(request("POST", "/api/v1/namespaces/default/configmaps", &head).as_bytes()).await.expect("writes");
    stream.write_all(body.as_bytes()).await.expect("writes");
    let response = read_to_close(&mut stream).await;
    assert!(response.starts_with("HTTP/1.1 201"), "{response}");
}

#[tokio::test]
async fn unauthenticated_flood_does_not_block_clients() {
    const SLOTS: usize = 200;
    // The flood exceeds the usual soft limit of 1,024 files.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("the limit rises");
    let server = TestServer::new(Limits { connections: SLOTS, ..Limits::default() }).await;
    let mut held: Vec<TcpStream> = Vec::new();
    for round in 0..10 {
        for _ in 0..SLOTS {
            let mut stream = server.connect().await;
            // Every second connection sends a request without credentials.
            if held.len().is_multiple_of(2) {
                stream.write_all(b"GET /version HTTP/1.1\r\nhost: x\r\n\r\n").await.expect("writes");
            }
            held.push(stream);
        }
        server.assert_serving().await;
        assert!(server.task_count() <= server.tasks + 2 * SLOTS + 8, "{} tasks in round {round}", server.task_count());
    }
    drop(held);
    server.wait_until_idle().await;
}

#[tokio::test]
async fn evicts_idle_connections_but_not_watches() {
    const SLOTS: usize = 20;
    let server = TestServer::new(Limits { connections: SLOTS, ..Limits::default() }).await;
    let mut watches = Vec::new();
    for _ in 0..SLOTS - 1 {
        let mut stream = server.connect().await;
        stream.write_all(request("GET", WATCH, "").as_bytes()).await.expect("writes");
        read_until(&mut stream, "ADDED").await;
        watches.push(stream);
    }
    let mut idle = server.connect().await;
    idle.write_all(request("GET", "/version", "").as_bytes()).await.expect("writes");
    read_until(&mut idle, "gitVersion").await;
    server.assert_serving().await;
    read_to_close(&mut idle).await;
    // Now every connection is busy, so a new one waits until one closes.
    let mut last = server.connect().await;
    last.write_all(request("GET", WATCH, "").as_bytes()).await.expect("writes");
    read_until(&mut last, "ADDED").await;
    let newcomer = server.get("/api/v1/namespaces/default");
    let mut newcomer = std::pin::pin!(newcomer);
    assert!(tokio::time::timeout(SHORT_TIMEOUT, newcomer.as_mut()).await.is_err(), "no slot is free");
    drop(watches.pop());
    assert!(newcomer.await.starts_with("HTTP/1.1 200"));
    create(&server, "a", 1).await;
    for watch in &mut watches {
        read_until(watch, "\"name\":\"a\"").await;
    }
}

#[tokio::test]
async fn evicts_unauthenticated_before_unauthorized() {
    const END: &str = "\"Failure\"}";
    let server = TestServer::new(Limits { connections: 2, ..Limits::default() }).await;
    let forbidden = request("GET", "/api/v1/pods", "").replace(TOKEN, UNPRIVILEGED_TOKEN);
    let mut unprivileged = server.connect().await;
    unprivileged.write_all(forbidden.as_bytes()).await.expect("writes");
    assert!(read_until(&mut unprivileged, END).await.starts_with("HTTP/1.1 403"));
    let mut unauthenticated = server.connect().await;
    unauthenticated.write_all(forbidden.replace(UNPRIVILEGED_TOKEN, "wrong").as_bytes()).await.expect("writes");
    assert!(read_until(&mut unauthenticated, END).await.starts_with("HTTP/1.1 401"));
    server.assert_serving().await;
    read_to_close(&mut unauthenticated).await;
    unprivileged.write_all(forbidden.as_bytes()).await.expect("the connection is still open");
    assert!(read_until(&mut unprivileged, END).await.contains("HTTP/1.1 403"));
}

#[tokio::test]
async fn half_closed_connection_releases_its_resources() {
    let server = TestServer::new(Limits::default()).await;
    for path in [WATCH, "/version"] {
        let mut stream = server.connect().await;
        stream.write_all(request("GET", path, "").as_bytes()).await.expect("writes");
        read_until(&mut stream, "HTTP/1.1 200").await;
        stream.shutdown().await.expect("half closes");
        read_to_close(&mut stream).await;
    }
    server.wait_until_idle().await;
}

#[tokio::test]
async fn unread_response_closes_the_connection() {
    const OBJECTS: usize = 12;
    let server = TestServer::new(Limits { unread: SHORT_TIMEOUT, stalled: SHORT_TIMEOUT, ..Limits::default() }).await;
    let memory = Memory::now();
    let mut watches = Vec::new();
    for _ in 0..8 {
        let mut stream = server.connect().await;
        stream.write_all(request("GET", WATCH, "").as_bytes()).await.expect("writes");
        read_until(&mut stream, "ADDED").await;
        watches.push(stream);
        let mut connection = Connection::open(server.connect().await).await;
        connection.send(&get(1, WATCH)).await;
        connection.round_trip().await;
        watches.push(connection.0);
    }
    for n in 0..OBJECTS {
        create(&server, &format!("n{n}"), 900_000).await;
    }
    for _ in 0..4 {
        let mut stream = server.connect().await;
        stream.write_all(request("GET", "/api/v1/configmaps", "").as_bytes()).await.expect("writes");
        watches.push(stream);
    }
    server.assert_serving().await;
    // Buffering everything for these clients would take 200 MB.
    assert!(memory.peak_growth() < MEMORY_BUDGET, "{} bytes", memory.peak_growth());
    // The clients are still connected, so only the timeouts can end their tasks.
    server.wait_until_idle().await;
    drop(watches);
}

#[tokio::test]
async fn stalled_handshakes_do_not_block_clients() {
    let keys = RandomKeys;
    let ca = CertificateAuthority::new("tests", keys.generate().expect("a key"), 1_782_864_000, 1 << 30).expect("a CA");
    let leaf = Leaf {
        common_name: "apiserver".to_owned(),
        organization: None,
        names: vec![SubjectName::Dns("localhost".to_owned())],
        usage: LeafUsage::Server,
        lifetime_secs: 1 << 29,
    };
    let pair = ca.issue(&leaf, keys.generate().expect("a key"), 1_782_864_000).expect("a certificate");
    let config = server_config(Arc::new(ServingCertificates::new(&pair).expect("a valid TLS configuration")))
        .expect("a valid TLS configuration");
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from(ca.certificate().der().to_vec())).expect("a root");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("a valid TLS configuration");
    let connector = TlsConnector::from(Arc::new(client.with_root_certificates(roots).with_no_client_auth()));
    // The good client's handshake must fit into this time, also on a busy machine.
    let timeout = SHORT_TIMEOUT * 10;
    let limits = Limits { handshake: timeout, first_request: timeout, connections: 50, ..Limits::default() };
    let server = TestServer::tls(limits, config).await;

    let name = ServerName::try_from("localhost").expect("a name");
    let mut held = Vec::new();
    // The beginning of a ClientHello that promises 512 bytes.
    for n in 0..100 {
        let mut stream = server.connect().await;
        if n % 2 == 1 {
            stream.write_all(&[22, 3, 1, 2, 0, 1, 0, 1]).await.expect("writes");
        }
        held.push(stream);
    }
    let mut good = connector.connect(name.clone(), server.connect().await).await.expect("a handshake");
    good.write_all(request("GET", "/version", "connection: close\r\n").as_bytes()).await.expect("writes");
    assert!(read_to_close(&mut good).await.starts_with("HTTP/1.1 200"));
    for mut stream in held {
        read_to_close(&mut stream).await;
    }
    // A client that goes silent after the handshake also times out.
    let mut silent = connector.connect(name, server.connect().await).await.expect("a handshake");
    read_to_close(&mut silent).await;
    server.wait_until_idle().await;
}
