//! The steps that surround a request on a shared store.

use allotment_store::Tenant;
use http::request::Parts;
use http::{Method, Response};

use super::{claimed_tenant, errors_accept, resolve_tenant, status_response};
use crate::body::ResponseBody;
use crate::nonresource;
use crate::server::ApiServer;
use crate::status::ApiError;

/// Waits until the server reflects everything that the client may have learned from another server.
pub(super) async fn catch_up(server: &ApiServer, parts: &Parts) -> Result<(), ApiError> {
    let Some((tenant, path)) = resolve_tenant(server, parts) else { return Ok(()) };
    if !tenant.is_platform() {
        return server.catch_up(&tenant).await;
    }
    // Probes must respond while the store is down.
    if nonresource::bypasses_flow_control(path) {
        return Ok(());
    }
    // A token may name a cluster that this server does not know yet.
    server.catch_up(&claimed_tenant(parts).unwrap_or(tenant)).await
}

/// Replaces the response to a successful write if the tenant was stopped on another server meanwhile.
pub(super) async fn confirm(
    server: &ApiServer,
    tenant: &Tenant,
    parts: &Parts,
    response: Response<ResponseBody>,
) -> Response<ResponseBody> {
    if matches!(parts.method, Method::GET | Method::HEAD) || !response.status().is_success() {
        return response;
    }
    match server.confirm_write(tenant).await {
        Ok(()) => response,
        Err(error) => status_response(&error, errors_accept(parts)),
    }
}
