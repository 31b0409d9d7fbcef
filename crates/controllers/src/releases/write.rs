//! Writes one manifest, and repairs the object if server-side apply alone would make it invalid.

use allotment_core::releases::apply::{RejectedFields, Task};
use allotment_framework::{Operation, is_conflict};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use super::body::render_body;
use super::objects::{Object, backoff, has_code};
use super::{jobs, version_crd};

/// The field manager of a repair. It owns fields only until the manifest is applied.
const REPAIR_MANAGER: &str = "allot-release-repair";
/// A repair's writes are conditional, and compete with the status updates of the rollout that it starts.
const MAX_CONFLICTS: u32 = 6;

/// Creates or applies a task's manifest.
pub(super) async fn send(task: &Task, object: &Object<'_>) -> Result<DynamicObject, kube::Error> {
    let mut body = render_body(task).map_err(kube::Error::SerdeError)?;
    if task.manifest.is_create_only() {
        return match object.write(Operation::Create(&body.to_string())).await {
            Err(error) if is_conflict(&error) => object.get().await?.ok_or(error),
            created => created,
        };
    }
    if task.id == version_crd::id() {
        return version_crd::apply(object, body).await;
    }
    for conflicts in 0..MAX_CONFLICTS {
        match apply_or_repair(object, &mut body).await {
            Err(error) if is_conflict(&error) => tokio::time::sleep(backoff(conflicts)).await,
            Err(error) if task.is_job() && has_code(&error, 422) => {
                return Box::pin(jobs::replace(object, &body, error)).await;
            }
            result => return result,
        }
    }
    apply_or_repair(object, &mut body).await
}

async fn apply_or_repair(object: &Object<'_>, body: &mut Value) -> Result<DynamicObject, kube::Error> {
    let applied = match apply(object, body).await {
        Err(error) if has_code(&error, 422) => {
            let repaired = Box::pin(repair(object, body, rejected_fields(&error))).await?.ok_or(error)?;
            if object.is_dry_run { repaired } else { apply(object, body).await? }
        }
        applied => applied?,
    };
    if object.is_dry_run { Ok(applied) } else { remove_repair_manager(object, applied).await }
}

async fn apply(object: &Object<'_>, body: &mut Value) -> Result<DynamicObject, kube::Error> {
    loop {
        match object.write(Operation::Apply(&body.to_string())).await {
            Err(error) if rejected_fields(&error).remove_nulls(body) => {}
            result => return result,
        }
    }
}

/// Writes the smallest repair that the server accepts. Returns `None` if the manifest itself is at fault.
async fn repair(
    object: &Object<'_>,
    body: &Value,
    rejected: RejectedFields,
) -> Result<Option<DynamicObject>, kube::Error> {
    let Some(live) = object.get().await? else { return Ok(None) };
    for repaired in rejected.repairs(&json!(live), body) {
        let repaired = serde_json::from_value(repaired).map_err(kube::Error::SerdeError)?;
        let Some(patch) = Operation::update(&live, &repaired)? else { continue };
        match object.write_as(REPAIR_MANAGER, patch).await {
            Err(error) if has_code(&error, 422) => {}
            result => return result.map(Some),
        }
    }
    Ok(None)
}

/// Makes the updater the only owner of the repaired fields, so that a later release can remove them.
async fn remove_repair_manager(object: &Object<'_>, applied: DynamicObject) -> Result<DynamicObject, kube::Error> {
    let is_repair = |entry: &ManagedFieldsEntry| entry.manager.as_deref() == Some(REPAIR_MANAGER);
    if !applied.managed_fields().iter().any(is_repair) {
        return Ok(applied);
    }
    let others: Vec<_> = applied.managed_fields().iter().filter(|entry| !is_repair(entry)).collect();
    let patch = json!({"metadata": {"resourceVersion": applied.resource_version(), "managedFields": others}});
    object.write_as(REPAIR_MANAGER, Operation::Patch(patch.to_string().into())).await
}

/// Returns the fields that validation rejected. A denial by an admission policy has a cause without a reason.
fn rejected_fields(error: &kube::Error) -> RejectedFields {
    let details = if let kube::Error::Api(status) = error { status.details.as_ref() } else { None };
    let causes = details.into_iter().flat_map(|details| &details.causes).filter(|cause| !cause.reason.is_empty());
    RejectedFields::new(causes.map(|cause| cause.field.as_str()))
}
