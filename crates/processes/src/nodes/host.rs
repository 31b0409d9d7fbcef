//! Finds and runs the host's system programs.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;
use tokio::time::timeout;

use crate::assets::Assets;

/// The directories of the system programs. Machines have them too.
pub(super) const SYSTEM_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The variables that programs need if their packages were unpacked instead of installed.
pub(super) const LIBRARY_VARIABLES: [&str; 2] = ["LD_LIBRARY_PATH", "XTABLES_LIBDIR"];
pub(super) const PROXY_VARIABLES: [&str; 6] =
    ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy"];
pub(super) const RUNTIME_PROGRAMS: [&str; 4] = ["containerd", "containerd-shim-runc-v2", "ctr", "runc"];
pub(super) const CNI_PLUGINS: [&str; 4] = ["loopback", "ptp", "host-local", "portmap"];

/// Timeout for a system program, which normally takes milliseconds.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the paths of those programs that are installed.
pub(super) fn find_tools(assets: &Assets, names: &[&str]) -> BTreeMap<String, PathBuf> {
    names.iter().filter_map(|name| Some(((*name).to_owned(), assets.find_tool(name)?))).collect()
}

pub(super) fn system_program(name: &str) -> Option<PathBuf> {
    env::split_paths(SYSTEM_PATH).map(|dir| dir.join(name)).find(|path| path.is_file())
}

/// Returns `PATH`, and this process's values of the library variables and of `others`.
pub(super) fn environment<'a>(others: &[&'a str]) -> Vec<(&'a str, String)> {
    let inherited = LIBRARY_VARIABLES.iter().chain(others).filter_map(|name| Some((*name, env::var(name).ok()?)));
    inherited.chain([("PATH", SYSTEM_PATH.to_owned())]).collect()
}

pub(super) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(environment(&[])).stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs a short command, and returns its output.
pub(super) async fn run(command: &mut Command) -> Result<String> {
    let program = command.as_std().get_program().to_owned();
    let failure = || format!("cannot run {}", program.display());
    let output = timeout(COMMAND_TIMEOUT, command.output()).await.with_context(failure)?.with_context(failure)?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the line with which a program explains its exit.
pub(super) fn last_line(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    text.trim().lines().last().unwrap_or("it printed no error").trim_start_matches("error: ").to_owned()
}
