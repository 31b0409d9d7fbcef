//! Finds the Services through which Pods reach a host's ingress controllers, and checks the ranges of its load balancers.

use std::net::IpAddr;

use allotment_api::hosts::{Freedom, HostConfig, IngressSettings};
use allotment_api::reasons::HostReason;
use allotment_framework::{emit, new_event};
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};
use kube::{Resource as _, ResourceExt as _};
use tracing::debug;

use super::Hosts;
use crate::connections::{Connection, within_timeout};
use crate::translate::network_policy::SharedBackend;
use crate::views::{Service, ServicePort};

const HTTP_PORT: i32 = 80;
const HTTPS_PORT: i32 = 443;

/// Returns the Services of the controllers, unless Pods must not reach them.
pub(super) async fn read_controllers(host: &Connection) -> kube::Result<Vec<SharedBackend>> {
    let Some(ingress) = &host.settings.ingress else { return Ok(Vec::new()) };
    if !ingress.reachable_from_pods && !host.settings.allows(Freedom::PublishedNames) {
        return Ok(Vec::new());
    }
    let mut controllers = Vec::new();
    for namespace in &ingress.namespaces {
        let services = within_timeout(host.api.list(Kind::Service, namespace)).await?;
        controllers.extend(select_controllers(&services, ingress));
    }
    Ok(controllers)
}

/// Returns the URLs of the Services that may be those of the controllers.
pub(super) async fn read_controller_urls(host: &Connection, ingress: &IngressSettings) -> Vec<String> {
    let mut urls = Vec::new();
    for namespace in &ingress.namespaces {
        // The probe has other addresses to try.
        let services = within_timeout(host.api.list(Kind::Service, namespace)).await.unwrap_or_default();
        urls.extend(services.iter().flat_map(|service| urls_of_service(service, ingress)));
    }
    urls
}

/// Returns the URLs at which visitors reach a controller with this IP address or name.
pub(super) fn urls_of(address: &str, ingress: &IngressSettings) -> [String; 2] {
    let http = ingress.http_port.unwrap_or(HTTP_PORT);
    let https = ingress.https_port.unwrap_or(HTTPS_PORT);
    [url("http", address, http.into()), url("https", address, https.into())]
}

/// The configured ports can be those of a proxy in front of the host, so the standard ports count too.
fn urls_of_service(service: &Object, ingress: &IngressSettings) -> Vec<String> {
    let plain = ports_of(service, &[ingress.http_port.unwrap_or(HTTP_PORT), HTTP_PORT]);
    let secure = ports_of(service, &[ingress.https_port.unwrap_or(HTTPS_PORT), HTTPS_PORT]);
    let address = Service(service).cluster_ip();

    // A webhook's Service has the port 443 too.
    let may_be_controller = Service(service).is_exposed() || !plain.is_empty();
    if !may_be_controller || address.parse::<IpAddr>().is_err() {
        return Vec::new();
    }

    let mut urls = Vec::new();
    for (scheme, ports) in [("http", plain), ("https", secure)] {
        let numbers = ports.iter().filter_map(|port| ServicePort(port).number().as_i64());
        urls.extend(numbers.map(|number| url(scheme, address, number)));
    }
    urls
}

fn url(scheme: &str, address: &str, port: i64) -> String {
    if address.contains(':') {
        format!("{scheme}://[{address}]:{port}")
    } else {
        format!("{scheme}://{address}:{port}")
    }
}

/// Selects what visitors reach in one namespace. The controllers' other ports, such as that of an admission webhook,
/// must stay closed.
fn select_controllers(services: &[Object], ingress: &IngressSettings) -> Vec<SharedBackend> {
    let http = ingress.http_port.unwrap_or(HTTP_PORT);
    let https = ingress.https_port.unwrap_or(HTTPS_PORT);
    let select = |service: &Object| SharedBackend::of_controller(service, ports_of(service, &[http, https]));
    let exposed: Vec<_> = services.iter().filter(|it| Service(it).is_exposed()).filter_map(select).collect();
    if !exposed.is_empty() {
        return exposed;
    }
    // A webhook's Service has the port 443 too, so only the port for HTTP identifies a controller.
    services.iter().filter(|it| !ports_of(it, &[http]).is_empty()).filter_map(select).collect()
}

/// Returns the ports of a Service that have one of these numbers, also as their node port.
fn ports_of(service: &Object, numbers: &[i32]) -> Vec<Value> {
    let has_number = |port: &ServicePort<'_>| {
        let own = [port.number().as_i64(), port.node_port()];
        numbers.iter().any(|number| own.contains(&Some(i64::from(*number))))
    };
    Service(service).ports().filter(has_number).map(|port| port.0.clone()).collect()
}

impl Hosts {
    /// Warns about each source range that has no effect.
    pub(super) async fn check_source_ranges(&self, config: &HostConfig) {
        let Some(syncer) = self.syncer(&config.name_any()) else { return };
        for range in config.spec.ingress.iter().flat_map(|ingress| &ingress.source_ranges) {
            if syncer.host_ranges().admits_from(range) {
                continue;
            }
            let message = format!(
                "spec.ingress.sourceRanges: {range} is ignored, because it would admit the host's Pods; list the \
                 controller's namespace in spec.ingress.namespaces, or name single addresses"
            );
            let now = self.leader.env.now();
            let event = new_event(now, config.object_ref(&()), "Warning", HostReason::InvalidConfig, &message);
            if let Err(error) = within_timeout(emit(&self.leader.platform, &event)).await {
                debug!(%error, "failed to create an Event");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::{parse, settings};

    #[test]
    fn only_the_ports_for_visitors_are_selected() {
        let service = |name: &str, type_: &str, ports: &str| {
            let spec = format!("{{type: {type_}, clusterIP: 10.96.0.9, selector: {{app: a}}, ports: [{ports}]}}");
            Object::new(parse(&format!("{{metadata: {{name: {name}}}, spec: {spec}}}")))
        };
        let public = service("public", "LoadBalancer", "{port: 80}, {port: 443}, {port: 9000}");
        let internal = service("internal", "ClusterIP", "{port: 80}");
        let webhook = service("webhook", "ClusterIP", "{port: 443}");
        let ingress = settings("ingress: {classes: [a], domain: test, namespaces: [gate]}").ingress.unwrap();
        let selected = |services: &[Object]| -> Vec<String> {
            select_controllers(services, &ingress).iter().map(|it| format!("{} {}", it.name, it.ports.len())).collect()
        };
        assert_eq!(urls_of_service(&public, &ingress), ["http://10.96.0.9:80", "https://10.96.0.9:443"]);
        assert_eq!(urls_of_service(&webhook, &ingress), Vec::<String>::new());
        assert_eq!(selected(&[public, internal.clone(), webhook.clone()]), ["public 2"]);
        assert_eq!(selected(&[internal, webhook]), ["internal 1"]);
    }
}
