//! `cargo xtask keycloak`: follows the guides to sign-in with a real Keycloak behind nginx, in Chromium.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::assets::assets_dir;
use crate::assets::node::{ensure_installed, unpack_debian_closure};
use crate::assets::system::{install_hint, is_installed};
use crate::console;
use crate::release::archive::sha256;
use crate::run::{output, run};

/// The Maven coordinates of Keycloak's distribution, and its checksum.
const ARTIFACT: &str = "org.keycloak:keycloak-quarkus-dist:26.7.3:tar.gz";
const ARTIFACT_SHA256: &str = "77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47";

/// Installs Keycloak and nginx if they are missing, and runs `tests/console/keycloak.soak.js`.
pub(crate) fn check() -> Result<()> {
    ensure!(is_installed("mvn"), "Keycloak needs Maven, and Java 25 or later; {}", install_hint("maven"));
    let assets = std::path::absolute(assets_dir()?)?;
    let (keycloak, nginx) = (assets.join("keycloak"), assets.join("nginx"));
    ensure_installed(&keycloak, &[ARTIFACT], unpack)?;
    ensure_installed(&nginx, &["nginx"], unpack_debian_closure).context("cannot unpack Debian's nginx")?;
    let mut command = console::npm()?;
    command.env("KEYCLOAK_DIR", keycloak).env("NGINX_PROGRAM", nginx.join("usr/sbin/nginx"));
    run(command.args(["run", "--silent", "keycloak"]))
}

fn unpack(dir: &Path, _: &[&str]) -> Result<()> {
    let download = tempfile::tempdir()?;
    let copy = ["--quiet", "--batch-mode", "dependency:copy", "-DoutputDirectory=.", "-Dmdep.stripVersion"];
    output(Command::new("mvn").args(copy).arg(format!("-Dartifact={ARTIFACT}")).current_dir(&download))?;
    let archive = download.path().join("keycloak-quarkus-dist.tar.gz");
    let sum = sha256(&archive)?;
    ensure!(sum == ARTIFACT_SHA256, "{ARTIFACT} has the checksum {sum}, expected {ARTIFACT_SHA256}");
    fs::create_dir(dir)?;
    output(Command::new("tar").args(["--strip-components=1", "-xzf"]).arg(archive).current_dir(dir)).map(drop)
}
