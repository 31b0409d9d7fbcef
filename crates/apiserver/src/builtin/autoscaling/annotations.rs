//! The JSON annotations that hold metrics, conditions and behavior in `autoscaling/v1`. As in Kubernetes, fields are
//! encoded in the order of the Go types.

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};

use crate::builtin::rules::accessors::{items, object, string};

/// The fields of a metric source: the v1 name and the v2 path of each.
type FieldMapping = [(&'static str, &'static [&'static str])];

/// Each metric type with its source field and its field mapping, in v1 field order.
const SOURCES: [(&str, &str, &FieldMapping); 5] = [
    (
        "Object",
        "object",
        &[
            ("target", &["describedObject"]),
            ("metricName", &["metric", "name"]),
            ("targetValue", &["target", "value"]),
            ("selector", &["metric", "selector"]),
            ("averageValue", &["target", "averageValue"]),
        ],
    ),
    (
        "Pods",
        "pods",
        &[
            ("metricName", &["metric", "name"]),
            ("targetAverageValue", &["target", "averageValue"]),
            ("selector", &["metric", "selector"]),
        ],
    ),
    (
        "Resource",
        "resource",
        &[
            ("name", &["name"]),
            ("targetAverageUtilization", &["target", "averageUtilization"]),
            ("targetAverageValue", &["target", "averageValue"]),
        ],
    ),
    (
        "ContainerResource",
        "containerResource",
        &[
            ("name", &["name"]),
            ("targetAverageUtilization", &["target", "averageUtilization"]),
            ("targetAverageValue", &["target", "averageValue"]),
            ("container", &["container"]),
        ],
    ),
    (
        "External",
        "external",
        &[
            ("metricName", &["metric", "name"]),
            ("metricSelector", &["metric", "selector"]),
            ("targetValue", &["target", "value"]),
            ("targetAverageValue", &["target", "averageValue"]),
        ],
    ),
];

/// Decodes the metrics in an annotation, using `convert` to convert each source from v1 to v2.
pub(super) fn decode_metrics(metrics: &Value, convert: fn(&Map, &FieldMapping) -> Map) -> Vec<Value> {
    let decode = |metric: &Value| {
        let metric = metric.as_object()?;
        let kind = string(metric, "type");
        let (_, source_field, mapping) = SOURCES.iter().find(|(name, _, _)| *name == kind)?;
        let source = convert(object(metric, source_field)?, mapping);
        let source_field: &str = source_field;
        Some(json!({"type": kind, source_field: (Value::Object(source))}))
    };
    metrics.as_array().unwrap_or_default().iter().filter_map(decode).collect()
}

pub(super) fn source_to_v2(v1: &Map, mapping: &FieldMapping) -> Map {
    let mut v2 = map_fields(v1, mapping.iter().map(|(name, path)| (*name, *path)));
    let has = |name: &str| object(&v2, "target").is_some_and(|target| target.get(name).is_some());
    // An average takes precedence, because v1 always includes the value.
    let kind = match (has("averageUtilization"), has("averageValue")) {
        (true, _) => "Utilization",
        (false, true) => "AverageValue",
        (false, false) => "Value",
    };
    if let Value::Object(target) = v2.get_or_insert_with("target", || Value::Object(Map::new())) {
        target.insert("type", kind);
        if kind == "AverageValue" {
            target.remove("value");
        }
    }
    v2
}

/// Returns the v1 status field that corresponds to a v1 spec field: `targetValue` → `currentValue`.
fn status_field_name(name: &str) -> String {
    match name.strip_prefix("target") {
        Some("") | None => name.to_owned(),
        Some(rest) => format!("current{rest}"),
    }
}

pub(super) fn status_to_v2(v1: &Map, mapping: &FieldMapping) -> Map {
    let mut v2 = Map::new();
    for (name, path) in mapping {
        if let Some(value) = v1.get(&status_field_name(name)).filter(|value| !value.is_null()) {
            set_path(&mut v2, &current_path(path), value.clone());
        }
    }
    v2
}

fn current_path<'a>(path: &[&'a str]) -> Vec<&'a str> {
    path.iter().map(|part| if *part == "target" { "current" } else { *part }).collect()
}

fn map_fields<'a>(v1: &Map, mapping: impl Iterator<Item = (&'a str, &'a [&'a str])>) -> Map {
    let mut v2 = Map::new();
    for (name, path) in mapping {
        if let Some(value) = v1.get(name).filter(|value| !value.is_null()) {
            set_path(&mut v2, path, value.clone());
        }
    }
    v2
}

fn set_path(map: &mut Map, path: &[&str], value: Value) {
    match path {
        [] => {}
        [last] => drop(map.insert(*last, value)),
        [first, rest @ ..] => {
            if let Value::Object(inner) = map.get_or_insert_with(first, || Value::Object(Map::new())) {
                set_path(inner, rest, value);
            }
        }
    }
}

fn get_path<'a>(map: &'a Map, path: &[&str]) -> Option<&'a Value> {
    let (first, rest) = path.split_first()?;
    let value = rest.iter().try_fold(map.get(first)?, |value, name| value.get(name))?;
    Some(value).filter(|value| !value.is_null())
}

/// Encodes a v2 metric as v1 JSON.
pub(super) fn encode_metric(metric: &Map, encode: fn(&Map, &str, &FieldMapping) -> String) -> Option<String> {
    let kind = string(metric, "type");
    let (_, source_field, mapping) = SOURCES.iter().find(|(name, _, _)| *name == kind)?;
    Some(format!("{{\"type\":\"{kind}\",\"{source_field}\":{}}}", encode(object(metric, source_field)?, kind, mapping)))
}

fn encode_object(fields: impl Iterator<Item = (String, String)>) -> String {
    let fields: Vec<String> = fields.map(|(name, value)| format!("\"{name}\":{value}")).collect();
    format!("{{{}}}", fields.join(","))
}

pub(super) fn encode_source(source: &Map, kind: &str, mapping: &FieldMapping) -> String {
    encode_object(mapping.iter().filter_map(|(name, path)| {
        let value = match get_path(source, path) {
            Some(value) if *name == "target" => encode_reference(value),
            Some(value) => value.to_string(),
            // An Object metric always has a `targetValue` in v1.
            None if kind == "Object" && *name == "targetValue" => "\"0\"".to_owned(),
            None => return None,
        };
        Some(((*name).to_owned(), value))
    }))
}

pub(super) fn encode_status(source: &Map, kind: &str, mapping: &FieldMapping) -> String {
    encode_object(mapping.iter().filter_map(|(name, path)| {
        let value = match get_path(source, &current_path(path)) {
            Some(value) if *name == "target" => encode_reference(value),
            Some(value) => value.to_string(),
            None if kind != "External" && name.ends_with("AverageValue") => "\"0\"".to_owned(),
            None if matches!(kind, "Object" | "External") && *name == "targetValue" => "\"0\"".to_owned(),
            None => return None,
        };
        Some((status_field_name(name), value))
    }))
}

fn encode_reference(reference: &Value) -> String {
    let field = |name: &'static str| Some((name.to_owned(), reference.get(name)?.to_string()));
    encode_object(["kind", "name", "apiVersion"].into_iter().filter_map(field))
}

pub(super) fn encode_condition(condition: &Map) -> String {
    let always = |name: &str| matches!(name, "type" | "status" | "lastTransitionTime");
    let field = |name: &'static str| match condition.get(name) {
        Some(value) => Some((name.to_owned(), value.to_string())),
        None => always(name).then(|| (name.to_owned(), "null".to_owned())),
    };
    encode_object(["type", "status", "lastTransitionTime", "reason", "message"].into_iter().filter_map(field))
}

/// Encodes the behavior with the field names of the internal Go type, which has no JSON tags.
pub(super) fn encode_behavior(behavior: &Map) -> String {
    let number = |map: &Map, name: &str| map.get(name).unwrap_or(&Value::Null).to_string();
    let policy = |policy: &Map| {
        let field = |name: &str| (capitalize(name), number(policy, name));
        encode_object(["type", "value", "periodSeconds"].map(field).into_iter())
    };
    let rules = |rules: &Map| {
        let policies: Vec<String> = items(rules, "policies").map(|(_, item)| policy(item)).collect();
        let policies = if policies.is_empty() { "null".to_owned() } else { format!("[{}]", policies.join(",")) };
        let field = |name: &str| (capitalize(name), number(rules, name));
        let [window, select, tolerance] = ["stabilizationWindowSeconds", "selectPolicy", "tolerance"].map(field);
        encode_object([window, select, (capitalize("policies"), policies), tolerance].into_iter())
    };
    let field = |name: &str| (capitalize(name), object(behavior, name).map_or_else(|| "null".to_owned(), rules));
    encode_object(["scaleUp", "scaleDown"].map(field).into_iter())
}

fn capitalize(name: &str) -> String {
    let mut letters = name.chars();
    letters.next().map(|first| first.to_ascii_uppercase().to_string() + letters.as_str()).unwrap_or_default()
}

pub(super) fn uncapitalize(name: &str) -> String {
    let mut letters = name.chars();
    letters.next().map(|first| first.to_ascii_lowercase().to_string() + letters.as_str()).unwrap_or_default()
}

/// Renames all keys recursively and drops null fields.
pub(super) fn rename_keys(value: &Value, name: fn(&str) -> String) -> Value {
    match value {
        Value::Object(map) => {
            let kept = map.iter().filter(|(_, value)| !value.is_null());
            Value::Object(kept.map(|(key, value)| (name(key), rename_keys(value, name))).collect())
        }
        Value::Array(items) => Value::Array(items.iter().map(|item| rename_keys(item, name)).collect()),
        other => other.clone(),
    }
}
