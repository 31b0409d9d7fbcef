//! Lists the webhook configurations of a shared cluster, and ends those of an API group's owner.

use allotment_core::api_groups::WebhookRemoval;
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions};
use kube::{Client, ResourceExt};
use serde_json::Value;

use super::rbac::{self, MANAGER};
use super::released::skip_stale;

/// Lists the configurations of both kinds.
pub(crate) async fn list(cluster: &Client) -> Result<Vec<Value>, kube::Error> {
    let all = ListParams::default();
    let mut configurations = rbac::list::<MutatingWebhookConfiguration>(cluster, &all).await?;
    configurations.extend(rbac::list::<ValidatingWebhookConfiguration>(cluster, &all).await?);
    Ok(configurations)
}

/// Applies a removal. Fails if the configuration has changed, so that the caller does not take it for ended.
pub(crate) async fn remove(cluster: &Client, configuration: &Value, removal: &WebhookRemoval) -> kube::Result<()> {
    let (api, configuration) = rbac::parse(cluster, configuration)?;
    let name = configuration.name_any();
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    api.patch(&name, &params, &Patch::Merge(&removal.patch)).await?;
    if !removal.deletes {
        return Ok(());
    }
    let preconditions = Preconditions { uid: configuration.uid(), resource_version: None };
    skip_stale(api.delete(&name, &DeleteParams::background().preconditions(preconditions)).await)
}
