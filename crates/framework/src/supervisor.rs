//! Restarts a task group with exponential backoff when one of its tasks panics (docs/adr/operations.md#panics).

use std::time::Duration;

use allotment_machinery::backoff::exponential;
use tokio::time::{Instant, sleep};
use tracing::error;

use super::Tasks;

/// Delay before the first restart. Restarts back off because the cause of a panic usually persists.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// Uptime after which the backoff is reset.
const STABLE_UPTIME: Duration = Duration::from_secs(600);

/// Exponential backoff between restarts, reset by a long enough uptime.
#[derive(Debug, Default)]
pub struct RestartBackoff {
    failures: u32,
}

impl RestartBackoff {
    /// Records a failure after `uptime` and returns the delay before the restart.
    pub fn next_delay(&mut self, uptime: Duration) -> Duration {
        self.failures = if uptime >= STABLE_UPTIME { 0 } else { self.failures };
        let delay = exponential(INITIAL_BACKOFF, MAX_BACKOFF, self.failures);
        self.failures = self.failures.saturating_add(1);
        delay
    }
}

/// Runs `start` in a child group of `tasks` and returns its result. The group keeps running afterwards.
///
/// If a task in the group panics before then, this calls `on_failure`, stops the group and starts again in a new group
/// after a backoff.
pub async fn supervise<T, F>(tasks: &Tasks, mut start: impl FnMut(Tasks) -> F, mut on_failure: impl FnMut()) -> T
where
    F: Future<Output = T>,
{
    let mut backoff = RestartBackoff::default();
    loop {
        let child = tasks.child();
        let since = Instant::now();
        let reason = tokio::select! {
            biased;
            reason = child.failure_signal().triggered() => reason,
            result = start(child.clone()) => return result,
        };
        on_failure();
        child.stop().await;
        let delay = backoff.next_delay(since.elapsed());
        error!(
            ?delay,
            "{reason}; restarting all controllers. This is a bug, please report it with the panic message above"
        );
        sleep(delay).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn backoff_grows_and_resets_after_uptime() {
        let mut backoff = RestartBackoff::default();
        let mut delay_secs = |uptime| backoff.next_delay(Duration::from_secs(uptime)).as_secs();
        let delays: Vec<u64> = (0..8).map(|_| delay_secs(5)).collect();
        assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!((delay_secs(3600), delay_secs(5)), (1, 2), "a long uptime resets the backoff");
    }

    #[tokio::test(start_paused = true)]
    async fn restarts_the_group_after_a_panic() {
        let tasks = Tasks::default();
        let (running, failures) = (Arc::new(AtomicUsize::new(0)), AtomicUsize::new(0));
        struct RunningGuard(Arc<AtomicUsize>);
        impl Drop for RunningGuard {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Ordering::Relaxed);
            }
        }
        let (started, mut attempts) = (Instant::now(), 0);
        let start = |child: Tasks| {
            attempts += 1;
            running.fetch_add(1, Ordering::Relaxed);
            let (guard, last) = (RunningGuard(running.clone()), attempts == 3);
            child.spawn(async move {
                let _guard = guard;
                std::future::pending().await
            });
            async move {
                if last {
                    return started.elapsed();
                }
                child.spawn(async { panic!("injected") });
                std::future::pending().await
            }
        };
        let on_failure = || {
            failures.fetch_add(1, Ordering::Relaxed);
        };
        let elapsed = supervise(&tasks, start, on_failure).await;
        assert_eq!((elapsed, failures.load(Ordering::Relaxed)), (Duration::from_secs(1 + 2), 2));
        assert_eq!(running.load(Ordering::Relaxed), 1, "only the last group is still running");
        tasks.stop().await;
        assert_eq!(running.load(Ordering::Relaxed), 0);
    }
}
