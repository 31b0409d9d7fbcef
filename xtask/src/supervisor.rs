//! Runs a task in a child process, and ends every process that the task leaves behind.
//!
//! Process groups are not enough: `allot up --detach` and the process runtime start their own, and kube-apiserver does
//! not finish its shutdown without etcd. So xtask runs as three processes:
//!
//! | Process | Job |
//! |---|---|
//! | The one that the user started | Passes a signal on, and exits only after the clean-up |
//! | The reaper | Adopts the task's orphans, and ends them. It has its own process group, so it survives a SIGKILL of the others. |
//! | The task | Stays in the user's process group, so that it can use the terminal |

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use rustix::process::{self, Pid, Signal, WaitOptions};

use crate::run::{executable, info};

/// Tells the reaper the ID of its parent.
const REAPER: &str = "ALLOTMENT_XTASK_REAPER";
/// Set for the task and everything that it starts.
pub(crate) const SUPERVISED: &str = "ALLOTMENT_XTASK_SUPERVISED";
/// The time between SIGTERM and SIGKILL, in which a sandbox removes its cgroups.
const TERMINATION_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns `None` in the process that must run the task, and the task's exit code in the others. `configure` sets the
/// task's environment.
pub(crate) fn supervise(configure: impl FnOnce(&mut Command) -> Result<()>) -> Result<Option<u8>> {
    if std::env::var_os(SUPERVISED).is_some() {
        return Ok(None);
    }
    let mut command = Command::new(executable()?);
    command.args(std::env::args_os().skip(1));
    let code = match std::env::var(REAPER).ok().and_then(|parent| Pid::from_raw(parent.parse().ok()?)) {
        Some(parent) => run_task(command, parent)?,
        None => configure(&mut command).and_then(|()| run_reaper(command))?,
    };
    Ok(Some(code.try_into()?))
}

fn run_reaper(mut command: Command) -> Result<i32> {
    let signal = LastSignal::register()?;
    command.env(REAPER, std::process::id().to_string()).process_group(0);
    let reaper = Pid::from_child(&command.spawn().context("cannot restart xtask")?);
    loop {
        if let Some(code) = reap(reaper) {
            return Ok(code);
        }
        if let Some(signal) = signal.take() {
            process::kill_process(reaper, signal)?;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn run_task(mut command: Command, parent: Pid) -> Result<i32> {
    let signal = LastSignal::register()?;
    #[cfg(target_os = "linux")]
    process::set_child_subreaper(Some(process::getpid()))?;
    // If a task runs in a Pod, it must not reach its cluster.
    command.env_remove("KUBERNETES_SERVICE_HOST");
    command.env_remove(REAPER).env(SUPERVISED, "1").process_group(process::getpgid(Some(parent))?.as_raw_pid());
    let task = Pid::from_child(&command.spawn().context("cannot restart xtask")?);
    let code = loop {
        if let Some(code) = reap(task) {
            break code;
        }
        if let Some(signal) = signal.take().or((process::getppid() != Some(parent)).then_some(Signal::HUP)) {
            process::kill_process(task, Signal::TERM)?;
            break exit_code_of(signal.as_raw());
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    end_descendants(task);
    Ok(code)
}

/// Sends SIGTERM to all descendants, and SIGKILL to those that remain after [`TERMINATION_TIMEOUT`].
fn end_descendants(task: Pid) {
    // A process may have exited since it was listed.
    let send = |pids: &[Pid], signal| pids.iter().for_each(|pid| _ = process::kill_process(*pid, signal));
    let (started, mut remaining) = (Instant::now(), descendants());
    send(&remaining, Signal::TERM);
    // Some tests pause a server.
    send(&remaining, Signal::CONT);
    while !remaining.is_empty() {
        if started.elapsed() > 2 * TERMINATION_TIMEOUT {
            return info(&format!("cannot end the processes {remaining:?}"));
        } else if started.elapsed() > TERMINATION_TIMEOUT {
            send(&remaining, Signal::KILL);
        }
        std::thread::sleep(POLL_INTERVAL);
        reap(task);
        remaining = descendants();
    }
}

/// Collects all children that have exited, and returns the exit code of `wanted` if it is among them.
fn reap(wanted: Pid) -> Option<i32> {
    let mut code = None;
    while let Ok(Some((pid, status))) = process::wait(WaitOptions::NOHANG) {
        if pid == wanted {
            code = status.exit_status().or(status.terminating_signal().map(exit_code_of));
        }
    }
    code
}

/// Follows the shell's convention.
fn exit_code_of(signal: i32) -> i32 {
    128 + signal
}

/// Lists the descendants of this process. The list is empty on a system without `/proc`.
fn descendants() -> Vec<Pid> {
    let read = |entry: std::fs::DirEntry| {
        let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
        let stat = std::fs::read_to_string(entry.path().join("stat")).ok()?;
        Some((pid, stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()?))
    };
    let mut others: Vec<(i32, i32)> =
        std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(read).collect();
    let (mut found, mut parents) = (Vec::new(), BTreeSet::from([process::getpid().as_raw_pid()]));
    while !parents.is_empty() {
        parents = others.extract_if(.., |(_, parent)| parents.contains(parent)).map(|(pid, _)| pid).collect();
        found.extend(parents.iter().copied().filter_map(Pid::from_raw));
    }
    found
}

/// The last SIGINT or SIGTERM that this process received.
struct LastSignal(Arc<AtomicUsize>);

impl LastSignal {
    fn register() -> Result<Self> {
        let last = Arc::new(AtomicUsize::new(0));
        for signal in [Signal::INT, Signal::TERM].map(Signal::as_raw) {
            signal_hook::flag::register_usize(signal, last.clone(), signal.try_into()?)?;
        }
        Ok(LastSignal(last))
    }

    fn take(&self) -> Option<Signal> {
        Signal::from_named_raw(self.0.swap(0, Ordering::SeqCst).try_into().ok()?)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _};
    use std::process::Stdio;

    use super::*;

    /// Makes the test's own executable act as xtask, with this shell script as the task.
    const SCRIPT: &str = "ALLOTMENT_TEST_TASK";
    const DAEMON: &str = "setsid --fork sh -c 'echo started $$ >&2; exec sleep 600 2>&-'; read -r _";
    const STUBBORN_DAEMON: &str =
        "setsid --fork sh -c 'trap \"\" TERM; echo started $$ >&2; exec sleep 600 2>&-'; read -r _";

    #[test]
    fn no_process_survives_the_task() {
        if let Ok(script) = std::env::var(SCRIPT) {
            let Some(code) = supervise(|_| Ok(())).unwrap() else {
                panic!("{}", Command::new("sh").args(["-c", &script]).exec());
            };
            std::process::exit(code.into());
        }
        type Send = fn(Pid) -> rustix::io::Result<()>;
        let cases: [(&str, Option<Send>, Option<i32>); 4] = [
            (DAEMON, None, Some(1)),
            (DAEMON, Some(|pid| process::kill_process_group(pid, Signal::INT)), Some(130)),
            (DAEMON, Some(|pid| process::kill_process_group(pid, Signal::KILL)), None),
            (STUBBORN_DAEMON, Some(|pid| process::kill_process(pid, Signal::TERM)), Some(143)),
        ];
        for (script, send, code) in cases {
            let mut command = Command::new(std::env::current_exe().unwrap());
            command.args(["--exact", "supervisor::tests::no_process_survives_the_task"]).process_group(0);
            command.env(SCRIPT, script).env_remove(SUPERVISED);
            let mut xtask = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
            let (mut stderr, mut line) = (BufReader::new(xtask.stderr.take().unwrap()), String::new());
            stderr.read_line(&mut line).unwrap();
            let daemon = Pid::from_raw(line.trim().strip_prefix("started ").unwrap().parse().unwrap()).unwrap();

            // Without a signal, the script ends when its input closes.
            let _input = xtask.stdin.take().filter(|_| send.is_some());
            send.map(|send| send(Pid::from_child(&xtask))).transpose().unwrap();
            assert_eq!(xtask.wait().unwrap().code(), code);
            if code.is_none() {
                // The reaper holds the pipe until it has finished.
                stderr.read_to_string(&mut line).unwrap();
            }
            assert_eq!(process::test_kill_process(daemon), Err(rustix::io::Errno::SRCH), "{code:?}");
        }
    }
}
