//! Renders paths and operations as OpenAPI v2 or v3.

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};

use super::names::{META, SpecVersion};
use super::operations::{Operation, PathItem, RequestBody};
use super::parameters::Parameter;

/// The default response media types.
const MEDIA: &[&str] = &["application/json", "application/yaml"];
/// The response media types of operations that support watch.
const WATCH_MEDIA: &[&str] = &["application/json", "application/yaml", "application/json;stream=watch"];
/// The patch media types. Strategic merge patch must be last.
const PATCHES: &[&str] = &[
    "application/apply-patch+yaml",
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
];

/// Renders a path item. Parameters that all its operations share are listed once, on the path.
pub(super) fn path_item(spec: SpecVersion, item: &PathItem) -> Value {
    let shared = shared_parameters(&item.operations);
    let mut out = Map::new();
    if !shared.is_empty() {
        out.insert("parameters", shared.iter().map(|parameter| parameter.render(spec)).collect::<Vec<_>>());
    }
    for operation in &item.operations {
        out.insert(operation.method, render(spec, operation, &shared));
    }
    Value::Object(out)
}

fn shared_parameters(operations: &[Operation]) -> Vec<Parameter> {
    let Some((first, rest)) = operations.split_first() else { return Vec::new() };
    let is_shared = |parameter: &&Parameter| rest.iter().all(|other| other.parameters.contains(parameter));
    first.parameters.iter().filter(is_shared).copied().collect()
}

fn render(spec: SpecVersion, operation: &Operation, shared: &[Parameter]) -> Value {
    let mut out = Map::new();
    out.insert("description", operation.description.as_str());
    out.insert("operationId", operation.id.as_str());
    out.insert("tags", vec![Value::from(operation.tag.as_str())]);
    if let Some((action, gvk)) = &operation.target {
        out.insert("x-kubernetes-action", *action);
        out.insert(
            "x-kubernetes-group-version-kind",
            json!({
                "group": (gvk.group.as_str()), "version": (gvk.version.as_str()),
                "kind": (gvk.kind.as_str())
            }),
        );
    }
    let specific = operation.parameters.iter().filter(|parameter| !shared.contains(parameter));
    let mut parameters: Vec<Value> = specific.map(|parameter| parameter.render(spec)).collect();
    let media = match &operation.media {
        Some(only) => std::slice::from_ref(only),
        None if operation.watches => WATCH_MEDIA,
        None => MEDIA,
    };
    match spec {
        SpecVersion::V2 => {
            let strings = |strings: &[&str]| strings.iter().map(|text| Value::from(*text)).collect::<Vec<_>>();
            let consumes = match &operation.body {
                Some(RequestBody::Patch { strategic }) => patches(*strategic),
                _ if operation.target.is_some() => body_media(operation),
                // Endpoints that return a string have no request body.
                _ if operation.response_schema.is_none() => &[],
                _ => media,
            };
            out.insert("schemes", strings(&["https"]));
            if !consumes.is_empty() {
                out.insert("consumes", strings(consumes));
            }
            out.insert("produces", strings(media));
            if let Some(body) = &operation.body {
                parameters.insert(0, body_parameter(body));
            }
        }
        SpecVersion::V3 => {
            if let Some(body) = &operation.body {
                out.insert("requestBody", request_body(body, body_media(operation)));
            }
        }
    }
    if !parameters.is_empty() {
        out.insert("parameters", parameters);
    }
    out.insert("responses", responses(spec, operation, media));
    Value::Object(out)
}

/// Returns the media types of request bodies other than patches.
fn body_media(operation: &Operation) -> &'static [&'static str] {
    if operation.custom { MEDIA } else { &["*/*"] }
}

fn patches(strategic: bool) -> &'static [&'static str] {
    if strategic { PATCHES } else { &PATCHES[..PATCHES.len() - 1] }
}

fn reference(spec: SpecVersion, schema: &str) -> Value {
    json!({"$ref": (spec.reference(schema))})
}

fn body_parameter(body: &RequestBody) -> Value {
    let (schema, required) = schema_of(body);
    let mut out = Map::new();
    out.insert("in", "body");
    out.insert("name", "body");
    if required {
        out.insert("required", true);
    }
    out.insert("schema", reference(SpecVersion::V2, &schema));
    Value::Object(out)
}

fn request_body(body: &RequestBody, media: &'static [&'static str]) -> Value {
    let (schema, required) = schema_of(body);
    let media = match body {
        RequestBody::Patch { strategic } => patches(*strategic),
        RequestBody::Object(_) | RequestBody::Options(_) => media,
    };
    let mut out = Map::new();
    out.insert("content", content(media, &reference(SpecVersion::V3, &schema)));
    if required {
        out.insert("required", true);
    }
    Value::Object(out)
}

fn schema_of(body: &RequestBody) -> (String, bool) {
    match body {
        RequestBody::Object(schema) => (schema.clone(), true),
        RequestBody::Options(schema) => (schema.clone(), false),
        RequestBody::Patch { .. } => (format!("{META}.Patch"), true),
    }
}

fn content(media: &[&str], schema: &Value) -> Value {
    let content: Map = media.iter().map(|name| ((*name).to_owned(), json!({"schema": (schema.clone())}))).collect();
    Value::Object(content)
}

fn responses(spec: SpecVersion, operation: &Operation, media: &[&str]) -> Value {
    let schema = match &operation.response_schema {
        Some(schema) => reference(spec, schema),
        None => json!({"type": "string"}),
    };
    let mut out = Map::new();
    for (code, description) in operation.success_codes {
        let response = match spec {
            SpecVersion::V2 => json!({"description": (*description), "schema": (schema.clone())}),
            SpecVersion::V3 => json!({"description": (*description), "content": (content(media, &schema))}),
        };
        out.insert(code.to_string(), response);
    }
    out.insert("401", json!({"description": "Unauthorized"}));
    Value::Object(out)
}
