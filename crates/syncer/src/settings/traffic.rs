//! The settings that decide which traffic can enter a host's clusters.

use std::collections::BTreeMap;

use allotment_api::hosts::{HostConfigSpec, is_within};
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::names::{dns1123_label, dns1123_subdomain, qualified_name};
use allotment_machinery::schema::Pattern;

const FLAG: &str = "true|false";
const SECONDS: &str = "[0-9]{1,4}";
const SIZE: &str = "[0-9]{1,6}[kKmMgG]?";

/// The annotations that affect only the requests to one object, and name no other object.
const DEFAULT_ANNOTATIONS: [(&str, &str); 14] = [
    ("ingress.kubernetes.io/proxy-body-size", SIZE),
    ("ingress.kubernetes.io/ssl-redirect", FLAG),
    ("nginx.ingress.kubernetes.io/affinity", "cookie"),
    ("nginx.ingress.kubernetes.io/backend-protocol", "HTTPS?|GRPCS?"),
    ("nginx.ingress.kubernetes.io/force-ssl-redirect", FLAG),
    ("nginx.ingress.kubernetes.io/proxy-body-size", SIZE),
    ("nginx.ingress.kubernetes.io/proxy-buffering", "on|off"),
    ("nginx.ingress.kubernetes.io/proxy-connect-timeout", SECONDS),
    ("nginx.ingress.kubernetes.io/proxy-read-timeout", SECONDS),
    ("nginx.ingress.kubernetes.io/proxy-request-buffering", "on|off"),
    ("nginx.ingress.kubernetes.io/proxy-send-timeout", SECONDS),
    ("nginx.ingress.kubernetes.io/ssl-redirect", FLAG),
    ("traefik.ingress.kubernetes.io/router.entrypoints", "web(secure)?(, ?web(secure)?)?"),
    ("traefik.ingress.kubernetes.io/router.tls", FLAG),
];
/// Parts of the keys that never reach the host, with the reason.
const NEVER_ALLOWED: [(&str, &str); 3] = [
    ("snippet", "a configuration snippet would let a tenant control the ingress controller; remove the entry"),
    ("allotment.dev/", "the platform uses this domain for its own annotations; remove the entry"),
    ("kubernetes.io/ingress.class", "spec.ingress.classes decides which classes tenants can use; remove the entry"),
];

/// The annotations that reach the host, with the patterns of their values.
#[derive(Clone, Debug)]
pub(crate) struct AllowedAnnotations(BTreeMap<String, String>);

impl AllowedAnnotations {
    pub(super) fn new(given: &BTreeMap<String, String>) -> Self {
        let defaults = DEFAULT_ANNOTATIONS.into_iter().map(|(key, pattern)| (key.to_owned(), pattern.to_owned()));
        let mut all: BTreeMap<String, String> = defaults.chain(given.clone()).collect();
        all.retain(|_, pattern| !pattern.is_empty());
        AllowedAnnotations(all)
    }

    /// Returns the pattern that the values of an annotation must match.
    pub(crate) fn pattern(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    pub(crate) fn allows(&self, key: &str, value: &str) -> bool {
        self.pattern(key).is_some_and(|pattern| compile(pattern).is_ok_and(|pattern| pattern.is_match(value)))
    }
}

/// Compiles a pattern that matches whole values. It must be valid on its own, so that it cannot close the group.
fn compile(pattern: &str) -> Result<Pattern, String> {
    Pattern::new(pattern).and_then(|_| Pattern::new(&format!("^(?:{pattern})$")))
}

pub(super) fn validate(spec: &HostConfigSpec) -> Vec<FieldError> {
    let (mut errors, root) = (Vec::new(), Path::new("spec"));
    let mut check = |path: Path, value: &str, faults: Vec<&str>| {
        errors.extend(faults.into_iter().map(|fault| FieldError::invalid(&path, value, fault)));
    };
    for (key, pattern) in &spec.allowed_annotations {
        let (path, lower) = (root.child("allowedAnnotations").key(key), key.to_ascii_lowercase());
        check(path.clone(), key, qualified_name(&lower));
        check(path.clone(), key, NEVER_ALLOWED.iter().filter(|(it, _)| lower.contains(it)).map(|it| it.1).collect());
        if let Err(error) = compile(pattern) {
            check(path, pattern, vec![&format!("must be a regular expression, such as [0-9]+: {error}")]);
        }
    }
    let (Some(ingress), path) = (&spec.ingress, root.child("ingress")) else { return errors };
    check(path.child("domain"), &ingress.domain, dns1123_subdomain(&ingress.domain));
    if ingress.classes.is_empty() && ingress.gateways.is_empty() {
        check(path.child("classes"), "", vec!["must name an IngressClass, unless spec.ingress.gateways is set"]);
    }
    for (index, namespace) in ingress.namespaces.iter().enumerate() {
        check(path.child("namespaces").index(index), namespace, dns1123_label(namespace));
    }
    for (index, gateway) in ingress.gateways.iter().enumerate() {
        let path = path.child("gateways").index(index);
        check(path.child("namespace"), &gateway.namespace, dns1123_label(&gateway.namespace));
        check(path.child("name"), &gateway.name, dns1123_subdomain(&gateway.name));
    }
    for (index, team) in ingress.team_domains.iter().enumerate() {
        let (path, mut faults) = (path.child("teamDomains").index(index), dns1123_subdomain(&team.domain));
        if is_within(&ingress.domain, &team.domain) {
            faults.push(
                "would include the names of other teams' clusters; use a domain beside or below spec.ingress.domain",
            );
        }
        let overlaps = |other: &str| is_within(other, &team.domain) || is_within(&team.domain, other);
        if ingress.team_domains[..index]
            .iter()
            .any(|other| other.namespace != team.namespace && overlaps(&other.domain))
        {
            faults.push("overlaps the domain of another namespace; remove that one first");
        }
        check(path.child("domain"), &team.domain, faults);
        check(path.child("namespace"), &team.namespace, dns1123_label(&team.namespace));
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::tests::{parse, settings};

    #[test]
    fn annotation_must_match_its_whole_pattern() {
        let (size, redirect) = ("nginx.ingress.kubernetes.io/proxy-body-size", "ingress.kubernetes.io/ssl-redirect");
        let allowed = settings(&format!("allowedAnnotations: {{example.com/tier: 'a|b', {redirect}: ''}}")).annotations;
        for (key, value, expected) in [
            (size, "8m", true),
            (size, "8m;\nproxy_pass http://neighbor", false),
            (size, "8m\n", false),
            ("example.com/tier", "b", true),
            ("example.com/tier", "ab", false),
            (redirect, "true", false),
            (redirect, "", false),
        ] {
            assert_eq!(allowed.allows(key, value), expected, "{key}={value}");
        }
    }

    #[test]
    fn rejects_settings_that_would_end_the_isolation() {
        let spec = parse(
            "{providerRef: virtual, host: {inCluster: true},
              allowedAnnotations: {nginx.org/server-Snippets: '.*', example.com/a: 'a)|(b', example.com/b: 'b+'},
              ingress: {classes: [], domain: apps.example.com, namespaces: [ingress], teamDomains: [
                {namespace: a, domain: example.com}, {namespace: a, domain: shop.apps.example.com},
                {namespace: b, domain: eu.shop.apps.example.com}]}}",
        );
        let errors = validate(&serde_json::from_slice(&spec.to_vec()).unwrap());
        let paths: Vec<String> = errors.iter().map(|error| error.path.to_string()).collect();
        let expected = [
            "spec.allowedAnnotations[example.com/a]",
            "spec.allowedAnnotations[nginx.org/server-Snippets]",
            "spec.ingress.classes",
            "spec.ingress.teamDomains[0].domain",
            "spec.ingress.teamDomains[2].domain",
        ];
        assert_eq!(paths, expected);
    }
}
