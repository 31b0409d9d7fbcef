//! Pod admission plugins and subresources (`k8s.io/kubernetes/pkg/registry/core/pod`). There are no kubelets, so
//! requests that need one fail here.

mod admission;
mod binding;
mod eviction;
mod streams;

use std::sync::Arc;

use allotment_machinery::json::{Map, Value};
use allotment_machinery::object::metadata_str;
use allotment_store::{Entry, Key, Resource};

use super::metadata::format_time;
use super::store;
use crate::registry::RegisteredResource;
use crate::server::Context;
use crate::status::{ApiError, ErrorSubject};

pub(crate) use admission::wait_for_default_account;
pub(super) use admission::{before_create, check_ephemeral_containers, check_overhead};
pub(crate) use binding::Binding;
pub(crate) use eviction::Eviction;
pub(crate) use streams::{Stream, check_container, check_log_options, no_host_assigned};

/// Identifies a Pod in errors.
fn pod_subject(name: &str) -> ErrorSubject<'_> {
    ErrorSubject { group: "", resource: "pods", name }
}

/// Returns the store key of an object in the request's tenant.
fn key(cx: &Context, resource: Resource, namespace: &str, name: &str) -> Key {
    Key { tenant: cx.tenant.tenant.clone(), resource, namespace: Arc::from(namespace), name: Arc::from(name) }
}

/// Looks up a built-in `v1` resource.
fn builtin_resource(cx: &Context, group: &str, plural: &str) -> Result<RegisteredResource, ApiError> {
    cx.tenant.registry().find(group, "v1", plural).ok_or_else(ApiError::unknown_resource)
}

/// Returns the store entry and the decoded object of the requested Pod.
async fn pod(cx: &Context, resource: &RegisteredResource) -> Result<(Arc<Entry>, Map), ApiError> {
    let name = cx.info.name.as_str();
    let key = key(cx, Resource::new("pods", ""), &cx.info.namespace, name);
    let entry = store::find(cx, &key).await?.ok_or_else(|| ApiError::not_found(pod_subject(name)))?;
    let object = store::decode(resource, &entry.body())?;
    Ok((entry, object))
}

/// Returns the Status for a create that stores no object.
fn success_status() -> Value {
    allotment_machinery::json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201
    })
}

/// Checks that the name in the body matches the URL.
fn check_name(cx: &Context, object: &Value, kind: &str) -> Result<(), ApiError> {
    let given = object.as_object().and_then(|object| metadata_str(object, "name")).unwrap_or_default();
    if given == cx.info.name {
        return Ok(());
    }
    Err(ApiError::bad_request(format!("name in URL does not match name in {kind} object")))
}

/// Sets a Pod condition. `lastTransitionTime` changes only if the status does.
fn set_condition(cx: &Context, pod: &mut Map, mut condition: Map) {
    let Some(status) = pod.object_mut("status") else { return };
    let list = status.get_or_insert_with("conditions", || Value::Array(Vec::new()));
    let Some(conditions) = list.as_array_mut() else { return };
    let same = |existing: &Value, name: &str, condition: &Map| existing.get(name) == condition.get(name);
    let position = conditions.iter().position(|existing| same(existing, "type", &condition));
    let since = position.map(|index| &conditions[index]).filter(|existing| same(existing, "status", &condition));
    let since = since.and_then(|existing| existing.get("lastTransitionTime")).cloned();
    let now = || Value::from(format_time(cx.server.clock().now()));
    condition.insert("lastTransitionTime", since.unwrap_or_else(now));
    condition.insert("lastProbeTime", Value::Null);
    match position {
        Some(index) => conditions[index] = Value::Object(condition),
        None => conditions.push(Value::Object(condition)),
    }
}

pub(super) fn is_pod(resource: &RegisteredResource) -> bool {
    resource.kind.group.is_empty() && resource.kind.plural == "pods"
}
