//! Checks that the host can run local nodes, and runs its system programs.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{env, fs};

use allotment_api::reasons::NodeReason;
use allotment_core::nodes::NodeProblem;
use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;
use tokio::time::timeout;

use super::cgroup;
use crate::assets::Assets;

/// The directories of the system programs. Machines have them too.
pub(super) const SYSTEM_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The variables that programs need if their packages were unpacked instead of installed.
pub(super) const LIBRARY_VARIABLES: [&str; 2] = ["LD_LIBRARY_PATH", "XTABLES_LIBDIR"];
pub(super) const PROXY_VARIABLES: [&str; 6] =
    ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy"];
pub(super) const RUNTIME_PROGRAMS: [&str; 4] = ["containerd", "containerd-shim-runc-v2", "ctr", "runc"];
pub(super) const CNI_PLUGINS: [&str; 4] = ["loopback", "ptp", "host-local", "portmap"];

/// The required system programs, with their Debian packages.
const SYSTEM_PROGRAMS: [(&str, &str); 6] = [
    ("ip", "iproute2"),
    ("ldd", "libc-bin"),
    ("mount", "mount"),
    ("nsenter", "util-linux"),
    ("setpriv", "util-linux"),
    ("unshare", "util-linux"),
];
const CAPABILITIES: [(&str, u32); 3] = [("CAP_NET_ADMIN", 12), ("CAP_SYS_PTRACE", 19), ("CAP_SYS_ADMIN", 21)];
/// Timeout for a system program, which normally takes milliseconds.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Checks everything that local nodes need, except the kubelet.
///
/// # Errors
/// Returns the first thing that is missing, with its fix.
pub fn check_machine(assets: &Assets) -> Result<(), NodeProblem> {
    check_system().map_err(|error| unavailable(&format!("{error:#}")))?;
    let missing: Vec<_> =
        RUNTIME_PROGRAMS.into_iter().chain(CNI_PLUGINS).filter(|name| assets.find_tool(name).is_none()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let message = format!(
        "local nodes need programs that are not installed: {}; run `{}`, or install your system's packages of containerd, \
         runc and the CNI plugins",
        missing.join(", "),
        assets.install_command()
    );
    Err(NodeProblem::new(NodeReason::ProgramNotFound, message))
}

/// Returns a warning if local nodes cannot reach outside the host.
pub fn pull_warning(assets: &Assets) -> Option<String> {
    let packages = [("pasta", "passt"), ("nft", "nftables")].into_iter();
    let missing: Vec<_> = packages.filter(|(name, _)| assets.find_tool(name).is_none()).map(|it| it.1).collect();
    (!missing.is_empty()).then(|| {
        format!(
            "local nodes cannot pull images or reach other machines; install {} with your package manager, or use \
             `allot load image`",
            missing.join(" and ")
        )
    })
}

/// Adds the alternatives to the reason why local nodes cannot run.
pub(super) fn unavailable(cause: &str) -> NodeProblem {
    let alternatives = "join other machines with `allot node join-command`, or run Pods on an existing cluster with \
                        `allot host add`";
    NodeProblem::new(NodeReason::LocalNodesUnavailable, format!("{cause}. Alternatively, {alternatives}"))
}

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

fn check_system() -> Result<()> {
    ensure!(cfg!(target_os = "linux"), "local nodes need Linux; run the platform in a virtual machine");
    ensure!(rustix::process::geteuid().is_root(), "local nodes need root; run the platform as root");
    let status = fs::read_to_string("/proc/self/status").context("local nodes need /proc")?;
    let held = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
    for (name, bit) in CAPABILITIES {
        ensure!(held.is_some_and(|held| held & (1 << bit) != 0), "local nodes need {name}; use a privileged container");
    }
    for kind in ["cgroup", "ipc", "net", "pid", "uts"] {
        ensure!(Path::new("/proc/self/ns").join(kind).exists(), "local nodes need a kernel with {kind} namespaces");
    }
    for (name, package) in SYSTEM_PROGRAMS {
        ensure!(system_program(name).is_some(), "local nodes need the program {name}; install the package {package}");
    }
    cgroup::check()
}
