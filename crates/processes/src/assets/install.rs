//! Installs a package as `<assets directory>/<version>/<program>`, or a tool as `<assets directory>/tools/<program>`.
//!
//! Programs are prepared in a hidden directory and then renamed, so a lookup never finds a partial or unverified file.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use allotment_machinery::version::Version;
use allotment_system::terminal;
use anyhow::{Context, Result, anyhow};

use super::download::{self, Unavailable};
use super::{Assets, Package, go};

/// The origin of the programs to install.
#[derive(Clone, Debug)]
pub enum Source {
    /// The project's releases, or a Go build if they are unavailable.
    Upstream,
    /// A server with the same paths as the projects' own.
    Mirror(String),
    Directory(PathBuf),
    GoModules,
}

/// Exclusive access to an assets directory.
pub struct Installer {
    dir: PathBuf,
    _lock: File,
}

impl Installer {
    /// Creates and locks `dir`, waiting for any other installation.
    pub fn open(dir: &Path) -> Result<Installer> {
        let open = || -> std::io::Result<Installer> {
            fs::create_dir_all(dir)?;
            let lock = File::create(dir.join(".lock"))?;
            if lock.try_lock().is_err() {
                terminal::note("waiting for another installation to finish");
                lock.lock()?;
            }
            Ok(Installer { dir: std::path::absolute(dir)?, _lock: lock })
        };
        open().map_err(|error| {
            anyhow!("cannot write to {}: {error}; select another directory with --assets", dir.display())
        })
    }

    /// Installs one release, unless it is already complete.
    pub fn install(&self, package: Package, version: &Version, source: &Source) -> Result<()> {
        let (name, target) = if package.is_tool() {
            (package.to_string(), self.dir.join("tools"))
        } else {
            (format!("{package} {version}"), self.dir.join(version.to_string()))
        };
        if package.programs().iter().all(|program| target.join(program).is_file()) {
            terminal::note(&format!("{name} is already installed in {}", target.display()));
            return Ok(());
        }
        // The fixed name lets this run remove the files of an interrupted one.
        let staging = self.dir.join(".staging");
        let _ = fs::remove_dir_all(&staging);
        fs::create_dir(&staging).with_context(|| format!("cannot create {}", staging.display()))?;
        let staged = match source {
            Source::Upstream if go::versions(package).is_empty() => download::fetch(package, version, None, &staging),
            Source::Upstream => download::fetch(package, version, None, &staging).or_else(|error| {
                fall_back(error, go::is_installed().then_some(|| go::build(package, version, &staging)))
            }),
            Source::Mirror(url) => download::fetch(package, version, Some(url), &staging),
            Source::Directory(from) => copy(package, version, from, &staging),
            Source::GoModules => go::build(package, version, &staging),
        };
        let installed = staged.and_then(|()| publish(package, &staging, &target));
        let _ = fs::remove_dir_all(&staging);
        installed.with_context(|| format!("cannot install {name}"))?;
        terminal::note(&format!("installed {name} in {}", target.display()));
        Ok(())
    }
}

/// Runs `build` if a download failed because the release is unavailable. A checksum mismatch stays an error.
pub(super) fn fall_back(error: anyhow::Error, build: Option<impl FnOnce() -> Result<()>>) -> Result<()> {
    match build {
        _ if !error.is::<Unavailable>() => Err(error),
        Some(build) => {
            terminal::note(&format!("{error}; building from Go modules instead"));
            build()
        }
        None => Err(anyhow!("{error}; use --mirror or --from, or install Go to build the programs")),
    }
}

fn copy(package: Package, version: &Version, from: &Path, staging: &Path) -> Result<()> {
    let assets = Assets::within(from);
    let find = |program: &str| {
        if package.is_tool() {
            return assets
                .find_tool(program)
                .with_context(|| format!("{} has no executable {program}", from.display()));
        }
        let found = assets.installed(program).find(|(found, _)| found == version).map(|(_, path)| path);
        found.with_context(|| format!("{} has no executable {program} of this version", from.display()))
    };
    for &program in package.programs() {
        // etcdutl has no `--version`, and envtest's directories do not include it.
        let path = if program == "etcdutl" { find("etcd")?.with_file_name(program) } else { find(program)? };
        if path.is_file() {
            fs::copy(&path, staging.join(program)).with_context(|| format!("cannot copy {}", path.display()))?;
        } else {
            terminal::note(&format!(
                "warning: {} does not exist; `allot controlplane restore` needs it",
                path.display()
            ));
        }
    }
    Ok(())
}

fn publish(package: Package, staging: &Path, target: &Path) -> Result<()> {
    fs::create_dir_all(target)?;
    for program in package.programs().iter().filter(|program| staging.join(program).exists()) {
        let file = File::open(staging.join(program))?;
        file.set_permissions(Permissions::from_mode(0o755))?;
        file.sync_all()?;
        fs::rename(staging.join(program), target.join(program))?;
    }
    Ok(())
}
