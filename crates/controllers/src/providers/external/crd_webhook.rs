//! Waits for the webhook that limits a provider's permission to write CRDs, because RBAC cannot.

use std::time::Duration;

use allotment_core::providers::{CRD_WEBHOOK, WEBHOOK_CONFIGURATIONS};
use allotment_framework::with_timeout;
use k8s_openapi::api::admissionregistration::v1::ValidatingWebhookConfiguration;
use kube::{Api, Client};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Returns once the leader has installed the webhook. The embedded API server has no configuration, and needs none.
pub(super) async fn wait_until_installed(client: &Client) -> kube::Result<()> {
    let configurations = Api::<ValidatingWebhookConfiguration>::all(client.clone());
    with_timeout(async {
        while let Some(configuration) = configurations.get_opt(WEBHOOK_CONFIGURATIONS).await? {
            if configuration.webhooks.iter().flatten().any(|webhook| webhook.name == CRD_WEBHOOK) {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    })
    .await
}
