//! Tracks for how long an API server has rejected a client's credential.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_machinery::sync::IgnorePoison as _;
use http::StatusCode;
use tokio::time::Instant;

/// How long only 401 responses may arrive. It leaves time to reload a rotated token or to run a plugin again.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(2 * 60);

/// The start of the current run of 401 responses.
#[derive(Clone, Debug, Default)]
pub struct CredentialRejections(Arc<Mutex<Option<Instant>>>);

impl CredentialRejections {
    pub fn record(&self, status: StatusCode) {
        let mut since = self.0.lock().ignore_poison();
        *since = (status == StatusCode::UNAUTHORIZED).then(|| since.unwrap_or_else(Instant::now));
    }

    /// Returns whether the client has not recovered by itself.
    pub(crate) fn are_lasting(&self) -> bool {
        self.0.lock().ignore_poison().is_some_and(|since| since.elapsed() >= REJECTION_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_unbroken_run_lasts() {
        let rejections = CredentialRejections::default();
        rejections.record(StatusCode::UNAUTHORIZED);
        assert!(!rejections.are_lasting());
        tokio::time::advance(REJECTION_TIMEOUT).await;
        rejections.record(StatusCode::UNAUTHORIZED);
        assert!(rejections.are_lasting());
        rejections.record(StatusCode::NOT_FOUND);
        rejections.record(StatusCode::UNAUTHORIZED);
        assert!(!rejections.are_lasting());
    }
}
