//! The listeners through which the Pods of hosts reach their virtual clusters. They serve nothing else.
//!
//! The leader chooses each host's port. On a shared store, every replica listens on it, whether it leads or not.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::hosts::HostConfig;
use allotment_api::reasons::HostReason;
use allotment_apiserver::listener::{self, Limits};
use allotment_apiserver::service::PodService;
use allotment_controllers::framework::{LogThrottle, Tasks, log_failure};
use allotment_machinery::sync::IgnorePoison as _;
use futures::future::join_all;
use kube::api::ListParams;
use kube::{Client, ResourceExt as _};
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, error, info};

use super::checks;
use crate::connections::{Connection, Problem, within_timeout};
use crate::replica::VirtualClusters;

/// The port of the address that selects a route. No packet is sent to it.
const DISCARD_PORT: u16 = 9;
const MAX_PENDING_CONNECTIONS: u32 = 1024;
/// The interval at which a replica reads the hosts' ports.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

/// The listeners of one replica, which last as long as their tasks.
pub struct PodListeners {
    replica: Arc<VirtualClusters>,
    tasks: Tasks,
    /// Unset if the server has no TLS listener.
    tls: Option<Arc<rustls::ServerConfig>>,
    by_host: Mutex<BTreeMap<String, Listener>>,
}

struct Listener {
    address: SocketAddr,
    _stop: DropGuard,
}

impl PodListeners {
    pub fn new(replica: Arc<VirtualClusters>, tasks: &Tasks, tls: Option<Arc<rustls::ServerConfig>>) -> Arc<Self> {
        Arc::new(PodListeners { replica, tasks: tasks.clone(), tls, by_host: Mutex::default() })
    }

    /// Listens on the port that a leader has published for each host, until the future is dropped.
    pub async fn follow(self: Arc<Self>) {
        let (throttle, mut known) = (LogThrottle::default(), BTreeSet::new());
        loop {
            if let Some(platform) = self.replica.directory.platform() {
                let api = kube::Api::<HostConfig>::all(platform.clone());
                match within_timeout(api.list(&ListParams::default())).await {
                    Ok(configs) => {
                        let names: BTreeSet<String> = configs.iter().map(|config| config.name_any()).collect();
                        known.difference(&names).for_each(|name| self.close(name));
                        known = names;
                        let results = join_all(configs.into_iter().map(|it| self.follow_host(&platform, it))).await;
                        for problem in results.into_iter().filter_map(Result::err) {
                            log_failure(&throttle, "cannot listen for the Pods of a host, retrying", &problem);
                        }
                    }
                    Err(error) => debug!(%error, "cannot list the hosts"),
                }
            }
            tokio::time::sleep(FOLLOW_INTERVAL).await;
        }
    }

    async fn follow_host(&self, platform: &Client, config: HostConfig) -> Result<(), Problem> {
        let published = config.status.as_ref().and_then(|status| status.platform_address.as_ref());
        let address = published.map(|published| config.spec.platform_address.as_ref().unwrap_or(published));
        let Some(port) = address.and_then(|it| it.parse::<SocketAddr>().ok()).map(|it| it.port()) else {
            return Ok(());
        };
        if self.by_host.lock().ignore_poison().get(&config.name_any()).is_some_and(|it| it.address.port() == port) {
            return Ok(());
        }
        let host = self.replica.connections.refresh(platform, config).await?;
        host.hold().await?;
        let Some((_, node)) = checks::best_node(&host).await? else { return Ok(()) };
        self.listen_on(&host, node, Some(port)).map(drop)
    }

    /// Listens on this machine's address towards `node`, and returns the address that Pods use.
    pub(super) fn listen(&self, host: &Connection, node: Ipv4Addr) -> Result<SocketAddr, Problem> {
        let translated = host.settings.platform_address;
        let address = self.listen_on(host, node, translated.map(|address| address.port()))?;
        Ok(translated.unwrap_or(address))
    }

    pub(super) fn close(&self, host: &str) {
        self.by_host.lock().ignore_poison().remove(host);
    }

    fn listen_on(&self, host: &Connection, node: Ipv4Addr, port: Option<u16>) -> Result<SocketAddr, Problem> {
        let ip =
            route_to(node).map_err(|error| failed(&format!("this machine has no route to node {node}"), &error))?;
        let (name, mut by_host) = (host.config.name_any(), self.by_host.lock().ignore_poison());
        let current = by_host.get(&name).map(|listener| listener.address);
        if let Some(address) = current.filter(|it| it.ip() == ip && port.is_none_or(|port| port == it.port())) {
            return Ok(address);
        }
        // With the previous port, the host's objects stay as they are.
        let previous = host.wiring().map(|wiring| wiring.platform.port());
        let socket = match port {
            Some(port) => self.bind(ip, port),
            None => self.bind(ip, previous.unwrap_or(0)).or_else(|_| self.bind(ip, 0)),
        };
        let listener = socket.and_then(|socket| self.serve(socket));
        let listener = listener.map_err(|error| failed(&format!("cannot listen on {ip}"), &error))?;
        let address = listener.address;
        info!(host = name, %address, "serving virtual clusters to the Pods of a host");
        by_host.insert(name, listener);
        Ok(address)
    }

    fn bind(&self, ip: IpAddr, port: u16) -> io::Result<TcpListener> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        // Several replicas can run on one machine.
        socket.set_reuseport(self.replica.sources.0.is_shared())?;
        socket.bind(SocketAddr::new(ip, port))?;
        socket.listen(MAX_PENDING_CONNECTIONS)
    }

    fn serve(&self, socket: TcpListener) -> io::Result<Listener> {
        let (server, tls) = self.replica.server().zip(self.tls.clone()).ok_or(io::ErrorKind::NotConnected)?;
        let address = socket.local_addr()?;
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
