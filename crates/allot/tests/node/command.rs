//! Runs a program for a limited time. kubectl waits a week for a deletion, and for ever for a stream.

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::harness::ROOT;

/// Longer than any timeout that a test passes to a program, whose own error says more.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(16 * 60);
/// The children of a killed program can keep its pipes open.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A program that had to be killed.
#[derive(Debug)]
pub(crate) struct Hung {
    stderr: String,
}

/// Runs a command in the repository's root. Returns its standard output, or its standard error if it fails.
#[track_caller]
pub(crate) fn output(command: &mut Command, input: &str) -> Result<String, String> {
    match output_within(COMMAND_TIMEOUT, command, input) {
        Ok(result) => result,
        // Some callers expect an error, and must not take this for one.
        Err(Hung { stderr }) => panic!("{command:?} did not end within {COMMAND_TIMEOUT:?}: {stderr}"),
    }
}

/// Works like [`output`], but leaves a timeout to the caller.
pub(crate) fn output_within(
    timeout: Duration,
    command: &mut Command,
    input: &str,
) -> Result<Result<String, String>, Hung> {
    command.current_dir(ROOT).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the command starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("the command reads its input");

    let pid = Pid::from_child(&child);
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || sender.send(child.wait_with_output().expect("the command exits")));

    let Ok(output) = ended.recv_timeout(timeout) else {
        // The program may have ended just now.
        let _ = kill_process(pid, Signal::KILL);
        let stderr = ended.recv_timeout(DRAIN_TIMEOUT).map(|output| text(&output.stderr)).unwrap_or_default();
        return Err(Hung { stderr });
    };
    Ok(if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) })
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}
