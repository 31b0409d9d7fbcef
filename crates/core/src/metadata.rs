//! Helpers for object metadata: finalizers, labels, annotations and timestamps.

use std::collections::BTreeMap;

use allotment_api::names;
use allotment_api::restored::id_of;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use crate::write::{Body, Kind, ObjectKey, Write, preconditions};

/// The annotation with the original UID of an object that `allot bootstrap` has moved.
pub const MOVED_FROM: &str = "cluster.openmcp.cloud/moved-from";

/// Returns the ID from which providers derive the names of a Cluster's resources: the UID that it was created with.
pub fn cluster_id(cluster: &ObjectMeta) -> &str {
    annotation(cluster, MOVED_FROM).unwrap_or_else(|| id_of(cluster))
}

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
    let applied = AppliedMetadata {
        annotations: annotations.iter().map(|(name, value)| (*name, value.as_str())).collect(),
        finalizers: finalizer.map(|finalizer| [finalizer]),
        labels: labels.iter().map(|(name, value)| (*name, value.as_str())).collect(),
        name: metadata.name.as_deref(),
        namespace: metadata.namespace.as_deref(),
        resource_version: metadata.resource_version.as_deref(),
        uid: metadata.uid.as_deref(),
    };
    let configuration = Configuration { api_version: kind.api_version(), kind: kind.as_str(), metadata: applied };
    Write::Apply { kind, key: ObjectKey::of(metadata), object: Body::of(&configuration) }
}

/// An apply configuration that has only metadata.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Configuration<'a> {
    api_version: &'a str,
    kind: &'a str,
    metadata: AppliedMetadata<'a>,
}

/// The owned metadata fields, with the object's name and the preconditions.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AppliedMetadata<'a> {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    annotations: BTreeMap<&'a str, &'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    finalizers: Option<[&'a str; 1]>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<&'a str, &'a str>,
    name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<&'a str>,
    resource_version: Option<&'a str>,
    uid: Option<&'a str>,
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
