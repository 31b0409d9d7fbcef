//! The clock and random source that are injected into the controllers.

use std::sync::Arc;
use std::time::Duration;

use allotment_machinery::env::{Clock, Entropy};
use jiff::Timestamp;
use tokio::time::Instant;

/// Maximum sleep before the clock is read again, because the wall clock can be adjusted at any time.
const MAX_SLEEP: Duration = Duration::from_secs(15 * 60);
/// Interval between comparisons of the wall clock with the timers' clock.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The smallest difference between the clocks that counts as a jump. Time synchronization stays far below it.
const MIN_CLOCK_JUMP: Duration = Duration::from_secs(10);

/// An injected clock and random source.
#[derive(Clone, Debug)]
pub struct Env {
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// The source of generated names and UIDs.
    pub entropy: Arc<dyn Entropy>,
}

impl Env {
    /// Returns the current time.
    pub fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Returns how long to sleep towards `deadline`: zero if it has passed, and at most 15 minutes.
    pub fn until(&self, deadline: Timestamp) -> Duration {
        let remaining = deadline.duration_since(self.now());
        // Timestamps are finer than timers. The extra millisecond avoids waking just before the deadline.
        Duration::try_from(remaining)
            .map_or(Duration::ZERO, |remaining| remaining + Duration::from_millis(1))
            .min(MAX_SLEEP)
    }

    /// Waits until the wall clock jumps ahead of the timers, which stop while the machine is suspended.
    pub async fn clock_jump(&self) {
        loop {
            let wall = self.now();
            let monotonic = Instant::now();
            tokio::time::sleep(CLOCK_CHECK_INTERVAL).await;
            let passed = Duration::try_from(self.now().duration_since(wall)).unwrap_or_default();
            if passed >= monotonic.elapsed() + MIN_CLOCK_JUMP {
                return;
            }
        }
    }
}

/// Returns an environment with a stopped clock and constant random bytes.
pub fn fixed_env() -> Env {
    #[derive(Debug)]
    struct Fixed;

    impl Clock for Fixed {
        fn now(&self) -> Timestamp {
            Timestamp::UNIX_EPOCH
        }
    }

    impl Entropy for Fixed {
        fn fill(&self, bytes: &mut [u8]) {
            bytes.fill(1);
        }
    }

    Env { clock: Arc::new(Fixed), entropy: Arc::new(Fixed) }
}
