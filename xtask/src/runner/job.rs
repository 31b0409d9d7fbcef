//! A command that the pool schedules, and its process.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use super::inputs::Inputs;
use super::ordinary_user::OrdinaryUser;
use crate::requirements::Requirement;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Runs a command and writes its CPU time to the file `$0`.
///
/// When its standard input closes, the script terminates its process group. That ends a job that has timed out, the
/// processes that a job leaves behind, and every job of an xtask that was interrupted. The script itself
/// keeps the runner's user.
const WRAPPER: &str = r#"
exec 3<&0 </dev/null
{ read -r _ <&3; kill -TERM 0; } &
"$@" 3<&-
status=$?
times > "$0"
exit $status
"#;

/// The share of the machine that a job occupies, in sixths of a core.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    /// Runs at low priority, on the CPU time that other jobs leave.
    Background = 0,
    Normal = 3,
    /// Starts kube-apiserver, Chromium or a kubelet.
    Heavy = 4,
    /// Has short deadlines in real time.
    Core = 6,
    /// Runs alone, because it exceeds every limit.
    Machine = 1000,
}

pub(crate) struct Job {
    pub(crate) name: String,
    pub(crate) command: Command,
    /// The label of the Rust test executable that the command runs.
    pub(crate) suite: String,
    /// The names of the Rust tests that must run. A job without any counts as one test.
    pub(crate) tests: Vec<String>,
    pub(crate) weight: Weight,
    pub(crate) timeout: Duration,
    /// A resource that only one job can use at a time.
    pub(crate) lock: Option<&'static str>,
    /// The start of the names of the jobs that must have ended before this one starts.
    pub(crate) after: Option<&'static str>,
    pub(crate) requirements: Vec<Requirement>,
    /// Whether the job runs as the runner's user, although it needs no privileges.
    pub(crate) keeps_user: bool,
    /// A change of these voids a recorded pass.
    pub(crate) inputs: Inputs,
    /// The flag that gives a random search its first seed.
    pub(crate) first_seed_flag: Option<&'static str>,
}

impl Job {
    pub(crate) fn new(name: impl Into<String>, weight: Weight, command: Command) -> Self {
        let (suite, tests, requirements) = Default::default();
        Job {
            name: name.into(),
            command,
            suite,
            tests,
            weight,
            timeout: DEFAULT_TIMEOUT,
            lock: None,
            after: None,
            requirements,
            keeps_user: false,
            inputs: Inputs::default(),
            first_seed_flag: None,
        }
    }

    pub(crate) fn timeout_minutes(self, minutes: u64) -> Self {
        Job { timeout: Duration::from_secs(minutes * 60), ..self }
    }

    pub(crate) fn lock(self, resource: &'static str) -> Self {
        Job { lock: Some(resource), ..self }
    }

    pub(crate) fn needs(mut self, requirements: &[Requirement]) -> Self {
        self.requirements.extend(requirements);
        self
    }

    /// Marks a job that builds, lints or installs. The target directory and the caches belong to the runner's user.
    pub(crate) fn keep_user(self) -> Self {
        Job { keeps_user: true, ..self }
    }

    /// Marks a job that compiles the workspace, and so depends on all its sources.
    pub(crate) fn compiling(mut self) -> Self {
        self.inputs.files = Inputs::CHECKOUT;
        self.keep_user()
    }

    /// Returns whether `other` must have ended before this job starts.
    pub(super) fn follows(&self, other: &Job) -> bool {
        self.after.is_some_and(|start| other.name.starts_with(start))
    }

    /// Returns whether the job runs as an ordinary user even if the runner is root.
    pub(super) fn is_unprivileged(&self) -> bool {
        !self.keeps_user && !Requirement::closure(&self.requirements).contains(&Requirement::Root)
    }

    /// Returns the names under which a report counts this job.
    pub(crate) fn test_ids(&self) -> Vec<String> {
        match &self.tests[..] {
            [] => vec![self.name.clone()],
            tests => tests.iter().map(|test| format!("{} {test}", self.suite)).collect(),
        }
    }

    /// Returns a job that runs only `tests`, which are some of this job's, in a new process.
    pub(super) fn narrowed_to(&self, tests: Vec<String>) -> Job {
        let is_dropped =
            |argument: &OsStr| self.tests.iter().any(|test| argument == test.as_str() && !tests.contains(test));
        let mut command = Command::new(self.command.get_program());
        command.args(self.command.get_args().filter(|argument| !is_dropped(argument)));
        copy_environment(&self.command, &mut command);

        let name = format!("{}, from {} on", self.name, tests[0]);
        let suite = self.suite.clone();
        Job {
            name,
            command,
            suite,
            tests,
            requirements: self.requirements.clone(),
            inputs: self.inputs.clone(),
            ..*self
        }
    }

    /// Starts the command with its output in `log`. `offset` is the time since the start of the run.
    pub(super) fn start(self, log: PathBuf, offset: Duration, user: Option<&OrdinaryUser>) -> Result<Running> {
        let output = File::create(&log).with_context(|| format!("cannot create {}", log.display()))?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", WRAPPER]).arg(log.with_extension("cpu"));
        if self.weight == Weight::Background {
            shell.args(["nice", "-n", "19"]);
        }

        let dir = self.command.get_current_dir().unwrap_or(Path::new("."));
        let home = match user {
            Some(user) if self.is_unprivileged() => Some(user.switch(&mut shell, dir, &output)?),
            _ => None,
        };
        shell.arg(self.command.get_program()).args(self.command.get_args());

        // Collecting garbage less often saves a third of the CPU time of a kubectl command.
        shell.envs([("GOGC", "800"), ("GOMEMLIMIT", "1GiB")]);
        copy_environment(&self.command, &mut shell);

        shell.process_group(0).stdin(Stdio::piped()).stdout(output.try_clone()?).stderr(output);
        let child = shell.spawn().with_context(|| format!("cannot start {}", self.name))?;
        Ok(Running { job: self, child, log, offset, started: Instant::now(), _home: home })
    }
}

/// Copies the variables and the working directory.
fn copy_environment(from: &Command, to: &mut Command) {
    for (name, value) in from.get_envs() {
        match value {
            Some(value) => to.env(name, value),
            None => to.env_remove(name),
        };
    }
    to.current_dir(from.get_current_dir().unwrap_or(Path::new(".")));
}

pub(super) struct Running {
    pub(super) job: Job,
    child: Child,
    log: PathBuf,
    offset: Duration,
    started: Instant,
    /// The home directory of an ordinary user, which is deleted with the job.
    _home: Option<TempDir>,
}

impl Running {
    /// Returns whether the job has exited or timed out.
    pub(super) fn is_over(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None)) || self.started.elapsed() > self.job.timeout
    }

    /// Ends the job's processes and collects its result.
    pub(super) fn finish(mut self) -> Result<Finished> {
        let exited = self.child.try_wait()?;
        // This closes the wrapper's standard input.
        self.child.wait()?;
        let failure = match exited {
            Some(status) if status.success() => None,
            Some(status) => Some(format!("failed with {status}")),
            None => Some(format!("timed out after {:?}", self.job.timeout)),
        };
        Ok(Finished {
            output: String::from_utf8_lossy(&fs::read(&self.log)?).into_owned(),
            cpu: parse_times(&fs::read_to_string(self.log.with_extension("cpu")).unwrap_or_default()),
            wall: self.started.elapsed(),
            job: self.job,
            log: self.log,
            offset: self.offset,
            failure,
        })
    }
}

pub(super) struct Finished {
    pub(super) job: Job,
    pub(super) failure: Option<String>,
    pub(super) output: String,
    pub(super) log: PathBuf,
    /// When the job started, relative to the run.
    pub(super) offset: Duration,
    pub(super) wall: Duration,
    /// Omits processes that outlive their parent, such as daemons.
    pub(super) cpu: Duration,
}

/// Adds up the output of the shell's `times`, whose values look like `1m2.5s`.
fn parse_times(text: &str) -> Duration {
    let seconds = text.split_whitespace().filter_map(|value| {
        let (minutes, seconds) = value.strip_suffix('s')?.split_once('m')?;
        Some(minutes.parse::<f64>().ok()? * 60.0 + seconds.parse::<f64>().ok()?)
    });
    Duration::try_from_secs_f64(seconds.sum()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn narrowed_job_keeps_everything_but_the_other_tests() {
        let mut command = Command::new("node");
        command.args(["--exact", "a", "b", "c"]).env("NODE_HELM", "3");
        let tests = ["a", "b", "c"].map(str::to_owned).to_vec();
        let job = Job { tests, ..Job::new("a and 2 more", Weight::Heavy, command) }.lock("node");

        let rest = job.narrowed_to(job.tests[1..].to_vec());

        assert_eq!(Vec::from_iter(rest.command.get_args()), ["--exact", "b", "c"]);
        assert!(rest.command.get_envs().eq(job.command.get_envs()));
        assert_eq!(rest.lock, Some("node"));
    }

    #[test]
    fn adds_up_cpu_times() {
        assert_eq!(parse_times("0m0.000000s 0m0.250000s\n1m2.500000s 0m0.250s\n"), Duration::from_secs(63));
        assert_eq!(parse_times(""), Duration::ZERO);
    }
}
