//! Validates a CRD's group and names.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Map;
use allotment_machinery::names::{ErrorMessages, dns1035_label, dns1123_subdomain};

use crate::crd::spec;

/// Checks that the group is a domain with a dot. Groups without one are reserved for Kubernetes.
pub(super) fn group(group: &str, path: &Path, errors: &mut Vec<FieldError>) {
    let path = path.child("group");
    let messages = dns1123_subdomain(group);
    if group.is_empty() {
        errors.push(FieldError::required(&path, ""));
    } else if !messages.is_empty() {
        errors.push(FieldError::invalid(&path, group, messages.join(",")));
    } else if !group.contains('.') {
        errors.push(FieldError::invalid(&path, group, "should be a domain with at least one dot"));
    }
}

/// Checks that the required names are set.
pub(super) fn required(names: &Map, path: &Path, errors: &mut Vec<FieldError>) {
    for name in ["plural", "singular", "kind", "listKind"] {
        if spec::text(names, name).is_empty() {
            errors.push(FieldError::required(&path.child(name), ""));
        }
    }
}

/// Checks the syntax of requested or accepted names.
pub(super) fn check(names: &Map, path: &Path, errors: &mut Vec<FieldError>) {
    for name in ["plural", "singular"] {
        label(spec::text(names, name), &path.child(name), errors);
    }
    for name in ["kind", "listKind"] {
        let value = spec::text(names, name);
        let messages = dns1035_label(&value.to_lowercase());
        if !value.is_empty() && !messages.is_empty() {
            let detail = format!("may have mixed case, but should otherwise match: {}", messages.join(","));
            errors.push(FieldError::invalid(&path.child(name), value, detail));
        }
    }
    for name in ["shortNames", "categories"] {
        let path = path.child(name);
        for (index, value) in spec::strings(names, name).enumerate() {
            push(dns1035_label(value), value, &path.index(index), errors);
        }
    }
    let list_kind = spec::text(names, "listKind");
    if !list_kind.is_empty() && list_kind == spec::text(names, "kind") {
        let detail = "kind and listKind may not be the same";
        errors.push(FieldError::invalid(&path.child("listKind"), list_kind, detail));
    }
}

/// Reports an error unless `value` is empty or a DNS-1035 label.
fn label(value: &str, path: &Path, errors: &mut Vec<FieldError>) {
    if !value.is_empty() {
        push(dns1035_label(value), value, path, errors);
    }
}

fn push(messages: ErrorMessages, value: &str, path: &Path, errors: &mut Vec<FieldError>) {
    if !messages.is_empty() {
        errors.push(FieldError::invalid(path, value, messages.join(",")));
    }
}
