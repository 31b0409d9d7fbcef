//! The URLs at which clients reach a host object.

use allotment_api::hosts::IngressSettings;
use allotment_fields::Fields as _;
use allotment_workloads::{Kind, Object};

use super::host_names;
use crate::views::{Ingress, Route, Service};

pub(crate) fn of_ingress(copy: &Object, settings: Option<&IngressSettings>) -> Vec<String> {
    let certified: Vec<&str> = Ingress(copy).tls().flat_map(|tls| tls.hosts()).collect();
    let mut urls = Vec::new();
    for name in host_names(Kind::Ingress, copy) {
        // In a certificate, a wildcard stands for exactly one label.
        let parent = name.split_once('.').map(|(_, parent)| parent);
        let is_secure = certified.iter().any(|host| *host == name || host.strip_prefix("*.") == parent);
        urls.push(url(name, is_secure, settings));
    }
    urls
}

/// The Gateway's listener decides the scheme. One that serves only HTTPS usually has another that redirects to it.
pub(crate) fn of_route(copy: &Object, settings: Option<&IngressSettings>) -> Vec<String> {
    Route(copy).host_names().map(|name| url(name, false, settings)).collect()
}

fn url(name: &str, is_secure: bool, settings: Option<&IngressSettings>) -> String {
    let port = settings.and_then(|it| if is_secure { it.https_port } else { it.http_port });
    let scheme = if is_secure { "https" } else { "http" };
    match port {
        Some(port) => format!("{scheme}://{name}:{port}"),
        None => format!("{scheme}://{name}"),
    }
}

/// Returns the addresses at which an owner's host serves the TCP ports of a NodePort Service.
pub(crate) fn of_node_ports(copy: &Object) -> Vec<String> {
    if !Service(copy).is_node_port() {
        return Vec::new();
    }
    let ports = copy.list("spec.ports").iter().filter(|port| port.text("protocol") == "TCP");
    ports.filter_map(|port| port.int("nodePort")).map(|port| format!("tcp://127.0.0.1:{port}")).collect()
}

pub(crate) fn of_service(copy: &Object) -> Vec<String> {
    let mut urls = Vec::new();
    for ingress in copy.list("status.loadBalancer.ingress") {
        let address = ingress.field("hostname").as_str().unwrap_or(ingress.text("ip"));
        let address = if address.contains(':') { format!("[{address}]") } else { address.to_owned() };
        // A local load balancer can listen on other ports than the Service has.
        let ports = if ingress.has("ports") { ingress.list("ports") } else { copy.list("spec.ports") };
        urls.extend(ports.iter().filter(|port| !port.has("error")).map(|port| {
            match (port.text("protocol"), port.int("port")) {
                ("TCP", Some(80)) => format!("http://{address}"),
                ("TCP", Some(443)) => format!("https://{address}"),
                (protocol, number) => format!("{}://{address}:{}", protocol.to_lowercase(), number.unwrap_or_default()),
            }
        }));
    }
    urls
}
