//! Builds the workspace once and finds its executables.
//!
//! Cargo resolves features for each selection of packages and targets, so a separate `cargo build` or `cargo test` for
//! each task would compile most crates again. Running the executables directly also leaves Cargo's lock to the lints.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Context as _, Result};
use serde::Deserialize;

use crate::run::{cargo, executable, output, root, run, step, target_dir};
use crate::runner::run_dir;

/// No test runs the benchmarks.
const WORKSPACE: [&str; 3] = ["build", "--workspace", "--exclude=allotment-bench"];
/// The build of `verify` has every target, because it lints them.
const ALL_TARGETS: [&str; 5] = ["build", "--workspace", "--tests", "--bins", "--examples"];
/// The programs that tasks run.
const PROGRAMS: [&str; 4] = ["--bin=allot", "--bin=live", "--example=client_certificate", "--example=generate"];
/// Together, these packages enable the features of a workspace build. They have no library and no integration tests.
pub(crate) const ALL_FEATURES: [&str; 2] = ["--package=allotment-bench", "--package=xtask"];
/// Runs Clippy in the build of `verify`. A separate run would analyze every crate and its dependencies again.
pub(crate) const RUSTC_WRAPPER: &str = "xtask/rustc.sh";
/// Names the file with Cargo's messages in an xtask that another one has started.
pub(crate) const PARENT_BUILD: &str = "ALLOTMENT_XTASK_BUILD";

static BUILT: OnceLock<Vec<Artifact>> = OnceLock::new();
static SELECTED_BUILD: OnceLock<Build> = OnceLock::new();

/// A way to build the tests.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Build {
    /// The quickest build for single tests.
    Debug,
    /// Optimizes lightly, which pays off only if most tests run, and fails on a lint.
    Verify,
}

impl Build {
    /// Makes this process use the build. Call it before anything is built.
    pub(crate) fn select(self) {
        SELECTED_BUILD.get_or_init(|| self);
    }

    pub(crate) fn selected() -> Self {
        *SELECTED_BUILD.get_or_init(|| Build::Debug)
    }

    /// Lets a Cargo command share this build. The command must have its subcommand already.
    pub(crate) fn configure(self, cargo: &mut Command) -> &mut Command {
        match self {
            Build::Debug => cargo,
            Build::Verify => cargo.arg("--profile=verify").env("RUSTC_WORKSPACE_WRAPPER", root().join(RUSTC_WRAPPER)),
        }
    }
}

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

    pub(crate) fn is_test(&self) -> bool {
        self.profile.test
    }

    /// Returns the root file of the executable's sources.
    pub(crate) fn source(&self) -> &Path {
        &self.target.src_path
    }

    /// Returns a name such as `store` for unit tests, or `allot/suite` for integration tests.
    pub(crate) fn label(&self) -> String {
        let package = self.package_dir().file_name().unwrap_or_default().to_string_lossy().into_owned();
        if self.target.kind == ["test"] { format!("{package}/{}", self.target.name) } else { package }
    }
}

/// Returns the path of one of the [`PROGRAMS`]. This builds no tests.
pub(crate) fn program(name: &str) -> Result<PathBuf> {
    static WITHOUT_TESTS: OnceLock<Vec<Artifact>> = OnceLock::new();
    let built = if is_prebuilt() || BUILT.get().is_some() {
        build()?
    } else {
        parse_once(&WITHOUT_TESTS, || compile(Build::selected().configure(cargo().args(WORKSPACE).args(PROGRAMS))))?
    };
    let program = built.iter().find(|artifact| !artifact.profile.test && artifact.target.name == name);
    Ok(program.with_context(|| format!("the test build has no program {name}"))?.executable.clone())
}

/// Builds all programs with the release profile, and returns their directory.
pub(crate) fn release_programs() -> Result<PathBuf> {
    step("release build", || run(cargo().args(["build", "--locked", "--release", "--workspace", "--bins"])))?;
    Ok(std::path::absolute(target_dir())?.join("release"))
}

/// Returns the programs of the test build that belong to `package_dir`, or all of them.
pub(crate) fn programs_of(package_dir: Option<&Path>) -> Vec<PathBuf> {
    let programs = BUILT.get().into_iter().flatten().filter(|artifact| !artifact.profile.test);
    let own = programs.filter(|artifact| package_dir.is_none_or(|dir| artifact.package_dir() == dir));
    // A job that runs xtask names it in its command, and the others must survive its changes.
    own.filter(|artifact| artifact.target.name != "xtask").map(|artifact| artifact.executable.clone()).collect()
}

/// Builds the simulation, and the tests that depend on the size of stack frames, with the release profile.
pub(crate) fn optimized() -> Result<&'static [Artifact]> {
    static OPTIMIZED: OnceLock<Vec<Artifact>> = OnceLock::new();
    let packages = ["sim", "machinery", "cel", "apiserver"].map(|name| format!("--package=allotment-{name}"));
    let tests = ["suite", "hostile", "cel", "api"].map(|name| format!("--test={name}"));

    parse_once(&OPTIMIZED, || compile(cargo().args(["test", "--no-run", "--release"]).args(packages).args(tests)))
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

/// Builds the tests and the [`PROGRAMS`] on the first call.
pub(crate) fn build() -> Result<&'static [Artifact]> {
    build_for(&[])
}

/// Works like [`build`]. If every filter starts with the [label](Artifact::label) of an executable, it builds only those.
pub(crate) fn build_for(filters: &[String]) -> Result<&'static [Artifact]> {
    parse_once(&BUILT, || {
        if is_prebuilt() {
            return fs::read_to_string(messages_file()?).context("cannot read the messages of the build");
        }
        let targets: Option<BTreeSet<[String; 2]>> = filters.iter().map(|filter| test_target(filter)).collect();
        let build_one = |target| compile(cargo().args(["test", "--no-run"]).args(ALL_FEATURES).args(target));
        let messages = match targets.filter(|targets| !targets.is_empty()) {
            Some(targets) => targets.into_iter().map(build_one).collect::<Result<_>>()?,
            None => compile_all_tests()?,
        };
        fs::write(messages_file()?, &messages)?;
        Ok(messages)
    })
}

fn compile_all_tests() -> Result<String> {
    let build = Build::selected();
    let mut command = cargo();
    match build {
        Build::Debug => command.args(WORKSPACE).arg("--tests").args(PROGRAMS),
        Build::Verify => command.args(ALL_TARGETS),
    };
    compile(build.configure(&mut command))
}

/// Returns Cargo's arguments for the executable whose label, followed by a space, starts `filter`.
fn test_target(filter: &str) -> Option<[String; 2]> {
    let label = filter.split_once(' ')?.0;
    let (dir, target) = match label.split_once('/') {
        Some((dir, test)) => (dir, format!("--test={test}")),
        None => (label, if label == "allot" { "--bin=allot" } else { "--lib" }.to_owned()),
    };
    let read_manifest = |parent: &str| fs::read_to_string(root().join(parent).join(dir).join("Cargo.toml")).ok();
    let manifest = read_manifest("crates").or_else(|| read_manifest("dev-tools"))?;
    let package = manifest.lines().find_map(|line| line.strip_prefix("name = "))?.trim_matches('"');
    Some([format!("--package={package}"), target])
}

/// Runs Cargo and returns its messages.
fn compile(cargo: &mut Command) -> Result<String> {
    output(cargo.args(["--locked", "--message-format=json-render-diagnostics"]).stderr(Stdio::inherit()))
}

fn parse_once(cache: &OnceLock<Vec<Artifact>>, messages: impl FnOnce() -> Result<String>) -> Result<&[Artifact]> {
    if let Some(artifacts) = cache.get() {
        return Ok(artifacts);
    }
    let mut artifacts = Vec::new();
    for line in messages()?.lines() {
        let message: serde_json::Value = serde_json::from_str(line)?;
        if message["executable"].is_string() {
            artifacts.push(Artifact::deserialize(message)?);
        }
    }
    artifacts.sort_by(|a, b| a.target.src_path.cmp(&b.target.src_path));
    Ok(cache.get_or_init(|| artifacts))
}

fn messages_file() -> Result<PathBuf> {
    match std::env::var_os(PARENT_BUILD) {
        Some(file) => Ok(file.into()),
        None => Ok(run_dir()?.join("build.json")),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn wrapper_lints_everything_except_a_library_with_unit_tests() {
        let dir = tempfile::tempdir().unwrap();
        symlink("/bin/echo", dir.path().join("clippy-driver")).unwrap();
        let search_path = format!("{}:/usr/bin:/bin", dir.path().display());

        // With `echo` as both compilers, the output starts with that word only if Clippy was called.
        let compile = |manifest: &str, arguments: &str| {
            fs::write(dir.path().join("Cargo.toml"), manifest).unwrap();
            let mut wrapper = Command::new(root().join(RUSTC_WRAPPER));
            wrapper.env("PATH", &search_path).env("CARGO_MANIFEST_DIR", dir.path());
            output(wrapper.arg("echo").args(arguments.split(' '))).unwrap().trim().to_owned()
        };

        assert_eq!(compile("", "--crate-type lib"), "--crate-type lib -D warnings");
        assert_eq!(compile("[lib]\ntest = false", "--crate-type lib"), "echo --crate-type lib -D warnings");
        assert_eq!(compile("", "--crate-type bin"), "echo --crate-type bin -D warnings");
        assert_eq!(compile("", "--test"), "echo --test -D warnings");
        assert_eq!(compile("", "-C opt-level=1 -g --test"), "echo -C opt-level=1 -g --test -D warnings -C opt-level=0");
    }

    #[test]
    fn only_a_whole_label_narrows_the_build() {
        let arguments = |filter| test_target(filter).map(|arguments| arguments.join(" "));
        assert_eq!(arguments("store etcd::").unwrap(), "--package=allotment-store --lib");
        assert_eq!(arguments("allot/suite ").unwrap(), "--package=allot --test=suite");
        assert_eq!(arguments("allot cli::").unwrap(), "--package=allot --bin=allot");
        assert_eq!(arguments("store"), None);
        assert_eq!(arguments("guides offline"), None);
    }
}
