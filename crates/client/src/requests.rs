//! Creates and updates ClusterRequests.

use allotment_api::names::NO_ROOM;
use allotment_api::nodes::names::{MAY_USE_LOCAL_NODES, REQUESTED_NODES};
use allotment_api::requests::{ExtendedClusterRequest, RequestExtensions};
use allotment_controllers::framework::is_conflict;
use anyhow::{bail, ensure};
use kube::ResourceExt;
use kube::api::{ObjectMeta, Patch, PatchParams, ValidationDirective};
use serde_json::json;

use crate::errors;
use crate::request_status;
use crate::scope::{Scope, post_params};

/// The denial of a request that can succeed once another one is deleted.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NoRoom(String);

/// Creates a request, unless one with its name and spec exists.
pub async fn create(scope: &Scope, mut desired: ExtendedClusterRequest) -> anyhow::Result<()> {
    let api = scope.api::<ExtendedClusterRequest>();
    let name = desired.name_any();
    if let Some(nodes) = desired.spec.extensions.nodes {
        // Admission sets both, except for a user who shares the controllers' identity in external mode.
        let annotations = [(REQUESTED_NODES, nodes.to_string()), (MAY_USE_LOCAL_NODES, "true".to_owned())];
        desired.annotations_mut().extend(annotations.map(|(key, value)| (key.to_owned(), value)));
    }
    if !desired.spec.extensions.mounts.is_empty() {
        desired.annotations_mut().insert(MAY_USE_LOCAL_NODES.to_owned(), "true".to_owned());
    }
    let base = &desired.spec.base;
    let extensions = &desired.spec.extensions;
    let failed = |error: kube::Error| scope.error::<ExtendedClusterRequest>(&name, &error);
    match api.create(&post_params(), &desired).await {
        Ok(created) => {
            if let Some(field) = first_difference(extensions, &created.spec.extensions) {
                scope.delete(&created).await?;
                bail!("this platform does not know the field spec.{field}; upgrade it");
            }
        }
        Err(error) if is_conflict(&error) => {
            let stored = api.get(&name).await.map_err(failed)?.spec;
            let is_same = stored.base == *base && first_difference(extensions, &stored.extensions).is_none();
            ensure!(is_same, request_status::conflict(&scope.namespace, &name, &stored.base, base));
        }
        Err(kube::Error::Api(status))
            if status.details.iter().flat_map(|it| &it.causes).any(|it| it.reason == NO_ROOM) =>
        {
            return Err(NoRoom(errors::describe(&failed(kube::Error::Api(status)))).into());
        }
        Err(error) => return Err(failed(error)),
    }
    Ok(())
}

/// Writes the fields that are set in `changes`. The UID and the resource version in `request` are preconditions.
pub async fn update(scope: &Scope, request: &ObjectMeta, changes: &RequestExtensions) -> kube::Result<()> {
    let mut metadata = json!({"uid": request.uid});
    if let Some(version) = &request.resource_version {
        metadata["resourceVersion"] = json!(version);
    }
    if let Some(nodes) = changes.nodes {
        metadata["annotations"] = json!({REQUESTED_NODES: nodes.to_string()});
    }
    let patch = Patch::Merge(json!({"metadata": metadata, "spec": changes}));
    let field_manager = post_params().field_manager;
    let field_validation = Some(ValidationDirective::Strict);
    let params = PatchParams { field_manager, field_validation, ..PatchParams::default() };
    scope
        .api::<ExtendedClusterRequest>()
        .patch(request.name.as_deref().unwrap_or_default(), &params, &patch)
        .await
        .map(drop)
}

/// Changes the `spec.nodes` of a request that has the field.
pub async fn scale(scope: &Scope, request: &ExtendedClusterRequest, nodes: i32) -> anyhow::Result<()> {
    let mut changes = RequestExtensions::default();
    changes.nodes = Some(nodes);
    let any_version = ObjectMeta { resource_version: None, ..request.metadata.clone() };
    update(scope, &any_version, &changes)
        .await
        .map_err(|error| scope.error::<ExtendedClusterRequest>(&request.name_any(), &error))
}

/// Returns the first field that is set in `desired`, and has another value in `stored`.
fn first_difference(desired: &RequestExtensions, stored: &RequestExtensions) -> Option<String> {
    let desired = json!(desired);
    let stored = json!(stored);
    desired.as_object()?.iter().find(|(field, value)| stored[field.as_str()] != **value).map(|(field, _)| field.clone())
}
