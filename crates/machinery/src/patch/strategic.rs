//! Strategic merge patch, following `k8s.io/apimachinery/pkg/util/strategicpatch`.
//!
//! [`PatchSchema`] determines which lists are merged item by item. For unknown fields, objects are merged and lists are
//! replaced.
//!
//! The supported directives are `$patch: replace|delete`, `$retainKeys`, `$deleteFromPrimitiveList/<field>` and
//! `$setElementOrder/<field>`. As in Kubernetes, directives remain in the result inside a new item of a merged list,
//! and `$retainKeys` remains if there is no original to merge with. The decoder then sees them as unknown fields.

mod error;
mod list;

use std::collections::BTreeMap;

pub use error::StrategicError;

use crate::json::{Map, Value};
use crate::schema::Schema;

pub(super) const DIRECTIVE: &str = "$patch";
const RETAIN_KEYS: &str = "$retainKeys";
const DELETE_FROM_LIST: &str = "$deleteFromPrimitiveList";
const ELEMENT_ORDER: &str = "$setElementOrder";

/// The patch metadata of one schema node.
pub trait PatchSchema {
    /// Returns the schema of the field `name`.
    fn member(&self, name: &str) -> Option<&Self>;
    /// Returns the schema of a list's items.
    fn items(&self) -> Option<&Self>;
    /// Returns whether the list is merged (`x-kubernetes-patch-strategy: merge`) instead of replaced.
    fn merges_lists(&self) -> bool;
    /// Returns whether the object is replaced (`replace`) instead of merged.
    fn replaces_objects(&self) -> bool;
    /// Returns `x-kubernetes-patch-merge-key`, which is empty for lists of scalars.
    fn merge_key(&self) -> &str;
}

impl PatchSchema for Schema {
    fn member(&self, name: &str) -> Option<&Self> {
        Schema::field(self, name)
    }

    fn items(&self) -> Option<&Self> {
        self.items.as_ref().map(|items| items.get())
    }

    fn merges_lists(&self) -> bool {
        has_strategy(self, "merge")
    }

    fn replaces_objects(&self) -> bool {
        has_strategy(self, "replace")
    }

    fn merge_key(&self) -> &str {
        self.patch.as_ref().map_or("", |patch| &patch.merge_key)
    }
}

fn has_strategy(schema: &Schema, name: &str) -> bool {
    schema.patch.as_ref().is_some_and(|patch| patch.strategies.iter().any(|strategy| **strategy == *name))
}

/// Applies `patch` to `original`.
pub fn apply<S: PatchSchema>(original: Map, patch: Map, schema: Option<&S>) -> Result<Map, StrategicError> {
    merge_objects(original, patch, schema)
}

/// The patch value and directives for one field.
#[derive(Default)]
struct FieldPatch {
    value: Option<Value>,
    order: Option<Value>,
    delete: Option<Value>,
}

pub(super) fn merge_objects<S: PatchSchema>(
    mut original: Map,
    mut patch: Map,
    schema: Option<&S>,
) -> Result<Map, StrategicError> {
    if let Some(directive) = patch.get(DIRECTIVE) {
        return match directive.as_str() {
            Some("replace") => {
                patch.remove(DIRECTIVE);
                Ok(without_directives(patch))
            }
            Some("delete") => Ok(Map::new()),
            _ => Err(StrategicError::unknown_directive(&patch)),
        };
    }
    if let Some(keys) = patch.remove(RETAIN_KEYS) {
        retain_keys(&keys, &mut original, &patch)?;
    }
    let mut entries = Vec::with_capacity(original.len() + patch.len());
    let mut fields = group_by_field(patch)?;
    for (key, old) in original {
        let merged = match fields.remove(&key) {
            Some(field) => merge_field(Some(old), field, schema.and_then(|schema| schema.member(&key)))?,
            None => Some(old),
        };
        entries.extend(merged.map(|value| (key, value)));
    }
    for (key, field) in fields {
        let merged = merge_field(None, field, schema.and_then(|schema| schema.member(&key)))?;
        entries.extend(merged.map(|value| (key, value)));
    }
    Ok(Map::from_iter(entries))
}

fn group_by_field(patch: Map) -> Result<BTreeMap<String, FieldPatch>, StrategicError> {
    let mut fields: BTreeMap<String, FieldPatch> = BTreeMap::new();
    for (key, value) in patch {
        if let Some(rest) = key.strip_prefix(ELEMENT_ORDER) {
            let field = rest.strip_prefix('/').ok_or(StrategicError::BadElementOrder)?;
            fields.entry(field.to_owned()).or_default().order = Some(value);
        } else if let Some(rest) = key.strip_prefix(DELETE_FROM_LIST) {
            let field = rest.strip_prefix('/').ok_or(StrategicError::BadPrimitiveList)?;
            fields.entry(field.to_owned()).or_default().delete = Some(value);
        } else {
            fields.entry(key).or_default().value = Some(value);
        }
    }
    Ok(fields)
}

/// Removes the fields of `original` that are not in `keys`. Every field that the patch sets must be in `keys`.
fn retain_keys(keys: &Value, original: &mut Map, patch: &Map) -> Result<(), StrategicError> {
    let keys = keys.as_array().ok_or(StrategicError::BadRetainKeys)?;
    let keys: Vec<&str> = keys.iter().filter_map(Value::as_str).collect();
    let sorted: std::collections::BTreeSet<&str> = keys.into_iter().collect();
    let is_directive = |key: &str| key.starts_with(DELETE_FROM_LIST) || key.starts_with(ELEMENT_ORDER);
    if patch.iter().any(|(key, value)| !value.is_null() && !is_directive(key) && !sorted.contains(key)) {
        return Err(StrategicError::BadRetainKeys);
    }
    original.retain(|key, _| sorted.contains(key));
    Ok(())
}

/// Merges a field, then applies its order and delete directives. Returns `None` if the field is removed.
fn merge_field<S: PatchSchema>(
    old: Option<Value>,
    field: FieldPatch,
    schema: Option<&S>,
) -> Result<Option<Value>, StrategicError> {
    let merged = match (field.order, field.value) {
        (Some(order), new) => list::merge_in_order(old, new, order, schema)?,
        (None, Some(new)) => merge_value(old, new, schema)?,
        (None, None) => old,
    };
    Ok(match (merged, field.delete) {
        (Some(Value::Array(items)), Some(Value::Array(deleted))) => Some(Value::Array(list::without(items, &deleted))),
        (merged, _) => merged,
    })
}

fn merge_value<S: PatchSchema>(
    old: Option<Value>,
    new: Value,
    schema: Option<&S>,
) -> Result<Option<Value>, StrategicError> {
    Ok(match (old, new) {
        (_, Value::Null) => None,
        (Some(Value::Object(old)), Value::Object(new)) if !schema.is_some_and(S::replaces_objects) => {
            Some(Value::Object(merge_objects(old, new, schema)?))
        }
        (Some(Value::Object(_)), Value::Object(new)) => Some(Value::Object(without_directives(new))),
        (Some(Value::Array(old)), Value::Array(new)) => Some(Value::Array(list::merge(old, new, schema)?)),
        (_, new) => clean(new),
    })
}

/// Strips directives and null fields from a value that is inserted without merging. Returns `None` for an object with a
/// `$patch` directive.
pub(super) fn clean(value: Value) -> Option<Value> {
    match value {
        Value::Object(map) if map.contains_key(DIRECTIVE) => None,
        Value::Object(map) => Some(Value::Object(without_directives(map))),
        Value::Array(items) => Some(Value::Array(items.into_iter().filter_map(clean).collect())),
        other => Some(other),
    }
}

fn without_directives(map: Map) -> Map {
    let is_directive =
        |key: &str| key == DIRECTIVE || key.starts_with(DELETE_FROM_LIST) || key.starts_with(ELEMENT_ORDER);
    map.into_iter()
        .filter(|(key, value)| !value.is_null() && !is_directive(key))
        .filter_map(|(key, value)| clean(value).map(|value| (key, value)))
        .collect()
}

#[cfg(test)]
mod tests;
