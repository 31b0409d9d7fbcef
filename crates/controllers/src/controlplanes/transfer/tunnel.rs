//! Reaches an etcd Pod through a forwarded port. TLS runs from end to end, so the port grants no access.

use std::convert::Infallible;
use std::net::Ipv4Addr;

use allotment_core::controlplanes::{ETCD_CLIENT_PORT, Secrets};
use futures::future::BoxFuture;
use futures::stream::try_unfold;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use tokio::net::TcpListener;

use crate::controlplanes::RuntimeError;
use crate::port_forward::forward_port;
use crate::runtimes::etcd::{EtcdClient, EtcdError, Snapshot, unreachable};

const PORT: u16 = ETCD_CLIENT_PORT as u16;

type Tunnel = BoxFuture<'static, Result<Infallible, EtcdError>>;

/// A client for one etcd member. Its calls drive the tunnel, and dropping it closes the port.
pub(super) struct MemberConnection {
    client: EtcdClient,
    tunnel: Tunnel,
}

impl MemberConnection {
    /// Wraps a client that needs no tunnel.
    pub(super) fn direct(client: EtcdClient) -> Self {
        MemberConnection { client, tunnel: futures::future::pending().boxed() }
    }

    pub(super) async fn forwarded(pods: Api<Pod>, pod: String, secrets: &Secrets) -> Result<Self, EtcdError> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(unreachable)?;
        let address = listener.local_addr().map_err(unreachable)?;
        let client = EtcdClient::from_secrets(&format!("https://{address}"), secrets)?;
        let tunnel = async move { forward_port(listener, pods, &pod, PORT).await.map_err(unreachable) };
        Ok(MemberConnection { client, tunnel: tunnel.boxed() })
    }

    pub(super) async fn list_keys(&mut self, directory: &str) -> Result<Vec<String>, RuntimeError> {
        through(&mut self.tunnel, self.client.list_keys(directory).boxed()).await.map_err(RuntimeError::other)
    }

    pub(super) async fn delete_key(&mut self, key: &str) -> Result<(), RuntimeError> {
        through(&mut self.tunnel, self.client.delete_key(key).boxed()).await.map_err(RuntimeError::other)
    }
}

/// Starts a snapshot. Reading it drives the tunnel, and dropping it closes the port.
pub(super) async fn snapshot(pods: Api<Pod>, pod: String, secrets: &Secrets) -> Result<Snapshot, EtcdError> {
    let MemberConnection { client, mut tunnel } = MemberConnection::forwarded(pods, pod, secrets).await?;
    let Snapshot { revision, chunks } = through(&mut tunnel, client.snapshot().boxed()).await?;
    let chunks = try_unfold((chunks, tunnel), |(mut chunks, mut tunnel)| async move {
        let chunk = through(&mut tunnel, chunks.try_next().boxed()).await?;
        Ok(chunk.map(|chunk| (chunk, (chunks, tunnel))))
    });
    Ok(Snapshot { revision, chunks: chunks.boxed() })
}

async fn through<T>(tunnel: &mut Tunnel, call: BoxFuture<'_, Result<T, EtcdError>>) -> Result<T, EtcdError> {
    tokio::select! {
        biased;
        ended = tunnel => match ended? {},
        result = call => result,
    }
}
