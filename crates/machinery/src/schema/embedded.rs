//! Pruning and validation of the TypeMeta and ObjectMeta of embedded resources.

use super::node::Schema;
use crate::field::{FieldError, LazyPath, Path, record_path};
use crate::json::{Map, Value};
use crate::metadata;
use crate::names::{self, NameRule};

/// The Go type of an ObjectMeta field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FieldType {
    String,
    Integer,
    Strings,
    StringMap,
    Objects,
    Time,
}

impl FieldType {
    fn go_name(self) -> &'static str {
        match self {
            FieldType::String => "string",
            FieldType::Integer => "int64",
            FieldType::Strings => "[]string",
            FieldType::StringMap => "map[string]string",
            FieldType::Objects => "[]v1.OwnerReference",
            FieldType::Time => "v1.Time",
        }
    }

    fn accepts(self, value: &Value) -> bool {
        let text = |value: &Value| value.is_null() || value.as_str().is_some();
        match (self, value) {
            (_, Value::Null) => true,
            (FieldType::String, value) => value.as_str().is_some(),
            (FieldType::Time, value) => value.as_str().is_some_and(|text| crate::time::parse(text).is_ok()),
            (FieldType::Integer, value) => value.as_i64().is_some(),
            (FieldType::Strings, Value::Array(items)) => items.iter().all(text),
            (FieldType::Objects, Value::Array(items)) => items.iter().all(|item| item.as_object().is_some()),
            (FieldType::StringMap, Value::Object(map)) => map.iter().all(|(_, value)| text(value)),
            _ => false,
        }
    }
}

/// Returns the type of an ObjectMeta field, or `None` if the field is unknown.
fn field_type(name: &str) -> Option<FieldType> {
    Some(match name {
        "name" | "generateName" | "namespace" | "selfLink" | "uid" | "resourceVersion" => FieldType::String,
        "generation" | "deletionGracePeriodSeconds" => FieldType::Integer,
        "creationTimestamp" | "deletionTimestamp" => FieldType::Time,
        "labels" | "annotations" => FieldType::StringMap,
        "finalizers" => FieldType::Strings,
        "ownerReferences" | "managedFields" => FieldType::Objects,
        _ => return None,
    })
}

/// Prunes unknown fields from an embedded resource's metadata.
pub(super) fn prune_metadata(resource: &mut Map, location: LazyPath<'_>, unknown: &mut Vec<String>) {
    let Some(Value::Object(metadata)) = resource.get_mut("metadata") else { return };
    metadata.retain(|name, value| {
        let known = field_type(name).is_some();
        if !known {
            record_path(unknown, || LazyPath::Field(&LazyPath::Field(&location, "metadata"), name).to_string());
        }
        known && !value.is_null()
    });
    let Some(Value::Array(owners)) = metadata.get_mut("ownerReferences") else { return };
    let metadata = LazyPath::Field(&location, "metadata");
    let list = LazyPath::Field(&metadata, "ownerReferences");
    for (index, owner) in owners.iter_mut().enumerate() {
        let Value::Object(owner) = owner else { continue };
        owner.retain(|name, _| {
            let known = OWNER_REFERENCE_FIELDS.contains(&name);
            if !known {
                record_path(unknown, || LazyPath::Field(&LazyPath::Index(&list, index), name).to_string());
            }
            known
        });
    }
}

/// The fields of `metav1.OwnerReference`.
const OWNER_REFERENCE_FIELDS: [&str; 6] = ["apiVersion", "blockOwnerDeletion", "controller", "kind", "name", "uid"];

/// Checks that the metadata of every embedded resource can be decoded as ObjectMeta.
///
/// # Errors
/// Returns the first type mismatch, with the message of Go's JSON decoder.
pub fn check_embedded_metadata(schema: &Schema, object: &Map) -> Result<(), FieldError> {
    let mut first = None;
    walk_fields(schema, object, LazyPath::Root, &mut |resource, location| {
        if first.is_none() {
            first = metadata_type_error(resource, &location.path(&Path::root()));
        }
    });
    first.map_or(Ok(()), Err)
}

/// Returns the first type mismatch in `apiVersion`, `kind` or `metadata`.
pub(super) fn metadata_type_error(resource: &Map, path: &Path) -> Option<FieldError> {
    for name in ["apiVersion", "kind"] {
        if let Some(value) = resource.get(name).filter(|value| value.as_str().is_none()) {
            return Some(FieldError::invalid(&path.child(name), value, "must be a string"));
        }
    }
    let metadata = resource.get("metadata")?;
    let path = path.child("metadata");
    let fields = match metadata {
        Value::Null => return None,
        Value::Object(fields) => fields,
        other => {
            let detail = format!("json: cannot unmarshal {} into Go value of type v1.ObjectMeta", other.go_kind());
            return Some(FieldError::invalid(&path, metadata, detail));
        }
    };
    fields.iter().find_map(|(name, value)| {
        let expected = field_type(name)?;
        let found = mistyped_value(expected, value)?;
        let go_type = if std::ptr::eq(found, value) { expected.go_name() } else { "string" };
        let kind = found.go_kind();
        let detail = format!("json: cannot unmarshal {kind} into Go struct field ObjectMeta.{name} of type {go_type}");
        Some(FieldError::invalid(&path, metadata, detail))
    })
}

/// Returns the value with the wrong type, which is the field itself or one of its items.
fn mistyped_value(expected: FieldType, value: &Value) -> Option<&Value> {
    if expected.accepts(value) {
        return None;
    }
    let inner = match (expected, value) {
        (FieldType::StringMap, Value::Object(map)) => {
            map.iter().map(|(_, value)| value).find(|value| !is_string_or_null(value))
        }
        (FieldType::Strings, Value::Array(items)) => items.iter().find(|value| !is_string_or_null(value)),
        _ => None,
    };
    Some(inner.unwrap_or(value))
}

fn is_string_or_null(value: &Value) -> bool {
    value.is_null() || value.as_str().is_some()
}

/// Validates the embedded resources in `value`, which is at `path`.
pub(super) fn check_value(schema: &Schema, value: &Value, path: &Path) -> Vec<FieldError> {
    let mut errors = Vec::new();
    walk(schema, value, LazyPath::Root, &mut |resource, location| {
        check_resource(resource, &location.path(path), &mut errors)
    });
    errors
}

/// Validates the embedded resources in a top-level object.
pub(super) fn check_object(schema: &Schema, object: &Map) -> Vec<FieldError> {
    let mut errors = Vec::new();
    let base = Path::root();
    walk_fields(schema, object, LazyPath::Root, &mut |resource, location| {
        check_resource(resource, &location.path(&base), &mut errors);
    });
    errors
}

/// Calls `visit` with every embedded resource and its path.
fn walk(schema: &Schema, value: &Value, location: LazyPath<'_>, visit: &mut dyn FnMut(&Map, LazyPath<'_>)) {
    match value {
        Value::Object(map) => {
            if schema.embedded {
                visit(map, location);
            }
            walk_fields(schema, map, location, visit);
        }
        Value::Array(items) => {
            let Some(item_schema) = &schema.items else { return };
            for (index, item) in items.iter().enumerate() {
                walk(item_schema.get(), item, LazyPath::Index(&location, index), visit);
            }
        }
        _ => {}
    }
}

fn walk_fields(schema: &Schema, map: &Map, location: LazyPath<'_>, visit: &mut dyn FnMut(&Map, LazyPath<'_>)) {
    for (name, value) in map.iter().filter(|(_, value)| matches!(value, Value::Array(_) | Value::Object(_))) {
        if let Some(property) = schema.property(name) {
            walk(property, value, LazyPath::Field(&location, name), visit);
        } else if let Some(values) = schema.field(name) {
            walk(values, value, LazyPath::Key(&location, name), visit);
        }
    }
}

/// Validates the `apiVersion`, `kind` and `metadata` of the resource at `path`.
pub(super) fn check_resource(resource: &Map, path: &Path, errors: &mut Vec<FieldError>) {
    for (name, rule) in [("apiVersion", group_version_error as fn(&str) -> Option<String>), ("kind", kind_error)] {
        let path = path.child(name);
        match resource.get(name) {
            None => errors.push(FieldError::required(&path, "")),
            Some(Value::String(text)) if text.is_empty() => {
                errors.push(FieldError::invalid(&path, "", "must not be empty"));
            }
            Some(Value::String(text)) => {
                errors.extend(rule(text).map(|message| FieldError::invalid(&path, text, message)));
            }
            Some(other) => errors.push(FieldError::invalid(&path, other, "must be a string")),
        }
    }
    if let Some(Value::Object(fields)) = resource.get("metadata") {
        errors.extend(metadata_errors(fields, path));
    }
}

fn group_version_error(text: &str) -> Option<String> {
    (text.matches('/').count() > 1).then(|| format!("unexpected GroupVersion string: {text}"))
}

fn kind_error(text: &str) -> Option<String> {
    let messages = names::dns1035_label(&text.to_lowercase());
    (!messages.is_empty()).then(|| format!("may have mixed case, but should otherwise match: {}", messages.join(",")))
}

/// Validates ObjectMeta, treating the name as optional.
fn metadata_errors(fields: &Map, path: &Path) -> Vec<FieldError> {
    let mut fields = fields.clone();
    if fields.get("name").and_then(Value::as_str).is_none_or(str::is_empty) {
        fields.insert("name", "unnamed");
    }
    let namespaced = fields.get("namespace").and_then(Value::as_str).is_some_and(|name| !name.is_empty());
    let mut errors = metadata::validate_create(&fields, namespaced, NameRule::PathSegment);
    for error in &mut errors {
        error.path = path.child(&error.path.to_string());
    }
    errors
}
