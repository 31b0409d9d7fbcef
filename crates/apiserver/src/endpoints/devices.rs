//! The rules of dynamic resource allocation that need the clock or another object
//! (`k8s.io/kubernetes/pkg/registry/resource`).

use std::sync::Arc;

use allotment_machinery::field::FieldError;
use allotment_machinery::json::{self, Map, Value};
use allotment_machinery::object::metadata_str;
use allotment_store::{Key, Resource};

use super::metadata::format_time;
use super::store;
use crate::builtin::devices;
use crate::registry::{Operation, RegisteredResource};
use crate::server::Context;
use crate::status::ApiError;

const GROUP: &str = "resource.k8s.io";
/// The label of namespaces whose claims may request admin access.
const ADMIN_ACCESS: &str = "resource.kubernetes.io/admin-access";

/// Sets the time of new device taints, and restricts admin access to labeled namespaces. Does nothing for other groups.
pub(super) async fn before_write(
    cx: &Context,
    resource: &RegisteredResource,
    operation: Operation<'_>,
    object: &mut Map,
) -> Result<(), ApiError> {
    if resource.kind.group != GROUP || resource.kind.custom {
        return Ok(());
    }
    devices::default_taint_times(object, &format_time(cx.server.clock().now()));
    let Some(path) = devices::new_admin_access(operation, object) else { return Ok(()) };
    let key = Key {
        tenant: cx.tenant.tenant.clone(),
        resource: Resource::new("namespaces", ""),
        namespace: Arc::from(""),
        name: Arc::from(cx.info.namespace.as_str()),
    };
    let namespace = store::find(cx, &key).await?.and_then(|entry| json::parse(&entry.body()).ok()).unwrap_or_default();
    if namespace.at(&["metadata", "labels", ADMIN_ACCESS]).and_then(Value::as_str) == Some("true") {
        return Ok(());
    }
    let detail =
        format!("admin access to devices requires the `{ADMIN_ACCESS}: true` label on the containing namespace");
    let name = metadata_str(object, "name").unwrap_or_default();
    Err(ApiError::invalid(GROUP, &resource.kind.kind, name, &[FieldError::forbidden(&path, detail)]))
}
