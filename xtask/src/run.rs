//! Helpers for running commands and reporting progress.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;

/// Returns the workspace root.
pub(crate) fn root() -> PathBuf {
    let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest_dir.parent().unwrap_or(manifest_dir).to_owned()
}

/// Returns Cargo's target directory.
pub(crate) fn target_dir() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// Returns the path of xtask. Unlike `current_exe`, it stays valid after a build has replaced the file.
pub(crate) fn executable() -> Result<PathBuf> {
    Ok(std::path::absolute(std::env::args_os().next().context("xtask was started without a name")?)?)
}

/// Creates a temporary directory for a test server under the target directory.
pub(crate) fn server_dir(name: &str) -> Result<TempDir> {
    Ok(TempDir::with_prefix_in(format!("{name}-"), servers_dir()?)?)
}

/// Returns the parent of every [`server_dir`], and creates it if it is missing.
pub(crate) fn servers_dir() -> Result<PathBuf> {
    let dir = target_dir().join("test-servers");
    std::fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(dir)
}

/// Returns a command that runs the current `cargo` in the workspace root.
pub(crate) fn cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root());
    command
}

/// Returns a command that gets only the CPU time that other processes leave.
pub(crate) fn low_priority(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("nice");
    command.args(["-n", "19"]).arg(program).current_dir(root());
    command
}

/// Runs two tasks at the same time and waits for both.
pub(crate) fn concurrently(
    first: impl FnOnce() -> Result<()> + Send,
    second: impl FnOnce() -> Result<()>,
) -> Result<()> {
    std::thread::scope(|scope| {
        let first = scope.spawn(first);
        let second = second();
        all([first.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), second])
    })
}

/// Fails with every error in `results`, so that one failed step does not hide another.
pub(crate) fn all(results: impl IntoIterator<Item = Result<()>>) -> Result<()> {
    let failures: Vec<_> = results.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")).collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Runs a command with inherited output and fails if it exits unsuccessfully.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot run {}", command_line(command)))?;
    if !status.success() {
        bail!("{} exited with {status}", command_line(command));
    }
    Ok(())
}

/// Runs a command and returns its stdout. On failure, the error includes its stderr.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot run {}", command_line(command)))?;
    if !output.status.success() {
        bail!("{} exited with {}:\n{}", command_line(command), output.status, String::from_utf8_lossy(&output.stderr));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn command_line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(|word| word.to_string_lossy().into_owned()).collect::<Vec<_>>().join(" ")
}

/// Runs one step of a task and prints its name and duration.
#[expect(clippy::print_stderr, reason = "tasks report progress on stderr")]
pub(crate) fn step(name: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
    eprintln!("==> {name}");
    let started = Instant::now();
    let result = work();
    eprintln!("    {name}: {} {:.0?}", if result.is_ok() { "passed in" } else { "failed after" }, started.elapsed());
    result.with_context(|| format!("step \"{name}\" failed"))
}

/// Prints a progress message.
#[expect(clippy::print_stderr, reason = "tasks report progress on stderr")]
pub(crate) fn info(text: &str) {
    eprintln!("    {text}");
}
