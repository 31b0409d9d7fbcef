//! Runs the tests of `allot` that need real programs, such as kube-apiserver and Python.
//!
//! Tests are never selected by name, so adding or renaming a module cannot drop one. A test that applies to one mode
//! only says so itself.

use anyhow::{Context as _, Result};

use crate::{artifacts, assets, node, npm};

/// The API server that stores the platform's objects during the tests.
#[derive(Clone, Copy)]
pub(crate) enum Mode {
    /// `allot up`.
    Embedded,
    /// `allot controllers` with a real kube-apiserver.
    External,
}

/// Runs every test that plain `cargo test` does not already run in this mode.
pub(crate) fn run_suite(mode: Mode) -> Result<()> {
    let assets = assets::install()?;
    let python_dir = assets.python.parent().context("the Python executable has no parent directory")?.to_owned();
    let (issuer, promtool) = (npm::Package::install(npm::OIDC)?, assets::node::promtool()?);
    let path = std::env::join_paths(std::iter::once(python_dir).chain(std::env::split_paths(&issuer.path)))?;

    let kubernetes = assets::kubernetes()?;
    let registry = assets::node::registry()?;
    let has_packages = cfg!(all(target_os = "linux", target_arch = "x86_64")) && node::is_installed("micromamba");
    let packaged = has_packages.then(assets::node::packaged_kubernetes).transpose()?;

    let tests = [artifacts::test("crates/allot/src/main.rs")?, artifacts::test("crates/allot/tests/suite/main.rs")?];
    artifacts::run_tests(&tests, |command| {
        command.envs(assets.kubectl.last().map(|(_, path)| ("KUBECTL", path)));
        command.envs(assets.helm_variables());
        command.env("PATH", &path).env("ALLOTMENT_KUBERNETES", &kubernetes).env("ALLOTMENT_REGISTRY", &registry);
        command.envs(packaged.as_ref().map(|dir| ("ALLOTMENT_PACKAGED_KUBERNETES", dir)));
        command.env("PROMTOOL", &promtool);
        // A starting kube-apiserver uses most of a core.
        command.arg("--test-threads=2");
        match mode {
            Mode::Embedded => command.arg("--ignored").env_remove("ALLOTMENT_BESIDE"),
            Mode::External => command.arg("--include-ignored").env("ALLOTMENT_BESIDE", "1"),
        };
    })
}
