//! Validates `selectableFields`.

use std::collections::BTreeSet;

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{Map, Value};
use allotment_machinery::schema::{Schema, Shape};

use crate::crd::spec;

/// Maximum number of selectable fields, as in Kubernetes.
const MAX_FIELDS: usize = 8;

/// Checks a version's `selectableFields`. `schema` is `None` if it failed to parse.
pub(super) fn check(fields: &[Value], schema: Option<&Schema>, path: &Path, errors: &mut Vec<FieldError>) {
    let mut seen = BTreeSet::new();
    for (index, field) in fields.iter().filter_map(Value::as_object).enumerate() {
        let path = path.index(index).child("jsonPath");
        check_field(field, schema, &path, &mut seen, errors);
    }
    if seen.len() > MAX_FIELDS {
        errors.push(FieldError::too_many(path, seen.len(), MAX_FIELDS));
    }
}

fn check_field(
    field: &Map,
    schema: Option<&Schema>,
    path: &Path,
    seen: &mut BTreeSet<String>,
    errors: &mut Vec<FieldError>,
) {
    let json_path = spec::text(field, "jsonPath");
    if json_path.is_empty() {
        return errors.push(FieldError::required(path, ""));
    }
    let Some(schema) = schema else { return };
    let found = match path_in_schema(json_path, schema) {
        Ok(found) => found,
        Err(reason) => {
            return errors.push(FieldError::invalid(path, json_path, format!("is an invalid path: {reason}")));
        }
    };
    if json_path == ".metadata" || json_path.starts_with(".metadata.") {
        errors.push(FieldError::invalid(path, json_path, "must not point to fields in metadata"));
    }
    if !matches!(found.shape, Shape::String | Shape::Boolean | Shape::Integer) {
        let detail = "must point to a field of type string, boolean or integer. Enum string fields and strings with \
                      formats are allowed.";
        errors.push(FieldError::invalid(path, json_path, detail));
    }
    if !seen.insert(json_path.to_owned()) {
        errors.push(FieldError::duplicate(path, json_path));
    }
}

/// Returns the schema node at a dotted field path, or the reason the path is invalid.
fn path_in_schema<'a>(json_path: &str, schema: &'a Schema) -> Result<&'a Schema, String> {
    let Some(segments) = json_path.strip_prefix('.') else {
        let first = json_path.split(['.', '[']).next().unwrap_or(json_path);
        return Err(format!("expected [ or . but got: {first}"));
    };
    let mut node = schema;
    for segment in segments.split('.') {
        let (name, is_element) = segment.split_once('[').map_or((segment, false), |(name, _)| (name, true));
        node = node.property(name).ok_or("does not refer to a valid field")?;
        if is_element {
            return Err("array notation is not allowed".to_owned());
        }
    }
    Ok(node)
}
