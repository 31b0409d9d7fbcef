//! Field accessors for decoded objects. After decoding, a field either has its declared type or is absent.

use allotment_machinery::json::{Map, Value};

/// Returns a string field, or `""` if it is unset.
pub(crate) fn string<'a>(object: &'a Map, name: &str) -> &'a str {
    object.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Returns an integer field.
pub(crate) fn int(object: &Map, name: &str) -> Option<i64> {
    object.get(name).and_then(Value::as_i64)
}

/// Returns a boolean field, or `false` if it is unset.
pub(crate) fn flag(object: &Map, name: &str) -> bool {
    object.get(name).and_then(Value::as_bool).unwrap_or_default()
}

/// Returns whether a field is present and not null.
pub(crate) fn is_set(object: &Map, name: &str) -> bool {
    object.get(name).is_some_and(|value| !value.is_null())
}

/// Returns an object field.
pub(crate) fn object<'a>(object: &'a Map, name: &str) -> Option<&'a Map> {
    object.get(name).and_then(Value::as_object)
}

/// Returns the nested object at `path`.
pub(crate) fn object_at<'a>(object: &'a Map, path: &[&str]) -> Option<&'a Map> {
    path.iter().try_fold(object, |map, name| map.get(name).and_then(Value::as_object))
}

/// Returns a list field, or an empty slice if it is unset.
pub(crate) fn list<'a>(object: &'a Map, name: &str) -> &'a [Value] {
    object.get(name).and_then(Value::as_array).unwrap_or_default()
}

/// Iterates over the objects in a list field, with their indexes.
pub(crate) fn items<'a>(object: &'a Map, name: &str) -> impl Iterator<Item = (usize, &'a Map)> + Clone + use<'a> {
    list(object, name).iter().enumerate().filter_map(|(index, value)| Some((index, value.as_object()?)))
}

/// Iterates over the strings in a list field.
pub(crate) fn strings<'a>(object: &'a Map, name: &str) -> impl Iterator<Item = &'a str> + Clone + use<'a> {
    list(object, name).iter().filter_map(Value::as_str)
}

/// Iterates mutably over the objects in a list field.
pub(crate) fn items_mut<'a>(object: &'a mut Map, name: &str) -> impl Iterator<Item = &'a mut Map> + use<'a> {
    let items = object.get_mut(name).and_then(Value::as_array_mut).map(Vec::as_mut_slice).unwrap_or_default();
    items.iter_mut().filter_map(Value::as_object_mut)
}
