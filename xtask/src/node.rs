//! Runs a one-node Kubernetes cluster with a real kubelet, in its own Linux namespaces.
//!
//! This module checks the machine and installs the programs. The scripts in `tests/node` start the cluster.

use std::ffi::OsString;
use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, anyhow, ensure};

use crate::assets;
use crate::run::{executable, output, root, run, target_dir};

const SCRIPTS: &str = "tests/node";

/// Replaces this process with a cluster that runs `command`, or that stays up if `command` is empty.
pub(crate) fn exec(command: &[OsString]) -> Result<()> {
    Err(self::command()?.args(command).exec()).context("cannot start the test node")
}

/// Installs ShellCheck, and the node's programs if this machine can run them.
pub(crate) fn install() -> Result<()> {
    shellcheck()?;
    if check_machine().is_ok() {
        assets::node::install()?;
    }
    Ok(())
}

/// Runs ShellCheck on the node's scripts.
pub(crate) fn lint_scripts() -> Result<()> {
    let scripts = output(Command::new("git").current_dir(root()).args(["ls-files", &format!("{SCRIPTS}/*.sh")]))?;
    run(Command::new(shellcheck()?).current_dir(root()).args(scripts.lines()))
}

fn shellcheck() -> Result<PathBuf> {
    if is_installed("micromamba") { assets::node::shellcheck() } else { Ok("shellcheck".into()) }
}

/// Installs the programs, and returns a command that runs its arguments in a new cluster.
pub(crate) fn command() -> Result<Command> {
    check_machine().context("this machine cannot run the test node")?;
    let logs = target_dir().join("node-logs");
    if logs.exists() {
        fs::remove_dir_all(&logs).with_context(|| format!("cannot remove {}", logs.display()))?;
    }
    fs::create_dir_all(&logs).with_context(|| format!("cannot create {}", logs.display()))?;
    let mut command = Command::new(root().join(SCRIPTS).join("run.sh"));
    command.env("NODE_LOGS", logs.canonicalize()?);
    command.env("NODE_ASSETS", assets::node::install()?.canonicalize()?);
    command.env("ALLOTMENT_KUBERNETES", assets::kubernetes()?.canonicalize()?);
    command.env("NODE_XTASK", executable()?).envs(assets::install()?.helm_variables());
    Ok(command)
}

/// Fails with the first requirement that this machine does not meet.
pub(crate) fn check_machine() -> Result<()> {
    let release = fs::read_to_string("/etc/os-release").unwrap_or_default();
    ensure!(
        cfg!(target_arch = "x86_64") && release.contains("VERSION_CODENAME=bookworm"),
        "the node's packages need Debian 12 on amd64"
    );
    for program in ["micromamba", "ip", "openssl"] {
        ensure!(is_installed(program), "{program} is not on PATH");
    }
    output(Command::new("unshare").args(["--fork", "--pid", "--mount-proc", "--net", "--cgroup", "true"]))
        .map_err(|_| anyhow!("cannot create Linux namespaces; run as root, outside an unprivileged container"))?;
    let mounts = fs::read_to_string("/proc/mounts").context("cannot read /proc/mounts")?;
    for controller in ["cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "pids"] {
        ensure!(
            mounts.contains(&format!(" /sys/fs/cgroup/{controller} cgroup rw")),
            "/sys/fs/cgroup/{controller} is not a writable cgroup v1 mount; cgroup v2 is not supported"
        );
    }
    ensure!(Path::new("/proc/sys/net/bridge").exists(), "bridge filtering is off; run `modprobe br_netfilter`");
    Ok(())
}

pub(crate) fn is_installed(program: &str) -> bool {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).any(|dir| dir.join(program).is_file())
}
