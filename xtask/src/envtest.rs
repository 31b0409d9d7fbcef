//! Runs the controller-runtime test suite in `tests/envtest` against the directory that `allot envtest` writes.

use std::process::Command;

use anyhow::Result;

use crate::go_suite::GoSuite;
use crate::run::{output, run, server_dir};
use crate::{assets, server};

pub(crate) const SUITE: GoSuite = GoSuite("envtest");

/// Runs the suite. With `reference`, it runs against kube-apiserver and etcd instead.
pub(crate) fn check(reference: bool) -> Result<()> {
    let dir = server_dir("envtest")?;
    let programs = if reference {
        assets::kubernetes()?
    } else {
        output(Command::new(server::build()?).arg("envtest").arg(dir.path()))?.trim_end().into()
    };
    let mut suite = Command::new(SUITE.build()?);
    suite.current_dir(SUITE.sources()).args(["-test.v", "-test.timeout=10m"]).env("KUBEBUILDER_ASSETS", programs);
    suite.env("KUBEBUILDER_ATTACH_CONTROL_PLANE_OUTPUT", (!reference).to_string());
    // These variables would select other programs, or the developer's own cluster.
    for name in ["USE_EXISTING_CLUSTER", "TEST_ASSET_ETCD", "TEST_ASSET_KUBE_APISERVER"] {
        suite.env_remove(name);
    }
    run(&mut suite)
}
