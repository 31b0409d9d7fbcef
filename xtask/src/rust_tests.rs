//! Lists the Rust tests of the workspace, and turns them into jobs.
//!
//! Every listed test is either run or reported as skipped, so adding or renaming a module cannot drop one. A test states
//! its needs in the reason of its `#[ignore]` attribute.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::artifacts::{self, Artifact};
use crate::node::add_ons;
use crate::requirements::RARE_PROGRAMS;
use crate::requirements::Requirement::{self, Clients, Kubelet, Kubernetes, Root, TransferImage, Utilities};
use crate::run::output;
use crate::runner::{Job, Plan, Weight};

/// The executable that runs in embedded and in external mode.
const END_TO_END: &str = "allot/suite";
/// Ends the name of a job in external mode.
pub(crate) const EXTERNAL: &str = " (external)";
/// The executable with the tests of the simulation.
const SIMULATION: &str = "sim/suite";
/// The executable that runs inside the test node.
const NODE: &str = "allot/node";
/// The module of [`NODE`] whose tests get an empty sandbox each.
const WORKERS: &str = "workers::";
/// With this text in the reason of its `#[ignore]` attribute, such a test gets a test node instead.
const FULL_NODE: &str = "full test node";
/// Executables whose tests are slow enough to get a process each.
const UNBATCHED: [&str; 3] = [END_TO_END, "allot/compat", SIMULATION];
/// Prefixes of tests that have deadlines of a few seconds in real time, or less.
const TIMING_SENSITIVE: [&str; 3] = ["apiserver/connections ", "apiserver/api hostile::", "kubeload/"];
/// Prefixes of tests that run Cargo and read the crates in its cache, some of which only their owner can read.
const USING_CARGO_CACHE: [&str; 2] = ["xtask release::dist::", "xtask release::licenses::"];
/// Prefixes of tests that sign in with a browser. `allot login` has only two ports for that, and the console's tests take one.
const USING_LOGIN_PORTS: [&str; 2] = ["allot/suite login::", "allot/suite teams::issuers::"];
/// Other tests share a process with up to this many tests of their top-level module.
const MAX_BATCH: usize = 40;

pub(crate) struct Test {
    executable: &'static Artifact,
    /// The label of the executable.
    suite: String,
    name: String,
    /// The reason of its `#[ignore]` attribute.
    ignored: Option<String>,
    requirements: Vec<Requirement>,
}

impl Test {
    /// Returns the name that reports show and filters match.
    pub(crate) fn id(&self) -> String {
        format!("{} {}", self.suite, self.name)
    }

    /// Returns the part of a long run to which the test belongs.
    pub(crate) fn part(&self) -> Option<Marker<'_>> {
        Marker::parse(self.ignored.as_ref()?)
    }

    pub(crate) fn is_simulation(&self) -> bool {
        self.suite == SIMULATION
    }

    pub(crate) fn is_end_to_end(&self) -> bool {
        self.suite == END_TO_END
    }

    /// Returns whether the test's file, or that of a module around it, contains `text`.
    pub(crate) fn source_has(&self, text: &str) -> bool {
        let files = module_files(self.executable.source(), &self.name);
        files.iter().any(|file| fs::read_to_string(file).is_ok_and(|source| source.contains(text)))
    }

    /// Returns the path of the test's module.
    fn module(&self) -> &str {
        self.name.rsplit_once("::").unwrap_or_default().0
    }

    pub(crate) fn needs_node(&self) -> bool {
        self.suite == NODE
    }

    pub(crate) fn needs_empty_sandbox(&self) -> bool {
        self.name.starts_with(WORKERS) && !self.ignored.as_ref().is_some_and(|reason| reason.contains(FULL_NODE))
    }

    fn add_ons(&self) -> Option<&str> {
        add_ons::named_in(self.ignored.as_ref()?)
    }

    fn uses_cargo_cache(&self) -> bool {
        USING_CARGO_CACHE.iter().any(|prefix| self.id().starts_with(prefix))
    }

    /// Returns the module whose tests can share a process with this one.
    fn batch(&self) -> Option<(&str, &str)> {
        if self.uses_cargo_cache() {
            return None;
        }

        let is_small = self.ignored.is_none() && !UNBATCHED.contains(&self.suite.as_str());
        is_small.then(|| (self.suite.as_str(), self.name.split_once("::").unwrap_or_default().0))
    }
}

/// The start of an `#[ignore]` reason that reserves a test for a long run, such as `soak(slow)` or `release(upgrade)`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Marker<'a> {
    pub(crate) run: &'a str,
    pub(crate) part: &'a str,
}

impl<'a> Marker<'a> {
    fn parse(reason: &'a str) -> Option<Self> {
        let (run, rest) = reason.split_once('(')?;
        let (part, _) = rest.split_once(')')?;
        ["soak", "release"].contains(&run).then_some(Marker { run, part })
    }
}

/// Returns the possible files of the modules around a test. `root` counts only for its own tests.
fn module_files(root: &Path, test: &str) -> Vec<PathBuf> {
    let Some((modules, _)) = test.rsplit_once("::") else { return vec![root.to_owned()] };
    let mut dir = root.with_file_name("");
    let mut files = Vec::new();
    for module in modules.split("::") {
        dir.push(module);
        files.extend([dir.with_extension("rs"), dir.join("mod.rs")]);
    }

    // The module is written inside the root file.
    if !files.iter().any(|file| file.is_file()) {
        files.push(root.to_owned());
    }
    files
}

/// Lists the tests of every executable. Omits the generators of fixtures, which only borrow the test harness.
pub(crate) fn list(built: &'static [Artifact]) -> Result<Vec<Test>> {
    let mut tests = Vec::new();
    for executable in built.iter().filter(|artifact| artifact.is_test()) {
        let run = |arguments: &[&str]| output(Command::new(&executable.executable).args(arguments));
        let names = |list: &str| -> Vec<String> {
            list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect()
        };
        let ignored = names(&run(&["--list", "--ignored"])?);
        // The harness prints the reasons only when it is asked to run these tests.
        let selection: Vec<&str> = std::iter::once("--exact").chain(ignored.iter().map(String::as_str)).collect();
        let reasons = if ignored.is_empty() { String::new() } else { run(&selection)? };
        for name in names(&run(&["--list"])?) {
            let prefix = format!("test {name} ... ignored, ");
            let reason = || {
                let reason = reasons.lines().find_map(|line| line.strip_prefix(&prefix));
                reason.map(str::to_owned).with_context(|| format!("the #[ignore] attribute of {name} has no reason"))
            };
            let ignored = ignored.contains(&name).then(reason).transpose()?;
            if !ignored.as_ref().is_some_and(|reason| reason.starts_with("generator:")) {
                let suite = executable.label();
                let requirements = requirements(&suite, ignored.as_deref()).with_context(|| format!("test {name}"))?;
                tests.push(Test { executable, suite, name, ignored, requirements });
            }
        }
    }
    Ok(tests)
}

fn requirements(suite: &str, ignored: Option<&str>) -> Result<Vec<Requirement>> {
    let reason = ignored.unwrap_or_default();
    let mut requirements = match ignored {
        _ if suite == NODE => vec![Kubelet],
        // The reason of a long test says why it is slow, so the test gets the usual programs.
        Some(_) if Marker::parse(reason).is_some() => vec![Clients, Utilities, TransferImage, Kubernetes],
        Some(_) => return Requirement::named_in(reason),
        None => return Ok(Vec::new()),
    };

    let named = Requirement::named_in(reason).unwrap_or_default();
    requirements.extend(
        named.into_iter().filter(|it| matches!(it, Root | Requirement::Gardener) || RARE_PROGRAMS.contains(it)),
    );
    Ok(requirements)
}

/// The API server that stores the platform's objects during the end-to-end tests.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Mode {
    /// `allot up`. All other Rust tests also belong to this mode.
    Embedded,
    /// `allot controllers` with a real kube-apiserver.
    External,
}

/// Returns the jobs that run `tests` in each of `modes`. The tests must be in the order of [`list`].
pub(crate) fn jobs(tests: &[&Test], modes: &[Mode]) -> Vec<Job> {
    let modules = tests.chunk_by(|a, b| a.batch().is_some() && a.batch() == b.batch());
    let batches = modules.flat_map(|module| module.chunks(MAX_BATCH));
    let mut jobs = Vec::new();
    for batch in batches {
        let modes = modes.iter().filter(|mode| **mode == Mode::Embedded || batch[0].suite == END_TO_END);
        jobs.extend(modes.map(|mode| job(batch, *mode)));
    }
    jobs
}

/// Gives `allot apiserver` to the tests that are marked with `kube_apiserver_in_soak!`, and leaves out the guides that
/// also run in embedded mode.
pub(crate) fn shorten_external_mode(plan: &mut Plan) {
    for job in plan.jobs.iter_mut().filter(|job| job.name.ends_with(EXTERNAL)) {
        job.command.env("ALLOTMENT_BESIDE", "short");
    }
}

fn job(tests: &[&Test], mode: Mode) -> Job {
    let first = tests[0];
    let mut command = Command::new(&first.executable.executable);
    command.env_remove("ALLOTMENT_BESIDE");
    let mut job = harness_job(tests, command);
    job.inputs.programs = artifacts::programs_of(Some(&first.executable.package_dir()));
    if mode == Mode::External {
        job.name += EXTERNAL;
        job.requirements.push(Kubernetes);
        job.command.env("ALLOTMENT_BESIDE", "1");
    }
    if first.uses_cargo_cache() {
        job = job.keep_user();
    }
    if USING_LOGIN_PORTS.iter().any(|prefix| first.id().starts_with(prefix)) {
        job = job.lock("login ports");
    }
    if TIMING_SENSITIVE.iter().any(|prefix| first.id().starts_with(prefix)) {
        job.weight = Weight::Core;
    } else if mode == Mode::External || first.ignored.is_some() {
        job.weight = Weight::Heavy;
    }
    // A longer timeout also makes a job start earlier.
    let is_long = first.is_simulation() || (first.ignored.is_some() && mode == Mode::Embedded);
    if is_long { job.timeout_minutes(15) } else { job }
}

/// Which of the tests with the same add-ons share a node.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Sharing {
    /// All of them, which saves the time to start nodes.
    All,
    /// Those of one module, which keeps the jobs of long tests short.
    Module,
}

/// Returns the jobs that run `tests` in new sandboxes, with an optional setting.
pub(crate) fn node_jobs(tests: &[&Test], sharing: Sharing, variable: Option<(&str, &str)>) -> Result<Vec<Job>> {
    let mut jobs = Vec::new();
    let (workers, others): (Vec<&Test>, Vec<&Test>) = tests.iter().partition(|test| test.name.starts_with(WORKERS));
    // Tests with the same add-ons share a node and one release of the chart, and some tests replace it.
    let mut by_add_ons = BTreeMap::<_, Vec<&Test>>::new();
    for test in others {
        let module = if sharing == Sharing::Module { test.module() } else { "" };
        by_add_ons.entry((test.add_ons(), module)).or_default().push(test);
    }
    for tests in workers.chunks(1).chain(by_add_ons.values().map(Vec::as_slice)) {
        let is_empty = tests[0].needs_empty_sandbox();
        let mut command = artifacts::xtask(&["node"])?;
        command.args(is_empty.then_some("--empty")).arg(&tests[0].executable.executable);
        command.env_remove("ALLOTMENT_BESIDE").envs(variable);
        command.env(add_ons::VARIABLE, tests[0].add_ons().unwrap_or_default());
        let mut job = Job { weight: Weight::Heavy, ..harness_job(tests, command) };
        job.name.extend(variable.map(|(name, value)| format!(" with {name}={value}")));
        job.inputs.programs = artifacts::programs_of(None);
        // Two of these hosts at once leave the other jobs too little time for their deadlines.
        if tests[0].add_ons() == Some(add_ons::LAPTOP) {
            job = job.lock(add_ons::LAPTOP);
        }
        jobs.push(if is_empty { job.timeout_minutes(15) } else { job.timeout_minutes(60).lock("node") });
    }
    Ok(jobs)
}

/// Completes a command that starts the executable of `tests`, so that it runs them one after another.
fn harness_job(tests: &[&Test], mut command: Command) -> Job {
    let first = tests[0];
    let names: Vec<String> = tests.iter().map(|test| test.name.clone()).collect();
    command.current_dir(first.executable.package_dir());
    command.args(["--include-ignored", "--test-threads=1", "--exact"]).args(&names);
    let name = match tests.len() - 1 {
        0 => first.id(),
        others => format!("{} and {others} more", first.id()),
    };
    let requirements = BTreeSet::from_iter(tests.iter().flat_map(|test| &test.requirements).copied());
    Job { suite: first.suite.clone(), tests: names, ..Job::new(name, Weight::Normal, command) }
        .needs(&Vec::from_iter(requirements))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_files_around_a_test() {
        let root = crate::run::root().join("xtask/src/main.rs");
        let existing = |test| Vec::from_iter(module_files(&root, test).into_iter().filter(|file| file.is_file()));

        assert_eq!(existing("runner::job::tests::a"), ["runner.rs", "runner/job.rs"].map(|it| root.with_file_name(it)));
        assert_eq!(existing("a"), [root.as_path()]);
        assert_eq!(existing("tests::a"), [root.as_path()]);
    }

    #[test]
    fn soak_test_needs_root_only_if_its_reason_names_it() {
        let needs_root = |reason| requirements(END_TO_END, Some(reason)).unwrap().contains(&Root);
        assert!(needs_root("soak(slow): needs root and the transfer image"));
        assert!(!needs_root("soak(slow): needs etcd"));
        assert!(!needs_root("soak(slow): takes minutes"));
    }

    #[test]
    fn long_test_gets_only_the_rare_programs_that_its_reason_names() {
        let on_node = |reason| requirements(NODE, Some(reason)).unwrap();
        assert_eq!(on_node("soak(node): needs Cluster API and a kubelet"), [Kubelet, Requirement::ClusterApi]);
        assert_eq!(on_node("soak(node): restarts three etcd members in turn"), [Kubelet]);
        assert!(requirements(END_TO_END, Some("soak(slow): needs Envoy")).unwrap().contains(&Requirement::Envoy));
    }
}
