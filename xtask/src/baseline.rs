//! The source and the binary of the last release, with which tasks compare the current code.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::run::{cargo, output, root, run, step, target_dir};

/// The commit of the last release, version 0.2.0.
pub(crate) const COMMIT: &str = "45eed339c73efcf43889d6b3f9601e357c0d1847";

/// Copies the baseline's source into a temporary directory.
pub(crate) fn export() -> Result<TempDir> {
    let git = |arguments: &[&str]| output(Command::new("git").current_dir(root()).args(arguments));
    let is_shallow = git(&["rev-parse", "--is-shallow-repository"])?.trim() == "true";
    ensure!(
        git(&["cat-file", "-e", COMMIT]).is_ok(),
        "this clone lacks the released commit {COMMIT}; run `git fetch{}`",
        if is_shallow { " --unshallow" } else { "" }
    );
    let source = TempDir::with_prefix("allot-baseline-")?;
    let archive = source.path().join("source.tar");
    git(&["archive", &format!("--output={}", archive.display()), COMMIT])?;
    run(Command::new("tar").current_dir(&source).arg("-xf").arg(&archive))?;
    Ok(source)
}

/// Returns the path of the baseline's `allot`, and builds it with its own release profile if it is missing.
pub(crate) fn ensure_binary() -> Result<PathBuf> {
    let dir = std::path::absolute(target_dir())?.join(format!("assets/allot-{COMMIT}"));
    let (binary, build) = (dir.join("allot"), dir.join("build"));
    if !binary.is_file() {
        let (source, mut command) = (export()?, cargo());
        command.current_dir(&source).args(["build", "--locked", "--release", "--package=allot", "--bin=allot"]);
        step("build of the last release", || run(command.arg("--target-dir").arg(&build)))?;
        fs::rename(build.join("release/allot"), &binary).context("cannot move the binary of the last release")?;
        fs::remove_dir_all(&build).with_context(|| format!("cannot remove {}", build.display()))?;
    }
    Ok(binary)
}
