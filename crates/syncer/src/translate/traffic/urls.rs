//! The URLs at which clients reach a host object.

use allotment_workloads::{Fields as _, Kind, Object};

use super::host_names;

pub(crate) fn of_ingress(copy: &Object) -> Vec<String> {
    let certified: Vec<&str> =
        copy.list("spec.tls").iter().flat_map(|tls| tls.list("hosts")).map(|host| host.text("")).collect();
    let url = |name: &str| {
        let is_covered = |it: &&str| *it == name || it.strip_prefix("*.") == name.split_once('.').map(|(_, rest)| rest);
        format!("{}://{name}", if certified.iter().any(is_covered) { "https" } else { "http" })
    };
    host_names(Kind::Ingress, copy).into_iter().map(url).collect()
}

/// The Gateway's listener decides the scheme. One that serves only HTTPS usually has another that redirects to it.
pub(crate) fn of_route(copy: &Object) -> Vec<String> {
    host_names(Kind::HTTPRoute, copy).into_iter().map(|name| format!("http://{name}")).collect()
}

pub(crate) fn of_service(copy: &Object) -> Vec<String> {
    let mut urls = Vec::new();
    for ingress in copy.list("status.loadBalancer.ingress") {
        let address = ingress.field("hostname").as_str().unwrap_or(ingress.text("ip"));
        let address = if address.contains(':') { format!("[{address}]") } else { address.to_owned() };
        urls.extend(copy.list("spec.ports").iter().map(|port| match (port.text("protocol"), port.int("port")) {
            ("TCP", Some(80)) => format!("http://{address}"),
            ("TCP", Some(443)) => format!("https://{address}"),
            (protocol, number) => format!("{}://{address}:{}", protocol.to_lowercase(), number.unwrap_or_default()),
        }));
    }
    urls
}
