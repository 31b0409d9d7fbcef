//! The control plane flags that `allot up` and `allot controllers` share.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use allotment_api::controlplanes::{ComponentKind, RuntimeKind};
use allotment_core::controlplanes::kubernetes::ServiceType;
use allotment_core::placement::Strategy;
use allotment_machinery::names::dns1123_subdomain;
use allotment_server::control_planes::ControlPlaneSettings;
use clap::Args;

const HEADING: &str = "Nested control planes";

#[derive(Clone, Debug, Args)]
pub(crate) struct ControlPlaneFlags {
    /// Runtime of NestedControlPlanes that select none: logical, process or kubernetes [default: logical for `up`,
    /// kubernetes for `controllers`]
    #[arg(long, value_name = "RUNTIME", help_heading = HEADING)]
    pub(crate) controlplane_runtime: Option<RuntimeKind>,
    /// How a Shoot's region affects the choice of its Seed: SameRegion or MinimalDistance. The ConfigMap
    /// garden/allotment-scheduler overrides it
    #[arg(long, value_name = "STRATEGY", default_value = "SameRegion", help_heading = HEADING)]
    pub(crate) scheduling_strategy: Strategy,
    /// Directory of channels and templates that replaces the embedded one. Start from `allot channels export`
    #[arg(long, value_name = "DIR", help_heading = HEADING)]
    pub(crate) channels: Option<PathBuf>,
    /// Directory to search first for etcd, kube-apiserver and kube-controller-manager
    #[arg(long, value_name = "DIR", help_heading = HEADING)]
    pub(crate) assets: Option<PathBuf>,
    /// Component controllers to run: nestedetcd, nestedapiserver, nestedcontrollermanager, or `*` for all. A leading
    /// `-` leaves a kind to an external controller, as in `*,-nestedetcd`
    #[arg(long = "controllers", value_name = "LIST", default_value = "*", value_parser = disabled_kinds)]
    #[arg(allow_hyphen_values = true, help_heading = HEADING)]
    pub(crate) disabled: BTreeSet<ComponentKind>,
    /// Let NodePools run nodes on this machine. The administrators of those clusters can then act as this user here
    #[arg(long, help_heading = HEADING)]
    pub(crate) local_nodes: bool,
    /// Registry that replaces registry.k8s.io in the images of control planes
    #[arg(long, value_name = "REGISTRY", help_heading = HEADING)]
    pub(crate) image_registry: Option<String>,
    /// Service type for API servers on the kubernetes runtime: ClusterIP, NodePort or LoadBalancer
    #[arg(long, value_name = "TYPE", default_value = "ClusterIP", help_heading = HEADING)]
    pub(crate) controlplane_service_type: ServiceType,
    /// DNS name or IP of the hosting cluster's nodes, for the kubeconfigs of API servers with a NodePort Service
    #[arg(long, value_name = "HOST", value_parser = host, help_heading = HEADING)]
    #[arg(required_if_eq("controlplane_service_type", "NodePort"))]
    pub(crate) controlplane_node_address: Option<String>,
}

impl From<ControlPlaneFlags> for ControlPlaneSettings {
    fn from(flags: ControlPlaneFlags) -> Self {
        ControlPlaneSettings {
            runtime: flags.controlplane_runtime,
            scheduling_strategy: flags.scheduling_strategy,
            channels: flags.channels,
            assets: flags.assets,
            disabled: flags.disabled,
            image_registry: flags.image_registry,
            service_type: flags.controlplane_service_type,
            node_address: flags.controlplane_node_address,
            local_nodes: flags.local_nodes,
            check_flags: super::check_substitute_flags,
        }
    }
}

fn host(text: &str) -> Result<String, &'static str> {
    let is_valid = text.parse::<IpAddr>().is_ok() || dns1123_subdomain(text).is_empty();
    is_valid.then(|| text.to_owned()).ok_or("must be a lowercase DNS name or an IP, without a scheme or port")
}

/// Parses a list like that of kube-controller-manager's `--controllers`, and returns the kinds that it leaves out.
fn disabled_kinds(list: &str) -> Result<BTreeSet<ComponentKind>, String> {
    let kind = |name: &str| {
        ComponentKind::REFERENCED.into_iter().find(|kind| kind.kind().eq_ignore_ascii_case(name)).ok_or_else(|| {
            format!("unknown controller {name:?}; use nestedetcd, nestedapiserver, nestedcontrollermanager or *")
        })
    };
    let mut on = Vec::new();
    let mut off = Vec::new();
    for item in list.split(',').map(str::trim) {
        match item.strip_prefix('-') {
            Some(name) => off.push(kind(name)?),
            None if item == "*" => on.extend(ComponentKind::REFERENCED),
            None => on.push(kind(item)?),
        }
    }
    if on.is_empty() {
        return Err(format!("the list enables no controller; use '*,{list}' to keep the others"));
    }
    Ok(ComponentKind::REFERENCED.into_iter().filter(|kind| off.contains(kind) || !on.contains(kind)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_controller_lists() {
        assert_eq!(disabled_kinds("*"), Ok(BTreeSet::new()));
        for list in ["*,-nestedetcd", "-nestedetcd,*", "nestedapiserver, nestedcontrollermanager"] {
            assert_eq!(disabled_kinds(list), Ok([ComponentKind::Etcd].into()), "{list}");
        }
        assert!(disabled_kinds("*,-etcd").unwrap_err().contains("use nestedetcd"));
        assert!(disabled_kinds("-nestedetcd").unwrap_err().contains("'*,-nestedetcd'"));
    }
}
