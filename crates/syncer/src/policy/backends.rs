//! Finds the annotations of a backend Service that the host's controllers do not see, or do not know.
//!
//! Most annotations of a Service are notes, or are meant for programs in its cluster. Those cause no warning.

use allotment_machinery::json::Value;
use allotment_workloads::Kind;

use super::protection::{has_any, is_for_controller, may_restrict};
use crate::settings::Settings;
use crate::translate::traffic::{Controllers, ignored_annotation};
use crate::views::Metadata;

/// Parts of the keys of notes, installers, monitoring and service meshes, separated by spaces.
const COMMON: &str = "app.kubernetes.io/ cattle.io/ checksum/ config.k8s.io/ config.kubernetes.io/ \
                      datadoghq.com/ grafana.com/ istio.io/ k14s.io/ kompose. kubernetes.io/change-cause \
                      kubernetes.io/description linkerd.io/ pulumi.com/ skaffold.dev/ stakater.com/ tilt.dev/ \
                      tolerate-unready-endpoints";

/// An annotation that has no effect on the requests that reach a Service through the host.
pub(crate) struct Ignored<'a> {
    pub(crate) key: &'a str,
    pub(crate) warning: String,
}

impl Ignored<'_> {
    /// Returns whether the annotation shows that its Service is meant to become a backend.
    pub(crate) fn is_for_controller(&self) -> bool {
        is_for_controller(self.key)
    }
}

/// Returns the annotations of a Service that deserve a warning if it is a backend.
pub(crate) fn ignored<'a>(service: &'a Value, settings: &Settings, controllers: &Controllers) -> Vec<Ignored<'a>> {
    let mut ignored = Vec::new();
    for (key, value) in Metadata(service).annotations() {
        // By the convention of Kubernetes, a key without a prefix is the user's own note.
        let is_common = has_any(key, COMMON) || !key.contains('/');
        // A controller writes such a status, and a saved manifest still has it.
        let is_status = key.ends_with("/neg-status");
        if is_status || (is_common && !may_restrict(key, value)) {
            continue;
        }
        if let Some(warning) = ignored_annotation(settings, controllers, Kind::Service, key, value) {
            ignored.push(Ignored { key, warning });
        }
    }
    ignored
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Object;

    use super::*;
    use crate::policy::protection::backend_keys;
    use crate::translate::services;
    use crate::translate::tests::{cluster, object, settings};

    /// The fate of an annotation.
    #[derive(Debug, PartialEq)]
    enum Fate {
        Passed,
        Quiet,
        Warned,
        Protects,
    }

    #[test]
    fn annotation_of_a_backend_takes_effect_or_is_reported() {
        let traefik = |name: &str| format!("traefik.ingress.kubernetes.io/service.{name}");
        let allowed = [&traefik("serversTransport"), &traefik("middlewares"), "haproxy.org/allow-list"];
        let allowed = allowed.map(|key| format!("{key}: '.*'")).join(", ");
        let settings = settings(&format!("allowedAnnotations: {{{allowed}}}"));
        for (key, value, expected) in [
            (traefik("sticky.cookie").as_str(), "true", Fate::Passed),
            (&traefik("serversscheme"), "h2c", Fate::Passed),
            ("haproxy.org/allow-list", "192.0.2.0/24", Fate::Passed),
            ("auth.istio.io/8089", "NONE", Fate::Quiet),
            ("prometheus.io/scrape", "true", Fate::Quiet),
            ("cloud.google.com/neg-status", "{}", Fate::Quiet),
            ("owner", "ana", Fate::Quiet),
            ("basicAuth", "true", Fate::Warned),
            ("example.com/tier", "gold", Fate::Warned),
            (&traefik("serversscheme"), "http://neighbor/", Fate::Warned),
            (&traefik("sticky.cookie.domain"), "apps.test", Fate::Warned),
            (&traefik("serversTransport"), "edge-trusted@kubernetescrd", Fate::Warned),
            (&traefik("middlewares"), "edge-login@kubernetescrd", Fate::Protects),
            ("haproxy.org/deny-list", "192.0.2.0/24", Fate::Protects),
        ] {
            let service = object(Kind::Service, &format!("metadata: {{annotations: {{{key}: '{value}'}}}}"));
            let copy = Object::new(services::service(&cluster(), &settings, &service, false).unwrap());
            let fate = if copy.annotation(key).is_some() {
                Fate::Passed
            } else if !backend_keys(&service, &settings).is_empty() {
                Fate::Protects
            } else if ignored(&service, &settings, &Controllers::default()).is_empty() {
                Fate::Quiet
            } else {
                Fate::Warned
            };
            assert_eq!(fate, expected, "{key}");
        }
    }
}
