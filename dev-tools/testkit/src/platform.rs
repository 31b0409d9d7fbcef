//! Runs the `allot` binary for end-to-end tests: commands in a home directory of their own, and the platform's server.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use allotment_testutil::polling::{TIMEOUT, eventually_blocking};
use tokio::time::{Instant, sleep};

/// Shorter than the pauses of `eventually`, because most tests start a server, and these checks cost almost nothing.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Returns a command that finds its kubeconfigs and data in `home`, and not among the user's files.
pub fn isolated(program: impl AsRef<OsStr>, home: &Path) -> Command {
    let mut command = Command::new(program);
    command.env("HOME", home).env_remove("KUBECONFIG").env_remove("XDG_DATA_HOME");
    // If the tests run in a Pod, they must not reach its cluster.
    command.env_remove("KUBERNETES_SERVICE_HOST");
    command
}

/// A running `allot up` or `allot controllers`. Dropping it sends SIGKILL.
pub struct Server {
    process: Process,
    /// The file that receives stderr. Without it, the server writes to the test's stderr.
    log: Option<PathBuf>,
    /// The offset at which this process's output starts in the log, which earlier servers may have used.
    log_offset: usize,
}

impl Server {
    /// Starts a server that appends to `log`, and waits until it is ready.
    pub async fn start(command: &mut Command, pid_file: &Path, log: &Path) -> Self {
        let mut server = Server::spawn(with_pid_file(command, pid_file), Some(log));
        let started = Instant::now();
        while !pid_file.exists() {
            server.assert_running();
            assert!(started.elapsed() < TIMEOUT, "allot is not ready: {}", server.log());
            sleep(POLL_INTERVAL).await;
        }
        server
    }

    /// Works like [`Self::start`] in a test without a runtime.
    pub fn start_blocking(command: &mut Command, pid_file: &Path, log: &Path) -> Self {
        let mut server = Server::spawn(with_pid_file(command, pid_file), Some(log));
        server.wait_for_file(pid_file);
        server
    }

    /// Starts a server, and does not wait for it.
    pub fn spawn(command: &mut Command, log: Option<&Path>) -> Self {
        let mut log_offset = 0;
        if let Some(log) = log {
            log_offset = fs::read(log).map_or(0, |text| text.len());
            command.stderr(File::options().create(true).append(true).open(log).expect("the log opens"));
        }
        let child = command.stdout(Stdio::null()).spawn().expect("allot starts");
        Server { process: Process(child), log: log.map(Path::to_owned), log_offset }
    }

    /// Blocks until the server has written a file. Panics if the server exits first.
    #[track_caller]
    pub fn wait_for_file(&mut self, path: &Path) {
        eventually_blocking(|| {
            if path.exists() {
                return Ok(());
            }
            self.assert_running();
            Err(format!("allot has not written {}: {}", path.display(), self.log()))
        });
    }

    /// Returns this process's part of the log so far.
    pub fn log(&self) -> String {
        let Some(log) = &self.log else { return String::new() };
        let text = fs::read(log).unwrap_or_default();
        String::from_utf8_lossy(text.get(self.log_offset..).unwrap_or_default()).into_owned()
    }

    pub fn child(&self) -> &Child {
        &self.process.0
    }

    pub async fn wait_for_exit(&mut self) -> ExitStatus {
        let started = Instant::now();
        loop {
            if let Some(status) = self.exit_status() {
                return status;
            }
            assert!(started.elapsed() < TIMEOUT, "allot did not exit: {}", self.log());
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(mut self) {
        self.process.0.kill().expect("the process is running");
        self.process.0.wait().expect("the process exits");
    }

    fn exit_status(&mut self) -> Option<ExitStatus> {
        self.process.0.try_wait().expect("the process status")
    }

    fn assert_running(&mut self) {
        if let Some(status) = self.exit_status() {
            panic!("allot exited with {status}: {}", self.log());
        }
    }
}

/// A child process that is killed when it is dropped.
pub struct Process(pub Child);

impl Drop for Process {
    fn drop(&mut self) {
        // A test may have killed the process already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Makes the server write `pid_file`, which it does once it is ready.
fn with_pid_file<'a>(command: &'a mut Command, pid_file: &Path) -> &'a mut Command {
    // A killed server leaves its file behind.
    let _ = fs::remove_file(pid_file);
    command.arg("--pid-file").arg(pid_file)
}
