//! Builds schemas for built-in types from the type table.
//!
//! A schema is built when a kind is first patched or described. All kinds that contain a type share its schema.

use std::collections::BTreeMap;
use std::sync::{LazyLock, Mutex};

use allotment_machinery::json::Value;
use allotment_machinery::schema::{ListType, MapType, NamedSchema, Patch, Schema, SchemaRef, Shape};
use allotment_machinery::sync::IgnorePoison;

use crate::builtin::Minor;
use crate::builtin::types::{self, Field, List, Message, Type};

static CACHES: Mutex<BTreeMap<Minor, Cache>> = Mutex::new(BTreeMap::new());

/// The schemas built so far for one version of Kubernetes.
struct Cache {
    minor: Minor,
    /// By message name. Types can be recursive, so an entry is added before it is defined.
    schemas: BTreeMap<&'static str, NamedSchema>,
}

/// Returns the schema of a message. The schema of an unknown message accepts any value.
pub(crate) fn schema(name: &'static str) -> NamedSchema {
    schema_as_of(name, Minor::NEWEST)
}

/// Like [`schema`], without the fields added after `minor`.
pub(crate) fn schema_as_of(name: &'static str, minor: Minor) -> NamedSchema {
    let mut caches = CACHES.lock().ignore_poison();
    message_schema(name, caches.entry(minor).or_insert(Cache { minor, schemas: BTreeMap::new() }))
}

fn message_schema(name: &'static str, cache: &mut Cache) -> NamedSchema {
    if let Some(cached) = cache.schemas.get(name) {
        return cached.clone();
    }
    let node = NamedSchema::new(name);
    cache.schemas.insert(name, node.clone());
    if let Some(message) = types::message(name) {
        let mut properties = Vec::new();
        let mut required = Vec::new();
        collect_properties(message, cache, &mut properties, &mut required);
        properties.retain(|(name, _)| !message.additions.is_later(name, cache.minor));
        let mut schema = Schema::object(properties);
        schema.required = required.into();
        schema.map_type = if message.atomic { MapType::Atomic } else { MapType::Granular };
        node.define(schema);
    }
    node
}

type Properties = Vec<(Box<str>, SchemaRef)>;

fn collect_properties(
    message: &'static Message,
    cache: &mut Cache,
    properties: &mut Properties,
    required: &mut Vec<Box<str>>,
) {
    if message.is_kind {
        properties.extend(["apiVersion", "kind"].map(|name| (name.into(), Schema::of(Shape::String).into())));
    }
    for field in &message.fields {
        if let (".", Type::Message(name)) = (field.name, &field.ty) {
            if let Some(inner) = types::message(name) {
                collect_properties(inner, cache, properties, required);
            }
            continue;
        }
        if field.required {
            required.push(field.name.into());
        }
        properties.push((field.name.into(), property(field, cache)));
    }
}

/// Returns the schema of the field's type, with the field's markers applied.
fn property(field: &'static Field, cache: &mut Cache) -> SchemaRef {
    let base = type_schema(&field.ty, cache);
    let has_markers = field.list.is_some()
        || field.atomic.is_some()
        || !field.patch_strategies.is_empty()
        || field.default.is_some()
        || !field.values.is_empty();
    if let Some(zero) = zero_default_schema(field).filter(|_| !has_markers) {
        return zero;
    }
    // Markers apply to this field only, so they go on a shallow copy of the type's schema. Nested types stay shared.
    if !has_markers {
        return base;
    }
    let mut schema = base.get().clone();
    schema.list_type = match &field.list {
        Some(List::Set) => ListType::Set,
        Some(List::Map(keys)) => ListType::Map(keys.iter().map(|key| Box::from(*key)).collect()),
        Some(List::Atomic) | None => schema.list_type,
    };
    if let Some(atomic) = field.atomic {
        schema.map_type = if atomic { MapType::Atomic } else { MapType::Granular };
    }
    if !field.patch_strategies.is_empty() {
        let strategies = field.patch_strategies.iter().map(|strategy| Box::from(*strategy)).collect();
        schema.patch = Some(Box::new(Patch { strategies, merge_key: field.patch_key.into() }));
    }
    schema.default = field.default.clone().map(Box::new);
    if !field.values.is_empty() {
        let values = field.values.iter().map(|value| Value::from(value.replace('~', " "))).collect();
        schema.rules.get_or_insert_default().one_of_values = values;
    }
    schema.into()
}

/// Returns the shared schema for a scalar field that Go serializes even when it is zero. Kubernetes publishes the zero
/// value as the default, and uses it for a list map key that is unset.
fn zero_default_schema(field: &'static Field) -> Option<SchemaRef> {
    static NODES: LazyLock<[SchemaRef; 4]> = LazyLock::new(|| {
        let node = |shape, format: &str, zero: Value| {
            let schema = if format.is_empty() { Schema::of(shape) } else { Schema::of(shape).with_format(format) };
            Schema { default: Some(Box::new(zero)), ..schema }.into()
        };
        [
            node(Shape::String, "", Value::from("")),
            node(Shape::Integer, "int32", Value::from(0)),
            node(Shape::Integer, "int64", Value::from(0)),
            node(Shape::Boolean, "", Value::from(false)),
        ]
    });
    if field.pointer || field.omit_empty || field.omit_zero {
        return None;
    }
    let [string, int32, int64, boolean] = &*NODES;
    let node = match field.ty {
        Type::String => string,
        Type::Int32 => int32,
        Type::Int64 => int64,
        Type::Bool => boolean,
        _ => return None,
    };
    Some(node.clone())
}

fn type_schema(ty: &'static Type, cache: &mut Cache) -> SchemaRef {
    let string = |format: &str| Schema::of(Shape::String).with_format(format);
    // Atomic, so a field manager cannot own part of the value.
    let any_object = || Schema { preserve_unknown: true, map_type: MapType::Atomic, ..Schema::of(Shape::Object) };
    // The code that consumes the value checks that it is an object.
    let any_atomic = || Schema { map_type: MapType::Atomic, ..Schema::anything() };
    match ty {
        Type::String | Type::Duration => Schema::of(Shape::String).into(),
        // A quantity can also be a number, which a string schema with a format allows.
        Type::Quantity => string("quantity").into(),
        Type::Bool => Schema::of(Shape::Boolean).into(),
        Type::Int32 => Schema::of(Shape::Integer).with_format("int32").into(),
        Type::Int64 => Schema::of(Shape::Integer).with_format("int64").into(),
        Type::Double => Schema::of(Shape::Number).with_format("double").into(),
        Type::Bytes => string("byte").into(),
        Type::Time | Type::MicroTime => string("date-time").into(),
        Type::IntOrString => Schema::of(Shape::IntOrString).into(),
        Type::FieldsV1 => any_object().into(),
        Type::RawExtension => any_atomic().into(),
        Type::Json | Type::SchemaOrArray | Type::SchemaOrBool | Type::SchemaOrStrings => Schema::anything().into(),
        Type::Items => Schema::array(Schema::of(Shape::String)).into(),
        Type::List(element) => Schema::array(type_schema(element, cache)).into(),
        Type::Map(element) => Schema::map(type_schema(element, cache)).into(),
        Type::Message(name) => message_schema(name, cache).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builtin::types::SCHEMA_PROPS;

    fn schema_at(root: &'static str, path: &[&str]) -> Schema {
        let root = schema(root);
        path.iter().fold(root.get().clone(), |node, step| match *step {
            "[]" => node.items.as_ref().expect("a list").get().clone(),
            name => node.field(name).unwrap_or_else(|| panic!("no {name}")).clone(),
        })
    }

    #[test]
    fn applies_merge_markers() {
        let ports = schema_at("core/v1.Service", &["spec", "ports"]);
        assert_eq!(ports.list_type, ListType::Map(["port".into(), "protocol".into()].into()));
        assert_eq!(ports.patch.as_ref().map(|patch| &*patch.merge_key), Some("port"));
        assert_eq!(schema_at("core/v1.Service", &["spec", "selector"]).map_type, MapType::Atomic);
        let volumes = schema_at("apps/v1.Deployment", &["spec", "template", "spec", "volumes"]);
        let strategies = volumes.patch.expect("volumes has a patch strategy").strategies;
        assert_eq!(strategies.iter().map(|name| &**name).collect::<Vec<_>>(), ["merge", "retainKeys"]);
        let protocol = schema_at("core/v1.Service", &["spec", "ports", "[]", "protocol"]);
        assert_eq!(protocol.default.as_deref(), Some(&Value::from("TCP")));
    }

    #[test]
    fn supports_recursive_and_embedded_types() {
        let deep = schema_at(SCHEMA_PROPS, &["properties", "a", "not", "allOf", "[]", "type"]);
        assert_eq!(deep.shape, Shape::String);
        let volume = schema_at("core/v1.Pod", &["spec", "volumes", "[]"]);
        assert!(volume.property("configMap").is_some() && volume.property("name").is_some());
    }
}
