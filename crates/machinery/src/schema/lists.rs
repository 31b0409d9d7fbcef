//! Uniqueness validation for lists with `x-kubernetes-list-type: set` or `map`.

use std::collections::HashSet;

use super::node::{ListType, Schema};
use crate::field::{FieldError, LazyPath, Path};
use crate::json::{Map, Value};

/// Returns an error for each duplicated set item or map key.
pub(super) fn check(schema: &Schema, object: &Map) -> Vec<FieldError> {
    let mut errors = Vec::new();
    walk_fields(schema, object, LazyPath::Root, &mut errors);
    errors
}

fn walk_fields(schema: &Schema, map: &Map, location: LazyPath<'_>, errors: &mut Vec<FieldError>) {
    for (name, value) in map.iter().filter(|(_, value)| matches!(value, Value::Array(_) | Value::Object(_))) {
        if let Some(property) = schema.property(name) {
            walk(property, value, LazyPath::Field(&location, name), errors);
        } else if let Some(values) = schema.field(name) {
            walk(values, value, LazyPath::Key(&location, name), errors);
        }
    }
}

fn walk(schema: &Schema, value: &Value, location: LazyPath<'_>, errors: &mut Vec<FieldError>) {
    match value {
        Value::Object(map) => walk_fields(schema, map, location, errors),
        Value::Array(items) => {
            match &schema.list_type {
                ListType::Atomic => {}
                ListType::Set if is_short_and_unique(items, |left, right| left == right) => {}
                ListType::Map(keys) if is_short_and_unique(items, |left, right| have_same_keys(left, right, keys)) => {}
                ListType::Set => report_duplicates(items.iter().cloned(), location, errors),
                ListType::Map(keys) => {
                    report_duplicates(items.iter().map(|item| keys_of(item, keys)), location, errors)
                }
            }
            let Some(item_schema) = &schema.items else { return };
            for (index, item) in items.iter().enumerate() {
                walk(item_schema.get(), item, LazyPath::Index(&location, index), errors);
            }
        }
        _ => {}
    }
}

/// Compares all pairs of a short list, which is cheaper than hashing copies of its items.
fn is_short_and_unique(items: &[Value], is_same: impl Fn(&Value, &Value) -> bool) -> bool {
    const MAX_ITEMS: usize = 8;
    let is_repeated = |index: usize| items[..index].iter().any(|earlier| is_same(earlier, &items[index]));
    items.len() <= MAX_ITEMS && !(1..items.len()).any(is_repeated)
}

fn have_same_keys(left: &Value, right: &Value, keys: &[Box<str>]) -> bool {
    keys.iter().all(|key| left.get(key) == right.get(key))
}

/// Returns an item's key fields as an object, for comparison and error messages.
fn keys_of(item: &Value, keys: &[Box<str>]) -> Value {
    let present = keys.iter().filter_map(|key| Some((key.to_string(), item.get(key)?.clone())));
    Value::Object(present.collect())
}

/// Reports each duplicated value once, at its second occurrence.
fn report_duplicates(values: impl Iterator<Item = Value>, location: LazyPath<'_>, errors: &mut Vec<FieldError>) {
    let mut seen = HashSet::new();
    let mut reported = HashSet::new();
    for (index, value) in values.enumerate() {
        if seen.contains(&value) {
            if reported.insert(value.clone()) {
                errors.push(FieldError::duplicate(&location.path(&Path::root()).index(index), &value));
            }
        } else {
            seen.insert(value);
        }
    }
}
