//! The parts of `cargo xtask verify --soak`, which are the long tests that a change of the product can break.
//!
//! A Rust test joins a part with `#[ignore = "soak(PART): reason"]`. Every job has `ALLOTMENT_SOAK` set.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum;

use crate::checks::task;
use crate::requirements::Requirement::{Browser, Clients, Kubernetes};
use crate::run::step;
use crate::runner::{Inputs, Job, Weight};
use crate::rust_tests::{self, Marker, Mode, Sharing, Test, node_jobs};
use crate::{artifacts, clients, conformance};

/// Makes some tests try more cases.
const VARIABLE: &str = "ALLOTMENT_SOAK";
/// A test that needs longer must be split, so that a failure or an interruption loses little.
pub(crate) const JOB_TIMEOUT_MINUTES: u64 = 20;
/// The names that a test can give in its `#[ignore]` attribute.
pub(crate) const TEST_PARTS: [&str; 4] = ["slow", "scale", "simulation", "node"];
/// The scenarios of the simulation that check new seeds for some time, and their seconds.
const TIMED_SCENARIOS: [(&str, u32); 5] =
    [("requests", 120), ("catalog", 60), ("placement", 60), ("chain", 120), ("virtual", 300)];
/// The scenarios of the life cycle, which check a number of new seeds however slow the machine is.
const LIFECYCLE_SCENARIOS: [&str; 3] = ["lifecycle", "volumes", "visits"];
const LIFECYCLE_SEEDS: usize = 500;
/// This many leave most of a job's timeout for a slow machine.
const SEEDS_PER_JOB: usize = 125;
const COMPARED_SEQUENCES: usize = 10_000;
const SEQUENCES_PER_JOB: usize = 2_000;

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub(crate) enum Part {
    /// The ordinary tests that try more or random cases, and deeply nested input on small stacks
    Cases,
    /// Every end-to-end test on kube-apiserver
    External,
    /// The tests that take minutes, or need Cluster API, Flux, Argo CD, Envoy, Kubernetes 1.35 or Java
    Slow,
    /// The tests that need the whole machine
    Scale,
    /// New seeds of each scenario, a crash after every write, and every injected bug, in an optimized build
    Simulation,
    /// The long tests on a real kubelet, worker nodes in external mode, and the chart with Helm 3 and on etcd
    Node,
    /// All conformance tests, in a virtual cluster, on local nodes and on the test node
    Conformance,
    /// Injects each fault 20 times into three replicas on etcd
    Faults,
    /// Compares 10,000 request sequences and 4,000 CEL rules with kube-apiserver
    Comparison,
}

/// Returns the jobs of a part.
pub(crate) fn jobs(part: Part, tests: &[Test]) -> Result<Vec<Job>> {
    let jobs = match part {
        Part::Cases => case_jobs(tests)?,
        Part::External => {
            // The part `cases` runs the others in both modes.
            let is_selected = |test: &&Test| test.is_end_to_end() && test.part().is_none() && !does_more(test);
            rust_tests::jobs(&Vec::from_iter(tests.iter().filter(is_selected)), &[Mode::External])
        }
        Part::Slow => slow_jobs(tests)?,
        Part::Scale => {
            let jobs = separate_jobs(marked(tests, "soak", "scale"));
            jobs.into_iter().map(|job| Job { weight: Weight::Machine, ..job }).collect()
        }
        Part::Simulation => simulation_jobs()?,
        Part::Node => kubelet_jobs(tests)?,
        Part::Conformance => conformance::jobs()?,
        Part::Faults => vec![task("faults", Weight::Core, &["faults", "--soak"])?.needs(&[Kubernetes])],
        Part::Comparison => comparison_jobs()?,
    };
    Ok(jobs.into_iter().map(|job| lengthen(job).timeout_minutes(JOB_TIMEOUT_MINUTES)).collect())
}

/// Makes a job try more cases, with random seeds.
pub(crate) fn lengthen(mut job: Job) -> Job {
    job.name += " (long)";
    job.command.env(VARIABLE, "1").env_remove("PROPTEST_RNG_SEED");
    job
}

/// Returns the tests whose `#[ignore]` attribute names a part.
pub(crate) fn marked<'a>(tests: &'a [Test], run: &'a str, part: &'a str) -> impl Iterator<Item = &'a Test> {
    tests.iter().filter(move |test| test.part() == Some(Marker { run, part }))
}

/// Gives each test its own process, so that long ones run in parallel.
pub(crate) fn separate_jobs<'a>(tests: impl Iterator<Item = &'a Test>) -> Vec<Job> {
    tests.flat_map(|test| rust_tests::jobs(&[test], &[Mode::Embedded, Mode::External])).collect()
}

/// Returns whether an ordinary test may do more in a soak run. Its source decides, so no list can be outdated.
fn does_more(test: &Test) -> bool {
    test.part().is_none() && (test.source_has(VARIABLE) || test.source_has("proptest"))
}

fn case_jobs(tests: &[Test]) -> Result<Vec<Job>> {
    let longer = tests.iter().filter(|test| does_more(test) && !test.needs_node() && !test.is_simulation());
    let mut jobs = rust_tests::jobs(&Vec::from_iter(longer), &[Mode::Embedded, Mode::External]);

    // Only optimized builds fit the smallest stacks that these tests set.
    let optimized = optimized_tests()?;
    let on_small_stacks = Vec::from_iter(optimized.iter().filter(|test| test.source_has("stack_size(")));
    ensure!(!on_small_stacks.is_empty(), "no test sets the size of its stack");
    for mut job in rust_tests::jobs(&on_small_stacks, &[Mode::Embedded]) {
        job.name += ", optimized";
        jobs.push(job);
    }
    Ok(jobs)
}

fn slow_jobs(tests: &[Test]) -> Result<Vec<Job>> {
    let mut jobs = separate_jobs(marked(tests, "soak", "slow"));

    // Maven downloads into the cache of the runner's user.
    let java = task("clients fabric8.sh", Weight::Normal, &["clients", "--only", clients::SOAK_SCRIPT])?;
    jobs.push(java.keep_user().needs(&[Clients]));
    jobs.push(task("guides beside", Weight::Heavy, &["guides", "beside"])?.needs(&[Clients, Kubernetes]));
    jobs.push(task("browser", Weight::Heavy, &["check", "browser"])?.needs(&[Browser]));
    Ok(jobs)
}

fn optimized_tests() -> Result<Vec<Test>> {
    step("optimized build", || artifacts::optimized().map(drop))?;
    rust_tests::list(artifacts::optimized()?)
}

/// A seed takes up to ten times as long in a debug build.
fn simulation_jobs() -> Result<Vec<Job>> {
    let tests = optimized_tests()?;
    let longer = tests.iter().filter(|test| test.is_simulation() && does_more(test));
    let mut jobs = separate_jobs(marked(&tests, "soak", "simulation").chain(longer));

    let program = artifacts::optimized()?.iter().find(|it| !it.is_test() && it.label() == "sim");
    let program = program.context("the optimized build lacks allotment-sim")?;
    for (scenario, seconds) in TIMED_SCENARIOS {
        let mut job = search_job(&program.executable, scenario);
        job.command.arg(format!("--seconds={seconds}"));
        jobs.push(job);
    }
    for scenario in LIFECYCLE_SCENARIOS {
        for skipped in (0..LIFECYCLE_SEEDS).step_by(SEEDS_PER_JOB) {
            let mut job = search_job(&program.executable, scenario);
            job.name = format!("{} from {skipped}", job.name);
            job.command.args([format!("--skip={skipped}"), format!("--seeds={SEEDS_PER_JOB}")]);
            jobs.push(job);
        }
    }

    // These jobs never wait, so more of them at once would only come closer to their timeout.
    Ok(jobs.into_iter().map(|job| Job { weight: Weight::Core, ..job }).collect())
}

/// Returns a job that checks new seeds of a scenario. The caller adds its limit.
fn search_job(program: &Path, scenario: &str) -> Job {
    let mut command = Command::new(program);
    command.args(["search", scenario]);

    let job = Job::new(format!("simulation {scenario}"), Weight::Core, command);
    Job { first_seed_flag: Some("--first"), inputs: Inputs { programs: Vec::new(), files: &[] }, ..job }
}

fn kubelet_jobs(tests: &[Test]) -> Result<Vec<Job>> {
    let select = |is_selected: fn(&Test) -> bool| -> Vec<&Test> {
        tests.iter().filter(|test| test.needs_node() && is_selected(test)).collect()
    };
    let long = select(|test| test.part().is_some() || does_more(test));
    let workers = select(Test::needs_empty_sandbox);
    let chart = select(|test| [" chart::", " recovery::"].iter().any(|module| test.id().contains(module)));
    ensure!(!chart.is_empty(), "the node has no tests of the chart");

    let mut jobs = node_jobs(&long, Sharing::Module, None)?;
    jobs.extend(node_jobs(&workers, Sharing::Module, Some(("ALLOTMENT_BESIDE", "1")))?);
    jobs.extend(node_jobs(&chart, Sharing::Module, Some(("NODE_HELM", "3")))?);
    jobs.extend(node_jobs(&chart, Sharing::Module, Some(("NODE_STORAGE", "etcd")))?);
    Ok(jobs)
}

/// The seeds are fixed, because the lists of known differences cover only these.
fn comparison_jobs() -> Result<Vec<Job>> {
    let mut jobs = vec![task("CEL comparison", Weight::Heavy, &["live", "cel", "--seed=2", "--count=4000"])?];
    for first in (0..COMPARED_SEQUENCES).step_by(SEQUENCES_PER_JOB) {
        let compare = ["live", "compare", "--managed-fields", "--pending=tests/live/pending.txt", "--seed=2"];
        let mut job = task(&format!("request comparison from {first}"), Weight::Core, &compare)?;
        job.command.args([format!("--first={first}"), format!("--count={SEQUENCES_PER_JOB}")]);
        jobs.push(job);
    }
    Ok(jobs.into_iter().map(|job| job.needs(&[Kubernetes])).collect())
}
