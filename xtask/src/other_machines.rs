//! `cargo xtask other-machines`: checks the code for macOS, and runs a build for arm64 Linux under qemu-user.
//!
//! conda-forge has the source of Rust's standard library, but no build of it for these targets. Zig compiles the C code.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::assets::node::{ensure_installed, unpack_conda, unpack_debian};
use crate::assets::{assets_dir, create_python_environment};
use crate::run::{all, low_priority, run, step, target_dir};

/// The targets that the task can check.
pub(crate) const TARGETS: [&str; 2] = [MACOS, ARM_LINUX];
const MACOS: &str = "aarch64-apple-darwin";
const ARM_LINUX: &str = "aarch64-unknown-linux-gnu";
/// The version of glibc in Debian 12, on which the release workflow builds.
const GLIBC: &str = "2.36";
/// The latest release in conda-forge, which is older than the one that the workspace requires.
const RUST: [&str; 2] = ["rust=1.96.0", "rust-src=1.96.0"];
const ZIG: [&str; 2] = ["cargo-zigbuild==0.24.0", "ziglang==0.15.2"];
const EMULATOR: [&str; 3] = ["qemu-user-static", "libc6-arm64-cross", "libgcc-s1-arm64-cross"];
/// The page sizes of most kernels, and of those for some servers. A Raspberry Pi 5 has 16 KiB.
const PAGE_SIZES: [u32; 2] = [4 << 10, 64 << 10];
/// qemu-user maps only a part of the loader's last large page, where glibc would put the thread-local storage. A larger
/// storage gets a mapping of its own.
const LARGE_TLS: &str = "GLIBC_TUNABLES=glibc.rtld.optional_static_tls=65536";

pub(crate) fn check(targets: &[String]) -> Result<()> {
    let dir = std::path::absolute(assets_dir()?)?.join("other-machines");
    ensure_installed(&dir.join("rust"), &RUST, unpack_conda)?;
    ensure_installed(&dir.join("zig"), &ZIG, create_python_environment)?;
    all(targets.iter().map(|target| match target.as_str() {
        MACOS => step("check for macOS", || check_macos(&dir)),
        _ => step("demo on arm64 Linux", || run_demo_on_arm(&dir)),
    }))
}

/// Linking would need Apple's SDK, and so would jemalloc.
fn check_macos(dir: &Path) -> Result<()> {
    run(cargo(dir, "check", MACOS)?.arg("--no-default-features").env("RUSTFLAGS", "-D warnings"))
}

/// Builds with the profile and the allocator of `cargo xtask dist --no-pgo`.
fn run_demo_on_arm(dir: &Path) -> Result<()> {
    let emulator = dir.join("emulator");
    ensure_installed(&emulator, &EMULATOR, unpack_debian)?;
    run(cargo(dir, "zigbuild", &format!("{ARM_LINUX}.{GLIBC}"))?.arg("--release"))?;
    let allot = build_dir()?.join(ARM_LINUX).join("release/allot");
    all(PAGE_SIZES.map(|size| {
        let mut qemu = Command::new(emulator.join("usr/bin/qemu-aarch64-static"));
        qemu.arg("-L").arg(emulator.join("usr/aarch64-linux-gnu")).args(["-p", &size.to_string()]);
        qemu.args(["-E", LARGE_TLS]);
        step(&format!("pages of {} KiB", size >> 10), || run(qemu.arg(&allot).arg("demo")))
    }))
}

/// Returns a Cargo command that builds `allot` and the standard library for `target`.
fn cargo(dir: &Path, subcommand: &str, target: &str) -> Result<Command> {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let tools = [dir.join("rust/bin"), dir.join("zig/bin")];
    let mut command = low_priority(dir.join("zig/bin/cargo-zigbuild"));
    command.args([subcommand, "--locked", "--package=allot", "-Zbuild-std", "--target", target]);
    command.arg("--ignore-rust-version");
    command.env("PATH", std::env::join_paths(tools.into_iter().chain(std::env::split_paths(&inherited)))?);
    command.env("CARGO", dir.join("rust/bin/cargo")).env("CARGO_TARGET_DIR", build_dir()?);
    // Under `cargo run`, this variable would give the compiler the libraries of rustup's toolchain, and thus its sysroot.
    command.env_remove("LD_LIBRARY_PATH");
    // conda-forge's compiler would look for the linker of its own environment.
    command.env("CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER", "cc");
    command.env("RUSTC_BOOTSTRAP", "1").env("CARGO_INCREMENTAL", "0");
    Ok(command)
}

fn build_dir() -> Result<PathBuf> {
    Ok(std::path::absolute(target_dir())?.join("other-machines"))
}
