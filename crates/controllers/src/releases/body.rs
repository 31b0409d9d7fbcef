//! Renders the request body for a manifest.

use allotment_api::releases::names::GROUP;
use allotment_core::releases::apply::Task;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

use super::jobs::take_ttl;

/// Metadata that an exported object carries. The URL determines the namespace.
pub(super) const IGNORED_METADATA: [&str; 6] =
    ["namespace", "uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"];

/// Returns the manifest without the fields that belong to the server or to a controller, and without a Job's TTL.
pub(super) fn render_body(task: &Task) -> Result<Value, serde_json::Error> {
    let mut object: Map<String, Value> = serde_json::from_slice(task.manifest.json())?;
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata.retain(|field, _| !IGNORED_METADATA.contains(&field.as_str()));
    }
    if object.get("aggregationRule").is_some_and(Value::is_object) {
        object.remove("rules");
    }
    if task.id.is(GROUP, "ClusterOperator") {
        // The manifest's status lists the versions to wait for. OpenShift's CRD requires the empty spec.
        object.remove("status");
        object.insert("spec".to_owned(), Map::new().into());
    }
    if task.id.is("", "Secret") {
        fold_string_data(&mut object);
    }
    if task.is_job() {
        take_ttl(&mut object);
    }
    Ok(object.into())
}

/// Moves `stringData` into `data`. The server does not track who owns the keys that it converts itself.
fn fold_string_data(secret: &mut Map<String, Value>) {
    let Some(Value::Object(strings)) = secret.get("stringData").cloned() else { return };
    let data = secret.entry("data").or_insert(Value::Null);
    if data.is_null() || data.is_object() {
        for (key, value) in strings {
            data[key] = value.as_str().map_or_else(|| value.clone(), |text| STANDARD.encode(text).into());
        }
        secret.remove("stringData");
    }
}
