//! Renders the copy of an Ingress.

use std::collections::BTreeSet;

use allotment_api::hosts::Need;
use allotment_fields::Fields as _;
use allotment_machinery::field::Path;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::path_pattern::{MAX_LENGTH, PathForm};
use super::{Publication, Publisher};
use crate::names::Source;
use crate::translate::{list_of, pick};
use crate::views::{Ingress, IngressPath, IngressRule};

/// The limit for the TLS entries without hosts times the rules. Each such entry gets the names of all rules.
const MAX_IMPLIED_TLS_HOSTS: usize = 10_000;

/// A field that keeps a whole Ingress off the host.
struct Unsupported {
    path: Path,
    problem: String,
}

impl Publisher<'_> {
    pub(super) fn ingress(&self, ingress: &Object) -> Publication {
        let mut result = Publication::default();
        // The Ingress names a class that the tenant has created, so it is meant for a controller in the cluster.
        if !self.tenant_parents.is_empty() {
            return result;
        }
        let denied_pattern = if self.settings.path_patterns { None } else { find_pattern(Ingress(ingress)) };
        if denied_pattern.is_some() {
            result.needs.push(Need::PathPatterns);
        }
        let Some(class) = self.host_class(ingress, &mut result) else {
            self.need_names(Kind::Ingress, ingress, &mut result);
            return result;
        };
        result.is_for_host = true;
        if let Some(Unsupported { path, problem }) = find_unsupported(Ingress(ingress)) {
            result.note(&path, &format!("the Ingress is not published, because {problem}"));
            // No setting would publish this Ingress.
            result.needs.clear();
            return result;
        }
        if let Some(path) = denied_pattern {
            let detail = format!(
                "the Ingress is not published, because the host allows no pattern in a path; use only letters, digits \
                 and /._~%-, or ask an administrator to run `allot create host {} --allow-path-patterns`",
                self.cluster.host
            );
            result.note(&path, &detail);
            self.need_names(Kind::Ingress, ingress, &mut result);
            return result;
        }
        let rules = self.rules(ingress, &mut result);
        if rules.is_empty() {
            return result;
        }
        let certificates = self.certificates(ingress, &rules, &mut result);
        let mut spec = json!({"ingressClassName": class, "rules": rules});
        spec.set("tls", list_of(certificates));
        result.copy = Some(self.copy_of(Kind::Ingress, ingress, spec));
        result
    }

    /// Returns the host's class for an Ingress. Otherwise adds a note.
    fn host_class(&self, ingress: &Object, result: &mut Publication) -> Option<&str> {
        let view = Ingress(ingress);
        let offered = self.settings.ingress.as_ref().map_or(&[][..], |settings| &settings.classes);
        if let Some(named) = offered.iter().find(|class| Some(class.as_str()) == view.class()) {
            return Some(named);
        }
        // An annotation that names another class counts as a protection, which keeps the Ingress off the host.
        if view.class_field().is_none()
            && let Some(default) = offered.first()
        {
            return Some(default);
        }
        result.needs.push(Need::IngressClass(view.class_field().unwrap_or_default().to_owned()));
        let name = view.class().unwrap_or_default();
        let host = &self.cluster.host;
        let problem = match offered {
            [] => format!(
                "the host serves no Ingresses; use `kubectl port-forward`, or {}",
                self.settings.audience().ask(&format!("run `allot create host {host} --domain DOMAIN`"))
            ),
            _ => format!(
                "neither this cluster nor the host has the class {name}; remove the field, or use one of {offered:?}"
            ),
        };
        result.note(
            &Path::new("spec").child("ingressClassName"),
            &format!("the Ingress is not published, because {problem}"),
        );
        None
    }

    /// Returns the rules with permitted host names. A default backend would get the requests for other clusters' names, so
    /// it becomes the last path of each rule.
    fn rules(&self, ingress: &Object, result: &mut Publication) -> Vec<Value> {
        let mut sources: Vec<IngressRule<'_>> = Ingress(ingress).rules().collect();
        // An Ingress with only a default backend gets the default name, like a rule without a host.
        let empty_rule = json!({});
        if sources.is_empty() {
            sources.push(IngressRule(&empty_rule));
        }
        let mut rules = Vec::new();
        for (index, rule) in sources.iter().enumerate() {
            let path = Path::new("spec").child("rules").index(index).child("host");
            let Some(name) = self.resolve(ingress, rule.host(), &path, result) else { continue };
            let mut paths: Vec<Value> = rule.paths().map(|path| path.0.clone()).collect();
            if let Some(fallback) = Ingress(ingress).default_backend()
                && !has_root_path(&sources, rule.host())
            {
                paths.push(json!({"path": "/", "pathType": "Prefix", "backend": (fallback.0.clone())}));
            }
            for path in &mut paths {
                *path = pick(path, &["backend", "path", "pathType"]);
                let service_name = IngressPath(path).backend().service_name().unwrap_or_default();
                let service = Source::new(Kind::Service, ingress.namespace(), service_name);
                path.set("backend.service.name", result.use_copy(service));
            }
            let mut copy = json!({"host": name});
            if !paths.is_empty() {
                copy.set("http.paths", paths);
            }
            rules.push(copy);
        }
        rules
    }

    /// Returns the TLS entries with permitted host names. `rules` are those of the copy.
    fn certificates(&self, ingress: &Object, rules: &[Value], result: &mut Publication) -> Vec<Value> {
        let published: BTreeSet<&str> = rules.iter().map(|rule| IngressRule(rule).host()).collect();
        let mut certificates = Vec::new();
        for (index, tls) in Ingress(ingress).tls().enumerate() {
            let path = Path::new("spec").child("tls").index(index);
            let hosts: Vec<Value> = if tls.has_hosts() {
                // The rules have already reported their names.
                let mut ignored = Publication::default();
                let permitted = tls.hosts().filter_map(|name| self.resolve(ingress, name, &path, &mut ignored));
                permitted.map(Value::from).collect()
            } else {
                // The copy always lists its names, so that the entry cannot apply to those of other clusters.
                published.iter().copied().map(Value::from).collect()
            };
            if hosts.is_empty() {
                result.note(&path, "the certificate is not used, because none of its hosts is published");
                continue;
            }
            let mut certificate = json!({"hosts": hosts});
            if let Some(name) = tls.secret_name() {
                // This is a separate copy of the Secret, which exists only while the names in it are permitted too.
                let secret = Source::new(Kind::Secret, ingress.namespace(), name);
                certificate.set("secretName", result.use_copy(secret.certificate()));
            }
            certificates.push(certificate);
        }
        certificates
    }
}

/// Returns whether a rule for `host` matches every request, and so leaves none for the default backend.
fn has_root_path(rules: &[IngressRule<'_>], host: &str) -> bool {
    let of_host = rules.iter().filter(|rule| rule.host() == host);
    of_host.flat_map(|rule| rule.paths()).any(IngressPath::matches_everything)
}

pub(super) fn has_pattern(ingress: Ingress<'_>) -> bool {
    find_pattern(ingress).is_some()
}

/// Returns the first path that is a pattern.
fn find_pattern(ingress: Ingress<'_>) -> Option<Path> {
    for (index, rule) in ingress.rules().enumerate() {
        if let Some(number) = rule.paths().position(|route| PathForm::of(route.path()) == PathForm::Pattern) {
            let paths = Path::new("spec").child("rules").index(index).child("http").child("paths");
            return Some(paths.index(number).child("path"));
        }
    }
    None
}

/// Returns the first field that cannot reach the host. Leaving out only its path would give its requests to the others.
fn find_unsupported(ingress: Ingress<'_>) -> Option<Unsupported> {
    const RESOURCE: &str = "the host's controller would read a resource of the host; use a Service";
    let spec = Path::new("spec");
    let without_hosts = ingress.tls().filter(|tls| !tls.has_hosts()).count();
    if without_hosts.saturating_mul(ingress.rules().count()) > MAX_IMPLIED_TLS_HOSTS {
        let problem = format!(
            "its entries without hosts stand for more than {MAX_IMPLIED_TLS_HOSTS} names; list the hosts of each entry"
        );
        return Some(Unsupported { path: spec.child("tls"), problem });
    }
    if ingress.default_backend().is_some_and(|backend| backend.is_resource()) {
        return Some(Unsupported {
            path: spec.child("defaultBackend").child("resource"),
            problem: RESOURCE.to_owned(),
        });
    }
    for (index, rule) in ingress.rules().enumerate() {
        for (number, route) in rule.paths().enumerate() {
            let path = spec.child("rules").index(index).child("http").child("paths").index(number);
            if route.backend().is_resource() {
                return Some(Unsupported {
                    path: path.child("backend").child("resource"),
                    problem: RESOURCE.to_owned(),
                });
            }
            if PathForm::of(route.path()) == PathForm::Unsafe {
                let problem = format!(
                    "some ingress controllers do not escape a path; use only letters, digits and /._~%-, or a simple, \
                     valid pattern of at most {MAX_LENGTH} characters, without quotes, braces, semicolons or spaces"
                );
                return Some(Unsupported { path: path.child("path"), problem });
            }
        }
    }
    None
}
