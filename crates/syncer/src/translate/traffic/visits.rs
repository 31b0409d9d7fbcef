//! Points the copy of an Ingress or an HTTPRoute at the platform's listener for visits (docs/adr/visits.md).
//!
//! The copy keeps everything that decides who gets access. It loses what would change a request's URL, because the
//! listener redirects to that URL.

use std::net::SocketAddr;

use allotment_fields::Fields as _;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::route::{NOT_PERMITTED, lead_to_service, referent};
use crate::names::{PASSED_ANNOTATIONS, Source, VirtualCluster};
use crate::settings::Settings;
use crate::translate::services::SERVICE_NAME;
use crate::translate::{items_mut, remove_annotation};
use crate::views::{Container, Ingress, Metadata, Pod, Route, RouteRule, Service, ServicePort};

/// The name of the Service that leads to the listener, and of its endpoints. The name of a copy always has a hash.
pub(crate) const VISIT_SERVICE: &str = "visits";
pub(super) const VISIT_PORT: i64 = 80;
const HTTPS_PORT: i64 = 443;
const SKIP_MIRROR: &str = "endpointslice.kubernetes.io/skip-mirror";

const NGINX_REWRITE: &str = "nginx.ingress.kubernetes.io/rewrite-target";
const NGINX_REGEX: &str = "nginx.ingress.kubernetes.io/use-regex";
/// The ends of the keys of annotations that change a request's URL, copy it, or limit its wait.
const DROPPED_ANNOTATIONS: [&str; 8] = [
    "/mirror-target",
    "/path-rewrite",
    "/proxy-read-timeout",
    "/proxy-send-timeout",
    "/rewrite-target",
    "/rewrites",
    "/strip-path",
    "/upstream-vhost",
];
/// The ends of the keys of annotations that name a backend's protocol.
const PROTOCOL_ANNOTATIONS: [&str; 4] = ["/backend-protocol", "/protocol", "/server-proto", ".serversscheme"];
/// The ends of the keys of annotations that turn on TLS to a backend.
const TLS_ANNOTATIONS: [&str; 2] = ["/server-ssl", "/ssl-passthrough"];
/// The starts of the port names and application protocols from which controllers infer TLS or gRPC.
const OTHER_PROTOCOLS: [&str; 5] = ["grpc", "h2c", "https", "tls", "wss"];

/// A port of a tenant's Service that gets the requests of an Ingress or a route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BackendPort {
    pub(crate) service: Source,
    number: Option<i64>,
    name: String,
}

/// Returns the objects that lead to the listener. The Service comes last, so it shows that both exist.
pub(crate) fn listener_objects(cluster: &VirtualCluster, address: SocketAddr) -> [(Kind, Value); 2] {
    let mut slice = cluster.object(VISIT_SERVICE);
    slice.set_entry("metadata.labels", SERVICE_NAME, VISIT_SERVICE);
    slice.set("addressType", "IPv4");
    slice.set("endpoints", json!([{"addresses": [(address.ip().to_string())], "conditions": {"ready": true}}]));
    slice.set("ports", json!([{"name": "http", "port": (i64::from(address.port())), "protocol": "TCP"}]));
    let mut service = cluster.object(VISIT_SERVICE);
    let ports = json!([{"name": "http", "port": VISIT_PORT}]);
    service.set("spec", json!({"ipFamilies": ["IPv4"], "ports": ports, "type": "ClusterIP"}));
    [(Kind::EndpointSlice, slice), (Kind::Service, service)]
}

/// Returns the listener's address for the controllers that read no EndpointSlices, such as Traefik 2.
pub(crate) fn listener_endpoints(cluster: &VirtualCluster, address: SocketAddr) -> Value {
    let addresses = json!([{"ip": (address.ip().to_string())}]);
    let ports = json!([{"name": "http", "port": (i64::from(address.port())), "protocol": "TCP"}]);

    let mut endpoints = cluster.object(VISIT_SERVICE);
    // The host would mirror them into a second EndpointSlice, which would have the platform's labels.
    endpoints.set_entry("metadata.labels", SKIP_MIRROR, "true");
    endpoints.set("subsets", json!([{"addresses": addresses, "ports": ports}]));
    endpoints
}

/// Points a copy at the listener. A GRPCRoute stays as it is, because its clients follow no redirect.
pub(crate) fn lead_to_listener(kind: Kind, copy: &mut Value) {
    match kind {
        Kind::Ingress => lead_ingress(copy),
        Kind::HTTPRoute => lead_to_service(copy, VISIT_SERVICE, VISIT_PORT),
        _ => return,
    }
    drop_annotations(copy);
}

pub(crate) fn leads_to_listener(kind: Kind, copy: &Object) -> bool {
    backend_ports(kind, copy).iter().any(|backend| backend.service.name == VISIT_SERVICE)
}

/// Returns whether a copy sends any request to the cluster's Pods.
pub(crate) fn leads_to_pods(kind: Kind, copy: &Object) -> bool {
    let is_own = |name: &str| name == VISIT_SERVICE || name == NOT_PERMITTED;
    backend_ports(kind, copy).iter().any(|backend| !is_own(&backend.service.name))
}

/// Returns the ports that answer the requests of an Ingress or a route. A mirror answers none.
pub(crate) fn backend_ports(kind: Kind, object: &Object) -> Vec<BackendPort> {
    let mut ports = Vec::new();
    if kind == Kind::Ingress {
        for backend in Ingress(object).backends() {
            let Some(name) = backend.service_name() else { continue };
            let service = Source::new(Kind::Service, object.namespace(), name);
            ports.push(BackendPort { service, number: backend.port_number(), name: backend.port_name().to_owned() });
        }
        return ports;
    }
    for backend in Route(object).rules().list("").iter().map(RouteRule).flat_map(RouteRule::backends) {
        let service = referent(Kind::Service, object, backend);
        ports.push(BackendPort { service, number: backend.0.int("port"), name: String::new() });
    }
    ports
}

/// Returns whether an annotation that reaches the host makes a controller speak TLS or gRPC to a backend.
pub(crate) fn selects_other_protocol(settings: &Settings, kind: Kind, object: &Value) -> bool {
    let selects = |key: &str, value: &str| {
        let has_end = |ends: &[&str]| ends.iter().any(|end| key.ends_with(end));
        (has_end(&PROTOCOL_ANNOTATIONS) && !value.eq_ignore_ascii_case("http"))
            || (has_end(&TLS_ANNOTATIONS) && value == "true")
    };
    Metadata(object)
        .annotations()
        .any(|(key, value)| selects(key, value) && settings.annotations.allows(kind, key, value))
}

impl BackendPort {
    /// Returns whether a controller infers TLS or gRPC from this port of `service`.
    pub(crate) fn has_other_protocol(&self, service: &Value) -> bool {
        let Some(port) = self.find_in(service) else { return false };
        let is_other = |name: &str| OTHER_PROTOCOLS.iter().any(|start| name.starts_with(start));
        let application = port.app_protocol().to_ascii_lowercase();
        port.number().as_i64() == Some(HTTPS_PORT)
            || port.name().is_some_and(is_other)
            || is_other(application.trim_start_matches("kubernetes.io/"))
    }

    /// Returns the port of `pod` to which this port of `service` leads.
    pub(crate) fn target(&self, service: &Value, pod: &Value) -> Option<u16> {
        let target = self.find_in(service)?.target();
        if let Some(number) = target.as_i64() {
            return u16::try_from(number).ok();
        }

        let mut declared = Pod(pod).containers().flat_map(Container::ports);
        let named = declared.find(|port| port.field("name") == target)?;
        u16::try_from(named.int("containerPort")?).ok()
    }

    fn find_in<'a>(&self, service: &'a Value) -> Option<ServicePort<'a>> {
        Service(service).ports().find(|port| match self.number {
            Some(number) => port.number().as_i64() == Some(number),
            None => port.name() == Some(self.name.as_str()),
        })
    }
}

fn lead_ingress(copy: &mut Value) {
    for rule in items_mut(copy, "spec.rules") {
        for path in items_mut(rule, "http.paths") {
            path.set("backend", json!({"service": {"name": VISIT_SERVICE, "port": {"number": VISIT_PORT}}}));
        }
    }
}

/// The dropped keys stay in the list of passed annotations, which shows what has protected the route.
fn drop_annotations(copy: &mut Value) {
    let passed = Metadata(copy).annotation(PASSED_ANNOTATIONS).unwrap_or_default().to_owned();
    for key in passed.split(' ') {
        if DROPPED_ANNOTATIONS.iter().any(|end| key.ends_with(end)) {
            remove_annotation(copy, key);
        }
        // With a rewrite, ingress-nginx reads every path as a pattern.
        if key == NGINX_REWRITE {
            copy.set_entry("metadata.annotations", NGINX_REGEX, "true");
            copy.set_entry("metadata.annotations", PASSED_ANNOTATIONS, format!("{passed} {NGINX_REGEX}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::strict::strict;
    use crate::translate::tests::{cluster, parse, settings};
    use crate::translate::update;

    #[test]
    fn ingress_keeps_its_password_and_gets_its_rewrite_back() {
        let passed = format!("nginx.ingress.kubernetes.io/auth-url {NGINX_REWRITE}");
        let awake = parse(&format!(
            "{{metadata: {{name: web, annotations: {{nginx.ingress.kubernetes.io/auth-url: 'http://login',
               {NGINX_REWRITE}: /$1, {PASSED_ANNOTATIONS}: {passed}}}}},
              spec: {{rules: [{{host: a.test, http: {{paths: [{{path: '/app/(.*)', pathType: ImplementationSpecific,
               backend: {{service: {{name: web-1234, port: {{name: http}}}}}}}}]}}}}]}}}}"
        ));
        let mut listening = awake.clone();
        lead_to_listener(Kind::Ingress, &mut listening);
        let stored = update::object(Kind::Ingress, &Object::new(awake.clone()), &listening).map(Object::new).unwrap();
        assert!(leads_to_pods(Kind::Ingress, &Object::new(awake.clone())));
        assert!(!leads_to_pods(Kind::Ingress, &stored));
        assert!(leads_to_listener(Kind::Ingress, &stored));
        assert_eq!(stored.annotation("nginx.ingress.kubernetes.io/auth-url"), Some("http://login"));
        assert_eq!(stored.annotation(NGINX_REWRITE), None);
        assert_eq!(stored.annotation(NGINX_REGEX), Some("true"));

        let returned = update::object(Kind::Ingress, &stored, &awake).unwrap();
        assert_eq!(returned.field("spec"), awake.field("spec"));
        assert_eq!(returned.field("metadata.annotations"), awake.field("metadata.annotations"));
    }

    #[test]
    fn route_keeps_its_matches_and_the_rules_that_the_gateway_answers() {
        let mut route = parse(
            "{spec: {rules: [
              {matches: [{headers: [{name: token, value: secret}]}], timeouts: {request: 1s},
               filters: [{type: URLRewrite, urlRewrite: {hostname: b}}, {type: CORS, cors: {maxAge: 1}},
                         {type: RequestMirror, requestMirror: {backendRef: {name: shadow}}}],
               backendRefs: [{name: a, port: 1}, {name: b, port: 2}]},
              {filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}}",
        );
        lead_to_listener(Kind::HTTPRoute, &mut route);
        let expected = parse(
            "[{matches: [{headers: [{name: token, value: secret}]}], filters: [{type: CORS, cors: {maxAge: 1}}],
               backendRefs: [{name: visits, port: 80}]},
              {filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]",
        );
        assert_eq!(route.field("spec.rules"), &expected);
    }

    #[test]
    fn only_the_port_that_a_route_uses_decides_its_protocol() {
        let service = parse(
            "{spec: {ports: [{name: http, port: 80}, {name: secure, port: 443}, {name: https-admin, port: 8443},
                             {name: api, port: 9000, appProtocol: kubernetes.io/h2c}]}}",
        );
        let cases = [(Some(80), "", false), (None, "http", false), (Some(443), "", true), (Some(8443), "", true)];
        for (number, name, expected) in cases.into_iter().chain([(None, "api", true)]) {
            let port = BackendPort { service: Source::new(Kind::Service, "", ""), number, name: name.to_owned() };
            assert_eq!(port.has_other_protocol(&service), expected, "{port:?}");
        }
        for (protocol, expected) in [("HTTP", false), ("GRPC", true)] {
            let key = "nginx.ingress.kubernetes.io/backend-protocol";
            let ingress = parse(&format!("{{metadata: {{annotations: {{{key}: {protocol}}}}}}}"));
            assert_eq!(selects_other_protocol(&settings(""), Kind::Ingress, &ingress), expected);
        }
    }

    #[test]
    fn port_of_a_service_leads_to_a_number_or_a_name_of_the_pod() {
        let service = parse(
            "{spec: {ports: [{port: 80}, {port: 81, targetPort: 8081}, {port: 82, targetPort: web},
                             {port: 83, targetPort: other}]}}",
        );
        let pod = parse("{spec: {containers: [{name: a}, {name: b, ports: [{name: web, containerPort: 8082}]}]}}");

        for (number, expected) in [(80, Some(80)), (81, Some(8081)), (82, Some(8082)), (83, None), (84, None)] {
            let source = Source::new(Kind::Service, "", "");
            let port = BackendPort { service: source, number: Some(number), name: String::new() };
            assert_eq!(port.target(&service, &pod), expected, "{number}");
        }
    }

    #[test]
    fn objects_of_the_listener_are_valid() {
        for (kind, object) in listener_objects(&cluster(), "192.0.2.1:7445".parse().unwrap()) {
            assert_eq!(Metadata(&strict(kind, object)).name(), VISIT_SERVICE);
        }
    }
}
