//! Limits one user's part of the thread that renders all views.

use std::cell::Cell;
use std::future::poll_fn;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::time::{Instant, sleep_until};

/// A user of a shared console gets a quarter of the thread.
const SHARED_COST: u32 = 4;
/// The time for which a user can save up its part. That yields one second, so ordinary browsing never waits.
const MAX_SAVED: Duration = Duration::from_secs(4);

/// A token bucket of time on the thread.
pub(crate) struct CpuShare {
    /// The number of seconds in which the user earns one second of work.
    cost: u32,
    /// The time at which the bucket is full again.
    full_at: Cell<Instant>,
}

impl CpuShare {
    pub(crate) fn unlimited() -> Self {
        CpuShare { cost: 0, full_at: Cell::new(Instant::now()) }
    }

    pub(crate) fn shared() -> Self {
        CpuShare { cost: SHARED_COST, ..CpuShare::unlimited() }
    }

    /// Runs `work` once the user is within its share. The time in which `work` waits is free.
    pub(crate) async fn run<T>(&self, mut work: LocalBoxFuture<'_, T>) -> T {
        while self.full_at.get() > Instant::now() + MAX_SAVED {
            sleep_until(self.full_at.get() - MAX_SAVED).await;
        }
        poll_fn(|context| {
            let started = Instant::now();
            let poll = work.as_mut().poll(context);
            self.full_at.set(self.full_at.get().max(started) + started.elapsed() * self.cost);
            poll
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, sleep};

    use super::*;

    /// Returns the seconds for which the next work is delayed.
    async fn delay(share: &CpuShare) -> u64 {
        let started = Instant::now();
        share.run(Box::pin(async {})).await;
        started.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn only_computing_beyond_the_share_causes_a_delay() {
        for (share, seconds, expect) in
            [(CpuShare::shared(), 1, 0), (CpuShare::shared(), 5, 11), (CpuShare::unlimited(), 5, 0)]
        {
            share.run(Box::pin(sleep(Duration::from_secs(60)))).await;
            assert_eq!(delay(&share).await, 0);
            // The clock advances during a poll, as in a computation.
            share.run(Box::pin(advance(Duration::from_secs(seconds)))).await;
            assert_eq!(delay(&share).await, expect);
        }
    }
}
