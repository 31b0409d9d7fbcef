//! List-and-watch loops. Errors are retried with backoff, and an error that affects many watches is logged once.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use allotment_core::access::redact::status_summary;
use allotment_machinery::backoff::exponential;
use futures::StreamExt;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use tokio::sync::Notify;
use tracing::{debug, info, warn};

use super::LogThrottle;
use super::list_watch::{AnyObject, ListWatch, downcast};

/// Delay after the first watch failure.
const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
/// Maximum delay between retries. It is short because a restarting server is back within seconds.
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// Default list page size. It keeps calls few and responses bounded for objects of a few kilobytes.
pub(crate) const PAGE_SIZE: u32 = 2_000;

/// A counter of watches that have completed their initial list.
///
/// Waiters are woken in arrival order. tokio's `watch` channel wakes them in random order, which would make simulations
/// irreproducible.
#[derive(Clone, Debug, Default)]
pub struct Synced(Arc<Progress>);

#[derive(Debug, Default)]
struct Progress {
    kinds: AtomicUsize,
    changed: Notify,
    /// Number of watches that are currently failing.
    failing: AtomicUsize,
    throttle: LogThrottle,
}

impl Synced {
    /// Waits until `kinds` kinds have been listed.
    pub async fn wait(&self, kinds: usize) {
        loop {
            let mut changed = std::pin::pin!(self.0.changed.notified());
            // Register before checking, so that no notification is missed.
            changed.as_mut().enable();
            if self.reached(kinds) {
                return;
            }
            changed.await;
        }
    }

    /// Returns whether `kinds` kinds have been listed.
    pub fn reached(&self, kinds: usize) -> bool {
        self.0.kinds.load(Ordering::Acquire) >= kinds
    }

    fn mark_recovered(&self) {
        if self.0.failing.fetch_sub(1, Ordering::AcqRel) == 1 {
            info!("all watches have recovered");
        }
    }

    pub fn mark_listed(&self) {
        self.0.kinds.fetch_add(1, Ordering::AcqRel);
        self.0.changed.notify_waiters();
    }
}

fn backoff(failures: u32) -> Duration {
    exponential(INITIAL_BACKOFF, MAX_BACKOFF, failures)
}

/// Watches the objects of `api` and passes every event to `sink`, until the future is dropped.
///
/// `labels` is a label selector. An empty selector matches all objects.
pub async fn run_watch<K>(api: Api<K>, labels: &str, synced: Synced, sink: impl FnMut(Event<K>) + Send)
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    run_typed(api, watcher::Config::default().page_size(PAGE_SIZE).labels(labels), synced, sink).await;
}

async fn run_typed<K>(api: Api<K>, config: watcher::Config, synced: Synced, mut sink: impl FnMut(Event<K>) + Send)
where
    K: Resource<DynamicType = ()> + DeserializeOwned + Send + 'static,
{
    let watch = ListWatch::of_kind(api, config);
    run_watcher(watch, K::plural(&()).into_owned(), synced, Box::new(move |event| sink(downcast(event)))).await;
}

/// Passes the events of `watch` to `sink`, and retries after errors. `resource` names the watch in logs.
pub(crate) async fn run_watcher(
    watch: ListWatch,
    resource: String,
    synced: Synced,
    mut sink: Box<dyn FnMut(Event<AnyObject>) + Send + '_>,
) {
    let mut events = watch.events();
    let mut listed = false;
    let mut failures = 0u32;
    while let Some(event) = events.next().await {
        match event {
            Ok(event) => {
                // `Init` precedes the list call. Counting it as a success would defeat the backoff.
                if !matches!(event, Event::Init) && std::mem::take(&mut failures) > 0 {
                    synced.mark_recovered();
                }
                let complete = matches!(event, Event::InitDone);
                sink(event);
                if complete && !listed {
                    listed = true;
                    synced.mark_listed();
                }
            }
            Err(error) => {
                if failures == 0 {
                    synced.0.failing.fetch_add(1, Ordering::AcqRel);
                }
                log_failure(&synced.0.throttle, &format!("watch of {resource} failed, retrying"), &error);
                tokio::time::sleep(backoff(failures)).await;
                failures = failures.saturating_add(1);
            }
        }
    }
}

/// Logs `error` as a warning with a hint on how to fix it. Repetitions of the same error are throttled.
pub fn log_failure(throttle: &LogThrottle, message: &str, error: &(dyn std::error::Error + 'static)) {
    let text = error_chain(error);
    match throttle.record(&text) {
        None => debug!(error = %text, "{message}"),
        Some(0) => warn!(error = %text, "{message}{}", error_hint(error)),
        Some(suppressed) => warn!(error = %text, suppressed, "{message}{}", error_hint(error)),
    }
}

/// Returns a hint to append to an error that retrying cannot fix, or an empty string.
pub fn error_hint(error: &(dyn std::error::Error + 'static)) -> &'static str {
    let mut next = Some(error);
    while let Some(cause) = next {
        if let Some(kube::Error::Api(status)) = cause.downcast_ref::<kube::Error>() {
            return match status.code {
                403 if is_rbac_denial(&status.message) => {
                    "; a permission is missing: for the platform's own API, deploy/controllers/rbac.yaml lists the rules"
                }
                404 if status.details.is_none() || is_unknown_resource(&status.message) => {
                    "; the API server does not serve this kind: if its CustomResourceDefinition was deleted, the \
                     leader will recreate it"
                }
                _ => "",
            };
        }
        next = cause.source();
    }
    ""
}

/// Returns whether a 403 comes from kube-apiserver's authorizer. Denials by admission have the same code and reason.
fn is_rbac_denial(message: &str) -> bool {
    message.contains("cannot ")
}

/// Returns whether a 404 is kube-apiserver's response for a resource that it does not serve, not for a missing object.
fn is_unknown_resource(message: &str) -> bool {
    message.contains("could not find the requested resource")
}

/// Describes `error` without any text from the server, for readers who may not see the request or its target.
pub fn redacted_error(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => format!("the API server returned {}", status_summary(status.code, &status.reason)),
        kube::Error::SerdeError(_) => "the API server returned an undecodable response".to_owned(),
        other => error_chain(other),
    }
}

/// Formats an error and its causes on one line. For an API status, only the message and code are included.
pub fn error_chain(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = String::new();
    let mut next = Some(error);
    while let Some(cause) = next {
        // A transparent wrapper hides the type of a `kube::Error`, but not that of its source.
        let status = cause.source().and_then(|source| source.downcast_ref::<Box<kube::core::Status>>());
        let api_error = status.map(|status| format!("{} ({})", status.message, status.code));
        if let Some(watch_error) = cause.downcast_ref::<watcher::Error>() {
            // The watcher's own message repeats its source.
            let (message, source): (_, Option<&(dyn std::error::Error + 'static)>) = match watch_error {
                watcher::Error::InitialListFailed(error) => ("list failed", Some(error)),
                watcher::Error::WatchStartFailed(error) => ("failed to start the watch", Some(error)),
                watcher::Error::WatchFailed(error) => ("watch stream failed", Some(error)),
                watcher::Error::WatchError(status) => (status.message.as_str(), None),
                watcher::Error::NoResourceVersion => ("the list response has no resourceVersion", None),
            };
            if !text.is_empty() {
                text.push_str(": ");
            }
            text.push_str(message);
            next = source;
            continue;
        }
        next = if api_error.is_some() { None } else { cause.source() };
        let message = api_error.unwrap_or_else(|| cause.to_string());
        if !text.contains(&message) {
            if !text.is_empty() {
                text.push_str(": ");
            }
            text.push_str(&message);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::ReconcileError;
    use super::super::write::is_namespace_terminating;
    use super::*;

    fn forbidden() -> kube::Error {
        let status = serde_json::json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 403,
            "message": "namespace team is being terminated", "reason": "Forbidden",
            "details": {"causes": [{"reason": "NamespaceTerminating", "message": "m", "field": "metadata.namespace"}]}});
        kube::Error::Api(serde_json::from_value(status).expect("valid Status"))
    }

    #[test]
    fn backoff_doubles_up_to_the_maximum() {
        let delays: Vec<u128> = (0..9).map(|failures| backoff(failures).as_millis()).collect();
        assert_eq!(delays, [50, 100, 200, 400, 800, 1600, 3200, 5000, 5000]);
    }

    #[test]
    fn hints_at_missing_permissions_and_crds() {
        let api_error = |code: u16, message: &str| {
            kube::Error::Api(Box::new(kube::core::Status::failure(message, "Reason").with_code(code)))
        };
        let hint = |code, message| error_hint(&ReconcileError::Api(api_error(code, message)));
        assert!(hint(403, "pods is forbidden: User \"x\" cannot list resource \"pods\"").contains("rbac.yaml"));
        assert!(hint(404, "404 page not found").contains("CustomResourceDefinition"));
        assert_eq!(hint(403, "admission webhook denied the request"), "");
        assert_eq!(hint(500, "oops"), "");
    }

    #[test]
    fn recognizes_the_messages_of_kube_apiserver() {
        assert!(is_rbac_denial(r#"pods is forbidden: User "x" cannot list resource "pods" in API group """#));
        assert!(!is_rbac_denial(r#"pods "a" is forbidden: exceeded quota: compute"#));
        assert!(is_unknown_resource("the server could not find the requested resource"));
        assert!(!is_unknown_resource(r#"pods "a" not found"#));
    }

    #[test]
    fn formats_api_status_once() {
        let text = error_chain(&ReconcileError::Api(forbidden()));
        assert_eq!(text, "API request failed: namespace team is being terminated (403)");
        let transparent = ReconcileError::other(forbidden());
        assert_eq!(error_chain(&transparent), "namespace team is being terminated (403)");
    }

    #[test]
    fn formats_watch_error_with_its_cause() {
        let text = error_chain(&watcher::Error::InitialListFailed(forbidden()));
        assert_eq!(text, "list failed: namespace team is being terminated (403)");
    }

    #[test]
    fn detects_terminating_namespace() {
        assert!(is_namespace_terminating(&forbidden()));
        let kube::Error::Api(mut status) = forbidden() else { unreachable!() };
        status.details = None;
        assert!(!is_namespace_terminating(&kube::Error::Api(status)), "a plain 403 does not match");
    }
}
