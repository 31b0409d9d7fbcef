//! Lints the console's script, and runs the browser tests in `tests/console`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::npm::{CONSOLE, OIDC, Package};
use crate::run::{info, output, root, run, target_dir};
use crate::{artifacts, assets};

/// The screenshot that the README shows, and its place in the repository.
const README_SCREENSHOT: (&str, &str) = ("requests-light-1280.png", "docs/images/console.png");

/// Runs TypeScript and ESLint.
pub(crate) fn lint() -> Result<()> {
    Package::install(CONSOLE)?.lint()
}

/// Runs the browser tests. With `screenshots`, also saves every view and updates the README's screenshot.
pub(crate) fn test(screenshots: bool) -> Result<()> {
    let dir = target_dir().join("screenshots");
    // The users of the shared console sign in at this issuer.
    Package::install(OIDC)?;
    run(npm()?.envs(screenshots.then_some(("SCREENSHOTS", &dir))).args(["run", "--silent", "test"]))?;
    if std::env::var_os("ALLOTMENT_SOAK").is_some() {
        run(npm()?.args(["run", "--silent", "soak"]))?;
    }
    if screenshots {
        fs::copy(dir.join(README_SCREENSHOT.0), root().join(README_SCREENSHOT.1))?;
        info(&format!("the screenshots are in {}", dir.display()));
    }
    Ok(())
}

/// Returns an `npm` command for the browser tests, with the variables that name their programs.
pub(crate) fn npm() -> Result<Command> {
    let (_, kubectl) = assets::install()?.kubectl.pop().context("no kubectl is installed")?;
    let mut command = Package::install(CONSOLE)?.npm();
    command.env("ALLOT", artifacts::program("allot")?).env("KUBECTL", kubectl).env("CHROMIUM", chromium()?);
    Ok(command)
}

/// Returns the path of Chromium. It needs many libraries and fonts, so it is installed instead of unpacked.
pub(crate) fn chromium() -> Result<PathBuf> {
    if find_chromium().is_none() {
        info("installing chromium");
        let apt = |arguments: &[&str]| {
            let mut command = Command::new("apt-get");
            output(command.env("DEBIAN_FRONTEND", "noninteractive").args(arguments))
                .context("cannot install Debian's chromium; install it yourself, or set ALLOTMENT_CHROMIUM")
        };
        apt(&["update"])?;
        apt(&["install", "--yes", "--no-install-recommends", "chromium", "fonts-liberation"])?;
    }
    find_chromium().context("chromium is not in PATH; set ALLOTMENT_CHROMIUM")
}

pub(crate) fn find_chromium() -> Option<PathBuf> {
    std::env::var_os("ALLOTMENT_CHROMIUM").map(PathBuf::from).or_else(|| assets::system::find("chromium"))
}
