//! Extra steps for CRD writes. Status and finalizer are set in the same write, so a CRD is served as soon as its create
//! returns.

use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::metadata_str;
use allotment_store::{ListQuery, LockGuard, Scope};
use bytes::Bytes;
use tokio::sync::OwnedMutexGuard;

use super::metadata::format_time;
use super::store;
use crate::crd;
use crate::registry::RegisteredResource;
use crate::server::Context;
use crate::status::ApiError;

pub(super) fn is_crd(resource: &RegisteredResource) -> bool {
    resource.kind.group == "apiextensions.k8s.io" && resource.kind.plural == "customresourcedefinitions"
}

/// The guard of the tenant's CRD naming lock. `None` for other kinds.
pub(super) type NamingGuard = Option<(OwnedMutexGuard<()>, LockGuard)>;

/// Sets a CRD's accepted names and conditions. The caller must hold the guard until the write completes, so other CRD
/// writes see these names.
pub(super) async fn before_write(
    cx: &Context,
    resource: &RegisteredResource,
    object: &mut Map,
) -> Result<NamingGuard, ApiError> {
    if !is_crd(resource) {
        return Ok(None);
    }
    if cx.info.subresource == "status" {
        Box::pin(check_migrated(cx, object)).await?;
    }
    let group = object.get("spec").and_then(|spec| spec.get("group")).and_then(Value::as_str).unwrap_or_default();
    let guard = cx.tenant.lock_names(&cx.server, group).await;
    let guard = (guard, cx.server.lock_replicas(&cx.tenant.tenant, "customresourcedefinitions", "").await?);
    let name = metadata_str(object, "name").unwrap_or_default();
    let scope = Scope { tenant: cx.tenant.tenant.clone(), resource: resource.kind.resource(), namespace: None };
    let query = ListQuery { scope, at: None, after: None, limit: 0 };
    let page = cx.server.store().list(query).await.map_err(|error| store::api_error(&error))?;
    let others = crd::NamesInUse::in_group(cx, group, name, &page.entries).await;
    crd::establish(object, &others, &format_time(cx.server.clock().now()));
    Ok(Some(guard))
}

/// Rejects a change of the first of `status.storedVersions` while objects depend on it. They would be read as another
/// version without a call to the conversion webhook, and lose the fields that this version lacks.
async fn check_migrated(cx: &Context, object: &Map) -> Result<(), ApiError> {
    let name = metadata_str(object, "name").unwrap_or_default();
    let (plural, group) = name.split_once('.').unwrap_or_default();
    let registry = cx.tenant.registry();
    let Some(kind) = registry.kinds_of(group, plural).first() else { return Ok(()) };
    let displaced = kind.strategy.conversion_webhook().and_then(|webhook| webhook.displaced_version(object));
    let Some(version) = displaced else { return Ok(()) };
    let scope = Scope { tenant: cx.tenant.tenant.clone(), resource: kind.resource(), namespace: None };
    let query = ListQuery { scope, at: None, after: None, limit: 0 };
    let page = cx.server.store().list(query).await.map_err(|error| store::api_error(&error))?;
    for entry in page.entries {
        tokio::task::coop::consume_budget().await;
        cx.meter.spend(entry.body_len()).await;
        if json::parse(&entry.body()).is_ok_and(|stored| !crd::ConversionWebhook::records_version(&stored)) {
            let detail = format!(
                "must start with {version} while objects such as {:?} are stored in it; rewrite them first, for \
                 example with an empty patch",
                entry.name
            );
            let error = FieldError::forbidden(&Path::new("status").child("storedVersions"), detail);
            return Err(ApiError::invalid("apiextensions.k8s.io", "CustomResourceDefinition", name, &[error]));
        }
    }
    Ok(())
}

/// Returns the body of a create response. For a CRD, it omits accepted names and conditions, which kube-apiserver's
/// controllers would not have set yet. The next read includes them.
pub(super) fn create_response(resource: &RegisteredResource, body: Bytes) -> Result<Bytes, ApiError> {
    if !is_crd(resource) {
        return Ok(body);
    }
    let Ok(Value::Object(mut object)) = json::parse(&body) else {
        return Err(ApiError::internal("failed to decode the stored CustomResourceDefinition"));
    };
    crd::clear_observed_status(&mut object);
    Ok(Bytes::from(Value::Object(object).to_vec()))
}

/// Adds the cleanup finalizer to a CRD on its first delete request.
pub(super) fn before_deletion(cx: &Context, resource: &RegisteredResource, object: &mut Map) {
    if !is_crd(resource) {
        return;
    }
    if metadata_str(object, "deletionTimestamp").is_none() {
        crd::begin_deletion(object, &format_time(cx.server.clock().now()));
    }
}
