//! Controls a cluster's gateway: a process that carries TCP connections between the host and the router.
//!
//! It publishes load balancers on the host's loopback addresses. For nodes in a user namespace, to which the host has no
//! route, it also connects the nodes and the API server. Unlike pasta, it works while the host is offline.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::path::Path;

use allotment_controllers::nodes::Listening;
use allotment_core::nodes::{Forward, NodeNetwork};
use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};

use super::machine::MachineDir;
use super::network::{GATEWAY, Router};
use super::ranges::Ranges;
use super::{host, layout};
use crate::control_planes::child::Child;

pub(super) const SETTINGS: &str = "gateway.json";
/// The gateway follows the changes of this file, which holds a [`Published`].
pub(super) const PUBLISHED: &str = "published.json";
/// The gateway also follows this file, which holds the optional aliases of the Ingresses.
pub(super) const ALIASES: &str = "aliases.json";
/// The gateway's results for [`PUBLISHED`].
pub(super) const LISTENING: &str = "listening.json";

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
}

/// The host's addresses, each with the node ports to try.
pub(super) type Published = BTreeMap<SocketAddrV4, Vec<SocketAddrV4>>;

/// Starts the gateway, unless it runs with these settings.
pub(super) async fn ensure(cluster: &Path, router: &Router, network: &NodeNetwork, executable: &Path) -> Result<()> {
    let ports = network.rootless.map(|rootless| vec![network.api_server.port(), rootless.platform_port]);
    let settings = Settings {
        router: router.namespace.clone(),
        ranges: router.ranges,
        platform_ports: ports.unwrap_or_default(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
    };
    if let Some(mut running) = Child::adopt(cluster, GATEWAY)? {
        if layout::load(&cluster.join(SETTINGS))?.as_ref() == Some(&settings) {
            return Ok(());
        }
        running.stop().await;
    }
    layout::save(&cluster.join(SETTINGS), &settings)?;
    [LISTENING, "gateway.log"].into_iter().try_for_each(|file| layout::delete(&cluster.join(file)))?;
    let mut command = Child::command("env");
    command.args(router.as_root()).arg(executable).arg("local-gateway");
    command.envs(host::environment(&[])).env("TOKIO_WORKER_THREADS", "1");
    Child::spawn(cluster, GATEWAY, command).map(drop).context("cannot start the gateway")
}

/// Replaces the published ports, and returns the results that the gateway has so far.
pub(super) fn publish(cluster: &Path, ranges: Ranges, forwards: &[Forward]) -> Result<Listening> {
    let records = MachineDir::all(cluster)?.iter().map(MachineDir::record).collect::<Result<Vec<_>>>()?;
    let nodes = || records.iter().flatten().map(|record| ranges.machine(record.slot).addr());
    let targets =
        |forward: &Forward| (forward.listen, nodes().map(|ip| SocketAddrV4::new(ip, forward.node_port)).collect());
    layout::save(&cluster.join(PUBLISHED), &forwards.iter().map(targets).collect::<Published>())?;
    Ok(layout::load(&cluster.join(LISTENING))?.unwrap_or_default())
}
