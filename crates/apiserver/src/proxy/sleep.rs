//! Tells the host of a tenant's Pods about the requests that keep them awake, or wake them.

use std::time::Duration;

use http::request::Parts;

use super::{Route, extensions, service_unavailable};
use crate::auth::{EXTRA_POD_NAME, origin};
use crate::query::Query;
use crate::server::{Context, NeededPods};
use crate::service::FromPod;
use crate::status::ApiError;

/// The groups whose writes are only questions. Dashboards send them all the time.
pub(crate) const REVIEW_GROUPS: [&str; 2] = ["authentication.k8s.io", "authorization.k8s.io"];
/// The start of the user names of the workload controllers.
const CONTROLLERS: &str = "system:serviceaccount:kube-system:";
/// An APIService becomes available shortly after its Pod is ready.
const AVAILABILITY_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_AVAILABILITY_POLLS: usize = 50;

/// Returns whether the user is neither the platform nor one of the tenant's Pods.
pub(super) fn is_person(cx: &Context) -> bool {
    !cx.user.is_in_process() && !cx.user.extra.contains_key(EXTRA_POD_NAME) && !cx.user.name.starts_with(CONTROLLERS)
}

/// Returns whether the user is one of the workload controllers.
pub(crate) fn is_controller(cx: &Context) -> bool {
    cx.user.name.starts_with(CONTROLLERS) && !cx.user.extra.contains_key(EXTRA_POD_NAME)
}

/// Returns whether [`record`] must see a request.
pub(crate) fn is_followed(cx: &Context) -> bool {
    let tenant = &cx.tenant.tenant;
    cx.server.pod_host(tenant).is_some_and(|host| cx.info.is_resource && is_person(cx) && host.follows_activity(tenant))
}

/// Records a request that writes or needs a Pod, and waits if it wakes the tenant.
pub(crate) async fn record(cx: &Context, route: Option<&Route>, parts: &Parts, query: &Query) -> Result<(), ApiError> {
    let info = &cx.info;
    let host = super::host(cx)?;
    let needs = match route {
        Some(Route::Relay(_)) => NeededPods::One(&info.namespace, &info.name),
        Some(Route::Port) => NeededPods::All,
        Some(Route::Extension) if extensions::api_service(cx).await?.is_some() => NeededPods::All,
        None if is_write(cx, query) && host.wakes_on_visit(&cx.tenant.tenant) && !wakes_on_write(cx, parts).await? => {
            cx.wake.defer_to_webhooks();
            return Ok(());
        }
        None if is_write(cx, query) || needs_conversion(cx) => NeededPods::Webhooks,
        Some(Route::Extension) | None => return Ok(()),
    };
    match host.record_activity(&cx.tenant.tenant, needs).await {
        // Clients retry after 503. A Pod without a Node also gives 400.
        Err(message) if matches!(route, Some(Route::Relay(_))) => return Err(ApiError::bad_request(message)),
        Err(message) if route.is_some() => return Err(service_unavailable(message)),
        Err(message) => cx.warn(message),
        Ok(true) if matches!(route, Some(Route::Extension)) => wait_for_extension(cx).await?,
        Ok(_) => {}
    }
    Ok(())
}

/// GitOps tools compare objects with dry runs, which must not keep a cluster awake.
fn is_write(cx: &Context, query: &Query) -> bool {
    !matches!(cx.info.verb, "get" | "list" | "watch")
        && query.get("dryRun").is_none()
        && !REVIEW_GROUPS.contains(&cx.info.group.as_str())
}

/// Returns whether the caller's writes are activity even in a tenant that sleeps until a visit.
async fn wakes_on_write(cx: &Context, parts: &Parts) -> Result<bool, ApiError> {
    // A token Secret has the origin of its installer. A Pod that renews a Lease with one would prevent every sleep.
    if parts.extensions.get::<FromPod>().is_some() {
        return Ok(false);
    }
    origin::wakes_on_write(cx).await
}

fn needs_conversion(cx: &Context) -> bool {
    let resource = cx.tenant.registry().find(&cx.info.group, &cx.info.version, &cx.info.resource);
    resource.is_some_and(|it| it.kind.strategy.conversion_webhook().is_some() && !it.version().storage)
}

async fn wait_for_extension(cx: &Context) -> Result<(), ApiError> {
    for _ in 0..MAX_AVAILABILITY_POLLS {
        if extensions::api_service(cx).await?.is_none_or(|it| it.is("Available")) {
            break;
        }
        tokio::time::sleep(AVAILABILITY_POLL_INTERVAL).await;
    }
    Ok(())
}
