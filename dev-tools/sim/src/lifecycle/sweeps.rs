//! Repeats an operation, and kills the platform after another of its writes each time.

use std::ops::Range;

use super::script::{COPY, ClusterMode, DEV, Goal, Jobs, Script, Step, Visitor};
use super::{HOSTS, simulate_lifecycle};
use crate::invariants::CRASHED;
use crate::virtual_clusters::HostName;

/// The rounds that share a platform, whose start costs more than a round. It is even, so each run starts on one host.
const ROUNDS_PER_RUN: usize = 16;
/// Lets the writes of the previous round end, because a crash before an operation's request would lose that.
const PAUSE: Step = Step::Wait(5_000);

/// An operation that must survive a crash after any of its writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sweep {
    /// A snapshot with volumes is taken.
    Snapshot,
    Replacement,
    SnapshotDeletion,
    Copy,
    /// A cluster moves to the other host, where it has been before except in a run's first round.
    Move,
    /// A move is cancelled while a claim is half filled.
    Cancellation,
    /// A drain moves a cluster and the data of its snapshot.
    Drain,
    /// A file becomes a snapshot. A crash can make that fail, but must leave no part of it usable.
    Import,
    /// A preview with a new version wakes on a visit, and falls asleep again.
    Visit,
}

/// One repetition of an operation.
struct Round {
    before: Vec<Step>,
    /// The steps during which the platform crashes.
    operation: Vec<Step>,
    after: Vec<Step>,
}

impl Sweep {
    /// All sweeps.
    pub const ALL: [Sweep; 9] = [
        Sweep::Snapshot,
        Sweep::Replacement,
        Sweep::SnapshotDeletion,
        Sweep::Copy,
        Sweep::Move,
        Sweep::Cancellation,
        Sweep::Drain,
        Sweep::Import,
        Sweep::Visit,
    ];

    /// Crashes after every `distance`th write, until the operation ends before its crash. Returns the number of crashes.
    ///
    /// # Errors
    /// Returns the violations of the first run that fails, and its script.
    pub fn check(self, distance: usize) -> Result<usize, String> {
        let mut crashes = 0;
        loop {
            let script = self.script(crashes..crashes + ROUNDS_PER_RUN, distance);
            let outcome = simulate_lifecycle(&script, None);
            let happened = outcome.trace.lines.iter().filter(|line| *line == CRASHED).count();
            crashes += happened;
            if !outcome.violations.is_empty() {
                return Err(format!("{:#?} after {happened} crashes of {script}", outcome.violations));
            }
            if happened < ROUNDS_PER_RUN {
                return Ok(crashes);
            }
        }
    }

    fn script(self, rounds: Range<usize>, distance: usize) -> Script {
        let mut steps = vec![Step::Create(DEV), Step::Await(Goal::Database(DEV, HOSTS[0]))];
        if matches!(self, Sweep::Replacement | Sweep::Copy | Sweep::Drain) {
            steps.extend(take_snapshot(HOSTS[0]));
        }
        if self == Sweep::Import {
            steps.extend([take_snapshot(HOSTS[0]), vec![Step::Export(DEV)], delete_snapshot()].concat());
        }
        if self == Sweep::Visit {
            steps.insert(0, Step::SetMode(ClusterMode::Preview));
            steps.push(Step::Await(Goal::Asleep(DEV)));
        }
        for index in rounds {
            let round = self.round(index);
            steps.extend(round.before);
            steps.push(Step::CrashAfterWrites(1 + index * distance));
            steps.extend(round.operation);
            steps.push(Step::CancelCrash);
            steps.extend(round.after);
        }
        Script { seed: 1, has_faults: false, steps }
    }

    fn round(self, index: usize) -> Round {
        let [first, second] = HOSTS;
        let from = HOSTS[index % 2];
        let to = HOSTS[(index + 1) % 2];
        // Only a copy shows what a snapshot holds.
        let check_snapshot = |host| [copy(host), delete_copy()].concat();
        let mut round = Round { before: vec![PAUSE], operation: Vec::new(), after: Vec::new() };
        match self {
            Sweep::Snapshot => {
                round.operation = take_snapshot(first);
                round.after = [check_snapshot(first), delete_snapshot()].concat();
            }
            Sweep::Replacement => {
                round.operation = take_snapshot(first);
                round.after = check_snapshot(first);
            }
            Sweep::SnapshotDeletion => {
                round.before = [take_snapshot(first), vec![PAUSE]].concat();
                round.operation = delete_snapshot();
            }
            Sweep::Copy => {
                round.operation = copy(first);
                round.after = delete_copy();
            }
            Sweep::Move => {
                round.operation = vec![Step::Move(DEV, to, Jobs::Spare), Step::Await(Goal::Database(DEV, to))]
            }
            Sweep::Cancellation => {
                round.before = vec![PAUSE, Step::Move(DEV, second, Jobs::Spare), Step::Await(Goal::HalfFilledClaim)];
                round.operation = vec![
                    Step::CancelMove(DEV),
                    Step::Await(Goal::Database(DEV, first)),
                    Step::Await(Goal::NoHalfFilledClaim),
                ];
            }
            Sweep::Drain => {
                round.before = vec![Step::RepairHost(to), PAUSE];
                round.operation = vec![
                    Step::DrainWithVolumes(from, Jobs::Spare),
                    Step::Await(Goal::Database(DEV, to)),
                    Step::Await(Goal::Snapshot(DEV, to)),
                ];
                round.after = check_snapshot(to);
            }
            Sweep::Import => {
                round.operation = vec![Step::Import(DEV), PAUSE];
                let try_copy = vec![Step::CopyWithVolumes, Step::Wait(60_000)];
                round.after = [try_copy, delete_copy(), delete_snapshot()].concat();
            }
            Sweep::Visit => {
                round.before = vec![Step::Deploy(DEV), PAUSE];
                round.operation = vec![Step::Visit(DEV, Visitor::Program), Step::Await(Goal::Asleep(DEV))];
            }
        }
        round
    }
}

fn take_snapshot(host: HostName) -> Vec<Step> {
    let goals = [Goal::Snapshot(DEV, host), Goal::Database(DEV, host)];
    [Step::Snapshot(DEV, Jobs::Spare)].into_iter().chain(goals.map(Step::Await)).collect()
}

fn delete_snapshot() -> Vec<Step> {
    vec![Step::DeleteSnapshot(DEV), Step::Await(Goal::NoSnapshot(DEV))]
}

fn copy(host: HostName) -> Vec<Step> {
    vec![Step::CopyWithVolumes, Step::Await(Goal::Database(COPY, host))]
}

fn delete_copy() -> Vec<Step> {
    vec![Step::DeleteNow(COPY), Step::Await(Goal::NoCluster(COPY))]
}
