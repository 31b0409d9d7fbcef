//! Generates committed files from the Kubernetes Go modules.
//!
//! This module selects the sources and versions. [`go`] parses them, and the other modules render the output.

mod descriptions;
mod go;
mod table;
mod versions;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};

/// The release of the Kubernetes modules that the tables describe.
const KUBERNETES: &str = "v0.36.3";

/// Path of the built-in type table, relative to the workspace root.
const TYPES: &str = "crates/apiserver/src/builtin/types/types.txt";
/// Path of the table of descriptions.
const DESCRIPTIONS: &str = "crates/apiserver/src/openapi/descriptions.txt";
/// Path of the table of what each minor version added.
const ADDITIONS: &str = "crates/apiserver/src/builtin/additions.txt";
/// The oldest minor version whose API the server can serve.
const OLDEST_MINOR: u8 = 30;

/// Go packages to include: module, directory within it, and short name in the table.
const PACKAGES: &[(&str, &str, &str)] = &[
    ("k8s.io/apimachinery", "pkg/apis/meta/v1", "meta/v1"),
    ("k8s.io/api", "admissionregistration/v1", "admissionregistration/v1"),
    ("k8s.io/api", "apps/v1", "apps/v1"),
    ("k8s.io/api", "authentication/v1", "authentication/v1"),
    ("k8s.io/api", "authorization/v1", "authorization/v1"),
    ("k8s.io/api", "autoscaling/v1", "autoscaling/v1"),
    ("k8s.io/api", "autoscaling/v2", "autoscaling/v2"),
    ("k8s.io/api", "batch/v1", "batch/v1"),
    ("k8s.io/api", "certificates/v1", "certificates/v1"),
    ("k8s.io/api", "coordination/v1", "coordination/v1"),
    ("k8s.io/api", "core/v1", "core/v1"),
    ("k8s.io/api", "discovery/v1", "discovery/v1"),
    ("k8s.io/api", "events/v1", "events/v1"),
    ("k8s.io/api", "flowcontrol/v1", "flowcontrol/v1"),
    ("k8s.io/api", "networking/v1", "networking/v1"),
    ("k8s.io/api", "node/v1", "node/v1"),
    ("k8s.io/api", "policy/v1", "policy/v1"),
    ("k8s.io/api", "rbac/v1", "rbac/v1"),
    ("k8s.io/api", "resource/v1", "resource/v1"),
    ("k8s.io/api", "scheduling/v1", "scheduling/v1"),
    ("k8s.io/api", "storage/v1", "storage/v1"),
    ("k8s.io/apiextensions-apiserver", "pkg/apis/apiextensions/v1", "apiextensions/v1"),
    ("k8s.io/kube-aggregator", "pkg/apis/apiregistration/v1", "apiregistration/v1"),
];

/// Regenerates the built-in type table and its descriptions. With `check`, only verifies that they are up to date.
pub(crate) fn types(check: bool) -> anyhow::Result<()> {
    let mut source = go::Source::default();
    let mut dirs = std::collections::BTreeMap::new();
    for (module, dir, short) in PACKAGES {
        if !dirs.contains_key(module) {
            dirs.insert(*module, download(module)?);
        }
        source.read_package(&dirs[module].join(dir), &format!("{module}/{dir}"), short)?;
    }
    let machinery = &dirs["k8s.io/apimachinery"];
    source.read_package(&machinery.join("pkg/types"), "k8s.io/apimachinery/pkg/types", "types")?;
    update(TYPES, &table::render(&source, KUBERNETES)?, check)?;
    let swagger = kubernetes_sources()?.join("api/openapi-spec/swagger.json");
    let swagger = std::fs::read_to_string(&swagger).with_context(|| format!("read {}", swagger.display()))?;
    let packages: Vec<&str> = PACKAGES.iter().map(|(_, _, short)| *short).collect();
    update(DESCRIPTIONS, &descriptions::render(&swagger, &packages, KUBERNETES)?, check)
}

/// Regenerates the table of what each minor version added. It downloads the source of every version.
pub(crate) fn versions(check: bool) -> anyhow::Result<()> {
    let newest = KUBERNETES.split('.').nth(1).context("the release has no minor version")?.parse()?;
    let mut releases = Vec::new();
    for minor in OLDEST_MINOR..newest {
        releases.push(versions::Api::read(minor, &download_version("k8s.io/kubernetes", &format!("v1.{minor}.0"))?)?);
    }
    releases.push(versions::Api::read(newest, &kubernetes_sources()?)?);
    update(ADDITIONS, &versions::render(&releases)?, check)
}

/// Writes a generated file. With `check`, only compares it.
fn update(file: &str, text: &str, check: bool) -> anyhow::Result<()> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file);
    if check {
        let committed = std::fs::read_to_string(&path).unwrap_or_default();
        if committed != text {
            bail!("{file} is out of date; run the command in its header");
        }
        return Ok(());
    }
    std::fs::write(&path, text).with_context(|| format!("write {file}"))
}

/// Returns the source directory of the matching Kubernetes release.
pub(crate) fn kubernetes_sources() -> anyhow::Result<PathBuf> {
    download_version("k8s.io/kubernetes", &KUBERNETES.replacen("v0.", "v1.", 1))
}

/// Downloads a module if necessary and returns its directory.
fn download(module: &str) -> anyhow::Result<PathBuf> {
    download_version(module, KUBERNETES)
}

fn download_version(module: &str, version: &str) -> anyhow::Result<PathBuf> {
    crate::assets::system::ensure_go()?;
    let query = format!("{module}@{version}");
    let output = Command::new("go")
        .args(["mod", "download", "-json", &query])
        .current_dir(std::env::temp_dir())
        .output()
        .context("run `go mod download`; generating types needs a Go toolchain")?;
    if !output.status.success() {
        bail!("go mod download {query}: {}", String::from_utf8_lossy(&output.stdout));
    }
    let info: serde_json::Value =
        serde_json::from_slice(&output.stdout).context("parse the output of `go mod download`")?;
    let dir = info["Dir"].as_str().context("`go mod download` reported no directory")?;
    Ok(PathBuf::from(dir))
}
