//! Lists and runs the conformance tests of Kubernetes' `e2e.test`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;

use super::Target;
use super::results::{Outcome, Results};
use crate::run::{all, info, output, root};

/// Each process takes seconds of CPU time to start, so it runs several tests.
const BATCH_SIZE: usize = 12;
const MIN_BATCH_SIZE: usize = 3;

pub(super) struct Suite {
    program: PathBuf,
}

/// The names of the selected tests.
pub(super) struct Selection {
    all: Vec<String>,
    /// Those that `exclusions.txt` does not list.
    unprivileged: Vec<String>,
}

impl Selection {
    pub(super) fn tests(&self, target: Target) -> &[String] {
        if target == Target::Virtual { &self.unprivileged } else { &self.all }
    }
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

    /// Returns the tests that match a filter, or all without filters.
    pub(super) fn select(&self, filters: &[String]) -> Result<Selection> {
        let listing = output(Command::new(&self.program).arg("--list-tests"))?;
        let names = listing.lines().filter_map(|line| Some(line.split_once(": ")?.1));
        let mut tests: Vec<String> = names.filter(|name| name.contains("[Conformance]")).map(str::to_owned).collect();
        let exclusions = read_list("exclusions.txt")?;
        for part in exclusions.iter().chain(filters) {
            ensure!(tests.iter().any(|test| test.contains(part)), "no conformance test has {part:?} in its name");
        }
        let matches = |test: &str, parts: &[String]| parts.iter().any(|part| test.contains(part));
        tests.retain(|test| filters.is_empty() || matches(test, filters));
        let unprivileged = tests.iter().filter(|test| !matches(test, &exclusions)).cloned().collect();
        Ok(Selection { all: tests, unprivileged })
    }

    /// Runs the tests in batches, and records the outcomes of each at once, so that an interrupted run can resume.
    pub(super) fn run(&self, tests: &[String], kubeconfig: &Path, jobs: u8, results: &Results) -> Result<()> {
        let (serial, parallel): (Vec<&str>, Vec<&str>) =
            tests.iter().map(String::as_str).partition(|it| it.contains("[Serial]"));
        for (mut tests, jobs) in [(parallel, usize::from(jobs)), (serial, 1)] {
            // Each batch takes every nth test, so the slow tests go to different batches, which start first.
            tests.sort_by_key(|test| !test.contains("[Slow]"));
            let count = tests.len().div_ceil(BATCH_SIZE).max(jobs.min(tests.len().div_ceil(MIN_BATCH_SIZE)));
            let next = AtomicUsize::new(0);
            let work = || {
                while let Some(first) = Some(next.fetch_add(1, Ordering::Relaxed)).filter(|first| *first < count) {
                    let batch: Vec<&str> = tests.iter().copied().skip(first).step_by(count).collect();
                    self.run_batch(&batch, kubeconfig, results)?;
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

    fn run_batch(&self, tests: &[&str], kubeconfig: &Path, results: &Results) -> Result<()> {
        let report = tempfile::NamedTempFile::new()?;
        let mut command = Command::new(&self.program);
        // \Q and \E quote the text between them.
        command.args(tests.iter().map(|test| format!(r"--ginkgo.focus=\Q{test}\E$")));
        command.arg("--ginkgo.json-report").arg(report.path()).arg("--kubeconfig").arg(kubeconfig);
        command.args(["--ginkgo.no-color", "--ginkgo.silence-skips", "--ginkgo.timeout=1h", "--provider=skeleton"]);
        command.args(["--disable-log-dump", "--node-schedulable-timeout=1m"]).env("KUBECONFIG", kubeconfig);
        let printed = command.output().context("cannot run the conformance tests")?.stdout;
        let printed = String::from_utf8_lossy(&printed);
        let [report]: [Report; 1] = serde_json::from_slice(&fs::read(report.path())?)
            .with_context(|| format!("the conformance tests wrote no report:\n{printed}"))?;
        let is_set_up = |spec: &Spec| spec.leaf_node_type == "It" || spec.state == "passed";
        ensure!(report.spec_reports.iter().all(is_set_up), "the conformance tests could not start:\n{printed}");
        let specs: BTreeMap<String, &Spec> = report.spec_reports.iter().map(|spec| (spec.name(), spec)).collect();
        for test in tests {
            let spec = specs.get(*test).with_context(|| format!("the report lacks the test {test}"))?;
            let outcome = match spec.state.as_str() {
                "passed" => Outcome::Passed,
                "skipped" => Outcome::Skipped,
                _ => Outcome::Failed,
            };
            let failure = spec.failure["Message"].as_str().unwrap_or_default();
            fs::write(results.log(test), format!("{failure}\n\n{}", spec.captured_ginkgo_writer_output))?;
            info(&format!("{outcome} in {} s: {test}", Duration::from_nanos(spec.run_time).as_secs()));
            results.record(test, outcome)?;
        }
        Ok(())
    }
}

/// Ginkgo's JSON report.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    spec_reports: Vec<Spec>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Spec {
    container_hierarchy_texts: Option<Vec<String>>,
    leaf_node_type: String,
    leaf_node_text: String,
    state: String,
    run_time: u64,
    failure: serde_json::Value,
    captured_ginkgo_writer_output: String,
}

impl Spec {
    fn name(&self) -> String {
        let texts = self.container_hierarchy_texts.iter().flatten().chain([&self.leaf_node_text]);
        texts.map(String::as_str).filter(|text| !text.is_empty()).collect::<Vec<_>>().join(" ")
    }
}

/// Returns the lines of a file in `tests/conformance`, without comments.
pub(super) fn read_list(name: &str) -> Result<Vec<String>> {
    let path = root().join("tests/conformance").join(name);
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect())
}
