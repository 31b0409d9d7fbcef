//! Helpers for object metadata: finalizers, labels, annotations and timestamps.

use std::collections::BTreeMap;

use allotment_api::names;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Map, Value, json};

use crate::write::{Body, Kind, ObjectKey, Write, configuration, preconditions};

/// The annotation with the original UID of an object that `allot bootstrap` has moved.
pub const MOVED_FROM: &str = "cluster.openmcp.cloud/moved-from";

/// Returns whether the object is terminating and has the force-delete annotation.
pub fn is_forced(metadata: &ObjectMeta) -> bool {
    metadata.deletion_timestamp.is_some() && requests_force(metadata)
}

/// Returns whether the object has the force-delete annotation.
pub(crate) fn requests_force(metadata: &ObjectMeta) -> bool {
    annotation(metadata, names::FORCE_DELETE) == Some("true")
}

/// Returns whether the object has the finalizer.
pub fn has_finalizer(metadata: &ObjectMeta, finalizer: &str) -> bool {
    metadata.finalizers.iter().flatten().any(|existing| existing == finalizer)
}

/// Returns the owner reference of the object's controller.
pub fn controller_of(metadata: &ObjectMeta) -> Option<&OwnerReference> {
    metadata.owner_references.iter().flatten().find(|owner| owner.controller == Some(true))
}

/// Returns a write that adds the finalizer, or `None` if the object already has it.
pub(crate) fn add_finalizer(kind: Kind, metadata: &ObjectMeta, finalizer: &str) -> Option<Write> {
    (!has_finalizer(metadata, finalizer)).then(|| apply_metadata(kind, metadata, &[], Some(finalizer)))
}

/// Returns a server-side apply of the given annotations and finalizer.
///
/// The field manager gives up every field that the apply omits, so pass all fields that it should own.
pub(crate) fn apply_metadata(
    kind: Kind,
    metadata: &ObjectMeta,
    annotations: &[(&str, String)],
    finalizer: Option<&str>,
) -> Write {
    apply_metadata_with_labels(kind, metadata, &[], annotations, finalizer)
}

/// Works like [`apply_metadata`], and also applies labels.
pub(crate) fn apply_metadata_with_labels(
    kind: Kind,
    metadata: &ObjectMeta,
    labels: &[(&str, String)],
    annotations: &[(&str, String)],
    finalizer: Option<&str>,
) -> Write {
    let mut fields = Map::new();
    for (field, entries) in [("labels", labels), ("annotations", annotations)] {
        if !entries.is_empty() {
            let entries = entries.iter().map(|(name, value)| ((*name).to_owned(), json!(value)));
            fields.insert(field.to_owned(), entries.collect());
        }
    }
    if let Some(finalizer) = finalizer {
        fields.insert("finalizers".to_owned(), json!([finalizer]));
    }
    Write::Apply { kind, key: ObjectKey::of(metadata), object: Body::of(&configuration(kind, metadata, fields)) }
}

/// Returns a write that removes the finalizer, or `None` if the object does not have it.
pub(crate) fn remove_finalizer(kind: Kind, metadata: &ObjectMeta, finalizer: &str) -> Option<Write> {
    remove_finalizers(kind, metadata, &[finalizer])
}

/// Returns one write that removes all the finalizers, or `None` if the object has none of them.
pub(crate) fn remove_finalizers(kind: Kind, metadata: &ObjectMeta, finalizers: &[&str]) -> Option<Write> {
    finalizers.iter().any(|finalizer| has_finalizer(metadata, finalizer)).then(|| {
        let all = metadata.finalizers.iter().flatten().map(String::as_str);
        let mut patched = preconditions(metadata);
        patched
            .insert("finalizers".to_owned(), Value::from_iter(all.filter(|existing| !finalizers.contains(existing))));
        Write::Patch { kind, key: ObjectKey::of(metadata), patch: Body::of(&json!({ "metadata": patched })) }
    })
}

/// Returns a patch that sets annotations. A value of `None` removes the annotation.
pub(crate) fn annotate(kind: Kind, metadata: &ObjectMeta, changes: &BTreeMap<&str, Option<String>>) -> Write {
    let mut patched = preconditions(metadata);
    patched.insert("annotations".to_owned(), json!(changes));
    Write::Patch { kind, key: ObjectKey::of(metadata), patch: Body::of(&json!({ "metadata": patched })) }
}

/// Truncates a timestamp to seconds, the precision that the Kubernetes API stores.
pub fn whole_seconds(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}

/// Returns the value of an annotation.
pub fn annotation<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(key).map(String::as_str)
}
