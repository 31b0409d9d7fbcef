//! Runs tests and checks as parallel processes, and reports what passed, failed and was skipped.
//!
//! Most tests wait for timers and other processes, so one pool runs them all to keep the cores busy.

mod inputs;
mod job;
mod mount_namespace;
mod ordinary_user;
mod passes;
mod pool;
mod report;
mod run_dir;
mod shard;
mod times;

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};

pub(crate) use self::inputs::Inputs;
pub(crate) use self::job::{Job, Weight};
use self::passes::Passes;
use self::report::Report;
pub(crate) use self::run_dir::run_dir;
pub(crate) use self::shard::Shard;
use self::times::Times;
use crate::run::{info, root, target_dir};

/// The skips that CI accepts.
const EXPECTED_SKIPS: &str = "tests/expected-skips.txt";

/// The jobs and skipped tests of a run.
#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) jobs: Vec<Job>,
    /// The tests that cannot be part of this run, with the reasons.
    pub(crate) skipped: Vec<(String, String)>,
    /// Whether a skip fails the run unless [`EXPECTED_SKIPS`] lists it.
    pub(crate) rejects_skips: bool,
    pub(crate) memory: Memory,
}

/// Controls whether a run reads and writes the record of passed jobs.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Memory {
    /// Runs every job, and records nothing.
    #[default]
    Off,
    /// Leaves out the jobs that have passed with the same inputs, and records new passes.
    Resume,
    /// Runs every job, and records new passes.
    Repeat,
}

/// Runs the plan and prints the report. Returns whether nothing failed.
pub(crate) fn run(mut plan: Plan) -> Result<bool> {
    ensure!(!plan.jobs.is_empty() || !plan.skipped.is_empty(), "no test is selected");
    let logs = run_dir()?.join("logs");
    if logs.exists() {
        fs::remove_dir_all(&logs).with_context(|| format!("cannot remove {}", logs.display()))?;
    }
    fs::create_dir(&logs).with_context(|| format!("cannot create {}", logs.display()))?;

    let mut passes = Passes::read(results_dir()?.join("passes.tsv"));
    if plan.memory != Memory::Off {
        let total = plan.jobs.len();
        plan.jobs = passes.select(plan.jobs, &root(), plan.memory)?;
        let left = plan.jobs.len();
        info(&format!("{} jobs have passed with the same inputs before, and {left} are left", total - left));
        if !plan.skipped.is_empty() {
            info(&format!("{} more tests are left that this machine cannot run", plan.skipped.len()));
        }
    }

    let times_file = results_dir()?.join("times.tsv");
    let mut times = Times::default();
    // Long jobs start first, so that none of them runs alone at the end. Every run has this order: by their recorded
    // times, the busiest jobs would all start together, and starve each other.
    plan.jobs.sort_by_key(|job| std::cmp::Reverse((job.weight == Weight::Background, job.timeout, job.weight)));

    let expected_skips = fs::read_to_string(root().join(EXPECTED_SKIPS))?;
    let mut report = Report::new(plan.jobs.len(), plan.skipped, expected_skips);
    pool::run(plan.jobs, &logs, |finished| {
        times.record(&finished);
        let verdict = report.record(&finished);
        if verdict.is_complete {
            passes.record(&finished.job)?;
        }

        let has_postponed = !verdict.postponed.is_empty();
        Ok(has_postponed.then(|| finished.job.narrowed_to(verdict.postponed)))
    })?;
    times.add_to(&times_file)?;
    info(&format!("the time of each job is in {}", times_file.display()));
    for job in passes.left() {
        info(&format!("left for the next run: {job}"));
    }
    if plan.rejects_skips {
        report.reject_skips();
    }
    Ok(report.print())
}

/// Returns the directory for the logs and times of test runs.
fn results_dir() -> Result<PathBuf> {
    let dir = std::path::absolute(target_dir())?.join("test-results");
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    Ok(dir)
}
