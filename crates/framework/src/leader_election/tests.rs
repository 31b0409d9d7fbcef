//! Tests of Lease expiry and timing. The `landscape` crate tests elections against an API server.

use super::*;

fn observed(holder: Option<&str>, seconds: i32, since: Instant) -> ObservedLease {
    let spec = LeaseSpec {
        holder_identity: holder.map(str::to_owned),
        lease_duration_seconds: Some(seconds),
        ..LeaseSpec::default()
    };
    ObservedLease { spec: Some(spec), since }
}

#[tokio::test(start_paused = true)]
async fn lease_is_free_when_released_or_expired() {
    let since = Instant::now();
    let check = |observed: ObservedLease, after: u64, expected: bool| {
        assert_eq!(observed.is_free("me", since + Duration::from_secs(after)), expected, "after {after} s");
    };
    check(observed(Some("a"), 15, since), 0, false);
    check(observed(Some("a"), 15, since), 14, false);
    check(observed(Some("a"), 15, since), 15, true);
    check(observed(Some(""), 15, since), 0, true);
    check(observed(Some("me"), 15, since), 0, true);
    check(observed(None, 15, since), 0, true);
    check(ObservedLease { spec: None, since }, 0, true);
}

#[test]
fn leader_stops_before_the_lease_expires() {
    for seconds in [3, 15, 60] {
        let timing = LeaseTiming::new(Duration::from_secs(seconds));
        assert!(timing.renew_deadline() + timing.retry_period() < timing.duration, "{timing:?}");
    }
}
