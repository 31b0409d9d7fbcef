//! Gives the local nodes of a host the settings that follow from its freedoms.
//!
//! A pool's `status.observedGeneration` shows that its nodes have them.

use allotment_api::hosts::{Freedom, HostConfig};
use allotment_api::nodes::{LocalSource, MachineFirewall, NodePool};
use allotment_controllers::framework::{ObjectKey, is_conflict};
use ipnet::Ipv4Net;
use kube::ResourceExt as _;
use kube::api::PostParams;
use tracing::warn;

use super::{Hosts, RETRY_INTERVAL, START_POLL_INTERVAL};
use crate::connections::within_timeout;

impl Hosts {
    /// Updates the local pools of a host that is a Cluster of this platform. A failure requeues the host.
    pub(super) async fn ensure_node_pools(&self, config: &HostConfig) {
        let Err(error) = within_timeout(self.write_node_pools(config)).await else { return };
        let key = ObjectKey::cluster_wide(config.name_any());
        if is_conflict(&error) {
            self.queue.add_after(key, START_POLL_INTERVAL);
            return;
        }
        warn!(host = config.name_any(), %error, "cannot update the NodePool of a host, retrying");
        self.queue.add_after(key, RETRY_INTERVAL);
    }

    async fn write_node_pools(&self, config: &HostConfig) -> kube::Result<()> {
        let (Some(controllers), Some(cluster)) = (self.leader.controllers(), self.cluster_of(config)) else {
            return Ok(());
        };
        let mut hosts = self.all_configs();
        hosts.retain(|host| host.spec.host.cluster_ref == config.spec.host.cluster_ref);
        // The provider's own pool is the oldest. It comes last, so that its status stands for all.
        for pool in controllers.pools_of_cluster(&cluster).iter().rev() {
            let mut desired = NodePool::clone(pool);
            let Some(local) = &mut desired.spec.template.source.local else { continue };
            apply_freedoms(local, &hosts);
            local.mounts = self.desired_mounts(&hosts, &local.mounts);
            if let Some(add_ons) = &mut desired.spec.template.add_ons {
                super::registry::apply_freedom(add_ons, &hosts);
            }
            if desired.spec != pool.spec {
                let namespace = pool.namespace().unwrap_or_default();
                let api = kube::Api::<NodePool>::namespaced(self.leader.platform.clone(), &namespace);
                api.replace(&pool.name_any(), &PostParams::default(), &desired).await?;
            }
        }
        Ok(())
    }
}

/// Sets the fields that the freedoms decide. Several hosts can share the nodes, which then get what all of them allow.
fn apply_freedoms(local: &mut LocalSource, hosts: &[HostConfig]) {
    let allows = |freedom| !hosts.is_empty() && hosts.iter().all(|host| host.spec.allows(freedom));
    local.publish_node_ports = allows(Freedom::NodePorts);
    local.reach_machine = allows(Freedom::Machine);

    let has_owner = hosts.iter().any(|host| host.spec.owner.is_some());
    local.machine_firewall = (has_owner && !local.reach_machine).then(|| firewall(hosts));
}

/// Returns a firewall that leaves open the platform's listeners, and what an administrator has allowed by its address.
fn firewall(hosts: &[HostConfig]) -> MachineFirewall {
    let mut firewall = MachineFirewall::default();
    for host in hosts {
        let published = host.status.as_ref().and_then(|status| status.platform_address.as_deref());
        let address = host.spec.platform_address.as_deref().or(published);
        let port = address.and_then(|address| address.rsplit_once(':')?.1.parse::<u16>().ok());
        firewall.allowed_ports.extend(port.map(i32::from));
        let ranges = host.spec.egress.iter().filter(|range| range.parse::<Ipv4Net>().is_ok());
        firewall.allowed_ranges.extend(ranges.cloned());
    }
    firewall
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn nodes_get_what_all_of_their_hosts_allow() {
        let host = |owner: &Value| {
            let spec = json!({"providerRef": "virtual", "host": {}, "owner": owner,
                "platformAddress": "10.192.0.1:7444", "egress": ["192.168.1.5/32", "fd00::/8"]});
            from_value::<HostConfig>(json!({"metadata": {}, "spec": spec})).unwrap()
        };
        let open = json!({"publishNodePorts": true, "reachMachine": true});
        let closed = json!({"allowedPorts": [7444], "allowedRanges": ["192.168.1.5/32"]});
        for (owner, expected) in [
            (json!({}), open.clone()),
            (Value::Null, json!({})),
            (json!({"servesTenants": true}), json!({"machineFirewall": closed})),
            (json!({"servesTenants": true, "keep": ["machine"]}), json!({"reachMachine": true})),
        ] {
            let mut local: LocalSource = from_value(open.clone()).unwrap();
            apply_freedoms(&mut local, &[host(&owner)]);
            assert_eq!(json!(local), expected, "{owner}");
        }

        let mut shared: LocalSource = from_value(open).unwrap();
        apply_freedoms(&mut shared, &[host(&json!({})), host(&Value::Null)]);
        assert!(!shared.publish_node_ports && !shared.reach_machine && shared.machine_firewall.is_some());
    }
}
