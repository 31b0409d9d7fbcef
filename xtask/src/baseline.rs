//! The sources and binaries of earlier releases, with which tasks compare the current code.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::run::{cargo, output, root, run, step, target_dir};

/// A released commit.
#[derive(Clone, Copy)]
pub(crate) struct Release {
    pub(crate) name: &'static str,
    pub(crate) commit: &'static str,
}

/// Its binary prints the version 0.2.0.
pub(crate) const V0_3: Release = Release { name: "0.3", commit: "053ccec8c897425c9a976b7e873fa07e2df3d647" };
pub(crate) const V0_4: Release = Release { name: "0.4", commit: "e86548a1afbb3ddbcf89d899eed46511f6fe356b" };
pub(crate) const V0_5: Release = Release { name: "0.5", commit: "88f69292194ed869b9bbe593429204c6793142fb" };

/// The release from which replicas can be upgraded one at a time.
const LAST_RELEASE: Release = V0_5;

/// Copies the source of `commit` into a temporary directory.
fn export(commit: &str) -> Result<TempDir> {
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

/// Returns the `allot` of a release, and builds it with its own release profile if it is missing.
pub(crate) fn ensure_binary(release: Release) -> Result<PathBuf> {
    ensure_build(release, "release", "--release")
}

/// Returns the last release's `allot` in the fastest build: unoptimized, and without the default features.
pub(crate) fn ensure_debug_binary() -> Result<PathBuf> {
    ensure_build(LAST_RELEASE, "debug", "--no-default-features")
}

/// `profile` is the directory to which Cargo writes a build with `flag`.
fn ensure_build(Release { name, commit }: Release, profile: &str, flag: &str) -> Result<PathBuf> {
    let dir = std::path::absolute(target_dir())?.join(format!("assets/allot-{commit}/{profile}"));
    let binary = dir.join("allot");
    let build = dir.join("build");
    if !binary.is_file() {
        let source = export(commit)?;
        let mut command = cargo();
        command.current_dir(&source).args(["build", "--locked", flag, "--package=allot", "--bin=allot"]);
        command.env("CARGO_INCREMENTAL", "0").arg("--target-dir").arg(&build);
        step(&format!("{profile} build of release {name}"), || run(&mut command))?;
        fs::rename(build.join(profile).join("allot"), &binary).context("cannot move the binary of the release")?;
        fs::remove_dir_all(&build).with_context(|| format!("cannot remove {}", build.display()))?;
    }
    Ok(binary)
}
