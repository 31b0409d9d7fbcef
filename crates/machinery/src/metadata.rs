//! ObjectMeta validation for all kinds, following `k8s.io/apimachinery/pkg/api/validation`.
//!
//! This runs on every write, so it reads the JSON in place and allocates only on errors. The decoder checks types, so a
//! null or mistyped field counts as absent here. The registry chooses which writes to validate and sets the
//! server-managed fields.

use std::collections::BTreeSet;

use crate::field::{BadValue, FieldError, MAX_ERRORS, Path};
use crate::gotext::{go_quote, is_printable};
use crate::json::{Map, Value, write_string};
use crate::names::{self, NameRule};
use crate::time;

/// Maximum total size of an object's annotation keys and values, in bytes.
pub const TOTAL_ANNOTATION_SIZE_LIMIT: usize = 256 * 1024;
/// Maximum length of a field manager name, in bytes.
pub(crate) const FIELD_MANAGER_MAX_LENGTH: usize = 128;
/// Maximum length of a subresource name in `managedFields`, in bytes.
pub(crate) const SUBRESOURCE_MAX_LENGTH: usize = 256;
/// The finalizer that orphans dependents on deletion.
pub const FINALIZER_ORPHAN: &str = "orphan";
/// The finalizer that makes deletion wait for dependents.
pub const FINALIZER_FOREGROUND: &str = "foregroundDeletion";

const IMMUTABLE: &str = "field is immutable";

/// Validates metadata on create. Call it after resolving `generateName`.
pub fn validate_create(metadata: &Map, namespaced: bool, rule: NameRule) -> Vec<FieldError> {
    let mut errors = Vec::new();
    let generate_name = text(metadata, "generateName");
    if !generate_name.is_empty() {
        invalid(&mut errors, rule.check_generate_name(generate_name), generate_name, || field_path("generateName"));
    }
    let name = text(metadata, "name");
    if name.is_empty() {
        errors.push(FieldError::required(&field_path("name"), "name or generateName is required"));
    } else {
        invalid(&mut errors, rule.check(name), name, || field_path("name"));
    }
    let namespace = text(metadata, "namespace");
    if namespaced && namespace.is_empty() {
        errors.push(FieldError::required(&field_path("namespace"), ""));
    } else if namespaced {
        invalid(&mut errors, names::dns1123_label(namespace), namespace, || field_path("namespace"));
    } else if !namespace.is_empty() {
        errors.push(FieldError::forbidden(&field_path("namespace"), "not allowed on this type"));
    }
    let generation = integer(metadata, "generation");
    if generation < 0 {
        errors.push(FieldError::invalid(&field_path("generation"), generation, "must be greater than or equal to 0"));
    }
    check_common(metadata, &mut errors);
    if let Some(finalizers) = list(metadata, "finalizers") {
        check_finalizers(finalizers, &mut errors);
    }
    check_managed_fields(metadata, &mut errors);
    errors
}

/// Validates metadata on update. The caller must first copy the server-managed fields from `old`.
pub fn validate_update(new: &Map, old: &Map) -> Vec<FieldError> {
    update_errors(new, old, &SharedErrors::of(new))
}

/// Validates the fields that do not depend on the old object: labels, annotations, owner references, finalizers and
/// managed fields.
pub fn validate_always(metadata: &Map) -> Vec<FieldError> {
    always_errors(metadata, &SharedErrors::of(metadata))
}

/// The errors of both layers that validate an update.
#[derive(Debug)]
pub struct LayerErrors {
    /// The result of [`validate_update`].
    pub update: Vec<FieldError>,
    /// The result of [`validate_always`].
    pub always: Vec<FieldError>,
}

/// Runs [`validate_update`] and [`validate_always`], but the checks that they share only once.
pub fn validate_layers(new: &Map, old: &Map) -> LayerErrors {
    let shared = SharedErrors::of(new);
    LayerErrors { update: update_errors(new, old, &shared), always: always_errors(new, &shared) }
}

/// The errors that both layers report. They are two lists, because the errors of finalizers come between them.
struct SharedErrors {
    common: Vec<FieldError>,
    managed_fields: Vec<FieldError>,
}

impl SharedErrors {
    fn of(metadata: &Map) -> Self {
        let mut shared = SharedErrors { common: Vec::new(), managed_fields: Vec::new() };
        check_common(metadata, &mut shared.common);
        check_managed_fields(metadata, &mut shared.managed_fields);
        shared
    }
}

fn update_errors(new: &Map, old: &Map, shared: &SharedErrors) -> Vec<FieldError> {
    let mut errors = Vec::new();
    if is_set(old, "deletionTimestamp") {
        check_no_new_finalizers(new, old, &mut errors);
    }
    if text(new, "resourceVersion").is_empty() {
        errors.push(FieldError::invalid(&field_path("resourceVersion"), "", "must be specified for an update"));
    }
    let generation = integer(new, "generation");
    if generation < integer(old, "generation") {
        errors.push(FieldError::invalid(&field_path("generation"), generation, "must not be decremented"));
    }
    for field in ["name", "namespace", "uid"] {
        if text(new, field) != text(old, field) {
            errors.push(FieldError::invalid(&field_path(field), text(new, field), IMMUTABLE));
        }
    }
    for field in ["creationTimestamp", "deletionTimestamp"] {
        if !same_instant(present(new, field), present(old, field)) {
            errors.push(FieldError::invalid(&field_path(field), bad_value_or_null(present(new, field)), IMMUTABLE));
        }
    }
    let field = "deletionGracePeriodSeconds";
    if present(new, field) != present(old, field) {
        errors.push(FieldError::invalid(&field_path(field), bad_value_or_null(present(new, field)), IMMUTABLE));
    }
    errors.extend_from_slice(&shared.common);
    errors.extend_from_slice(&shared.managed_fields);
    errors
}

fn always_errors(metadata: &Map, shared: &SharedErrors) -> Vec<FieldError> {
    let mut errors = shared.common.clone();
    if let Some(finalizers) = list(metadata, "finalizers") {
        check_finalizers(finalizers, &mut errors);
    }
    errors.extend_from_slice(&shared.managed_fields);
    errors
}

/// Validates the core group's additional rule that an unqualified finalizer must be a standard one.
pub fn validate_core_finalizers(metadata: &Map) -> Vec<FieldError> {
    const STANDARD: [&str; 3] = ["kubernetes", FINALIZER_ORPHAN, FINALIZER_FOREGROUND];
    let finalizers = list(metadata, "finalizers").unwrap_or_default();
    let is_unqualified = |(_, name): &(usize, &str)| !name.contains('/') && !STANDARD.contains(name);
    let names = finalizers.iter().enumerate().map(|(index, value)| (index, value.as_str().unwrap_or_default()));
    names
        .filter(is_unqualified)
        .map(|(index, name)| {
            let detail = "name is neither a standard finalizer name nor is it fully qualified";
            FieldError::invalid(&field_path("finalizers").index(index), name, detail)
        })
        .collect()
}

/// Validates the labels at `path`.
pub fn validate_labels(labels: &Map, path: &Path) -> Vec<FieldError> {
    let mut errors = Vec::new();
    check_labels(labels, &mut errors, || path.clone());
    errors
}

/// Validates the annotations at `path`.
pub fn validate_annotations(annotations: &Map, path: &Path) -> Vec<FieldError> {
    let mut errors = Vec::new();
    check_annotations(annotations, &mut errors, || path.clone());
    errors
}

/// Validates labels, annotations and owner references.
fn check_common(metadata: &Map, errors: &mut Vec<FieldError>) {
    if let Some(labels) = metadata.get("labels").and_then(Value::as_object) {
        check_labels(labels, errors, || field_path("labels"));
    }
    if let Some(annotations) = metadata.get("annotations").and_then(Value::as_object) {
        check_annotations(annotations, errors, || field_path("annotations"));
    }
    if let Some(owners) = list(metadata, "ownerReferences") {
        check_owners(owners, errors);
    }
}

fn check_labels(labels: &Map, errors: &mut Vec<FieldError>, path: impl Fn() -> Path) {
    for (key, value) in labels.iter() {
        invalid(errors, names::qualified_name(key), key, &path);
        let value = value.as_str().unwrap_or_default();
        invalid(errors, names::label_value(value), value, &path);
    }
}

fn check_annotations(annotations: &Map, errors: &mut Vec<FieldError>, path: impl Fn() -> Path) {
    let mut size = 0;
    for (key, value) in annotations.iter() {
        invalid(errors, names::annotation_key(key), key, &path);
        size += key.len() + value.as_str().map_or(0, str::len);
    }
    if size > TOTAL_ANNOTATION_SIZE_LIMIT {
        errors.push(FieldError::too_long(&path(), TOTAL_ANNOTATION_SIZE_LIMIT));
    }
}

fn check_owners(owners: &[Value], errors: &mut Vec<FieldError>) {
    let mut controller: Option<&Map> = None;
    let max = errors.len() + MAX_ERRORS;
    for owner in owners.iter().filter_map(Value::as_object) {
        // Each controller error lists all owners, so the output would be quadratic without a limit.
        if errors.len() >= max {
            return;
        }
        check_owner(owner, errors);
        if owner.get("controller").and_then(Value::as_bool) != Some(true) {
            continue;
        }
        let Some(first) = controller else {
            controller = Some(owner);
            continue;
        };
        let named = |owner: &Map| [text(owner, "kind"), "/", text(owner, "name")].concat();
        let detail = format!(
            "Only one reference can have Controller set to true. Found \"true\" in references for {} and {}",
            named(first),
            named(owner)
        );
        let all: Vec<String> = owners.iter().filter_map(Value::as_object).map(format_owner).collect();
        let bad_value = BadValue::raw(format!("[{}]", all.join(",")));
        errors.push(FieldError::invalid(&field_path("ownerReferences"), bad_value, detail));
    }
}

fn check_owner(owner: &Map, errors: &mut Vec<FieldError>) {
    let api_version = text(owner, "apiVersion");
    let (group, version) = match api_version.split_once('/') {
        None => ("", api_version),
        Some((_, version)) if version.contains('/') => ("", ""),
        Some(both) => both,
    };
    if version.is_empty() {
        let path = field_path("ownerReferences").child("apiVersion");
        errors.push(FieldError::invalid(&path, api_version, "version must not be empty"));
    }
    for field in ["kind", "name", "uid"] {
        if text(owner, field).is_empty() {
            errors.push(FieldError::invalid(&field_path("ownerReferences").child(field), "", "must not be empty"));
        }
    }
    // Events are numerous and short-lived, so they cannot be owners.
    if (group, version, text(owner, "kind")) == ("", "v1", "Event") {
        let bad_value = BadValue::raw(format_owner(owner));
        let detail = "/v1, Kind=Event is disallowed from being an owner";
        errors.push(FieldError::invalid(&field_path("ownerReferences"), bad_value, detail));
    }
}

/// Formats an owner reference as JSON, in the field order that Kubernetes uses.
fn format_owner(owner: &Map) -> String {
    let mut out = b"{".to_vec();
    for (field, always) in [
        ("apiVersion", true),
        ("kind", true),
        ("name", true),
        ("uid", true),
        ("controller", false),
        ("blockOwnerDeletion", false),
    ] {
        if !always && !is_set(owner, field) {
            continue;
        }
        if out.len() > 1 {
            out.push(b',');
        }
        write_string(field, &mut out);
        out.push(b':');
        match owner.get(field) {
            Some(Value::Bool(value)) => out.extend_from_slice(value.to_string().as_bytes()),
            _ => write_string(text(owner, field), &mut out),
        }
    }
    out.push(b'}');
    String::from_utf8_lossy(&out).into_owned()
}

fn check_finalizers(finalizers: &[Value], errors: &mut Vec<FieldError>) {
    let has = |finalizer: &str| finalizers.iter().any(|name| name.as_str() == Some(finalizer));
    for name in finalizers.iter().map(|name| name.as_str().unwrap_or_default()) {
        invalid(errors, names::qualified_name(name), name, || field_path("finalizers"));
    }
    if has(FINALIZER_ORPHAN) && has(FINALIZER_FOREGROUND) {
        let bad_value = BadValue::from(&Value::Array(finalizers.to_vec()));
        let detail = "finalizer orphan and foregroundDeletion cannot be both set";
        errors.push(FieldError::invalid(&field_path("finalizers"), bad_value, detail));
    }
}

fn check_no_new_finalizers(new: &Map, old: &Map, errors: &mut Vec<FieldError>) {
    let names = |metadata: &'_ Map| -> BTreeSet<String> {
        let names = list(metadata, "finalizers").unwrap_or_default().iter().filter_map(Value::as_str);
        names.map(str::to_owned).collect()
    };
    let old_names = names(old);
    let new_names = names(new);
    let added: Vec<&String> = new_names.difference(&old_names).collect();
    if !added.is_empty() {
        let quoted: Vec<String> = added.into_iter().map(|name| go_quote(name)).collect();
        let detail = format!(
            "no new finalizers can be added if the object is being deleted, found new finalizers []string{{{}}}",
            quoted.join(", ")
        );
        errors.push(FieldError::forbidden(&field_path("finalizers"), detail));
    }
}

fn check_managed_fields(metadata: &Map, errors: &mut Vec<FieldError>) {
    let entries = list(metadata, "managedFields").unwrap_or_default();
    for (index, entry) in entries.iter().enumerate() {
        let Some(entry) = entry.as_object() else { continue };
        // One entry can produce many errors that each repeat the manager name.
        if errors.len() >= MAX_ERRORS {
            return;
        }
        let path = || field_path("managedFields").index(index);
        let operation = text(entry, "operation");
        if !matches!(operation, "Apply" | "Update") {
            errors.push(FieldError::invalid(&path().child("operation"), operation, "must be `Apply` or `Update`"));
        }
        let fields_type = text(entry, "fieldsType");
        if !matches!(fields_type, "" | "FieldsV1") {
            errors.push(FieldError::invalid(&path().child("fieldsType"), fields_type, "must be `FieldsV1`"));
        }
        check_field_manager(text(entry, "manager"), errors, || path().child("manager"));
        if text(entry, "subresource").len() > SUBRESOURCE_MAX_LENGTH {
            errors.push(FieldError::too_long(&path().child("subresource"), SUBRESOURCE_MAX_LENGTH));
        }
    }
}

fn check_field_manager(manager: &str, errors: &mut Vec<FieldError>, path: impl Fn() -> Path) {
    if manager.len() > FIELD_MANAGER_MAX_LENGTH {
        errors.push(FieldError::too_long(&path(), FIELD_MANAGER_MAX_LENGTH));
    }
    let unprintable = manager.char_indices().filter(|(_, character)| !is_printable(*character));
    for (index, character) in unprintable.take(MAX_ERRORS) {
        let detail = format!("invalid character U+{:04X} (at position {index})", u32::from(character));
        errors.push(FieldError::invalid(&path(), manager, detail));
    }
}

fn same_instant(left: Option<&Value>, right: Option<&Value>) -> bool {
    if left == right {
        return true;
    }
    match (left.and_then(Value::as_str), right.and_then(Value::as_str)) {
        (Some(left), Some(right)) => match (time::parse(left), time::parse(right)) {
            (Ok(left), Ok(right)) => left.as_second() == right.as_second(),
            _ => false,
        },
        _ => false,
    }
}

fn field_path(field: &str) -> Path {
    Path::new("metadata").child(field)
}

fn invalid(errors: &mut Vec<FieldError>, messages: names::ErrorMessages, value: &str, path: impl Fn() -> Path) {
    errors.extend(messages.into_iter().map(|message| FieldError::invalid(&path(), value, message)));
}

fn bad_value_or_null(value: Option<&Value>) -> BadValue {
    BadValue::from(value.unwrap_or(&Value::Null))
}

fn present<'a>(map: &'a Map, field: &str) -> Option<&'a Value> {
    map.get(field).filter(|value| !value.is_null())
}

fn is_set(map: &Map, field: &str) -> bool {
    present(map, field).is_some()
}

fn text<'a>(map: &'a Map, field: &str) -> &'a str {
    map.get(field).and_then(Value::as_str).unwrap_or_default()
}

fn integer(map: &Map, field: &str) -> i64 {
    map.get(field).and_then(Value::as_i64).unwrap_or_default()
}

fn list<'a>(map: &'a Map, field: &str) -> Option<&'a [Value]> {
    map.get(field).and_then(Value::as_array)
}

#[cfg(test)]
mod tests;
