//! Decides when an external provider is hung (docs/adr/providers.md#hung-providers).

use k8s_openapi::jiff::{SignedDuration, Timestamp};

/// Time for which a Lease stays expired before the first restart. It leaves room for a slow start or reconcile.
const HANG_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);
/// Each restart doubles the timeout, up to 160 minutes, so that a provider that is only slow can finish its work.
const MAX_DOUBLINGS: u32 = 5;
/// The platform checks every 30 seconds. After a longer gap, it was suspended or could not reach the API server.
const MAX_CHECK_GAP: SignedDuration = SignedDuration::from_secs(90);

/// The history of one provider's missed heartbeats.
#[derive(Debug, Default)]
pub struct Watchdog {
    silence: Option<Silence>,
    restarts: u32,
}

/// An unbroken series of checks that found the same expired heartbeat.
#[derive(Debug)]
struct Silence {
    heartbeat: Timestamp,
    first_check: Timestamp,
    last_check: Timestamp,
}

impl Watchdog {
    /// Records a check, and returns whether to restart the provider. `expired` is the renewal time of its Lease, if the
    /// Lease is known to have expired.
    pub fn check(&mut self, expired: Option<Timestamp>, now: Timestamp) -> bool {
        let (previous, Some(heartbeat)) = (self.silence.take(), expired) else { return false };
        let continues =
            |it: &Silence| it.heartbeat == heartbeat && now.duration_since(it.last_check).abs() <= MAX_CHECK_GAP;
        let first_check = previous.filter(continues).map_or(now, |silence| silence.first_check);
        let is_hung = now.duration_since(first_check) >= HANG_TIMEOUT * 2_i32.pow(self.restarts.min(MAX_DOUBLINGS));
        if is_hung {
            self.restarts += 1;
        } else {
            self.silence = Some(Silence { heartbeat, first_check, last_check: now });
        }
        is_hung
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks every `step` minutes for an hour, and returns the minutes of the restarts.
    fn restarts(step: usize, expired: fn(i64) -> Option<i64>) -> Vec<i64> {
        let (mut watchdog, at) = (Watchdog::default(), |minute: i64| Timestamp::from_second(minute * 60).unwrap());
        (0..60).step_by(step).filter(|&minute| watchdog.check(expired(minute).map(at), at(minute))).collect()
    }

    #[test]
    fn restarts_only_after_an_unbroken_silence_and_backs_off() {
        assert_eq!(restarts(1, |_| Some(-100)), [5, 16, 37]);
        assert_eq!(restarts(1, |minute| (!(4..50).contains(&minute)).then_some(-1)), [55], "an outage");
        assert!(restarts(10, |_| Some(-1)).is_empty(), "a suspended machine");
        assert!(restarts(1, |minute| Some(minute - 30)).is_empty(), "a provider whose clock is behind");
    }
}
