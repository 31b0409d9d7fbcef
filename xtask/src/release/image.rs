//! `cargo xtask image`: an OCI image archive, built without Docker or a base image.
//!
//! The only layer holds the program, and this machine's shared libraries for it and CA certificates. The test node builds
//! most of its images this way.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail};
use serde_json::json;

use super::archive::{stage, tar};
use super::layout::{Layout, qualify};
use super::{VERSION, dist, licenses};
use crate::run::{info, run};

const BIN_DIR: &str = "usr/local/bin";
/// The locations of the CA certificates on Debian and on Fedora. The image uses the first.
const CA_BUNDLES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Use this program as it is, instead of a stripped release build of `allot`
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Add the license notices of `allot` even with --binary
    #[arg(long)]
    licenses: bool,
    /// Name of the image
    #[arg(long, value_name = "NAME:TAG", default_value_t = format!("allot:{VERSION}"))]
    tag: String,
    /// The archive to write, or - for standard output [default: target/dist/allot-image.tar]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Add another program, such as a credential plugin; repeatable
    #[arg(long, value_name = "FILE")]
    with: Vec<PathBuf>,
    /// User and group ID that run the program and own /data
    #[arg(long, value_name = "ID", default_value_t = 65532)]
    user: u32,
    /// Arguments that are part of the entry point
    #[arg(last = true)]
    arguments: Vec<String>,
}

/// Writes the image archive. The same inputs always give the same digest.
pub(crate) fn build(options: Options) -> Result<()> {
    qualify(&options.tag)?;
    let staging = tempfile::tempdir()?;
    let program = match &options.binary {
        Some(binary) => binary.clone(),
        None => dist::strip(&dist::release_binary()?, staging.path())?,
    };
    let mut layout = Layout::new(staging.path().join("layout"), platform()?.architecture)?;
    let layer = layout.add_layer(&write_layer(staging.path(), &program, &options)?)?;

    let mut entry_point = vec![format!("/{}", installed_path(&program)?.display())];
    entry_point.extend(options.arguments);
    let config = json!({"Entrypoint": entry_point, "Env": [format!("PATH=/{BIN_DIR}")], "User": format!("{0}:{0}", options.user)});
    let digest = layout.add_image(&options.tag, &config, &[&layer])?;

    let archive = options.output.unwrap_or_else(|| dist::default_dir().join("allot-image.tar"));
    layout.write_archive(&archive)?;
    info(&format!("wrote {}@{digest} to {}", options.tag, archive.display()));
    Ok(())
}

/// Writes the image's files to a tar archive in `staging`, and returns its path.
fn write_layer(staging: &Path, program: &Path, options: &Options) -> Result<PathBuf> {
    let (files, layer) = (staging.join("files"), staging.join("layer.tar"));
    let mut libraries = BTreeSet::new();
    for program in std::iter::once(program).chain(options.with.iter().map(PathBuf::as_path)) {
        stage(&files, &installed_path(program)?, program)?;
        // ldd fails for a static program, and then lists nothing.
        let listing = Command::new("ldd").arg(program).output().context("cannot run ldd")?.stdout;
        libraries.extend(parse_ldd(&String::from_utf8_lossy(&listing)).context(program.display().to_string())?);
    }
    stage_libraries(&files, &libraries)?;

    let bundle = CA_BUNDLES.iter().map(Path::new).find(|path| path.exists());
    let bundle = bundle.context("this machine has no CA certificates; install the package ca-certificates")?;
    stage(&files, Path::new(CA_BUNDLES[0]).strip_prefix("/")?, bundle)?;
    if options.with.iter().any(|program| program.ends_with("nft")) {
        // Without these names, nft lists its rules in a form that a restarted kube-proxy does not recognize.
        fs::write(files.join("etc/protocols"), "tcp 6\nudp 17\nsctp 132\n")?;
    }
    if options.licenses || options.binary.is_none() {
        licenses::stage_for_image(&files)?;
    }
    run(tar(&files, &layer).args(["--create", "."]))?;

    let owner = [format!("--owner={}", options.user), format!("--group={}", options.user)];
    for (dir, mode, owner) in [("./data", "--mode=0700", &owner[..]), ("./tmp", "--mode=1777", &[])] {
        fs::create_dir(files.join(dir))?;
        run(tar(&files, &layer).args(owner).args([mode, "--append", dir]))?;
    }
    Ok(layer)
}

/// Adds the loader and `libraries` to the image's `files`.
fn stage_libraries(files: &Path, libraries: &BTreeSet<PathBuf>) -> Result<()> {
    // ldd omits the loader for some Go programs that need it.
    let loader = Path::new(platform()?.loader);
    if loader.exists() {
        stage(files, loader.strip_prefix("/")?, loader)?;
    }

    for library in libraries {
        stage(files, &library_path(library, libraries)?, library)?;
    }
    Ok(())
}

/// Returns the path of `library` in the image, which is beside the C library.
///
/// The image has no `ld.so.cache`, so the loader would miss another directory, such as that of a compiler in `/opt`.
fn library_path(library: &Path, libraries: &BTreeSet<PathBuf>) -> Result<PathBuf> {
    let libc = libraries.iter().find(|library| library.ends_with("libc.so.6"));
    let libc = libc.context("the program does not use glibc")?;
    let name = library.file_name().with_context(|| format!("{} is no file", library.display()))?;
    Ok(libc.strip_prefix("/")?.with_file_name(name))
}

fn installed_path(program: &Path) -> Result<PathBuf> {
    Ok(Path::new(BIN_DIR).join(program.file_name().with_context(|| format!("{} is no file", program.display()))?))
}

/// Returns the paths of the libraries in the output of `ldd`.
fn parse_ldd(listing: &str) -> Result<Vec<PathBuf>> {
    let resolved = listing.lines().filter_map(|line| line.trim().split_once(" => "));
    resolved
        .map(|(library, location)| match location.rsplit_once(" (0x") {
            Some((path, _)) => Ok(path.into()),
            None => bail!("the library {library} is not installed"),
        })
        .collect()
}

struct BuildPlatform {
    architecture: &'static str,
    loader: &'static str,
}

fn platform() -> Result<BuildPlatform> {
    match (std::env::consts::OS, std::env::consts::ARCH) {
        ("linux", "x86_64") => Ok(BuildPlatform { architecture: "amd64", loader: "/lib64/ld-linux-x86-64.so.2" }),
        ("linux", "aarch64") => Ok(BuildPlatform { architecture: "arm64", loader: "/lib/ld-linux-aarch64.so.1" }),
        (os, arch) => bail!("cannot build an image on {os}/{arch}; use Linux on x86-64 or ARM64"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::release::archive::sha256;

    #[test]
    fn missing_library_is_an_error() {
        let listing = "\tlinux-vdso.so.1 (0x7f00)\n\tlibc.so.6 => /my lib/libc.so.6 (0x7f01)\n";
        assert_eq!(parse_ldd(listing).unwrap(), [Path::new("/my lib/libc.so.6")]);
        assert!(parse_ldd("\tlibz.so.1 => not found\n").unwrap_err().to_string().contains("libz.so.1"));
    }

    #[test]
    fn library_outside_the_default_directories_moves_beside_libc() {
        let libc = Path::new("/lib64/libc.so.6");
        let libgcc = Path::new("/opt/gcc/lib/libgcc_s.so.1");
        let libraries = BTreeSet::from([libc.to_owned(), libgcc.to_owned()]);
        assert_eq!(library_path(libc, &libraries).unwrap(), Path::new("lib64/libc.so.6"));
        assert_eq!(library_path(libgcc, &libraries).unwrap(), Path::new("lib64/libgcc_s.so.1"));
    }

    #[test]
    fn same_program_gives_the_same_archive() {
        let dir = tempfile::tempdir().unwrap();
        let [first, second] = ["first", "second"].map(|name| {
            let (binary, output) = (Some("/bin/sh".into()), dir.path().join(name));
            let (tag, with, arguments) = ("sh:1".to_owned(), Vec::new(), Vec::new());
            build(Options { binary, licenses: false, tag, output: Some(output.clone()), with, user: 1, arguments })
                .unwrap();
            sha256(&output).unwrap()
        });
        assert_eq!(first, second);
    }
}
