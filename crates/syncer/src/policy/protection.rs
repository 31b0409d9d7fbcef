//! Finds the annotations that may restrict access to an Ingress or a load balancer, and that its copy would lose.
//!
//! Every annotation of a controller counts, unless it is known to be harmless. Any other counts if its key suggests a
//! restriction (docs/adr/virtual-clusters.md#protected-ingresses).

use std::collections::BTreeSet;

use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use crate::settings::Settings;
use crate::translate::services;
use crate::translate::traffic::{is_for_tool, restricts_nothing};
use crate::views::{CLASS_ANNOTATION, Ingress, Metadata, Service};

// Each list holds parts of keys, separated by spaces.
const INGRESS_CONTROLLERS: &str = "ambassador apisix citrix contour f5.com gke.io google.com haproxy ingress konghq \
                                   nginx ngrok openshift.io pomerium skipper tailscale traefik";
const LOAD_BALANCERS: &str = "cilium.io /elb. kube-vip load-balancer loadbalancer metallb oraclecloud \
                              service.beta.kubernetes.io service.kubernetes.io";
const RESTRICTIONS: &str = "-acl /acl allow-list allowlist auth- authent authoriz authz backend-config blacklist \
                            blocklist cidr client-ca client-cert cr-backend deny firewall jwt middleware mtls oauth \
                            oidc password plugin security-group snippet source-range waf whitelist";
/// Settings that do not decide which clients get access.
const TUNING: &str = "access-log affinity app-root backend-protocol body-size buffer certresolver \
                      connection-proxy-header cors cross-zone health-check health-probe healthcheck hsts http-version \
                      http2-push keepalive max-temp-file next-upstream observability opentelemetry opentracing \
                      passhostheader preserve-host proxy-cookie proxy-protocol proxy-redirect redirect-to-https \
                      rewrite-log serversscheme service-upstream session-cookie ssl-redirect sticky strip-path \
                      target-type timeout topology- trailing-slash upstream-hash-by use-port-in-redirects use-regex \
                      websocket www-redirect x-forwarded-prefix";
/// The ends of keys, with the values that restrict nothing.
const OPEN_VALUES: [(&str, &[&str]); 9] = [
    ("/aws-load-balancer-type", &["nlb"]),
    ("/enable-modsecurity", &["false"]),
    ("/enable-owasp-core-rules", &["false"]),
    ("/load-balance", &["ewma", "leastconn", "round_robin", "roundrobin"]),
    ("/rewrite-target", &["/", "/$1", "/$2"]),
    ("/router.entrypoints", &["web", "websecure"]),
    ("/router.tls", &["true", "false"]),
    ("-internal", &["false"]),
    ("scheme", &["internet-facing"]),
];

/// Returns the keys of the annotations that may protect an object that is meant for the host, and that its copy would lose.
pub(crate) fn keys<'a>(kind: Kind, object: &'a Value, settings: &Settings) -> Vec<&'a str> {
    if kind == Kind::Service {
        // Only a load balancer that the host provides would have obeyed the annotations.
        let is_public = Service(object).is_load_balancer() && services::is_active(settings, object);
        if !is_public {
            return Vec::new();
        }
    }
    let mut keys = Vec::new();
    for (key, value) in Metadata(object).annotations() {
        let is_lost = if key == CLASS_ANNOTATION {
            // The class can select an internal controller.
            Ingress(object).class() != Some(value) || !is_offered_class(settings, value)
        } else {
            // An allowed annotation reaches the host, so its protection stays.
            may_restrict(key, value) && !settings.annotations.allows(kind, key, value)
        };
        if is_lost {
            keys.push(key);
        }
    }
    keys
}

/// Returns the annotations of a Service that may protect the Ingresses and routes that lead to it.
pub(crate) fn backend_restrictions(service: &Value) -> impl Iterator<Item = (&str, &str)> {
    Metadata(service).annotations().filter(|(key, value)| {
        let key = &key.to_ascii_lowercase();
        is_for_controller(key) && has_any(key, RESTRICTIONS) && !restricts_nothing(key, value)
    })
}

/// Returns the keys of the [`backend_restrictions`] that the Service's copy would lose.
pub(crate) fn backend_keys<'a>(service: &'a Value, settings: &Settings) -> Vec<&'a str> {
    let restrictions = backend_restrictions(service);
    let lost = restrictions.filter(|(key, value)| !settings.annotations.allows(Kind::Service, key, value));
    lost.map(|(key, _)| key).collect()
}

/// Returns whether an annotation is a setting of a known ingress controller.
pub(crate) fn is_for_controller(key: &str) -> bool {
    has_any(key, INGRESS_CONTROLLERS)
}

/// Returns the names of the Services of an Ingress.
pub(crate) fn backends(ingress: &Value) -> BTreeSet<&str> {
    Ingress(ingress).backends().filter_map(|backend| backend.service_name()).collect()
}

/// Returns the ways in which an Ingress or a Service admits outside clients. An unprotected one must gain none.
///
/// The strings serve only to compare two versions of an object.
pub(crate) fn routes(object: &Value) -> BTreeSet<String> {
    let mut routes = BTreeSet::new();
    // Each view finds nothing in an object of the other kind.
    let ingress = Ingress(object);
    let class = ingress.class_field().unwrap_or_default();
    for rule in ingress.rules() {
        for path in rule.paths() {
            routes.insert(format!("{class} {} {}", rule.host(), path.0));
        }
    }
    if let Some(backend) = ingress.default_backend() {
        routes.insert(format!("{class} {}", backend.0));
    }
    let service = Service(object);
    if service.is_load_balancer() {
        for port in service.ports() {
            routes.insert(format!("{} {} {}", port.protocol(), port.number(), port.0.field("targetPort")));
        }
    }
    routes
}

/// Describes the loss of an annotation: the object's own, or that of the Service `backend`.
pub(crate) fn error(key: &str, backend: Option<&str>) -> FieldError {
    let (path, subject) = match backend {
        Some(name) => (Path::new("spec").child("rules"), format!("the annotation {key} of Service {name}")),
        None => (Path::new("metadata").child("annotations").key(key), "this annotation".to_owned()),
    };
    let fix = match key {
        CLASS_ANNOTATION => "set spec.ingressClassName",
        "service.beta.kubernetes.io/load-balancer-source-ranges" => "set spec.loadBalancerSourceRanges",
        _ => "restrict access in the application or in a proxy in this cluster",
    };
    let detail =
        format!("{subject} may restrict access, but the host does not see it; {fix}, and remove the annotation");
    FieldError::forbidden(&path, detail)
}

fn is_offered_class(settings: &Settings, class: &str) -> bool {
    settings.ingress.as_ref().is_some_and(|ingress| ingress.classes.iter().any(|offered| offered == class))
}

pub(super) fn may_restrict(key: &str, value: &str) -> bool {
    let key = &key.to_ascii_lowercase();
    if is_for_tool(key) || restricts_nothing(key, value) {
        return false;
    }
    if has_any(key, RESTRICTIONS) || key.ends_with("auth") {
        return true;
    }
    // A list of restricting settings would miss each new one, so a controller's setting counts unless it is known.
    let is_setting = is_for_controller(key) || has_any(key, LOAD_BALANCERS);
    is_setting && !has_open_value(key, value) && !has_any(key, TUNING)
}

/// Returns whether every item of a value, separated by commas, is one of the key's [`OPEN_VALUES`].
fn has_open_value(key: &str, value: &str) -> bool {
    OPEN_VALUES.iter().any(|(end, open)| key.ends_with(end) && value.split(',').all(|item| open.contains(&item.trim())))
}

pub(super) fn has_any(key: &str, parts: &str) -> bool {
    parts.split(' ').any(|part| key.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::{object, settings};

    #[test]
    fn tells_restrictions_from_harmless_annotations() {
        let settings = settings("ingress: {classes: [public], domain: example.com, namespaces: [ingress]}");
        for (domain, restricting, harmless) in [
            ("nginx.ingress.kubernetes.io", "auth-type auth-url auth-tls-secret auth-keepalive", "proxy-body-size"),
            ("nginx.ingress.kubernetes.io", "whitelist-source-range server-snippet canary", "cors-allow-origin"),
            ("nginx.ingress.kubernetes.io", "ssl-passthrough enable-modsecurity limit-rps", "ssl-redirect"),
            ("nginx.ingress.kubernetes.io", "rewrite-target=/public/$1 future-setting", "rewrite-target=/$2"),
            (
                "nginx.ingress.kubernetes.io",
                "whitelist-source-range=0.0.0.0/0",
                "whitelist-source-range=0.0.0.0/0,::/0",
            ),
            ("nginx.ingress.kubernetes.io", "allowlist-source-range=::/0", "allowlist-source-range=::/0,0.0.0.0/0"),
            ("nginx.ingress.kubernetes.io", "whitelist-source-range=0.0.0.0/1,::/0 whitelist-source-range=", ""),
            ("nginx.ingress.kubernetes.io", "whitelist-source-range=0.0.0.0/0,::/0,x", "enable-access-log"),
            ("nginx.ingress.kubernetes.io", "denylist-source-range=0.0.0.0/0,::/0", "ssl-passthrough=false"),
            ("service.beta.kubernetes.io", "load-balancer-source-ranges=::/0", "load-balancer-source-ranges=0.0.0.0/0"),
            ("traefik.ingress.kubernetes.io", "router.priority=9223372036854775807", "router.priority=10"),
            ("traefik.ingress.kubernetes.io", "router.middlewares router.tls.options", "router.tls=true"),
            ("traefik.ingress.kubernetes.io", "router.entrypoints=web,vpn", "router.entrypoints=web,websecure"),
            ("alb.ingress.kubernetes.io", "auth-type inbound-cidrs scheme=internal", "scheme=internet-facing"),
            ("haproxy.org", "allow-list auth-secret cr-backend", "timeout-server"),
            ("konghq.com", "plugins methods", "strip-path"),
            ("k8s.apisix.apache.org", "plugin-config-name enable-csrf", "enable-websocket"),
            ("kubernetes.io", "ingress.class=internal", "ingress.class=public tls-acme description"),
            ("service.beta.kubernetes.io", "load-balancer-source-ranges", "azure-load-balancer-internal=false"),
            ("service.beta.kubernetes.io", "aws-load-balancer-internal=true cce-load-balancer-internal-vpc", ""),
            ("service.kubernetes.io", "ibm-load-balancer-cloud-provider-ip-type=private", "topology-mode"),
            ("networking.gke.io", "load-balancer-type=Internal", ""),
            ("acme.cert-manager.io", "", "http01-ingress-class"),
            ("example.com", "basicAuth ip-allowlist", "author owner"),
        ] {
            for (names, expected) in [(restricting, 1), (harmless, 0)] {
                for (name, value) in names.split_whitespace().map(|it| it.split_once('=').unwrap_or((it, "x"))) {
                    let ingress =
                        object(Kind::Ingress, &format!("metadata: {{annotations: {{{domain}/{name}: '{value}'}}}}"));
                    assert_eq!(keys(Kind::Ingress, &ingress, &settings).len(), expected, "{domain}/{name}");
                }
            }
        }
    }
}
