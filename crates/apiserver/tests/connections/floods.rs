//! Clients that flood the server with streams, headers or bodies.

use std::io::Write as _;
use std::sync::atomic::Ordering;

use allotment_apiserver::listener::Limits;
use flate2::Compression;
use flate2::write::GzEncoder;
use tokio::io::AsyncWriteExt as _;

use super::http2::{
    CONTINUATION, Connection, DATA, END_HEADERS, END_STREAM, HEADERS, REFUSED_STREAM, RST_STREAM, frame, get,
    header_block, reset,
};
use super::memory::{MEMORY_BUDGET, Memory};
use super::{TOKEN, TestServer, flood, read_to_close, request};

#[tokio::test]
async fn rapid_reset_closes_the_connection_and_leaks_no_tasks() {
    let server = TestServer::new(Limits::default()).await;
    let memory = Memory::now();
    let mut connection = Connection::open(server.connect().await).await;
    let mut peak = 0;
    let flood: Vec<u8> =
        (0..500u32).flat_map(|n| [get(2 * n + 1, "/api/v1/pods"), reset(2 * n + 1)].concat()).collect();
    let sent = connection.0.write_all(&flood).await;
    for _ in 0..50 {
        peak = peak.max(server.task_count());
        tokio::task::yield_now().await;
    }
    server.assert_serving().await;
    if sent.is_ok() {
        // The GOAWAY can be lost if unread data makes the kernel reset the connection.
        connection.ends_with_goaway().await;
    }
    assert!(peak <= server.tasks + 2 * Limits::default().streams as usize + 8, "{peak} tasks at once");
    assert!(memory.peak_growth() < MEMORY_BUDGET, "{} bytes", memory.peak_growth());
    server.wait_until_idle().await;
}

#[tokio::test]
async fn reset_requests_count_against_the_limit_until_done() {
    const STREAMS: u32 = 4;
    let server = TestServer::new(Limits { streams: STREAMS, ..Limits::default() }).await;
    let mut connection = Connection::open(server.connect().await).await;
    let waiting = || server.gate.waiting.load(Ordering::SeqCst);
    let body = |n: u32| format!(r#"{{"metadata":{{"name":"n{n}"}}}}"#);
    let post = |n: u32| {
        let head = frame(HEADERS, END_HEADERS, n, &header_block("POST", "/api/v1/namespaces/kube-public/configmaps"));
        [head, frame(DATA, END_STREAM, n, body(n).as_bytes())].concat()
    };
    for n in 0..STREAMS {
        connection.send(&post(2 * n + 1)).await;
    }
    server.wait_for(async || waiting() == STREAMS as usize, "all requests to run").await;
    for n in 0..STREAMS {
        connection.send(&reset(2 * n + 1)).await;
    }
    for n in STREAMS..2 * STREAMS {
        connection.send(&post(2 * n + 1)).await;
    }
    connection.round_trip().await;
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
        assert_eq!(waiting(), STREAMS as usize, "the stream limit must hold");
    }
    server.assert_serving().await;
    server
        .wait_for(
            async || {
                server.gate.open.notify_waiters();
                waiting() == 0
                    && server.get("/api/v1/namespaces/kube-public/configmaps/n15").await.starts_with("HTTP/1.1 200")
            },
            "the requests that were held back",
        )
        .await;
    drop(connection);
    server.wait_until_idle().await;
}

#[tokio::test]
async fn refuses_streams_beyond_the_limit() {
    const STREAMS: u32 = 10;
    let server = TestServer::new(Limits { streams: STREAMS, ..Limits::default() }).await;
    let mut connection = Connection::open(server.connect().await).await;
    for n in 0..STREAMS {
        connection.send(&get(2 * n + 1, "/api/v1/configmaps?watch=1")).await;
    }
    for _ in 0..STREAMS {
        let response = connection.next().await.expect("the stream stays open");
        assert_eq!((response.kind, response.flags & END_STREAM), (HEADERS, 0), "a watch begins: {response:?}");
    }
    connection.send(&get(2 * STREAMS + 1, "/version")).await;
    loop {
        let response = connection.next().await.expect("the stream stays open");
        if response.kind == RST_STREAM {
            assert_eq!((response.stream, response.code()), (2 * STREAMS + 1, REFUSED_STREAM));
            break;
        }
        assert_eq!(response.kind, DATA, "{response:?}");
    }
    server.assert_serving().await;
    drop(connection);
    server.wait_until_idle().await;
}

#[tokio::test]
async fn continuation_flood_closes_the_connection() {
    let server = TestServer::new(Limits::default()).await;
    let memory = Memory::now();
    let mut connection = Connection::open(server.connect().await).await;
    connection.send(&frame(HEADERS, END_STREAM, 1, &header_block("GET", "/version"))).await;
    // Repeat the header `x: yyyy…`.
    let header = [&[0x00, 1, b'x', 100][..], &[b'y'; 100]].concat();
    let part = frame(CONTINUATION, 0, 1, &header.repeat(150));
    let written = flood(&mut connection.0, &part, 1 << 30).await;
    assert!(written < 64 * 1024 * 1024, "the server read {written} bytes of one header block");
    server.assert_serving().await;
    assert!(memory.peak_growth() < MEMORY_BUDGET, "{} bytes", memory.peak_growth());
    // Empty CONTINUATION frames are free for the client to send.
    let mut connection = Connection::open(server.connect().await).await;
    connection.send(&frame(HEADERS, END_STREAM, 1, &header_block("GET", "/version"))).await;
    let written = flood(&mut connection.0, &frame(CONTINUATION, 0, 1, &[]).repeat(1_000), 1 << 30).await;
    assert!(written < 64 * 1024 * 1024, "the server read {written} bytes of empty frames");
    server.assert_serving().await;
    server.wait_until_idle().await;
}

#[tokio::test]
async fn limits_http1_header_size_and_count() {
    let server = TestServer::new(Limits::default()).await;
    for head in ["x: y\r\n".repeat(200), format!("x: {}\r\n", "y".repeat(160 * 1024))] {
        let mut stream = server.connect().await;
        let _ = stream.write_all(request("GET", "/version", &head).as_bytes()).await;
        let response = read_to_close(&mut stream).await;
        assert!(response.is_empty() || response.starts_with("HTTP/1.1 431"), "{response}");
    }
    server.assert_serving().await;
    server.wait_until_idle().await;
}

#[tokio::test]
async fn does_not_decompress_a_gzip_bomb() {
    let server = TestServer::new(Limits::default()).await;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    for _ in 0..1_024 {
        encoder.write_all(&vec![b' '; 1024 * 1024]).expect("compresses");
    }
    let bomb = encoder.finish().expect("compresses");
    assert!(bomb.len() > 1024 * 1024, "compressed to {}", bomb.len());
    let memory = Memory::now();
    for media in ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"] {
        // Stay within the body limit, or the size check alone would reject it.
        let part = &bomb[..bomb.len().min(3 * 1024 * 1024)];
        let head = format!(
            "content-type: {media}\r\ncontent-encoding: gzip\r\ncontent-length: {}\r\nconnection: close\r\n",
            part.len()
        );
        let mut stream = server.connect().await;
        stream
            .write_all(request("POST", "/api/v1/namespaces/default/configmaps", &head).as_bytes())
            .await
            .expect("writes");
        stream.write_all(part).await.expect("writes");
        let response = read_to_close(&mut stream).await;
        assert!(response.starts_with("HTTP/1.1 4"), "{media}: {response}");
    }
    assert!(memory.peak_growth() < MEMORY_BUDGET, "{} bytes", memory.peak_growth());
    server.assert_serving().await;
}

#[tokio::test]
async fn rejects_oversized_body_without_buffering_it() {
    let server = TestServer::new(Limits::default()).await;
    let memory = Memory::now();
    let mut stream = server.connect().await;
    let head = "content-type: application/json\r\ntransfer-encoding: chunked\r\n";
    stream.write_all(request("POST", "/api/v1/namespaces/default/configmaps", head).as_bytes()).await.expect("writes");
    let chunk = [&b"100000\r\n"[..], &vec![b' '; 0x10_0000], b"\r\n"].concat();
    let written = flood(&mut stream, &chunk, 1 << 30).await;
    assert!(written < 256 * 1024 * 1024, "the server read {written} bytes of one body");
    assert!(read_to_close(&mut stream).await.starts_with("HTTP/1.1 413"));
    assert!(memory.peak_growth() < MEMORY_BUDGET, "{} bytes", memory.peak_growth());
    server.assert_serving().await;
    server.wait_until_idle().await;
}

#[tokio::test]
async fn does_not_read_unauthenticated_bodies() {
    let server = TestServer::new(Limits::default()).await;
    let mut stream = server.connect().await;
    let head = request("POST", "/api/v1/namespaces/default/configmaps", "content-length: 3000000\r\n");
    stream.write_all(head.replace(TOKEN, "wrong").as_bytes()).await.expect("writes");
    assert!(
        super::read_until(&mut stream, "\r\n").await.starts_with("HTTP/1.1 401"),
        "the response must precede the body"
    );
    server.assert_serving().await;
}
