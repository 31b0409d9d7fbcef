//! Wakes a tenant that sleeps until a visit, when a write is about to call a webhook in one of its Pods.
//!
//! Only a person's write and a workload controller's new Pod do that. The other writes of controllers also happen while
//! a cluster falls asleep, so a webhook that matches everything would never let it sleep.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::Uri;
use tokio::time::{Instant, sleep, timeout_at};

use super::client::prepare_to_wait;
use super::limits::CallLimits;
use super::target::Target;
use crate::proxy::sleep::is_controller;
use crate::registry::Kind;
use crate::server::{Context, NeededPods};
use crate::status::ApiError;

/// The time for which a request waits for the Pods of all its webhooks. Clients give up after 30 seconds or more.
const WAKE_TIMEOUT: Duration = Duration::from_secs(25);
const READINESS_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The part of one request in a wake.
#[derive(Debug, Default)]
pub(crate) struct Wake {
    is_deferred: AtomicBool,
    deadline: OnceLock<Instant>,
}

impl Wake {
    /// Marks a person's write, which is activity only if it calls a webhook in the cluster.
    pub(crate) fn defer_to_webhooks(&self) {
        self.is_deferred.store(true, Ordering::Relaxed);
    }

    fn is_deferred(&self) -> bool {
        self.is_deferred.load(Ordering::Relaxed)
    }
}

/// Returns whether a request must call [`wake`] before a webhook.
pub(crate) fn may_wake(cx: &Context) -> bool {
    if cx.wake.is_deferred() {
        return true;
    }
    let info = &cx.info;
    let creates_pod = info.verb == "create" && info.resource == "pods" && info.subresource.is_empty();
    if !creates_pod || !is_controller(cx) {
        return false;
    }
    let tenant = &cx.tenant.tenant;
    let Some(host) = cx.server.pod_host(tenant) else { return false };
    // The first Pod of a release starts the wake. The others must not miss their injector either.
    host.awaits_visit(tenant) || (host.is_waking(tenant) && host.wakes_on_visit(tenant))
}

/// Wakes the tenant if its Pods serve `target`, and waits a limited time for one of them.
pub(crate) async fn wake(cx: &Context, kind: &Kind, target: &Target) -> Result<(), ApiError> {
    if !target.is_in_cluster(cx).await? {
        return Ok(());
    }
    let limits = cx.tenant.webhook_calls().limits(cx, kind);
    prepare_to_wait(cx, &limits)?;
    let deadline = *cx.wake.deadline.get_or_init(|| Instant::now() + WAKE_TIMEOUT);
    let waiting = async {
        if record_activity(cx).await {
            wait_for_pod(cx, &limits, target).await;
        }
    };
    // After the deadline or at a shutdown, the call reports the failure.
    cx.server.stopping().run_until_cancelled(timeout_at(deadline, waiting)).await;
    Ok(())
}

/// Returns whether the tenant's Pods may still be starting.
async fn record_activity(cx: &Context) -> bool {
    let tenant = &cx.tenant.tenant;
    let Some(host) = cx.server.pod_host(tenant) else { return false };
    if !cx.wake.is_deferred() && !host.awaits_visit(tenant) {
        return host.is_waking(tenant);
    }
    match host.record_activity(tenant, NeededPods::Webhooks).await {
        Ok(has_waited) => has_waited || host.is_waking(tenant),
        Err(message) => {
            cx.warn(message);
            false
        }
    }
}

/// The host waits only for the webhooks without which writes fail. One that fails open would be skipped.
async fn wait_for_pod(cx: &Context, limits: &CallLimits, target: &Target) {
    let Ok(uri) = target.url.parse::<Uri>() else { return };
    while target.resolve(cx, limits, &uri).await.is_err() {
        // The search for a ready Pod can have counted the request as expensive again.
        cx.meter.release_ticket();
        sleep(READINESS_POLL_INTERVAL).await;
    }
}
