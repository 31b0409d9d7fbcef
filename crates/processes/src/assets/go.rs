//! Builds programs from Go modules. The embedded `go.sum` files pin every source.
//!
//! `cargo xtask` builds the same modules with the same flags, so the two share Go's build cache.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use allotment_machinery::version::Version;
use allotment_system::progress::Progress;
use anyhow::{Context, Result, bail, ensure};

use super::Project;

/// Number of lines of Go's output that an error quotes.
const MAX_OUTPUT_LINES: usize = 20;

struct Module {
    project: Project,
    go_mod: &'static str,
    go_sum: &'static str,
}

macro_rules! module {
    ($project:ident, $dir:literal) => {
        Module {
            project: Project::$project,
            go_mod: include_str!(concat!("../../embedded/go-modules/", $dir, "/go.mod")),
            go_sum: include_str!(concat!("../../embedded/go-modules/", $dir, "/go.sum")),
        }
    };
}

const MODULES: &[Module] = &[module!(Etcd, "etcd"), module!(Kubernetes, "kube-1.35"), module!(Kubernetes, "kube")];

pub(super) fn is_installed() -> bool {
    Command::new("go").arg("version").output().is_ok_and(|output| output.status.success())
}

/// Returns the versions of a project that can be built.
pub(super) fn versions(project: Project) -> Vec<&'static str> {
    MODULES.iter().filter(|module| module.project == project).filter_map(Module::version).collect()
}

/// Builds a release's programs into `staging`.
pub(super) fn build(project: Project, version: &Version, staging: &Path) -> Result<()> {
    let text = version.to_string();
    let Some(module) = MODULES.iter().find(|module| module.project == project && module.version() == Some(&text))
    else {
        bail!("a Go build supports only {} {}", project.flag(), versions(project).join(" or "));
    };
    fs::write(staging.join("go.mod"), module.go_mod)?;
    fs::write(staging.join("go.sum"), module.go_sum)?;
    // Without these variables, the Kubernetes programs report version 0.
    let (at, Version { major, minor, .. }) = ("k8s.io/component-base/version", version);
    let linker =
        format!("-ldflags=-s -w -X {at}.gitVersion=v{version} -X {at}.gitMajor={major} -X {at}.gitMinor={minor}");
    for program in project.programs() {
        let mut progress = Progress::start();
        progress.set_status(&format!("building {program} {version} from Go modules; the first build takes minutes"));
        let output = Command::new("go")
            .args(["build", "-trimpath", "-mod=readonly", &linker, "-o", program, &package(program)])
            .current_dir(staging)
            // A workspace file or the user's flags could select other sources.
            .envs([("GOWORK", "off"), ("GOFLAGS", "")])
            .stdin(Stdio::null())
            .output();
        progress.end();
        let output = output.context("cannot run go; install Go and add it to PATH")?;
        let log = String::from_utf8_lossy(&output.stderr);
        let tail: Vec<_> = log.lines().skip(log.lines().count().saturating_sub(MAX_OUTPUT_LINES)).collect();
        ensure!(output.status.success(), "go build failed for {program} ({}):\n{}", output.status, tail.join("\n"));
    }
    Ok(())
}

impl Module {
    fn version(&self) -> Option<&'static str> {
        let requirement = match self.project {
            Project::Etcd => "\tgo.etcd.io/etcd/server/v3 v",
            Project::Kubernetes => "\tk8s.io/kubernetes v",
        };
        self.go_mod.split_once(requirement)?.1.split_whitespace().next()
    }
}

fn package(program: &str) -> String {
    match program {
        "etcd" => "go.etcd.io/etcd/server/v3".to_owned(),
        "etcdutl" => "go.etcd.io/etcd/etcdutl/v3".to_owned(),
        _ => format!("k8s.io/kubernetes/cmd/{program}"),
    }
}
