//! The error of a pass over a release.

use allotment_api::reasons::UpdaterReason;

/// The reason why a release was not applied. The message contains no Secret data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApplyError {
    /// The reason for conditions.
    pub reason: UpdaterReason,
    /// The cause and the fix. It can have several lines.
    pub message: String,
}

impl ApplyError {
    /// Creates an error.
    pub fn new(reason: UpdaterReason, message: impl ToString) -> Self {
        ApplyError { reason, message: message.to_string() }
    }

    /// Creates the error for a payload that cannot be used.
    pub fn invalid(message: impl ToString) -> Self {
        ApplyError::new(UpdaterReason::PayloadInvalid, message)
    }

    /// Creates the error for a failed request or object.
    pub fn failed(message: impl ToString) -> Self {
        ApplyError::new(UpdaterReason::ApplyFailed, message)
    }

    /// Returns whether the release was rejected before any of it was written.
    pub fn is_rejection(&self) -> bool {
        use UpdaterReason::{PayloadInvalid, ProfileMismatch, UpdaterNotInPayload};
        matches!(self.reason, PayloadInvalid | ProfileMismatch | UpdaterNotInPayload)
    }
}
