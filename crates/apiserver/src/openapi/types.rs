//! Converts the type table to OpenAPI schemas.
//!
//! Defaults, required fields and references with descriptions follow `k8s.io/kube-openapi/pkg/generators`.

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};

use super::descriptions::{ANY_KIND, add_description, describe};
use super::names::{self, META, SpecVersion};
use crate::builtin::{self, Field, List, Message, Type};

/// A type that has a custom JSON encoding and is not a message in the type table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Leaf {
    Time,
    MicroTime,
    Duration,
    IntOrString,
    Quantity,
    RawExtension,
    FieldsV1,
    Json,
    SchemaOrArray,
    SchemaOrBool,
    SchemaOrStrings,
    VersionInfo,
}

impl Leaf {
    /// Returns the leaf for `ty`, if it is one.
    pub(super) fn from_type(ty: &Type) -> Option<Leaf> {
        Some(match ty {
            Type::Time => Leaf::Time,
            Type::MicroTime => Leaf::MicroTime,
            Type::Duration => Leaf::Duration,
            Type::IntOrString => Leaf::IntOrString,
            Type::Quantity => Leaf::Quantity,
            Type::RawExtension => Leaf::RawExtension,
            Type::FieldsV1 => Leaf::FieldsV1,
            Type::Json => Leaf::Json,
            Type::SchemaOrArray => Leaf::SchemaOrArray,
            Type::SchemaOrBool => Leaf::SchemaOrBool,
            Type::SchemaOrStrings => Leaf::SchemaOrStrings,
            Type::String
            | Type::Bool
            | Type::Int32
            | Type::Int64
            | Type::Double
            | Type::Bytes
            | Type::List(_)
            | Type::Map(_)
            | Type::Message(_)
            | Type::Items => return None,
        })
    }

    /// Returns the schema name.
    pub(super) fn name(self) -> String {
        let definitions = |name: &str| names::builtin_schema(&format!("apiextensions/v1.{name}"));
        match self {
            Leaf::Time => format!("{META}.Time"),
            Leaf::MicroTime => format!("{META}.MicroTime"),
            Leaf::Duration => format!("{META}.Duration"),
            Leaf::FieldsV1 => format!("{META}.FieldsV1"),
            Leaf::IntOrString => "io.k8s.apimachinery.pkg.util.intstr.IntOrString".to_owned(),
            Leaf::Quantity => "io.k8s.apimachinery.pkg.api.resource.Quantity".to_owned(),
            Leaf::RawExtension => "io.k8s.apimachinery.pkg.runtime.RawExtension".to_owned(),
            Leaf::VersionInfo => "io.k8s.apimachinery.pkg.version.Info".to_owned(),
            Leaf::Json => definitions("JSON"),
            Leaf::SchemaOrArray => definitions("JSONSchemaPropsOrArray"),
            Leaf::SchemaOrBool => definitions("JSONSchemaPropsOrBool"),
            Leaf::SchemaOrStrings => definitions("JSONSchemaPropsOrStringArray"),
        }
    }

    pub(super) fn schema(self, spec: SpecVersion) -> Value {
        let mut schema = match self {
            Leaf::Time | Leaf::MicroTime => json!({"type": "string", "format": "date-time"}),
            Leaf::Duration => json!({"type": "string"}),
            Leaf::IntOrString => one_of(spec, "int-or-string", ["integer", "string"]),
            Leaf::Quantity => one_of(spec, "", ["string", "number"]),
            Leaf::RawExtension | Leaf::FieldsV1 => json!({"type": "object"}),
            Leaf::Json | Leaf::SchemaOrArray | Leaf::SchemaOrBool | Leaf::SchemaOrStrings => json!({}),
            Leaf::VersionInfo => version_info(spec),
        };
        if let Some(schema) = schema.as_object_mut() {
            add_description(schema, &self.name(), "");
        }
        schema
    }
}

/// Returns a `oneOf` of two types. OpenAPI v2 has no `oneOf` and uses `string` instead.
fn one_of(spec: SpecVersion, format: &str, types: [&str; 2]) -> Value {
    let mut map = Map::new();
    if !format.is_empty() {
        map.insert("format", format);
    }
    match spec {
        SpecVersion::V2 => map.insert("type", "string"),
        SpecVersion::V3 => map.insert("oneOf", types.map(|name| json!({ "type": name })).to_vec()),
    };
    Value::Object(map)
}

/// Returns the schema of `/version` (`k8s.io/apimachinery/pkg/version.Info`).
fn version_info(spec: SpecVersion) -> Value {
    const REQUIRED: [&str; 9] =
        ["major", "minor", "gitVersion", "gitCommit", "gitTreeState", "buildDate", "goVersion", "compiler", "platform"];
    const OPTIONAL: [&str; 4] = ["emulationMajor", "emulationMinor", "minCompatibilityMajor", "minCompatibilityMinor"];
    let text = |required: bool| match spec {
        SpecVersion::V3 if required => json!({"type": "string", "default": ""}),
        _ => json!({"type": "string"}),
    };
    let properties: Map = REQUIRED
        .iter()
        .map(|name| ((*name).to_owned(), text(true)))
        .chain(OPTIONAL.iter().map(|name| ((*name).to_owned(), text(false))))
        .collect();
    json!({
        "type": "object", "properties": (Value::Object(properties)),
        "required": (REQUIRED.map(Value::from).to_vec())
    })
}

/// Visits each field of a message, including those of embedded messages.
pub(super) fn visit_fields(message: &'static Message, visit: &mut dyn FnMut(&'static Field)) {
    for field in &message.fields {
        match (field.name, &field.ty) {
            (".", Type::Message(name)) => {
                if let Some(embedded) = builtin::message(name) {
                    visit_fields(embedded, visit);
                }
            }
            _ => visit(field),
        }
    }
}

/// Visits each message and leaf that a type references.
pub(super) fn visit_references(
    ty: &'static Type,
    message: &mut dyn FnMut(&'static Message),
    leaf: &mut dyn FnMut(Leaf),
) {
    match ty {
        Type::List(element) | Type::Map(element) => visit_references(element, message, leaf),
        Type::Message(name) => {
            if let Some(found) = builtin::message(name) {
                message(found);
            }
        }
        other => {
            if let Some(found) = Leaf::from_type(other) {
                leaf(found);
            }
        }
    }
}

/// Returns the schema of a message. `kinds` is its `x-kubernetes-group-version-kind`.
pub(super) fn message_schema(spec: SpecVersion, message: &'static Message, kinds: Vec<Value>) -> Value {
    let mut schema = Map::new();
    schema.insert("type", "object");
    let name = names::builtin_schema(message.name);
    add_description(&mut schema, &name, "");
    let mut properties = Map::new();
    let mut required = Vec::new();
    if message.is_kind {
        add_type_meta(&mut properties);
    }
    add_fields(spec, &name, message, &mut properties, &mut required);
    if !properties.is_empty() {
        schema.insert("properties", properties);
    }
    if !required.is_empty() {
        schema.insert("required", required);
    }
    if message.atomic {
        schema.insert("x-kubernetes-map-type", "atomic");
    }
    if !kinds.is_empty() {
        schema.insert("x-kubernetes-group-version-kind", kinds);
    }
    if let Some(union) = union_of(message.name) {
        schema.insert("x-kubernetes-unions", vec![union]);
    }
    Value::Object(schema)
}

/// Returns a message's mutually exclusive fields and their discriminator, if any. These correspond to the `+union` and
/// `+unionDiscriminator` markers in Kubernetes.
fn union_of(message: &str) -> Option<Value> {
    match message {
        "core/v1.AppArmorProfile" | "core/v1.SeccompProfile" => {
            Some(json!({"discriminator": "type", "fields-to-discriminateBy": {"localhostProfile": "LocalhostProfile"}}))
        }
        "core/v1.PodSchedulingGroup" => Some(json!({"fields-to-discriminateBy": {"podGroupName": "PodGroupName"}})),
        "flowcontrol/v1.LimitResponse" => {
            Some(json!({"discriminator": "type", "fields-to-discriminateBy": {"queuing": "Queuing"}}))
        }
        "flowcontrol/v1.PriorityLevelConfigurationSpec" => Some(
            json!({"discriminator": "type", "fields-to-discriminateBy": {"exempt": "Exempt", "limited": "Limited"}}),
        ),
        "flowcontrol/v1.Subject" => {
            let fields = json!({"group": "Group", "serviceAccount": "ServiceAccount", "user": "User"});
            Some(json!({"discriminator": "kind", "fields-to-discriminateBy": fields}))
        }
        _ => None,
    }
}

/// Adds the `apiVersion` and `kind` properties.
pub(super) fn add_type_meta(properties: &mut Map) {
    for field in ["apiVersion", "kind"] {
        properties
            .insert(field, json!({"type": "string", "description": (describe(ANY_KIND, field).unwrap_or_default())}));
    }
}

/// Adds the fields of `message` to the schema named `owner`, which is the message itself or embeds it.
fn add_fields(
    spec: SpecVersion,
    owner: &str,
    message: &'static Message,
    properties: &mut Map,
    required: &mut Vec<Value>,
) {
    for field in &message.fields {
        if let (".", Type::Message(name)) = (field.name, &field.ty) {
            if let Some(embedded) = builtin::message(name) {
                add_fields(spec, owner, embedded, properties, required);
            }
            continue;
        }
        if field.required {
            required.push(field.name.into());
        }
        properties.insert(field.name, property(spec, owner, field));
    }
}

fn property(spec: SpecVersion, owner: &str, field: &'static Field) -> Value {
    let mut schema = type_schema(spec, &field.ty);
    let values: Vec<Value> = field.values.iter().map(|value| Value::from(value.replace('~', " "))).collect();
    if !values.is_empty() {
        match schema.get_mut("items").and_then(Value::as_object_mut) {
            Some(items) => items.insert("enum", values),
            None => schema.insert("enum", values),
        };
    }
    if spec == SpecVersion::V3 {
        let zero = || if field.pointer { None } else { zero_default(&field.ty, field.omit_empty || field.omit_zero) };
        if let Some(default) = field.default.clone().or_else(zero) {
            schema.insert("default", default);
        }
    }
    add_description(&mut schema, owner, field.name);
    match &field.list {
        Some(List::Atomic) => schema.insert("x-kubernetes-list-type", "atomic"),
        Some(List::Set) => schema.insert("x-kubernetes-list-type", "set"),
        Some(List::Map(keys)) => {
            let keys: Vec<Value> = keys.iter().map(|key| Value::from(*key)).collect();
            schema.insert("x-kubernetes-list-map-keys", keys);
            schema.insert("x-kubernetes-list-type", "map")
        }
        None => None,
    };
    if let Some(atomic) = field.atomic {
        schema.insert("x-kubernetes-map-type", if atomic { "atomic" } else { "granular" });
    }
    if !field.patch_strategies.is_empty() {
        schema.insert("x-kubernetes-patch-strategy", field.patch_strategies.join(","));
    }
    if !field.patch_key.is_empty() {
        schema.insert("x-kubernetes-patch-merge-key", field.patch_key);
    }
    wrap_ref(spec, schema)
}

/// Wraps a `$ref` in `allOf` if it has sibling keywords, which OpenAPI v3 does not allow.
pub(super) fn wrap_ref(spec: SpecVersion, mut schema: Map) -> Value {
    if spec == SpecVersion::V3
        && schema.len() > 1
        && let Some(reference) = schema.remove("$ref")
    {
        schema.insert("allOf", vec![json!({ "$ref": reference })]);
    }
    Value::Object(schema)
}

/// Returns the schema of a type, without field markers.
fn type_schema(spec: SpecVersion, ty: &'static Type) -> Map {
    let mut schema = Map::new();
    let mut set_type = |kind: &str, format: &str| {
        schema.insert("type", kind);
        if !format.is_empty() {
            schema.insert("format", format);
        }
    };
    match ty {
        Type::String => set_type("string", ""),
        Type::Bool => set_type("boolean", ""),
        Type::Int32 => set_type("integer", "int32"),
        Type::Int64 => set_type("integer", "int64"),
        Type::Double => set_type("number", "double"),
        Type::Bytes => set_type("string", "byte"),
        Type::List(element) => {
            set_type("array", "");
            schema.insert("items", element_schema(spec, element));
        }
        Type::Items => {
            set_type("array", "");
            schema.insert("items", element_schema(spec, &Type::String));
        }
        Type::Map(element) => {
            set_type("object", "");
            schema.insert("additionalProperties", element_schema(spec, element));
        }
        Type::Message(name) => {
            schema.insert("$ref", spec.reference(&names::builtin_schema(name)));
        }
        other => {
            if let Some(leaf) = Leaf::from_type(other) {
                schema.insert("$ref", spec.reference(&leaf.name()));
            }
        }
    }
    schema
}

/// Returns the schema of a list item or map value.
fn element_schema(spec: SpecVersion, ty: &'static Type) -> Value {
    let mut schema = type_schema(spec, ty);
    if spec == SpecVersion::V3
        && let Some(default) = zero_default(ty, false)
    {
        schema.insert("default", default);
    }
    wrap_ref(spec, schema)
}

/// Returns the Go zero value of a type, unless JSON omits it.
fn zero_default(ty: &Type, omit_empty: bool) -> Option<Value> {
    match ty {
        Type::Message(name) => {
            let has_fields = builtin::message(name).is_some_and(|message| !message.fields.is_empty());
            has_fields.then(|| Value::Object(Map::new()))
        }
        _ if omit_empty => None,
        Type::String => Some("".into()),
        Type::Bool => Some(false.into()),
        Type::Int32 | Type::Int64 | Type::Double => Some(0.into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishes_unions() {
        let unions = |name: &str| {
            let schema = message_schema(SpecVersion::V2, builtin::message(name).expect(name), Vec::new());
            schema.get("x-kubernetes-unions").map(ToString::to_string)
        };
        assert_eq!(
            unions("core/v1.SeccompProfile").as_deref(),
            Some(r#"[{"discriminator":"type","fields-to-discriminateBy":{"localhostProfile":"LocalhostProfile"}}]"#)
        );
        assert_eq!(unions("core/v1.Pod"), None);
    }
}
