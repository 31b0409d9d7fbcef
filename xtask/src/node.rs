//! Runs a one-node Kubernetes cluster with a real kubelet, or an empty sandbox, in its own Linux namespaces.
//!
//! This module checks the machine and installs the programs. The scripts in `tests/node` start the cluster.

pub(crate) mod add_ons;

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};

use crate::artifacts::RUSTC_WRAPPER;
use crate::assets;
use crate::assets::system::{SHELLCHECK, is_installed};
use crate::run::{executable, output, root, run, target_dir};

const SCRIPTS: &str = "tests/node";
/// Records a local host for the compatibility tests, in a node's sandbox.
const RECORDER: &str = "crates/allot/tests/compat/recorder/record_local_host.sh";
/// How long the logs of a sandbox are kept.
const MAX_LOG_AGE: Duration = Duration::from_secs(24 * 60 * 60);

/// Replaces this process with a sandbox that runs `command`.
pub(crate) fn exec(mut sandbox: Command, command: &[OsString]) -> Result<()> {
    Err(sandbox.args(command).exec()).context("cannot start the sandbox")
}

/// Runs ShellCheck on the scripts of the node and of the build.
pub(crate) fn lint_scripts() -> Result<()> {
    let patterns = ["*.sh", "machine/systemctl"].map(|pattern| format!("{SCRIPTS}/{pattern}"));
    let others = [RECORDER, RUSTC_WRAPPER, ".ci/dependency-cache"];
    let scripts = output(Command::new("git").current_dir(root()).arg("ls-files").args(patterns).args(others))?;
    run(Command::new(shellcheck()?).current_dir(root()).args(scripts.lines()))
}

/// Installs ShellCheck if it is missing, and returns its path or name.
pub(crate) fn shellcheck() -> Result<PathBuf> {
    SHELLCHECK.ensure()?;
    if is_installed("micromamba") { assets::node::shellcheck() } else { Ok("shellcheck".into()) }
}

/// Installs the programs, and returns a command that runs its arguments in a new cluster.
pub(crate) fn command() -> Result<Command> {
    sandbox("init.sh")
}

/// Like [`command`], without a cluster.
pub(crate) fn empty_command() -> Result<Command> {
    sandbox("init-empty.sh")
}

/// Installs the add-ons in `list`, and gives them to a sandbox.
pub(crate) fn with_add_ons(mut sandbox: Command, list: &str) -> Result<Command> {
    add_ons::install(list.as_ref())?;
    sandbox.env(add_ons::VARIABLE, list);
    Ok(sandbox)
}

fn sandbox(init: &str) -> Result<Command> {
    check_machine().context("this machine cannot run the test node")?;
    let logs = create_log_dir(&target_dir().join("node-logs"))?;

    let mut command = Command::new(root().join(SCRIPTS).join("run.sh"));
    command.arg(init).env("NODE_LOGS", logs.canonicalize()?);
    command.env("NODE_ASSETS", assets::node::install()?.canonicalize()?);
    command.env("ALLOTMENT_KUBERNETES", assets::kubernetes()?.canonicalize()?);
    command.env("ALLOTMENT_PACKAGED_KUBERNETES", assets::node::packaged_kubernetes()?.canonicalize()?);
    command.env("ALLOTMENT_REGISTRY", assets::node::registry()?);
    add_ons::install(&std::env::var_os(add_ons::VARIABLE).unwrap_or_default())?;
    command.env("NODE_XTASK", executable()?).envs(assets::install()?.helm_variables());
    Ok(command)
}

/// Returns a new directory below `parent`. A kubelet cannot start Pods without its directory, so none is ever reused.
fn create_log_dir(parent: &Path) -> Result<PathBuf> {
    fs::create_dir_all(parent).with_context(|| format!("cannot create {}", parent.display()))?;
    for entry in fs::read_dir(parent)?.flatten() {
        let age = entry.metadata().and_then(|it| it.modified()).ok().and_then(|time| time.elapsed().ok());
        if age.is_some_and(|age| age > MAX_LOG_AGE) {
            // Another sandbox may be removing it too.
            let _ = fs::remove_dir_all(entry.path());
        }
    }

    // It is the sandbox's /var/log, which its ordinary users must be able to enter.
    let permissions = fs::Permissions::from_mode(0o755);
    let dir = tempfile::Builder::new().prefix("").permissions(permissions).tempdir_in(parent);
    Ok(dir.with_context(|| format!("cannot create a directory in {}", parent.display()))?.keep())
}

/// Fails with the first requirement that this machine does not meet.
pub(crate) fn check_machine() -> Result<()> {
    ensure!(cfg!(target_arch = "x86_64") && is_installed("apt-get"), "the node's packages need Debian on amd64");
    for program in ["micromamba", "openssl"] {
        ensure!(is_installed(program), "{program} is not on PATH");
    }
    check_privileges()?;
    let mounts = fs::read_to_string("/proc/mounts").context("cannot read /proc/mounts")?;
    let is_writable = |controller| mounts.contains(&format!(" /sys/fs/cgroup/{controller} cgroup rw"));
    let has_v1 = ["cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "pids"].into_iter().all(is_writable);
    ensure!(has_v1 || mounts.contains(" /sys/fs/cgroup cgroup2 rw"), "/sys/fs/cgroup lacks writable controllers");
    ensure!(Path::new("/proc/sys/net/bridge").exists(), "bridge filtering is off; run `modprobe br_netfilter`");
    Ok(())
}

/// Fails unless this process can create Linux namespaces and configure their network.
pub(crate) fn check_privileges() -> Result<()> {
    output(Command::new("unshare").args(["--fork", "--pid", "--mount-proc", "--net", "--cgroup", "true"]))
        .map_err(|_| anyhow!("cannot create Linux namespaces; run as root, outside an unprivileged container"))?;
    ensure!(is_installed("ip"), "ip is not on PATH; install iproute2");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_sandbox_keeps_the_logs_of_the_first() {
        let parent = tempfile::tempdir().unwrap();
        let first = create_log_dir(parent.path()).unwrap();
        fs::write(first.join("kubelet.log"), "").unwrap();

        let second = create_log_dir(parent.path()).unwrap();

        assert!(first.join("kubelet.log").exists());
        assert_eq!(fs::read_dir(second).unwrap().count(), 0);
    }
}
