//! The error of a reconcile.

use super::write::is_namespace_terminating;
use super::{is_conflict, is_not_found};

/// The reason why a reconcile failed. The worker retries with backoff.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// A request to the platform's API server or to a target cluster failed.
    #[error("API request failed")]
    Api(#[from] kube::Error),
    /// The cache is too stale for the decision that the text names.
    #[error("cannot determine {0} yet: the cache is stale")]
    Stale(String),
    /// A controller's own error.
    #[error(transparent)]
    Other(Box<dyn std::error::Error + Send + Sync>),
}

impl ReconcileError {
    /// Wraps a controller's own error type.
    ///
    /// Convert a [`kube::Error`] with `?` instead, so that conflicts are recognized and not logged as warnings.
    pub fn other(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        ReconcileError::Other(error.into())
    }

    /// Returns whether the error is a lost race that the next reconcile will probably resolve.
    pub fn is_race(&self) -> bool {
        match self {
            ReconcileError::Api(error) => is_conflict(error) || is_not_found(error) || is_namespace_terminating(error),
            ReconcileError::Stale(_) => true,
            ReconcileError::Other(_) => false,
        }
    }

    /// Returns whether the API server rejected the write and would reject it again.
    pub fn is_permanent_rejection(&self) -> bool {
        let ReconcileError::Api(kube::Error::Api(status)) = self else { return false };
        !self.is_race() && matches!(status.code, 400..500) && !matches!(status.code, 408 | 429)
    }
}
