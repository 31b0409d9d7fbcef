//! Keeps the priority levels and FlowSchemas that a shared cluster has for the owners of webhooks.

use allotment_core::api_groups::FLOW_CONTROL_LABEL;
use allotment_fields::Fields as _;
use allotment_framework::{DesiredObject, is_not_found};
use k8s_openapi::api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::Value;

use super::rbac::MANAGER;
use super::released::skip_stale;

/// Makes `desired` the platform's only flow control objects in the cluster.
pub(crate) async fn replace(cluster: &Client, desired: &[Value]) -> kube::Result<()> {
    // kube-apiserver ignores a FlowSchema whose level is missing, so neither kind has to wait for the other.
    replace_kind(cluster, &ApiResource::erase::<PriorityLevelConfiguration>(&()), desired).await?;
    replace_kind(cluster, &ApiResource::erase::<FlowSchema>(&()), desired).await
}

async fn replace_kind(cluster: &Client, resource: &ApiResource, desired: &[Value]) -> kube::Result<()> {
    let api = Api::<DynamicObject>::all_with(cluster.clone(), resource);
    let mut unclaimed = match api.list(&ListParams::default().labels(FLOW_CONTROL_LABEL)).await {
        // A server without this API has no seats to divide.
        Err(error) if is_not_found(&error) => return Ok(()),
        listed => listed?.items,
    };
    for object in desired.iter().filter(|object| object.text("kind") == resource.kind) {
        let desired = DesiredObject { object, members: &["spec"], manager: MANAGER };
        match unclaimed.iter().position(|existing| existing.name_any() == object.text("metadata.name")) {
            Some(index) => desired.repair(&api, Some(unclaimed.swap_remove(index))).await?,
            // The object may exist without its label.
            None => desired.ensure(&api).await?,
        };
    }
    for object in unclaimed {
        skip_stale(api.delete(&object.name_any(), &DeleteParams::background()).await)?;
    }
    Ok(())
}
