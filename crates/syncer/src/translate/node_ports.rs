//! The node ports that a Service fixes on the owner's host, and those that do not answer on the machine.

use allotment_api::hosts::Freedom;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;

use super::remove_annotation;
use super::services::is_active;
use crate::settings::Settings;
use crate::views::Service;

/// Annotation: the node ports that the client has written. It exists only during admission, whose later phases cannot
/// tell those from the ones that the API server has allocated meanwhile.
pub(crate) const FIXED: &str = "virtual.allotment.dev/fixed-node-ports";

pub(crate) fn mark_fixed(service: &mut Value, ports: &[i64]) {
    let ports: Vec<String> = ports.iter().map(i64::to_string).collect();
    service.set_entry("metadata.annotations", FIXED, ports.join(" "));
}

/// Removes the mark, and returns its ports.
pub(crate) fn take_fixed(service: &mut Value) -> Vec<i64> {
    let Some(text) = service.entry("metadata.annotations", FIXED) else { return Vec::new() };
    let ports = text.split(' ').filter_map(|port| port.parse().ok()).collect();
    remove_annotation(service, FIXED);
    if service.map("metadata.annotations").is_some_and(|rest| rest.is_empty()) {
        service.take_field("metadata.annotations");
    }
    ports
}

/// Returns the warning for a NodePort Service on an owner's host that has withdrawn the freedom.
pub(crate) fn withdrawal(settings: &Settings, service: &Value) -> Option<&'static str> {
    let message = "spec.type: node ports do not answer on the machine's loopback address, because the host serves \
                   tenants; use an Ingress or `kubectl port-forward`";
    (is_on_machine(settings, service) && !settings.allows(Freedom::NodePorts)).then_some(message)
}

/// Returns the warning for a NodePort Service whose ports do not all answer on the machine.
pub(crate) fn warning(settings: &Settings, service: &Value) -> Option<&'static str> {
    if let Some(message) = withdrawal(settings, service) {
        return Some(message);
    }
    let message =
        "spec.ports: only TCP node ports answer on the machine's loopback address; send other traffic from a Pod";
    let is_tcp = Service(service).ports().all(|port| port.protocol() == "TCP");
    (is_on_machine(settings, service) && !is_tcp).then_some(message)
}

fn is_on_machine(settings: &Settings, service: &Value) -> bool {
    settings.owner.is_some() && Service(service).is_node_port() && is_active(settings, service)
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;
    use crate::translate::tests::{object, settings};

    #[test]
    fn mark_leaves_no_trace() {
        let service = object(Kind::Service, "spec: {}").to_value();
        let mut marked = service.clone();
        mark_fixed(&mut marked, &[30080, 30443]);
        assert_eq!(take_fixed(&mut marked), [30080, 30443]);
        assert_eq!(marked, service);
    }

    #[test]
    fn port_that_does_not_answer_gets_a_warning() {
        for (owner, protocol, expected) in [
            ("null", "UDP", ""),
            ("{}", "TCP", ""),
            ("{}", "UDP", "spec.ports"),
            ("{servesTenants: true}", "TCP", "spec.type"),
            ("{servesTenants: true, keep: [node-ports]}", "TCP", ""),
        ] {
            let settings = settings(&format!("owner: {owner}, quota: {{services.nodeports: 4}}"));
            let spec = format!("spec: {{type: NodePort, selector: {{a: b}}, ports: [{{protocol: {protocol}}}]}}");
            let warning = warning(&settings, &object(Kind::Service, &spec)).unwrap_or_default();
            assert_eq!(warning.split(':').next(), Some(expected), "{owner} {protocol}");
        }
    }
}
