//! Pruning of unknown fields, following `k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning`.
//!
//! The metadata of embedded resources is pruned to the ObjectMeta fields. The caller handles the top-level metadata.

use super::embedded;
use super::node::{Additional, Schema, Shape};
use crate::field::{LazyPath, record_path};
use crate::json::{Map, Value};

/// Removes unknown fields from `object`, keeping `apiVersion`, `kind` and `metadata`.
///
/// Returns a capped list of the pruned paths in traversal order, with paths in embedded metadata last.
pub fn prune(schema: &Schema, object: &mut Map) -> Vec<String> {
    let mut unknown = Unknown::default();
    prune_fields(schema, object, true, LazyPath::Root, &mut unknown);
    unknown.fields.append(&mut unknown.metadata);
    unknown.fields
}

/// The paths of pruned fields.
#[derive(Default)]
pub(super) struct Unknown {
    /// Fields that the schema does not declare.
    pub(super) fields: Vec<String>,
    /// Fields in the metadata of embedded resources, which Kubernetes reports separately.
    pub(super) metadata: Vec<String>,
}

/// Prunes a nested value at `location`.
pub(super) fn prune_value(schema: &Schema, value: &mut Value, location: LazyPath<'_>, unknown: &mut Unknown) {
    match value {
        Value::Object(map) => prune_fields(schema, map, schema.embedded, location, unknown),
        Value::Array(items) => {
            let empty_schema = Schema::of(Shape::Any);
            let item_schema = match &schema.items {
                Some(items) => items.get(),
                None if schema.preserve_unknown => return,
                None => &empty_schema,
            };
            for (index, item) in items.iter_mut().enumerate() {
                prune_value(item_schema, item, LazyPath::Index(&location, index), unknown);
            }
        }
        _ => {}
    }
}

fn prune_fields(schema: &Schema, map: &mut Map, resource: bool, location: LazyPath<'_>, unknown: &mut Unknown) {
    if schema.embedded {
        embedded::prune_metadata(map, location, &mut unknown.metadata);
    }
    let preserve_unknown = schema.preserve_unknown || schema.additional == Additional::Anything;
    map.retain(|name, value| {
        if resource && matches!(name, "apiVersion" | "kind" | "metadata") {
            return true;
        }
        match schema.field(name) {
            Some(field) => prune_value(field, value, LazyPath::Field(&location, name), unknown),
            None if preserve_unknown => {}
            None => {
                record_path(&mut unknown.fields, || LazyPath::Field(&location, name).to_string());
                return false;
            }
        }
        true
    });
}
