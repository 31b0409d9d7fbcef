//! Finds out whether the backends of a waking cluster listen yet (docs/adr/visits.md#the-end-of-a-wake).
//!
//! The platform may have no route to Pods, so it forwards the port through the host's API server.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::Duration;

use allotment_apiserver::server::{PodHost as _, PodId};
use allotment_fields::Fields as _;
use allotment_workloads::{Kind, Object};
use futures::future::join_all;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

use super::visits::ObservedBackend;
use super::{Lifecycle, Result, failed};
use crate::replica::parse;
use crate::views::Pod;

/// The ports that one decision tries. A preview has few, and the others start at the same time.
const MAX_PORTS: usize = 8;
/// A refusal comes at once, so a longer silence is that of a server which has accepted the connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A forwarded port confirms no connection, so the server has to answer. HTTP defines this request as a no-op.
const PING: &[u8] = b"OPTIONS * HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PodPort {
    namespace: String,
    name: String,
    uid: String,
    port: u16,
}

impl Lifecycle<'_> {
    /// Returns whether a ready Pod refuses the connections of a route. A port that cannot be tried counts as open.
    pub(super) async fn has_closed_port(&self, backends: &[ObservedBackend]) -> Result<bool> {
        let mut ports = BTreeSet::new();
        for entry in self.sources().entries(&self.cluster.tenant, Kind::Pod, None).await.map_err(failed)? {
            tokio::task::yield_now().await;
            let Some(pod) = parse(&entry.body()).filter(is_ready_without_probe) else { continue };
            for port in backends.iter().flat_map(|backend| backend.ports_of(&pod)) {
                let namespace = pod.namespace().to_owned();
                ports.insert(PodPort { namespace, name: pod.name().to_owned(), uid: pod.uid().to_owned(), port });
            }
        }

        let mut attempts = Vec::new();
        for port in ports.iter().take(MAX_PORTS) {
            attempts.push(timeout(CONNECT_TIMEOUT, self.is_closed(port)));
        }
        Ok(join_all(attempts).await.contains(&Ok(true)))
    }

    async fn is_closed(&self, port: &PodPort) -> bool {
        let pod = PodId { tenant: &self.cluster.tenant, namespace: &port.namespace, name: &port.name, uid: &port.uid };
        let Ok(stream) = self.hosts.leader.replica.connect(pod, port.port).await else { return false };
        is_refused(stream).await
    }
}

fn is_ready_without_probe(pod: &Object) -> bool {
    let lacks_probe = Pod(pod).containers().any(|container| !container.0.has("readinessProbe"));
    lacks_probe && pod.is("Ready") && !pod.is_terminating()
}

async fn is_refused(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> bool {
    // A refusal can end the stream before these writes, but only the read says why.
    _ = stream.write_all(PING).await;
    _ = stream.flush().await;
    stream.read_u8().await.is_err_and(|error| error.kind() == ErrorKind::ConnectionReset)
}
