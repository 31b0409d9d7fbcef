//! Stops a cluster's Pods while a snapshot or a move reads its volumes (docs/adr/volumes.md#the-hold).
//!
//! A hold starts only when the cluster has its turn, so no stopped Pod waits for another cluster's transfer.

use std::time::Duration;

use super::{Decision, RECHECK_INTERVAL, ROUTE_DELAY, after};
use crate::facts::{Need, Outcome, Question, Search, Task};
use crate::intent::MoveOrder;
use crate::plan::Effect;
use crate::questions::StoppedPods;
use crate::state::{Hold, Holder, NextMove, Power, Resume, SnapshotId, State, Stop};

/// The interval at which a waiting cluster asks for its turn.
const TURN_INTERVAL: Duration = Duration::from_secs(1);

impl Decision<'_> {
    /// Returns the state with which an operation takes the cluster, or `None` if none can.
    pub(super) fn begin_hold(&mut self, power: &Power, next_move: Option<&NextMove>) -> Result<Option<State>, Need> {
        let reserved_move = self.find_ready_move(next_move)?;
        let Some(holder) = self.select_holder(power, reserved_move.as_ref())? else {
            self.plan.effects.push(Effect::ReleaseTurn);
            return Ok(None);
        };
        if self.facts.outcome(Task::TakeTurn)? != Outcome::Done {
            self.recheck_after(TURN_INTERVAL);
            return Ok(None);
        }

        let next_move = next_move.cloned();
        if let Some(power) = self.divert_visitors(power)? {
            return Ok(Some(State::Serving { power, next_move }));
        }

        let hold = self.new_hold(power)?;
        Ok(match (holder, next_move) {
            (Holder::Snapshot(snapshot), next_move) => {
                self.notify(&snapshot);
                Some(State::Snapshotting { snapshot, hold, next_move })
            }
            (Holder::Move, Some(NextMove::Reserved(transfer))) => Some(State::Moving { transfer, hold }),
            (Holder::Move, _) => None,
        })
    }

    /// Returns the first operation that no running work blocks.
    pub(super) fn select_holder(
        &self,
        power: &Power,
        reserved_move: Option<&MoveOrder>,
    ) -> Result<Option<Holder>, Need> {
        for contender in self.intent.contenders(reserved_move) {
            if contender.interrupts_jobs || self.find_running_work(power, &contender.holder)?.is_none() {
                return Ok(Some(contender.holder));
            }
        }
        Ok(None)
    }

    /// Names a Job or a Pod that a new hold would make fail.
    pub(super) fn find_running_work(&self, power: &Power, holder: &Holder) -> Result<Option<String>, Need> {
        // A sleep stops those Pods anyway.
        if power.sleep().is_some() {
            return Ok(None);
        }

        let pods = match holder {
            Holder::Snapshot(_) => StoppedPods::WithClaims,
            Holder::Move => StoppedPods::All,
        };
        self.facts.find(Search::RunningWork(pods))
    }

    /// Points the routes of a preview at the listener before its Pods stop, so that its visitors wait instead of failing.
    ///
    /// Returns `None` once the Pods can stop.
    fn divert_visitors(&mut self, power: &Power) -> Result<Option<Power>, Need> {
        let since = match power {
            Power::Awake { .. } if self.can_listen()? => self.now,
            Power::Listening { since, .. } => *since,
            _ => return Ok(None),
        };
        let applied_at = after(since, ROUTE_DELAY);
        if applied_at <= self.now {
            return Ok(None);
        }

        self.recheck_at(applied_at);
        if matches!(power, Power::Listening { .. }) {
            return Ok(Some(power.clone()));
        }
        let seen = self.observe_activity(power)?;
        self.plan.next.active_at = seen.active_at;
        Ok(Some(Power::Listening { since, seen, kept_by: None }))
    }

    fn can_listen(&self) -> Result<bool, Need> {
        if !self.intent.sleep.wakes_on_visit() || !self.facts.ask(Question::HasUrls)? {
            return Ok(false);
        }
        Ok(self.find_listener_obstacle()?.is_none())
    }

    fn new_hold(&mut self, power: &Power) -> Result<Hold, Need> {
        let resume = match power.sleep() {
            Some(sleep) => Resume::Sleep(*sleep),
            // Visitors who wait at the listener continue to do so.
            None => Resume::Wake { listening_since: power.listening_since() },
        };
        let stop = match power {
            Power::Asleep { .. } => Stop::Complete,
            _ => Stop::Underway { obstacle: self.report_stop_obstacle()? },
        };

        let id = self.facts.hold_id.clone().ok_or(Need::HoldId)?;
        Ok(Hold { id, since: self.now, stop, resume })
    }

    /// Returns the stored hold with the present state of its Pods.
    pub(super) fn continue_hold(&mut self, hold: &Hold) -> Result<Hold, Need> {
        self.plan.effects.push(Effect::KeepTurn);
        self.recheck_after(RECHECK_INTERVAL);

        let question = Question::HasStopped { pods: self.record.stopped_pods(), keeps_room: hold.keeps_room() };
        let stop = if hold.stop == Stop::Complete || self.facts.ask(question)? {
            Stop::Complete
        } else {
            Stop::Underway { obstacle: self.report_stop_obstacle()? }
        };
        Ok(Hold { stop, ..hold.clone() })
    }

    /// Ends a hold. The same transition follows the other requests, so no Pod starts only to be stopped again.
    pub(super) fn release(&mut self, hold: &Hold, next_move: Option<NextMove>) -> Result<(), Need> {
        if hold.keeps_room() {
            self.restart_idle_time();
        }
        self.serve_requests(&hold.release(self.now), next_move)
    }

    pub(super) fn notify(&mut self, snapshot: &SnapshotId) {
        self.plan.effects.push(Effect::NotifySnapshot(snapshot.name.clone()));
    }
}
