//! Runs local programs, such as `kind`, for built-in providers.
//!
//! # Guarantees
//! Each program gets its own process group, which is killed on timeout or cancellation. It runs in an empty private
//! directory that is removed afterwards. If the server is killed, a watchdog process does both.

use std::io;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use allotment_controllers::providers::kind::{MAX_OUTPUT_BYTES, ProgramError, ProgramOutput, Programs};
use allotment_macros::async_impl;
use allotment_system::files::private_temp_dir;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::timeout;

/// The [`Programs`] of a replica on etcd. The next leader could not find what they create on this machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct RefusedPrograms;

#[async_impl]
impl Programs for RefusedPrograms {
    async fn run(&self, program: &str, _: &[String], _: &str, _: Duration) -> Result<ProgramOutput, ProgramError> {
        let why = "it is disabled with --etcd-servers, because its clusters exist on only one machine".to_owned();
        Err(ProgramError::NotRun { program: program.to_owned(), why })
    }
}

/// A [`Programs`] implementation that starts real processes.
#[derive(Clone, Copy, Debug, Default)]
pub struct MachinePrograms;

#[async_impl]
impl Programs for MachinePrograms {
    async fn run(
        &self,
        program: &str,
        arguments: &[String],
        input: &str,
        limit: Duration,
    ) -> Result<ProgramOutput, ProgramError> {
        let failed = |error: &io::Error| not_run(program, error);
        let dir = private_temp_dir("allot-run-").map_err(|error| failed(&error))?;
        // Without a shell, the program still runs.
        let watchdog = Watchdog::start(dir.path()).ok();
        let leader = watchdog.as_ref().and_then(|watchdog| group_of(&watchdog.process));
        let mut command = Command::new(program);
        command.args(arguments).current_dir(dir.path()).process_group(Pid::as_raw(leader)).kill_on_drop(true);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = match command.spawn() {
            Ok(child) => child,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(ProgramError::NotFound { program: program.to_owned() });
            }
            Err(error) => return Err(failed(&error)),
        };
        let mut group = ProcessGroup(leader.or_else(|| group_of(&child)));
        match timeout(limit, run_to_completion(child, input)).await {
            Ok(Ok(output)) => {
                group.0 = None;
                Ok(output)
            }
            Ok(Err(error)) => Err(failed(&error)),
            Err(_) => Err(ProgramError::TooSlow { program: program.to_owned(), limit_secs: limit.as_secs() }),
        }
    }
}

fn not_run(program: &str, error: &io::Error) -> ProgramError {
    ProgramError::NotRun { program: program.to_owned(), why: error.to_string() }
}

async fn run_to_completion(mut child: Child, input: &str) -> io::Result<ProgramOutput> {
    let stdin = child.stdin.take();
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let write_input = async {
        if let Some(mut stdin) = stdin {
            // The program may exit without reading its input.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
    };
    let ((), stdout, stderr) = tokio::join!(write_input, read_capped(stdout), read_capped(stderr));
    let status = child.wait().await?;
    Ok(ProgramOutput { success: status.success(), stdout: stdout?, stderr: stderr? })
}

/// Reads a stream to its end, discarding everything beyond the output limit.
async fn read_capped(stream: Option<impl AsyncRead + Unpin>) -> io::Result<String> {
    let Some(mut stream) = stream else { return Ok(String::new()) };
    let mut kept = Vec::new();
    let mut chunk = [0; 8192];
    loop {
        let count = stream.read(&mut chunk).await?;
        if count == 0 {
            return Ok(String::from_utf8_lossy(&kept).into_owned());
        }
        let remaining = MAX_OUTPUT_BYTES.saturating_sub(kept.len());
        kept.extend_from_slice(&chunk[..count.min(remaining)]);
    }
}

/// Returns the ID of the process group that `child` leads.
fn group_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(i32::try_from(child.id()?).ok()?)
}

/// The leader of a process group, which kills the group and removes its directory when this process exits. Dropping it
/// ends only the watchdog itself.
struct Watchdog {
    process: Child,
    /// The pipe whose end tells the watchdog that this process has exited.
    input: Option<ChildStdin>,
}

impl Watchdog {
    const SCRIPT: &str = r#"trap '' TERM; read -r line; kill -s TERM 0; rm -rf -- "$1"; kill -s KILL 0"#;

    fn start(dir: &Path) -> io::Result<Self> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", Self::SCRIPT, "sh"]).arg(dir).process_group(0);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(Watchdog { input: process.stdin.take(), process })
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // It may have been killed with its group. Otherwise it must not see the pipe close.
        let _ = self.process.start_kill();
        drop(self.input.take());
    }
}

/// A process group that is killed on drop.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // The group may have exited already.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(20);

    async fn sh(script: &str, input: &str, limit: Duration) -> Result<ProgramOutput, ProgramError> {
        MachinePrograms.run("sh", &["-c".to_owned(), script.to_owned()], input, limit).await
    }

    #[tokio::test]
    async fn passes_input_and_captures_output() {
        let output = sh("cat; echo oh >&2; ls -A; exit 3", "text", TIMEOUT).await.expect("the process exits");
        assert_eq!((output.success, output.stdout.as_str(), output.stderr.as_str()), (false, "text", "oh\n"));
        assert!(
            sh("true", &"x".repeat(1 << 20), TIMEOUT).await.expect("the process exits").success,
            "unread input is not an error"
        );
    }

    #[tokio::test]
    async fn reports_missing_program() {
        let error = MachinePrograms.run("no-such-program", &[], "", TIMEOUT).await.expect_err("the program is missing");
        assert_eq!(error, ProgramError::NotFound { program: "no-such-program".to_owned() });
    }

    #[tokio::test]
    async fn timeout_kills_the_process_group() {
        let temp = tempfile::tempdir().unwrap();
        let pid_file = temp.path().join("pid");
        let script = format!("(sleep 600; true) & echo $! > {}; wait", pid_file.display());
        // The time runs out only after the shell has started its child.
        let expire = async {
            let start = tokio::time::Instant::now();
            while !std::fs::read_to_string(&pid_file).is_ok_and(|id| id.ends_with('\n')) {
                assert!(start.elapsed() < TIMEOUT, "the shell has not written the PID file");
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            tokio::time::pause();
            tokio::time::advance(TIMEOUT).await;
            tokio::time::resume();
        };
        let (result, ()) = tokio::join!(sh(&script, "", TIMEOUT), expire);
        let error = result.expect_err("a timeout");
        assert!(matches!(error, ProgramError::TooSlow { .. }), "{error}");
        let id = std::fs::read_to_string(&pid_file).expect("the PID file");
        let start = tokio::time::Instant::now();
        let has_exited = |id: &str| {
            !std::fs::read_to_string(format!("/proc/{}/stat", id.trim())).is_ok_and(|stat| !stat.contains(") Z "))
        };
        while !has_exited(&id) {
            assert!(start.elapsed() < TIMEOUT, "process {id} outlived the program that started it");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    #[tokio::test]
    async fn watchdog_cleans_up_when_the_server_exits() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("kubeconfig"), "secret").unwrap();
        let mut watchdog = Watchdog::start(dir.path()).unwrap();
        let group = Pid::as_raw(group_of(&watchdog.process));
        let mut program = Command::new("sleep").arg("600").process_group(group).kill_on_drop(true).spawn().unwrap();
        watchdog.input = None;
        assert!(!timeout(TIMEOUT, program.wait()).await.expect("the program is stopped").unwrap().success());
        watchdog.process.wait().await.unwrap();
        assert!(!dir.path().exists());
    }

    #[tokio::test]
    async fn truncates_large_output() {
        let output = sh("head -c 3000000 /dev/zero", "", TIMEOUT).await.expect("the process exits");
        assert!(output.success);
        assert_eq!(output.stdout.len(), MAX_OUTPUT_BYTES);
    }
}
