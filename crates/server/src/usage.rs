//! Publishes the usage report for `allot top` in external mode, where the platform API has no `/usage` endpoint.

use allotment_core::quota::USAGE_KEY;
use std::time::Duration;

use allotment_api::names::SYSTEM_NAMESPACE;
use allotment_apiserver::server::ApiServer;
use allotment_core::quota::USAGE_CONFIG_MAP;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use tracing::warn;

const PUBLISH_INTERVAL: Duration = Duration::from_secs(10);

/// Writes the report to its ConfigMap whenever it has changed. Runs until it is dropped.
pub(crate) async fn publish(client: Client, server: ApiServer) {
    let config_maps = Api::<ConfigMap>::namespaced(client, SYSTEM_NAMESPACE);
    let params = PatchParams::apply("allot-usage").force();
    let mut published = Vec::new();
    loop {
        if let Some(report) = server.usage_report().await.filter(|report| *report != published) {
            let data = json!({USAGE_KEY: String::from_utf8_lossy(&report)});
            let patch = Patch::Apply(
                json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": USAGE_CONFIG_MAP}, "data": data}),
            );
            match config_maps.patch(USAGE_CONFIG_MAP, &params, &patch).await {
                Ok(_) => published = report,
                Err(error) => warn!(%error, "failed to publish the storage usage, retrying"),
            }
        }
        tokio::time::sleep(PUBLISH_INTERVAL).await;
    }
}
