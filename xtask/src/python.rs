//! Lints and type-checks the repository's Python files, and runs their unit tests.

use std::process::Command;

use anyhow::Result;

use crate::assets;
use crate::run::{all, output, root, run, target_dir};

/// Files that predate these checks. Do not add to this list.
const UNCHECKED: &[&str] = &[
    "crates/allot/tests/kind.py",
    "examples/providers/planes.py",
    "tests/clients/documents.py",
    "tests/clients/kopf_operator.py",
    "tests/clients/operator/operator.py",
    "tests/clients/python_client.py",
    "tests/clients/python_dynamic.py",
    "tests/golden/replay.py",
];

/// Runs ruff on all files, mypy on those that are not unit tests, and then the unit tests (`*_test.py`).
pub(crate) fn check() -> Result<()> {
    let python = assets::install()?.python;
    let module = |arguments: &[&str]| {
        let mut command = Command::new(&python);
        command.arg("-m").args(arguments).current_dir(root());
        command
    };
    let listed = output(Command::new("git").current_dir(root()).args(["ls-files", "*.py"]))?;
    let files: Vec<&str> = listed.lines().filter(|file| !UNCHECKED.contains(file)).collect();
    let (tests, sources): (Vec<&str>, Vec<&str>) = files.iter().partition(|file| file.ends_with("_test.py"));
    all([
        run(module(&["ruff", "check", "--quiet", "--no-cache"]).args(&files)),
        run(module(&["ruff", "format", "--check", "--quiet", "--no-cache"]).args(&files)),
        run(module(&["mypy", "--strict", "--cache-dir"]).arg(target_dir().join("mypy")).args(sources)),
        all(tests.iter().map(|test| {
            let (dir, name) = test.rsplit_once('/').unwrap_or((".", test));
            run(&mut module(&["unittest", "discover", "--quiet", "--start-directory", dir, "--pattern", name]))
        })),
    ])
}
