//! Lints the console's script, and runs the browser tests in `tests/console`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::npm::{OIDC, Package};
use crate::run::{info, output, root, run, target_dir};
use crate::{artifacts, assets};

const DIR: &str = "tests/console";
/// The screenshot that the README shows, and its place in the repository.
const README_SCREENSHOT: (&str, &str) = ("requests-light-1280.png", "docs/images/console.png");

/// Installs Chromium, Node.js and the npm packages if they are missing.
pub(crate) fn install() -> Result<()> {
    chromium()?;
    Package::install(DIR).map(drop)
}

/// Runs TypeScript and ESLint.
pub(crate) fn lint() -> Result<()> {
    Package::install(DIR)?.lint()
}

/// Runs the browser tests. With `screenshots`, also saves every view and updates the README's screenshot.
pub(crate) fn test(screenshots: bool) -> Result<()> {
    let (_, kubectl) = assets::install()?.kubectl.pop().context("no kubectl is installed")?;
    let dir = target_dir().join("screenshots");
    // The users of the shared console sign in at this issuer.
    Package::install(OIDC)?;
    let mut command = Package::install(DIR)?.npm();
    command.env("ALLOT", artifacts::program("allot")?).env("KUBECTL", kubectl).env("CHROMIUM", chromium()?);
    run(command.envs(screenshots.then_some(("SCREENSHOTS", &dir))).args(["run", "--silent", "test"]))?;
    if screenshots {
        fs::copy(dir.join(README_SCREENSHOT.0), root().join(README_SCREENSHOT.1))?;
        info(&format!("the screenshots are in {}", dir.display()));
    }
    Ok(())
}

/// Returns the path of Chromium. It needs many libraries and fonts, so it is installed instead of unpacked.
fn chromium() -> Result<PathBuf> {
    if let Some(program) = std::env::var_os("ALLOTMENT_CHROMIUM") {
        return Ok(program.into());
    }
    let find = || {
        let path = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&path).map(|dir| dir.join("chromium")).find(|program| program.is_file())
    };
    if find().is_none() {
        info("installing chromium");
        let apt = |arguments: &[&str]| {
            let mut command = Command::new("apt-get");
            output(command.env("DEBIAN_FRONTEND", "noninteractive").args(arguments))
                .context("cannot install Debian's chromium; install it yourself, or set ALLOTMENT_CHROMIUM")
        };
        apt(&["update"])?;
        apt(&["install", "--yes", "--no-install-recommends", "chromium", "fonts-liberation"])?;
    }
    find().context("chromium is not in PATH; set ALLOTMENT_CHROMIUM")
}
