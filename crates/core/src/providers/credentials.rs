//! The state machine for requesting a Cluster's admin credentials from an external provider.
//!
//! Credentials are replaced shortly before they expire. Requests that time out are retried with exponential backoff.

use std::time::Duration;

use allotment_machinery::backoff::exponential;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use crate::metadata::whole_seconds;

/// The lifetime to request: 15 minutes, minus an allowance for clock skew.
const REQUESTED_LIFETIME: SignedDuration = SignedDuration::from_secs(15 * 60 - 30);
/// Credentials are not used this close to their expiry, so that a started operation can finish.
const EXPIRY_MARGIN: SignedDuration = SignedDuration::from_secs(60);
/// Time that a provider has to respond to a credential request.
pub const CREDENTIAL_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);
/// Maximum number of pending credential requests per provider. Each response adds a few KiB to one Secret.
pub(crate) const MAX_PENDING_CREDENTIALS: usize = 64;
const INITIAL_BACKOFF: Duration = Duration::from_secs(5);
const MAX_BACKOFF: Duration = Duration::from_secs(300);

/// The state of the admin credentials for one Cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CredentialState {
    /// No credentials have been requested.
    #[default]
    Nothing,
    /// A request is pending.
    Asked {
        /// When the request was made.
        at: Timestamp,
        /// The number of consecutive timeouts before this request.
        failures: u32,
    },
    /// The provider returned credentials.
    Answered {
        /// The requested expiry time.
        until: Timestamp,
    },
    /// The last request timed out.
    Silent {
        /// When the request was abandoned.
        since: Timestamp,
        /// The number of consecutive timeouts.
        failures: u32,
    },
}

/// The next step for a caller that needs admin credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialStep {
    /// Use the cached credentials.
    Use,
    /// Request new credentials.
    Ask {
        /// The expiry time to request.
        until: Timestamp,
        /// The number of consecutive timeouts before this request.
        failures: u32,
    },
    /// Wait up to this long for the response.
    Wait(Duration),
    /// Withdraw the request, which has timed out.
    GiveUp {
        /// The number of consecutive timeouts, including this one.
        failures: u32,
    },
    /// Retry after this backoff delay.
    Later(Duration),
    /// Too many requests are pending. Retry when one completes.
    Full,
    /// The provider has no heartbeat, so a request would fail.
    Dead,
}

/// Returns the next step in obtaining admin credentials. `pending` counts the provider's outstanding requests.
pub fn decide_credentials(state: CredentialState, pending: usize, alive: bool, now: Timestamp) -> CredentialStep {
    let after = |time: Timestamp, wait: SignedDuration| time.saturating_add(wait).unwrap_or(Timestamp::MAX);
    let remaining = |end: Timestamp| Duration::try_from(end.duration_since(now)).unwrap_or_default();
    let request = |failures| match (alive, pending < MAX_PENDING_CREDENTIALS) {
        (false, _) => CredentialStep::Dead,
        (true, false) => CredentialStep::Full,
        (true, true) => CredentialStep::Ask { until: whole_seconds(after(now, REQUESTED_LIFETIME)), failures },
    };
    match state {
        CredentialState::Nothing => request(0),
        CredentialState::Answered { until } if after(now, EXPIRY_MARGIN) < until => CredentialStep::Use,
        CredentialState::Answered { .. } => request(0),
        CredentialState::Asked { at, failures } => {
            let end = after(at, CREDENTIAL_TIMEOUT);
            // If the clock moved backward, time out instead of waiting indefinitely.
            let clock_is_valid = at <= now;
            if clock_is_valid && now < end {
                CredentialStep::Wait(remaining(end))
            } else {
                CredentialStep::GiveUp { failures: failures.saturating_add(1) }
            }
        }
        CredentialState::Silent { since, failures } => {
            let retry_at = after(since, retry_delay(failures));
            if since <= now && now < retry_at { CredentialStep::Later(remaining(retry_at)) } else { request(failures) }
        }
    }
}

fn retry_delay(failures: u32) -> SignedDuration {
    let delay = exponential(INITIAL_BACKOFF, MAX_BACKOFF, failures.saturating_sub(1));
    SignedDuration::try_from(delay).unwrap_or(SignedDuration::MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).expect("a time")
    }

    #[test]
    fn requests_uses_and_renews_credentials() {
        let requested = |second, failures| CredentialState::Asked { at: at(second), failures };
        let timed_out = |second, failures| CredentialState::Silent { since: at(second), failures };
        let until = CredentialState::Answered { until: at(870) };
        for (state, pending, alive, now, expect) in [
            (CredentialState::Nothing, 0, true, 0, CredentialStep::Ask { until: at(870), failures: 0 }),
            (CredentialState::Nothing, 64, true, 0, CredentialStep::Full),
            (CredentialState::Nothing, 0, false, 0, CredentialStep::Dead),
            (requested(0, 0), 1, true, 10, CredentialStep::Wait(Duration::from_secs(20))),
            (requested(0, 0), 1, false, 10, CredentialStep::Wait(Duration::from_secs(20))),
            (requested(0, 0), 1, true, 30, CredentialStep::GiveUp { failures: 1 }),
            (requested(50, 2), 1, true, 0, CredentialStep::GiveUp { failures: 3 }),
            (timed_out(0, 1), 0, true, 1, CredentialStep::Later(Duration::from_secs(4))),
            (timed_out(0, 1), 0, true, 5, CredentialStep::Ask { until: at(875), failures: 1 }),
            (timed_out(0, 3), 0, true, 5, CredentialStep::Later(Duration::from_secs(15))),
            (timed_out(0, 99), 0, true, 299, CredentialStep::Later(Duration::from_secs(1))),
            (until, 0, true, 809, CredentialStep::Use),
            (until, 0, false, 809, CredentialStep::Use),
            (until, 0, true, 810, CredentialStep::Ask { until: at(1680), failures: 0 }),
        ] {
            assert_eq!(decide_credentials(state, pending, alive, at(now)), expect, "{state:?} at {now}");
        }
    }

    proptest! {
        #[test]
        fn respects_lifetime_and_pending_limits(
            now in 0_i64..10_000, then in 0_i64..10_000, failures in 0_u32..80, pending in 0_usize..70, variant in 0..4,
        ) {
            let state = match variant {
                0 => CredentialState::Nothing,
                1 => CredentialState::Asked { at: at(then), failures },
                2 => CredentialState::Answered { until: at(then) },
                _ => CredentialState::Silent { since: at(then), failures },
            };
            match decide_credentials(state, pending, true, at(now)) {
                CredentialStep::Ask { until, .. } => {
                    prop_assert!(until <= at(now + 15 * 60) && pending < MAX_PENDING_CREDENTIALS);
                }
                CredentialStep::Wait(wait) => prop_assert!(wait <= Duration::from_secs(30)),
                CredentialStep::Later(wait) => prop_assert!(wait <= Duration::from_secs(300)),
                CredentialStep::Use => prop_assert!(at(now) < at(then)),
                CredentialStep::GiveUp { .. } | CredentialStep::Full | CredentialStep::Dead => {}
            }
        }
    }
}
