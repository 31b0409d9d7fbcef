//! Supplies the general-purpose programs that the checks run, such as Go and Python, if this machine lacks them.
//!
//! They are unpacked under `target/assets`, without root, and xtask restarts itself with them on `PATH`.

use std::ffi::OsString;
use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::assets_dir;
use super::node::{ensure_installed, unpack_debian_closure};
use crate::node::is_installed;
use crate::run::{executable, output};

/// The Go toolchain as a Go module, and the module's checksum in the format of go.sum.
const GO_TOOLCHAIN: &str = "golang.org/toolchain@v0.0.1-go1.26.8.linux-amd64";
const GO_TOOLCHAIN_SUM: &str = "h1:ZOmGe1OnfREDMIdb1Qi4G9JSuDPBLGExZMQ4nis1RXM=";
/// The oldest Go 1 release that builds the modules in `tests`.
const MIN_GO_MINOR: u32 = 26;
/// Set after the restart, so that a program that still does not work cannot cause another.
const RESTARTED: &str = "ALLOTMENT_XTASK_RESTARTED";

/// Returns if no program is missing. Otherwise, installs the missing ones and replaces this process.
pub(crate) fn ensure() -> Result<()> {
    if std::env::var_os(RESTARTED).is_some() {
        return Ok(());
    }
    let (packages, needs_go) = (missing_packages(), !has_go());
    if packages.is_empty() && !needs_go {
        return Ok(());
    }
    let (mut programs, mut libraries) = (Vec::new(), Vec::new());
    if needs_go {
        let dir = std::path::absolute(assets_dir()?)?.join("go");
        ensure_installed(&dir, &[GO_TOOLCHAIN], unpack_go)
            .context("cannot install Go; put Go 1.26 or later on PATH")?;
        programs.push(dir.join("bin"));
    }
    if !packages.is_empty() {
        let dir = debian_dir()?;
        ensure_installed(&dir, &packages, unpack_debian_closure).with_context(|| {
            format!("cannot unpack Debian packages; install these yourself: {}", packages.join(", "))
        })?;
        programs.push(dir.join("usr/bin"));
        libraries.extend(["usr/lib", "lib"].map(|lib| dir.join(format!("{lib}/{}-linux-gnu", std::env::consts::ARCH))));
    }
    let mut command = Command::new(executable()?);
    command.args(std::env::args_os().skip(1)).env(RESTARTED, "1");
    command.env("PATH", prepend("PATH", programs)?).env("LD_LIBRARY_PATH", prepend("LD_LIBRARY_PATH", libraries)?);
    // GOROOT would make the new `go` use the tools of an older one.
    if needs_go {
        command.env_remove("GOROOT");
    }
    Err(command.exec()).context("cannot restart xtask")
}

/// Returns the unpacked wheel of pip, if this machine's Python cannot put pip into a virtual environment.
pub(super) fn pip_wheel() -> Result<Option<PathBuf>> {
    if has_python() {
        return Ok(None);
    }
    let wheels = debian_dir()?.join("usr/share/python-wheels");
    let files = wheels.read_dir().with_context(|| format!("cannot read {}", wheels.display()))?;
    Ok(files.flatten().find(|file| file.file_name().to_string_lossy().starts_with("pip-")).map(|file| file.path()))
}

fn debian_dir() -> Result<PathBuf> {
    Ok(std::path::absolute(assets_dir()?)?.join("system"))
}

/// Returns the Debian packages of the missing programs.
fn missing_packages() -> Vec<&'static str> {
    let mut packages = Vec::new();
    if !has_python() {
        packages.extend(["python3", "python3-pip-whl"]);
    }
    packages.extend((!is_installed("xz")).then_some("xz-utils"));
    packages.extend((!is_installed("shellcheck") && !is_installed("micromamba")).then_some("shellcheck"));
    packages
}

fn has_python() -> bool {
    output(Command::new("python3").args(["-c", "import ensurepip, venv"])).is_ok()
}

fn has_go() -> bool {
    let version = output(Command::new("go").args(["env", "GOVERSION"])).unwrap_or_default();
    go_minor(&version).is_some_and(|minor| minor >= MIN_GO_MINOR) && is_installed("gofmt")
}

fn go_minor(version: &str) -> Option<u32> {
    version.strip_prefix("go1.")?.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
}

fn prepend(variable: &str, mut dirs: Vec<PathBuf>) -> Result<OsString> {
    dirs.extend(std::env::var_os(variable).iter().flat_map(std::env::split_paths));
    Ok(std::env::join_paths(dirs)?)
}

/// Downloads the toolchain with an older `go`, which follows the user's proxy settings. Debian's serves if there is none.
fn unpack_go(dir: &Path, module: &[&str]) -> Result<()> {
    ensure!(cfg!(all(target_os = "linux", target_arch = "x86_64")), "the pinned toolchain is for Linux on x86-64");
    let staging = tempfile::tempdir_in(dir.parent().context("the directory has no parent")?)?;
    let mut go = Command::new("go");
    if !is_installed("go") {
        unpack_debian_closure(staging.path(), &["golang-go"])?;
        go = Command::new(staging.path().join("usr/bin/go"));
    }
    go.args(["mod", "download", "-json", "-modcacherw"]).args(module).current_dir(&staging);
    let report = go.env("GOMODCACHE", staging.path().join("modules")).output().context("cannot run go")?;
    ensure!(report.status.success(), "{}", String::from_utf8_lossy(&[report.stdout, report.stderr].concat()));
    let report: serde_json::Value = serde_json::from_slice(&report.stdout)?;
    let sum = &report["Sum"];
    ensure!(sum == GO_TOOLCHAIN_SUM, "{GO_TOOLCHAIN} has the checksum {sum}, expected {GO_TOOLCHAIN_SUM}");
    fs::rename(report["Dir"].as_str().context("`go mod download` reported no directory")?, dir)?;

    // A module has no execute bits, and cannot contain the go.mod files of other modules.
    output(Command::new("chmod").args(["-R", "a+x", "bin", "pkg/tool"]).current_dir(dir))?;
    for file in output(Command::new("find").arg(dir).args(["-name", "_go.mod"]))?.lines().map(Path::new) {
        fs::rename(file, file.with_file_name("go.mod"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_go_versions() {
        let versions = ["go1.26.8\n", "go1.27rc1\n", "go1.9\n", "devel", ""];
        assert_eq!(versions.map(go_minor), [Some(26), Some(27), Some(9), None, None]);
    }
}
