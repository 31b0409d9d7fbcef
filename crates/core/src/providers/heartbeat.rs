//! Determines an external provider's liveness from its Lease.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::LeaseSpec;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

/// The Lease duration that the platform sets, and the default for a Lease without one.
pub(crate) const DEFAULT_LEASE_SECS: i32 = 15;
/// Upper limit for the Lease duration, regardless of the Lease's spec.
const MAX_LEASE_SECS: i32 = 600;
/// Maximum time that a provider's clock can be ahead. A later heartbeat is ignored, because it might never expire.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(60);

/// The state of a provider's Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Heartbeat {
    /// The Lease was never renewed.
    Never,
    /// The Lease is current.
    Alive {
        /// When the Lease expires.
        until: Timestamp,
    },
    /// The Lease has expired.
    Missed {
        /// The last renewal time.
        last: Timestamp,
    },
    /// The renewal time is too far in the future.
    Ahead {
        /// The reported renewal time.
        beat: Timestamp,
    },
}

impl Heartbeat {
    /// Evaluates a Lease at `now`. Pass `None` if the Lease does not exist.
    pub fn read(lease: Option<&LeaseSpec>, now: Timestamp) -> Self {
        let Some((spec, last)) = lease.and_then(|spec| Some((spec, spec.renew_time.as_ref()?.0))) else {
            return Heartbeat::Never;
        };
        let seconds = spec.lease_duration_seconds.unwrap_or(DEFAULT_LEASE_SECS).clamp(1, MAX_LEASE_SECS);
        if last > now.saturating_add(MAX_CLOCK_SKEW).unwrap_or(Timestamp::MAX) {
            return Heartbeat::Ahead { beat: last };
        }
        let until = last.saturating_add(SignedDuration::from_secs(seconds.into())).unwrap_or(Timestamp::MAX);
        if until > now { Heartbeat::Alive { until } } else { Heartbeat::Missed { last } }
    }

    /// Returns whether the Lease is current.
    pub const fn is_alive(self) -> bool {
        matches!(self, Heartbeat::Alive { .. })
    }

    /// Returns the delay after which the state can change without a Lease update.
    pub fn requeue_after(self, now: Timestamp) -> Option<Duration> {
        match self {
            Heartbeat::Alive { until } => {
                // Add a margin, because timers are coarser than timestamps.
                let remaining = Duration::try_from(until.duration_since(now)).unwrap_or_default();
                Some(remaining + Duration::from_millis(1))
            }
            // The heartbeat becomes valid when the local clock catches up.
            Heartbeat::Ahead { .. } => Some(Duration::from_secs(1)),
            Heartbeat::Never | Heartbeat::Missed { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
    use proptest::prelude::*;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + second).expect("a time")
    }

    fn lease(renewed: Option<i64>, seconds: Option<i32>) -> LeaseSpec {
        let renew_time = renewed.map(|second| MicroTime(at(second)));
        LeaseSpec { renew_time, lease_duration_seconds: seconds, ..LeaseSpec::default() }
    }

    #[test]
    fn heartbeat_lasts_for_the_lease_duration() {
        for (renewed, seconds, now, expect) in [
            (None, Some(10), 0, Heartbeat::Never),
            (Some(0), Some(10), 9, Heartbeat::Alive { until: at(10) }),
            (Some(0), Some(10), 10, Heartbeat::Missed { last: at(0) }),
            (Some(0), None, 14, Heartbeat::Alive { until: at(15) }),
            (Some(0), Some(0), 0, Heartbeat::Alive { until: at(1) }),
            (Some(0), Some(-5), 2, Heartbeat::Missed { last: at(0) }),
            (Some(0), Some(i32::MAX), 601, Heartbeat::Missed { last: at(0) }),
            (Some(30), Some(10), 0, Heartbeat::Alive { until: at(40) }),
            (Some(86_400), Some(10), 0, Heartbeat::Ahead { beat: at(86_400) }),
        ] {
            let lease = lease(renewed, seconds);
            assert_eq!(Heartbeat::read(Some(&lease), at(now)), expect, "{renewed:?} {seconds:?} at {now}");
        }
        assert_eq!(Heartbeat::read(None, at(0)), Heartbeat::Never);
    }

    proptest! {
        #[test]
        fn requeues_just_after_the_lease_expires(
            renewed in -1000_i64..1000, seconds in any::<Option<i32>>(), now in -1000_i64..1000,
        ) {
            let lease = lease(Some(renewed), seconds);
            let heartbeat = Heartbeat::read(Some(&lease), at(now));
            if let Heartbeat::Alive { until } = heartbeat {
                let wait = heartbeat.requeue_after(at(now)).expect("a deadline");
                let then = at(now).saturating_add(SignedDuration::try_from(wait).expect("short")).expect("a time");
                prop_assert!(then > until);
                prop_assert!(!Heartbeat::read(Some(&lease), then).is_alive());
                prop_assert!(wait <= Duration::from_secs(661));
            }
        }
    }
}
