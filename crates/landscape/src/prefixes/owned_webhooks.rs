//! The warnings about an API group owner's webhooks that need the contents of a logical cluster.

use allotment_apiserver::status::ApiError;
use allotment_fields::Fields as _;
use allotment_machinery::json::{self, Value};
use allotment_store::{Key, Resource, Store, Tenant};

/// Warns about the first webhook whose Service is missing or selects Pods, because a shared logical cluster runs none.
pub(super) async fn warnings(
    store: &dyn Store,
    cluster: &Tenant,
    configuration: &Value,
) -> Result<Vec<String>, ApiError> {
    for (index, webhook) in configuration.list("webhooks").iter().enumerate() {
        if !webhook.has("clientConfig.service") {
            continue;
        }
        let key = Key {
            tenant: cluster.clone(),
            resource: Resource::new("services", ""),
            namespace: webhook.text("clientConfig.service.namespace").into(),
            name: webhook.text("clientConfig.service.name").into(),
        };
        let entry = store.get(&key).await.map_err(|error| ApiError::unavailable(error.to_string()))?;
        let service = entry.and_then(|entry| json::parse(&entry.body()).ok());
        if service.is_none_or(|service| selects_pods(&service)) {
            return Ok(vec![format!(
                "webhooks[{index}].clientConfig.service: this cluster runs no Pods, so a Service's selector has no \
                 effect; set clientConfig.url, or create a Service with the type ExternalName or your own EndpointSlice"
            )]);
        }
    }
    Ok(Vec::new())
}

fn selects_pods(service: &Value) -> bool {
    service.has("spec.selector") && service.text("spec.type") != "ExternalName"
}
