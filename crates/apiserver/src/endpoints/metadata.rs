//! Decodes ObjectMeta like Go's typed decoder, preserves server-managed fields, and checks the name against the URL.

use std::collections::BTreeSet;

use allotment_machinery::field::record_path;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_str;

use crate::registry::DecodeError;
use crate::server::Context;
use crate::status::ApiError;

/// The type of an ObjectMeta field.
#[derive(Clone, Copy)]
enum Type {
    String,
    Integer,
    Time,
    StringList,
    StringMap,
    Owners,
    ManagedFields,
}

/// Returns the type of a field of ObjectMeta (`k8s.io/apimachinery/pkg/apis/meta/v1`), or `None` if it is unknown.
fn field_type(name: &str) -> Option<Type> {
    Some(match name {
        "generateName" | "name" | "namespace" | "resourceVersion" | "selfLink" | "uid" => Type::String,
        "deletionGracePeriodSeconds" | "generation" => Type::Integer,
        "creationTimestamp" | "deletionTimestamp" => Type::Time,
        "finalizers" => Type::StringList,
        "annotations" | "labels" => Type::StringMap,
        "ownerReferences" => Type::Owners,
        "managedFields" => Type::ManagedFields,
        _ => return None,
    })
}

/// The string fields of an owner reference. They are serialized even when empty.
const OWNER_STRING_FIELDS: [&str; 4] = ["apiVersion", "kind", "name", "uid"];
const OWNER_BOOL_FIELDS: [&str; 2] = ["blockOwnerDeletion", "controller"];

/// Normalizes `metadata`, creating it if necessary. Drops empty and unknown fields, records the latter in `unknown`,
/// and rejects type mismatches.
pub(super) fn decode(object: &mut Map, unknown: &mut Vec<String>) -> Result<(), DecodeError> {
    let value = object.get_or_insert_with("metadata", || Value::Object(Map::new()));
    if value.is_null() {
        *value = Value::Object(Map::new());
    }
    let found = value.go_kind();
    let Some(metadata) = value.as_object_mut() else { return Err(mismatch(found, "metadata", "v1.ObjectMeta")) };
    metadata.retain(|name, _| {
        let known = field_type(name).is_some();
        if !known {
            record_path(unknown, || format!("metadata.{name}"));
        }
        known
    });
    for (name, field) in metadata.iter_mut() {
        if let Some(kind) = field_type(name) {
            decode_field(name, kind, field, unknown)?;
        }
    }
    // Keep an empty `managedFields` list, which resets the managers.
    metadata.retain(|name, value| match name {
        "managedFields" => !value.is_null(),
        // Zero differs from unset here.
        "deletionGracePeriodSeconds" => !value.is_null(),
        _ => !is_empty(value),
    });
    Ok(())
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(map) => map.is_empty(),
        Value::Number(number) => number.as_i64() == Some(0),
        Value::Bool(_) => false,
    }
}

fn decode_field(name: &str, kind: Type, value: &mut Value, unknown: &mut Vec<String>) -> Result<(), DecodeError> {
    let found = value.go_kind();
    let type_error = |expected: &str| mismatch(found, &format!("metadata.{name}"), expected);
    match (kind, value) {
        (_, Value::Null) => Ok(()),
        (Type::String, Value::String(_)) => Ok(()),
        (Type::ManagedFields, Value::Array(items)) => {
            let mut entries = items.iter_mut().enumerate();
            entries.try_for_each(|(index, entry)| decode_entry(index, entry, unknown))
        }
        (Type::String, _) => Err(type_error("string")),
        (Type::Integer, Value::Number(number)) if number.as_i64().is_some() => Ok(()),
        (Type::Integer, _) => Err(type_error("int64")),
        (Type::Time, Value::String(text)) => decode_time(text),
        (Type::Time, _) => Err(type_error("v1.Time")),
        (Type::StringList, Value::Array(items)) => items.iter_mut().try_for_each(|item| decode_string(item, name)),
        (Type::StringList, _) => Err(type_error("[]string")),
        (Type::StringMap, Value::Object(map)) => map.iter_mut().try_for_each(|(_, item)| decode_string(item, name)),
        (Type::StringMap, _) => Err(type_error("map[string]string")),
        (Type::Owners, Value::Array(items)) => {
            let mut owners = items.iter_mut().enumerate();
            owners.try_for_each(|(index, owner)| decode_owner(index, owner, unknown))
        }
        (Type::Owners, _) => Err(type_error("[]v1.OwnerReference")),
        (Type::ManagedFields, _) => Err(type_error("[]v1.ManagedFieldsEntry")),
    }
}

/// Decodes a string. Null becomes the empty string.
fn decode_string(value: &mut Value, field: &str) -> Result<(), DecodeError> {
    match value {
        Value::String(_) => Ok(()),
        Value::Null => {
            *value = Value::from("");
            Ok(())
        }
        other => Err(mismatch(other.go_kind(), &format!("metadata.{field}"), "string")),
    }
}

/// Normalizes a timestamp to whole seconds in UTC.
fn decode_time(text: &mut String) -> Result<(), DecodeError> {
    if text.is_empty() {
        return Ok(());
    }
    match text.parse::<jiff::Timestamp>() {
        Ok(time) => {
            *text = format_time(time);
            Ok(())
        }
        Err(_) => Err(DecodeError {
            message: format!("parsing time {text:?} as \"2006-01-02T15:04:05Z07:00\": cannot parse"),
            at_once: true,
        }),
    }
}

/// Formats a timestamp like `metav1.Time`.
pub(crate) fn format_time(time: jiff::Timestamp) -> String {
    // The two formats differ in negative years.
    if time >= jiff::Timestamp::UNIX_EPOCH {
        return allotment_machinery::time::format(time);
    }
    let seconds = time.as_second() - i64::from(time.subsec_nanosecond() < 0);
    // A whole second is printed without a fraction.
    jiff::Timestamp::from_second(seconds).map_or_else(|_| String::new(), |time| time.to_string())
}

fn decode_owner(index: usize, owner: &mut Value, unknown: &mut Vec<String>) -> Result<(), DecodeError> {
    let path = format_args!("metadata.ownerReferences[{index}]");
    let found = owner.go_kind();
    let Some(map) = owner.as_object_mut() else { return Err(mismatch(found, &path.to_string(), "v1.OwnerReference")) };
    map.retain(|name, value| {
        let known = OWNER_STRING_FIELDS.contains(&name) || OWNER_BOOL_FIELDS.contains(&name);
        if !known {
            record_path(unknown, || format!("{path}.{name}"));
        }
        known && !value.is_null()
    });
    for name in OWNER_STRING_FIELDS {
        let value = map.get_or_insert_with(name, || Value::from(""));
        if value.as_str().is_none() {
            return Err(mismatch(value.go_kind(), &format!("{path}.{name}"), "string"));
        }
    }
    for name in OWNER_BOOL_FIELDS {
        if let Some(value) = map.get(name).filter(|value| value.as_bool().is_none()) {
            return Err(mismatch(value.go_kind(), &format!("{path}.{name}"), "bool"));
        }
    }
    Ok(())
}

/// The string fields of a managedFields entry.
const ENTRY_STRING_FIELDS: [&str; 5] = ["apiVersion", "fieldsType", "manager", "operation", "subresource"];

fn decode_entry(index: usize, entry: &mut Value, unknown: &mut Vec<String>) -> Result<(), DecodeError> {
    let path = format_args!("metadata.managedFields[{index}]");
    if entry.is_null() {
        *entry = Value::Object(Map::new());
    }
    let found = entry.go_kind();
    let Some(map) = entry.as_object_mut() else {
        return Err(mismatch(found, &path.to_string(), "v1.ManagedFieldsEntry"));
    };
    map.retain(|name, value| {
        let known = ENTRY_STRING_FIELDS.contains(&name) || matches!(name, "fieldsV1" | "time");
        if !known {
            record_path(unknown, || format!("{path}.{name}"));
        }
        known && !value.is_null()
    });
    for (name, value) in map.iter_mut() {
        match (name, value) {
            ("fieldsV1", _) => {}
            ("time", Value::String(text)) => decode_time(text)?,
            ("time", other) => return Err(mismatch(other.go_kind(), &format!("{path}.time"), "v1.Time")),
            (_, Value::String(_)) => {}
            (name, other) => return Err(mismatch(other.go_kind(), &format!("{path}.{name}"), "string")),
        }
    }
    Ok(())
}

fn mismatch(found: &str, path: &str, expected: &str) -> DecodeError {
    DecodeError {
        message: format!("json: cannot unmarshal {found} into Go struct field ObjectMeta.{path} of type {expected}"),
        at_once: expected == "v1.Time",
    }
}

/// Copies from `old` the metadata that an update may omit or may not change.
pub(super) fn preserve_system_fields(new: &mut Map, old: &Map, dry_run: bool) {
    if !new.contains_key("uid") {
        copy(new, old, "uid");
    }
    for field in ["creationTimestamp", "generation", "namespace"] {
        copy(new, old, field);
    }
    // A deletionTimestamp cannot be removed.
    if old.contains_key("deletionTimestamp") {
        copy(new, old, "deletionTimestamp");
    }
    if !new.contains_key("deletionGracePeriodSeconds") {
        copy(new, old, "deletionGracePeriodSeconds");
    }
    drop_self_link(new, dry_run);
}

/// Drops `selfLink`. kube-apiserver does this in the storage layer, which a dry run does not reach.
pub(super) fn drop_self_link(metadata: &mut Map, dry_run: bool) {
    if !dry_run {
        metadata.remove("selfLink");
    }
}

/// Removes duplicate owner references, keeping the first, and warns the client.
pub(super) fn dedup_owner_references(cx: &Context, metadata: &mut Map) {
    let Some(Value::Array(owners)) = metadata.get_mut("ownerReferences") else { return };
    let mut seen = BTreeSet::new();
    let mut repeated: Vec<String> = Vec::new();
    owners.retain(|owner| {
        let uid = owner.get("uid").and_then(Value::as_str).unwrap_or_default();
        let first = seen.insert(uid.to_owned());
        if !first && !repeated.iter().any(|known| known == uid) {
            repeated.push(uid.to_owned());
        }
        first
    });
    if !repeated.is_empty() {
        // For a patch, kube-apiserver deduplicates only after mutating admission.
        let when = if cx.info.verb == "patch" { " after mutating admission happens" } else { "" };
        cx.warn(format!(
            ".metadata.ownerReferences contains duplicate entries{when}; API server dedups owner references in 1.20+, \
             and may reject such requests as early as 1.24; please fix your requests; duplicate UID(s) observed: {}",
            repeated.join(", ")
        ));
    }
}

fn copy(new: &mut Map, old: &Map, field: &str) {
    match old.get(field) {
        Some(value) if new.get(field) == Some(value) => {}
        Some(value) => _ = new.put(field, value.clone()),
        None => _ = new.remove(field),
    }
}

/// Checks that the object's name matches the name in the URL.
pub(super) fn check_name(object: &Map, path: &str) -> Result<(), ApiError> {
    match metadata_str(object, "name").unwrap_or_default() {
        "" => {
            let message =
                format!("the name of the object ({path} based on URL) was undeterminable: name must be provided");
            Err(ApiError::bad_request(message))
        }
        name if name != path => {
            let message = format!("the name of the object ({name}) does not match the name on the URL ({path})");
            Err(ApiError::bad_request(message))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json::parse;

    use super::*;

    #[track_caller]
    fn check(input: &str, expect: Result<(&str, &[&str]), &str>) {
        let mut object = parse(input.as_bytes()).expect(input);
        let mut unknown = Vec::new();
        let got = decode(object.as_object_mut().expect("an object"), &mut unknown).map_err(|error| error.message);
        let metadata = object.get("metadata").map(ToString::to_string).unwrap_or_default();
        let unknown: Vec<&str> = unknown.iter().map(String::as_str).collect();
        match (got, expect) {
            (Ok(()), Ok(expect)) => assert_eq!((metadata.as_str(), unknown.as_slice()), expect, "{input}"),
            (Err(got), Err(expect)) => assert!(got.contains(expect), "{input}: {got}"),
            (got, _) => panic!("{input}: {got:?}"),
        }
    }

    #[test]
    fn formats_times_in_whole_seconds() {
        for time in
            ["2026-01-02T03:04:05Z", "2026-01-02T03:04:05.999999999Z", "1969-12-31T23:59:59.5Z", "0001-01-01T00:00:00Z"]
        {
            let time: jiff::Timestamp = time.parse().expect("a time");
            assert_eq!(format_time(time), time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string());
        }
    }

    #[test]
    fn decodes_like_typed_object_meta() {
        check("{}", Ok(("{}", &[])));
        check(r#"{"metadata":null}"#, Ok(("{}", &[])));
        check(r#"{"metadata":{"name":"a","foo":1}}"#, Ok((r#"{"name":"a"}"#, &["metadata.foo"])));
        check(r#"{"metadata":{"labels":{"a":null},"annotations":{}}}"#, Ok((r#"{"labels":{"a":""}}"#, &[])));
        check(
            r#"{"metadata":{"creationTimestamp":"2020-01-02T03:04:05.678901+02:00"}}"#,
            Ok((r#"{"creationTimestamp":"2020-01-02T01:04:05Z"}"#, &[])),
        );
        check(
            r#"{"metadata":{"ownerReferences":[{"kind":"K","x":1}]}}"#,
            Ok((
                r#"{"ownerReferences":[{"apiVersion":"","kind":"K","name":"","uid":""}]}"#,
                &["metadata.ownerReferences[0].x"],
            )),
        );
        check(
            r#"{"metadata":{"name":true}}"#,
            Err("cannot unmarshal bool into Go struct field ObjectMeta.metadata.name"),
        );
        check(r#"{"metadata":[]}"#, Err("cannot unmarshal array"));
        check(r#"{"metadata":{"labels":{"a":1}}}"#, Err("of type string"));
        check(r#"{"metadata":{"creationTimestamp":"yesterday"}}"#, Err("parsing time"));
    }
}
