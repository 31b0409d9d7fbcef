//! Converts CRD schemas to OpenAPI v2 and v3 (`k8s.io/apiextensions-apiserver/pkg/controller/openapi`).
//!
//! OpenAPI v3 can express the whole schema. In v2, a field that is nullable or preserves unknown fields loses its type
//! and properties, because clients would otherwise reject valid objects.

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};

use super::descriptions::{ANY_OBJECT, add_description};
use super::names::{META, SpecVersion};
use super::types::{add_type_meta, wrap_ref};

const PRESERVE: &str = "x-kubernetes-preserve-unknown-fields";
const EMBEDDED: &str = "x-kubernetes-embedded-resource";
const INT_OR_STRING: &str = "x-kubernetes-int-or-string";
const JUNCTORS: [&str; 4] = ["allOf", "anyOf", "not", "oneOf"];

/// Returns the published schema of a custom resource. `source` is the CRD's `openAPIV3Schema`.
pub(super) fn resource_schema(spec: SpecVersion, source: Value) -> Map {
    let Value::Object(source) = source else { return untyped() };
    if spec == SpecVersion::V2 && flag(&source, PRESERVE) {
        return untyped();
    }
    let Value::Object(mut schema) = convert(spec, source) else { return untyped() };
    if let Some(properties) = schema.object_mut("properties") {
        properties.insert("metadata", metadata(spec, "ObjectMeta"));
        add_type_meta(properties);
    }
    schema
}

fn untyped() -> Map {
    Map::from_iter([("type".to_owned(), Value::from("object"))])
}

/// Returns the schema of `metadata`.
pub(super) fn metadata(spec: SpecVersion, name: &str) -> Value {
    let mut schema = Map::new();
    schema.insert("$ref", spec.reference(&format!("{META}.{name}")));
    add_description(&mut schema, ANY_OBJECT, "metadata");
    wrap_ref(spec, schema)
}

fn flag(map: &Map, name: &str) -> bool {
    map.get(name) == Some(&Value::Bool(true))
}

/// Returns whether a keyword's value is equivalent to omitting the keyword.
fn is_redundant(name: &str, value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => !matches!(name, "additionalProperties" | "default" | "example"),
        Value::String(text) => text.is_empty() && !matches!(name, "default" | "example"),
        Value::Array(items) => items.is_empty() && !matches!(name, "default" | "example" | "enum"),
        Value::Object(map) => map.is_empty() && matches!(name, "properties"),
        Value::Bool(true) | Value::Number(_) => false,
    }
}

/// Converts a schema node recursively.
fn convert(spec: SpecVersion, mut source: Map) -> Value {
    source.retain(|name, value| !is_redundant(name, value));
    if flag(&source, INT_OR_STRING) {
        unfold_int_or_string(&mut source);
    }
    if spec == SpecVersion::V2 {
        downgrade_to_v2(&mut source);
    }
    let mut out = Map::new();
    for (name, value) in source {
        let value = match (name.as_str(), value) {
            ("items" | "additionalProperties", Value::Object(inner)) => convert(spec, inner),
            ("properties", Value::Object(properties)) => Value::Object(
                properties.into_iter().map(|(name, property)| (name, convert_value(spec, property))).collect(),
            ),
            (_, other) => other,
        };
        out.insert(name, value);
    }
    if flag(&out, EMBEDDED) && !(spec == SpecVersion::V2 && flag(&out, PRESERVE)) {
        add_embedded_fields(spec, &mut out);
    }
    Value::Object(out)
}

fn convert_value(spec: SpecVersion, value: Value) -> Value {
    match value {
        Value::Object(map) => convert(spec, map),
        other => other,
    }
}

/// Expands `x-kubernetes-int-or-string` to `anyOf`, for clients that do not know the extension.
fn unfold_int_or_string(node: &mut Map) {
    let choice = || vec![json!({"type": "integer"}), json!({"type": "string"})];
    let is_choice = |value: Option<&Value>| value == Some(&Value::Array(choice()));
    let all_of = node.get("allOf").and_then(Value::as_array);
    let first = all_of.and_then(<[Value]>::first);
    if is_choice(node.get("anyOf")) || first.is_some_and(|first| is_choice(first.get("anyOf"))) {
        return;
    }
    if !node.contains_key("anyOf") {
        node.insert("anyOf", choice());
        return;
    }
    let mut all = vec![json!({ "anyOf": (choice()) })];
    all.extend(all_of.unwrap_or_default().iter().cloned());
    node.insert("allOf", all);
}

/// Removes the keywords that OpenAPI v2 cannot express.
fn downgrade_to_v2(node: &mut Map) {
    let required_dropped: Vec<String> = node
        .get("properties")
        .and_then(Value::as_object)
        .into_iter()
        .flat_map(Map::iter)
        .filter(|(_, property)| property.get("nullable") == Some(&Value::Bool(true)))
        .map(|(name, _)| name.to_owned())
        .collect();
    for name in JUNCTORS.into_iter().chain(["default"]) {
        node.remove(name);
    }
    if flag(node, "nullable") {
        for name in ["nullable", "type", "items", "properties"] {
            node.remove(name);
        }
    }
    if flag(node, PRESERVE) {
        node.remove("items");
        node.remove("properties");
    }
    let kind = node.get("type").and_then(Value::as_str).unwrap_or_default();
    if kind == "array" && !node.contains_key("items") || kind == "object" && flag(node, PRESERVE) {
        node.remove("type");
    }
    // A nullable field cannot be required in v2.
    if let Some(required) = node.get_mut("required").and_then(Value::as_array_mut) {
        required.retain(|name| !required_dropped.iter().any(|dropped| name.as_str() == Some(dropped)));
        if required.is_empty() {
            node.remove("required");
        }
    }
}

/// Adds `apiVersion`, `kind` and `metadata` to an embedded resource.
fn add_embedded_fields(spec: SpecVersion, node: &mut Map) {
    if let Some(properties) = node.object_mut("properties") {
        properties.insert("metadata", metadata(spec, "ObjectMeta"));
        add_type_meta(properties);
    }
    let required = node.get_or_insert_with("required", || Value::Array(Vec::new()));
    if let Some(required) = required.as_array_mut() {
        for name in ["kind", "apiVersion"] {
            if !required.iter().any(|existing| existing.as_str() == Some(name)) {
                required.push(name.into());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json::parse;

    use super::*;

    /// Asserts the v3 and v2 output for a property's schema.
    #[track_caller]
    fn check(property: &str, v3: &str, v2: &str) {
        let source = format!(r#"{{"type":"object","properties":{{"a":{property}}}}}"#);
        for (spec, expect) in [(SpecVersion::V3, v3), (SpecVersion::V2, v2)] {
            let schema = Value::Object(resource_schema(spec, parse(source.as_bytes()).expect(&source)));
            let found = schema.at(&["properties", "a"]).expect("exists");
            assert_eq!(found, &parse(expect.as_bytes()).expect(expect), "{property} in {spec:?}");
        }
    }

    #[test]
    fn keeps_simple_constraints() {
        let text = r#"{"type":"string","maxLength":5,"description":"A."}"#;
        check(text, text, text);
        let text = r#"{"type":"string","default":"x"}"#;
        check(text, text, r#"{"type":"string"}"#);
        check(r#"{"type":"string","nullable":false,"description":""}"#, r#"{"type":"string"}"#, r#"{"type":"string"}"#);
        let list = r#"{"type":"array","items":{"type":"object"},"x-kubernetes-list-type":"atomic"}"#;
        check(list, list, list);
    }

    #[test]
    fn v2_drops_unsupported_constraints() {
        check(r#"{"type":"string","nullable":true}"#, r#"{"type":"string","nullable":true}"#, "{}");
        let preserving =
            r#"{"type":"object","x-kubernetes-preserve-unknown-fields":true,"properties":{"b":{"type":"string"}}}"#;
        check(preserving, preserving, r#"{"x-kubernetes-preserve-unknown-fields":true}"#);
        check(
            r#"{"x-kubernetes-int-or-string":true}"#,
            r#"{"x-kubernetes-int-or-string":true,"anyOf":[{"type":"integer"},{"type":"string"}]}"#,
            r#"{"x-kubernetes-int-or-string":true}"#,
        );
        check(
            r#"{"x-kubernetes-int-or-string":true,"anyOf":[{"minimum":1}],"allOf":[{"maximum":9}]}"#,
            r#"{"x-kubernetes-int-or-string":true,"anyOf":[{"minimum":1}],
                "allOf":[{"anyOf":[{"type":"integer"},{"type":"string"}]},{"maximum":9}]}"#,
            r#"{"x-kubernetes-int-or-string":true}"#,
        );
        check(
            r#"{"type":"object","required":["b"],"properties":{"b":{"type":"string","nullable":true}}}"#,
            r#"{"type":"object","required":["b"],"properties":{"b":{"type":"string","nullable":true}}}"#,
            r#"{"type":"object","properties":{"b":{}}}"#,
        );
        let root = parse(br#"{"type":"object","x-kubernetes-preserve-unknown-fields":true}"#).expect("parses");
        assert_eq!(resource_schema(SpecVersion::V2, root.clone()), untyped());
        assert!(resource_schema(SpecVersion::V3, root).contains_key("properties"));
    }

    #[test]
    fn adds_metadata_to_embedded_resources() {
        let source = br#"{"type":"object","properties":{"a":{"type":"object","x-kubernetes-embedded-resource":true}}}"#;
        let schema = Value::Object(resource_schema(SpecVersion::V3, parse(source).expect("parses")));
        let embedded = schema.at(&["properties", "a"]).expect("exists");
        assert!(embedded.at(&["properties", "metadata", "allOf"]).is_some(), "{embedded}");
        assert_eq!(embedded.get("required"), Some(&json!(["kind", "apiVersion"])));
    }
}
