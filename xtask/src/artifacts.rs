//! Builds the workspace once and finds its executables.
//!
//! Cargo resolves features for each selection of packages and targets, so a separate `cargo build` or `cargo test` for
//! each task would compile most crates again. Running the executables directly also leaves Cargo's lock to the lints.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Context as _, Result};
use serde::Deserialize;

use crate::run::{cargo, executable, output, root};
use crate::runner::results_dir;

/// The tests, and the programs that tasks run. Only Clippy compiles the other targets, such as the benchmarks.
const TARGETS: [&str; 5] =
    ["--tests", "--bin=allot", "--bin=live", "--example=client_certificate", "--example=generate"];
/// Names the file with Cargo's messages in an xtask that another one has started.
const PARENT_BUILD: &str = "ALLOTMENT_XTASK_BUILD";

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
    kind: Vec<String>,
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

    /// Returns a name such as `store` for unit tests, or `allot/suite` for integration tests.
    pub(crate) fn label(&self) -> String {
        let package = self.package_dir().file_name().unwrap_or_default().to_string_lossy().into_owned();
        if self.target.kind == ["test"] { format!("{package}/{}", self.target.name) } else { package }
    }
}

/// Returns the path of a binary or an example in [`TARGETS`].
pub(crate) fn program(name: &str) -> Result<PathBuf> {
    let program = build()?.iter().find(|artifact| !artifact.profile.test && artifact.target.name == name);
    Ok(program.with_context(|| format!("the test build has no program {name}"))?.executable.clone())
}

/// Returns every test executable.
pub(crate) fn tests() -> Result<Vec<&'static Artifact>> {
    Ok(build()?.iter().filter(|artifact| artifact.profile.test).collect())
}

/// Returns a command that runs xtask on the build of this process.
pub(crate) fn xtask(arguments: &[&str]) -> Result<Command> {
    let mut command = Command::new(executable()?);
    command.args(arguments).current_dir(root()).env(PARENT_BUILD, messages_file()?);
    Ok(command)
}

/// Returns whether another xtask has started this one, and has therefore built and installed everything.
pub(crate) fn is_prebuilt() -> bool {
    std::env::var_os(PARENT_BUILD).is_some()
}

/// Builds the [`TARGETS`] on the first call.
pub(crate) fn build() -> Result<&'static [Artifact]> {
    static BUILT: OnceLock<Vec<Artifact>> = OnceLock::new();
    if let Some(artifacts) = BUILT.get() {
        return Ok(artifacts);
    }
    let messages = if let Some(file) = std::env::var_os(PARENT_BUILD) {
        fs::read_to_string(file).context("cannot read the messages of the build")?
    } else {
        let arguments = ["build", "--locked", "--workspace", "--message-format=json-render-diagnostics"];
        // No test runs the benchmarks, and clippy checks them.
        let exclude = ["--exclude", "allotment-bench"];
        let messages = output(cargo().args(arguments).args(exclude).args(TARGETS).stderr(Stdio::inherit()))?;
        fs::write(messages_file()?, &messages)?;
        messages
    };
    let mut artifacts = Vec::new();
    for line in messages.lines() {
        let message: serde_json::Value = serde_json::from_str(line)?;
        if message["executable"].is_string() {
            artifacts.push(Artifact::deserialize(message)?);
        }
    }
    artifacts.sort_by(|a, b| a.target.src_path.cmp(&b.target.src_path));
    Ok(BUILT.get_or_init(|| artifacts))
}

fn messages_file() -> Result<PathBuf> {
    Ok(results_dir()?.join("build.json"))
}
