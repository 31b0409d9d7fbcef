//! Holds the requests whose checks need the caches of the server's owner, until those have synced for the first time
//! (docs/adr/operations.md#startup).
//!
//! # Guarantees
//! A request waits before it is authenticated, so it observes every revocation that happens meanwhile.

use std::time::Duration;

use allotment_store::{Tenant, with_one_read_barrier};
use async_trait::async_trait;
use http::Method;
use http::request::Parts;
use tokio::time::timeout;

use crate::auth::{self, GROUP_MASTERS, UserInfo};
use crate::request::RequestInfo;
use crate::server::{ApiServer, TenantState};
use crate::shares::OWN_USAGE_PATH;
use crate::status::ApiError;
use crate::{nonresource, proxy};

/// How long a request waits for the caches. Clients give up after 30 seconds or more.
const SYNC_TIMEOUT: Duration = Duration::from_secs(20);
const NOT_SYNCED: &str = "this server is still starting, and the caches that it needs to check this request have not \
                          synced yet; no changes were saved, retry the request";

/// The caches from which the server's owner supplies quotas, the owners of shares, admission and the hosts of Pods.
#[async_trait]
pub trait StartupCaches: Send + Sync + 'static {
    /// Returns whether the caches have been complete at any time. It runs for every request.
    fn have_synced(&self) -> bool;

    /// Waits until [`StartupCaches::have_synced`] holds.
    async fn synced(&self);

    /// Makes the share policy know the party of all users of a logical cluster, without the caches. Returns whether that
    /// is possible.
    async fn look_up_party(&self, cluster: &Tenant) -> bool;

    /// Returns whether a write to the platform can only end access, and can be checked without the caches.
    fn is_revocation(&self, request: &RequestInfo) -> bool;
}

/// The part of the caches that the checks of a request read.
enum Need {
    Nothing,
    /// The party to which the request is charged.
    Party,
    Everything,
}

/// Waits until a request can be checked.
///
/// # Errors
/// 503 if the caches do not sync in time.
pub(super) async fn wait(
    server: &ApiServer,
    caches: &dyn StartupCaches,
    state: &TenantState,
    parts: &Parts,
    info: &RequestInfo,
) -> Result<(), ApiError> {
    let can_precede_sync = match need(server, caches, state, parts, info) {
        Need::Nothing => return Ok(()),
        Need::Party => true,
        Need::Everything => false,
    };
    let is_checkable = async {
        tokio::select! {
            biased;
            () = caches.synced() => {}
            true = caches.look_up_party(&state.tenant), if can_precede_sync => {}
        }
    };
    let Some(waited) = server.stopping().run_until_cancelled(timeout(SYNC_TIMEOUT, is_checkable)).await else {
        return Err(ApiError::unavailable("the server is stopping"));
    };
    // A stored object can keep the caches from ever syncing, and an administrator must be able to repair it.
    if waited.is_err() && !is_platform_administrator(server, state, parts).await {
        return Err(ApiError::unavailable(NOT_SYNCED));
    }
    if server.store().is_shared() {
        // The request has passed its own read barrier before the wait.
        with_one_read_barrier(server.catch_up(&state.tenant)).await?;
    }
    Ok(())
}

fn need(
    server: &ApiServer,
    caches: &dyn StartupCaches,
    state: &TenantState,
    parts: &Parts,
    info: &RequestInfo,
) -> Need {
    // The owner fills the caches with its own requests.
    if parts.extensions.get::<UserInfo>().is_some_and(UserInfo::is_in_process) {
        return Need::Nothing;
    }
    if !info.is_resource && nonresource::bypasses_flow_control(&info.path) {
        return Need::Nothing;
    }
    // These reports would lack quotas and owners.
    let path = info.path.trim_end_matches('/');
    if path == "/usage" || path == OWN_USAGE_PATH {
        return Need::Everything;
    }
    let is_read = matches!(parts.method, Method::GET | Method::HEAD);
    if state.tenant.is_platform() {
        // A review stores nothing, and runs the same authentication and authorization as a read.
        let is_review = proxy::REVIEW_GROUPS.contains(&info.group.as_str());
        return if is_read || is_review || caches.is_revocation(info) { Need::Nothing } else { Need::Everything };
    }
    if !is_read || proxy::may_need_pod(server, state, info) {
        return Need::Everything;
    }
    Need::Party
}

async fn is_platform_administrator(server: &ApiServer, state: &TenantState, parts: &Parts) -> bool {
    if !state.tenant.is_platform() {
        return false;
    }
    if let Some(user) = parts.extensions.get::<UserInfo>() {
        return user.is_in(GROUP_MASTERS);
    }
    matches!(auth::authenticate(server, state, parts).await, Ok(Some(user)) if user.is_in(GROUP_MASTERS))
}
