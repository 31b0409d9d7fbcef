//! Controls a cluster's gateway: a process that carries TCP connections between the host and the router.
//!
//! The gateway makes load balancers and node ports answer on the host's loopback addresses, and lets Pods reach the host's
//! servers. The host has no route to nodes in a user namespace, so the gateway also connects those nodes and the API
//! server. Unlike pasta, it works while the host is offline.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;
use std::time::Duration;

use allotment_controllers::nodes::{Forwards, Listening};
use allotment_core::nodes::{Forward, MACHINE_ADDRESS, NodeNetwork};
use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::machine::MachineDir;
use super::network::{GATEWAY, Router};
use super::ranges::Ranges;
use super::{access, host, layout};
use crate::control_planes::child::Child;

pub(super) const SETTINGS: &str = "gateway.json";
/// The file with the [`Published`] addresses of the load balancers. The gateway follows its changes.
pub(super) const PUBLISHED: &str = "published.json";
/// The file with the [`Published`] node ports. The gateway follows it while [`Settings::publishes_node_ports`] is set.
pub(super) const NODE_PORTS: &str = "node-ports.json";
/// The file with the aliases of the Ingresses, if they have any. The gateway follows its changes.
pub(super) const ALIASES: &str = "aliases.json";
/// The file in which the gateway reports whether it listens on each address of [`PUBLISHED`] and [`NODE_PORTS`].
pub(super) const LISTENING: &str = "listening.json";
/// The file with the port of the add-on `registry`, if that is turned on. The gateway follows its changes.
pub(super) const REGISTRY_PORT: &str = "registry-port.json";
/// The file in which the gateway reports whether it listens on the port of [`REGISTRY_PORT`].
pub(super) const REGISTRY_LISTENING: &str = "registry-listening.json";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// No Ingress can be meant by this name, so the ingress controller responds by itself.
const PROBE_REQUEST: &[u8] = b"HEAD / HTTP/1.0\r\nHost: allot-probe.invalid\r\n\r\n";

/// The settings that a gateway reads when it starts.
#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct Settings {
    /// The path of the router's network namespace.
    pub(super) router: String,
    pub(super) ranges: Ranges,
    /// The ports of the platform's address in the router that lead to 127.0.0.1 of the host.
    pub(super) platform_ports: Vec<u16>,
    /// A gateway outlives an upgrade of the platform. One of another version is replaced.
    #[serde(default)]
    pub(super) version: String,
    /// Whether node ports answer on the host. A change restarts the gateway, which ends their connections.
    #[serde(default)]
    pub(super) publishes_node_ports: bool,
    /// Whether Pods reach the host's servers. A change restarts the gateway, which ends their connections.
    #[serde(default)]
    pub(super) reaches_machine: bool,
}

/// The host's addresses, each with the node ports to try.
pub(super) type Published = BTreeMap<SocketAddrV4, Vec<SocketAddrV4>>;

/// Starts the gateway, unless it runs with these settings.
pub(super) async fn ensure(cluster: &Path, router: &Router, network: &NodeNetwork, executable: &Path) -> Result<()> {
    let mut platform_ports = Vec::new();
    if let Some(rootless) = network.rootless {
        // Local nodes have no tunnel, so both of its reserved ports are spare. The second is the port for visits.
        let visit_port = rootless.platform_port.saturating_add(1);
        platform_ports.extend([network.api_server.port(), rootless.platform_port, visit_port]);
    }
    let access = access::load(cluster)?;
    let settings = Settings {
        publishes_node_ports: access.publishes_node_ports,
        reaches_machine: access.reaches_machine,
        router: router.namespace.clone(),
        ranges: router.ranges,
        platform_ports,
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    if let Some(mut running) = Child::adopt(cluster, GATEWAY)? {
        if layout::load(&cluster.join(SETTINGS))?.as_ref() == Some(&settings) {
            return Ok(());
        }
        running.stop().await;
    }
    // The router always owns the machine's address. So it refuses a connection to a port on which the gateway does not
    // listen, and never passes one to pasta.
    router.ip(&format!("address replace {MACHINE_ADDRESS} dev lo")).await?;
    layout::save(&cluster.join(SETTINGS), &settings)?;
    [LISTENING, REGISTRY_LISTENING, "gateway.log"]
        .into_iter()
        .try_for_each(|file| layout::delete(&cluster.join(file)))?;
    let mut command = Child::command("env");
    command.args(router.as_root()).arg(executable).arg("local-gateway");
    command.envs(host::environment(&[])).env("TOKIO_WORKER_THREADS", "1");
    Child::spawn(cluster, GATEWAY, command).map(drop).context("cannot start the gateway")
}

/// Replaces the published ports, and returns the results that the gateway has so far.
pub(super) fn publish(cluster: &Path, ranges: Ranges, forwards: &Forwards) -> Result<Listening> {
    let records = MachineDir::all(cluster)?.iter().map(MachineDir::record).collect::<Result<Vec<_>>>()?;
    let nodes = || records.iter().flatten().map(|record| ranges.machine(record.slot).addr());
    let targets =
        |forward: &Forward| (forward.listen, nodes().map(|ip| SocketAddrV4::new(ip, forward.node_port)).collect());
    layout::save(&cluster.join(PUBLISHED), &forwards.load_balancers.iter().map(targets).collect::<Published>())?;
    layout::save(&cluster.join(NODE_PORTS), &forwards.node_ports.iter().map(targets).collect::<Published>())?;
    Ok(layout::load(&cluster.join(LISTENING))?.unwrap_or_default())
}

/// Returns whether a request to a published port gets a response. The gateway accepts a connection even without a server.
pub(super) async fn responds(port: u16) -> bool {
    timeout(RESPONSE_TIMEOUT, read_first_byte(port)).await.is_ok_and(|byte| byte.is_ok())
}

async fn read_first_byte(port: u16) -> io::Result<u8> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    stream.write_all(PROBE_REQUEST).await?;
    stream.read_u8().await
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn accepted_connection_is_no_response() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        for (response, expected) in [("", false), ("HTTP/1.0 404 Not Found\r\n\r\n", true)] {
            let serve = async {
                let (mut client, _) = listener.accept().await.unwrap();
                client.read_exact(&mut [0; PROBE_REQUEST.len()]).await.unwrap();
                client.write_all(response.as_bytes()).await.unwrap();
            };
            assert_eq!(tokio::join!(responds(port), serve).0, expected);
        }
    }
}
