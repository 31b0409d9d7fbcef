//! Decides what to write if server-side apply merges a manifest into an invalid object.
//!
//! The merge keeps defaults and other clients' fields, even if the manifest sets an alternative to them, such as
//! `valueFrom` for `value`. Schemas do not say which fields exclude each other, so the server's validation decides.

use std::collections::BTreeSet;

use allotment_api::releases::names::FIELD_MANAGER;
use serde_json::{Map, Value};

/// The paths of the fields that validation has rejected. They omit list indexes, which refer to the merged object.
#[derive(Debug)]
pub struct RejectedFields(BTreeSet<String>);

impl RejectedFields {
    /// Parses the fields in the causes of a 422 response.
    pub fn new<'a>(fields: impl IntoIterator<Item = &'a str>) -> Self {
        let parse = |field: &str| -> String {
            let parts = field.split(['[', ']']).filter(|part| !part.bytes().all(|byte| byte.is_ascii_digit()));
            parts.map(|part| format!(".{}", part.trim_start_matches('.'))).collect()
        };
        let mut paths: BTreeSet<_> = fields.into_iter().map(|field| parse(field.trim_start_matches("<nil>"))).collect();
        // A violation of `oneOf` has no path.
        if paths.remove("") && paths.is_empty() {
            paths.insert(".spec".to_owned());
        }
        RejectedFields(paths)
    }

    /// Removes the rejected nulls from a manifest, as the server does in other writes. Returns whether it had any.
    pub fn remove_nulls(&self, manifest: &mut Value) -> bool {
        self.remove_nulls_at("", manifest) > 0
    }

    /// Returns the objects to try in order. In the first, only the rejected fields are exactly as in the manifest.
    /// Each further one extends that to their parents, up to a top-level field such as `spec`.
    pub fn repairs(self, live: &Value, manifest: &Value) -> Vec<Value> {
        let widen = |paths: &BTreeSet<String>| {
            let parents: BTreeSet<_> = paths.iter().map(|path| parent(path).unwrap_or(path).to_owned()).collect();
            (parents != *paths).then_some(parents)
        };
        let scopes = std::iter::successors(Some(self.0).filter(|paths| !paths.is_empty()), widen);
        let mut repairs: Vec<_> = scopes.map(|replaced| merge_replacing(live, manifest, &replaced)).collect();
        repairs.dedup();
        repairs
    }

    fn remove_nulls_at(&self, path: &str, value: &mut Value) -> usize {
        match value {
            Value::Array(items) => items.iter_mut().map(|item| self.remove_nulls_at(path, item)).sum(),
            Value::Object(fields) => {
                let before = fields.len();
                fields.retain(|name, field| !(field.is_null() && self.0.contains(&format!("{path}.{name}"))));
                let nested =
                    fields.iter_mut().map(|(name, field)| self.remove_nulls_at(&format!("{path}.{name}"), field));
                nested.sum::<usize>() + before - fields.len()
            }
            _ => 0,
        }
    }
}

/// Estimates the result of applying a manifest, without the kind's schema.
pub fn merge_manifest(live: &Value, manifest: &Value) -> Value {
    merge_replacing(live, manifest, &BTreeSet::new())
}

fn parent(path: &str) -> Option<&str> {
    path.rsplit_once('.').map(|(parent, _)| parent).filter(|parent| !parent.is_empty())
}

fn merge_replacing(live: &Value, manifest: &Value, replaced: &BTreeSet<String>) -> Value {
    let entries = live["metadata"]["managedFields"].as_array().into_iter().flatten();
    let is_own = |entry: &Value| entry["manager"] == FIELD_MANAGER && entry["operation"] == "Apply";
    let owners = entries.map(|entry| Owner { is_updater: is_own(entry), fields: &entry["fieldsV1"] }).collect();
    let mut merged = Position { path: String::new(), owners, replaced }.merge(live, manifest);
    // Other clients' finalizers and owner references must survive every repair.
    let metadata = std::mem::replace(&mut merged["metadata"], live["metadata"].clone());
    for field in ["labels", "annotations"].into_iter().filter(|field| metadata[field].is_object()) {
        merged["metadata"][field] = metadata[field].clone();
    }
    merged
}

/// A field manager, with the part of its `fieldsV1` at one position.
struct Owner<'a> {
    is_updater: bool,
    fields: &'a Value,
}

/// A position in the live object.
struct Position<'a> {
    path: String,
    owners: Vec<Owner<'a>>,
    replaced: &'a BTreeSet<String>,
}

impl<'a> Position<'a> {
    fn merge(&self, live: &Value, manifest: &Value) -> Value {
        match (live, manifest) {
            (Value::Object(live), Value::Object(manifest)) if !self.is_replaced() => self.merge_fields(live, manifest),
            (Value::Array(live), Value::Array(manifest)) if has_unique_names(live) && has_unique_names(manifest) => {
                self.merge_items(live, manifest)
            }
            _ => manifest.clone(),
        }
    }

    fn merge_fields(&self, live: &Map<String, Value>, manifest: &Map<String, Value>) -> Value {
        let mut merged = manifest.clone();
        for (name, value) in live {
            let field = self.descend(format!("{}.{name}", self.path), |fields| fields.get(format!("f:{name}")));
            let is_obsolete = !field.owners.is_empty() && !field.has_other_owner();
            if let Some(desired) = merged.get_mut(name) {
                *desired = field.merge(value, desired);
            } else if !is_obsolete && !field.is_replaced() {
                merged.insert(name.clone(), value.clone());
            }
        }
        merged.into()
    }

    fn merge_items(&self, live: &[Value], manifest: &[Value]) -> Value {
        let mut merged = manifest.to_vec();
        for (index, value) in live.iter().enumerate() {
            let entry = |fields: &'a Value| Some(fields.as_object()?.iter().find(|(key, _)| is_key_of(key, value))?.1);
            let item = self.descend(self.path.clone(), entry);
            if let Some(desired) = merged.iter_mut().find(|desired| desired["name"] == value["name"]) {
                *desired = item.merge(value, desired);
            } else if item.has_other_owner() {
                merged.insert(index.min(merged.len()), value.clone());
            }
        }
        merged.into()
    }

    fn descend(&self, path: String, select: impl Fn(&'a Value) -> Option<&'a Value>) -> Self {
        let owners = self.owners.iter().filter_map(|owner| Some(Owner { fields: select(owner.fields)?, ..*owner }));
        Position { path, owners: owners.collect(), replaced: self.replaced }
    }

    fn is_replaced(&self) -> bool {
        self.replaced.contains(&self.path) && !self.path.starts_with(".metadata")
    }

    fn has_other_owner(&self) -> bool {
        self.owners.iter().any(|owner| !owner.is_updater)
    }
}

fn has_unique_names(items: &[Value]) -> bool {
    items.iter().filter_map(|item| item["name"].as_str()).collect::<BTreeSet<_>>().len() == items.len()
}

/// Returns whether a key in `fieldsV1`, such as `k:{"name":"web"}`, identifies the list item.
fn is_key_of(key: &str, item: &Value) -> bool {
    let fields = key.strip_prefix("k:").and_then(|json| serde_json::from_str::<Map<String, Value>>(json).ok());
    fields.is_some_and(|fields| fields.iter().all(|(name, value)| item[name] == *value))
}
