//! Gives the local nodes of a host the settings that follow from its freedoms.
//!
//! A pool's `status.observedGeneration` shows that its nodes have them.

use std::sync::Arc;

use allotment_api::hosts::{Freedom, HostConfig};
use allotment_api::nodes::{LocalSource, MachineFirewall, NodePool};
use allotment_api::reasons::HostReason;
use allotment_core::nodes::registry;
use allotment_framework::{ObjectKey, is_conflict};
use ipnet::Ipv4Net;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::json;
use tracing::warn;

use super::{Hosts, RETRY_INTERVAL, START_POLL_INTERVAL, visits};
use crate::connections::{Problem, has_freedoms, within_timeout};

/// Annotation on a host without `spec.host.clusterRef`: a NodePool of this platform that its Nodes name.
const RECORDED_POOL: &str = "virtual.allotment.dev/node-pool";

impl Hosts {
    /// Returns the pools of a host that is a Cluster of this platform, oldest first.
    pub(super) fn pools_of(&self, config: &HostConfig) -> Vec<Arc<NodePool>> {
        let Some(controllers) = self.leader.controllers() else { return Vec::new() };
        if let Some(cluster) = self.cluster_of(config) {
            return controllers.pools_of_cluster(&cluster);
        }
        recorded_pool(config).map(|name| controllers.pools_with(name)).unwrap_or_default()
    }

    /// Records the pool that a host's node names, because a kubeconfig can lead to local nodes of this platform too.
    ///
    /// It fails until `config` has the record, so that the host is not ready before its pools are known.
    pub(super) async fn ensure_pool_is_recorded(&self, config: &HostConfig, pool: Option<&str>) -> Result<(), Problem> {
        let Some(controllers) = self.leader.controllers() else { return Ok(()) };
        if config.spec.host.cluster_ref.is_some() || recorded_pool(config) == pool {
            return Ok(());
        }
        let is_local = |pool: &Arc<NodePool>| pool.spec.template.source.local.is_some();
        let desired = pool.filter(|name| controllers.pools_with(name).iter().any(is_local));
        if recorded_pool(config) == desired {
            return Ok(());
        }
        let patch = Patch::Merge(json!({"metadata": {"annotations": {RECORDED_POOL: desired}}}));
        let api = kube::Api::<HostConfig>::all(self.leader.platform.clone());
        if let Err(error) = within_timeout(api.patch(&config.name_any(), &PatchParams::default(), &patch)).await {
            let message = format!("cannot write the annotation {RECORDED_POOL} of the ProviderConfig: {error}");
            return Err(Problem::new(HostReason::HostUnavailable, message));
        }
        Err(Problem::new(HostReason::Starting, "the platform is looking up its nodes"))
    }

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
        let pools = self.pools_of(config);
        let Some(oldest) = pools.first() else { return Ok(()) };
        let mut hosts = self.all_configs();
        hosts.retain(|host| self.pools_of(host).iter().any(|pool| pool.metadata.uid == oldest.metadata.uid));
        let has_owner = hosts.iter().any(|host| host.spec.owner.is_some() || has_freedoms(host));
        let needs_guard = has_owner || pools.iter().any(|pool| has_served_owner(pool));
        // The provider's own pool is the oldest. It comes last, so that its status stands for all.
        for pool in pools.iter().rev() {
            let mut desired = NodePool::clone(pool);
            let Some(local) = &mut desired.spec.template.source.local else { continue };
            apply_freedoms(local, &hosts, needs_guard);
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

pub(super) fn recorded_pool(config: &HostConfig) -> Option<&str> {
    config.annotations().get(RECORDED_POOL).map(String::as_str)
}

/// Returns whether a pool's nodes reach the machine, or can have images of its registry.
///
/// The firewall replaces the other two settings, so the answer outlasts a withdrawal and the host's deletion.
pub(super) fn has_served_owner(pool: &NodePool) -> bool {
    let Some(local) = &pool.spec.template.source.local else { return false };
    local.reach_machine || local.machine_firewall.is_some() || registry::is_enabled(pool)
}

/// Sets the fields that the freedoms decide. Several hosts can share the nodes, which then get what all of them allow.
///
/// Only nodes that serve or have served an owner need a guard, so those of an earlier release get no firewall.
fn apply_freedoms(local: &mut LocalSource, hosts: &[HostConfig], needs_guard: bool) {
    let allows = |freedom| !hosts.is_empty() && hosts.iter().all(|host| host.spec.allows(freedom));
    local.publish_node_ports = allows(Freedom::NodePorts);
    local.reach_machine = allows(Freedom::Machine);
    local.machine_firewall = (needs_guard && !local.reach_machine).then(|| firewall(hosts));
}

/// Returns a firewall that leaves open the platform's listeners, and what an administrator has allowed by its address.
fn firewall(hosts: &[HostConfig]) -> MachineFirewall {
    let mut firewall = MachineFirewall::default();
    for host in hosts {
        let published = host.status.as_ref().and_then(|status| status.platform_address.as_deref());
        let address = host.spec.platform_address.as_deref().or(published);
        let port = address.and_then(|address| address.rsplit_once(':')?.1.parse::<u16>().ok());
        firewall.allowed_ports.extend(port.map(i32::from));
        // The ingress controller is a Pod too. NetworkPolicies keep the Pods of clusters from this port.
        firewall.allowed_ports.extend(visits::known_port(host).map(i32::from));
        let ranges = host.spec.egress.iter().filter(|range| range.parse::<Ipv4Net>().is_ok());
        firewall.allowed_ranges.extend(ranges.cloned());
    }
    firewall
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value};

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
            apply_freedoms(&mut local, &[host(&owner)], !owner.is_null());
            assert_eq!(json!(local), expected, "{owner}");
        }

        let mut shared: LocalSource = from_value(open).unwrap();
        apply_freedoms(&mut shared, &[host(&json!({})), host(&Value::Null)], true);
        assert!(!shared.publish_node_ports && !shared.reach_machine && shared.machine_firewall.is_some());
    }

    #[test]
    fn firewall_leaves_the_port_for_visits_open() {
        let chosen = json!({"classes": ["a"], "domain": "test", "namespaces": ["gate"]});
        let configured = json!({"classes": ["a"], "domain": "test", "namespaces": ["gate"], "visitPort": 7445});
        for (ingress, expected) in
            [(chosen, vec![7444, 40001]), (configured, vec![7444, 7445]), (Value::Null, vec![7444])]
        {
            let spec = json!({"providerRef": "virtual", "host": {}, "ingress": ingress});
            let status = json!({"platformAddress": "10.192.0.1:7444", "visitAddress": "10.192.0.1:40001"});
            let host: HostConfig = from_value(json!({"metadata": {}, "spec": spec, "status": status})).unwrap();
            assert_eq!(firewall(&[host]).allowed_ports, expected);
        }
    }
}
