//! Checks every schema node for unsupported and conflicting keywords. The messages match
//! `k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/validation`.

use std::collections::BTreeSet;

use super::raw::Raw;
use crate::field::{BadValue, FieldError, Path};
use crate::json::Value;

const TYPES: [&str; 6] = ["array", "boolean", "integer", "number", "object", "string"];

/// The context that a node inherits from its ancestors.
#[derive(Clone, Copy)]
struct Context {
    /// Whether the node is the root schema.
    root: bool,
    /// Whether the node is within a resource's `apiVersion`, `kind` or `metadata`.
    in_metadata: bool,
    /// The reason that defaults are forbidden here, if they are.
    no_defaults: Option<&'static str>,
}

/// The result of keyword validation.
#[derive(Default)]
pub(super) struct Report {
    pub(super) errors: Vec<FieldError>,
    /// Whether any keyword cannot be represented in a structural schema.
    pub(super) unsupported: bool,
}

impl Report {
    fn forbid(&mut self, path: &Path, name: &str, detail: impl Into<String>) {
        self.errors.push(FieldError::forbidden(&path.child(name), detail));
    }

    fn require(&mut self, path: &Path, name: &str, detail: &str) {
        self.errors.push(FieldError::required(&path.child(name), detail));
    }

    fn invalid(&mut self, path: &Path, name: &str, value: impl Into<BadValue>, detail: &str) {
        self.errors.push(FieldError::invalid(&path.child(name), value, detail));
    }
}

/// Validates the root schema at `path`.
pub(super) fn check(schema: Raw<'_>, path: &Path) -> Report {
    let mut report = Report::default();
    if schema.flag("nullable") {
        report.forbid(path, "nullable", "nullable cannot be true at the root");
    }
    check_node(schema, Context { root: true, in_metadata: false, no_defaults: None }, path, &mut report);
    report
}

fn check_node(schema: Raw<'_>, context: Context, path: &Path, report: &mut Report) {
    check_supported(schema, context, path, report);
    if schema.flag("uniqueItems") {
        let detail = "uniqueItems cannot be set to true since the runtime complexity becomes quadratic";
        report.forbid(path, "uniqueItems", detail);
    }
    let permits_all = schema.flag("additionalProperties");
    if schema.has_additional() && schema.properties().next().is_some() && !permits_all {
        report.forbid(path, "additionalProperties", "additionalProperties and properties are mutual exclusive");
    }
    check_extensions(schema, path, report);
    check_list_extensions(schema, path, report);
    check_children(schema, context, path, report);
}

fn check_children(schema: Raw<'_>, context: Context, path: &Path, report: &mut Report) {
    let inner = Context { root: false, ..context };
    if let Some(values) = schema.additional() {
        let mut inner = inner;
        if inner.in_metadata {
            inner.no_defaults = Some("inside additionalProperties applying to object metadata");
        }
        check_node(values, inner, &path.child("additionalProperties"), report);
    }
    let is_resource = context.root || schema.flag("x-kubernetes-embedded-resource");
    let properties = path.child("properties");
    for (name, property) in schema.properties() {
        let mut inner = inner;
        if is_resource && let Some(reason) = in_top_level(name) {
            inner.in_metadata = true;
            inner.no_defaults = if context.root { Some(reason) } else { inner.no_defaults };
        }
        check_node(property, inner, &properties.key(name), report);
    }
    if let Some(items) = schema.items() {
        check_node(items, inner, &path.child("items"), report);
    }
    for (junctor, at, nested) in schema.junctors() {
        check_node(nested, inner, &junctor.path(path, at), report);
    }
}

/// Returns the reason that the top-level field `name` cannot have a default, if any.
fn in_top_level(name: &str) -> Option<&'static str> {
    match name {
        "metadata" => Some("in top-level metadata"),
        "apiVersion" => Some("in top-level apiVersion"),
        "kind" => Some("in top-level kind"),
        _ => None,
    }
}

/// JSON Schema keywords that Kubernetes does not support.
const UNSUPPORTED: [&str; 6] = ["id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref"];

fn check_supported(schema: Raw<'_>, context: Context, path: &Path, report: &mut Report) {
    let kind = schema.kind();
    if !kind.is_empty() && !TYPES.contains(&kind) {
        report.errors.push(FieldError::not_supported(&path.child("type"), kind, &TYPES));
    }
    if kind == "null" {
        report.forbid(path, "type", "type cannot be set to null, use nullable as an alternative");
    }
    if let Some(reason) = context.no_defaults
        && schema.is_set("default")
    {
        report.forbid(path, "default", format!("must not be set {reason}"));
    }
    for name in UNSUPPORTED {
        if schema.is_set(name) {
            report.unsupported = true;
            report.forbid(path, name, format!("{name} is not supported"));
        }
    }
    if !schema.list("items").is_empty() {
        report.unsupported = true;
        report.forbid(path, "items", "items must be a schema object and not an array");
    }
    if context.in_metadata && schema.flag("x-kubernetes-embedded-resource") {
        report.forbid(path, "x-kubernetes-embedded-resource", "must not be used inside of resource meta");
    }
}

fn check_extensions(schema: Raw<'_>, path: &Path, report: &mut Report) {
    let preserve = "x-kubernetes-preserve-unknown-fields";
    if schema.get(preserve) == Some(&Value::Bool(false)) {
        report.invalid(path, preserve, &Value::Bool(false), "must be true or undefined");
    }
    let Some(map_type) = schema.get("x-kubernetes-map-type").and_then(Value::as_str) else { return };
    require_type(schema, "object", "must be object if x-kubernetes-map-type is specified", path, report);
    if !matches!(map_type, "atomic" | "granular") {
        let path = path.child("x-kubernetes-map-type");
        report.errors.push(FieldError::not_supported(&path, map_type, &["atomic", "granular"]));
    }
}

/// Reports `detail` unless the node has the type `kind`.
fn require_type(schema: Raw<'_>, kind: &str, detail: &str, path: &Path, report: &mut Report) {
    match schema.kind() {
        "" => report.require(path, "type", detail),
        actual if actual != kind => report.invalid(path, "type", actual, detail),
        _ => {}
    }
}

fn check_list_extensions(schema: Raw<'_>, path: &Path, report: &mut Report) {
    let list_type = schema.get("x-kubernetes-list-type").and_then(Value::as_str);
    if let Some(list_type) = list_type {
        require_type(schema, "array", "must be array if x-kubernetes-list-type is specified", path, report);
        if list_type == "set" && schema.kind() == "array" {
            check_set_items(schema, path, report);
        }
        if !matches!(list_type, "atomic" | "set" | "map") {
            let path = path.child("x-kubernetes-list-type");
            report.errors.push(FieldError::not_supported(&path, list_type, &["atomic", "set", "map"]));
        }
        if matches!(list_type, "set" | "map") && schema.items().is_some_and(|items| items.flag("nullable")) {
            let detail = format!("cannot be nullable when x-kubernetes-list-type is {list_type}");
            report.forbid(&path.child("items"), "nullable", detail);
        }
    }
    let has_keys = !schema.list("x-kubernetes-list-map-keys").is_empty();
    match list_type {
        Some("map") => check_map_items(schema, path, report),
        Some(other) if has_keys => {
            let detail = "must be map if x-kubernetes-list-map-keys is non-empty";
            report.invalid(path, "x-kubernetes-list-type", other, detail);
        }
        None if has_keys => {
            let detail = "must be map if x-kubernetes-list-map-keys is non-empty";
            report.require(path, "x-kubernetes-list-type", detail);
        }
        _ => {}
    }
}

fn check_set_items(schema: Raw<'_>, path: &Path, report: &mut Report) {
    let Some(items) = schema.items() else { return };
    let detail = "must be atomic as item of a list with x-kubernetes-list-type=set";
    let path = path.child("items");
    let bad_value = |value: Option<&Value>| value.map_or_else(|| BadValue::raw("null"), BadValue::from);
    match items.kind() {
        "array" => {
            let list_type = items.get("x-kubernetes-list-type");
            if list_type.is_some_and(|value| value.as_str() != Some("atomic")) {
                report.invalid(&path, "x-kubernetes-list-type", bad_value(list_type), detail);
            }
        }
        "object" => {
            let map_type = items.get("x-kubernetes-map-type");
            if map_type.and_then(Value::as_str) != Some("atomic") {
                report.invalid(&path, "x-kubernetes-map-type", bad_value(items.get("x-kubernetes-list-type")), detail);
            }
        }
        _ => {}
    }
}

fn check_map_items(schema: Raw<'_>, path: &Path, report: &mut Report) {
    let keys_name = "x-kubernetes-list-map-keys";
    if schema.list(keys_name).is_empty() {
        report.require(path, keys_name, "must not be empty if x-kubernetes-list-type is map");
    }
    let Some(items) = schema.items() else {
        return report.require(path, "items", "must have a schema if x-kubernetes-list-type is map");
    };
    let items_path = path.child("items");
    if items.kind() != "object" {
        let detail = "must be object if parent array's x-kubernetes-list-type is map";
        report.invalid(&items_path, "type", items.kind(), detail);
    }
    let bad_keys = || schema.get(keys_name).map_or_else(|| BadValue::raw("null"), BadValue::from);
    let mut seen = BTreeSet::new();
    for key in schema.strings(keys_name) {
        let property_path = items_path.child("properties").key(key);
        match items.property(key) {
            Some(property) => check_map_key(items, key, property, &property_path, report),
            None if items.kind() == "object" => {
                report.invalid(path, keys_name, bad_keys(), "entries must all be names of item properties");
            }
            None => {}
        }
        if !seen.insert(key) {
            report.invalid(path, keys_name, bad_keys(), "must not contain duplicate entries");
        }
    }
}

fn check_map_key(items: Raw<'_>, key: &str, property: Raw<'_>, path: &Path, report: &mut Report) {
    if matches!(property.kind(), "array" | "object") && items.kind() == "object" {
        let detail = "must be a scalar type if parent array's x-kubernetes-list-type is map";
        report.invalid(path, "type", items.kind(), detail);
    }
    if !items.strings("required").any(|name| name == key) && !property.is_set("default") {
        let detail =
            "this property is in x-kubernetes-list-map-keys, so it must have a default or be a required property";
        report.require(path, "default", detail);
    }
    if property.flag("nullable") {
        report.forbid(path, "nullable", "this property is in x-kubernetes-list-map-keys, so it cannot be nullable");
    }
}
