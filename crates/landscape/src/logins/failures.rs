//! Limits the failed attempts of each address.
//!
//! Secrets are too long to guess, so the limit only protects the platform API. A valid attempt always succeeds, because
//! many users can share an address. That of a failing address only takes a slower lane.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use allotment_apiserver::status::{ApiError, Details};
use allotment_machinery::sync::IgnorePoison as _;
use futures::future::BoxFuture;
use tokio::sync::Semaphore;
use tokio::time::Instant;

const MAX_FAILURES: u32 = 20;
const WINDOW: Duration = Duration::from_secs(60);
const MAX_ADDRESSES: usize = 4096;
const MAX_CONCURRENCY: usize = 32;
const MAX_SLOW_CONCURRENCY: usize = 2;

pub(crate) struct Failures {
    windows: Mutex<BTreeMap<Option<IpAddr>, Window>>,
    lane: Semaphore,
    slow_lane: Semaphore,
}

/// The failures of one address since `start`.
struct Window {
    start: Instant,
    failures: u32,
}

impl Window {
    fn has_ended(&self) -> bool {
        self.start.elapsed() >= WINDOW
    }
}

impl Default for Failures {
    fn default() -> Self {
        Failures {
            windows: Mutex::default(),
            lane: Semaphore::new(MAX_CONCURRENCY),
            slow_lane: Semaphore::new(MAX_SLOW_CONCURRENCY),
        }
    }
}

impl Failures {
    /// Runs an attempt. Above the limit, a failure gets 429.
    pub(crate) async fn limit<T>(
        &self,
        peer: Option<IpAddr>,
        attempt: BoxFuture<'_, Result<T, ApiError>>,
    ) -> Result<T, ApiError> {
        let is_limited = self.count(peer, 0) >= MAX_FAILURES;
        let lane = if is_limited { &self.slow_lane } else { &self.lane };
        let _permit = lane.acquire().await;
        let error = match attempt.await {
            Err(error) if error.code == 401 => error,
            // Only a rejected credential counts as a failure.
            result => return result,
        };
        if self.count(peer, 1) <= MAX_FAILURES {
            return Err(error);
        }
        let message = format!("{}. This address has too many failed attempts; wait a minute", error.message);
        let details = Details { retry_after_seconds: WINDOW.as_secs() as u32, ..Details::default() };
        Err(ApiError { details: Some(Box::new(details)), ..ApiError::new(429, "TooManyRequests", message) })
    }

    /// Adds failures, and returns their number in the current window.
    fn count(&self, peer: Option<IpAddr>, added: u32) -> u32 {
        let mut windows = self.windows.lock().ignore_poison();
        if windows.len() >= MAX_ADDRESSES || windows.get(&peer).is_some_and(Window::has_ended) {
            windows.retain(|_, window| !window.has_ended());
        }
        // A full table does not count further addresses, which bounds its memory.
        if added > 0 && windows.len() < MAX_ADDRESSES {
            windows.entry(peer).or_insert(Window { start: Instant::now(), failures: 0 });
        }
        let Some(window) = windows.get_mut(&peer) else { return 0 };
        window.failures = window.failures.saturating_add(added);
        window.failures
    }
}
