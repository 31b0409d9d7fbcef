//! Compares a host object with its desired state, and renders the update.
//!
//! The host adds defaults and its own metadata, so most fields only have to contain the desired value. If a webhook on
//! the host undoes an update, the object does not change, and no event causes another one.
//!
//! What the host's admission makes of a tenant's spec is recorded in the copy. It stays until the tenant changes that
//! field, whereas a later edit is reverted. [`super::pod::update`] does the same for Pods.

use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Map, Value};
use allotment_workloads::{Kind, Object};

use super::entries;
use crate::names::{DIGEST, PASSED_ANNOTATIONS, PASSED_LABELS, SOURCE, digest, is_tenant_key};
use crate::views::Service;

/// Annotation: for each field of the spec that admission has changed, a digest of what was desired, and the result.
const ADMITTED: &str = "virtual.allotment.dev/admitted";
/// The fields of a Service that the API server fills in.
const ALLOCATED: [&str; 5] = ["clusterIP", "clusterIPs", "healthCheckNodePort", "ipFamilies", "ipFamilyPolicy"];
const LOAD_BALANCER_CLASS: &str = "spec.loadBalancerClass";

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
    let desired = &as_admitted(current, desired);
    if contains(current, desired) && exact.iter().all(|path| current.field(path) == desired.field(path)) {
        return None;
    }
    let mut updated = current.to_value();
    exact.iter().for_each(|path| drop(updated.take_field(path)));
    for (field, value) in entries(desired, "").filter(|(field, _)| *field != "metadata") {
        updated.set(field, value.clone());
    }
    // The class cannot change, and the copies of release 0.3 have no record of it.
    if Service(desired).is_load_balancer() {
        updated.set(LOAD_BALANCER_CLASS, current.field(LOAD_BALANCER_CLASS).clone());
    }
    merge_metadata(&mut updated, desired);
    Some(updated)
}

/// Returns `desired` with the recorded changes of the host's admission that still apply.
fn as_admitted(current: &Object, desired: &Value) -> Value {
    let mut admitted = desired.clone();
    let record = current.annotation(ADMITTED).unwrap_or_default();
    for (field, change) in entries(&json::parse(record.as_bytes()).unwrap_or_default(), "") {
        if let [sent, result] = change.list("")
            && sent.text("") == field_digest(desired, field)
        {
            admitted.field_mut("spec").set(field, result.clone());
        }
    }
    admitted
}

/// The digest covers a Service's type, because most of its fields are valid only for some types.
fn field_digest(desired: &Value, field: &str) -> String {
    digest(&[desired.field("spec").field(field).to_vec(), desired.field("spec.type").to_vec()].concat())
}

/// Returns the update that records how `stored`, the response to a write, differs from `desired`.
pub(crate) fn record_admission(kind: Kind, desired: &Value, stored: &Object) -> Option<Value> {
    let is_copy = stored.annotation(SOURCE).is_some();
    if !is_copy || !matches!(kind, Kind::Service | Kind::Ingress | Kind::HTTPRoute | Kind::GRPCRoute) {
        return None;
    }
    let mut record = Map::new();
    for (field, _) in entries(desired, "spec").chain(entries(stored, "spec")).filter(|(it, _)| !ALLOCATED.contains(it))
    {
        let wanted = desired.field("spec").field(field);
        let actual = stored.field("spec").field(field);
        let is_exact = exact_fields(kind).iter().any(|path| ["spec", &format!("spec.{field}")].contains(path));
        if !contains(actual, wanted) || (is_exact && actual != wanted) {
            record.insert(field, vec![Value::from(field_digest(desired, field)), actual.clone()]);
        }
    }
    let mut updated = stored.to_value();
    let annotations = updated.field_mut("metadata.annotations").as_object_mut()?;
    match record.is_empty() {
        true => annotations.remove(ADMITTED),
        false => annotations.insert(ADMITTED, Value::from(record).to_string()),
    };
    (updated != **stored).then_some(updated)
}

/// Sets the desired labels and annotations, and removes those of the tenant that are no longer desired.
pub(super) fn merge_metadata(object: &mut Value, desired: &Value) {
    // The labels come first, because the annotations list them.
    for (path, record) in [("metadata.labels", PASSED_LABELS), ("metadata.annotations", PASSED_ANNOTATIONS)] {
        let passed = object.entry("metadata.annotations", record).unwrap_or_default().to_owned();
        let passed: Vec<&str> = passed.split(' ').chain([PASSED_LABELS, PASSED_ANNOTATIONS]).collect();
        if let Some(map) = object.field_mut(path).as_object_mut() {
            map.retain(|key, _| !is_tenant_key(key) && !passed.contains(&key));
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
