//! Lints the console's script, and runs the browser tests in `tests/console`.

use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::node::is_installed;
use crate::run::{info, output, root, run, target_dir};
use crate::{artifacts, assets};

const DIR: &str = "tests/console";
/// The screenshot that the README shows, and its place in the repository.
const README_SCREENSHOT: (&str, &str) = ("overview-light-1280.png", "docs/images/console.png");

/// The installed programs.
pub(crate) struct Tools {
    chromium: PathBuf,
    /// A search path that has Node.js.
    path: OsString,
}

/// Installs Chromium, Node.js and the npm packages if they are missing.
pub(crate) fn install() -> Result<Tools> {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let nodejs = (!is_installed("npm")).then(assets::node::nodejs).transpose()?;
    let path = std::env::join_paths(nodejs.into_iter().chain(std::env::split_paths(&inherited)))?;
    let tools = Tools { chromium: chromium()?, path };

    let locked = fs::read(root().join(DIR).join("package-lock.json"))?;
    let stamp = root().join(DIR).join("node_modules/.installed");
    if !fs::read(&stamp).is_ok_and(|installed| installed == locked) {
        info("installing npm packages");
        output(tools.npm().args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]))?;
        fs::write(&stamp, locked)?;
    }
    Ok(tools)
}

/// Runs TypeScript and ESLint.
pub(crate) fn lint() -> Result<()> {
    run(install()?.npm().args(["run", "--silent", "lint"]))
}

/// Runs the browser tests. With `screenshots`, also saves every view and updates the README's screenshot.
pub(crate) fn test(screenshots: bool) -> Result<()> {
    let tools = install()?;
    let (_, kubectl) = assets::install()?.kubectl.pop().context("no kubectl is installed")?;
    let dir = target_dir().join("screenshots");
    let mut command = tools.npm();
    command.env("ALLOT", artifacts::program("allot")?).env("KUBECTL", kubectl).env("CHROMIUM", &tools.chromium);
    run(command.envs(screenshots.then_some(("SCREENSHOTS", &dir))).args(["run", "--silent", "test"]))?;
    if screenshots {
        fs::copy(dir.join(README_SCREENSHOT.0), root().join(README_SCREENSHOT.1))?;
        info(&format!("the screenshots are in {}", dir.display()));
    }
    Ok(())
}

impl Tools {
    fn npm(&self) -> Command {
        let mut command = Command::new("npm");
        command.current_dir(root().join(DIR)).env("PATH", &self.path).env("NPM_CONFIG_UPDATE_NOTIFIER", "false");
        command
    }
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
