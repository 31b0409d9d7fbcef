//! Renders host objects from a virtual cluster's objects, and the other way around. These functions perform no I/O.
//!
//! Each starts from an empty object and copies only the fields that it knows. [`crate::policy`] rejects all others.

pub(crate) mod attribution;
pub(crate) mod claim_deletion;
pub(crate) mod dns;
pub(crate) mod environment;
pub(crate) mod identity;
pub(crate) mod images;
pub(crate) mod incoming;
pub(crate) mod local_names;
pub(crate) mod metrics;
pub(crate) mod mirror;
pub(crate) mod mounts;
pub(crate) mod namespace;
pub(crate) mod network_policy;
pub(crate) mod node_ports;
pub(crate) mod objects;
pub(crate) mod offers;
pub(crate) mod pod;
pub(crate) mod pulls;
pub(crate) mod readiness;
pub(crate) mod registry;
pub(crate) mod reset;
pub(crate) mod restarts;
pub(crate) mod room;
pub(crate) mod scheduling;
pub(crate) mod services;
pub(crate) mod status;
pub(crate) mod stop;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod traffic;
pub(crate) mod update;
pub(crate) mod usage_report;
pub(crate) mod volume_history;
pub(crate) mod volumes;

use allotment_fields::Fields as _;
use allotment_machinery::field::Path;
use allotment_machinery::json::{Map, Value};

/// Returns the fields of `object` that are in `names`.
fn pick(object: &Value, names: &[&str]) -> Value {
    let fields = names.iter().filter_map(|name| Some(((*name).to_owned(), object.get(name)?.clone())));
    fields.collect::<Map>().into()
}

/// Returns the items of a list field with their paths.
pub(crate) fn items<'a>(object: &'a Value, path: &Path, field: &str) -> Vec<(Path, &'a Value)> {
    let path = field.split('.').fold(path.clone(), |path, name| path.child(name));
    object.list(field).iter().enumerate().map(|(index, item)| (path.index(index), item)).collect()
}

/// Returns the items of the list at `path` for editing.
fn items_mut<'a>(object: &'a mut Value, path: &str) -> &'a mut [Value] {
    let list = path.split('.').try_fold(object, Value::get_mut).and_then(Value::as_array_mut);
    list.map_or(&mut [], Vec::as_mut_slice)
}

/// Returns a list, or `null` if it is empty. API servers omit empty lists.
pub(crate) fn list_of(items: impl IntoIterator<Item = Value>) -> Value {
    let items: Vec<Value> = items.into_iter().collect();
    if items.is_empty() { Value::Null } else { items.into() }
}

/// Returns the entries of the map at `path`.
pub(crate) fn entries<'a>(object: &'a Value, path: &str) -> impl Iterator<Item = (&'a str, &'a Value)> + use<'a> {
    object.map(path).into_iter().flat_map(Map::iter)
}

pub(crate) fn remove_annotation(object: &mut Value, key: &str) {
    if let Some(annotations) = object.field_mut("metadata").get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.remove(key);
    }
}
