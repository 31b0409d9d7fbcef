//! Computes a digest of everything on which a job's result depends.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use super::Job;
use crate::artifacts::PARENT_BUILD;
use crate::run::output;
use crate::supervisor::SUPERVISED;

/// The number of files that one command hashes, which keeps its arguments within the system's limit.
const MAX_FILES_PER_COMMAND: usize = 500;

/// The list of the build differs after every run of Cargo, the search path between two shells, and the last is set only
/// while xtask runs.
const IGNORED_VARIABLES: [&str; 3] = [PARENT_BUILD, "PATH", SUPERVISED];
/// The starts of the caller's variables that can make a test do less, such as by naming one seed.
const TEST_VARIABLES: [&str; 4] = ["ALLOT", "NODE_", "PROPTEST_", "OPERATORS"];

/// The files that a job reads, besides those that its arguments and variables name.
#[derive(Clone)]
pub(crate) struct Inputs {
    /// Executables that the job starts.
    pub(crate) programs: Vec<PathBuf>,
    /// Git's patterns for files in the checkout.
    pub(crate) files: &'static [&'static [&'static str]],
}

impl Inputs {
    /// Everything but the pages for developers and the Rust sources, which are part of the executables. The sources
    /// that choose the versions of outside programs still count.
    pub(crate) const DATA: &[&[&str]] = &[
        &[".", ":!*.rs", ":!docs/dev", ":!docs/adr", ":!ARCHITECTURE.md", ":!CHANGELOG.md", ":!CONTRIBUTING.md"],
        &["xtask/src/assets*", "crates/core/src/nodes/pins.rs"],
    ];
    /// For a job that compiles.
    pub(crate) const CHECKOUT: &[&[&str]] = &[&["."]];
}

impl Default for Inputs {
    fn default() -> Self {
        Inputs { programs: Vec::new(), files: Inputs::DATA }
    }
}

/// Computes digests, and reads each file only once.
pub(super) struct Digests {
    checkout: PathBuf,
    inherited: BTreeMap<OsString, OsString>,
    of_files: BTreeMap<PathBuf, String>,
    of_patterns: BTreeMap<&'static [&'static str], u64>,
}

impl Digests {
    pub(super) fn new(checkout: PathBuf) -> Self {
        let is_for_tests = |name: &OsStr| TEST_VARIABLES.iter().any(|start| name.to_string_lossy().starts_with(start));
        let inherited = std::env::vars_os().filter(|(name, _)| is_for_tests(name)).collect();
        Digests { checkout, inherited, of_files: BTreeMap::new(), of_patterns: BTreeMap::new() }
    }

    pub(super) fn of_job(&mut self, job: &Job) -> Result<String> {
        let mut words: Vec<&OsStr> = vec![job.command.get_program()];
        words.extend(job.command.get_args());
        let variables = self.inherited.iter().map(|(name, value)| (name.as_os_str(), Some(value.as_os_str())));
        for (name, value) in variables.chain(job.command.get_envs()) {
            if !IGNORED_VARIABLES.iter().any(|ignored| name == *ignored) {
                words.extend([name, value.unwrap_or_default()]);
            }
        }

        let mut hasher = DefaultHasher::new();
        words.hash(&mut hasher);

        let named = words.iter().map(Path::new).filter(|path| path.is_absolute()).map(Path::to_owned);
        let files = named.chain(job.inputs.programs.clone()).collect();
        self.of_contents(files)?.hash(&mut hasher);
        for patterns in job.inputs.files {
            self.of_matches(patterns)?.hash(&mut hasher);
        }
        Ok(format!("{:016x}", hasher.finish()))
    }

    /// Covers the files that match, whether or not they are committed.
    fn of_matches(&mut self, patterns: &'static [&'static str]) -> Result<u64> {
        if let Some(digest) = self.of_patterns.get(patterns) {
            return Ok(*digest);
        }

        let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"];
        let names = output(self.git().args(list).args(patterns))?;
        let digest = self.of_contents(names.split('\0').map(|name| self.checkout.join(name)).collect())?;

        self.of_patterns.insert(patterns, digest);
        Ok(digest)
    }

    /// Ignores the paths that are no files.
    fn of_contents(&mut self, mut paths: Vec<PathBuf>) -> Result<u64> {
        paths.retain(|path| path.is_file());
        paths.sort();

        // Git hashes a large executable much faster than this unoptimized program could.
        let unknown: Vec<&PathBuf> = paths.iter().filter(|path| !self.of_files.contains_key(*path)).collect();
        for files in unknown.chunks(MAX_FILES_PER_COMMAND) {
            let digests = output(self.git().args(["hash-object", "--no-filters", "--"]).args(files))?;
            for (file, digest) in files.iter().zip(digests.lines()) {
                self.of_files.insert(file.to_path_buf(), digest.to_owned());
            }
        }

        let mut hasher = DefaultHasher::new();
        for path in &paths {
            (path, &self.of_files[path]).hash(&mut hasher);
        }
        Ok(hasher.finish())
    }

    fn git(&self) -> Command {
        let mut git = Command::new("git");
        git.current_dir(&self.checkout);
        git
    }
}
