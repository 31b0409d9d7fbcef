//! Lists and runs the conformance tests of Kubernetes' `e2e.test`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};

use super::results::{Outcome, Results};
use crate::run::{all, info, output, root};

/// Longer than the slowest test, which waits for two compactions of the API server's history.
const TEST_TIMEOUT: &str = "15m";

pub(super) struct Suite {
    program: PathBuf,
}

impl Suite {
    pub(super) fn at(dir: &Path) -> Self {
        Suite { program: dir.join("e2e.test") }
    }

    /// Returns the names of the images that the tests can use.
    pub(super) fn images(&self) -> Result<Vec<String>> {
        let listing = output(Command::new(&self.program).arg("--list-images"))?;
        let mut images: Vec<String> = listing.lines().map(str::to_owned).collect();
        images.sort_unstable();
        Ok(images)
    }

    /// Returns the tests that match a filter, or all without filters, and the number of excluded tests among them.
    pub(super) fn select(&self, filters: &[String]) -> Result<(Vec<String>, usize)> {
        let listing = output(Command::new(&self.program).arg("--list-tests"))?;
        let names = listing.lines().filter_map(|line| Some(line.split_once(": ")?.1));
        let mut tests: Vec<String> = names.filter(|name| name.contains("[Conformance]")).map(str::to_owned).collect();
        let exclusions = read_list("exclusions.txt")?;
        for part in exclusions.iter().chain(filters) {
            ensure!(tests.iter().any(|test| test.contains(part)), "no conformance test has {part:?} in its name");
        }
        let matches = |test: &str, parts: &[String]| parts.iter().any(|part| test.contains(part));
        tests.retain(|test| filters.is_empty() || matches(test, filters));
        let selected = tests.len();
        tests.retain(|test| !matches(test, &exclusions));
        let excluded = selected - tests.len();
        Ok((tests, excluded))
    }

    /// Runs each test in its own process, and records its outcome at once, so that an interrupted run can resume.
    pub(super) fn run(&self, tests: &[String], kubeconfig: &Path, jobs: u8, results: &Results) -> Result<()> {
        let (serial, mut parallel): (Vec<&String>, _) = tests.iter().partition(|test| test.contains("[Serial]"));
        parallel.sort_by_key(|test| !test.contains("[Slow]"));
        for (tests, jobs) in [(parallel, jobs), (serial, 1)] {
            let next = AtomicUsize::new(0);
            let work = || {
                while let Some(test) = tests.get(next.fetch_add(1, Ordering::Relaxed)) {
                    self.run_one(test, kubeconfig, results)?;
                }
                Ok(())
            };
            std::thread::scope(|scope| {
                let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
                all(workers.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))))
            })?;
        }
        Ok(())
    }

    fn run_one(&self, test: &str, kubeconfig: &Path, results: &Results) -> Result<()> {
        let (path, started) = (results.log(test), Instant::now());
        let log = File::create(&path).with_context(|| format!("cannot create {}", path.display()))?;
        let mut command = Command::new(&self.program);
        // \Q and \E quote the text between them.
        command.arg(format!(r"--ginkgo.focus=\Q{test}\E$")).arg(format!("--ginkgo.timeout={TEST_TIMEOUT}"));
        command.args(["--ginkgo.no-color", "--ginkgo.silence-skips", "--provider=skeleton", "--disable-log-dump"]);
        command.arg("--kubeconfig").arg(kubeconfig).env("KUBECONFIG", kubeconfig).env("GOGC", "400");
        let status = command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).status()?;
        let has_run = String::from_utf8_lossy(&fs::read(&path)?).contains("\nRan 1 of ");
        let outcome = match (status.success(), has_run) {
            (true, true) => Outcome::Passed,
            (true, false) => Outcome::Skipped,
            (false, _) => Outcome::Failed,
        };
        info(&format!("{outcome} in {} s: {test}", started.elapsed().as_secs()));
        results.record(test, outcome)
    }
}

/// Returns the lines of a file in `tests/conformance`, without comments.
pub(super) fn read_list(name: &str) -> Result<Vec<String>> {
    let path = root().join("tests/conformance").join(name);
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect())
}
