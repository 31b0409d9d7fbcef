//! The rules for a NodePool that depend on its stored version, its control plane and that control plane's other pools.

use allotment_api::controlplanes::names::RUNTIME;
use allotment_api::controlplanes::{NestedControlPlane, RuntimeKind};
use allotment_api::nodes::{NodePool, PoolTemplate};
use allotment_core::controlplanes::SERVICE_CIDR;
use allotment_core::metadata::annotation;
use allotment_core::nodes::NodeNetwork;
use allotment_core::nodes::validation::{
    immutable_part, is_local, pod_cidr, ranges_overlap, validate_pool, validate_siblings,
};
use allotment_core::requests::Version;
use allotment_machinery::field::{FieldError, Path};

use crate::Denial;

/// The stored objects around a pool.
#[derive(Debug, Default)]
pub struct Surroundings {
    pub control_plane: Option<NestedControlPlane>,
    /// The other pools of the control plane.
    pub siblings: Vec<NodePool>,
}

/// Validates a new or changed spec, and returns its warnings.
///
/// # Errors
/// Returns the invalid fields.
pub fn review_pool(pool: &NodePool, old: Option<&NodePool>, around: &Surroundings) -> Result<Vec<String>, Denial> {
    let mut errors = validate_pool(pool);
    errors.extend(old.into_iter().flat_map(|old| validate_update(pool, old)));
    if errors.is_empty() {
        errors = conflicts(pool, around);
        // Concurrent writes can store a conflict. It must not block other changes.
        let known = old.map(|old| conflicts(old, around)).unwrap_or_default();
        errors.retain(|error| !known.contains(error));
    }
    if errors.is_empty() { Ok(warnings(pool, old, around)) } else { Err(Denial::Invalid(errors)) }
}

/// Returns why a control plane on this runtime cannot have the template's nodes.
pub(super) fn runtime_obstacle(runtime: RuntimeKind, template: &PoolTemplate) -> Option<&'static str> {
    match runtime {
        RuntimeKind::Logical => Some("the logical runtime cannot have nodes; use the process or kubernetes runtime"),
        RuntimeKind::Kubernetes if is_local(template) => {
            Some("local nodes need the process runtime; use it, or another source")
        }
        RuntimeKind::Kubernetes | RuntimeKind::Process => None,
    }
}

fn validate_update(pool: &NodePool, old: &NodePool) -> Vec<FieldError> {
    let after = &pool.spec.template;
    let before = &old.spec.template;
    let fields = [
        ("controlPlane", pool.spec.control_plane != old.spec.control_plane),
        ("source", immutable_part(&after.source) != immutable_part(&before.source)),
        ("network.podCIDR", pod_cidr(after) != pod_cidr(before)),
    ];
    let changed = fields.into_iter().filter(|(_, is_changed)| *is_changed);
    changed.map(|(field, _)| forbidden(field, "field is immutable; create another NodePool instead")).collect()
}

fn conflicts(pool: &NodePool, around: &Surroundings) -> Vec<FieldError> {
    let template = &pool.spec.template;
    let plane = around.control_plane.as_ref();
    let mut errors = validate_siblings(pool, &Vec::from_iter(&around.siblings));
    let runtime = plane.and_then(|plane| annotation(&plane.metadata, RUNTIME)?.parse().ok());
    let obstacle = runtime.and_then(|runtime| runtime_obstacle(runtime, template));
    errors.extend(obstacle.map(|obstacle| forbidden("controlPlane", obstacle)));

    if !around.siblings.is_empty()
        && let Some(network) = plane.and_then(NodeNetwork::recorded)
        && pod_cidr(template).is_some_and(|own| own != network.pod_cidr)
    {
        errors.push(forbidden("network.podCIDR", format!("the cluster uses {}; remove this field", network.pod_cidr)));
    }
    errors
}

/// Returns the problems that another object's change can solve, and the settings without effect.
fn warnings(pool: &NodePool, old: Option<&NodePool>, around: &Surroundings) -> Vec<String> {
    let template = &pool.spec.template;
    let plane = around.control_plane.as_ref();
    let mut warnings = Vec::new();
    if let Some(running) = plane.and_then(|plane| plane.status.as_ref()?.common.version.as_deref())
        && pool.spec.version.as_deref().and_then(Version::parse) > Version::parse(running)
    {
        warnings
            .push(format!("spec.version is newer than the API server's {running}; upgrade the control plane first"));
    }
    let services = plane.and_then(NodeNetwork::recorded).map_or_else(|| SERVICE_CIDR.to_owned(), |it| it.service_cidr);
    if pod_cidr(template).is_some_and(|pods| ranges_overlap(pods, &services)) {
        warnings.push(format!("spec.network.podCIDR overlaps the Service range {services}; choose another range"));
    }
    let own = template.network.clone().unwrap_or_default();
    let runtime: Option<RuntimeKind> = plane.and_then(|plane| annotation(&plane.metadata, RUNTIME)?.parse().ok());
    let has_address = |pool: &NodePool| pool.spec.template.network.as_ref().is_some_and(|it| it.address.is_some());
    // Without an address, the process runtime keeps the recorded one, and the kubernetes runtime uses its Service's.
    let is_reset = runtime == Some(RuntimeKind::Kubernetes)
        && old.is_some_and(has_address)
        && !around.siblings.iter().any(has_address);
    if let Some(host) = plane.and_then(NodeNetwork::recorded).map(|network| network.host())
        && own.address.map_or(is_reset, |new| new != host)
    {
        warnings.push(format!(
            "spec.network.address: existing nodes use {host}, and lose their connection if that changes; join each \
             manual node again, and delete each Cluster API Machine"
        ));
    }
    if own.listen_address.is_some() && runtime == Some(RuntimeKind::Kubernetes) {
        warnings.push("spec.network.listenAddress is ignored on the kubernetes runtime".to_owned());
    }
    let has_tunnel = !is_local(template) && template.network.as_ref().and_then(|network| network.tunnel) != Some(false);
    if !has_tunnel && template.add_ons.as_ref().is_some_and(|add_ons| add_ons.images.contains_key("konnectivity-agent"))
    {
        warnings
            .push("spec.addOns.images[konnectivity-agent] is ignored, because the cluster has no tunnel".to_owned());
    }
    warnings
}

fn forbidden(field: &str, detail: impl Into<String>) -> FieldError {
    FieldError::forbidden(&Path::new("spec").child(field), detail)
}

#[cfg(test)]
mod tests {
    use allotment_core::write::merge_apply;
    use serde_json::{Value, from_value, json};

    use super::*;

    fn pool(patch: &Value) -> NodePool {
        let mut spec = json!({"controlPlane": "c", "source": {"local": {}}});
        merge_apply(&mut spec, patch);
        NodePool::new("p", from_value(spec).unwrap())
    }

    #[test]
    fn warns_that_a_new_address_disconnects_the_nodes() {
        let network = json!({"apiServer": "192.0.2.1:6443", "podCidr": "10.244.0.0/16", "serviceCidr": "10.96.0.0/16",
            "dns": "10.96.0.10", "isLocal": false});
        let at = |address: Option<&str>| {
            pool(&json!({"source": {"local": null, "manual": {}}, "network": {"address": address}}))
        };
        for (runtime, expected) in [("process", [0, 1, 1, 0]), ("kubernetes", [0, 1, 1, 1])] {
            let annotations = json!({allotment_api::nodes::names::NODE_NETWORK: network.to_string(), RUNTIME: runtime});
            let control_plane = from_value(json!({"metadata": {"annotations": annotations}, "spec": {}})).unwrap();
            let around = Surroundings { control_plane, siblings: Vec::new() };
            let count = |address| review_pool(&at(address), Some(&at(Some("192.0.2.1"))), &around).unwrap().len();
            assert_eq!([Some("192.0.2.1"), Some("192.0.2.2"), Some("api.example"), None].map(count), expected);
        }
    }

    #[test]
    fn compares_a_pool_with_the_stored_objects() {
        for (runtime, is_update, patch, expected) in [
            ("process", true, json!({"replicas": 2, "version": "1.35.4"}), "admitted: []"),
            ("process", true, json!({"version": "1.36.0"}), "admitted: [\"spec.version is newer"),
            (
                "process",
                false,
                json!({"network": {"podCIDR": "10.0.0.0/8"}}),
                "admitted: [\"spec.network.podCIDR overlaps",
            ),
            ("process", true, json!({"network": {"podCIDR": "10.0.0.0/16"}}), "spec.network.podCIDR: Forbidden"),
            ("process", true, json!({"controlPlane": "d"}), "spec.controlPlane: Forbidden"),
            ("process", true, json!({"source": {"local": {"disablePodNetwork": true}}}), "spec.source: Forbidden"),
            ("process", true, json!({"source": {"local": {"reachMachine": true}}}), "admitted: []"),
            (
                "process",
                true,
                json!({"source": {"local": {"machineFirewall": {"allowedRanges": ["0.0.0.0/0 accept"]}}}}),
                "spec.source.local.machineFirewall.allowedRanges[0]: Invalid",
            ),
            ("logical", false, json!({}), "spec.controlPlane: Forbidden: the logical runtime"),
            ("kubernetes", false, json!({}), "spec.controlPlane: Forbidden: local nodes need"),
            ("kubernetes", true, json!({"replicas": 0}), "admitted: []"),
        ] {
            let plane =
                json!({"metadata": {"annotations": {RUNTIME: runtime}}, "spec": {}, "status": {"version": "1.35.4"}});
            let around = Surroundings { control_plane: from_value(plane).unwrap(), siblings: Vec::new() };
            let result = review_pool(&pool(&patch), is_update.then(|| pool(&json!({}))).as_ref(), &around);
            let text = result.map_or_else(|denial| denial.to_string(), |warnings| format!("admitted: {warnings:?}"));
            assert!(text.starts_with(expected), "{patch}: {text}");
        }
    }
}
