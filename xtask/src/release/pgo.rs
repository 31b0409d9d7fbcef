//! `cargo xtask pgo`: a release build of `allot` with profile-guided optimization, in `target/pgo`.

use std::path::{Path, PathBuf, absolute};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, Result, ensure};

use crate::artifacts::ALL_FEATURES;
use crate::assets::assets_dir;
use crate::assets::node::{ensure_installed, unpack_conda};
use crate::assets::system::is_installed;
use crate::run::{cargo, info, output, root, run, server_dir, step, target_dir};

/// The version of conda-forge's `llvm-tools`. It must be that of rustc's LLVM, because the format of profiles changes.
const LLVM_VERSION: &str = "22.1.2";
const ADD_COMPONENT: &str = "run `rustup component add llvm-tools`";
/// Separates the flags in `CARGO_ENCODED_RUSTFLAGS`, which can therefore contain spaces.
const FLAG_SEPARATOR: &str = "\x1f";

#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Stage {
    /// Build an `allot` that counts which code runs
    Instrument,
    /// Run the training workload on that binary, and merge the counts into a profile
    Train,
    /// Build `allot` with the profile
    Optimize,
}

/// Runs one stage, or all of them.
pub(super) fn run_task(stage: Option<Stage>) -> Result<()> {
    let build = Build::new()?;
    match stage {
        Some(Stage::Instrument) => build.instrument(),
        Some(Stage::Train) => build.train(&llvm_profdata()?),
        Some(Stage::Optimize) => build.optimize(),
        None => build.run_all(),
    }
}

/// Runs all stages, and returns the path of the binary.
pub(super) fn optimized_binary() -> Result<PathBuf> {
    let build = Build::new()?;
    build.run_all()?;
    Ok(build.binary_in(&build.optimized))
}

/// Like [`optimized_binary`], but keeps an existing profile. Each training gives another one, and thus another binary.
pub(crate) fn stable_binary() -> Result<PathBuf> {
    let build = Build::new()?;
    if !build.profile.is_file() {
        return optimized_binary();
    }
    info(&format!("using the profile {}; `cargo xtask pgo` replaces it", build.profile.display()));
    build.optimize()?;
    Ok(build.binary_in(&build.optimized))
}

/// The files through which the stages communicate.
struct Build {
    /// The target triple of this machine.
    host: String,
    /// Cargo's target directory for the first build.
    instrumented: PathBuf,
    /// Cargo's target directory for the second build.
    optimized: PathBuf,
    /// The directory to which instrumented processes write when they exit.
    counts: PathBuf,
    profile: PathBuf,
}

impl Build {
    fn new() -> Result<Build> {
        let dir = absolute(target_dir())?.join("pgo");
        Ok(Build {
            host: rustc(&["--print", "host-tuple"])?,
            instrumented: dir.join("instrumented"),
            optimized: dir.join("optimized"),
            counts: dir.join("counts"),
            profile: dir.join("allot.profdata"),
        })
    }

    fn run_all(&self) -> Result<()> {
        // A missing tool should not wait for the end of the first build.
        let profdata = llvm_profdata()?;
        self.instrument()?;
        self.train(&profdata)?;
        self.optimize()
    }

    fn instrument(&self) -> Result<()> {
        let flag = format!("-Cprofile-generate={}", self.counts.display());
        step("instrumented build", || self.compile(&self.instrumented, &flag))
    }

    fn train(&self, profdata: &Path) -> Result<()> {
        let allot = self.binary_in(&self.instrumented);
        ensure!(allot.is_file(), "{} does not exist; run `cargo xtask pgo instrument`", allot.display());
        // With the features of a workspace build, this reuses the crates that the tests have compiled.
        run(cargo().args(["build", "--locked", "--package=allotment-testkit", "--example=train"]).args(ALL_FEATURES))?;

        // A process adds its counts to those that it finds.
        if self.counts.exists() {
            fs::remove_dir_all(&self.counts).with_context(|| format!("cannot remove {}", self.counts.display()))?;
        }
        let dir = server_dir("training")?;
        let mut workload = Command::new(target_dir().join("debug/examples/train"));
        // This variable would send the counts elsewhere.
        workload.env_remove("LLVM_PROFILE_FILE");
        step("training", || run(workload.arg(&allot).arg(dir.path())))?;
        run(Command::new(profdata).args(["merge", "--output"]).arg(&self.profile).arg(&self.counts))
    }

    fn optimize(&self) -> Result<()> {
        ensure!(self.profile.is_file(), "{} does not exist; run `cargo xtask pgo train`", self.profile.display());
        let flag = format!("-Cprofile-use={}", self.profile.display());
        step("optimized build", || self.compile(&self.optimized, &flag))
    }

    /// Both builds must differ only in `flag`, because the profile finds functions by their symbols.
    fn compile(&self, dir: &Path, flag: &str) -> Result<()> {
        let encoded = env::var("CARGO_ENCODED_RUSTFLAGS").ok();
        let plain = env::var("RUSTFLAGS").unwrap_or_default();
        let mut command = cargo();
        command.args(["build", "--release", "--locked", "--package", "allot", "--target-dir"]).arg(dir);
        command.env("CARGO_ENCODED_RUSTFLAGS", append_flag(encoded.as_deref(), &plain, flag));
        // With an explicit target, the flags do not apply to build scripts and procedural macros.
        run(command.arg("--target").arg(&self.host))?;
        info(&format!("built {}", self.binary_in(dir).display()));
        Ok(())
    }

    fn binary_in(&self, dir: &Path) -> PathBuf {
        dir.join(&self.host).join("release/allot")
    }
}

/// Returns the caller's flags and `flag`, encoded. Like Cargo, it ignores the plain flags if encoded ones are set.
fn append_flag(encoded: Option<&str>, plain: &str, flag: &str) -> String {
    let mut flags: Vec<&str> = match encoded {
        Some(encoded) => encoded.split_terminator(FLAG_SEPARATOR).collect(),
        None => plain.split_whitespace().collect(),
    };
    flags.push(flag);
    flags.join(FLAG_SEPARATOR)
}

/// Returns the path of the toolchain's own `llvm-profdata`, or else installs that of conda-forge.
fn llvm_profdata() -> Result<PathBuf> {
    let libraries = PathBuf::from(rustc(&["--print", "target-libdir"])?);
    let component = libraries.with_file_name("bin").join("llvm-profdata");
    if component.is_file() {
        return Ok(component);
    }
    ensure!(is_installed("micromamba"), "the toolchain has no llvm-profdata; {ADD_COMPONENT}, or install micromamba");
    check_llvm_version(&rustc(&["--version", "--verbose"])?)?;
    let dir = absolute(assets_dir()?)?.join("llvm-tools");
    ensure_installed(&dir, &[&format!("llvm-tools={LLVM_VERSION}")], unpack_conda)?;
    Ok(dir.join("bin/llvm-profdata"))
}

fn check_llvm_version(rustc_version: &str) -> Result<()> {
    let version = rustc_version.lines().find_map(|line| line.strip_prefix("LLVM version: "));
    let version = version.context("rustc reports no LLVM version")?;
    ensure!(
        version == LLVM_VERSION,
        "rustc uses LLVM {version}, but llvm-tools is pinned to {LLVM_VERSION}; {ADD_COMPONENT}, or change the pin in {}",
        file!()
    );
    Ok(())
}

/// Runs the compiler that Cargo uses, and returns its output.
fn rustc(arguments: &[&str]) -> Result<String> {
    let program = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let text = output(Command::new(program).args(arguments).current_dir(root()))?;
    Ok(text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_of_the_caller_survive() {
        assert_eq!(append_flag(None, "", "-Cnew=a b"), "-Cnew=a b");
        assert_eq!(append_flag(None, " -D  warnings", "-Cnew"), "-D\x1fwarnings\x1f-Cnew");
        assert_eq!(append_flag(Some("-L\x1fa b"), "-Cignored", "-Cnew"), "-L\x1fa b\x1f-Cnew");
        assert_eq!(append_flag(Some(""), "-Cignored", "-Cnew"), "-Cnew");
    }

    #[test]
    fn other_llvm_than_the_pinned_one_is_an_error() {
        check_llvm_version(&format!("release: 1.0.0\nLLVM version: {LLVM_VERSION}")).unwrap();
        let error = check_llvm_version("release: 1.0.0\nLLVM version: 3.6.0").unwrap_err().to_string();
        assert!(error.contains("LLVM 3.6.0") && error.contains(LLVM_VERSION), "{error}");
    }
}
