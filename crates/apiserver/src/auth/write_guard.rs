//! Rejects a write whose client lost its access while it sent the body or waited in a queue.

use std::time::Duration;

use http::Method;
use http::request::Parts;
use tokio::time::Instant;

use crate::audit::Audit;
use crate::registry::RegisteredResource;
use crate::server::Context;
use crate::service::authenticate_and_authorize;
use crate::status::ApiError;

/// Maximum time for which the authorization of a write in a namespace stays valid.
const AUTHORIZATION_TIMEOUT: Duration = Duration::from_millis(100);

/// Repeats the authentication and authorization of a write, unless they are recent.
///
/// A cluster-scoped write always repeats them. It could otherwise take a name that has just passed to another user.
pub(crate) async fn reauthorize_write(
    cx: &Context,
    parts: &Parts,
    resource: &RegisteredResource,
    authorized: Instant,
) -> Result<(), ApiError> {
    if matches!(parts.method, Method::GET | Method::HEAD) || cx.user.is_in_process() {
        return Ok(());
    }
    let takes_name = !resource.kind.namespaced && resource.kind.connect.is_none();
    if takes_name || authorized.elapsed() >= AUTHORIZATION_TIMEOUT {
        Box::pin(authenticate_and_authorize(&cx.server, &cx.tenant, parts, &cx.info, &mut Audit::default())).await?;
    }
    Ok(())
}
