//! Remembers which long jobs have passed with which inputs, so that a run continues where the last one ended.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use super::inputs::Digests;
use super::{Job, Memory};

/// The distance between the first seeds of two runs. No job checks as many seeds within its budget.
const SEEDS_PER_RUN: usize = 100_000;

/// A file with a line for each pass, which has the digest of the inputs and the job's name.
pub(super) struct Passes {
    file: PathBuf,
    /// The digests with which each job has passed.
    recorded: BTreeMap<String, Vec<String>>,
    /// The current digest of each job that has not passed yet.
    left: BTreeMap<String, String>,
}

impl Passes {
    pub(super) fn read(file: PathBuf) -> Self {
        let mut recorded = BTreeMap::<_, Vec<_>>::new();
        for line in fs::read_to_string(&file).unwrap_or_default().lines() {
            if let Some((digest, name)) = line.split_once('\t') {
                recorded.entry(name.to_owned()).or_default().push(digest.to_owned());
            }
        }
        Passes { file, recorded, left: BTreeMap::new() }
    }

    /// Returns the jobs that must run. With [`Memory::Repeat`], those are all.
    pub(super) fn select(&mut self, jobs: Vec<Job>, checkout: &Path, memory: Memory) -> Result<Vec<Job>> {
        let mut digests = Digests::new(checkout.to_owned());
        let mut selected = Vec::new();
        for mut job in jobs {
            let digest = digests.of_job(&job)?;
            let earlier = self.recorded.get(&job.name).map_or(&[][..], Vec::as_slice);
            // Such a job reads the results of those before it, which no digest covers.
            let follows_a_selected = selected.iter().any(|other| job.follows(other));
            if memory == Memory::Resume && earlier.contains(&digest) && !follows_a_selected {
                continue;
            }

            // Only a pass leads to new seeds, so a seed that has failed runs again.
            if let Some(flag) = job.first_seed_flag {
                job.command.arg(format!("{flag}={}", earlier.len() * SEEDS_PER_RUN + 1));
            }
            let namesake = self.left.insert(job.name.clone(), digest);
            ensure!(namesake.is_none(), "two jobs are named `{}`, so one would pass for both", job.name);
            selected.push(job);
        }
        Ok(selected)
    }

    /// Records a pass at once, because the run may be interrupted.
    pub(super) fn record(&mut self, job: &Job) -> Result<()> {
        let Some(digest) = self.left.remove(&job.name) else { return Ok(()) };

        let line = format!("{digest}\t{}\n", job.name);
        let file = File::options().create(true).append(true).open(&self.file);
        let written = file.and_then(|mut file| file.write_all(line.as_bytes()));
        written.with_context(|| format!("cannot write {}", self.file.display()))
    }

    /// Returns the names of the selected jobs that have not passed.
    pub(super) fn left(&self) -> Vec<&str> {
        self.left.keys().map(String::as_str).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use tempfile::TempDir;

    use super::*;
    use crate::run::output;
    use crate::runner::{Inputs, Weight};

    /// A checkout with a job that has passed once.
    struct Fixture(TempDir);

    impl Fixture {
        fn new() -> Self {
            let fixture = Fixture(tempfile::tempdir().unwrap());
            output(Command::new("git").arg("init").arg(fixture.0.path())).unwrap();
            fixture.write(".gitignore", "target");
            for file in ["target/test", "target/allot", "target/release", "tests/a.sh", "src/a.rs", "docs/dev/open.md"]
            {
                fixture.write(file, "first");
            }
            assert!(fixture.run(fixture.job(), true).is_some());
            fixture
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn write(&self, name: &str, text: &str) {
            fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
            fs::write(self.path(name), text).unwrap();
        }

        fn job(&self) -> Job {
            let mut command = Command::new(self.path("target/test"));
            command.env("RELEASE", self.path("target/release"));
            let inputs = Inputs { programs: vec![self.path("target/allot")], ..Inputs::default() };
            Job { inputs, first_seed_flag: Some("--first"), ..Job::new("job", Weight::Normal, command) }
        }

        /// Returns the job's last argument, unless it is left out.
        fn run(&self, job: Job, succeeds: bool) -> Option<String> {
            let mut passes = Passes::read(self.path("target/passes.tsv"));
            let job = passes.select(vec![job], self.0.path(), Memory::Resume).unwrap().pop()?;
            if succeeds {
                passes.record(&job).unwrap();
            }
            assert_eq!(passes.left().is_empty(), succeeds);
            Some(job.command.get_args().last()?.to_string_lossy().into_owned())
        }
    }

    #[test]
    fn job_runs_again_only_after_a_change_of_its_inputs() {
        let fixture = Fixture::new();
        assert_eq!(fixture.run(fixture.job(), true), None);

        for (file, is_input) in [
            ("target/test", true),
            ("target/allot", true),
            ("target/release", true),
            ("tests/a.sh", true),
            ("tests/new.yaml", true),
            ("xtask/src/assets/go.rs", true),
            ("src/a.rs", false),
            ("docs/dev/open.md", false),
        ] {
            fixture.write(file, "second");
            assert_eq!(fixture.run(fixture.job(), true).is_some(), is_input, "{file}");
            assert_eq!(fixture.run(fixture.job(), true), None, "{file}");
        }

        fs::remove_file(fixture.path("tests/a.sh")).unwrap();
        assert!(fixture.run(fixture.job(), true).is_some());
    }

    #[test]
    fn job_runs_again_with_another_argument_or_variable() {
        let fixture = Fixture::new();
        let mut with_argument = fixture.job();
        with_argument.command.arg("--more");
        let mut with_variable = fixture.job();
        with_variable.command.env("MODE", "external");

        assert!(fixture.run(with_argument, true).is_some());
        assert!(fixture.run(with_variable, true).is_some());
    }

    #[test]
    fn job_runs_again_with_one_that_it_follows() {
        let fixture = Fixture::new();
        let first = Job::new("first", Weight::Normal, Command::new("true"));
        let second = Job { after: Some("first"), ..fixture.job() };

        let mut passes = Passes::read(fixture.path("target/passes.tsv"));
        passes.select(vec![first, second], fixture.0.path(), Memory::Resume).unwrap();

        assert_eq!(passes.left(), ["first", "job"]);
    }

    #[test]
    fn seeds_repeat_until_they_pass() {
        let fixture = Fixture::new();

        fixture.write("target/test", "with a bug");
        assert_eq!(fixture.run(fixture.job(), false).unwrap(), "--first=100001");
        fixture.write("target/test", "fixed");
        assert_eq!(fixture.run(fixture.job(), true).unwrap(), "--first=100001");
        fixture.write("target/test", "with a feature");
        assert_eq!(fixture.run(fixture.job(), true).unwrap(), "--first=200001");
    }
}
