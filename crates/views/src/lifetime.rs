//! Formats the deadline of a cluster.

use std::time::Duration;

use allotment_api::requests::ClusterRequest;
use allotment_core::lifetime;
use jiff::Timestamp;

const MINUTE: u64 = 60;
const DAY: u64 = 24 * 60 * MINUTE;

/// Returns the time until a deadline, such as `in 1h30m`, or `soon` if it has passed.
pub fn remaining(deadline: Timestamp, now: Timestamp) -> String {
    let seconds = match u64::try_from(deadline.as_second() - now.as_second()).unwrap_or(0) {
        0 => return "soon".to_owned(),
        seconds if seconds >= 3 * DAY => return format!("in {}d", (seconds + MINUTE) / DAY),
        seconds if seconds >= 5 * MINUTE => (seconds + MINUTE / 2) / MINUTE * MINUTE,
        seconds => seconds,
    };
    format!("in {}", lifetime::format(Duration::from_secs(seconds)))
}

/// Returns the deadline of a folded request, such as `in 2h (2030-01-01T12:00:00Z)`.
pub fn describe(request: &ClusterRequest, now: Timestamp) -> Option<String> {
    lifetime::deadline(request).map(|deadline| format!("{} ({deadline})", remaining(deadline, now)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_longer_times() {
        let text = |seconds| remaining(Timestamp::from_second(seconds).unwrap(), Timestamp::UNIX_EPOCH);
        assert_eq!([-5, 90, 7198, 604_798].map(text), ["soon", "in 1m30s", "in 2h", "in 7d"]);
    }
}
