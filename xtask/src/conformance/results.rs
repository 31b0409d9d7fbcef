//! Stores the outcome of each conformance test, and compares a cluster with the host.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use super::Target;
use crate::run::info;

const MAX_FILE_NAME: usize = 240;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    Passed,
    Failed,
    Skipped,
}

impl fmt::Display for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Outcome::Passed => "passed",
            Outcome::Failed => "failed",
            Outcome::Skipped => "skipped",
        })
    }
}

/// The outcomes by the names of the tests.
pub(super) type Outcomes = BTreeMap<String, Outcome>;

/// The directory of one target, with a log for each test and the file `results.tsv`.
pub(super) struct Results {
    dir: PathBuf,
}

impl Results {
    pub(super) fn open(parent: &Path, target: Target) -> Result<Self> {
        let dir = parent.join(target.name());
        fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(Results { dir })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn log(&self, test: &str) -> PathBuf {
        let words: Vec<&str> = test.split(|c: char| !c.is_ascii_alphanumeric()).filter(|it| !it.is_empty()).collect();
        self.dir.join(format!("{:.MAX_FILE_NAME$}.log", words.join("-")))
    }

    pub(super) fn record(&self, test: &str, outcome: Outcome) -> Result<()> {
        let mut file = OpenOptions::new().create(true).append(true).open(self.table())?;
        Ok(file.write_all(format!("{outcome}\t{test}\n").as_bytes())?)
    }

    pub(super) fn read(&self) -> Result<Outcomes> {
        let text = if self.table().exists() { fs::read_to_string(self.table())? } else { String::new() };
        let parse = |line: &str| {
            let (word, test) = line.split_once('\t')?;
            let outcome =
                [Outcome::Passed, Outcome::Failed, Outcome::Skipped].into_iter().find(|it| it.to_string() == word);
            Some((test.to_owned(), outcome?))
        };
        Ok(text.lines().filter_map(parse).collect())
    }

    /// Returns those of `tests` that have no outcome.
    pub(super) fn missing(&self, tests: &[String]) -> Result<Vec<String>> {
        let outcomes = self.read()?;
        Ok(tests.iter().filter(|test| !outcomes.contains_key(*test)).cloned().collect())
    }

    pub(super) fn forget(&self, tests: &[String]) -> Result<()> {
        let outcomes = self.read()?;
        fs::write(self.table(), "")?;
        let mut kept = outcomes.iter().filter(|(test, _)| !tests.contains(test));
        kept.try_for_each(|(test, outcome)| self.record(test, *outcome))
    }

    fn table(&self) -> PathBuf {
        self.dir.join("results.tsv")
    }
}

/// The tests, by their outcome on both targets. A test that has not run on the host counts as passing there.
#[derive(Default)]
pub(super) struct Summary<'a> {
    pub(super) passed: Vec<&'a str>,
    pub(super) failed: Vec<&'a str>,
    /// These failed or were skipped on the host.
    pub(super) not_counted: Vec<&'a str>,
}

impl<'a> Summary<'a> {
    pub(super) fn new(tests: &'a [String], host: &Outcomes, cluster: &Outcomes) -> Self {
        let mut summary = Summary::default();
        for test in tests {
            match (host.get(test), cluster.get(test)) {
                (Some(Outcome::Failed | Outcome::Skipped), _) => summary.not_counted.push(test),
                (_, Some(Outcome::Passed)) => summary.passed.push(test),
                _ => summary.failed.push(test),
            }
        }
        summary
    }

    pub(super) fn reaches(&self, percent: usize) -> bool {
        !self.passed.is_empty() && self.passed.len() * 100 >= self.counted() * percent
    }

    pub(super) fn print(&self, target: &str, excluded: usize, logs: &Path) {
        self.not_counted.iter().for_each(|test| info(&format!("did not pass on the host: {test}")));
        self.failed.iter().for_each(|test| info(&format!("{target}: did not pass: {test}")));
        let (passed, counted, not_counted) = (self.passed.len(), self.counted(), self.not_counted.len());
        info(&format!("{target}: {excluded} tests are excluded, and {not_counted} did not pass on the host"));
        info(&format!("{target}: passed {passed} of the other {counted}; the logs are in {}", logs.display()));
    }

    fn counted(&self) -> usize {
        self.passed.len() + self.failed.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_what_passes_on_the_host_and_resumes() {
        let dir = tempfile::tempdir().unwrap();
        let [host, cluster] = [Target::Host, Target::Virtual].map(|target| Results::open(dir.path(), target).unwrap());
        let tests = ["both", "neither", "skipped", "not run"].map(str::to_owned);
        for (test, on_host, in_cluster) in [
            ("both", Outcome::Passed, Outcome::Passed),
            ("neither", Outcome::Failed, Outcome::Failed),
            ("skipped", Outcome::Passed, Outcome::Skipped),
        ] {
            host.record(test, on_host).unwrap();
            cluster.record(test, in_cluster).unwrap();
        }
        let summary = Summary::new(&tests, &host.read().unwrap(), &cluster.read().unwrap());
        assert_eq!((&summary.passed[..], &summary.failed[..]), (&["both"][..], &["skipped", "not run"][..]));
        assert!(summary.reaches(33) && !summary.reaches(34));

        cluster.forget(&tests[..1]).unwrap();
        assert_eq!(cluster.missing(&tests).unwrap(), ["both", "not run"]);
    }
}
