//! Retries calls to an API server that is starting, overloaded or unreachable.

use std::time::Duration;

use allotment_framework::{LogThrottle, error_chain, error_hint};
use allotment_machinery::backoff::exponential;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::error::LandscapeError;

/// Timeout for one attempt, including all its requests.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// Retries an operation with exponential backoff until it succeeds or fails permanently.
pub(super) async fn retry<F>(mut operation: impl FnMut() -> F) -> Result<(), LandscapeError>
where
    F: Future<Output = Result<(), LandscapeError>>,
{
    let mut retries = 0_u32;
    let throttle = LogThrottle::default();
    loop {
        let error = match with_timeout(operation()).await {
            Ok(()) => return Ok(()),
            Err(error) if is_transient(&error) => error,
            Err(error) => return Err(error),
        };
        let text = error_chain(&error);
        let wait = exponential(INITIAL_BACKOFF, MAX_BACKOFF, retries);
        // Brief delays are normal during startup. Warn about longer ones once a minute.
        if wait < Duration::from_secs(1) {
            info!(error = %text, "waiting for the API server");
        } else if throttle.record(&text).is_some() {
            warn!(error = %text, "waiting for the API server{}", error_hint(&error));
        }
        sleep(wait).await;
        retries = retries.saturating_add(1);
    }
}

/// Runs one attempt with a timeout, so that an unresponsive connection cannot block retries.
pub(super) async fn with_timeout(
    operation: impl Future<Output = Result<(), LandscapeError>>,
) -> Result<(), LandscapeError> {
    match timeout(ATTEMPT_TIMEOUT, operation).await {
        Ok(done) => done,
        Err(error) => {
            Err(LandscapeError::Wait { what: "a response from the API server".to_owned(), source: Box::new(error) })
        }
    }
}

/// Returns whether a retry may succeed, for example because a kind, a webhook or the server is not available yet.
fn is_transient(error: &LandscapeError) -> bool {
    match error {
        LandscapeError::Call { source: kube::Error::Api(status), .. } => {
            matches!(status.code, 404 | 409 | 429) || status.code >= 500
        }
        LandscapeError::Call { .. } | LandscapeError::Wait { .. } => true,
        LandscapeError::Serve(_)
        | LandscapeError::Keys(_)
        | LandscapeError::Manifest { .. }
        | LandscapeError::ForeignCatalog { .. }
        | LandscapeError::Foreign { .. }
        | LandscapeError::IssuerStopsPods { .. }
        | LandscapeError::ReadPods(_)
        | LandscapeError::KindNotRestorable { .. }
        | LandscapeError::Restore { .. }
        | LandscapeError::Nobody => false,
    }
}
