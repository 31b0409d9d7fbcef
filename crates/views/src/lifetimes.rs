//! Formats the deadline of a cluster.

use std::time::Duration;

use allotment_api::requests::ClusterRequest;
use allotment_core::lifetimes;
use jiff::Timestamp;

const MINUTE: u64 = 60;
const DAY: u64 = 24 * 60 * MINUTE;

/// Returns the time until a deadline, such as `in 1h30m`, or `overdue`. After downtime, a cluster can stay overdue.
pub fn remaining(deadline: Timestamp, now: Timestamp) -> String {
    let seconds = match u64::try_from(deadline.as_second() - now.as_second()).unwrap_or(0) {
        0 => return "overdue".to_owned(),
        seconds if seconds >= 3 * DAY => return format!("in {}d", (seconds + MINUTE) / DAY),
        // The default grace of five minutes must read the same a moment after it has begun.
        seconds if seconds >= 4 * MINUTE => (seconds + MINUTE / 2) / MINUTE * MINUTE,
        seconds => seconds,
    };
    format!("in {}", lifetimes::format(Duration::from_secs(seconds)))
}

/// Returns the time at which a request's lifetime ends.
pub fn deadline(request: &ClusterRequest) -> Option<Timestamp> {
    lifetimes::deadline(request)
}

/// Returns the deadline of a request, such as `in 2h (2030-01-01T12:00:00Z)`.
pub fn describe(request: &ClusterRequest, now: Timestamp) -> Option<String> {
    deadline(request).map(|deadline| match deadline > now {
        true => format!("{} ({deadline})", remaining(deadline, now)),
        false => format!("late (due at {deadline}, but the platform's downtime does not count)"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_longer_times() {
        let text = |seconds| remaining(Timestamp::from_second(seconds).unwrap(), Timestamp::UNIX_EPOCH);
        assert_eq!([-5, 90, 298, 7198, 604_798].map(text), ["overdue", "in 1m30s", "in 5m", "in 2h", "in 7d"]);
    }
}
