//! Shuts the process down when a task that cannot be restarted panics (docs/adr/operations.md#panics).

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use allotment_apiserver::server::ApiServer;
use allotment_framework::{FailureSignal, Tasks};
use allotment_system::exit::{Code, Failure, Outcome};
use futures::FutureExt as _;

use crate::storage::Storage;

/// Time for the remaining tasks to stop after a fatal error.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Triggers the failure signal of `tasks` when the API server fails or the store's writer stops.
pub(crate) fn monitor(tasks: &Tasks, server: &ApiServer, store: &Storage) {
    let failure_signal = tasks.failure_signal().clone();
    let server = server.clone();
    let store = store.clone();
    tasks.spawn(async move {
        let cause = tokio::select! {
            biased;
            cause = server.fatal_error() => cause,
            () = store.ended() => "the store's writer stopped".to_owned(),
        };
        failure_signal.trigger(cause);
    });
}

/// Builds the error for a fatal failure.
pub(crate) fn failure(cause: &str) -> Failure {
    let message = format!(
        "internal error: {cause}. No acknowledged write was lost, and it is safe to restart. Please report this \
         bug with the log above"
    );
    Failure::new(Code::Internal, message)
}

/// Runs the main task, and returns an internal error if it panics or the failure signal is triggered.
///
/// After the signal, `run` has `SHUTDOWN_TIMEOUT` to finish and its own result is ignored. Stuck tasks end with the
/// process.
pub async fn run_supervised(failure_signal: &FailureSignal, run: impl Future<Output = Outcome>) -> Outcome {
    let mut run = std::pin::pin!(AssertUnwindSafe(run).catch_unwind());
    let ended = tokio::select! {
        biased;
        ended = &mut run => Some(ended),
        _ = failure_signal.triggered() => tokio::time::timeout(SHUTDOWN_TIMEOUT, &mut run).await.ok(),
    };
    if ended.is_none() {
        tracing::error!("shutdown timed out after {} s", SHUTDOWN_TIMEOUT.as_secs());
    }
    match (failure_signal.reason(), ended) {
        (None, Some(Ok(outcome))) => outcome,
        (cause, _) => Err(failure(cause.unwrap_or("the main task panicked"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::{Options, PlatformServer};

    /// Returns the exit code and whether the message reports an internal error.
    async fn exit_of(failure_signal: &FailureSignal, run: impl Future<Output = Outcome>) -> (u8, bool) {
        let failure = run_supervised(failure_signal, run).await.expect_err("a failure");
        (failure.code as u8, failure.error.to_string().contains("internal error"))
    }

    #[tokio::test(start_paused = true)]
    async fn fatal_error_sets_exit_code_within_timeout() {
        let failure_signal = FailureSignal::default();
        assert!(run_supervised(&failure_signal, async { Ok(()) }).await.is_ok());
        let in_use = async { Err(Failure::new(Code::DataDirInUse, "injected failure")) };
        assert_eq!(exit_of(&failure_signal, in_use).await, (10, false));
        assert_eq!(exit_of(&failure_signal, async { panic!("injected failure") }).await, (15, true));
        // The fatal error takes precedence over later errors and over a shutdown that hangs.
        let secondary = async {
            failure_signal.trigger("injected failure");
            Err(Failure::new(Code::Failed, "the API does not answer"))
        };
        assert_eq!(exit_of(&failure_signal, secondary).await, (15, true));
        let started = tokio::time::Instant::now();
        assert_eq!(exit_of(&failure_signal, std::future::pending()).await, (15, true));
        assert_eq!(started.elapsed(), SHUTDOWN_TIMEOUT);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn task_panic_shuts_down_the_platform() {
        // Another test may have installed the provider already.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let options = || Options::on_loopback(dir.join("data"), |_| Ok(()));
        let failure_signal = FailureSignal::default();
        let platform = PlatformServer::start(options(), failure_signal.clone())
            .await
            .map_err(|failure| failure.error)
            .expect("startup succeeds");
        assert_eq!(failure_signal.reason(), None);
        platform.tasks.spawn(async { panic!("injected failure") });
        let serve = async {
            failure_signal.triggered().await;
            platform.stop().await;
            Ok(())
        };
        assert_eq!(exit_of(&failure_signal, serve).await, (15, true));
        // The data directory is unlocked again. A stopped store writer is also fatal.
        let failure_signal = FailureSignal::default();
        let restarted = PlatformServer::start(options(), failure_signal.clone())
            .await
            .map_err(|failure| failure.error)
            .expect("startup succeeds");
        restarted.store.close().await;
        assert!(failure_signal.triggered().await.contains("store"));
        restarted.stop().await;
    }
}
