//! Decides which connections can pass between a cluster with local nodes and the platform's machine.

use std::net::Ipv4Addr;

use allotment_api::nodes::{MachineFirewall, NodePool};
use allotment_machinery::field::{FieldError, Path};
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

/// The name under which Pods reach the servers of the platform's machine.
pub const MACHINE_NAME: &str = "host.allot.internal";
/// The address behind that name. It is the same in every cluster, and no network routes its range.
pub const MACHINE_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 254);

/// The settings of all local pools of a cluster, whose nodes share one network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineAccess {
    pub publishes_node_ports: bool,
    pub reaches_machine: bool,
    pub firewall: Option<MachineFirewall>,
}

impl MachineAccess {
    /// Combines the pools, oldest first. A pool opens something only if `is_admitted`, but any can close it.
    pub fn of(pools: &[NodePool], is_admitted: impl Fn(&NodePool) -> bool) -> Self {
        let mut access = MachineAccess::default();
        for pool in pools {
            let Some(local) = &pool.spec.template.source.local else { continue };
            if is_admitted(pool) {
                access.publishes_node_ports |= local.publish_node_ports;
                access.reaches_machine |= local.reach_machine;
            }
            if access.firewall.is_none() {
                access.firewall.clone_from(&local.machine_firewall);
            }
        }
        access
    }
}

pub(super) fn validate_firewall(at: &Path, firewall: &MachineFirewall) -> Vec<FieldError> {
    let mut errors = Vec::new();
    for (index, range) in firewall.allowed_ranges.iter().enumerate() {
        if !range.parse::<Ipv4Net>().is_ok_and(|range| range == range.trunc()) {
            let detail = "must be an IPv4 CIDR, such as 192.168.1.5/32";
            errors.push(FieldError::invalid(&at.child("allowedRanges").index(index), range, detail));
        }
    }
    errors
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn pool_that_has_bypassed_admission_opens_nothing() {
        let local = json!({"publishNodePorts": true, "reachMachine": true, "machineFirewall": {}});
        let pools = [NodePool::new("p", from_value(json!({"controlPlane": "c", "source": {"local": local}})).unwrap())];
        let closed = MachineAccess { firewall: Some(MachineFirewall::default()), ..MachineAccess::default() };
        assert_eq!(MachineAccess::of(&pools, |_| false), closed);
        let open = MachineAccess { publishes_node_ports: true, reaches_machine: true, ..closed };
        assert_eq!(MachineAccess::of(&pools, |_| true), open);
    }
}
