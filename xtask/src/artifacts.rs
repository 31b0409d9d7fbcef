//! Builds the workspace once and finds its executables.
//!
//! Cargo resolves features for each selection of packages and targets, so a separate `cargo build` or `cargo test` for
//! each task would compile most crates again. Running the executables directly also leaves Cargo's lock to the lints.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

use crate::run::{all, cargo, info, output, run};

/// Time after which a test executable is stopped, so that a hung test fails the run. The slowest takes 12 minutes.
const TEST_TIMEOUT: &str = "45m";

/// An executable, as reported by `cargo build --message-format json`.
#[derive(Deserialize)]
pub(crate) struct Artifact {
    pub(crate) executable: PathBuf,
    manifest_path: PathBuf,
    target: Target,
    profile: Profile,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    src_path: PathBuf,
}

#[derive(Deserialize)]
struct Profile {
    test: bool,
}

impl Artifact {
    /// Returns the directory in which Cargo would run the tests.
    pub(crate) fn package_dir(&self) -> PathBuf {
        self.manifest_path.with_file_name("")
    }
}

/// Returns the path of a binary or an example.
pub(crate) fn program(name: &str) -> Result<PathBuf> {
    let program = build()?.iter().find(|artifact| !artifact.profile.test && artifact.target.name == name);
    Ok(program.with_context(|| format!("the workspace has no program {name}"))?.executable.clone())
}

/// Returns every test executable.
pub(crate) fn tests() -> Result<Vec<&'static Artifact>> {
    Ok(build()?.iter().filter(|artifact| artifact.profile.test).collect())
}

/// Returns the test executable whose root module is `source`, relative to the workspace.
pub(crate) fn test(source: &str) -> Result<&'static Artifact> {
    let test = tests()?.into_iter().find(|test| test.target.src_path.ends_with(source));
    test.with_context(|| format!("{source} is not a test target"))
}

/// Runs all of `tests`, and then fails if any of them failed.
pub(crate) fn run_tests(tests: &[&Artifact], configure: impl Fn(&mut Command)) -> Result<()> {
    ensure!(!tests.is_empty(), "Cargo reported no test executables");
    all(tests.iter().map(|test| {
        info(&format!("running {}", test.target.src_path.display()));
        let mut command = Command::new("timeout");
        command.args(["--foreground", "--verbose", TEST_TIMEOUT]).arg(&test.executable);
        configure(command.current_dir(test.package_dir()));
        run(&mut command)
    }))
}

/// Builds every target on the first call.
pub(crate) fn build() -> Result<&'static [Artifact]> {
    static BUILT: OnceLock<Vec<Artifact>> = OnceLock::new();
    if let Some(artifacts) = BUILT.get() {
        return Ok(artifacts);
    }
    let arguments = ["build", "--locked", "--workspace", "--all-targets", "--message-format=json-render-diagnostics"];
    let mut artifacts = Vec::new();
    for line in output(cargo().args(arguments).stderr(Stdio::inherit()))?.lines() {
        let message: serde_json::Value = serde_json::from_str(line)?;
        if message["executable"].is_string() {
            artifacts.push(Artifact::deserialize(message)?);
        }
    }
    artifacts.sort_by(|a, b| a.target.src_path.cmp(&b.target.src_path));
    Ok(BUILT.get_or_init(|| artifacts))
}
