//! Tests that the generated files are current and that the CRDs are valid.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

const REGENERATE: &str = "run `cargo run -p allotment-api --example generate` and commit the result";

#[test]
fn crd_manifests_are_current() {
    let dir = root().join("deploy/crds");
    let mut expected: Vec<String> = Vec::new();
    for (file, text) in allotment_api::crds_yaml() {
        let committed = std::fs::read_to_string(dir.join(&file)).unwrap_or_default();
        assert!(committed == text, "deploy/crds/{file} is out of date: {REGENERATE}");
        expected.push(file);
    }
    expected.sort();
    let mut present: Vec<String> = std::fs::read_dir(dir)
        .expect("deploy/crds exists")
        .map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned())
        .collect();
    present.sort();
    assert_eq!(present, expected, "deploy/crds must have exactly one file per CRD: {REGENERATE}");
}

#[test]
fn reference_pages_are_current() {
    for (file, text) in allotment_api::reference_pages() {
        let committed = std::fs::read_to_string(root().join("docs/reference").join(&file)).unwrap_or_default();
        assert!(committed == text, "docs/reference/{file} is out of date: {REGENERATE}");
    }
}

/// Visits every node of a schema with its path.
fn walk(schema: &Value, path: &str, visit: &mut impl FnMut(&str, &Value)) {
    visit(path, schema);
    if let Some(properties) = schema.get("properties").and_then(Value::as_object) {
        for (name, property) in properties {
            walk(property, &format!("{path}.{name}"), visit);
        }
    }
    if let Some(items) = schema.get("items") {
        walk(items, &format!("{path}[]"), visit);
    }
    if let Some(values) = schema.get("additionalProperties").filter(|values| values.is_object()) {
        walk(values, &format!("{path}{{}}"), visit);
    }
}

#[test]
fn schemas_are_structural_and_every_field_is_described() {
    let allowed = [
        "type",
        "description",
        "properties",
        "items",
        "required",
        "enum",
        "format",
        "nullable",
        "default",
        "minimum",
        "maximum",
        "minLength",
        "maxLength",
        "minItems",
        "maxItems",
        "maxProperties",
        "pattern",
        "additionalProperties",
        "x-kubernetes-preserve-unknown-fields",
        "x-kubernetes-int-or-string",
        "x-kubernetes-map-type",
        "x-kubernetes-list-type",
        "x-kubernetes-list-map-keys",
    ];
    for crd in allotment_api::crds() {
        let crd = serde_json::to_value(crd).expect("serialises");
        for version in crd["spec"]["versions"].as_array().expect("versions") {
            let kind = crd["spec"]["names"]["kind"].as_str().expect("a kind");
            walk(&version["schema"]["openAPIV3Schema"], kind, &mut |path, node| {
                let node = node.as_object().unwrap_or_else(|| panic!("{path} is not a schema"));
                // Kubernetes allows untyped nodes only for arbitrary values and int-or-string.
                let is_open = |key: &str| node.get(key) == Some(&json!(true)) && !node.contains_key("properties");
                let untyped = is_open("x-kubernetes-int-or-string") || is_open("x-kubernetes-preserve-unknown-fields");
                let typed = node.get("type").is_some_and(Value::is_string);
                assert!(typed || untyped, "{path} has no type: {node:?}");
                for key in node.keys() {
                    assert!(
                        allowed.contains(&key.as_str()),
                        "{path} uses {key}, which structural schemas do not allow"
                    );
                }
                let is_item = path.ends_with("[]") || path.ends_with("{}");
                let described = node.get("description").and_then(Value::as_str).is_some_and(|text| !text.is_empty());
                assert!(is_item || described, "{path} has no description");
            });
        }
    }
}

#[test]
fn only_grants_and_access_requests_serve_v1() {
    for crd in allotment_api::crds() {
        let crd = serde_json::to_value(crd).expect("serialises");
        let versions: Vec<(&str, bool, bool)> = crd["spec"]["versions"]
            .as_array()
            .expect("versions")
            .iter()
            .map(|version| {
                let name = version["name"].as_str().expect("a name");
                (name, version["served"] == json!(true), version["storage"] == json!(true))
            })
            .collect();
        let serves_v1 = matches!(crd["spec"]["names"]["kind"].as_str(), Some("ClusterRequestGrant" | "AccessRequest"));
        let expect: &[_] = match crd["spec"]["group"].as_str() {
            _ if serves_v1 => &[("v1alpha1", true, true), ("v1", true, false)],
            Some(allotment_api::catalog::GROUP) => &[("v1beta1", true, true)],
            Some(allotment_api::controlplanes::names::GROUP) => &[("v1alpha4", true, true)],
            _ => &[("v1alpha1", true, true)],
        };
        assert_eq!(versions, expect, "{}", crd["metadata"]["name"]);
    }
}

#[test]
fn provider_status_preserves_unknown_fields() {
    let text = r#"{"apiVersion":"cluster.openmcp.cloud/v1alpha1","kind":"Cluster","metadata":{"name":"c"},
        "spec":{"clusterProviderRef":{"name":"p","profile":"q"},"purposes":["x"]},
        "status":{"providerStatus":{"anything":{"deep":[1,2]}}}}"#;
    let cluster: allotment_api::requests::Cluster = serde_json::from_str(text).expect("parses");
    let encoded = serde_json::to_value(&cluster).expect("serialises");
    assert_eq!(encoded["status"]["providerStatus"], json!({"anything": {"deep": [1, 2]}}));
}
