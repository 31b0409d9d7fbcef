//! Validation of the roles that an AccessRequest binds by name.

use allotment_api::requests::{AccessRequestSpec, RoleKind};
use allotment_machinery::field::FieldError;
use allotment_machinery::names::dns1123_label;

use super::report::{Report, spec};

/// The characters of a role's name besides letters and digits. The name becomes part of the binding's URL.
const PUNCTUATION: &str = "-._:@";

pub(super) fn check(access: &AccessRequestSpec, report: &mut Report) {
    for (index, role) in access.role_refs.iter().enumerate() {
        let path = spec().child("roleRefs").index(index);
        let name = role.name.as_str();
        let is_plain = name.chars().all(|it| it.is_ascii_alphanumeric() || PUNCTUATION.contains(it));
        if !is_plain || matches!(name, "" | "." | "..") {
            let detail =
                format!("must be a role's name that has only letters, digits and the characters {PUNCTUATION}");
            report.errors.push(FieldError::invalid(&path.child("name"), name, detail));
        }
        let path = path.child("namespace");
        if let Some(namespace) = role.namespace.as_deref() {
            for error in dns1123_label(namespace) {
                report.errors.push(FieldError::invalid(&path, namespace, error.to_string()));
            }
        } else if role.kind == RoleKind::Role {
            report.errors.push(FieldError::required(&path, "a Role is in a namespace; set it, or name a ClusterRole"));
        }
        if access.role_refs[..index].contains(role) {
            let path = spec().child("roleRefs").index(index);
            report.errors.push(FieldError::invalid(&path, name, "repeats an earlier entry; remove it"));
        }
    }
}
