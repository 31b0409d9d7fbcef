//! The listener through which a host's Pods reach their virtual clusters. It serves nothing else.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use allotment_api::reasons::HostReason;
use allotment_apiserver::listener::{self, Limits};
use allotment_apiserver::service::PodService;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{error, info};

use super::Hosts;
use crate::connections::{Connection, Problem};

/// The port of the address that selects a route. No packet is sent to it.
const DISCARD_PORT: u16 = 9;

pub(super) struct Listener {
    address: SocketAddr,
    _stop: DropGuard,
}

impl Hosts {
    /// Listens on this machine's address towards `node`, and returns the address that Pods use.
    pub(super) fn listen(
        &self,
        current: &mut Option<Listener>,
        host: &Connection,
        node: Ipv4Addr,
    ) -> Result<SocketAddr, Problem> {
        let translated = host.settings.platform_address;
        let ip =
            route_to(node).map_err(|error| failed(&format!("this machine has no route to node {node}"), &error))?;
        let port = translated.map(|address| address.port());
        if let Some(listener) =
            current.as_ref().filter(|it| it.address.ip() == ip && port.is_none_or(|port| port == it.address.port()))
        {
            return Ok(translated.unwrap_or(listener.address));
        }
        // With the previous port, the host's objects stay as they are.
        let previous = host.wiring().map(|wiring| wiring.platform.port());
        let socket = match port {
            Some(port) => TcpListener::bind((ip, port)),
            None => TcpListener::bind((ip, previous.unwrap_or(0))).or_else(|_| TcpListener::bind((ip, 0))),
        };
        let listener = socket.and_then(|socket| self.serve(socket));
        let listener = listener.map_err(|error| failed(&format!("cannot listen on {ip}"), &error))?;
        info!(address = %listener.address, "serving virtual clusters to the Pods of a host");
        Ok(translated.unwrap_or(current.insert(listener).address))
    }

    fn serve(&self, socket: TcpListener) -> io::Result<Listener> {
        let (server, tls) = self.leader.replica.server().zip(self.tls.clone()).ok_or(io::ErrorKind::NotConnected)?;
        socket.set_nonblocking(true)?;
        let (address, socket) = (socket.local_addr()?, tokio::net::TcpListener::from_std(socket)?);
        let mut limits = Limits::default();
        limits.connections = limits.connections.min(server.share_limits().max_connections().unwrap_or(usize::MAX));
        let stop: CancellationToken = self.tasks.stopping().child_token();
        let serving = listener::serve(socket, Some(tls), PodService::new(server), limits, stop.clone());
        self.tasks.spawn(async move {
            if let Err(error) = serving.await {
                error!(%error, "the listener for Pods failed");
            }
        });
        Ok(Listener { address, _stop: stop.drop_guard() })
    }
}

fn route_to(node: Ipv4Addr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((node, DISCARD_PORT))?;
    Ok(socket.local_addr()?.ip())
}

fn failed(what: &str, error: &io::Error) -> Problem {
    let fix = "run the platform where the host's Pods can reach it, and check the port in spec.platformAddress";
    Problem::new(HostReason::ListenFailed, format!("{what}: {error}; {fix}"))
}
