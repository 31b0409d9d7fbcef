//! Writes to the platform API, represented as data.
//!
//! Controllers use server-side apply for the fields that they own. They use merge patches for fields with several
//! writers, and to remove fields, because an apply only removes fields that the same manager applied earlier.
//!
//! Applies and patches carry the observed UID and resourceVersion as preconditions. After a conflict, the controller
//! decides again from the current state.

use std::fmt;

use allotment_api::names;
use allotment_machinery::json::write_string;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Serialize;
use serde_json::{Map, Value, json};

/// The namespace and name of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectKey {
    /// The namespace. Empty for cluster-scoped objects.
    pub namespace: String,
    /// The name.
    pub name: String,
}

impl ObjectKey {
    /// Creates the key of a namespaced object.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        ObjectKey { namespace: namespace.into(), name: name.into() }
    }

    /// Creates the key of a cluster-scoped object.
    pub fn cluster_wide(name: impl Into<String>) -> Self {
        ObjectKey { namespace: String::new(), name: name.into() }
    }

    /// Returns the key of the object with this metadata.
    pub fn of(metadata: &ObjectMeta) -> Self {
        ObjectKey {
            namespace: metadata.namespace.clone().unwrap_or_default(),
            name: metadata.name.clone().unwrap_or_default(),
        }
    }

    /// Parses `namespace/name`.
    pub fn parse(text: &str) -> Option<Self> {
        let (namespace, name) = text.split_once('/')?;
        (!namespace.is_empty() && !name.is_empty() && !name.contains('/')).then(|| ObjectKey::new(namespace, name))
    }

    /// Returns whether `text` is this key in `namespace/name` form.
    pub(crate) fn matches_str(&self, text: &str) -> bool {
        text.split_once('/') == Some((&self.namespace, &self.name))
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.namespace.as_str() {
            "" => f.write_str(&self.name),
            namespace => write!(f, "{namespace}/{}", self.name),
        }
    }
}

/// The kinds that a [`Write`] can target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// ClusterProvider
    ClusterProvider,
    /// Purpose
    Purpose,
    /// Cluster
    Cluster,
    /// ClusterRequest
    ClusterRequest,
    /// ClusterRequestGrant
    ClusterRequestGrant,
    /// AccessRequest
    AccessRequest,
}

impl Kind {
    /// Returns the value of the `kind` field.
    pub const fn as_str(self) -> &'static str {
        match self {
            Kind::ClusterProvider => "ClusterProvider",
            Kind::Purpose => "Purpose",
            Kind::Cluster => "Cluster",
            Kind::ClusterRequest => "ClusterRequest",
            Kind::ClusterRequestGrant => "ClusterRequestGrant",
            Kind::AccessRequest => "AccessRequest",
        }
    }

    /// Returns the plural resource name used in URLs.
    pub const fn plural(self) -> &'static str {
        match self {
            Kind::ClusterProvider => "clusterproviders",
            Kind::Purpose => "purposes",
            Kind::Cluster => "clusters",
            Kind::ClusterRequest => "clusterrequests",
            Kind::ClusterRequestGrant => "clusterrequestgrants",
            Kind::AccessRequest => "accessrequests",
        }
    }

    /// Returns the `apiVersion` used for writes.
    pub const fn api_version(self) -> &'static str {
        names::API_VERSION
    }
}

/// The serialized JSON body of a write. Bodies are compared as strings.
///
/// Building a [`Value`] tree instead would cost more than most decisions do.
#[derive(Clone, PartialEq, Eq)]
pub struct Body(String);

impl Body {
    pub(crate) fn of<T: Serialize + ?Sized>(object: &T) -> Self {
        Body(serde_json::to_string(object).expect(ALWAYS_SERIALIZABLE))
    }

    /// Returns the serialized JSON.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Parses the body for inspection.
    pub fn to_value(&self) -> Value {
        serde_json::from_str(&self.0).expect("a body is valid JSON")
    }
}

impl From<&Value> for Body {
    fn from(value: &Value) -> Self {
        Body::of(value)
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A single write to the platform API.
#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    /// Creates the object. If it already exists, the caller decides again.
    Create {
        /// The object's kind.
        kind: Kind,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The complete object, including `apiVersion` and `kind`.
        object: Body,
    },
    /// Updates the object with a forced server-side apply (KEP-555).
    Apply {
        /// The object's kind.
        kind: Kind,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The apply configuration: `apiVersion`, `kind`, name, preconditions and all owned fields outside the status.
        object: Body,
    },
    /// Updates the status subresource with a forced server-side apply.
    ApplyStatus {
        /// The object's kind.
        kind: Kind,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The apply configuration: `apiVersion`, `kind`, name, preconditions and all owned status fields.
        object: Body,
    },
    /// Updates the object with a JSON merge patch (RFC 7386).
    Patch {
        /// The object's kind.
        kind: Kind,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The patch, with `metadata.uid` and `metadata.resourceVersion` as preconditions.
        patch: Body,
    },
    /// Updates the status subresource with a JSON merge patch.
    PatchStatus {
        /// The object's kind.
        kind: Kind,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The patch, with `metadata.uid` and `metadata.resourceVersion` as preconditions.
        patch: Body,
    },
    /// Deletes the object.
    Delete {
        /// The object's kind.
        kind: Kind,
        /// The object's namespace and name.
        key: ObjectKey,
        /// The UID precondition.
        uid: String,
        /// The resourceVersion precondition. Set if the decision depends on the object's content.
        resource_version: Option<String>,
    },
}

/// Returns the metadata fields that make a write conditional on the observed UID and resourceVersion.
pub(crate) fn preconditions(metadata: &ObjectMeta) -> Map<String, Value> {
    let mut map = Map::new();
    map.insert("uid".to_owned(), json!(metadata.uid));
    map.insert("resourceVersion".to_owned(), json!(metadata.resource_version));
    map
}

/// Returns a write that changes the status from `old` to `new`, or `None` if they are equal.
///
/// `owned` is the part of `new` that the writer owns. A sole writer passes all of `new`.
pub(crate) fn write_status(kind: Kind, metadata: &ObjectMeta, old: &Value, new: &Value, owned: Value) -> Option<Write> {
    if removes_fields(old, new) {
        return patch_status(kind, metadata, old, new);
    }
    (old != new).then(|| apply_status(kind, metadata, |text| write_json(&owned, text)))
}

/// Returns a merge patch of the status from `old` to `new`, or `None` if they are equal. It can remove fields.
pub(crate) fn patch_status(kind: Kind, metadata: &ObjectMeta, old: &Value, new: &Value) -> Option<Write> {
    let change = merge_diff(old, new)?;
    let patch = Body::of(&json!({ "metadata": preconditions(metadata), "status": change }));
    Some(Write::PatchStatus { kind, key: ObjectKey::of(metadata), patch })
}

/// Returns a status apply. Use it only when no field has to be removed.
///
/// `status` appends the owned status fields as a JSON object.
pub(crate) fn apply_status(kind: Kind, metadata: &ObjectMeta, status: impl FnOnce(&mut Vec<u8>)) -> Write {
    let mut text = Vec::with_capacity(STATUS_BUFFER_BYTES);
    let write_field = |key: &str, value: &Option<String>, text: &mut Vec<u8>| {
        text.extend_from_slice(key.as_bytes());
        match value {
            Some(value) => write_string(value, text),
            None => text.extend_from_slice(b"null"),
        }
    };
    text.extend_from_slice(b"{\"apiVersion\":");
    write_string(kind.api_version(), &mut text);
    text.extend_from_slice(b",\"kind\":");
    write_string(kind.as_str(), &mut text);
    write_field(",\"metadata\":{\"name\":", &metadata.name, &mut text);
    if metadata.namespace.is_some() {
        write_field(",\"namespace\":", &metadata.namespace, &mut text);
    }
    write_field(",\"resourceVersion\":", &metadata.resource_version, &mut text);
    write_field(",\"uid\":", &metadata.uid, &mut text);
    text.extend_from_slice(b"},\"status\":");
    status(&mut text);
    text.push(b'}');
    Write::ApplyStatus {
        kind,
        key: ObjectKey::of(metadata),
        object: Body(String::from_utf8(text).expect("JSON is UTF-8")),
    }
}

const ALWAYS_SERIALIZABLE: &str = "API objects have string keys, so serializing them to memory cannot fail";

/// Initial buffer size in bytes. Most status applies fit.
const STATUS_BUFFER_BYTES: usize = 1024;

/// Appends an object as JSON.
pub(crate) fn write_json<T: Serialize + ?Sized>(object: &T, text: &mut Vec<u8>) {
    serde_json::to_writer(text, object).expect(ALWAYS_SERIALIZABLE);
}

/// Removes the top-level null fields of an object.
pub(crate) fn without_nulls(mut value: Value) -> Value {
    if let Value::Object(fields) = &mut value {
        fields.retain(|_, value| !value.is_null());
    }
    value
}

/// Returns whether `new` lacks a field of `old`, or an element of a list keyed by `type`. Other lists are atomic.
fn removes_fields(old: &Value, new: &Value) -> bool {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => old.iter().any(|(name, value)| match new.get(name) {
            Some(new) => removes_fields(value, new),
            None => true,
        }),
        (Value::Array(old), Value::Array(new)) => {
            let type_of = |value: &Value| value.get("type").cloned();
            old.iter().filter(|value| value.get("type").is_some()).any(|value| {
                let same = new.iter().find(|new| type_of(new) == type_of(value));
                same.is_none_or(|new| removes_fields(value, new))
            })
        }
        (old, new) => !old.is_null() && new.is_null(),
    }
}

/// Returns the JSON merge patch (RFC 7386) from `old` to `new`, or `None` if they are equal. Arrays are atomic.
pub fn merge_diff(old: &Value, new: &Value) -> Option<Value> {
    match (old, new) {
        (old, new) if old == new => None,
        (Value::Object(old), Value::Object(new)) => {
            let mut patch = Map::new();
            for key in old.keys().filter(|key| !new.contains_key(*key)) {
                patch.insert(key.clone(), Value::Null);
            }
            for (key, value) in new {
                match old.get(key) {
                    None => _ = patch.insert(key.clone(), value.clone()),
                    Some(existing) => {
                        if let Some(change) = merge_diff(existing, value) {
                            patch.insert(key.clone(), change);
                        }
                    }
                }
            }
            Some(Value::Object(patch))
        }
        (_, new) => Some(new.clone()),
    }
}

/// Applies a JSON merge patch (RFC 7386).
pub fn merge_apply(target: &mut Value, patch: &Value) {
    let Value::Object(fields) = patch else {
        *target = patch.clone();
        return;
    };
    if !target.is_object() {
        *target = Value::Object(Map::new());
    }
    if let Value::Object(existing) = target {
        for (key, value) in fields {
            if value.is_null() {
                existing.remove(key);
            } else {
                merge_apply(existing.entry(key.clone()).or_insert(Value::Null), value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_diff_round_trips() {
        let old = json!({"a": 1, "b": {"c": 2, "d": 3}, "e": [1, 2]});
        let new = json!({"b": {"c": 2, "x": 4}, "e": [1], "f": {"g": 5}});
        let patch = merge_diff(&old, &new).expect("they differ");
        let mut patched = old.clone();
        merge_apply(&mut patched, &patch);
        assert_eq!(patched, new);
        assert_eq!(merge_diff(&new, &new), None);
    }

    #[test]
    fn uses_apply_unless_fields_are_removed() {
        let metadata = ObjectMeta {
            name: Some("n".into()),
            uid: Some("u".into()),
            resource_version: Some("7".into()),
            ..ObjectMeta::default()
        };
        let write = |old: &Value, new: &Value| write_status(Kind::Cluster, &metadata, old, new, json!({"own": 1}));
        let applied = |old: Value, new: Value| matches!(write(&old, &new), Some(Write::ApplyStatus { .. }));
        let condition = |kind: &str, status: &str| json!({"type": kind, "status": status});
        assert_eq!(write(&json!({"a": 1}), &json!({"a": 1})), None);
        assert!(applied(json!({}), json!({"a": 1})) && applied(json!({"a": 1}), json!({"a": 2, "b": [1]})));
        assert!(applied(json!({"a": [1, 2]}), json!({"a": [1]})), "lists are atomic");
        assert!(!applied(json!({"a": 1}), json!({})) && !applied(json!({"a": {"b": 1}}), json!({"a": {}})));
        let list = |conditions: &[Value]| json!({ "conditions": conditions });
        let (first, second) = (condition("A", "True"), condition("B", "True"));
        assert!(applied(list(std::slice::from_ref(&first)), list(&[condition("A", "False"), second.clone()])));
        assert!(!applied(list(&[first.clone(), second]), list(&[first])), "removing a condition needs a patch");
        let Some(Write::ApplyStatus { object, .. }) = write(&json!({}), &json!({"a": 1})) else {
            panic!("expected a status apply");
        };
        let object = object.to_value();
        assert_eq!(object["status"], json!({"own": 1}));
        assert_eq!(object["metadata"], json!({"name": "n", "uid": "u", "resourceVersion": "7"}));
        assert_eq!((&object["apiVersion"], &object["kind"]), (&json!(names::API_VERSION), &json!("Cluster")));
    }

    #[test]
    fn merge_diff_contains_only_changes() {
        let check = |before: Value, after: Value, expect: Option<Value>| {
            assert_eq!(merge_diff(&before, &after), expect, "{before} to {after}");
        };
        check(json!({"a": 1}), json!({"a": 1}), None);
        check(json!({"a": 1, "b": 2}), json!({"a": 1, "b": 3}), Some(json!({"b": 3})));
        check(json!({"a": {"b": 1, "c": 2}}), json!({"a": {"c": 2}}), Some(json!({"a": {"b": null}})));
        check(json!({"a": [1, 2]}), json!({"a": [1]}), Some(json!({"a": [1]})));
        check(json!({}), json!({"a": {"b": 1}}), Some(json!({"a": {"b": 1}})));
    }
}
