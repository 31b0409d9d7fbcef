//! Replaces the addresses that a saved Service has from another cluster.
//!
//! A manifest from `kubectl get -o yaml` names a cluster IP and node ports that only its own cluster could allocate. It
//! names them again each time that it is applied, so an update keeps the addresses that the Service has here.

use std::collections::BTreeSet;
use std::net::IpAddr;

use allotment_api::hosts::Freedom;
use allotment_apiserver::server::AdmissionRequest;
use allotment_apiserver::status::ApiError;
use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use super::addresses::is_synced_service;
use super::host_unavailable;
use crate::connections::within_timeout;
use crate::names::Source;
use crate::replica::VirtualClusters;
use crate::translate::list_of;
use crate::translate::services::{is_active, new_node_ports, replace_node_ports};
use crate::views::Service;

impl VirtualClusters {
    /// Removes a cluster IP that the host has not given the Service, and the node ports that came with it. Returns the
    /// warnings. The API server then allocates what is missing, or restores it from the stored Service.
    pub(super) async fn replace_saved_addresses(
        &self,
        request: &mut AdmissionRequest<'_>,
    ) -> Result<Vec<String>, ApiError> {
        if !is_synced_service(request) {
            return Ok(Vec::new());
        }
        let Some(address) = foreign_address(request.object, request.old) else { return Ok(Vec::new()) };
        remove_cluster_ips(request.object);
        let mut warnings = vec![format!(
            "spec.clusterIP: {address} is replaced, because the host allocates cluster IPs; remove the field"
        )];
        let ports = self.unavailable_node_ports(request).await?;
        if !ports.is_empty() {
            remove_node_ports(request.object, &ports);
            warnings.push(format!("spec.ports: the node ports {ports:?} are replaced by ones that the host allocates"));
        }
        Ok(warnings)
    }

    /// Returns the new node ports of a Service that it cannot have on the host.
    async fn unavailable_node_ports(&self, request: &AdmissionRequest<'_>) -> Result<Vec<i64>, ApiError> {
        let mut ports = new_node_ports(request.object, request.old);
        if ports.is_empty() {
            return Ok(ports);
        }
        let (cluster, host) = self.locate(request.tenant).await.ok_or_else(host_unavailable)?;
        // The node ports of an inactive Service never reach the host.
        if !is_active(&host.settings, request.object) {
            return Ok(Vec::new());
        }
        if !host.settings.allows(Freedom::NodePorts) {
            return Ok(ports);
        }
        // The owner can choose a port, but the cluster from which the manifest was saved may still have it.
        let services = within_timeout(host.api.list(Kind::Service, "")).await.map_err(|_| host_unavailable())?;
        let own_name = Source::new(Kind::Service, request.namespace, request.name).copy_name();
        let others = services.iter().filter(|it| it.namespace() != cluster.namespace || it.name() != own_name);
        let taken: BTreeSet<i64> = others.flat_map(|service| Service(service).node_ports()).collect();
        ports.retain(|port| taken.contains(port));
        Ok(ports)
    }
}

/// Returns the first cluster IP of `service` that `old` does not have. Validation reports a Service that can have none.
fn foreign_address(service: &Value, old: &Value) -> Option<IpAddr> {
    let view = Service(service);
    if view.is_external_name() || view.is_headless() || Service(old).is_headless() {
        return None;
    }
    // A patch can change either field alone.
    let written = [view.cluster_ip(), view.requested_cluster_ip()];
    written.into_iter().filter(|address| *address != Service(old).cluster_ip()).find_map(|address| address.parse().ok())
}

pub(super) fn remove_cluster_ips(service: &mut Value) {
    service.take_field("spec.clusterIP");
    service.take_field("spec.clusterIPs");
    disown(service, |spec| {
        spec.take_field("f:clusterIP");
        spec.take_field("f:clusterIPs");
    });
    // The other cluster has also filled in its IP families, and this one has only IPv4.
    let has_ipv6 = service.texts("spec.ipFamilies").contains(&"IPv6");
    if has_ipv6 && service.text("spec.ipFamilyPolicy") != "RequireDualStack" {
        service.set("spec.ipFamilies", json!(["IPv4"]));
        disown(service, |spec| drop(spec.take_field("f:ipFamilies")));
    }
}

fn remove_node_ports(service: &mut Value, ports: &[i64]) {
    replace_node_ports(service, ports, &Value::Null);
    disown(service, |spec| {
        spec.take_field("f:healthCheckNodePort");
        let Some(entries) = spec.get_mut("f:ports").and_then(Value::as_object_mut) else { return };
        // An entry that held only the node port would otherwise claim the whole port.
        entries.retain(|_, port| port.take_field("f:nodePort").is_null() || !is_empty(port));
        if is_empty(spec.field("f:ports")) {
            spec.take_field("f:ports");
        }
    });
}

/// Lets `remove` delete fields from each manager's part of the spec. A manager that kept a replaced field would
/// conflict with every other one that applies the same manifest.
pub(super) fn disown(object: &mut Value, remove: impl Fn(&mut Value)) {
    let mut managers = object.list("metadata.managedFields").to_vec();
    for manager in &mut managers {
        let mut spec = manager.take_field("fieldsV1.f:spec");
        remove(&mut spec);
        if !is_empty(&spec) {
            manager.set("fieldsV1.f:spec", spec);
        }
    }
    managers.retain(|manager| !is_empty(manager.field("fieldsV1")));
    object.set("metadata.managedFields", list_of(managers));
}

fn is_empty(fields: &Value) -> bool {
    fields.as_object().is_none_or(|fields| fields.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn replaces_only_an_address_of_another_cluster() {
        let own = "clusterIP: 10.0.0.1, clusterIPs: [10.0.0.1]";
        for (spec, old, expected) in [
            ("clusterIP: 10.9.9.9", "", Some("10.9.9.9")),
            ("clusterIPs: ['fd00::1']", "", Some("fd00::1")),
            ("clusterIP: 10.9.9.9, clusterIPs: [10.0.0.1]", own, Some("10.9.9.9")),
            ("clusterIP: 10.0.0.1, clusterIPs: [10.9.9.9]", own, Some("10.9.9.9")),
            (own, own, None),
            ("clusterIP: None, clusterIPs: [None]", "", None),
            ("clusterIP: None, clusterIPs: [10.0.0.1]", own, None),
            ("clusterIP: 10.9.9.9", "clusterIP: None", None),
            ("clusterIP: web", "", None),
        ] {
            let service = |spec: &str| object(Kind::Service, &format!("spec: {{{spec}}}"));
            let address = foreign_address(&service(spec), &service(old));
            assert_eq!(address.map(|it| it.to_string()).as_deref(), expected, "{spec} after {old}");
        }
    }
}
