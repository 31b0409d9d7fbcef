//! The watch handler, which streams events as newline-delimited JSON.
//!
//! The stream reads the store's history as the client consumes frames. It needs no queue and no task.

use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::json::Value;
use allotment_machinery::object::type_prefix;
use allotment_store::{Event, EventKind, ListQuery, Revision, StoreError, Watch, WatchScope};
use bytes::Bytes;
use futures::Stream;
use tokio::time::{Instant, Sleep, sleep_until};
use tokio_util::sync::WaitForCancellationFutureOwned;

use super::list::{self, Predicate};
use super::options::ListOptions;
use super::render::Renderer;
use super::snapshot::Snapshot;
use super::store::{self, LazyObject};
use super::{Call, Output, conversion};
use crate::auth::WatchGuard;
use crate::body::CHUNK_SIZE;
use crate::registry::RegisteredResource;
use crate::server::{Context, TenantState};
use crate::shares::{Permit, Priority, Resource};
use crate::status::ApiError;
use crate::when_woken::WhenWoken;

/// Watches without `timeoutSeconds` last between this and twice as long, so clients do not all reconnect at once.
const MIN_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The interval between bookmarks, for clients that allow them.
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);
/// The time between a watch's last bookmark and its timeout, as in kube-apiserver.
const LAST_BOOKMARK_LEAD: Duration = Duration::from_secs(2);
/// The pause after a frame, for each watch on the same collection. See [`pause_after_frame`].
const PAUSE_PER_WATCH: Duration = Duration::from_micros(100);
/// The resolution of the timer. Shorter pauses are skipped.
const MIN_PAUSE: Duration = Duration::from_millis(1);
const MAX_PAUSE: Duration = Duration::from_millis(10);

/// Handles a watch request.
pub(super) async fn watch(call: &Call<'_>) -> Result<Output, ApiError> {
    let options = ListOptions::parse(call.query)?;
    let predicate = Predicate::new(call.resource, &options)?;
    // `/api/v1/watch/…/NAME`
    let name = call.cx.info.names_object.then_some(call.cx.info.name.as_str());
    let predicate = match name {
        Some(name) => predicate.with_name(name)?,
        None => predicate,
    };
    let frames = open(call, &options, predicate).await?;
    Ok(Output::Watch(Box::pin(frames)))
}

/// The state of an open watch.
struct WatchStream {
    tenant: Arc<TenantState>,
    resource: RegisteredResource,
    renderer: Renderer,
    /// The `apiVersion` and `kind` prefix for objects that are sent as stored. `None` if they need conversion.
    as_stored: Option<Vec<u8>>,
    predicate: Predicate,
    source: Box<dyn Watch>,
    /// The objects to send as initial events.
    initial: Snapshot,
    /// The bookmark that ends the initial events, until it is sent.
    initial_end: Option<Revision>,
    /// The timer for the next bookmark, if the client allows bookmarks.
    bookmark: Option<WhenWoken<Sleep>>,
    deadline: WhenWoken<Sleep>,
    stopped: WhenWoken<WaitForCancellationFutureOwned>,
    ended: bool,
    guard: Option<WatchGuard>,
    /// The context for calls to the kind's conversion webhook, if it has one.
    converter: Option<Box<Context>>,
    /// The revision of the last event read from `source`.
    last_event: Revision,
    /// The earliest time for the next frame.
    paused_until: Option<Instant>,
    /// Counts against the holder's share, if the client has one.
    _permit: Option<Permit>,
    /// Whether the client is in this process, where a frame is cheap.
    is_in_process: bool,
}

async fn open(
    call: &Call<'_>,
    options: &ListOptions,
    predicate: Predicate,
) -> Result<impl Stream<Item = Bytes> + Send + use<>, ApiError> {
    let permit = call.cx.share.holder().map(|holder| holder.take(Resource::Watches, 1, Priority::Watch)).transpose()?;
    let store = call.cx.server.store();
    let requested = match options.resource_version.as_str() {
        "" => None,
        text => Some(text.parse().map(Revision).map_err(|_| malformed(text))?),
    };
    let from_now = matches!(requested, None | Some(Revision(0)));
    let wants_initial = options.send_initial_events.unwrap_or(from_now);
    let scope = list::scope(call);
    let mut initial = Vec::new();
    let mut from = requested.unwrap_or_default();
    let mut start = Ok(());
    if wants_initial || from_now {
        let query = ListQuery { scope: scope.clone(), at: None, after: None, limit: usize::from(!wants_initial) };
        let page = store.list(query).await.map_err(|error| store::api_error(&error))?;
        if page.revision < from {
            start = Err(StoreError::Future { asked: from, current: page.revision });
        } else {
            from = page.revision;
            if wants_initial {
                initial = page.entries;
            }
        }
    }
    let converter = conversion::has_webhook(call.resource).then(|| {
        let cx = call.cx;
        let mut converter =
            Context::new(cx.server.clone(), Arc::clone(&cx.tenant), Arc::clone(&cx.user), cx.info.clone());
        converter.share = cx.share.for_stream();
        Box::new(converter)
    });
    if converter.is_some() {
        initial = Box::pin(conversion::pinned_entries(call.cx, call.resource, &initial)).await?;
    }
    let now = Instant::now();
    let ends_initial = options.send_initial_events == Some(true) && options.bookmarks && start.is_ok();
    let opened = match start {
        Ok(()) => store.watch(WatchScope::Scope(scope), from).await,
        Err(error) => Err(error),
    };
    // A compacted or future start revision produces an ERROR event, not an HTTP error.
    let source = match opened {
        Ok(source) => source,
        Err(error @ (StoreError::Compacted { .. } | StoreError::Future { .. })) => Box::new(FailedWatch(Some(error))),
        Err(error) => return Err(store::api_error(&error)),
    };
    let renderer = Renderer::for_watch(call)?;
    let as_stored = renderer
        .is_as_stored(call.resource)
        .then(|| type_prefix(&call.resource.api_version(), &call.resource.kind.kind));
    let deadline = now + timeout(call.cx, options);
    // Boxed, because `unfold` moves its state for every frame.
    let stream = Box::new(WatchStream {
        tenant: Arc::clone(&call.cx.tenant),
        resource: call.resource.clone(),
        renderer,
        as_stored,
        predicate,
        source,
        initial: Snapshot::new(call.cx, initial)?,
        initial_end: ends_initial.then_some(from),
        bookmark: options.bookmarks.then(|| next_bookmark(now, deadline)),
        deadline: WhenWoken::new(sleep_until(deadline)),
        // Use a child token, so watches do not contend on the lock of the tenant's token.
        stopped: WhenWoken::new(call.cx.tenant.stop_watches.child_token().cancelled_owned()),
        ended: false,
        guard: WatchGuard::new(call.cx, call.parts),
        converter,
        last_event: Revision::default(),
        paused_until: None,
        _permit: permit,
        is_in_process: call.cx.user.is_in_process(),
    });
    Ok(futures::stream::unfold(stream, |mut stream| async move { stream.next().await.map(|frame| (frame, stream)) }))
}

fn malformed(text: &str) -> ApiError {
    let message =
        format!("resourceVersion: Invalid value: {text:?}: strconv.ParseUint: parsing {text:?}: invalid syntax");
    ApiError::new(500, "", message)
}

fn timeout(cx: &Context, options: &ListOptions) -> Duration {
    match options.timeout_seconds {
        Some(seconds) if seconds > 0 => Duration::from_secs(seconds.min(24 * 60 * 60)),
        _ => {
            let mut random = [0; 2];
            cx.server.entropy().fill(&mut random);
            MIN_TIMEOUT + MIN_TIMEOUT.mul_f64(f64::from(u16::from_le_bytes(random)) / f64::from(u16::MAX))
        }
    }
}

/// Returns how long a watch collects events after a frame, if `fan_out` watches receive the same events.
///
/// A frame costs far more than an event in it. Without a pause, a collection with many watchers would use the CPU time
/// that its writers need. An event that follows a quiet period is not delayed.
fn pause_after_frame(fan_out: usize) -> Option<Duration> {
    let pause = PAUSE_PER_WATCH.saturating_mul(u32::try_from(fan_out).unwrap_or(u32::MAX));
    (pause >= MIN_PAUSE).then(|| pause.min(MAX_PAUSE))
}

/// Starts the timer for the next bookmark. One is due just before `deadline`, because a busy server may have dropped the
/// revision of an earlier one when the client resumes.
fn next_bookmark(now: Instant, deadline: Instant) -> WhenWoken<Sleep> {
    let until_last = deadline.saturating_duration_since(now).saturating_sub(LAST_BOOKMARK_LEAD);
    let delay = if until_last.is_zero() { BOOKMARK_INTERVAL } else { until_last.min(BOOKMARK_INTERVAL) };
    WhenWoken::new(sleep_until(now + delay))
}

/// Waits for the bookmark timer. Never completes if bookmarks are disabled.
async fn bookmark_timer(bookmark: &mut Option<WhenWoken<Sleep>>) {
    match bookmark {
        Some(bookmark) => bookmark.await,
        None => std::future::pending().await,
    }
}

/// Waits until the client's access must be checked. Never completes without a guard.
async fn check_due(guard: &mut Option<WatchGuard>) {
    match guard {
        Some(guard) => guard.due().await,
        None => std::future::pending().await,
    }
}

impl WatchStream {
    /// Returns the next frame. If the client has lost access, an error replaces the frame and ends the watch.
    ///
    /// An expired credential ends it without an error. Clients then reconnect with a new one, but some exit on an error.
    async fn next(&mut self) -> Option<Bytes> {
        if let Some(until) = self.paused_until.take().filter(|until| *until > Instant::now()) {
            sleep_until(until).await;
        }
        while !self.ended {
            let batch = self.next_batch().await?;
            if self.is_outdated() {
                return None;
            }
            if let Some(guard) = &mut self.guard {
                let access = tokio::select! {
                    biased;
                    access = guard.check(self.last_event) => access,
                    () = &mut self.stopped => return None,
                    () = &mut self.deadline => return None,
                };
                if let Err(error) = access {
                    self.ended = true;
                    let has_expired = error.code == 401 && Box::pin(guard.has_expired()).await;
                    return (!has_expired).then(|| error_frame(&error));
                }
            }
            if !batch.is_empty() {
                // A full frame means that more events are waiting. A converted frame has one event, so a pause would
                // collect nothing and only limit the rate.
                if !self.is_in_process && self.converter.is_none() && batch.len() < CHUNK_SIZE {
                    self.paused_until = pause_after_frame(self.source.fan_out()).map(|pause| Instant::now() + pause);
                }
                return Some(Bytes::from(batch));
            }
        }
        None
    }

    /// Returns whether the CRD has since got a conversion webhook or another storage version. This watch would misread
    /// the objects, so it ends, and the client resumes it.
    fn is_outdated(&self) -> bool {
        let own = &self.resource.kind;
        if !own.custom || self.converter.is_some() {
            return false;
        }
        let registry = self.tenant.registry();
        let current = registry.kinds_of(&own.group, &own.plural).first();
        current.is_some_and(|current| current.strategy.stores_other_form() && !Arc::ptr_eq(current, own))
    }

    /// Returns the events that are ready, up to about one chunk, without waiting for more. A burst then costs one
    /// HTTP/2 frame and one TLS record. Returns an empty batch when an access check is due.
    async fn next_batch(&mut self) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        self.write_initial(&mut out);
        while out.is_empty() && !self.ended {
            tokio::select! {
                biased;
                () = &mut self.stopped => return None,
                () = &mut self.deadline => return None,
                () = bookmark_timer(&mut self.bookmark) => {
                    self.bookmark = Some(next_bookmark(Instant::now(), self.deadline.get_ref().deadline()));
                    self.write_bookmark(self.source.progress(), false, &mut out);
                }
                event = self.source.next() => match event {
                    Ok(event) if self.converter.is_some() => Box::pin(self.write_converted(&event, &mut out)).await,
                    event => {
                        self.write_next(event.map(Some), &mut out);
                        self.write_ready(&mut out);
                    }
                },
                () = check_due(&mut self.guard) => break,
            }
        }
        Some(out)
    }

    /// Appends an event after its conversion by the webhook. A failure ends the watch.
    async fn write_converted(&mut self, event: &Event, out: &mut Vec<u8>) {
        let Some(cx) = &self.converter else { return };
        let converted = tokio::select! {
            biased;
            () = &mut self.stopped => Err(ApiError::unavailable("the cluster is stopping")),
            event = conversion::event(cx, &self.resource, event, !self.predicate.is_everything()) => event,
        };
        cx.share.shrink_growth(0);
        match converted {
            Ok(event) => self.write_event(&event, out),
            Err(error) => {
                self.ended = true;
                out.extend_from_slice(&error_frame(&error));
            }
        }
    }

    /// Appends up to one chunk of initial events, and their closing bookmark after the last.
    fn write_initial(&mut self, out: &mut Vec<u8>) {
        while out.len() < CHUNK_SIZE {
            let entry = match self.initial.pop() {
                Ok(Some(entry)) => entry,
                Ok(None) => break,
                Err(error) => {
                    self.ended = true;
                    return out.extend_from_slice(&error_frame(&error));
                }
            };
            let stored = LazyObject::new(&entry);
            if self.predicate.matches(&self.resource, &stored) {
                self.write_frame("ADDED", stored.body(), out);
            }
        }
        if self.initial.next_len().is_none()
            && let Some(revision) = self.initial_end.take()
        {
            self.write_bookmark(revision, true, out);
        }
    }

    /// Appends up to one chunk of events that are already available.
    fn write_ready(&mut self, out: &mut Vec<u8>) {
        while out.len() < CHUNK_SIZE && !self.ended {
            match self.source.ready() {
                Ok(None) => return,
                next => self.write_next(next, out),
            }
        }
    }

    fn write_next(&mut self, next: Result<Option<Arc<Event>>, StoreError>, out: &mut Vec<u8>) {
        match next {
            Ok(Some(event)) => self.write_event(&event, out),
            Ok(None) => {}
            Err(error) => {
                self.ended = true;
                out.extend_from_slice(&error_frame(&store::api_error(&error)));
            }
        }
    }

    /// Filters an event through the selectors and appends the result, if any.
    fn write_event(&mut self, event: &Event, out: &mut Vec<u8>) {
        self.last_event = event.revision;
        let matches = |stored: &LazyObject<'_>| self.predicate.matches(&self.resource, stored);
        let stored = LazyObject::new(&event.entry);
        let is_selected = matches(&stored);
        let name = match event.kind {
            EventKind::Added if is_selected => "ADDED",
            EventKind::Deleted if is_selected => "DELETED",
            EventKind::Modified if self.predicate.is_everything() => "MODIFIED",
            EventKind::Modified => {
                match (event.previous.as_deref().filter(|previous| matches(&LazyObject::new(previous))), is_selected) {
                    (Some(_), true) => "MODIFIED",
                    (None, true) => "ADDED",
                    // The object no longer matches. Send its last matching state at the new revision.
                    (Some(previous), false) => {
                        return self.write_frame("DELETED", &previous.body_at(event.revision), out);
                    }
                    (None, false) => return,
                }
            }
            EventKind::Added | EventKind::Deleted => return,
        };
        self.write_frame(name, stored.body(), out);
    }

    fn write_frame(&mut self, kind: &str, body: &Bytes, out: &mut Vec<u8>) {
        match &self.as_stored {
            Some(prefix) => write_stored_frame(prefix, kind, body, out),
            None if self.renderer.cannot_render_events() => self.ended = true,
            None => out.extend_from_slice(&self.renderer.event(&self.resource, kind, body)),
        }
    }

    fn write_bookmark(&mut self, revision: Revision, ends_initial: bool, out: &mut Vec<u8>) {
        if self.renderer.cannot_render_events() {
            self.ended = true;
        } else {
            out.extend_from_slice(&self.renderer.bookmark(&self.resource, revision, ends_initial));
        }
    }
}

/// Appends an event for a stored object. `prefix` supplies its `apiVersion` and `kind`.
pub(super) fn write_stored_frame(prefix: &[u8], kind: &str, body: &[u8], out: &mut Vec<u8>) {
    out.reserve(32 + kind.len() + prefix.len() + body.len());
    out.extend_from_slice(b"{\"type\":\"");
    out.extend_from_slice(kind.as_bytes());
    out.extend_from_slice(b"\",\"object\":");
    out.extend_from_slice(prefix);
    out.extend_from_slice(body.get(1..).unwrap_or_default());
    out.extend_from_slice(b"}\n");
}

/// Encodes an event for any value.
pub(super) fn value_frame(kind: &str, object: &Value) -> Bytes {
    let mut out = format!("{{\"type\":\"{kind}\",\"object\":").into_bytes();
    out.extend_from_slice(&object.to_vec());
    out.extend_from_slice(b"}\n");
    Bytes::from(out)
}

fn error_frame(error: &ApiError) -> Bytes {
    value_frame("ERROR", &error.to_value())
}

/// A watch that failed to start. It yields its error once.
#[derive(Debug)]
struct FailedWatch(Option<StoreError>);

#[async_trait::async_trait]
impl Watch for FailedWatch {
    async fn next(&mut self) -> Result<Arc<Event>, StoreError> {
        match self.0.take() {
            Some(error) => Err(error),
            None => std::future::pending().await,
        }
    }

    fn progress(&self) -> Revision {
        Revision::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_grows_with_the_fan_out() {
        let pauses =
            [1, 9, 10, 50, usize::MAX].map(|fan_out| pause_after_frame(fan_out).map(|pause| pause.as_millis()));
        assert_eq!(pauses, [None, None, Some(1), Some(5), Some(10)]);
    }
}
