//! Starts jobs in order while the machine has room for their weights.
//!
//! A weight cannot say when a job waits. So the pool raises its limit while cores are idle, and lowers it again while
//! they are busy.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::job::{Finished, Job, Running, Weight};
use super::ordinary_user::OrdinaryUser;

/// The limit on the total weight for each core, on a busy and on an idle machine.
const MIN_WEIGHT_PER_CORE: usize = Weight::Core as usize;
const MAX_WEIGHT_PER_CORE: usize = 11;
/// More jobs than this many cores allow would need too much memory.
const MAX_CORES: usize = 8;
/// The limit rises if at least this much of a core was idle.
const IDLE_THRESHOLD: f64 = 0.3;
const ADJUST_INTERVAL: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs all jobs with their output in `logs`, and passes each result to `on_finish`, which can add a job.
pub(super) fn run(
    mut queue: Vec<Job>,
    logs: &Path,
    mut on_finish: impl FnMut(Finished) -> Result<Option<Job>>,
) -> Result<()> {
    let user = OrdinaryUser::for_jobs(&queue);
    let (started, mut limit) = (Instant::now(), Limit::new());
    let mut running: Vec<Running> = Vec::new();
    let mut count = 0;
    while !queue.is_empty() || !running.is_empty() {
        while let Some(index) = next(&queue, &running.iter().map(|it| &it.job).collect::<Vec<_>>(), limit.weight) {
            count += 1;
            let log = logs.join(format!("{count}.log"));
            running.push(queue.remove(index).start(log, started.elapsed(), user.as_ref())?);
        }
        std::thread::sleep(POLL_INTERVAL);
        for job in running.extract_if(.., Running::is_over) {
            if let Some(added) = on_finish(job.finish()?)? {
                queue.insert(0, added);
            }
        }
        limit.adjust();
    }
    Ok(())
}

/// Returns the job to start now. A job that waits for another can be overtaken, and one that waits for room cannot.
fn next(queue: &[Job], running: &[&Job], limit: usize) -> Option<usize> {
    let index = queue.iter().position(|job| !waits_for_another(job, queue, running))?;
    let used: usize = running.iter().map(|job| job.weight as usize).sum();
    (used == 0 || queue[index].weight as usize <= limit.saturating_sub(used)).then_some(index)
}

/// Returns whether another job holds the lock of `job`, or must end first.
fn waits_for_another(job: &Job, queue: &[Job], running: &[&Job]) -> bool {
    if job.lock.is_some() && running.iter().any(|other| other.lock == job.lock) {
        return true;
    }
    let mut unfinished = running.iter().copied().chain(queue);
    job.after.is_some() && unfinished.any(|other| job.follows(other))
}

struct Limit {
    weight: usize,
    cores: usize,
    sampled: Instant,
    sample: Option<CpuTicks>,
}

impl Limit {
    fn new() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let weight = cores.min(MAX_CORES) * MIN_WEIGHT_PER_CORE;
        Limit { weight, cores, sampled: Instant::now(), sample: CpuTicks::read(cores) }
    }

    fn adjust(&mut self) {
        if self.sampled.elapsed() < ADJUST_INTERVAL {
            return;
        }
        let sample = CpuTicks::read(self.cores);
        if let Some((before, now)) = self.sample.zip(sample) {
            let idle_cores = (now.idle - before.idle) / (now.total - before.total) * self.cores as f64;
            let weight = if idle_cores >= IDLE_THRESHOLD { self.weight + 1 } else { self.weight - 1 };
            let cores = self.cores.min(MAX_CORES);
            self.weight = weight.clamp(cores * MIN_WEIGHT_PER_CORE, cores * MAX_WEIGHT_PER_CORE);
        }
        (self.sample, self.sampled) = (sample, Instant::now());
    }
}

#[derive(Clone, Copy)]
struct CpuTicks {
    /// Includes the time of low-priority processes.
    idle: f64,
    total: f64,
}

impl CpuTicks {
    /// Returns `None` if the machine has more than `cores` cores. Its idle time is then not available to this process.
    fn read(cores: usize) -> Option<Self> {
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        let mut lines = stat.lines().filter(|line| line.starts_with("cpu"));
        let ticks: Vec<f64> = lines.next()?.split_whitespace().filter_map(|field| field.parse().ok()).collect();
        let [_user, nice, _system, idle, ..] = ticks[..] else { return None };
        (lines.count() == cores).then(|| CpuTicks { idle: nice + idle, total: ticks.iter().sum() })
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn job(weight: Weight, script: &str) -> Job {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Job::new(script, weight, command)
    }

    #[test]
    fn job_that_waits_for_a_lock_is_overtaken_unlike_one_that_waits_for_room() {
        let running = job(Weight::Heavy, "").lock("a");
        let queue = [job(Weight::Normal, "").lock("a"), job(Weight::Core, ""), job(Weight::Normal, "")];
        assert_eq!(next(&queue, &[], 6), Some(0));
        assert_eq!(next(&queue, &[&running], 10), Some(1));
        assert_eq!(next(&queue, &[&running], 9), None);
        assert_eq!(next(&[job(Weight::Background, "")], &[&running], 3), Some(0));
    }

    #[test]
    fn job_is_overtaken_until_the_one_before_it_has_ended() {
        let install = || job(Weight::Background, "install");
        let dependent = || Job { after: Some("install"), ..job(Weight::Heavy, "") };
        assert_eq!(next(&[dependent(), install()], &[], 12), Some(1));
        assert_eq!(next(&[dependent(), job(Weight::Normal, "")], &[&install()], 12), Some(1));
        assert_eq!(next(&[dependent()], &[&install()], 12), None);
        assert_eq!(next(&[dependent()], &[], 12), Some(0));
    }

    #[test]
    fn job_for_the_whole_machine_runs_alone() {
        let (small, large) = ([job(Weight::Normal, "")], [job(Weight::Machine, "")]);
        assert_eq!(next(&large, &[], 12), Some(0));
        assert_eq!(next(&large, &[&small[0]], 12), None);
        assert_eq!(next(&small, &[&large[0]], 12), None);
    }

    #[test]
    fn reports_output_failures_and_timeouts() {
        let hung = Job { timeout: Duration::from_millis(100), ..job(Weight::Normal, "sleep 600") };
        let jobs = vec![job(Weight::Normal, "echo a; echo b >&2"), job(Weight::Normal, "exit 3"), hung];
        let (logs, mut results) = (tempfile::tempdir().expect("a directory"), Vec::new());
        let record = |it: Finished| {
            results.push((it.job.name, it.failure, it.output));
            Ok(None)
        };
        run(jobs, logs.path(), record).expect("the jobs start");
        results.sort();
        assert_eq!((&results[0].1, results[0].2.as_str()), (&None, "a\nb\n"));
        assert_eq!(results[1].1.as_deref(), Some("failed with exit status: 3"));
        assert_eq!(results[2].1.as_deref(), Some("timed out after 100ms"));
    }
}
