//! Chooses a control plane's endpoint, and describes the Service of an API server that does not run in Pods.

use std::net::IpAddr;

use allotment_api::controlplanes::{ApiEndpoint, Component, ComponentKind, NestedControlPlane, names};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointPort, EndpointSlice};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{APISERVER_PORT, ControlPlane, Network};
use crate::metadata::annotation;

const PORT_NAME: &str = "https";

/// Returns `spec.controlPlaneEndpoint`, unless the controller wrote it.
pub fn user_endpoint(ncp: &NestedControlPlane) -> Option<&ApiEndpoint> {
    let default = annotation(&ncp.metadata, names::DEFAULT_ENDPOINT);
    ncp.spec.control_plane_endpoint.as_ref().filter(|endpoint| default != Some(&endpoint.to_string()))
}

/// Sets `spec.controlPlaneEndpoint` to the runtime's endpoint, unless a user has set it.
pub fn set_default_endpoint(ncp: &mut NestedControlPlane, endpoint: &ApiEndpoint) {
    if user_endpoint(ncp).is_none() {
        ncp.spec.control_plane_endpoint = Some(endpoint.clone());
        let annotations = ncp.metadata.annotations.get_or_insert_default();
        annotations.insert(names::DEFAULT_ENDPOINT.to_owned(), endpoint.to_string());
    }
}

/// Returns the addresses of an external API server, once the user or its controller has named one.
pub fn external_network(ncp: &NestedControlPlane, apiserver: &Component) -> Option<Network> {
    let endpoint = user_endpoint(ncp).cloned().or_else(|| {
        let service = apiserver.status.as_ref()?.apiserver_service.as_ref()?;
        let namespace = service.namespace.as_ref().or(ncp.metadata.namespace.as_ref())?;
        Some(ApiEndpoint { host: format!("{}.{namespace}.svc", service.name.as_ref()?), port: APISERVER_PORT })
    })?;
    Some(Network { internal_url: endpoint.url(), endpoint, ..Network::default() })
}

/// Returns the API server's Service. It is headless, so that many control planes cannot exhaust the Service IPs.
pub fn render_service(plane: &ControlPlane, endpoint: &ApiEndpoint) -> Service {
    let port = ServicePort { name: Some(PORT_NAME.to_owned()), port: endpoint.port, ..ServicePort::default() };
    let spec = ServiceSpec { cluster_ip: Some("None".to_owned()), ports: Some(vec![port]), ..ServiceSpec::default() };
    Service { metadata: metadata(plane), spec: Some(spec), status: None }
}

/// Returns the EndpointSlice that points the API server's Service to `endpoint`.
pub fn render_endpoint_slice(plane: &ControlPlane, endpoint: &ApiEndpoint) -> EndpointSlice {
    // kube-apiserver rejects addresses that are not routable, and also `localhost`.
    let ip = endpoint.host.parse().ok().filter(|ip: &IpAddr| !ip.is_loopback() && !ip.is_unspecified());
    let (address_type, address) = match ip {
        Some(IpAddr::V4(ip)) if !ip.is_link_local() => ("IPv4", ip.to_string()),
        Some(IpAddr::V6(ip)) if !ip.is_unicast_link_local() => ("IPv6", ip.to_string()),
        _ => ("FQDN", plane.server_name()),
    };
    let mut metadata = metadata(plane);
    metadata.labels.get_or_insert_default().extend([
        ("kubernetes.io/service-name".to_owned(), plane.workload_name(ComponentKind::ApiServer)),
        ("endpointslice.kubernetes.io/managed-by".to_owned(), "controlplane.allotment.dev".to_owned()),
    ]);
    let port = EndpointPort { name: Some(PORT_NAME.to_owned()), port: Some(endpoint.port), ..EndpointPort::default() };
    EndpointSlice {
        metadata,
        address_type: address_type.to_owned(),
        endpoints: Some(vec![Endpoint { addresses: vec![address], ..Endpoint::default() }]),
        ports: Some(vec![port]),
    }
}

fn metadata(plane: &ControlPlane) -> ObjectMeta {
    ObjectMeta {
        name: Some(plane.workload_name(ComponentKind::ApiServer)),
        namespace: Some(plane.namespace.clone()),
        labels: Some(plane.labels(ComponentKind::ApiServer)),
        owner_references: Some(vec![plane.owner_reference()]),
        ..ObjectMeta::default()
    }
}
