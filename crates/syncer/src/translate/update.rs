//! Compares a host object with its desired state, and renders the update.
//!
//! The host adds defaults and its own metadata, so most fields only have to contain the desired value. If a webhook on
//! the host undoes an update, the object does not change, and no event causes another one.

use allotment_machinery::json::Value;
use allotment_workloads::{Fields as _, Kind, Object};

use super::pod::CONTAINER_LISTS;
use super::{entries, items_mut};
use crate::names::{DIGEST, digest, is_tenant_key};

/// Records the digest of a desired object in it.
pub(crate) fn with_digest(mut desired: Value) -> Value {
    let digest = digest(&desired.to_vec());
    desired.set_entry("metadata.annotations", DIGEST, digest);
    desired
}

/// Returns the fields in which the host must add nothing.
fn exact_fields(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::ConfigMap | Kind::Secret => &["data", "binaryData"],
        Kind::Service => &["spec.selector", "spec.externalIPs"],
        Kind::NetworkPolicy | Kind::ResourceQuota | Kind::Ingress => &["spec"],
        _ => &[],
    }
}

/// Returns the update that makes `current` match `desired`, if it differs.
pub(crate) fn object(kind: Kind, current: &Object, desired: &Value) -> Option<Value> {
    let exact = exact_fields(kind);
    if contains(current, desired) && exact.iter().all(|path| current.field(path) == desired.field(path)) {
        return None;
    }
    let mut updated = current.to_value();
    exact.iter().for_each(|path| drop(updated.take(path)));
    for (field, value) in entries(desired, "").filter(|(field, _)| *field != "metadata") {
        updated.set(field, value.clone());
    }
    merge_metadata(&mut updated, desired);
    Some(updated)
}

/// Returns the next update of a host Pod and its subresource, if it differs in a field that can change.
pub(crate) fn pod(current: &Object, desired: &Value) -> Option<(&'static str, Value)> {
    let mut updated = current.to_value();
    merge_metadata(&mut updated, desired);
    if desired.has("spec.activeDeadlineSeconds") {
        updated.set("spec.activeDeadlineSeconds", desired.field("spec.activeDeadlineSeconds").clone());
    }
    edit_containers(&mut updated, desired, |container, wanted| container.set("image", wanted.field("image").clone()));
    if updated != **current {
        return Some(("", updated));
    }
    edit_containers(&mut updated, desired, |container, wanted| {
        for list in ["resources.requests", "resources.limits"] {
            entries(wanted, list).for_each(|(resource, amount)| container.set_entry(list, resource, amount.clone()));
        }
    });
    if updated != **current {
        return Some(("resize", updated));
    }
    let existing = current.list("spec.ephemeralContainers");
    let added = desired.list("spec.ephemeralContainers").iter().filter(|wanted| named(existing, wanted).is_none());
    let all: Vec<Value> = existing.iter().chain(added).cloned().collect();
    (all.len() > existing.len()).then(|| {
        updated.set("spec.ephemeralContainers", all);
        ("ephemeralcontainers", updated)
    })
}

/// Calls `edit` with each regular or init container and its desired state. The host may have injected other containers.
fn edit_containers(pod: &mut Value, desired: &Value, edit: fn(&mut Value, &Value)) {
    for list in &CONTAINER_LISTS[..2] {
        let path = format!("spec.{list}");
        for container in items_mut(pod, &path) {
            if let Some(wanted) = named(desired.list(&path), container) {
                edit(container, wanted);
            }
        }
    }
}

fn named<'a>(containers: &'a [Value], like: &Value) -> Option<&'a Value> {
    containers.iter().find(|container| container.text("name") == like.text("name"))
}

/// Sets the desired labels and annotations, and removes those of the tenant that are no longer desired.
fn merge_metadata(object: &mut Value, desired: &Value) {
    for path in ["metadata.labels", "metadata.annotations"] {
        if let Some(map) = object.field_mut(path).as_object_mut() {
            map.retain(|key, _| !is_tenant_key(key));
        }
        entries(desired, path).for_each(|(key, value)| object.set_entry(path, key, value.clone()));
    }
}

/// Returns whether `actual` has every field of `desired`. Lists must have the same length.
pub(crate) fn contains(actual: &Value, desired: &Value) -> bool {
    match (actual, desired) {
        (_, Value::Object(fields)) => {
            fields.iter().all(|(name, value)| contains(actual.get(name).unwrap_or(&Value::Null), value))
        }
        (Value::Array(actual), Value::Array(desired)) => {
            actual.len() == desired.len()
                && actual.iter().zip(desired).all(|(actual, desired)| contains(actual, desired))
        }
        _ => actual == desired,
    }
}
