//! Marks the writes that continue after their client has gone, so that they can skip expensive work.

use crate::status::ApiError;

tokio::task_local! {
    static ABANDONED: ();
}

/// Runs the rest of a request whose client has gone.
pub(crate) fn scope<F: Future>(request: F) -> impl Future<Output = F::Output> {
    ABANDONED.scope((), request)
}

/// Fails if the client of the current request has gone. Only the audit log and the metrics see the error.
pub(crate) fn check() -> Result<(), ApiError> {
    match ABANDONED.try_with(|_| ()) {
        Ok(()) => Err(ApiError::new(504, "Timeout", "Timeout: the client canceled the request")),
        Err(_) => Ok(()),
    }
}
