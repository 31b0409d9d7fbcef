//! Lints and compiles a Go test suite in `tests`.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::artifacts;
use crate::assets::go;
use crate::run::{output, root, run, target_dir};

/// A Go module with one package of tests, named by its directory.
pub(crate) struct GoSuite(pub(crate) &'static str);

impl GoSuite {
    /// Checks the suite's format and runs `go vet`.
    pub(crate) fn lint(&self) -> Result<()> {
        let unformatted = output(Command::new("gofmt").arg("-l").arg(self.sources()))?;
        ensure!(unformatted.is_empty(), "run `gofmt -w` on:\n{unformatted}");
        run(self.go()?.arg("vet"))
    }

    /// Compiles the suite and returns its executable.
    pub(crate) fn build(&self) -> Result<PathBuf> {
        let suite = std::path::absolute(target_dir())?.join(format!("assets/{}.test", self.0));
        if artifacts::is_prebuilt() {
            return Ok(suite);
        }
        run(self.go()?.args(["test", "-c", "-vet=off", "-ldflags=-s -w"]).arg("-o").arg(&suite))?;
        Ok(suite)
    }

    pub(crate) fn sources(&self) -> PathBuf {
        root().join("tests").join(self.0)
    }

    fn go(&self) -> Result<Command> {
        go::command(&self.sources())
    }
}
