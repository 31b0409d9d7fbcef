//! Creates and updates ClusterRequests.

use allotment_api::names::NO_ROOM;
use allotment_api::nodes::names::{MAY_USE_LOCAL_NODES, REQUESTED_NODES};
use allotment_api::requests::{ClusterRequest, ClusterRequestSpec};
use allotment_framework::is_conflict;
use anyhow::{bail, ensure};
use kube::ResourceExt;
use kube::api::{ObjectMeta, Patch, PatchParams, ValidationDirective};
use serde::Serialize;
use serde_json::json;

use crate::calls::errors;
use crate::calls::scope::{Scope, post_params};
use crate::clusters::request_spec::differing_fields;
use crate::clusters::request_status;

/// The denial of a request that can succeed once another one is deleted.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NoRoom(String);

/// Creates a request, unless one with its name and spec exists.
pub async fn create(scope: &Scope, mut desired: ClusterRequest) -> anyhow::Result<()> {
    let api = scope.api::<ClusterRequest>();
    let name = desired.name_any();
    if let Some(nodes) = desired.spec.nodes {
        // Admission sets both, except for a user who shares the controllers' identity in external mode.
        let annotations = [(REQUESTED_NODES, nodes.to_string()), (MAY_USE_LOCAL_NODES, "true".to_owned())];
        desired.annotations_mut().extend(annotations.map(|(key, value)| (key.to_owned(), value)));
    }
    if !desired.spec.mounts.is_empty() {
        desired.annotations_mut().insert(MAY_USE_LOCAL_NODES.to_owned(), "true".to_owned());
    }
    let failed = |error: kube::Error| scope.error::<ClusterRequest>(&name, &error);
    match api.create(&post_params(), &desired).await {
        Ok(created) => {
            if let Some(field) = first_difference(&desired.spec, &created.spec) {
                scope.delete(&created).await?;
                bail!("this platform does not know the field spec.{field}; upgrade it");
            }
        }
        Err(error) if is_conflict(&error) => {
            let stored = api.get(&name).await.map_err(failed)?.spec;
            let is_same = differing_fields(&stored, &desired.spec).is_empty();
            ensure!(is_same, request_status::conflict(&scope.namespace, &name, &stored, &desired.spec));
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

/// A change of one field of a request's spec.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SpecChange {
    Nodes(i32),
    Lifetime(String),
}

/// Writes a change. The UID and the resource version in `request` are preconditions.
pub async fn update(scope: &Scope, request: &ObjectMeta, change: &SpecChange) -> kube::Result<()> {
    let mut metadata = json!({"uid": request.uid});
    if let Some(version) = &request.resource_version {
        metadata["resourceVersion"] = json!(version);
    }
    if let SpecChange::Nodes(nodes) = change {
        metadata["annotations"] = json!({REQUESTED_NODES: nodes.to_string()});
    }
    let patch = Patch::Merge(json!({"metadata": metadata, "spec": change}));
    let field_manager = post_params().field_manager;
    let field_validation = Some(ValidationDirective::Strict);
    let params = PatchParams { field_manager, field_validation, ..PatchParams::default() };
    scope.api::<ClusterRequest>().patch(request.name.as_deref().unwrap_or_default(), &params, &patch).await.map(drop)
}

/// Changes the `spec.nodes` of a request that has the field.
pub async fn scale(scope: &Scope, request: &ClusterRequest, nodes: i32) -> anyhow::Result<()> {
    let any_version = ObjectMeta { resource_version: None, ..request.metadata.clone() };
    update(scope, &any_version, &SpecChange::Nodes(nodes))
        .await
        .map_err(|error| scope.error::<ClusterRequest>(&request.name_any(), &error))
}

/// Returns the first field outside the selection that is set in `desired`, and has another value in `stored`.
fn first_difference(desired: &ClusterRequestSpec, stored: &ClusterRequestSpec) -> Option<String> {
    // Admission can complete the selection.
    differing_fields(stored, &desired.clone().with_selection(stored)).into_iter().next()
}
