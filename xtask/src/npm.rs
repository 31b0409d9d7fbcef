//! Installs the dependencies of an npm package in the repository, and runs its scripts.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::assets;
use crate::run::{info, output, root, run};

/// The OIDC issuer of the end-to-end tests.
pub(crate) const OIDC: &str = "tests/oidc";

/// The browser tests of the console.
pub(crate) const CONSOLE: &str = "tests/console";

/// A package whose dependencies are installed.
pub(crate) struct Package {
    dir: PathBuf,
}

impl Package {
    /// Installs Node.js and the locked dependencies if they are missing.
    pub(crate) fn install(dir: &str) -> Result<Self> {
        assets::system::NODEJS.ensure()?;
        let package = Package { dir: root().join(dir) };

        let locked = fs::read(package.dir.join("package-lock.json"))?;
        let stamp = package.dir.join("node_modules/.installed");
        if !fs::read(&stamp).is_ok_and(|installed| installed == locked) {
            info(&format!("installing the npm packages of {dir}"));
            output(package.npm().args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]))?;
            fs::write(&stamp, locked)?;
        }
        Ok(package)
    }

    /// Runs TypeScript and ESLint.
    pub(crate) fn lint(&self) -> Result<()> {
        run(self.npm().args(["run", "--silent", "lint"]))
    }

    /// Returns an `npm` command in the package's directory.
    pub(crate) fn npm(&self) -> Command {
        let mut command = Command::new("npm");
        command.current_dir(&self.dir).env("NPM_CONFIG_UPDATE_NOTIFIER", "false");
        command
    }
}
