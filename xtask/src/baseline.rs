//! The sources and binaries of earlier releases, with which tasks compare the current code.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::run::{cargo, output, root, run, step, target_dir};

/// The commit of the last release, 0.3. Its binary prints the version 0.2.0.
pub(crate) const COMMIT: &str = "053ccec8c897425c9a976b7e873fa07e2df3d647";
/// The names and commits of the releases whose public Rust items must keep working.
pub(crate) const RELEASES: [(&str, &str); 2] = [("0.2", "45eed339c73efcf43889d6b3f9601e357c0d1847"), ("0.3", COMMIT)];

/// Copies the source of `commit` into a temporary directory.
pub(crate) fn export(commit: &str) -> Result<TempDir> {
    let git = |arguments: &[&str]| output(Command::new("git").current_dir(root()).args(arguments));
    let is_shallow = git(&["rev-parse", "--is-shallow-repository"])?.trim() == "true";
    ensure!(
        git(&["cat-file", "-e", commit]).is_ok(),
        "this clone lacks the released commit {commit}; run `git fetch{}`",
        if is_shallow { " --unshallow" } else { "" }
    );
    let source = TempDir::with_prefix("allot-baseline-")?;
    let archive = source.path().join("source.tar");
    git(&["archive", &format!("--output={}", archive.display()), commit])?;
    run(Command::new("tar").current_dir(&source).arg("-xf").arg(&archive))?;
    Ok(source)
}

/// Returns the path of the last release's `allot`, and builds it with its own release profile if it is missing.
pub(crate) fn ensure_binary() -> Result<PathBuf> {
    ensure_build("release", "--release")
}

/// Like [`ensure_binary`], but with the fastest build: unoptimized, and without the default features.
pub(crate) fn ensure_debug_binary() -> Result<PathBuf> {
    ensure_build("debug", "--no-default-features")
}

/// `profile` is the directory to which Cargo writes a build with `flag`.
fn ensure_build(profile: &str, flag: &str) -> Result<PathBuf> {
    let dir = std::path::absolute(target_dir())?.join(format!("assets/allot-{COMMIT}/{profile}"));
    let (binary, build) = (dir.join("allot"), dir.join("build"));
    if !binary.is_file() {
        let (source, mut command) = (export(COMMIT)?, cargo());
        command.current_dir(&source).args(["build", "--locked", flag, "--package=allot", "--bin=allot"]);
        command.env("CARGO_INCREMENTAL", "0").arg("--target-dir").arg(&build);
        step(&format!("{profile} build of the last release"), || run(&mut command))?;
        fs::rename(build.join(profile).join("allot"), &binary).context("cannot move the binary of the last release")?;
        fs::remove_dir_all(&build).with_context(|| format!("cannot remove {}", build.display()))?;
    }
    Ok(binary)
}
