//! Reads the result of each test from its job's output, and prints the summary.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use allotment_skip::{OTHER_MODE, POSTPONED, SKIPPED};

use super::job::Finished;

/// A job that passes is mentioned only if it took this long.
const SLOW_JOB: Duration = Duration::from_secs(10);
/// How much of a failed job's output is printed.
const MAX_OUTPUT_LINES: usize = 150;
/// How much of it the summary repeats, because a CI service may show only the end of a run.
const MAX_SUMMARY_LINES: usize = 15;
/// How many tests are named for each reason to skip.
const MAX_LISTED_SKIPS: usize = 10;

#[derive(Debug, PartialEq)]
enum Outcome {
    Passed,
    Failed,
    Skipped(String),
    OtherMode,
    Postponed,
}

/// The result of a job, for the runner.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// Whether every test has passed, or has an expected skip.
    pub(super) is_complete: bool,
    /// The tests that need a new process.
    pub(super) postponed: Vec<String>,
}

#[derive(Default)]
pub(super) struct Report {
    jobs: usize,
    finished_jobs: usize,
    passed: usize,
    /// Tests, with the reasons.
    failed: Vec<(String, String)>,
    /// The lines of each failed job that most likely say why.
    excerpts: Vec<String>,
    skipped: Vec<(String, String)>,
    /// The starts of the reasons for which a test may be skipped, on a line each.
    expected_skips: String,
    /// How often each test left its work to the other mode, and the tests that did not.
    deferred: BTreeMap<String, usize>,
    attempted: BTreeSet<String>,
}

impl Report {
    pub(super) fn new(jobs: usize, skipped: Vec<(String, String)>, expected_skips: String) -> Self {
        Report { jobs, skipped, expected_skips, ..Report::default() }
    }

    /// Counts the tests of a job, and prints its output if one failed.
    #[expect(clippy::print_stderr, reason = "tasks report progress on stderr")]
    pub(super) fn record(&mut self, finished: &Finished) -> Verdict {
        let Finished { job, output, wall, .. } = finished;
        let mut failure = finished.failure.clone().unwrap_or_else(|| "did not run the tests that it lists".to_owned());
        if let Some(test) = find_unfinished_test(output) {
            failure = format!("{failure} in {test}");
        }

        let failed_before = self.failed.len();
        let mut verdict = Verdict { is_complete: true, postponed: Vec::new() };
        for (test, outcome) in outcomes(&job.tests, finished.failure.is_none(), output) {
            verdict.is_complete &= match &outcome {
                Outcome::Passed | Outcome::OtherMode => true,
                Outcome::Skipped(reason) => is_expected(reason, &self.expected_skips),
                Outcome::Failed | Outcome::Postponed => false,
            };
            if outcome == Outcome::Postponed {
                verdict.postponed.extend(test.map(str::to_owned));
            }
            let test = test.map_or_else(|| job.name.clone(), |test| format!("{} {test}", job.suite));
            self.count(test, outcome, || format!("the job `{}` {failure}; see {}", job.name, finished.log.display()));
        }

        self.jobs += usize::from(!verdict.postponed.is_empty());
        self.finished_jobs += 1;
        let progress = format!("[{}/{}] {}", self.finished_jobs, self.jobs, job.name);
        if self.failed.len() > failed_before {
            let heading = format!("FAILED {progress} {failure}");
            eprintln!("{heading}. The end of {}:\n{}\n", finished.log.display(), last_lines(output, MAX_OUTPUT_LINES));
            self.excerpts.push(format!("{heading}:\n{}", excerpt(output)));
        } else if *wall >= SLOW_JOB {
            eprintln!("    {progress}: {wall:.0?}");
        }
        verdict
    }

    fn count(&mut self, test: String, outcome: Outcome, failure: impl FnOnce() -> String) {
        match outcome {
            Outcome::OtherMode => return *self.deferred.entry(test).or_default() += 1,
            Outcome::Postponed => return,
            Outcome::Passed => self.passed += 1,
            Outcome::Failed => self.failed.push((test.clone(), failure())),
            Outcome::Skipped(reason) => self.skipped.push((test.clone(), reason)),
        }
        self.attempted.insert(test);
    }

    /// Accounts for the tests that never ran in their own mode.
    fn settle_modes(&mut self) {
        let deferred = std::mem::take(&mut self.deferred);
        for (test, modes) in deferred.into_iter().filter(|(test, _)| !self.attempted.contains(test)) {
            match modes {
                1 => self.skipped.push((test, "its mode is not part of this run".to_owned())),
                _ => self.failed.push((test, "it runs in neither mode".to_owned())),
            }
        }
    }

    /// Turns each unexpected skip into a failure.
    pub(super) fn reject_skips(&mut self) {
        self.settle_modes();
        let unexpected = self.skipped.extract_if(.., |(_, reason)| !is_expected(reason, &self.expected_skips));
        self.failed.extend(unexpected.map(|(test, reason)| (test, format!("CI does not expect this skip: {reason}"))));
    }

    /// Prints the skips, the failures and the totals. Returns whether nothing failed.
    #[expect(clippy::print_stderr, reason = "tasks report progress on stderr")]
    pub(super) fn print(mut self) -> bool {
        self.settle_modes();
        let mut by_reason = BTreeMap::<_, Vec<_>>::new();
        for (test, reason) in &self.skipped {
            by_reason.entry(reason).or_default().push(test);
        }
        for (reason, tests) in by_reason {
            eprintln!("skipped: {reason}");
            tests.iter().take(MAX_LISTED_SKIPS).for_each(|test| eprintln!("    {test}"));
            if tests.len() > MAX_LISTED_SKIPS {
                eprintln!("    and {} more", tests.len() - MAX_LISTED_SKIPS);
            }
        }

        for (test, reason) in &self.failed {
            eprintln!("failed: {test}: {reason}");
        }
        for excerpt in &self.excerpts {
            eprintln!("{excerpt}");
        }
        eprintln!("{} passed, {} failed, {} skipped", self.passed, self.failed.len(), self.skipped.len());
        self.failed.is_empty()
    }
}

fn last_lines(output: &str, count: usize) -> String {
    let lines: Vec<&str> = output.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

/// Returns the first panic, which a backtrace would push out of the last lines. Without one, it returns those.
fn excerpt(output: &str) -> String {
    let from_panic = output.lines().skip_while(|line| !line.contains(" panicked at "));
    let lines: Vec<&str> = from_panic.take(MAX_SUMMARY_LINES).collect();
    if lines.is_empty() { last_lines(output, MAX_SUMMARY_LINES) } else { lines.join("\n") }
}

/// Returns the Rust test that was running when its process ended.
fn find_unfinished_test(output: &str) -> Option<&str> {
    if output.contains("\ntest result: ") {
        return None;
    }

    let starts = output.lines().filter_map(|line| line.strip_prefix("test ")?.split_once(" ... "));
    starts.map(|(test, _)| test).next_back()
}

fn is_expected(reason: &str, expected_skips: &str) -> bool {
    let mut starts = expected_skips.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    starts.any(|start| reason.starts_with(start))
}

/// Returns the outcome of each of `tests`, or one unnamed outcome for a job without Rust tests.
fn outcomes<'a>(tests: &'a [String], succeeded: bool, output: &str) -> Vec<(Option<&'a str>, Outcome)> {
    // A line that names none of the tests comes from another thread or program, and applies to all of them.
    let reason = |marker: &str, test: Option<&str>| {
        let mut reports = output.lines().filter_map(|line| line.split_once(marker)?.1.split_once(": "));
        let report = reports.find(|(name, _)| Some(*name) == test || !tests.iter().any(|test| test == name));
        report.map(|(_, reason)| reason.to_owned())
    };
    // The first test has a new process already, so postponing it again would never end.
    let is_postponed = |test: Option<&str>| test.is_some_and(|test| output.contains(&format!("{POSTPONED}{test}: ")));
    let outcome = |test, has_failed| match reason(SKIPPED, test) {
        _ if has_failed => Outcome::Failed,
        // The first test already had a new process, so another one would not help.
        _ if is_postponed(test) && test == tests.first().map(String::as_str) => Outcome::Failed,
        _ if is_postponed(test) => Outcome::Postponed,
        Some(reason) => Outcome::Skipped(reason),
        None if reason(OTHER_MODE, test).is_some() => Outcome::OtherMode,
        None => Outcome::Passed,
    };
    if tests.is_empty() {
        return vec![(None, outcome(None, !succeeded))];
    }
    // The harness ends with the names of the failed tests and its totals. If they do not add up, no test counts as passed.
    let list = output.rsplit_once("\nfailures:\n").filter(|_| !succeeded).unwrap_or_default().1;
    let failed: Vec<&str> = list.lines().map_while(|line| line.strip_prefix("    ")).collect();
    let totals = format!(". {} passed; {} failed;", tests.len().saturating_sub(failed.len()), failed.len());
    let is_complete = output.rsplit_once("test result: ").is_some_and(|(_, rest)| rest.contains(&totals))
        && succeeded == failed.is_empty();
    let has_failed = |test: &str| !is_complete || failed.contains(&test);
    tests.iter().map(|test| (Some(test.as_str()), outcome(Some(test), has_failed(test)))).collect()
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Failed, OtherMode, Passed, Postponed, Skipped};
    use super::*;

    #[test]
    fn reads_the_outcome_of_each_test() {
        let check = |succeeded, output: &str, expected: [Outcome; 2]| {
            let tests = ["m::a".to_owned(), "m::b".to_owned()];
            let outcomes: Vec<_> = outcomes(&tests, succeeded, output).into_iter().map(|(_, it)| it).collect();
            assert_eq!(outcomes, expected, "{output}");
        };
        let ok = "\ntest result: ok. 2 passed; 0 failed; 0 ignored\n";
        let skipped = || Skipped("no: data".to_owned());
        check(true, ok, [Passed, Passed]);
        check(true, &format!("test m::b ... [skipped] m::b: no: data{ok}"), [Passed, skipped()]);
        check(true, &format!("[skipped] worker: no: data{ok}"), [skipped(), skipped()]);
        check(true, &format!("[other mode] m::a: why{ok}"), [OtherMode, Passed]);
        check(false, "\nfailures:\n    m::b\n\ntest result: FAILED. 1 passed; 1 failed;", [Passed, Failed]);
        check(true, "test result: ok. 1 passed; 0 failed; 1 ignored", [Failed, Failed]);
        let first_failed = "\nfailures:\n    m::a\n\ntest result: FAILED. 1 passed; 1 failed;";
        check(false, &format!("[postponed] m::b: why{first_failed}"), [Failed, Postponed]);
        check(true, "", [Failed, Failed]);
        check(false, ok, [Failed, Failed]);
    }

    #[test]
    fn summary_shows_the_panic_or_else_the_end() {
        let frames = "  1: a frame\n".repeat(40);
        let panic = "thread 'a' panicked at a.rs:1:1:\nthe cause\n";
        assert!(excerpt(&format!("a log\n{panic}{frames}")).starts_with(panic));
        assert!(excerpt(&format!("{frames}the cause")).ends_with("the cause"));
    }

    #[test]
    fn names_the_test_that_never_ended() {
        let started = "running 3 tests\ntest m::a ... ok\ntest m::b ... a log\nmore of it\n";
        assert_eq!(find_unfinished_test(started), Some("m::b"));
        assert_eq!(find_unfinished_test(&format!("{started}ok\n\ntest result: ok. 2 passed")), None);
        assert_eq!(find_unfinished_test("a script's output"), None);
    }

    #[test]
    fn a_script_counts_as_one_test() {
        assert_eq!(outcomes(&[], true, ""), [(None, Passed)]);
        assert_eq!(outcomes(&[], true, "[skipped] a: why\n"), [(None, Skipped("why".to_owned()))]);
        assert_eq!(outcomes(&[], false, "[skipped] a: why\n"), [(None, Failed)]);
    }

    #[test]
    fn ci_rejects_unlisted_skips_and_tests_that_never_ran() {
        let mut report = Report::new(0, Vec::new(), "# comment\n\nno data\n".to_owned());
        for (test, outcome) in [
            ("listed", Skipped("no data in /a".to_owned())),
            ("unlisted", Skipped("no etcd".to_owned())),
            ("own mode", OtherMode),
            ("own mode", Passed),
            ("neither mode", OtherMode),
            ("neither mode", OtherMode),
        ] {
            report.count(test.to_owned(), outcome, String::new);
        }
        report.reject_skips();
        let failed: Vec<&str> = report.failed.iter().map(|(test, _)| test.as_str()).collect();
        assert_eq!((report.passed, failed, report.skipped.len()), (1, vec!["neither mode", "unlisted"], 1));
    }
}
