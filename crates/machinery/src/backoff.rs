//! Exponential backoff delays. Callers own their retry loops and timers.

use std::time::Duration;

/// Returns `initial` doubled once for each earlier retry, up to `max`.
///
/// The delay has no jitter, so simulations stay reproducible.
pub fn exponential(initial: Duration, max: Duration, retries: u32) -> Duration {
    initial.saturating_mul(2_u32.saturating_pow(retries)).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_the_maximum() {
        let seconds = |retries| exponential(Duration::from_secs(1), Duration::from_secs(10), retries).as_secs();
        assert_eq!([0, 1, 2, 3, 4, 32, u32::MAX].map(seconds), [1, 2, 4, 8, 10, 10, 10]);
    }
}
