//! Runs the controller-runtime test suite in `tests/envtest` against the directory that `allot envtest` writes.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::run::{low_priority, output, root, run, server_dir, target_dir};
use crate::{assets, server};

/// The flags of the Kubernetes build, whose compiled packages the suite reuses.
const BUILD_FLAGS: [&str; 2] = ["-trimpath", "-mod=readonly"];

/// Checks the suite's format and runs `go vet`.
pub(crate) fn lint() -> Result<()> {
    let unformatted = output(Command::new("gofmt").arg("-l").arg(sources()))?;
    ensure!(unformatted.is_empty(), "run `gofmt -w` on:\n{unformatted}");
    run(go().arg("vet").args(BUILD_FLAGS))
}

/// Compiles the suite and returns its executable.
pub(crate) fn build() -> Result<PathBuf> {
    let suite = std::path::absolute(target_dir())?.join("assets/envtest.test");
    run(go().args(["test", "-c", "-vet=off", "-ldflags=-s -w"]).args(BUILD_FLAGS).arg("-o").arg(&suite))?;
    Ok(suite)
}

/// Runs the suite. With `reference`, it runs against kube-apiserver and etcd instead.
pub(crate) fn check(reference: bool) -> Result<()> {
    let dir = server_dir("envtest")?;
    let programs = if reference {
        assets::kubernetes()?
    } else {
        output(Command::new(server::build()?).arg("envtest").arg(dir.path()))?.trim_end().into()
    };
    let mut suite = Command::new(build()?);
    suite.current_dir(sources()).args(["-test.v", "-test.timeout=10m"]).env("KUBEBUILDER_ASSETS", programs);
    suite.env("KUBEBUILDER_ATTACH_CONTROL_PLANE_OUTPUT", (!reference).to_string());
    // These variables would select other programs, or the developer's own cluster.
    for name in ["USE_EXISTING_CLUSTER", "TEST_ASSET_ETCD", "TEST_ASSET_KUBE_APISERVER"] {
        suite.env_remove(name);
    }
    run(&mut suite)
}

fn sources() -> PathBuf {
    root().join("tests/envtest")
}

fn go() -> Command {
    let mut command = low_priority("go");
    command.current_dir(sources()).env("GOWORK", "off").env("GOFLAGS", "");
    command
}
