//! The transition function. Each module has the rules of one part of the life cycle.
//!
//! A decision makes at most one transition, so every rule sees the stored state. The host's syncer gets the cluster only
//! in a state that stays, so it never starts a Pod that the next transition would stop.

mod departure;
mod hold;
mod idleness;
mod next_move;
mod power;
mod takeover;
mod transfer;
mod wake;
mod wish;

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use crate::facts::{Facts, Need};
use crate::intent::Intent;
use crate::obstacle::Obstacle;
use crate::plan::Plan;
use crate::state::{Hold, NextMove, Power, Record, SnapshotId, State};

/// The time in which an ingress controller applies a changed route. The listener sees no visit before that.
pub const ROUTE_DELAY: Duration = Duration::from_secs(5);
/// The time for which a transfer waits for an obstacle that should pass by itself.
pub const STALL_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// The time after which a cluster is awake, even if some of its Pods do not become ready.
pub const READINESS_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval at which an obstacle is checked again. It also covers the events that a syncer's restart loses.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The interval while a host is checked, or stops Pods.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Decides the next step of a cluster's life cycle.
///
/// # Errors
/// Returns the first fact that the decision needs, and that `facts` lacks.
pub fn decide(record: &Record, intent: &Intent, facts: &Facts, now: Timestamp) -> Result<Plan, Need> {
    let mut decision = Decision { record, intent, facts, now, plan: Plan::keep(record) };
    decision.run()?;
    Ok(decision.plan)
}

/// The inputs of a decision, and its plan so far.
struct Decision<'a> {
    record: &'a Record,
    intent: &'a Intent,
    facts: &'a Facts,
    now: Timestamp,
    plan: Plan,
}

impl Decision<'_> {
    fn run(&mut self) -> Result<(), Need> {
        self.update_handled_move();
        if self.has_transition() {
            return Ok(());
        }

        let record = self.record;
        match &record.state {
            State::Serving { power, next_move } => self.serve(power, next_move.as_ref())?,
            State::Snapshotting { snapshot, hold, next_move } => self.snapshot(snapshot, hold, next_move.as_ref())?,
            State::Moving { transfer, hold } => self.copy_volumes(transfer, hold)?,
            // No syncer has a cluster that is between two hosts.
            State::Leaving(departure) => return self.leave(departure),
        }

        if self.has_transition() {
            return Ok(());
        }
        self.decide_handover()
    }

    fn serve(&mut self, power: &Power, next_move: Option<&NextMove>) -> Result<(), Need> {
        self.prepare_move()?;
        if self.has_transition() {
            return Ok(());
        }
        self.serve_requests(power, next_move.cloned())
    }

    fn snapshot(&mut self, snapshot: &SnapshotId, hold: &Hold, next_move: Option<&NextMove>) -> Result<(), Need> {
        // A hold ends as soon as its holder does not ask for it, so it cannot outlive the holder.
        if !self.intent.snapshots.iter().any(|request| request.snapshot == *snapshot) {
            return self.release(hold, next_move.cloned());
        }

        self.prepare_move()?;
        if self.has_transition() {
            return Ok(());
        }

        let hold = self.continue_hold(hold)?;
        self.plan.next.state = State::Snapshotting { snapshot: snapshot.clone(), hold, next_move: next_move.cloned() };
        if self.has_transition() {
            self.notify(snapshot);
        }
        Ok(())
    }

    /// Gives a cluster that no operation holds to the next one, or else lets it follow its sleep settings.
    fn serve_requests(&mut self, power: &Power, next_move: Option<NextMove>) -> Result<(), Need> {
        self.plan.next.state = match self.begin_hold(power, next_move.as_ref())? {
            Some(state) => state,
            None => State::Serving { power: self.decide_power(power)?, next_move },
        };
        Ok(())
    }

    fn has_transition(&self) -> bool {
        self.plan.next != *self.record
    }

    /// Puts an obstacle in the plan, and returns its text for the state.
    fn report(&mut self, obstacle: Obstacle) -> String {
        let text = obstacle.to_string();
        self.plan.obstacle = Some(obstacle);
        text
    }

    fn report_any(&mut self, obstacle: Option<Obstacle>) -> Option<String> {
        obstacle.map(|obstacle| self.report(obstacle))
    }

    fn recheck_after(&mut self, delay: Duration) {
        self.plan.recheck = Some(self.plan.recheck.map_or(delay, |earlier| earlier.min(delay)));
    }

    fn recheck_at(&mut self, time: Timestamp) {
        self.recheck_after(Duration::try_from(time.duration_since(self.now)).unwrap_or_default());
    }

    /// Returns the time since `start`. That is zero if the clock of an earlier leader was ahead.
    fn elapsed(&self, start: Timestamp) -> Duration {
        Duration::try_from(self.now.duration_since(start)).unwrap_or_default()
    }
}

/// An idle time can be longer than a timestamp reaches.
fn after(start: Timestamp, wait: Duration) -> Timestamp {
    start.checked_add(wait).unwrap_or(Timestamp::MAX)
}
