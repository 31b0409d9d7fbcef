//! Maintains the `Available` condition of APIServices (`k8s.io/kube-aggregator/pkg/controllers/status`).
//!
//! The server does not proxy to aggregated API servers, so an APIService that names a Service is never available.

use std::sync::Arc;

use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_store::Resource;

use super::client::{Client, Object, ReconcileError};
use super::graph::ObjectKey;
use crate::builtin::local_api_service_condition;

/// The storage resource of APIServices.
pub(super) const RESOURCE: &str = "apiservices.apiregistration.k8s.io";

/// Updates the conditions of all of a tenant's APIServices. A cluster has only a few.
pub(super) async fn update_conditions(client: &Client) -> Result<(), ReconcileError> {
    let (entries, _) = client.list(&Resource::new("apiservices", "apiregistration.k8s.io"), None, 0).await?;
    for api_service in entries.into_iter().filter_map(Object::read) {
        let desired = match api_service.content.get("spec").and_then(|spec| spec.get("service")) {
            Some(reference) => unavailable(client, reference).await?,
            None => local_api_service_condition(&client.now()),
        };
        set_condition(client, &api_service, desired).await?;
    }
    Ok(())
}

/// Returns the condition of an APIService that names the Service `reference`.
async fn unavailable(client: &Client, reference: &Value) -> Result<Value, ReconcileError> {
    let text = |field: &str| reference.get(field).and_then(Value::as_str).unwrap_or_default();
    let (namespace, name) = (text("namespace"), text("name"));
    let key =
        ObjectKey { resource: Resource::new("services", ""), namespace: Arc::from(namespace), name: Arc::from(name) };
    let (reason, problem) = match client.entry(&key).await? {
        None => ("ServiceNotFound", "is not present"),
        Some(_) => {
            ("FailedDiscoveryCheck", "is not called, because this server does not proxy to aggregated API servers")
        }
    };
    Ok(json!({
        "type": "Available", "status": "False", "lastTransitionTime": (client.now()), "reason": reason,
        "message": (format!("service/{name} in {namespace:?} {problem}"))
    }))
}

/// Stores the condition if it has changed. `lastTransitionTime` changes only with the status.
async fn set_condition(client: &Client, api_service: &Object, mut desired: Value) -> Result<(), ReconcileError> {
    let mut content = api_service.content.clone();
    let Some(status) = content.object_mut("status") else { return Ok(()) };
    let Value::Array(conditions) = status.get_or_insert_with("conditions", || Value::Array(Vec::new())) else {
        return Ok(());
    };
    match conditions.iter_mut().find(|condition| condition.get("type") == desired.get("type")) {
        None => conditions.push(desired),
        Some(current) => {
            let since = current.get("lastTransitionTime").filter(|_| current.get("status") == desired.get("status"));
            if let (Some(since), Some(desired)) = (since, desired.as_object_mut()) {
                desired.insert("lastTransitionTime", since.clone());
            }
            *current = desired;
        }
    }
    if content == api_service.content { Ok(()) } else { client.update(api_service, content).await }
}
