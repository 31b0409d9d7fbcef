//! Ends a file transfer whose client stalls or is too slow, because it holds slots that other transfers need.

use std::time::Duration;

use tokio::time::{Instant, timeout};

/// The minimum rate, in KiB per second. A link of 1 Mbit/s meets it with all four transfers of a user.
const MIN_RATE: u64 = 16;
/// Maximum time by which a client can fall behind the minimum rate. A fast start does not extend it.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// The time that a client has left. Only waiting for the client uses it up, so a slow host does not.
pub(super) struct Pace {
    left: Duration,
}

/// The error of a client that has no time left.
#[derive(Debug, thiserror::Error)]
#[error(
    "the connection has stalled, or is slower than the minimum of {} KiB/s; run the command again with a faster \
     connection, and with a file in place of a slow pipe",
    MIN_RATE
)]
pub(super) struct TooSlow;

impl Pace {
    pub(super) fn new() -> Self {
        Pace { left: STALL_TIMEOUT }
    }

    /// Waits for the client.
    pub(super) async fn wait<T>(&mut self, client: impl Future<Output = T>) -> Result<T, TooSlow> {
        let start = Instant::now();
        let result = timeout(self.left, client).await;
        self.left = self.left.saturating_sub(start.elapsed());
        result.map_err(|_| TooSlow)
    }

    /// Adds the time that these bytes take at the minimum rate.
    pub(super) fn record(&mut self, bytes: usize) {
        let earned = Duration::from_micros(bytes as u64 * 1_000_000 / (MIN_RATE << 10));
        self.left = STALL_TIMEOUT.min(self.left + earned);
    }

    /// Restores the time after a volume. In a pipe between two platforms, the other one starts a Pod for each volume.
    pub(super) fn reset(&mut self) {
        self.left = STALL_TIMEOUT;
    }
}
