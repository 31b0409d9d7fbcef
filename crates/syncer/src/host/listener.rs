//! The listeners through which the Pods of hosts reach their virtual clusters. They serve nothing else.
//! Beside each, a host with `spec.ingress` has a listener for the visits to its sleeping clusters.
//!
//! The leader chooses each host's ports. On a shared store, every replica listens on them, whether it leads or not.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_api::hosts::{HostConfig, HostConfigSpec};
use allotment_api::reasons::HostReason;
use allotment_apiserver::listener::{self, Limits};
use allotment_apiserver::service::PodService;
use allotment_apiserver::tls::{ServingCertificates, server_config_with_addresses};
use allotment_fields::Fields as _;
use allotment_framework::{LogThrottle, Tasks, log_failure};
use allotment_machinery::sync::IgnorePoison as _;
use allotment_workloads::Kind;
use futures::future::join_all;
use http::Method;
use kube::api::ListParams;
use kube::{Client, ResourceExt as _};
use tokio::net::{TcpListener, TcpSocket, lookup_host};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, error, info};

use super::{checks, visits};
use crate::connections::{Connection, Problem, REQUEST_TIMEOUT, within_timeout};
use crate::names::PLATFORM;
use crate::replica::VirtualClusters;
use crate::translate::namespace::API_SERVICE;
use crate::visits::VisitService;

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
    certificates: Option<Arc<ServingCertificates>>,
    by_host: Mutex<BTreeMap<String, Listener>>,
}

struct Listener {
    address: SocketAddr,
    names: Arc<Mutex<Names>>,
    /// The generation and the published address of the ProviderConfig that this replica has last followed.
    followed: Option<(Option<i64>, SocketAddr)>,
    visits: Option<VisitListener>,
    _stop: DropGuard,
}

struct VisitListener {
    address: SocketAddr,
    _stop: DropGuard,
}

impl Listener {
    fn visit_address(&self) -> Option<SocketAddr> {
        self.visits.as_ref().map(|visits| visits.address)
    }
}

/// The addresses for a listener's certificate, apart from those that this replica's syncer knows.
#[derive(Clone)]
struct Names {
    /// The address behind the `kubernetes` Services.
    endpoint: SocketAddr,
    listed: Vec<IpAddr>,
}

/// The addresses of a listener. They differ if it listens on all interfaces, or if something forwards to it.
pub(super) struct Addresses {
    /// The address to which Pods connect.
    pub(super) endpoint: SocketAddr,
    pub(super) listener: SocketAddr,
}

impl PodListeners {
    pub fn new(
        replica: Arc<VirtualClusters>,
        tasks: &Tasks,
        certificates: Option<Arc<ServingCertificates>>,
    ) -> Arc<Self> {
        Arc::new(PodListeners { replica, tasks: tasks.clone(), certificates, by_host: Mutex::default() })
    }

    /// Listens on the port that a leader has published for each host, until the future is dropped.
    pub async fn follow(self: Arc<Self>) {
        let throttle = LogThrottle::default();
        let mut known = BTreeSet::new();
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
                            log_failure(&throttle, "cannot listen for a host, retrying", &problem);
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
        let Some(published) = published.and_then(|it| it.parse::<SocketAddr>().ok()) else { return Ok(()) };
        let name = config.name_any();
        let followed = Some((config.metadata.generation, published));
        let host = self.replica.connections.refresh(platform, config).await?;
        if self.by_host.lock().ignore_poison().get(&name).is_none_or(|it| it.followed != followed) {
            host.hold().await?;
            let Some(node) = checks::best_node(&host).await?.map(|it| it.address) else { return Ok(()) };
            // The leader resolves a name.
            let named = platform_name(&host.config.spec).map(|(_, port)| SocketAddr::new(published.ip(), port));
            self.listen_on(&host, node, host.settings.platform_address.or(named), Some(published.port()))?;
            if let Some(listener) = self.by_host.lock().ignore_poison().get_mut(&name) {
                listener.followed = followed;
            }
        }
        let visits = self.follow_visits(&host.config);
        // Only the leader has a syncer that knows these addresses.
        let services = Kind::Service.path("", "");
        let mark = &self.replica.platform;
        let path = format!(
            "{services}?resourceVersion=0&fieldSelector=metadata.name%3D{API_SERVICE}&labelSelector={PLATFORM}%3D{mark}"
        );
        let services = within_timeout(host.api.send(Method::GET, &path, None))
            .await
            .map_err(|error| Problem::of_request(&error))?;
        let listed = services.list("items").iter().filter_map(|it| it.text("spec.clusterIP").parse::<IpAddr>().ok());
        if let Some(listener) = self.by_host.lock().ignore_poison().get(&name) {
            listener.names.lock().ignore_poison().listed = listed.chain([published.ip()]).collect();
        }
        visits
    }

    fn follow_visits(&self, config: &HostConfig) -> Result<(), Problem> {
        let name = config.name_any();
        if config.spec.ingress.is_none() {
            self.close_visits(&name);
        }
        let Some(port) = visits::known_port(config) else { return Ok(()) };
        self.listen_for_visits(&name, Some(port), None).map(drop)
    }

    /// Listens for the Pods on `node` and its peers.
    ///
    /// `previous` is the address that Pods have used since the last change of `spec.platformAddress`.
    pub(super) async fn listen(
        &self,
        host: &Connection,
        node: Ipv4Addr,
        previous: Option<SocketAddr>,
    ) -> Result<Addresses, Problem> {
        let configured = match platform_name(&host.config.spec) {
            Some(name) => Some(resolve(name, previous).await?),
            None => host.settings.platform_address,
        };
        self.listen_on(host, node, configured, None)
    }

    pub(super) fn close(&self, host: &str) {
        self.by_host.lock().ignore_poison().remove(host);
    }

    pub(super) fn close_visits(&self, host: &str) {
        if let Some(listener) = self.by_host.lock().ignore_poison().get_mut(host) {
            listener.visits = None;
        }
    }

    /// Listens for visits at the IP address of the host's listener for Pods, and returns the port.
    ///
    /// Without a `required` port, it prefers the current and then the `previous` one, so the host's objects stay as they are.
    pub(super) fn listen_for_visits(
        &self,
        host: &str,
        required: Option<u16>,
        previous: Option<u16>,
    ) -> Result<u16, Problem> {
        let mut by_host = self.by_host.lock().ignore_poison();
        // On a shared store, the system would let two listeners of this process share a port.
        let taken: Vec<SocketAddr> =
            by_host.values().flat_map(|it| [Some(it.address), it.visit_address()]).flatten().collect();
        let mut problem = Problem::new(HostReason::ListenFailed, "the listener for the host's Pods is closed");
        let Some(listener) = by_host.get_mut(host) else { return Err(problem) };
        let current = listener.visit_address();
        let ports = match required {
            Some(port) => vec![port],
            None => [current.map(|it| it.port()), previous, Some(0)].into_iter().flatten().collect(),
        };
        for port in ports {
            let address = SocketAddr::new(listener.address.ip(), port);
            if current == Some(address) {
                return Ok(port);
            }
            let socket =
                if taken.contains(&address) { Err(io::ErrorKind::AddrInUse.into()) } else { self.bind(address) };
            match socket.and_then(|socket| self.serve_visits(host, socket)) {
                Ok(serving) => {
                    info!(host, address = %serving.address, "listening for visits to the clusters of a host");
                    return Ok(listener.visits.insert(serving).address.port());
                }
                Err(error) => problem = visits_failed(address, &error),
            }
        }
        Err(problem)
    }

    /// `configured` is the resolved `spec.platformAddress`, and `port` the one that the leader has chosen.
    fn listen_on(
        &self,
        host: &Connection,
        node: Ipv4Addr,
        configured: Option<SocketAddr>,
        port: Option<u16>,
    ) -> Result<Addresses, Problem> {
        let route =
            || route_to(node).map_err(|error| failed(&format!("this machine has no route to node {node}"), &error));
        let name = host.config.name_any();
        let mut by_host = self.by_host.lock().ignore_poison();
        let mut current = by_host.remove(&name);
        let visits = current.as_mut().and_then(|it| it.visits.take());
        let at = |ip: IpAddr, port: u16| SocketAddr::new(ip, port);
        // The most specific setting wins: `spec.listenAddress`, `spec.platformAddress`, then the leader's port.
        let candidates = match (host.settings.listen_address, configured, port) {
            (Some(address), ..) => vec![address],
            // If the address is not one of this machine, something forwards it to the same port here.
            (None, Some(address), _) => {
                [address].into_iter().chain(route().ok().map(|ip| at(ip, address.port()))).collect()
            }
            (None, None, Some(port)) => vec![at(route()?, port)],
            (None, None, None) => {
                // With the previous port, the host's objects stay as they are.
                let ip = route()?;
                let published = host.wiring().map(|wiring| wiring.platform.port());
                let previous = current.as_ref().map(|it| it.address.port()).or(published);
                previous.into_iter().chain([0]).map(|port| at(ip, port)).collect()
            }
        };
        let mut listener = self.first_available(&name, &candidates, current)?;
        listener.visits = visits;
        let address = listener.address;
        let endpoint = match configured {
            None if address.ip().is_unspecified() => at(route()?, address.port()),
            configured => configured.unwrap_or(address),
        };
        listener.names.lock().ignore_poison().endpoint = endpoint;
        by_host.insert(name, listener);
        Ok(Addresses { endpoint, listener: address })
    }

    /// Listens on the first candidate that can be bound, or that `current` has already.
    fn first_available(
        &self,
        host: &str,
        candidates: &[SocketAddr],
        mut current: Option<Listener>,
    ) -> Result<Listener, Problem> {
        let mut problem = failed("cannot listen", &io::ErrorKind::AddrNotAvailable.into());
        for address in candidates {
            if let Some(listener) = current.take_if(|it| it.address == *address) {
                return Ok(listener);
            }
            match self.bind(*address).and_then(|socket| self.serve(socket)) {
                Ok(listener) => {
                    info!(host, address = %listener.address, "serving virtual clusters to the Pods of a host");
                    return Ok(listener);
                }
                Err(error) => problem = failed(&format!("cannot listen on {address}"), &error),
            }
        }
        Err(problem)
    }

    fn bind(&self, address: SocketAddr) -> io::Result<TcpListener> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        // Several replicas can run on one machine.
        socket.set_reuseport(self.replica.sources.0.is_shared())?;
        socket.bind(address)?;
        socket.listen(MAX_PENDING_CONNECTIONS)
    }

    fn serve(&self, socket: TcpListener) -> io::Result<Listener> {
        let (server, certificates) =
            self.replica.server().zip(self.certificates.clone()).ok_or(io::ErrorKind::NotConnected)?;
        let address = socket.local_addr()?;
        let names = Arc::new(Mutex::new(Names { endpoint: address, listed: Vec::new() }));
        let known = names.clone();
        let replica = self.replica.clone();
        let addresses = move || {
            let Names { endpoint, listed } = known.lock().ignore_poison().clone();
            replica.cluster_ips(endpoint).into_iter().chain(listed).chain([endpoint.ip()]).collect::<BTreeSet<_>>()
        };
        let tls = server_config_with_addresses(certificates, addresses).map_err(io::Error::other)?;
        let mut limits = Limits::default();
        limits.connections = limits.connections.min(server.share_limits().max_connections().unwrap_or(usize::MAX));
        let stop: CancellationToken = self.tasks.stopping().child_token();
        let serving = listener::serve(socket, Some(tls), PodService::new(server), limits, stop.clone());
        self.tasks.spawn(async move {
            if let Err(error) = serving.await {
                error!(%error, "the listener for Pods failed");
            }
        });
        Ok(Listener { address, names, followed: None, visits: None, _stop: stop.drop_guard() })
    }

    fn serve_visits(&self, host: &str, socket: TcpListener) -> io::Result<VisitListener> {
        let address = socket.local_addr()?;
        let stop: CancellationToken = self.tasks.stopping().child_token();
        let service = VisitService::new(self.replica.clone(), host);
        let serving = listener::serve(socket, None, service, crate::visits::limits(), stop.clone());
        self.tasks.spawn(async move {
            if let Err(error) = serving.await {
                error!(%error, "the listener for visits failed");
            }
        });
        Ok(VisitListener { address, _stop: stop.drop_guard() })
    }
}

/// Returns the name and the port in `spec.platformAddress`, unless that is an IP address.
fn platform_name(spec: &HostConfigSpec) -> Option<(&str, u16)> {
    let (name, port) =
        spec.platform_address.as_ref().filter(|it| it.parse::<SocketAddr>().is_err())?.rsplit_once(':')?;
    Some((name, port.parse().ok()?))
}

/// Resolves a name, because an EndpointSlice and a NetworkPolicy need an IP address.
async fn resolve((name, port): (&str, u16), previous: Option<SocketAddr>) -> Result<SocketAddr, Problem> {
    let found = tokio::time::timeout(REQUEST_TIMEOUT, lookup_host((name, port))).await;
    choose(found.ok().and_then(Result::ok).into_iter().flatten(), previous).ok_or_else(|| {
        let message = format!(
            "spec.platformAddress: on the platform's machine, {name} does not resolve to an IPv4 address that Pods can \
             reach; use the address that it has on the host's nodes"
        );
        Problem::new(HostReason::InvalidConfig, message)
    })
}

/// Keeps the previous address while it is among the answers, or while there are none. A change affects every cluster.
fn choose(answers: impl Iterator<Item = SocketAddr>, previous: Option<SocketAddr>) -> Option<SocketAddr> {
    let usable = answers.filter(|it| it.is_ipv4() && !it.ip().is_loopback() && !it.ip().is_unspecified());
    usable.min_by_key(|address| (Some(*address) != previous, *address)).or(previous)
}

fn route_to(node: Ipv4Addr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((node, DISCARD_PORT))?;
    Ok(socket.local_addr()?.ip())
}

fn failed(what: &str, error: &io::Error) -> Problem {
    let fix = "set spec.listenAddress to an address of this machine with a free port";
    Problem::new(HostReason::ListenFailed, format!("{what}: {error}; {fix}"))
}

fn visits_failed(address: SocketAddr, error: &io::Error) -> Problem {
    let message = format!(
        "cannot listen for visits on {address}: {error}; clusters that wake on a visit stay awake until you free the \
         port, or set spec.ingress.visitPort to another"
    );
    Problem::new(HostReason::ListenFailed, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolved_address_changes_only_if_it_must() {
        let parse = |text: &str| text.parse::<SocketAddr>().ok();
        for (answers, previous, expected) in [
            ("[2001:db8::1]:1 192.0.2.9:1 127.0.0.1:1 192.0.2.2:1", "", "192.0.2.2:1"),
            ("192.0.2.2:1 192.0.2.9:1", "192.0.2.9:1", "192.0.2.9:1"),
            ("192.0.2.2:1", "192.0.2.9:1", "192.0.2.2:1"),
            ("", "192.0.2.9:1", "192.0.2.9:1"),
            ("127.0.0.1:1", "", ""),
        ] {
            assert_eq!(choose(answers.split(' ').filter_map(parse), parse(previous)), parse(expected), "{answers}");
        }
    }
}
