//! Reads and writes objects as JSON, and gives CRDs a field that no release knows.

use kube::Client;
use serde_json::{Value, json};

pub(crate) const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
pub(crate) const INSTALLED_BY: &str = "cluster.openmcp.cloud/installed-by";
/// Stands for a field that a later release adds to a spec. It is a map of strings.
const LATER_FIELD: &str = "laterField";
const SPEC_SCHEMA: &str = "/schema/openAPIV3Schema/properties/spec";

pub(crate) async fn get(client: &Client, path: &str) -> Value {
    client.request(http::Request::get(path).body(Vec::new()).expect("a valid request")).await.expect(path)
}

pub(crate) async fn create(client: &Client, path: &str, object: &Value) -> Result<(), String> {
    write(client, "POST", path, "application/json", object).await
}

pub(crate) async fn patch(client: &Client, path: &str, patch: &Value) -> Result<(), String> {
    write(client, "PATCH", path, "application/merge-patch+json", patch).await
}

/// Adds [`LATER_FIELD`] to every version of a CRD, and returns the new versions.
pub(crate) async fn add_later_field(client: &Client, name: &str) -> Value {
    let path = format!("{CRDS}/{name}");
    let mut versions = get(client, &path).await["spec"]["versions"].take();
    for version in versions.as_array_mut().expect("versions") {
        let spec = version.pointer_mut(SPEC_SCHEMA).expect(name);
        spec["properties"][LATER_FIELD] = json!({"type": "object", "additionalProperties": {"type": "string"}});
    }
    assert_eq!(patch(client, &path, &json!({"spec": {"versions": versions}})).await, Ok(()));
    versions
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

/// Sends a write that fails if the server would prune a field.
async fn write(client: &Client, method: &str, path: &str, content_type: &str, body: &Value) -> Result<(), String> {
    let request = http::Request::builder().method(method).uri(format!("{path}?fieldValidation=Strict"));
    let request = request.header("content-type", content_type).body(body.to_string().into()).expect("a valid request");
    client.request_text(request).await.map(drop).map_err(|error| format!("{method} {path}: {error}"))
}
