//! Reads the metrics that a member serves on its client URL.

use bytes::Bytes;
use http::Request;
use http::header::HOST;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::task::JoinSet;

use crate::connection::{ConnectError, Target, open_socket, unreachable};

/// Maximum size of the metrics. etcd's have about 200 KiB.
const MAX_METRICS_BYTES: usize = 16 << 20;

/// Returns the value of a gauge without labels, or `None` if the member does not serve it on this URL.
///
/// # Errors
/// Fails if the member does not respond.
pub async fn read_gauge(target: Target, name: &str) -> Result<Option<f64>, ConnectError> {
    // Without TLS, etcd takes every HTTP/2 connection for gRPC.
    let socket = open_socket(&target, b"http/1.1").await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await.map_err(unreachable)?;
    let mut driver = JoinSet::new();
    driver.spawn(connection);

    let host = target.url.authority().map_or("", |authority| authority.as_str());
    let request = Request::get("/metrics").header(HOST, host).body(Empty::<Bytes>::new()).map_err(unreachable)?;
    let response = sender.send_request(request).await.map_err(unreachable)?;
    let body = Limited::new(response.into_body(), MAX_METRICS_BYTES).collect().await.map_err(unreachable)?;

    let bytes = body.to_bytes();
    let text = String::from_utf8_lossy(&bytes);
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value.and_then(|value| value.parse().ok()))
}
