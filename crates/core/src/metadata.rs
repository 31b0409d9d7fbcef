//! Helpers for object metadata: finalizers, labels, annotations and timestamps.

use std::collections::BTreeMap;

use allotment_api::names;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Map, Value, json};

use crate::write::{Body, Kind, ObjectKey, Write, configuration, preconditions};

/// Whether deletion is to go on whatever is in the way.
pub fn is_forced(metadata: &ObjectMeta) -> bool {
    metadata.deletion_timestamp.is_some() && annotation(metadata, names::FORCE_DELETE) == Some("true")
}

/// Returns whether the object has the finalizer.
pub fn has_finalizer(metadata: &ObjectMeta, finalizer: &str) -> bool {
    metadata.finalizers.iter().flatten().any(|have| have == finalizer)
}

/// The write that adds a finalizer; `None` where it is there.
pub(crate) fn add_finalizer(kind: Kind, metadata: &ObjectMeta, finalizer: &str) -> Option<Write> {
    (!has_finalizer(metadata, finalizer)).then(|| apply_metadata(kind, metadata, &[], Some(finalizer)))
}

/// The write that owns these annotations and that finalizer of an object, and nothing else of it from then on:
/// a controller has to name all that it wants to own.
pub(crate) fn apply_metadata(
    kind: Kind,
    metadata: &ObjectMeta,
    annotations: &[(&str, String)],
    finalizer: Option<&str>,
) -> Write {
    configured_metadata(kind, metadata, &[], annotations, finalizer)
}

/// The same with labels.
pub(crate) fn configured_metadata(
    kind: Kind,
    metadata: &ObjectMeta,
    labels: &[(&str, String)],
    annotations: &[(&str, String)],
    finalizer: Option<&str>,
) -> Write {
    let mut members = Map::new();
    for (member, entries) in [("labels", labels), ("annotations", annotations)] {
        if !entries.is_empty() {
            let entries = entries.iter().map(|(name, text)| ((*name).to_owned(), json!(text)));
            members.insert(member.to_owned(), entries.collect());
        }
    }
    if let Some(finalizer) = finalizer {
        members.insert("finalizers".to_owned(), json!([finalizer]));
    }
    Write::Apply { kind, key: ObjectKey::of(metadata), object: Body::of(&configuration(kind, metadata, members)) }
}

/// The write that removes a finalizer; `None` where it is not there.
pub(crate) fn remove_finalizer(kind: Kind, metadata: &ObjectMeta, finalizer: &str) -> Option<Write> {
    remove_finalizers(kind, metadata, &[finalizer])
}

/// The write that removes these finalizers at once; `None` where none of them is there.
pub(crate) fn remove_finalizers(kind: Kind, metadata: &ObjectMeta, finalizers: &[&str]) -> Option<Write> {
    finalizers.iter().any(|finalizer| has_finalizer(metadata, finalizer)).then(|| {
        let all = metadata.finalizers.iter().flatten().map(String::as_str);
        let mut patched = preconditions(metadata);
        patched.insert("finalizers".to_owned(), Value::from_iter(all.filter(|have| !finalizers.contains(have))));
        Write::Patch { kind, key: ObjectKey::of(metadata), patch: Body::of(&json!({ "metadata": patched })) }
    })
}

/// Annotations to set and, for `None`, to remove, as a patch of the object.
pub(crate) fn annotate(kind: Kind, metadata: &ObjectMeta, changes: &BTreeMap<&str, Option<String>>) -> Write {
    let mut patched = preconditions(metadata);
    patched.insert("annotations".to_owned(), json!(changes));
    Write::Patch { kind, key: ObjectKey::of(metadata), patch: Body::of(&json!({ "metadata": patched })) }
}

/// The time as the API stores it.
pub fn whole_seconds(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}

/// The text of an annotation.
pub(crate) fn annotation<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(key).map(String::as_str)
}
