//! Compares the registry that a host's settings name with the one that its local nodes run.

use allotment_api::hosts::{Freedom, HostConfig, HostConfigSpec};
use allotment_api::nodes::PoolAddOns;
use allotment_core::nodes::images::REGISTRY;
use allotment_core::providers::node_pool::NodesSummary;

/// Stops the registry of the nodes unless all of their hosts have its freedom, and starts it again once they do.
///
/// A rule for image names could not protect it, because a tenant's own registry can redirect a pull to `localhost`.
pub(super) fn apply_freedom(add_ons: &mut PoolAddOns, hosts: &[HostConfig]) {
    if !hosts.iter().all(|host| host.spec.allows(Freedom::Registry)) {
        add_ons.enabled.retain(|name| name != REGISTRY);
        return;
    }
    let is_desired = hosts.iter().any(|host| desired_port(&host.spec).is_some());
    // An entry in `disabled` still turns it off.
    if is_desired && !add_ons.enabled.iter().any(|name| name == REGISTRY) {
        add_ons.enabled.push(REGISTRY.to_owned());
    }
}

/// Returns the port that the host's clusters announce. It is the one of the settings, while the registry serves there.
pub(super) fn announced_port(spec: &HostConfigSpec, nodes: Option<&NodesSummary>) -> Option<u16> {
    let served = nodes?.registry_port?;
    (desired_port(spec)? == i32::from(served)).then_some(served)
}

/// Adds a warning if the NodePool has given the registry another port.
pub(super) fn with_port_warning(spec: &HostConfigSpec, mut nodes: NodesSummary) -> NodesSummary {
    if let Some(desired) = desired_port(spec)
        && let Some(served) = nodes.registry_port
        && desired != i32::from(served)
    {
        nodes.warnings.push(format!(
            "no cluster announces the registry, because it serves at port {served}, but spec.owner.registryPort is \
             {desired}; run `allot create host local --registry`"
        ));
    }
    nodes
}

fn desired_port(spec: &HostConfigSpec) -> Option<i32> {
    if !spec.allows(Freedom::Registry) {
        return None;
    }
    spec.owner.as_ref()?.registry_port
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn spec(owner: &Value) -> HostConfigSpec {
        from_value(json!({"providerRef": "virtual", "host": {"inCluster": true}, "owner": owner})).unwrap()
    }

    fn nodes(port: Option<u16>) -> NodesSummary {
        from_value(json!({"readyReplicas": 1, "registryPort": port})).unwrap()
    }

    #[test]
    fn clusters_announce_only_a_registry_that_serves_them() {
        for (owner, served, expected) in [
            (json!({"registryPort": 5001}), Some(5001), Some(5001)),
            (json!({"registryPort": 5001, "servesTenants": true, "keep": ["registry"]}), Some(5001), Some(5001)),
            (json!({"registryPort": 5001, "servesTenants": true}), Some(5001), None),
            (json!({"registryPort": 5001}), Some(5002), None),
            (json!({"registryPort": 5001}), None, None),
            (json!({}), Some(5001), None),
            (Value::Null, Some(5001), None),
        ] {
            assert_eq!(announced_port(&spec(&owner), Some(&nodes(served))), expected, "{owner} {served:?}");
        }
    }

    #[test]
    fn registry_runs_only_with_its_freedom() {
        for (owner, before, expected) in [
            (json!({"registryPort": 5001, "servesTenants": true}), vec!["volumes", "registry"], vec!["volumes"]),
            (Value::Null, vec!["registry"], vec![]),
            (json!({"registryPort": 5001}), vec!["volumes"], vec!["volumes", "registry"]),
            (json!({}), vec!["registry"], vec!["registry"]),
            (json!({}), vec!["volumes"], vec!["volumes"]),
        ] {
            let mut add_ons: PoolAddOns = from_value(json!({"enabled": before})).unwrap();
            apply_freedom(&mut add_ons, &[HostConfig::new("local", spec(&owner))]);
            assert_eq!(add_ons.enabled, expected, "{owner}");
        }
    }

    #[test]
    fn another_port_gets_a_warning() {
        let spec = spec(&json!({"registryPort": 5001}));
        assert!(with_port_warning(&spec, nodes(Some(5001))).warnings.is_empty());
        assert!(with_port_warning(&spec, nodes(Some(5002))).warnings[0].contains("--registry"));
    }
}
