//! The delay of a redirect.
//!
//! An ingress controller applies a returned route seconds later, and clients follow only about ten redirects. The
//! delay therefore grows with the time since the route returned, which needs no state about the client.

use std::time::Duration;

/// Every visitor of a sleeping cluster waits for this, so it covers only a controller that applies a route at once.
const FIRST_DELAY: Duration = Duration::from_millis(100);
/// The part of the elapsed time that is added to a delay. With this value, nine redirects span 30 seconds.
const GROWTH: f64 = 0.86;
/// Two delays stay below the 30 seconds after which many clients give up.
const MAX_DELAY: Duration = Duration::from_secs(14);

/// Returns the delay of a redirect for routes that returned `elapsed` ago.
pub(super) fn redirect_delay(elapsed: Duration) -> Duration {
    let delay = FIRST_DELAY + elapsed.mul_f64(GROWTH);
    delay.min(MAX_DELAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nine_redirects_span_thirty_seconds() {
        assert_eq!(redirect_delay(Duration::ZERO), Duration::from_millis(100));
        let mut elapsed = Duration::ZERO;
        for _ in 0..9 {
            elapsed += redirect_delay(elapsed);
        }
        assert_eq!(elapsed.as_secs(), 30);
        assert_eq!(redirect_delay(Duration::from_hours(24)), MAX_DELAY);
    }
}
