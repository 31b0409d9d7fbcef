//! `allot provider-guard`: an internal command that runs a provider and stops it when the server exits.
//!
//! The guard holds a lock for the provider's whole lifetime. Otherwise a restarted server could start a second instance
//! during the first one's ten-second grace period.
//!
//! The stop signal is EOF on stdin, which also arrives if the server is killed. The provider gets its own process
//! group, so that its children stop with it.
//!
//! If the guard itself is killed, the provider survives. It has its locked PID file as stdin, so [`stop_orphan`] can
//! tell it from a process that reuses the PID.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use allotment_system::exit::Outcome;
use allotment_system::lock_file::try_lock;
use allotment_system::terminal;
use anyhow::{Context as _, ensure};
use futures::future::LocalBoxFuture;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::PROVIDER_STOP_TIMEOUT;

const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Time for a killed process to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
/// The offset that shells add to a signal number to form an exit code.
const SIGNAL_EXIT_BASE: i32 = 128;

/// Runs the provider and exits with its exit code.
pub fn run<'a>(lock: &'a Path, program: &'a Path, arguments: &'a [OsString]) -> LocalBoxFuture<'a, Outcome> {
    Box::pin(async move {
        let mut terminate = signal(SignalKind::terminate()).context("cannot install a handler for SIGTERM")?;
        let mut interrupt = signal(SignalKind::interrupt()).context("cannot install a handler for SIGINT")?;
        let lock_path = lock;
        let lock = tokio::select! {
            biased;
            lock = acquire_lock(lock_path) => lock?,
            () = stdin_closed() => return Ok(()),
            _ = terminate.recv() => return Ok(()),
            _ = interrupt.recv() => return Ok(()),
        };
        stop_orphan(lock_path).await?;
        let pid_path = pid_path(lock_path);
        let spawned = spawn(Command::new(program).args(arguments), &pid_path);
        let mut child = spawned.with_context(|| format!("cannot start {}", program.display()))?;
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
        // A leftover file is not locked, and therefore harmless.
        let _ = fs::remove_file(pid_path);
        drop(lock);
        let code = status.code().or_else(|| status.signal().map(|signal| SIGNAL_EXIT_BASE + signal)).unwrap_or(1);
        std::process::exit(code)
    })
}

/// Returns the PID file of a lock. No provider's name has an underscore, so it is not another provider's lock.
fn pid_path(lock: &Path) -> PathBuf {
    let mut path = lock.as_os_str().to_owned();
    path.push("_pid");
    path.into()
}

/// Starts a process group that holds the lock on its PID file. Reading its stdin yields EOF.
fn spawn(command: &mut Command, pid_path: &Path) -> io::Result<Child> {
    let mut file = File::options().read(true).append(true).create_new(true).open(pid_path)?;
    file.try_lock()?;
    let child = command.stdin(file.try_clone()?).process_group(0).kill_on_drop(true).spawn()?;
    // The process shares the file offset, which stays at the end.
    file.write_all(child.id().unwrap_or_default().to_string().as_bytes())?;
    Ok(child)
}

/// Stops the provider of a guard that was killed, if there is one. The caller must hold the lock.
async fn stop_orphan(lock: &Path) -> anyhow::Result<()> {
    let path = pid_path(lock);
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file.with_context(|| format!("cannot read {}", path.display()))?,
    };
    let has_exited = || async {
        while file.try_lock().is_err() {
            sleep(LOCK_RETRY_INTERVAL).await;
        }
    };
    if file.try_lock().is_err() {
        // Signalling the process group 1 would reach every process.
        let pid = fs::read_to_string(&path).ok().and_then(|text| text.parse().ok()).filter(|pid| *pid > 1);
        let group = pid.and_then(Pid::from_raw);
        ensure!(group.is_some(), "an earlier provider process still has {} open; stop it", path.display());
        signal_group(group, Signal::TERM);
        if timeout(PROVIDER_STOP_TIMEOUT, has_exited()).await.is_err() {
            signal_group(group, Signal::KILL);
            // A child that has left the group can keep the file open.
            let _ = timeout(KILL_TIMEOUT, has_exited()).await;
        }
    }
    fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))
}

/// Stops the provider of a guard that has exited without doing so. Does nothing while another guard is running.
pub(super) async fn clean_up(lock: &Path) -> anyhow::Result<()> {
    let Some(_held) = try_lock(lock).with_context(|| format!("cannot lock {}", lock.display()))? else { return Ok(()) };
    stop_orphan(lock).await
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stops_an_orphan_but_not_a_process_that_reuses_its_pid() {
        let dir = tempfile::tempdir().unwrap();
        let (lock, pid_file) = (dir.path().join("p"), pid_path(&dir.path().join("p")));
        let mut orphan = spawn(Command::new("sh").args(["-c", "cat && exec sleep 600"]), &pid_file).unwrap();
        clean_up(&lock).await.unwrap();
        assert_eq!(orphan.wait().await.unwrap().signal(), Some(Signal::TERM.as_raw()));
        assert!(!pid_file.exists());

        let mut other = Command::new("sleep").arg("600").process_group(0).kill_on_drop(true).spawn().unwrap();
        fs::write(&pid_file, other.id().unwrap().to_string()).unwrap();
        clean_up(&lock).await.unwrap();
        other.start_kill().unwrap();
        assert_eq!(other.wait().await.unwrap().signal(), Some(Signal::KILL.as_raw()));
    }
}
