//! Validation of NestedControlPlanes.

use std::net::IpAddr;

use allotment_api::controlplanes::{ComponentKind, NestedControlPlane, RuntimeKind, names};
use allotment_core::controlplanes::{MAX_CLUSTER_NAME_LENGTH, is_valid_cluster_name};
use allotment_core::metadata::annotation;
use allotment_core::nodes::NodeNetwork;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::names::dns1123_subdomain;

use crate::change::Change;

pub(super) fn validate(change: &Change<NestedControlPlane>) -> Vec<FieldError> {
    let mut errors = Vec::new();
    if change.old.is_none()
        && let Some(name) = &change.new.metadata.name
    {
        errors.extend(cluster_name_error(&Path::new("metadata").child("name"), name));
    }
    let annotations = [names::RUNTIME, names::CLUSTER_NAME, names::INITIALIZED, names::ROTATE];
    errors.extend(annotations.into_iter().filter_map(|key| annotation_error(change, key)));
    for kind in ComponentKind::REFERENCED.into_iter().filter(|kind| change.alters(|ncp| ncp.spec.reference(*kind))) {
        validate_reference(change, kind, &mut errors);
    }
    if let Some(endpoint) = &change.new.spec.control_plane_endpoint
        && change.alters(|ncp| &ncp.spec.control_plane_endpoint)
        && endpoint.host.parse::<IpAddr>().is_err()
        && !dns1123_subdomain(&endpoint.host.to_ascii_lowercase()).is_empty()
    {
        let at = Path::new("spec").child("controlPlaneEndpoint").child("host");
        let detail = "must be a DNS name or an IP address, without a scheme or port";
        errors.push(FieldError::invalid(&at, endpoint.host.as_str(), detail));
    }
    errors
}

/// Warns of what a new request to rotate the CA does to nodes.
pub(super) fn warnings(change: &Change<NestedControlPlane>) -> Vec<String> {
    let rotates_ca = |ncp: &NestedControlPlane| annotation(&ncp.metadata, names::ROTATE) == Some("ca");
    if !rotates_ca(&change.new) || !change.alters(rotates_ca) {
        return Vec::new();
    }
    let network = NodeNetwork::recorded(&change.new);
    network.iter().map(|network| network.ca_rotation_warning().to_owned()).collect()
}

pub(super) fn cluster_name_error(at: &Path, name: &str) -> Option<FieldError> {
    let detail =
        format!("must be a DNS label that begins with a letter and has at most {MAX_CLUSTER_NAME_LENGTH} characters");
    (!is_valid_cluster_name(name)).then(|| FieldError::invalid(at, name, detail))
}

fn annotation_error<'a>(change: &'a Change<NestedControlPlane>, key: &str) -> Option<FieldError> {
    let value = |ncp: &'a NestedControlPlane| ncp.metadata.annotations.as_ref()?.get(key).map(String::as_str);
    if !change.alters(value) {
        return None;
    }
    let at = Path::new("metadata").child("annotations").key(key);
    if key != names::ROTATE
        && let Some(old) = change.old.as_ref().and_then(value)
    {
        return Some(FieldError::forbidden(&at, format!("the annotation is immutable; keep the value {old:?}")));
    }
    let new = value(&change.new)?;
    let one_of = |allowed: &[&str]| (!allowed.contains(&new)).then(|| FieldError::not_supported(&at, new, allowed));
    match key {
        names::RUNTIME => one_of(&RuntimeKind::ALL.map(RuntimeKind::as_str)),
        names::ROTATE => one_of(&["leaves", "ca", "sa"]),
        names::INITIALIZED => one_of(&["true"]),
        _ => cluster_name_error(&at, new),
    }
}

fn validate_reference(change: &Change<NestedControlPlane>, kind: ComponentKind, errors: &mut Vec<FieldError>) {
    let at = Path::new("spec").child(kind.field());
    // A control plane can accept requests before it has a controller manager, so a missing reference can be added.
    let fixed = change.old.as_ref().filter(|old| old.is_initialized()).and_then(|old| old.spec.component_name(kind));
    if let Some(name) = fixed.filter(|name| change.new.spec.component_name(kind) != Some(name)) {
        let detail =
            format!("the reference is immutable once the control plane is initialized; keep the name {name:?}");
        errors.push(FieldError::forbidden(&at, detail));
    }
    let Some(reference) = change.new.spec.reference(kind) else { return };
    let mut check = |field: &str, value: &Option<String>, is_valid: &dyn Fn(&str) -> bool, expected: &str| {
        if let Some(value) = value.as_deref().filter(|value| !value.is_empty() && !is_valid(value)) {
            errors.push(FieldError::invalid(&at.child(field), value, format!("must be {expected}")));
        }
    };
    let namespace = change.new.metadata.namespace.as_deref().unwrap_or_default();
    let in_group = |api_version: &str| api_version.split('/').next() == Some(names::GROUP);
    check("apiVersion", &reference.api_version, &in_group, names::API_VERSION);
    check("kind", &reference.kind, &|value| value == kind.kind(), kind.kind());
    check(
        "namespace",
        &reference.namespace,
        &|value| value == namespace,
        "the control plane's own namespace, or unset",
    );
    check("name", &reference.name, &|value| dns1123_subdomain(value).is_empty(), "a valid object name");
}
