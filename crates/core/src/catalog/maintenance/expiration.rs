//! How close a Kubernetes or image version is to its expiration.

use allotment_api::catalog::Lifecycle;
use k8s_openapi::jiff::{SignedDuration, Timestamp};

/// The classification of a version that is the last choice for an update.
pub(super) const DEPRECATED: &str = "deprecated";
/// The time before the expiration from which a Shoot reports it.
const NOTICE_PERIOD: SignedDuration = SignedDuration::from_hours(14 * 24);

/// An expiration that a Shoot reports.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expiration {
    pub(super) at: Timestamp,
    pub(super) has_passed: bool,
}

impl Expiration {
    /// Returns the expiration of a version, unless it is still far off.
    pub(super) fn of(lifecycle: Lifecycle<'_>, now: Timestamp) -> Option<Self> {
        if notice_starts(lifecycle)? > now {
            return None;
        }
        let at = expires(lifecycle)?;
        Some(Expiration { at, has_passed: at <= now })
    }
}

pub(super) fn expires(lifecycle: Lifecycle<'_>) -> Option<Timestamp> {
    lifecycle.expires()?.at()
}

pub(super) fn notice_starts(lifecycle: Lifecycle<'_>) -> Option<Timestamp> {
    expires(lifecycle)?.checked_sub(NOTICE_PERIOD).ok()
}
