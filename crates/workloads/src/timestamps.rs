//! Time arithmetic with durations that users choose.

use jiff::{SignedDuration, Timestamp};

/// Adds seconds to a time, and saturates at the limits of [`Timestamp`].
pub(crate) fn add_seconds(time: Timestamp, seconds: i64) -> Timestamp {
    let limit = if seconds < 0 { Timestamp::MIN } else { Timestamp::MAX };
    time.checked_add(SignedDuration::from_secs(seconds)).unwrap_or(limit)
}
