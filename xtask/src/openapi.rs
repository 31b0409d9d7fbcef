//! Checks that our OpenAPI schemas and operations match the published Kubernetes documents for every kind that both
//! serve.
//!
//! [`normalize`] and [`compare`] remove the allowed differences. Any other difference fails the check.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use serde_json::{Map, Value};

use crate::assets;
use crate::generate;
use crate::run::{info, output};
use crate::server::{Server, build};

const UNSUPPORTED_MEDIA_TYPES: &[&str] = &[
    "application/apply-patch+cbor",
    "application/cbor",
    "application/cbor-seq",
    "application/vnd.kubernetes.protobuf",
    "application/vnd.kubernetes.protobuf;stream=watch",
];
/// Parameters for unsafe deletion and sharded lists.
const UNSUPPORTED_PARAMETERS: &[&str] = &["ignoreStoreReadErrorWithClusterBreakingPotential", "shardSelector"];
/// Schemas that list every API group on the server.
const SHARED_SCHEMAS: &[&str] = &["DeleteOptions", "WatchEvent"];
const MAX_PRINTED_DIFFERENCES: usize = 40;

/// Compares the documents of all groups that Kubernetes also has.
pub(crate) fn check() -> Result<()> {
    let assets = assets::install()?;
    let (_, kubectl) = assets.kubectl.last().context("no kubectl is installed")?;
    let published = generate::kubernetes_sources()?.join("api/openapi-spec");
    let server = Server::start(&build()?, "openapi")?;
    let get = |path: &str| -> Result<Value> {
        let mut command = Command::new(kubectl);
        command.arg("--kubeconfig").arg(&server.kubeconfig).args(["get", "--raw", path]);
        serde_json::from_str(&output(&mut command)?).with_context(|| format!("{path} is not valid JSON"))
    };
    let mut differences = Vec::new();
    let index = get("/openapi/v3")?;
    let mut compared = 0;
    for (path, entry) in index["paths"].as_object().context("the index has no paths")? {
        let Some(file) = published_file(&published.join("v3"), path) else { continue };
        let ours = get(entry["serverRelativeURL"].as_str().context("an entry has no URL")?)?;
        compare(path, ours, read(&file)?, &mut differences);
        compared += 1;
    }
    compare("v2", get("/openapi/v2")?, inline_parameters(read(&published.join("swagger.json"))?), &mut differences);
    if compared == 0 {
        bail!("no document in the index has a Kubernetes counterpart: {index}");
    }
    info(&format!("compared {} documents with Kubernetes", compared + 1));
    if differences.is_empty() {
        return Ok(());
    }
    differences.iter().take(MAX_PRINTED_DIFFERENCES).for_each(|difference| info(difference));
    bail!("{} differences from Kubernetes' documents", differences.len())
}

fn read(path: &Path) -> Result<Value> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    serde_json::from_str(&text).with_context(|| format!("{} is not valid JSON", path.display()))
}

/// Returns the published file for `path`, or `None` if Kubernetes has no such group.
fn published_file(dir: &Path, path: &str) -> Option<PathBuf> {
    let names = [path.replace('/', "__"), path.replacen('/', "__", 1), path.replace('/', "_")];
    let files = names.iter().map(|name| dir.join(format!("{name}_openapi.json")));
    files.into_iter().find(|file| file.is_file())
}

/// Inlines the shared parameters of an OpenAPI v2 document.
fn inline_parameters(mut document: Value) -> Value {
    let shared = document.as_object_mut().and_then(|map| map.remove("parameters")).unwrap_or_default();
    fn walk(value: Value, shared: &Value) -> Value {
        match value {
            Value::Object(map) => {
                let target = map.get("$ref").and_then(Value::as_str);
                match target.and_then(|target| target.strip_prefix("#/parameters/")) {
                    Some(name) => shared[name].clone(),
                    None => Value::Object(map.into_iter().map(|(name, value)| (name, walk(value, shared))).collect()),
                }
            }
            Value::Array(items) => Value::Array(items.into_iter().map(|item| walk(item, shared)).collect()),
            other => other,
        }
    }
    walk(document, &shared)
}

/// Returns true for keywords that may differ.
fn is_ignored(name: &str) -> bool {
    // We write our own descriptions of operations and lists, and the published documents omit enums.
    matches!(name, "description" | "enum")
}

/// Removes the parts of a document that may differ.
fn normalize(name: &str, value: Value) -> Value {
    match value {
        Value::Object(map) => {
            let is_properties = name == "properties";
            let map: Map<String, Value> = map
                .into_iter()
                .filter(|(name, value)| is_properties && value.is_object() || !is_ignored(name))
                .filter(|(name, _)| !UNSUPPORTED_MEDIA_TYPES.contains(&name.as_str()))
                .map(|(name, value)| {
                    let value = normalize(&name, value);
                    (name, value)
                })
                .collect();
            // A `$ref` is wrapped in `allOf` only if it has sibling keywords.
            match map.get("allOf").and_then(Value::as_array).map(Vec::as_slice) {
                Some([only]) if map.len() == 1 => only.clone(),
                _ => Value::Object(map),
            }
        }
        Value::Array(items) => {
            let unsupported = |item: &Value| {
                item.as_str().is_some_and(|media| UNSUPPORTED_MEDIA_TYPES.contains(&media))
                    || name == "parameters"
                        && item["name"].as_str().is_some_and(|name| UNSUPPORTED_PARAMETERS.contains(&name))
            };
            let mut items: Vec<Value> =
                items.into_iter().filter(|item| !unsupported(item)).map(|item| normalize("", item)).collect();
            if matches!(name, "parameters" | "consumes" | "produces") {
                items.sort_by_key(Value::to_string);
            }
            Value::Array(items)
        }
        other => other,
    }
}

fn compare(path: &str, ours: Value, upstream: Value, differences: &mut Vec<String>) {
    let (mut ours, mut upstream) = (normalize("", ours), normalize("", upstream));
    for document in [&mut ours, &mut upstream] {
        if let Some(map) = document.as_object_mut() {
            map.remove("info");
        }
        for schemas in ["/components/schemas", "/definitions"] {
            for name in SHARED_SCHEMAS {
                let name = format!("{schemas}/io.k8s.apimachinery.pkg.apis.meta.v1.{name}");
                if let Some(schema) = document.pointer_mut(&name).and_then(Value::as_object_mut) {
                    schema.remove("x-kubernetes-group-version-kind");
                }
            }
        }
    }
    for pointer in ["/paths", "/components/schemas", "/definitions"] {
        keep_common(pointer, &mut ours, &mut upstream);
    }
    diff(path, &ours, &upstream, differences);
}

/// Removes the entries under `pointer` that only one document has.
fn keep_common(pointer: &str, ours: &mut Value, upstream: &mut Value) {
    let names = |document: &Value| -> Vec<String> {
        document.pointer(pointer).and_then(Value::as_object).into_iter().flat_map(Map::keys).cloned().collect()
    };
    let (left, right) = (names(ours), names(upstream));
    for (document, other) in [(ours, right), (upstream, left)] {
        if let Some(map) = document.pointer_mut(pointer).and_then(Value::as_object_mut) {
            map.retain(|name, _| other.contains(name));
        }
    }
}

fn diff(path: &str, ours: &Value, upstream: &Value, differences: &mut Vec<String>) {
    match (ours, upstream) {
        (Value::Object(left), Value::Object(right)) => {
            for (name, value) in left {
                match right.get(name) {
                    Some(other) => diff(&format!("{path} {name}"), value, other, differences),
                    None => differences.push(format!("{path} {name}: only in Allotment: {value}")),
                }
            }
            for (name, value) in right.iter().filter(|(name, _)| !left.contains_key(*name)) {
                differences.push(format!("{path} {name}: only in Kubernetes: {value}"));
            }
        }
        _ if ours == upstream || is_namespace_deletion(path) => {}
        _ => differences.push(format!("{path}: {ours} in Allotment, {upstream} in Kubernetes")),
    }
}

/// Matches the response to a namespace deletion. Kubernetes documents a Status, but both servers return the Namespace.
fn is_namespace_deletion(path: &str) -> bool {
    path.contains(" /api/v1/namespaces/{name} delete responses ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn diff_schemas(ours: Value, upstream: Value) -> Vec<String> {
        let mut differences = Vec::new();
        let schema = |schema: Value| json!({"components": {"schemas": {"A": schema}}});
        compare("d", schema(ours), schema(upstream), &mut differences);
        differences
    }

    #[test]
    fn ignores_only_descriptions_and_ref_wrapping() {
        let wrapped = json!({"properties": {"a": {"allOf": [{"$ref": "#/b"}], "description": "Theirs."}}});
        assert_eq!(diff_schemas(json!({"properties": {"a": {"$ref": "#/b"}}}), wrapped), Vec::<String>::new());
        let described = json!({"properties": {"description": {"type": "string"}}});
        assert_eq!(diff_schemas(json!({"properties": {}}), described).len(), 1, "a property can be named description");
        assert_eq!(diff_schemas(json!({"type": "object"}), json!({"type": "string"})).len(), 1);
        assert_eq!(diff_schemas(json!({"required": ["a"]}), json!({})).len(), 1);
    }
}
