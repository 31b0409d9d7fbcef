//! Compares the public Rust API of the released library crates with earlier releases, using cargo-semver-checks.
//!
//! The tool can generate rustdoc JSON itself, but it then compiles the dependencies of each crate separately. This task
//! generates the JSON of each side in one Cargo build, and all sides share the compiled dependencies.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::baseline;
use crate::run::{all, cargo, info, output, root, run, step, target_dir};

/// The library crates of those releases.
const RELEASED_CRATES: [&str; 10] = [
    "allotment-admission",
    "allotment-api",
    "allotment-apiserver",
    "allotment-cel",
    "allotment-controllers",
    "allotment-core",
    "allotment-landscape",
    "allotment-machinery",
    "allotment-pki",
    "allotment-store",
];

const TOOL: &str = "cargo-semver-checks";
/// Reads rustdoc JSON formats 57 (Rust 1.95), 60 and 61.
const TOOL_VERSION: &str = "0.51.0";
/// Settings for the cheapest build of the tool. Its manifest fully optimizes its dependencies even with `--debug`.
const TOOL_PROFILE: [&str; 4] = [
    "profile.dev.debug=false",
    "profile.dev.incremental=false",
    "profile.dev.package.\"*\".opt-level=0",
    "profile.dev.package.\"*\".debug-assertions=false",
];

/// The flags that the tool passes to rustdoc. Private and hidden fields decide whether users can construct a struct.
const RUSTDOC_FLAGS: &str =
    "-Z unstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow";

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Check only this crate; repeatable
    #[arg(short, long = "package", value_name = "CRATE", value_parser = RELEASED_CRATES)]
    packages: Vec<String>,
}

/// Fails if a crate has a change that a minor release must not make.
pub(crate) fn check(options: &Options) -> Result<()> {
    let is_selected = |name: &&str| options.packages.is_empty() || options.packages.iter().any(|it| it == name);
    let crates: Vec<&str> = RELEASED_CRATES.into_iter().filter(is_selected).collect();
    let dir = std::path::absolute(target_dir())?.join("semver");
    let current = dir.join("current");
    generate_json(&root(), &dir, &crates, &current)?;
    let tool = install_tool()?;
    all(baseline::RELEASES.into_iter().map(|baseline::Release { name: release, commit }| {
        let baseline = ensure_baseline(commit, &dir, &crates)?;
        all(crates.iter().map(|name| {
            let mut command = Command::new(&tool);
            // Without a release type, the tool takes a new 0.x version for a major release, and accepts every change.
            command.args(["semver-checks", "--release-type", "minor"]);
            command.arg("--baseline-rustdoc").arg(json_file(&baseline, name));
            command.arg("--current-rustdoc").arg(json_file(&current, name));
            step(&format!("public API of {name} against {release}"), || run(&mut command))
        }))
    }))
}

/// Returns the directory with the rustdoc JSON of `commit`, and generates the files that it lacks.
fn ensure_baseline(commit: &str, dir: &Path, crates: &[&str]) -> Result<PathBuf> {
    // Both sides must have the same JSON format, which depends on the toolchain.
    let rustdoc = output(Command::new("rustdoc").current_dir(root()).arg("--version"))?;
    let toolchain = rustdoc.trim().replace(['(', ')'], "").replace(' ', "-");
    let cache = dir.join(format!("{commit}-{toolchain}"));
    let missing: Vec<&str> = crates.iter().copied().filter(|name| !json_file(&cache, name).is_file()).collect();
    if !missing.is_empty() {
        let source = baseline::export(commit)?;
        generate_json(source.path(), dir, &missing, &cache)?;
    }
    Ok(cache)
}

/// Builds the rustdoc JSON of `crates` in `workspace` under `dir`, and moves it to `destination`.
fn generate_json(workspace: &Path, dir: &Path, crates: &[&str], destination: &Path) -> Result<()> {
    let build = dir.join("build");
    let cargo_on = |subcommand: &str, packages: &[&str]| {
        let mut command = cargo();
        command.current_dir(workspace).args([subcommand, "--locked", "--target-dir"]).arg(&build);
        command.args(packages.iter().flat_map(|name| ["--package", name]));
        command
    };
    // Cargo identifies a member by its path within the workspace, so it would reuse another side's artifacts.
    if build.exists() {
        output(&mut cargo_on("clean", &RELEASED_CRATES))?;
    }
    run(cargo_on("doc", crates)
        .args(["--lib", "--no-deps", "--all-features"])
        .env("RUSTC_BOOTSTRAP", "1")
        .env("RUSTDOCFLAGS", RUSTDOC_FLAGS))?;
    fs::create_dir_all(destination).with_context(|| format!("cannot create {}", destination.display()))?;
    for name in crates {
        let file = json_file(&build.join("doc"), name);
        fs::rename(&file, json_file(destination, name)).with_context(|| format!("cannot move {}", file.display()))?;
    }
    Ok(())
}

fn json_file(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{}.json", name.replace('-', "_")))
}

/// Returns the path of the tool, and builds it under `target/assets` if it is missing.
fn install_tool() -> Result<PathBuf> {
    let dir = std::path::absolute(target_dir())?.join(format!("assets/{TOOL}-{TOOL_VERSION}"));
    let program = dir.join("bin").join(TOOL);
    if !program.is_file() {
        info(&format!("building {TOOL} {TOOL_VERSION}"));
        run(cargo()
            .args(["install", TOOL, "--version", TOOL_VERSION, "--locked", "--debug", "--root"])
            .arg(&dir)
            .args(TOOL_PROFILE.iter().flat_map(|setting| ["--config", setting])))?;
    }
    Ok(program)
}
