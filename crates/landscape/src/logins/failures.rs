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
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::Instant;

const MAX_FAILURES: u32 = 20;
const WINDOW: Duration = Duration::from_secs(60);
const MAX_ADDRESSES: usize = 4096;
const MAX_CONCURRENCY: usize = 32;
const MAX_SLOW_CONCURRENCY: usize = 2;

pub(super) struct Failures {
    /// The start of each address's window, and its failures since then.
    windows: Mutex<BTreeMap<Option<IpAddr>, (Instant, u32)>>,
    lane: Semaphore,
    slow_lane: Semaphore,
}

impl Default for Failures {
    fn default() -> Self {
        let [lane, slow_lane] = [MAX_CONCURRENCY, MAX_SLOW_CONCURRENCY].map(Semaphore::new);
        Failures { windows: Mutex::default(), lane, slow_lane }
    }
}

impl Failures {
    /// Runs an attempt. Above the limit, a failure gets 429.
    pub(super) async fn limit(
        &self,
        peer: Option<IpAddr>,
        attempt: BoxFuture<'_, Result<Value, ApiError>>,
    ) -> Result<Value, ApiError> {
        let is_limited = self.count(peer, 0) >= MAX_FAILURES;
        let _permit = if is_limited { &self.slow_lane } else { &self.lane }.acquire().await;
        match attempt.await {
            Err(error) if error.code == 401 && self.count(peer, 1) > MAX_FAILURES => {
                let message = format!("{}. This address has too many failed attempts; wait a minute", error.message);
                let details = Details { retry_after_seconds: WINDOW.as_secs() as u32, ..Details::default() };
                Err(ApiError { details: Some(Box::new(details)), ..ApiError::new(429, "TooManyRequests", message) })
            }
            result => result,
        }
    }

    /// Adds failures, and returns their number in the current window.
    fn count(&self, peer: Option<IpAddr>, added: u32) -> u32 {
        let mut windows = self.windows.lock().ignore_poison();
        if windows.len() >= MAX_ADDRESSES || windows.get(&peer).is_some_and(|(start, _)| start.elapsed() >= WINDOW) {
            windows.retain(|_, (start, _)| start.elapsed() < WINDOW);
        }
        if added > 0 && windows.len() < MAX_ADDRESSES {
            windows.entry(peer).or_insert((Instant::now(), 0));
        }
        windows.get_mut(&peer).map_or(0, |(_, count)| {
            *count = count.saturating_add(added);
            *count
        })
    }
}
