//! Supplies the general-purpose programs that the checks run, such as Go and Python, if this machine lacks them.
//!
//! They are unpacked under `target/assets` on first use, without root. A task starts with their directories on `PATH`.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use super::assets_dir;
use super::node::{ensure_installed, unpack_conda, unpack_debian_closure};
use crate::run::output;

/// The Go toolchain as a Go module, and the module's checksum in the format of go.sum.
const GO_TOOLCHAIN: &str = "golang.org/toolchain@v0.0.1-go1.27.3.linux-amd64";
const GO_TOOLCHAIN_SUM: &str = "h1:r0ub+FnqzZxoWm/dSUOI9DcIqYWn/mNYGFJcv7PyBzs=";
/// The oldest Go 1 release that builds the modules in `tests`.
const MIN_GO_MINOR: u32 = 27;
/// The pinned downloads exist only for this platform.
pub(crate) const IS_LINUX_X86: bool = cfg!(all(target_os = "linux", target_arch = "x86_64"));

/// The oldest releases that run the scripts in `tests`.
const MIN_PYTHON: &str = "(3, 15)";
const MIN_NODEJS_MAJOR: u32 = 26;

pub(crate) const OPENSSL: Program = Program::from_debian("openssl", || is_installed("openssl"));
pub(crate) const SHELLCHECK: Program =
    Program::from_debian("shellcheck", || is_installed("shellcheck") || is_installed("micromamba"));
pub(crate) const XZ: Program = Program::from_debian("xz-utils", || is_installed("xz"));
pub(crate) const PYTHON: Program = Program::from_conda("python=3.15", has_python);
pub(crate) const NODEJS: Program = Program::from_conda("nodejs=26", has_nodejs);

/// A program that a package can supply.
pub(crate) struct Program {
    source: Source,
    package: &'static str,
    is_usable: fn() -> bool,
}

enum Source {
    Debian,
    /// conda-forge, for programs that are too old in Debian.
    Conda,
}

impl Program {
    const fn from_debian(package: &'static str, is_usable: fn() -> bool) -> Self {
        Program { source: Source::Debian, package, is_usable }
    }

    const fn from_conda(package: &'static str, is_usable: fn() -> bool) -> Self {
        Program { source: Source::Conda, package, is_usable }
    }

    /// Unpacks the package if the program is missing or too old.
    pub(crate) fn ensure(&self) -> Result<()> {
        if (self.is_usable)() {
            return Ok(());
        }
        let unpack = match self.source {
            Source::Debian => unpack_debian_closure,
            Source::Conda => unpack_conda,
        };
        ensure_installed(&self.dir()?, &[self.package], unpack)
            .with_context(|| format!("cannot unpack the package {}; install it yourself", self.package))
    }

    fn dir(&self) -> Result<PathBuf> {
        let name = self.package.replace('=', "-");
        Ok(std::path::absolute(assets_dir()?)?.join("system").join(name))
    }
}

/// Lets `task` find the programs that this machine lacks, once they are installed.
pub(crate) fn extend_search_paths(task: &mut Command) -> Result<()> {
    let (mut programs, mut libraries) = (Vec::new(), Vec::new());
    if !has_go() {
        programs.push(go_dir()?.join("bin"));
        // GOROOT would make the new `go` use the tools of an older one.
        task.env_remove("GOROOT");
    }

    let library_dirs = ["usr/lib", "lib"].map(|lib| format!("{lib}/{}-linux-gnu", std::env::consts::ARCH));
    for program in [OPENSSL, SHELLCHECK, XZ, PYTHON, NODEJS].iter().filter(|program| !(program.is_usable)()) {
        let dir = program.dir()?;
        match program.source {
            Source::Debian => {
                programs.push(dir.join("usr/bin"));
                libraries.extend(library_dirs.iter().map(|lib| dir.join(lib)));
            }
            Source::Conda => programs.push(dir.join("bin")),
        }
    }
    task.env("PATH", prepend("PATH", programs)?).env("LD_LIBRARY_PATH", prepend("LD_LIBRARY_PATH", libraries)?);
    Ok(())
}

/// Installs Go if it is missing or too old.
pub(crate) fn ensure_go() -> Result<()> {
    if has_go() {
        return Ok(());
    }
    ensure_installed(&go_dir()?, &[GO_TOOLCHAIN], unpack_go).context("cannot install Go; put Go 1.27 or later on PATH")
}

/// Returns the path of a program in `PATH`.
pub(crate) fn find(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|dir| dir.join(program)).find(|program| program.is_file())
}

pub(crate) fn is_installed(program: &str) -> bool {
    find(program).is_some()
}

pub(crate) fn has_apt() -> bool {
    is_installed("apt-get") && is_installed("dpkg-deb")
}

/// Says how to install `packages` with this machine's package manager.
pub(crate) fn install_hint(packages: &str) -> String {
    let managers =
        [("apt-get", "install"), ("dnf", "install"), ("zypper", "install"), ("pacman", "-S"), ("apk", "add")];
    match managers.into_iter().find(|(manager, _)| is_installed(manager)) {
        Some((manager, verb)) => format!("run `sudo {manager} {verb} {packages}`"),
        None => format!("install `{packages}` with your package manager"),
    }
}

fn go_dir() -> Result<PathBuf> {
    Ok(std::path::absolute(assets_dir()?)?.join("go"))
}

pub(crate) fn has_python() -> bool {
    let probe = format!("import ensurepip, sys, venv; assert sys.version_info >= {MIN_PYTHON}");
    output(Command::new("python3").args(["-c", &probe])).is_ok()
}

pub(crate) fn has_nodejs() -> bool {
    let version = output(Command::new("node").arg("--version")).unwrap_or_default();
    nodejs_major(&version).is_some_and(|major| major >= MIN_NODEJS_MAJOR) && is_installed("npm")
}

fn nodejs_major(version: &str) -> Option<u32> {
    let (major, _) = version.strip_prefix('v')?.split_once('.')?;
    major.parse().ok()
}

pub(crate) fn has_go() -> bool {
    let version = output(Command::new("go").args(["env", "GOVERSION"])).unwrap_or_default();
    go_minor(&version).is_some_and(|minor| minor >= MIN_GO_MINOR) && is_installed("gofmt")
}

fn go_minor(version: &str) -> Option<u32> {
    version.strip_prefix("go1.")?.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
}

/// Returns the value of a search path with `dirs` at its start.
pub(crate) fn prepend(variable: &str, dirs: impl IntoIterator<Item = PathBuf>) -> Result<OsString> {
    let inherited = std::env::var_os(variable);
    Ok(std::env::join_paths(dirs.into_iter().chain(inherited.iter().flat_map(std::env::split_paths)))?)
}

/// Downloads the toolchain with an older `go`, which follows the user's proxy settings. Debian's serves if there is none.
fn unpack_go(dir: &Path, module: &[&str]) -> Result<()> {
    ensure!(IS_LINUX_X86, "the pinned toolchain is for Linux on x86-64");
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

    #[test]
    fn reads_nodejs_versions() {
        let versions = ["v18.20.4\n", "v26.15.1\n", "26.1", ""];
        assert_eq!(versions.map(nodejs_major), [Some(18), Some(26), None, None]);
    }
}
