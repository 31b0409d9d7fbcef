//! Connects a local port to a port of a Pod, through the API server.

use std::convert::Infallible;
use std::io;

use allotment_framework::with_timeout;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use tokio::net::{TcpListener, TcpStream};

const MAX_CONNECTIONS: usize = 8;

/// Forwards the connections of `listener` until the future is dropped.
///
/// # Errors
/// Fails if the listener fails, or if the API server refuses a connection.
pub async fn forward_port(listener: TcpListener, pods: Api<Pod>, pod: &str, port: u16) -> io::Result<Infallible> {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => {
                connections.push(forward(accepted?.0, &pods, pod, port));
            }
            Some(result) = connections.next() => result?,
        }
    }
}

async fn forward(mut local: TcpStream, pods: &Api<Pod>, pod: &str, port: u16) -> io::Result<()> {
    let mut forwarder = with_timeout(pods.portforward(pod, &[port])).await.map_err(io::Error::other)?;
    if let Some(mut remote) = forwarder.take_stream(port) {
        // The client reports a broken connection.
        let _ = tokio::io::copy_bidirectional(&mut local, &mut remote).await;
    }
    forwarder.abort();
    Ok(())
}
