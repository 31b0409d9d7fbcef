//! Supervises one provider: runs `init`, then `run`, and restarts it until it is stopped.
//!
//! # Guarantees
//! - The provider runs under `allot provider-guard`, which stops it and its children when the guard's stdin closes.
//!   That also happens if this process is killed. If the guard is killed, this process stops the provider.
//! - Restarts use exponential backoff from 1 s to 60 s. The backoff resets after a minute of uptime.

use std::panic::AssertUnwindSafe;
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_controllers::providers::{RunSpec, StateCallback};
use allotment_core::providers::Run;
use allotment_framework::error_chain;
use allotment_machinery::backoff;
use allotment_machinery::env::Clock as _;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_system::env::WallClock;
use anyhow::Context as _;
use futures::FutureExt as _;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::credentials::{Credentials, RENEW_CHECK_INTERVAL};
use super::guard::clean_up;
use super::{ChildrenConfig, admit, notify, output};

const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// The status message after a panic in the supervisor.
const PANIC_MESSAGE: &str = "internal error while running the provider";
const INIT_TIMEOUT: Duration = Duration::from_secs(300);
/// The grace period between SIGTERM and SIGKILL.
pub(crate) const PROVIDER_STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Extra time for the guard to exit after the provider's stop timeout.
const GUARD_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to wait for remaining output after the process exits.
const OUTPUT_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay before retrying a failed token renewal.
const RENEW_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The supervisor of one provider.
pub(super) struct Supervisor {
    pub(super) config: Arc<ChildrenConfig>,
    pub(super) order: RunSpec,
    pub(super) stop: CancellationToken,
    pub(super) run: Arc<Mutex<Run>>,
    pub(super) on_change: Arc<Mutex<Option<StateCallback>>>,
}

/// The outcome of one attempt to run the provider.
enum Exit {
    /// The supervisor stopped the provider.
    Stopped,
    /// The provider exited or failed to start.
    Failed { in_init: bool, cause: String },
}

impl Supervisor {
    /// Runs and restarts the provider until `stop` is cancelled.
    pub(super) async fn supervise(self) {
        let provider = self.order.provider.clone();
        let mut retries = 0;
        while !self.stop.is_cancelled() {
            let started = Instant::now();
            let attempt = AssertUnwindSafe(self.run_once()).catch_unwind().await;
            // Contain panics, so that they do not affect other providers.
            let (in_init, cause) =
                match attempt.unwrap_or_else(|_| Exit::Failed { in_init: true, cause: PANIC_MESSAGE.to_owned() }) {
                    Exit::Stopped => break,
                    Exit::Failed { in_init, cause } => (in_init, cause),
                };
            if started.elapsed() >= MAX_BACKOFF {
                retries = 0;
            }
            let wait = backoff::exponential(INITIAL_BACKOFF, MAX_BACKOFF, retries);
            warn!(provider = %provider, "{cause}; restarting in {} s", wait.as_secs());
            let message =
                format!("{cause}; restarting within {} s; see the server's log for its output", wait.as_secs());
            self.set_state(Run::Failed { in_init, message });
            tokio::select! {
                biased;
                () = self.stop.cancelled() => break,
                () = sleep(wait) => {}
            }
            retries = retries.saturating_add(1);
        }
        info!(provider = %provider, "provider stopped");
    }

    fn set_state(&self, run: Run) {
        *self.run.lock().ignore_poison() = run;
        notify(&self.on_change, &self.order.provider);
    }

    /// Runs `init` and `run` once, renewing the token until the provider exits.
    async fn run_once(&self) -> Exit {
        let provider = &self.order.provider;
        let prepared = async {
            let credentials = Credentials::prepare(&self.config, provider).await;
            credentials.context("cannot create the provider's credentials")
        };
        let credentials = tokio::select! {
            biased;
            () = self.stop.cancelled() => return Exit::Stopped,
            prepared = prepared => match prepared {
                Ok(credentials) => credentials,
                Err(error) => return Exit::Failed { in_init: true, cause: error_chain(error.as_ref()) },
            },
        };
        match self.run_guarded("init", &credentials, Some(INIT_TIMEOUT)).await {
            Ok(Some(status)) if status.success() => {}
            Ok(Some(status)) => {
                return Exit::Failed { in_init: true, cause: format!("init exited with {}", describe_exit(status)) };
            }
            Ok(None) => return Exit::Stopped,
            Err(error) => return Exit::Failed { in_init: true, cause: error_chain(error.as_ref()) },
        }
        self.set_state(Run::Running);
        let renewals = async {
            let mut wait = RENEW_CHECK_INTERVAL;
            loop {
                sleep(wait).await;
                wait = RENEW_CHECK_INTERVAL;
                if !credentials.needs_renewal(WallClock.now()) {
                    continue;
                }
                if let Err(error) = credentials.renew().await {
                    warn!(provider = %provider, error = %error_chain(error.as_ref()), "failed to renew the provider's token, retrying");
                    wait = RENEW_RETRY_INTERVAL;
                }
            }
        };
        let result = tokio::select! {
            biased;
            result = self.run_guarded("run", &credentials, None) => result,
            () = renewals => return Exit::Stopped,
        };
        match result {
            Ok(Some(status)) => {
                Exit::Failed { in_init: false, cause: format!("run exited with {}", describe_exit(status)) }
            }
            Ok(None) => Exit::Stopped,
            Err(error) => Exit::Failed { in_init: false, cause: error_chain(error.as_ref()) },
        }
    }

    /// Runs the executable with `verb` under a guard. Returns its exit status, or `None` if it was stopped.
    async fn run_guarded(
        &self,
        verb: &str,
        credentials: &Credentials,
        limit: Option<Duration>,
    ) -> anyhow::Result<Option<ExitStatus>> {
        let provider = &self.order.provider;
        let config = &self.config;
        // Check again, because the file may have changed since the ClusterProvider was validated.
        let dir = config.provider_dir.as_deref().context("--provider-dir is not set")?;
        let executable = admit::resolve(dir, &self.order.package).map_err(anyhow::Error::msg)?;
        let mut command = Command::new(own_executable()?);
        command.arg("provider-guard").arg("--lock").arg(credentials.lock()).arg("--").arg(&executable).arg(verb);
        command.args(["--provider-name", provider]).arg("--kubeconfig").arg(credentials.kubeconfig());
        command.args(["--environment", &config.environment]).current_dir(credentials.dir());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // Use a separate process group, so that Ctrl-C reaches only the server, which then stops the provider.
        command.process_group(0);
        let mut guard = command.spawn().with_context(|| format!("cannot start {}", executable.display()))?;
        let stdin = guard.stdin.take();
        let out = guard.stdout.take();
        let err = guard.stderr.take();
        let forward_output = async {
            let out = async {
                if let Some(out) = out {
                    output::log(provider, out).await
                }
            };
            let err = async {
                if let Some(err) = err {
                    output::log(provider, err).await
                }
            };
            tokio::join!(out, err);
        };
        let exited = async {
            let deadline = async {
                match limit {
                    Some(limit) => sleep(limit).await,
                    None => std::future::pending().await,
                }
            };
            let stopped = tokio::select! {
                biased;
                status = guard.wait() => return Ok(Some(status?)),
                () = self.stop.cancelled() => true,
                () = deadline => false,
            };
            drop(stdin);
            if timeout(PROVIDER_STOP_TIMEOUT + GUARD_TIMEOUT, guard.wait()).await.is_err() {
                warn!(provider = %provider, "the provider guard did not exit, killing it");
                guard.kill().await?;
            }
            if stopped { Ok(None) } else { Err(anyhow::anyhow!("{verb} timed out after {} s", INIT_TIMEOUT.as_secs())) }
        };
        let mut forward_output = std::pin::pin!(forward_output);
        let mut exited = std::pin::pin!(exited);
        let result = tokio::select! {
            biased;
            result = &mut exited => {
                let _ = timeout(OUTPUT_TIMEOUT, forward_output).await;
                result
            }
            () = &mut forward_output => exited.await,
        };
        clean_up(credentials.lock()).await?;
        result
    }
}

/// Returns a path to the running executable. On Linux, it works even if the file has been replaced.
fn own_executable() -> std::io::Result<std::path::PathBuf> {
    if cfg!(target_os = "linux") { Ok("/proc/self/exe".into()) } else { std::env::current_exe() }
}

fn describe_exit(status: ExitStatus) -> String {
    match status.code() {
        Some(code) => format!("code {code}"),
        None => status.to_string(),
    }
}
