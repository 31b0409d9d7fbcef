//! Opens a control plane to its nodes with two processes beside the API server: the relay and the konnectivity server.
//!
//! Both listen on exactly the nodes' address. The API server stays on the loopback address, so kubeconfigs stay valid.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::path::PathBuf;

use allotment_api::controlplanes::ComponentKind;
use allotment_api::reasons::NodeReason;
use allotment_controllers::controlplanes::NodeRuntime;
use allotment_core::controlplanes::ControlPlane;
use allotment_core::controlplanes::joinable::{Addresses, NetworkPlan, tunnel};
use allotment_core::nodes::{NodeNetwork, NodeProblem};
use allotment_macros::async_impl;
use allotment_pki::Certificate;
use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::{self, HTTPGetAction, Secret};

use super::directory::MemberId;
use super::launch::{LOOPBACK, Launch, ProcessSpec};
use super::members::Members;
use super::ports::Ports;
use super::probe::{Probe, Probes};
use super::programs::{Programs, Record};
use super::runtime::ProcessRuntime;
use super::{substitute, volumes};

/// The path is relative to the working directory, because an absolute one can exceed the limit of about 100 bytes.
pub(super) const TUNNEL_SOCKET: &str = "konnectivity.sock";
/// The socket of the gateway of local nodes, in their directory.
pub(crate) const GATEWAY_SOCKET: &str = "gateway.sock";
const TUNNEL_CREDENTIALS: &str = "volumes/konnectivity/credentials";

#[async_impl]
impl NodeRuntime for ProcessRuntime {
    async fn check_programs(&self, plane: &ControlPlane, version: &str, has_tunnel: bool) -> Result<(), NodeProblem> {
        let record = self.supervised(plane).await.and_then(|it| Record::load(&it.members.dir)).map_err(node_problem)?;
        match record {
            Record::Decided(Programs::Upstream) => {}
            Record::Decided(Programs::Substitutes) => return Err(substitute::has_no_nodes(&self.assets).into()),
            // Restored data may turn out to be a substitute's, which would reject the flags for nodes.
            _ if plane.initialized => return Err(waiting("the API server has not started yet".to_owned())),
            _ => drop(self.find_program(ComponentKind::ApiServer, version).await.map_err(node_problem)??),
        }
        if has_tunnel { self.tunnel_program().map(drop) } else { Ok(()) }
    }

    async fn addresses(&self, plane: &ControlPlane, plan: &NetworkPlan) -> Result<Addresses, NodeProblem> {
        let no_address = |cause: &str| {
            let fix =
                "set spec.network.address in the NodePool to an address of the platform's machine that nodes reach";
            NodeProblem::new(NodeReason::NoAddress, format!("{cause}; {fix}"))
        };
        let ip = plan.address.ok_or_else(|| no_address("the control plane listens only on the loopback address"))?;
        // The gateway of nodes in a user namespace listens there, in place of the relay.
        if plan.rootless.is_none() {
            UdpSocket::bind((ip, 0)).map_err(|error| {
                let mut problem = no_address(&format!("cannot listen on {ip}: {error}"));
                problem
                    .message
                    .push_str(", or set spec.network.listenAddress if the address is forwarded to the machine");
                problem
            })?;
        }
        let ports = self.supervised(plane).await.and_then(|it| ports_of(&it.members)).map_err(node_problem)?;
        Ok(Addresses {
            api_server: SocketAddrV4::new(ip, ports.apiserver()),
            tunnel: plan.has_tunnel.then(|| SocketAddrV4::new(ip, ports.of(MemberId::TUNNEL).start)),
            spare_port: (!plan.has_tunnel).then(|| ports.of(MemberId::TUNNEL).start),
        })
    }

    async fn expose(
        &self,
        plane: &ControlPlane,
        network: Option<&NodeNetwork>,
        tunnel: Option<&Secret>,
    ) -> Result<(), NodeProblem> {
        let supervised = self.supervised(plane).await.map_err(node_problem)?;
        self.ensure_sidecars(&supervised.members, network, tunnel).map_err(node_problem)?;
        for id in [MemberId::RELAY, MemberId::TUNNEL] {
            let state = supervised.members.state(id);
            if state.desired.is_some() && !state.is_ready() {
                return Err(state.problem.map_or_else(|| waiting(format!("{id} is starting")), NodeProblem::from));
            }
        }
        Ok(())
    }
}

impl ProcessRuntime {
    fn ensure_sidecars(&self, members: &Members, network: Option<&NodeNetwork>, secret: Option<&Secret>) -> Result<()> {
        let launch = |spec| Launch { spec, peer_args: Vec::new(), needs_data: false };
        let routed = network.filter(|network| network.rootless.is_none());
        let relay = routed.map(|network| self.relay_spec(members, network.api_server)).transpose()?;
        members.set_desired(MemberId::RELAY, relay.map(launch))?;
        let Some(agents) = network.and_then(|network| network.tunnel) else {
            return members.set_desired(MemberId::TUNNEL, None);
        };
        let secret = secret.context("the konnectivity server has no certificate; see `allot explain controlplane`")?;
        volumes::write_secret(&members.dir.join(TUNNEL_CREDENTIALS), secret)?;
        members.set_desired(MemberId::TUNNEL, Some(launch(self.tunnel_spec(members, agents, secret)?)))
    }

    fn relay_spec(&self, members: &Members, listen: SocketAddrV4) -> Result<ProcessSpec> {
        let target = ports_of(members)?.apiserver();
        Ok(ProcessSpec {
            program: self.executable.clone().context("cannot find the path of this executable")?,
            args: vec!["relay".to_owned(), listen.to_string(), format!("{LOOPBACK}:{target}")],
            env: BTreeMap::from([("TOKIO_WORKER_THREADS".to_owned(), "1".to_owned())]),
            // The API server would log every later probe as a failed handshake.
            probes: Probes { startup: Some(probe(listen, None)), ..Probes::default() },
            ..ProcessSpec::default()
        })
    }

    fn tunnel_spec(&self, members: &Members, agents: SocketAddrV4, secret: &Secret) -> Result<ProcessSpec> {
        let ports = ports_of(members)?.of(MemberId::TUNNEL);
        // The block has no third port, so the agents and the admin server use one number on different addresses.
        let admin_port = ports.start;
        let health = SocketAddrV4::new(Ipv4Addr::LOCALHOST, ports.start + 1);
        let server = tunnel::Server {
            socket: TUNNEL_SOCKET,
            credentials: TUNNEL_CREDENTIALS,
            agents,
            health,
            admin_port,
            count: 1,
        };
        let pem = secret.data.as_ref().and_then(|data| str::from_utf8(&data.get("tls.crt")?.0).ok());
        let healthy = Some(probe(health, Some("/healthz")));
        Ok(ProcessSpec {
            program: self.tunnel_program()?,
            args: server.args(),
            ports,
            probes: Probes { startup: healthy.clone(), readiness: None, liveness: healthy },
            // The server reads its files only once.
            secrets_revision: Certificate::all_from_pem(pem.unwrap_or_default())?
                .iter()
                .map(Certificate::fingerprint)
                .collect(),
            ..ProcessSpec::default()
        })
    }

    fn tunnel_program(&self) -> Result<PathBuf, NodeProblem> {
        self.assets.find_tool(tunnel::PROGRAM).ok_or_else(|| {
            let message = format!(
                "konnectivity's {} is not installed; run `{}`, or set spec.network.tunnel to false in the \
                 NodePool if this machine has routes to the nodes and their Pods",
                tunnel::PROGRAM,
                self.assets.install_command()
            );
            NodeProblem::new(NodeReason::ProgramNotFound, message)
        })
    }
}

fn ports_of(members: &Members) -> Result<Ports> {
    Ports::load(&members.dir)?.context("the control plane has no ports yet")
}

fn probe(address: SocketAddrV4, path: Option<&str>) -> Probe {
    let http_get = path.map(|path| HTTPGetAction { path: Some(path.to_owned()), ..HTTPGetAction::default() });
    let spec = v1::Probe { http_get, timeout_seconds: Some(5), failure_threshold: Some(8), ..v1::Probe::default() };
    Probe { host: Some(*address.ip()), port: address.port(), spec }
}

fn waiting(message: String) -> NodeProblem {
    NodeProblem::new(NodeReason::WaitingForControlPlane, message)
}

fn node_problem(error: anyhow::Error) -> NodeProblem {
    error.downcast().unwrap_or_else(|error| waiting(format!("{error:#}")))
}
