//! `cargo xtask package`: packages the crates, installs `allot` from the packages and runs its demo.
//!
//! Cargo verifies a package by unpacking and compiling it. It resolves features for each package separately, and so compiles
//! the dependencies many times. Only a release run does that. Without `--thorough`, the task verifies all packages in one build, which reuses the
//! dependencies of the workspace's debug build.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use serde::Deserialize;

use super::VERSION;
use crate::run::{cargo, output, root, run, step, target_dir};

/// Name of the crate that [`features_manifest`] describes.
const FEATURES_CRATE: &str = "workspace-features";

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Member>,
}

/// A workspace member, as reported by `cargo metadata`.
#[derive(Deserialize)]
pub(super) struct Member {
    name: String,
    pub(super) manifest_path: PathBuf,
    /// The registries that the crate may be published to. `None` allows all.
    publish: Option<Vec<String>>,
    dependencies: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    /// `None` for a workspace member.
    source: Option<String>,
    req: String,
    /// `None` for a normal dependency.
    kind: Option<String>,
    uses_default_features: bool,
    features: Vec<String>,
}

impl Member {
    pub(super) fn is_published(&self) -> bool {
        self.publish.is_none()
    }

    /// Returns the name of the package's file, without its extension, and of the directory in it.
    pub(super) fn stem(&self) -> String {
        format!("{}-{VERSION}", self.name)
    }

    /// Returns the file that [`package`] writes.
    pub(super) fn archive(&self, dir: &Path) -> PathBuf {
        dir.join(format!("target/package/{}.crate", self.stem()))
    }
}

pub(super) fn members() -> Result<Vec<Member>> {
    let metadata = output(cargo().args(["metadata", "--format-version=1", "--no-deps"]))?;
    Ok(serde_json::from_str::<Metadata>(&metadata)?.packages)
}

/// Installs `allot` from the packages and runs it.
///
/// With `thorough`, also verifies each one separately, and installs the last commit from a git URL.
pub(crate) fn check(thorough: bool) -> Result<()> {
    let members = members()?;
    let dir = tempfile::Builder::new().prefix("allot-package-").tempdir()?;
    let dir = dir.path();
    step("package", || package(&members, dir, thorough))?;
    step("install from the packages", || {
        unpack(&members, dir)?;
        let allot = dir.join(format!("allot-{VERSION}"));
        // This drops the unpublished crates from the lock file, and keeps all versions.
        output(cargo().current_dir(&allot).args(["tree", "--depth=0"]))?;
        install_and_run(dir, cargo().arg("install").arg("--path").arg(&allot))
    })?;
    if thorough {
        let url = format!("file://{}", root().display());
        let arguments = ["install", "--git", &url, "allot"];
        step("install from git", || install_and_run(dir, cargo().args(arguments)))?;
    }
    Ok(())
}

/// Writes the packages to `dir/target/package`. Cargo would verify stale copies in a directory that it has used before.
pub(super) fn package(members: &[Member], dir: &Path, verify_each: bool) -> Result<()> {
    let mut command = cargo();
    command.args(["package", "--quiet", "--locked", "--allow-dirty", "--target-dir"]).arg(dir.join("target"));
    for member in members.iter().filter(|member| member.is_published()) {
        command.args(["--package", &member.name]);
    }
    // A package lacks the workspace's profiles, and full debug information would take over 10 GB.
    command.env("CARGO_PROFILE_DEV_DEBUG", "0").env("CARGO_INCREMENTAL", "0");
    run(command.args((!verify_each).then_some("--no-verify")))
}

/// Makes `dir` a workspace in which the unpacked packages replace those of the registry.
fn unpack(members: &[Member], dir: &Path) -> Result<()> {
    let mut workspace =
        format!("[workspace]\nresolver = \"3\"\nmembers = [\"allot-{VERSION}\"]\n\n[patch.crates-io]\n");
    for member in members.iter().filter(|member| member.is_published()) {
        let (name, stem) = (&member.name, member.stem());
        let file = member.archive(dir);
        // With the packages' fixed timestamps, Cargo would take changed sources for those of the previous run.
        run(Command::new("tar").args(["--extract", "--touch", "--file"]).arg(&file).current_dir(dir))?;
        if name != "allot" {
            writeln!(workspace, "{name} = {{ path = \"{stem}\" }}")?;
        }
    }
    let checkout = fs::read_to_string(root().join("Cargo.toml"))?;
    workspace += &checkout[checkout.find("\n[profile.").context("Cargo.toml does not end with the profiles")?..];
    fs::write(dir.join("Cargo.toml"), workspace)?;
    fs::copy(root().join("Cargo.lock"), dir.join("Cargo.lock"))?;

    let features = dir.join(FEATURES_CRATE);
    fs::create_dir_all(features.join("src"))?;
    fs::write(features.join("src/lib.rs"), "")?;
    fs::write(features.join("Cargo.toml"), features_manifest(members))?;
    let allot = dir.join(format!("allot-{VERSION}/Cargo.toml"));
    let dependency = format!("\n[dependencies.{FEATURES_CRATE}]\npath = \"../{FEATURES_CRATE}\"\n");
    Ok(fs::write(&allot, fs::read_to_string(&allot)? + &dependency)?)
}

/// Returns the manifest of an empty crate that depends on everything that tests and unpublished crates use.
///
/// Those dependencies enable features in the workspace's build. Cargo reuses a compiled crate only with equal features.
fn features_manifest(members: &[Member]) -> String {
    let mut merged = std::collections::BTreeMap::<_, (bool, Vec<&String>)>::new();
    for member in members {
        let external = member.dependencies.iter().filter(|dependency| dependency.source.is_some());
        for dependency in external.filter(|dependency| dependency.kind.is_some() || !member.is_published()) {
            let (defaults, features) = merged.entry((&dependency.name, &dependency.req)).or_default();
            *defaults |= dependency.uses_default_features;
            features.extend(&dependency.features);
        }
    }
    let dependencies = merged.iter().map(|((name, version), (defaults, features))| {
        format!("{name} = {{ version = {version:?}, default-features = {defaults}, features = {features:?} }}\n")
    });
    let dependencies: String = dependencies.collect();
    format!("[package]\nname = \"{FEATURES_CRATE}\"\nedition = \"2024\"\n\n[dependencies]\n{dependencies}")
}

/// Completes and runs a `cargo install` command, then runs the demos of the installed program in an empty home directory.
fn install_and_run(dir: &Path, install: &mut Command) -> Result<()> {
    let home = tempfile::tempdir_in(dir)?;
    install.args(["--debug", "--locked", "--root"]).arg(home.path());
    // The checkout's configuration sets variables that the dependencies were compiled with.
    install.arg("--config").arg(root().join(".cargo/config.toml"));
    // Share the compiled dependencies, but do not replace target/debug/allot, which tests may be running.
    install
        .env("CARGO_BUILD_BUILD_DIR", std::path::absolute(target_dir())?)
        .env("CARGO_TARGET_DIR", dir.join("target"));
    run(install.env("CARGO_INCREMENTAL", "0"))?;
    // The second demo uses the embedded examples.
    for arguments in [&["demo"][..], &["demo", "--garden"]] {
        let mut allot = Command::new(home.path().join("bin/allot"));
        output(allot.args(arguments).current_dir(&home).env_clear().env("HOME", home.path()))?;
    }
    Ok(())
}
