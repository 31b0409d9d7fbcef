//! The decisions about the add-on `registry` of local nodes: its port, its node and its announcement.

use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};

use allotment_api::nodes::NodePool;
use allotment_api::reasons::NodeReason;

use super::images::REGISTRY;
use super::{NodeProblem, pool};

/// The port that kind's guide uses, so that existing image names work.
pub const DEFAULT_PORT: u16 = 5001;
/// The directory of the node that holds the images and the [`SOCKET`].
pub const DIRECTORY: &str = "/var/lib/registry";
pub const SOCKET: &str = "registry.sock";

/// The namespace of the ConfigMap that announces the registry, as KEP-1755 defines it.
pub const HOSTING_NAMESPACE: &str = "kube-public";
pub const HOSTING_NAME: &str = "local-registry-hosting";
pub const HOSTING_KEY: &str = "localRegistryHosting.v1";

/// containerd takes a name with this prefix for an image's ID, of which one digit can be enough.
pub const ID_PREFIX: &str = "sha256:";

/// Returns whether an image, as a Pod names it, can be one that a node has pulled from the registry.
pub fn may_hold_image(image: &str) -> bool {
    image.starts_with(ID_PREFIX) || has_loopback_registry(image)
}

/// Returns whether an image names a port of the node itself. Every port counts, because the registry's can change.
fn has_loopback_registry(image: &str) -> bool {
    let Some((registry, _)) = image.split_once('/') else { return false };
    // Podman names its own builds `localhost/NAME`, without a port.
    let Some((host, _)) = registry.rsplit_once(':') else { return false };
    // These are the hosts from which containerd pulls without TLS, which the registry lacks.
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

/// Returns the port that a pool's registry has while it is turned on.
pub fn port_of(pool: &NodePool) -> u16 {
    let chosen = pool.spec.template.network.as_ref().and_then(|network| network.registry_port);
    chosen.and_then(|port| port.try_into().ok()).unwrap_or(DEFAULT_PORT)
}

/// Returns the pool that runs a cluster's registry. `pools` are the valid ones, oldest first.
pub fn enabling_pool<'a>(pools: &[&'a NodePool]) -> Option<&'a NodePool> {
    let pool = pools.iter().find(|pool| pool.spec.template.add_ons.is_some())?;
    is_enabled(pool).then_some(*pool)
}

/// Returns whether a pool asks for the registry.
pub fn is_enabled(pool: &NodePool) -> bool {
    let template = &pool.spec.template;
    template.source.local.is_some() && template.add_ons.as_ref().is_some_and(|add_ons| add_ons.is_enabled(REGISTRY))
}

/// Returns the node that holds the images. It is the pool's first, which a scale-down and an upgrade both keep.
pub(super) fn node_of(pool: &NodePool) -> String {
    format!("{}-1", pool::name(pool))
}

/// Returns the address on which the platform's machine and each node listen.
pub fn address(port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)
}

/// Returns the value of [`HOSTING_KEY`]. Nodes use the same name as the machine, so the other fields stay unset.
pub fn hosting(port: u16) -> String {
    format!("host: \"localhost:{port}\"\n")
}

/// Describes a port that the registry cannot get.
pub fn port_problem(port: u16, cause: &str) -> NodeProblem {
    let fix = "stop the program that has it, or set spec.network.registryPort in the NodePool";
    let message = format!("{REGISTRY}: cannot listen on {}: {cause}; {fix}", address(port));
    NodeProblem::new(NodeReason::AddOnFailing, message)
}
