//! Checks that a route has only fields that are known to be safe on the host.
//!
//! The copy gets the rules as they are, apart from their backends. An unknown field, such as an `extensionRef`, could
//! name an object of the host.

use allotment_fields::Fields as _;
use allotment_machinery::field::Path;
use allotment_machinery::json::Value;

use crate::translate::{entries, items};
use crate::views::{Reference, Route};

const SPEC_FIELDS: &[&str] = &["hostnames", "parentRefs", "rules"];
const RULE_FIELDS: &[&str] = &["backendRefs", "filters", "matches", "name", "retry", "sessionPersistence", "timeouts"];
const BACKEND_FIELDS: &[&str] = &["filters", "group", "kind", "name", "namespace", "port", "weight"];
/// The filters that name no object of the host, apart from the backend of a mirror.
const FILTER_FIELDS: &[&str] = &[
    "cors",
    "requestHeaderModifier",
    "requestMirror",
    "requestRedirect",
    "responseHeaderModifier",
    "type",
    "urlRewrite",
];

/// A part of a route, with its path for messages.
type Located<'a> = (Path, &'a Value);

/// Returns the first field that is not known to be safe.
pub(super) fn find_unsupported(route: Route<'_>) -> Option<Path> {
    find_unknown(&[(Path::new("spec"), route.spec())], SPEC_FIELDS)
        .or_else(|| find_unknown(&rules(route), RULE_FIELDS))
        .or_else(|| find_unknown(&filters(route), FILTER_FIELDS))
        .or_else(|| find_unknown(&references(route), BACKEND_FIELDS))
        .or_else(|| find_other_backend(route))
}

/// Returns the first match with a backtick. Older versions of Traefik quote its values with backticks and escape none,
/// so one could add a rule for another cluster's host name.
pub(super) fn find_backtick(route: Route<'_>) -> Option<Path> {
    let mut matches = rules(route).into_iter().flat_map(|(path, rule)| items(rule, &path, "matches"));
    let (path, _) = matches.find(|(_, value)| value.to_vec().contains(&b'`'))?;
    Some(path)
}

/// Returns the references to backends, including those of mirrors.
pub(super) fn references(route: Route<'_>) -> Vec<Located<'_>> {
    let mut references = rule_backends(route);
    for (path, filter) in filters(route) {
        if filter.has("requestMirror") {
            let path = path.child("requestMirror").child("backendRef");
            references.push((path, filter.field("requestMirror.backendRef")));
        }
    }
    references
}

fn find_unknown(parts: &[Located<'_>], known: &[&str]) -> Option<Path> {
    for (path, part) in parts {
        if let Some((field, _)) = entries(part, "").find(|(field, _)| !known.contains(field)) {
            return Some(path.child(field));
        }
    }
    None
}

/// Returns the first backend that is no Service. Only Services have copies to which a reference can point.
fn find_other_backend(route: Route<'_>) -> Option<Path> {
    let (path, _) = references(route).into_iter().find(|(_, backend)| !Reference(backend).is_service())?;
    Some(path.child("kind"))
}

fn rules(route: Route<'_>) -> Vec<Located<'_>> {
    items(route.spec(), &Path::new("spec"), "rules")
}

fn rule_backends(route: Route<'_>) -> Vec<Located<'_>> {
    rules(route).into_iter().flat_map(|(path, rule)| items(rule, &path, "backendRefs")).collect()
}

/// Returns the filters of all rules and backends.
fn filters(route: Route<'_>) -> Vec<Located<'_>> {
    let holders = rules(route).into_iter().chain(rule_backends(route));
    holders.flat_map(|(path, holder)| items(holder, &path, "filters")).collect()
}
