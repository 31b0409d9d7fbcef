//! The permits of one request, from its admission until its response has been sent.

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, ready};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison;
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use http::request::Parts;
use tokio::time::{Sleep, sleep};

use super::ledger::{MAX_RETRY_DELAY, MIN_RETRY_DELAY};
use super::{Holder, Permit, Priority, Resource};
use crate::body::{ResponseBody, with_guard};
use crate::listener::ConnectionState;
use crate::request::RequestInfo;
use crate::status::ApiError;

/// The memory of a request in flight, apart from its headers and body.
const REQUEST_BYTES: u64 = 16 << 10;
/// The cost for each byte of the query, whose selectors are parsed.
const QUERY_FACTOR: u64 = 16;
/// The memory of a stream whose response has not been sent, apart from that response.
const RESPONSE_BYTES: u64 = 2 << 10;
/// The memory of a gzip encoder and of its unsent output.
const GZIP_BYTES: u64 = 512 << 10;
/// The size of a converted list that is never rejected.
const MIN_PINNED_BYTES: u64 = 256 << 10;
/// The growth of a running request that is never rejected. It covers the responses of ordinary webhooks.
const MIN_GROWTH_BYTES: u64 = 256 << 10;
/// How long a request waits for memory. It equals the timeout of the flow control queue.
const WAIT_TIMEOUT: Duration = Duration::from_secs(15);

/// A request's part of its holder's shares. The default has no holder, and therefore no limits.
#[derive(Debug, Default)]
pub(crate) struct RequestShare {
    holder: Option<Arc<Holder>>,
    priority: Priority,
    /// The cost of the headers, which a watch keeps.
    head: u64,
    /// The cost of the parsed objects that the request reserved before it ran.
    reserved: AtomicU64,
    permits: Mutex<Permits>,
}

#[derive(Debug, Default)]
struct Permits {
    _connection: Option<Arc<Permit>>,
    request: Option<Permit>,
    response: Option<Permit>,
    /// The state of a streamed list.
    stream: Option<Permit>,
    /// The parsed objects that the request could not reserve before it ran.
    growth: Option<Permit>,
}

impl RequestShare {
    /// Charges a request's connection and headers to `holder`.
    ///
    /// # Errors
    /// 429 with the limit.
    pub(crate) fn admit(holder: Arc<Holder>, parts: &Parts, info: &RequestInfo) -> Result<Self, ApiError> {
        let priority = match info.verb {
            "watch" => Priority::Watch,
            "delete" | "deletecollection" => Priority::Deletion,
            _ => Priority::Ordinary,
        };
        let connection = parts.extensions.get::<Arc<ConnectionState>>();
        let connection =
            connection.map(|it| it.share(|| holder.take(Resource::Connections, 1, priority))).transpose()?;
        let headers: usize = parts.headers.iter().map(|(name, value)| name.as_str().len() + value.len()).sum();
        let query = parts.uri.query().unwrap_or_default().len() as u64;
        let head = (headers + 2 * info.path.len()) as u64 + QUERY_FACTOR * query;
        let request = Some(holder.take(Resource::Requests, REQUEST_BYTES + head, priority)?);
        let permits = Mutex::new(Permits { _connection: connection, request, ..Permits::default() });
        Ok(RequestShare { holder: Some(holder), priority, head, permits, reserved: AtomicU64::new(0) })
    }

    /// Returns a share without permits, for work that no request waits for.
    pub(crate) fn background(holder: Arc<Holder>, priority: Priority) -> Self {
        RequestShare { holder: Some(holder), priority, ..RequestShare::default() }
    }

    /// Returns a share without permits, for work that the holder's request does after its response has started.
    pub(crate) fn for_stream(&self) -> Self {
        RequestShare { holder: self.holder.clone(), ..RequestShare::default() }
    }

    pub(crate) fn holder(&self) -> Option<&Arc<Holder>> {
        self.holder.as_ref()
    }

    pub(crate) fn is_deletion(&self) -> bool {
        self.priority == Priority::Deletion
    }

    /// Charges a body that is known to have at least `length` bytes.
    pub(crate) fn receive(&self, length: usize) -> Result<(), ApiError> {
        let mut permits = self.permits.lock().ignore_poison();
        let Some(permit) = &mut permits.request else { return Ok(()) };
        permit.grow_to(REQUEST_BYTES + self.head + length as u64, self.priority)
    }

    /// Waits until the holder has `cost` bytes for parsed objects, and room for a response. A larger cost than any
    /// holder can get takes all of that.
    pub(crate) async fn reserve_parsing(&self, cost: u64) -> Result<Option<Permit>, ApiError> {
        let Some(holder) = &self.holder else { return Ok(None) };
        self.reserved.store(cost, Ordering::Relaxed);
        let cost = cost.min(holder.max_amount(Resource::Parsing));
        holder.wait_for_parsing(cost, self.priority, WAIT_TIMEOUT).await
    }

    /// Charges `cost` more bytes for parsed objects, until the response starts. It does not wait, because two requests
    /// could wait for each other's memory.
    ///
    /// # Errors
    /// 429 with the limit.
    pub(crate) fn grow(&self, cost: u64) -> Result<(), ApiError> {
        let Some(holder) = self.holder.as_ref().filter(|_| cost > 0) else { return Ok(()) };
        let mut permits = self.permits.lock().ignore_poison();
        let growth = permits.growth.get_or_insert_with(|| holder.charge(Resource::Parsing, 0));
        let more = match growth.amount() + cost <= MIN_GROWTH_BYTES {
            true => holder.charge(Resource::Parsing, cost),
            false => holder.take_more(cost, self.priority)?,
        };
        growth.merge(more);
        Ok(())
    }

    /// Like [`RequestShare::grow`], for an object that replaces what the request has parsed so far. Charges only the
    /// part of `cost` that exceeds its earlier charges.
    pub(crate) fn grow_to(&self, cost: u64) -> Result<(), ApiError> {
        let grown = self.permits.lock().ignore_poison().growth.as_ref().map_or(0, Permit::amount);
        self.grow(cost.saturating_sub(grown + self.reserved.load(Ordering::Relaxed)))
    }

    /// Releases all but `bytes` of what [`RequestShare::grow`] has charged.
    pub(crate) fn shrink_growth(&self, bytes: u64) {
        self.permits.lock().ignore_poison().growth.iter_mut().for_each(|permit| permit.shrink_to(bytes));
    }

    /// Returns the most that a response may keep in memory: half of the unused share. The other half keeps the holder's
    /// responses moving.
    pub(crate) fn max_pinned(&self) -> u64 {
        self.holder.as_ref().map_or(u64::MAX, |holder| holder.unused(Resource::Responses) / 2)
    }

    /// Charges objects that the response would like to keep in memory, if they fit.
    pub(crate) fn try_pin(&self, bytes: u64) -> Option<Permit> {
        let holder = self.holder.as_ref().filter(|_| bytes <= self.max_pinned())?;
        Some(holder.charge(Resource::Responses, bytes))
    }

    /// Charges objects that the response must keep in memory. [`RequestShare::take_pinned`] returns the permit.
    ///
    /// # Errors
    /// 429 with the limit.
    pub(crate) fn pin(&self, bytes: u64) -> Result<(), ApiError> {
        let Some(holder) = &self.holder else { return Ok(()) };
        let limit = self.max_pinned().max(MIN_PINNED_BYTES);
        if bytes > limit {
            return Err(ApiError::too_many_requests(&format!(
                "exceeded share: the converted list needs {bytes} bytes, and the limit is {limit}; list in smaller pages"
            )));
        }
        self.permits.lock().ignore_poison().response = Some(holder.charge(Resource::Responses, bytes));
        Ok(())
    }

    pub(crate) fn take_pinned(&self) -> Option<Permit> {
        self.permits.lock().ignore_poison().response.take()
    }

    /// Charges `bytes` of the request's state.
    pub(crate) fn take_state(&self, bytes: u64) -> Result<Option<Permit>, ApiError> {
        self.holder.as_ref().map(|holder| holder.take(Resource::Requests, bytes, self.priority)).transpose()
    }

    /// Charges the state of a streamed list until its end.
    pub(crate) fn keep_for_stream(&self, first_chunk: usize, is_compressed: bool) -> Result<(), ApiError> {
        let permit = self.take_state(first_chunk as u64 + if is_compressed { GZIP_BYTES } else { 0 })?;
        self.permits.lock().ignore_poison().stream = permit;
        Ok(())
    }

    /// Rejects the large response of a read if the holder's other responses have used up the room since its admission.
    pub(crate) fn check_response(&self, body: &ResponseBody) -> Result<(), ApiError> {
        let holder = self.holder.as_ref().filter(|_| body.len().is_some_and(|len| len as u64 > REQUEST_BYTES));
        holder.map_or(Ok(()), |holder| holder.take(Resource::Responses, 0, Priority::Deletion).map(drop))
    }

    /// Moves the permits to the response, which keeps them until it has been sent. A stream charges its own frames.
    pub(crate) fn respond(&self, body: &mut ResponseBody, is_compressed: bool) {
        let Some(holder) = &self.holder else { return };
        let mut permits = std::mem::take(&mut *self.permits.lock().ignore_poison());
        permits.growth = None;
        match body.len() {
            Some(length) => {
                permits.request = None;
                permits.response = Some(holder.charge(Resource::Responses, response_cost(length, is_compressed)));
            }
            None => permits.request.iter_mut().for_each(|permit| permit.shrink_to(self.head)),
        }
        body.set_guard(Arc::new(permits));
    }
}

/// Returns the memory of an unsent response whose body has `length` bytes.
pub(super) fn response_cost(length: usize, is_compressed: bool) -> u64 {
    RESPONSE_BYTES + length as u64 + if is_compressed { GZIP_BYTES } else { 0 }
}

/// Charges each frame of a watch to `holder` until it has been sent, and produces none while the holder has no room.
pub(crate) fn metered(
    mut frames: Pin<Box<dyn Stream<Item = Bytes> + Send>>,
    holder: Arc<Holder>,
) -> impl Stream<Item = Bytes> + Send {
    let mut timer = None::<Pin<Box<Sleep>>>;
    let mut delay = MIN_RETRY_DELAY;
    futures::stream::poll_fn(move |cx| {
        while !holder.has_room(Resource::Responses, Priority::Watch) {
            ready!(timer.get_or_insert_with(|| Box::pin(sleep(delay))).as_mut().poll(cx));
            (timer, delay) = (None, MAX_RETRY_DELAY.min(delay * 2));
        }
        (timer, delay) = (None, MIN_RETRY_DELAY);
        let frame = ready!(frames.poll_next_unpin(cx));
        Poll::Ready(frame.map(|frame| {
            let permit = holder.charge(Resource::Responses, frame.len() as u64);
            with_guard(frame, permit)
        }))
    })
}
