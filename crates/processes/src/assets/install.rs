//! Installs a release of etcd or Kubernetes as `<assets directory>/<version>/<program>`.
//!
//! Programs are prepared in a hidden directory and then renamed, so a lookup never finds a partial or unverified file.

use std::fmt;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use allotment_api::controlplanes::ComponentKind;
use allotment_machinery::version::Version;
use allotment_system::terminal;
use anyhow::{Context, Result, anyhow};

use super::download::{self, Unavailable};
use super::{Assets, go};

/// An upstream project, whose programs are released together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Project {
    Etcd,
    Kubernetes,
}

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

impl Project {
    pub fn of(program: &str) -> Project {
        if program.starts_with("etcd") { Project::Etcd } else { Project::Kubernetes }
    }

    /// Returns the component whose templates determine the project's versions.
    pub fn component(self) -> ComponentKind {
        match self {
            Project::Etcd => ComponentKind::Etcd,
            Project::Kubernetes => ComponentKind::ApiServer,
        }
    }

    /// Returns the flag of `allot assets install` that selects the project's version.
    pub fn flag(self) -> &'static str {
        match self {
            Project::Etcd => "--etcd-version",
            Project::Kubernetes => "--version",
        }
    }

    /// Returns the programs in installation order. The server is last, so that finding it implies the others.
    pub fn programs(self) -> [&'static str; 2] {
        match self {
            Project::Etcd => ["etcdutl", "etcd"],
            Project::Kubernetes => ["kube-controller-manager", "kube-apiserver"],
        }
    }

    /// Returns whether a version may run. Older etcd releases have bugs that lose data or watch events.
    pub fn supports(self, version: &Version) -> bool {
        match self {
            Project::Etcd => *version >= Version::new(3, 5, 13),
            Project::Kubernetes => version.major == 1,
        }
    }
}

impl fmt::Display for Project {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Project::Etcd => "etcd",
            Project::Kubernetes => "Kubernetes",
        })
    }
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
    pub fn install(&self, project: Project, version: &Version, source: &Source) -> Result<()> {
        let target = self.dir.join(version.to_string());
        if project.programs().iter().all(|program| target.join(program).is_file()) {
            terminal::note(&format!("{project} {version} is already installed in {}", target.display()));
            return Ok(());
        }
        // The fixed name lets this run remove the files of an interrupted one.
        let staging = self.dir.join(".staging");
        let _ = fs::remove_dir_all(&staging);
        fs::create_dir(&staging).with_context(|| format!("cannot create {}", staging.display()))?;
        let staged = match source {
            Source::Upstream => download::fetch(project, version, None, &staging).or_else(|error| {
                fall_back(error, go::is_installed().then_some(|| go::build(project, version, &staging)))
            }),
            Source::Mirror(url) => download::fetch(project, version, Some(url), &staging),
            Source::Directory(from) => copy(project, version, from, &staging),
            Source::GoModules => go::build(project, version, &staging),
        };
        let installed = staged.and_then(|()| publish(project, &staging, &target));
        let _ = fs::remove_dir_all(&staging);
        installed.with_context(|| format!("cannot install {project} {version}"))?;
        terminal::note(&format!("installed {project} {version} in {}", target.display()));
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

fn copy(project: Project, version: &Version, from: &Path, staging: &Path) -> Result<()> {
    let assets = Assets::within(from);
    let find = |program: &str| {
        let found = assets.installed(program).find(|(found, _)| found == version).map(|(_, path)| path);
        found.with_context(|| format!("{} has no executable {program} of this version", from.display()))
    };
    for program in project.programs() {
        // etcdutl has no `--version`, and envtest's directories do not include it.
        let path = if program == "etcdutl" { find("etcd")?.with_file_name(program) } else { find(program)? };
        if path.is_file() {
            fs::copy(&path, staging.join(program)).with_context(|| format!("cannot copy {}", path.display()))?;
        } else {
            terminal::note(&format!("warning: {} does not exist; `allot cp restore` needs it", path.display()));
        }
    }
    Ok(())
}

fn publish(project: Project, staging: &Path, target: &Path) -> Result<()> {
    fs::create_dir_all(target)?;
    for program in project.programs().into_iter().filter(|program| staging.join(program).exists()) {
        let file = File::open(staging.join(program))?;
        file.set_permissions(Permissions::from_mode(0o755))?;
        file.sync_all()?;
        fs::rename(staging.join(program), target.join(program))?;
    }
    Ok(())
}
