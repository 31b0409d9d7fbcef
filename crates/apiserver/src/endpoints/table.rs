//! Builds the `meta.k8s.io` Tables that `kubectl get` prints.

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_str;
use jiff::Timestamp;

use crate::builtin::since;
use crate::registry::{Column, RegisteredResource};
use allotment_machinery::jsonpath::JsonPath;

/// The length of text in a row after which its further cells are empty.
const MAX_ROW_BYTES: usize = 1 << 20;

/// Builds a Table. `columns` is `None` if the client already has them.
pub(super) fn table(version: &str, metadata: Value, columns: Option<Value>, rows: Vec<Value>) -> Value {
    let version = format!("meta.k8s.io/{version}");
    let columns = columns.unwrap_or(Value::Null);
    json!({
        "kind": "Table", "apiVersion": version, "metadata": metadata, "columnDefinitions": columns, "rows": rows
    })
}

/// Returns whether a built-in kind uses the default columns. kube-apiserver then returns null rows for an empty list.
pub(super) fn has_default_columns(resource: &RegisteredResource) -> bool {
    let plain = ["Name", "Created At"];
    !resource.kind.custom && resource.version().columns.iter().map(|column| column.name.as_str()).eq(plain)
}

/// Returns the column definitions and the cells of a Scale.
pub(super) fn scale(scale: &Map, now: Timestamp) -> (Value, Vec<Value>) {
    let field = |parent: &str, name: &str| scale.get(parent)?.get(name);
    let replicas = |parent| Value::from(field(parent, "replicas").and_then(Value::as_i64).unwrap_or(0));
    let age = since(field("metadata", "creationTimestamp"), now).unwrap_or_default();
    let columns = [("Name", "string"), ("Desired", "integer"), ("Available", "integer"), ("Age", "string")]
        .map(|(name, kind)| json!({"name": name, "type": kind, "format": "", "description": "", "priority": 0}));
    let name = metadata_str(scale, "name").unwrap_or_default();
    (Value::Array(columns.into()), vec![name.into(), replicas("spec"), replicas("status"), age.into()])
}

/// Returns a resource's column definitions.
pub(super) fn columns(resource: &RegisteredResource) -> Value {
    let columns = resource.version().columns.iter().map(|column| {
        json!({
            "name": (column.name.as_str()), "type": (column.kind.as_str()), "format": (column.format.as_str()),
            "description": (column.description.as_str()), "priority": (column.priority)
        })
    });
    Value::Array(columns.collect())
}

/// Returns an object's cells, one per column.
pub(super) fn cells(resource: &RegisteredResource, object: &Map, now: Timestamp) -> Vec<Value> {
    if let Some(cells) = resource.kind.strategy.cells(object, now) {
        return cells;
    }
    // Each of a CRD's many columns can select the whole object.
    let mut remaining = MAX_ROW_BYTES;
    let bounded = |column| {
        let value = if remaining > 0 { cell(column, resource.kind.custom, object, now) } else { Value::Null };
        remaining = remaining.saturating_sub(value.as_str().map_or(0, str::len));
        value
    };
    resource.version().columns.iter().map(bounded).collect()
}

fn cell(column: &Column, custom: bool, object: &Map, now: Timestamp) -> Value {
    if column.format == "name" && column.json_path == ".metadata.name" {
        return Value::from(metadata_str(object, "name").unwrap_or_default());
    }
    let Ok(path) = column.json_path.parse::<JsonPath>() else { return Value::Null };
    let root = Value::Object(object.clone());
    let found = path.find(&root);
    match (column.kind.as_str(), found.as_slice()) {
        (_, [] | [Value::Null]) => Value::Null,
        ("integer", [Value::Number(number)]) if number.is_integer() => Value::Number(number.clone()),
        ("number", [Value::Number(number)]) => Value::Number(number.clone()),
        ("boolean", [Value::Bool(value)]) => Value::Bool(*value),
        ("integer" | "number" | "boolean", _) => Value::Null,
        // Built-in kinds print the timestamp rather than an age.
        ("date", [Value::String(text)]) if !custom => Value::from(text.as_str()),
        ("date", [value]) => Value::from(since(Some(value), now).unwrap_or_else(|| "<invalid>".to_owned())),
        ("date", _) => Value::Null,
        (_, [Value::String(text)]) => Value::from(text.as_str()),
        (_, many) => Value::from(many.iter().map(|value| plain(value)).collect::<Vec<_>>().join(" ")),
    }
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
