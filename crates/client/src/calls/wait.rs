//! Waits until a condition holds, showing progress on stderr.

use std::fmt::Debug;
use std::time::Duration;

use allotment_framework::watch_events;
use allotment_system::duration;
use allotment_system::exit::Failure;
use allotment_system::progress::Progress;
use anyhow::anyhow;
use futures::StreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::BoxStream;
use kube::api::{ApiResource, DynamicObject};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::calls::errors;

/// The interval between status updates. A shorter wait prints nothing.
const STATUS_INTERVAL: Duration = Duration::from_millis(300);
/// The interval at which the object is also read. The server may be rejecting the watch with 429, which the client retries
/// silently.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The time that a step has after `--timeout` to report what it was waiting for.
const TIMEOUT_GRACE: Duration = Duration::from_secs(1);
/// The time that a command has to connect and make its first requests, however short `--timeout` is.
pub const STARTUP_TIMEOUT: Duration = Duration::from_secs(4);
/// The pauses between the checks of [`poll`]. They start short, because the controllers normally need milliseconds.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(10);
const MAX_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The time for which [`poll`] prints nothing.
const QUIET_TIMEOUT: Duration = Duration::from_secs(3);
const UNREACHABLE: &str = "cannot reach the server; retrying";

/// The result of checking an object.
pub enum WaitStatus {
    Done,
    /// Keep waiting, and show this message.
    Pending(String),
}

/// The end of a wait. The steps of a command share one, so that an error names the timeout that the user chose.
#[derive(Clone, Copy)]
pub struct Deadline {
    started: Instant,
    timeout: Duration,
}

impl Deadline {
    /// Returns the time until the timeout elapses.
    pub fn remaining(&self) -> Duration {
        self.timeout.saturating_sub(self.started.elapsed())
    }
}

/// Starts a timeout now.
impl From<Duration> for Deadline {
    fn from(timeout: Duration) -> Self {
        Deadline { started: Instant::now(), timeout }
    }
}

/// Runs a command, and ends it if a step without its own deadline outlasts `--timeout`.
pub async fn with_timeout<T>(timeout: Duration, command: LocalBoxFuture<'_, Result<T, Failure>>) -> Result<T, Failure> {
    let limit = timeout.max(STARTUP_TIMEOUT).saturating_add(TIMEOUT_GRACE);
    tokio::time::timeout(limit, command).await.unwrap_or_else(|_| {
        let timeout = duration::human(timeout);
        Err(anyhow!("timed out after {timeout}; check the platform with `allot status`, or raise --timeout").into())
    })
}

/// Repeats `check` until it returns [`WaitStatus::Done`]. The error is its last message.
///
/// Unlike [`until`], it checks once even after the deadline, and leaves the meaning of a failed read to `check`.
pub(crate) async fn poll(deadline: Deadline, check: impl AsyncFn() -> WaitStatus) -> anyhow::Result<()> {
    let started = Instant::now();
    let mut progress = Progress::start();
    let mut interval = MIN_CHECK_INTERVAL;
    while let WaitStatus::Pending(status) = check().await {
        if deadline.remaining().is_zero() {
            progress.end();
            return Err(anyhow!(status));
        }
        if started.elapsed() > QUIET_TIMEOUT {
            progress.set_status(&format!("waiting: {status}"));
        }

        tokio::time::sleep(interval).await;
        interval = MAX_CHECK_INTERVAL.min(interval * 2);
    }
    progress.end();
    Ok(())
}

/// Waits until `check` returns [`WaitStatus::Done`], and returns that version of the object.
pub async fn until<K>(
    api: Api<K>,
    name: &str,
    deadline: impl Into<Deadline>,
    check: impl FnMut(&K) -> WaitStatus,
) -> Result<K, Failure>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    until_with(api, name, deadline.into(), check, async |_: &K| None).await
}

/// Waits like [`until`]. While the object is pending, `inspect` periodically reads related objects, and its result
/// overrides that of `check`.
pub(crate) async fn until_with<K>(
    api: Api<K>,
    name: &str,
    deadline: Deadline,
    mut check: impl FnMut(&K) -> WaitStatus,
    inspect: impl AsyncFn(&K) -> Option<WaitStatus>,
) -> Result<K, Failure>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let mut progress = Progress::start();
    let mut last = "no status received".to_owned();
    let watching = async {
        let existing = api.get_metadata_opt(name).await;
        if existing.map_err(|error| anyhow!("{}", errors::explain(&error)))?.is_none() {
            last = format!("{} {name} does not exist", K::kind(&()));
            progress.set_status(&format!("{last} yet; waiting for it to be created"));
        }
        let namespace = api.namespace().map(str::to_owned);
        let mut events =
            watch(api.into_client(), &ApiResource::erase::<K>(&()), namespace.as_deref(), name).map(decode::<K>);
        let mut pending: Option<(K, String)> = None;
        let mut next_update = Instant::now() + STATUS_INTERVAL;
        loop {
            match tokio::time::timeout_at(next_update, events.next()).await {
                Ok(Some(Ok(object))) => match check(&object) {
                    WaitStatus::Done => return Ok(Some(object)),
                    WaitStatus::Pending(text) => {
                        last.clone_from(&text);
                        pending = Some((object, text));
                    }
                },
                Ok(Some(Err(error))) if is_permanent(&error) => return Err(user_error(error)),
                // Polling continues.
                Ok(Some(Err(error))) if status_code(&error) == Some(429) => {}
                // The server may be restarting. The watcher retries with backoff.
                Ok(Some(Err(_))) => match &mut pending {
                    Some((_, text)) => UNREACHABLE.clone_into(text),
                    None => progress.set_status(UNREACHABLE),
                },
                Ok(None) => return Ok(None),
                Err(_) => {
                    if let Some((object, text)) = &pending {
                        last = match inspect(object).await {
                            Some(WaitStatus::Done) => return Ok(Some(object.clone())),
                            Some(WaitStatus::Pending(detail)) => detail,
                            None => text.clone(),
                        };
                        progress.set_status(&last);
                    }
                    next_update = Instant::now() + STATUS_INTERVAL;
                }
            }
        }
    };
    let found = tokio::time::timeout(deadline.remaining(), watching).await;
    progress.end();
    match found {
        Ok(Ok(Some(object))) => Ok(object),
        Ok(Ok(None)) => Err(anyhow!("the watch ended; last status: {last}").into()),
        Ok(Err(error)) => Err(error.into()),
        Err(_) => Err(anyhow!("timed out after {}: {last}", duration::human(deadline.timeout)).into()),
    }
}

/// Returns whether the server rejected the watch, so that retrying cannot help.
fn is_permanent(error: &watcher::Error) -> bool {
    matches!(status_code(error), Some(401 | 403 | 404))
}

fn status_code(error: &watcher::Error) -> Option<u16> {
    match error {
        watcher::Error::InitialListFailed(kube::Error::Api(status))
        | watcher::Error::WatchStartFailed(kube::Error::Api(status))
        | watcher::Error::WatchError(status)
        | watcher::Error::WatchFailed(kube::Error::Api(status)) => Some(status.code),
        watcher::Error::InitialListFailed(_)
        | watcher::Error::WatchStartFailed(_)
        | watcher::Error::WatchFailed(_)
        | watcher::Error::NoResourceVersion => None,
    }
}

/// Shortens a watcher error, whose own message repeats the cause with all its fields.
fn user_error(error: watcher::Error) -> anyhow::Error {
    let cause = match error {
        watcher::Error::InitialListFailed(cause)
        | watcher::Error::WatchStartFailed(cause)
        | watcher::Error::WatchFailed(cause) => cause,
        watcher::Error::WatchError(status) => kube::Error::Api(status),
        watcher::Error::NoResourceVersion => return error.into(),
    };
    let message = errors::explain(&cause);
    match cause {
        kube::Error::Api(status) if status.code == 403 => {
            anyhow!("{message}; --wait needs the list and watch permissions")
        }
        _ => anyhow!(message),
    }
}

/// Watches and polls one object, and yields its versions as JSON, so that the watcher is compiled once for all kinds.
fn watch(
    client: kube::Client,
    resource: &ApiResource,
    namespace: Option<&str>,
    name: &str,
) -> BoxStream<'static, watcher::Result<String>> {
    let api: Api<DynamicObject> = match namespace {
        Some(namespace) => Api::namespaced_with(client, namespace, resource),
        None => Api::all_with(client, resource),
    };
    let config = watcher::Config::default().fields(&format!("metadata.name={name}"));
    let polled = futures::stream::unfold((api.clone(), name.to_owned()), |(api, name)| async move {
        tokio::time::sleep(POLL_INTERVAL).await;
        Some((api.get(&name).await.ok().map(Ok), (api, name)))
    });
    let watched = watch_events(api, config).default_backoff().applied_objects();
    let objects = futures::stream::select(watched, polled.filter_map(std::future::ready));
    objects.map(|object| serde_json::to_string(&object?).map_err(undecodable)).boxed()
}

fn decode<K: DeserializeOwned>(json: watcher::Result<String>) -> watcher::Result<K> {
    serde_json::from_str(&json?).map_err(undecodable)
}

fn undecodable(error: serde_json::Error) -> watcher::Error {
    watcher::Error::WatchFailed(kube::Error::SerdeError(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forbidden_watch_has_a_short_message() {
        let status = || {
            let text = "clusterrequests.cluster.openmcp.cloud is forbidden: User \"u\" cannot watch resource";
            kube::core::Status::failure(text, "Forbidden").with_code(403).boxed()
        };
        for error in [
            watcher::Error::WatchStartFailed(kube::Error::Api(status())),
            watcher::Error::InitialListFailed(kube::Error::Api(status())),
            watcher::Error::WatchError(status()),
        ] {
            assert!(is_permanent(&error));
            let message = format!("{:#}", user_error(error));
            assert_eq!(message.matches("cannot watch").count(), 1, "{message}");
            assert!(!message.contains("Status {") && message.contains("--wait needs"), "{message}");
        }
    }
}
