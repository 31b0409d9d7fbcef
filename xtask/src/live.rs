//! Runs the `live` binary from `crates/testkit`, which starts kube-apiserver or compares Allotment with it.

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, bail};
use tempfile::TempDir;

use crate::run::{root, run, server_dir};
use crate::server::build;
use crate::{artifacts, assets};

/// Runs the commands in the external mode and catalog guides against kube-apiserver.
pub(crate) fn check_guides() -> Result<()> {
    ["bootstrap", "beside"].into_iter().try_for_each(check_guide_group)
}

fn check_guide_group(group: &str) -> Result<()> {
    let (assets, binary) = (assets::install()?, build()?);
    let kubectl = &assets.kubectl.last().context("no kubectl is installed")?.1;
    let (mut live, dir) = live("document")?;
    let child = live.arg("serve").current_dir(root()).stderr(Stdio::piped()).spawn().context("cannot start live")?;
    let mut server = LiveServer { child, dir };
    // The first line signals readiness. Keep the pipe open, so that later writes succeed.
    let mut stderr = BufReader::new(server.child.stderr.take().context("cannot read the stderr of live")?);
    let mut ready = String::new();
    stderr.read_line(&mut ready)?;
    if !ready.starts_with("serving") {
        bail!("kube-apiserver failed to start: {ready}");
    }
    let work_dir = server.dir.path().join("document");
    std::fs::create_dir_all(&work_dir)?;
    let mut command = Command::new(&assets.python);
    command.arg(root().join("tests/clients/documents.py")).arg(root()).arg(group).current_dir(&work_dir);
    command.env("ALLOT", binary).env("KUBECTL", kubectl).env("HOME", &work_dir);
    run(command.env("KUBECONFIG", server.dir.path().join("kubeconfig")))
}

/// A running `live serve`. Dropping it stops the process and its children.
struct LiveServer {
    child: Child,
    dir: TempDir,
}

impl Drop for LiveServer {
    fn drop(&mut self) {
        // Send SIGTERM, so that the process can stop its children.
        let _ = Command::new("kill").arg(self.child.id().to_string()).status();
        let _ = self.child.wait();
    }
}

/// Runs `live` with these arguments.
pub(crate) fn run_live<A: Into<OsString>>(arguments: impl IntoIterator<Item = A>) -> Result<()> {
    let (mut command, _dir) = live("live")?;
    run(command.args(arguments.into_iter().map(Into::into)).current_dir(root()))
}

/// Builds `live` and returns its command and temporary directory.
fn live(name: &str) -> Result<(Command, TempDir)> {
    let programs = assets::kubernetes()?;
    let dir = server_dir(name)?;
    let mut command = Command::new(artifacts::program("live")?);
    command.arg("--programs").arg(programs).arg("--dir").arg(dir.path());
    Ok((command, dir))
}
