//! `allot provider-guard`: an internal command that runs a provider and stops it when the server exits.
//!
//! The guard holds a lock for the provider's whole lifetime. Otherwise a restarted server could start a second instance
//! during the first one's ten-second grace period.
//!
//! The stop signal is EOF on stdin, which also arrives if the server is killed. The provider gets its own process
//! group, so that its children stop with it.

use std::ffi::OsString;
use std::fs::File;
use std::os::fd::AsFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use allotment_system::exit::Outcome;
use allotment_system::lock_file::try_lock;
use allotment_system::terminal;
use anyhow::Context as _;
use futures::future::LocalBoxFuture;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::PROVIDER_STOP_TIMEOUT;

const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The offset that shells add to a signal number to form an exit code.
const SIGNAL_EXIT_BASE: i32 = 128;

/// Runs the provider and exits with its exit code.
pub fn run<'a>(lock: &'a Path, program: &'a Path, arguments: &'a [OsString]) -> LocalBoxFuture<'a, Outcome> {
    Box::pin(async move {
        let mut terminate = signal(SignalKind::terminate()).context("cannot install a handler for SIGTERM")?;
        let mut interrupt = signal(SignalKind::interrupt()).context("cannot install a handler for SIGINT")?;
        let lock = tokio::select! {
            biased;
            lock = acquire_lock(lock) => lock?,
            () = stdin_closed() => return Ok(()),
            _ = terminate.recv() => return Ok(()),
            _ = interrupt.recv() => return Ok(()),
        };
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).process_group(0);
        let mut child = command.spawn().with_context(|| format!("cannot start {}", program.display()))?;
        let group = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        let exited = tokio::select! {
            biased;
            status = child.wait() => Some(status),
            () = stdin_closed() => None,
            _ = terminate.recv() => None,
            _ = interrupt.recv() => None,
        };
        let status = match exited {
            Some(status) => Some(status.context("cannot wait for the provider")?),
            None => {
                signal_group(group, Signal::TERM);
                timeout(PROVIDER_STOP_TIMEOUT, child.wait()).await.ok().and_then(Result::ok)
            }
        };
        // Kill any remaining children, and the provider itself if it ignored SIGTERM.
        signal_group(group, Signal::KILL);
        let status = match status {
            Some(status) => status,
            None => child.wait().await.context("cannot wait for the provider")?,
        };
        drop(lock);
        let code = status.code().or_else(|| status.signal().map(|signal| SIGNAL_EXIT_BASE + signal)).unwrap_or(1);
        std::process::exit(code)
    })
}

/// Waits for the lock. The provider does not inherit it.
async fn acquire_lock(path: &Path) -> anyhow::Result<File> {
    let mut logged = false;
    loop {
        if let Some(file) = try_lock(path).with_context(|| format!("cannot lock {}", path.display()))? {
            return Ok(file);
        }
        if !std::mem::replace(&mut logged, true) {
            terminal::note("waiting for the previous provider process to stop");
        }
        sleep(LOCK_RETRY_INTERVAL).await;
    }
}

/// Waits for EOF on stdin.
async fn stdin_closed() {
    let fd = std::io::stdin().as_fd().try_clone_to_owned();
    let Ok(mut input) = fd.and_then(Receiver::from_owned_fd) else { return };
    let mut buffer = [0; 64];
    while input.read(&mut buffer).await.is_ok_and(|read| read > 0) {}
}

fn signal_group(group: Option<Pid>, signal: Signal) {
    if let Some(group) = group {
        // The group may already be empty.
        let _ = kill_process_group(group, signal);
    }
}
