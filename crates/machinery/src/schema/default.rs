//! Schema defaulting, following `k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting`.
//!
//! A field gets its default if it is absent, or if it is null and not nullable. Remaining non-nullable nulls are
//! pruned.

use super::node::{Additional, Schema, SchemaRef};
use crate::json::{Map, Value};

/// Applies defaults and prunes non-nullable null fields.
pub fn apply_defaults(schema: &Schema, object: &mut Map) {
    fill_fields(schema, object, Nulls::Dropped);
}

/// Applies defaults without pruning null fields.
pub fn fill_defaults(schema: &Schema, object: &mut Map) {
    fill_fields(schema, object, Nulls::Kept);
}

/// The handling of a non-nullable null that has no default.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Nulls {
    Dropped,
    Kept,
}

fn fill(schema: &Schema, value: &mut Value, nulls: Nulls) {
    match value {
        Value::Object(map) => fill_fields(schema, map, nulls),
        Value::Array(elements) => {
            let Some(items) = schema.items.as_ref().map(SchemaRef::get) else { return };
            for element in elements {
                // A null item can be defaulted but not pruned, because that would shift the other items.
                if element.is_null()
                    && !items.nullable
                    && let Some(default) = &items.default
                {
                    *element = (**default).clone();
                }
                fill(items, element, nulls);
            }
        }
        _ => {}
    }
}

fn fill_fields(schema: &Schema, map: &mut Map, nulls: Nulls) {
    for (name, property) in &schema.properties {
        let property = property.get();
        let Some(default) = &property.default else { continue };
        if map.get(name).is_none_or(|value| value.is_null() && !property.nullable) {
            map.put(name, (**default).clone());
        }
    }
    map.retain(|name, value| {
        let Some(field) = schema.property(name).or(match &schema.additional {
            Additional::Values(values) => Some(values.get()),
            Additional::Unsaid | Additional::Anything => None,
        }) else {
            return true;
        };
        if value.is_null() && !field.nullable {
            match &field.default {
                Some(default) => *value = (**default).clone(),
                None => return nulls == Nulls::Kept,
            }
        }
        fill(field, value, nulls);
        true
    });
}
