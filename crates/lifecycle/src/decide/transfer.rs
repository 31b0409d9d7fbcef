//! Copies the volumes of a moving cluster to its new host (docs/adr/volumes.md#moves).
//!
//! The Cluster names the new host only after all claims were verified there, under the hold that still lasts. Until
//! then, the end of the transfer lets the Pods return to volumes that nothing has changed.

use std::time::Duration;

use super::next_move::describe_wait;
use super::{Decision, POLL_INTERVAL, STALL_TIMEOUT};
use crate::facts::{Need, Outcome, Question, Selection, Task};
use crate::intent::{Drain, MoveOrder};
use crate::obstacle::Obstacle;
use crate::plan::Effect;
use crate::questions::HoldStatus;
use crate::state::{Cargo, Hold, Holder, MoveOutcome, NextMove, Pods, State, Transfer};

/// The shortest time between two writes of the progress. Each write causes a decision.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const STOPPING: &str = "waiting for the Pods to stop";
const WITHOUT_TURN: &str = "waiting for other transfers to end; no Pod has been stopped";

impl Decision<'_> {
    /// Keeps checking a transfer that has its place, and says why its hold has not begun.
    pub(super) fn wait_for_hold(&mut self, transfer: &Transfer) -> Result<(), Need> {
        let Some(order) = self.find_order(transfer) else { return self.abandon_transfer() };

        let outcome = match self.check_destination(transfer)? {
            Outcome::Done => match self.find_work_in_move(&order)? {
                Some(obstacle) => return self.fail_transfer(&order, obstacle),
                None => self.find_queue(&order)?.map_or(Outcome::Done, Outcome::Running),
            },
            obstacle => obstacle,
        };
        self.record_outcome(transfer, &order, transfer.attempt.clone(), outcome)
    }

    /// Returns the order of a reserved transfer whose hosts are ready, so that its Pods may stop.
    pub(super) fn find_ready_move(&self, next_move: Option<&NextMove>) -> Result<Option<MoveOrder>, Need> {
        let Some(NextMove::Reserved(transfer)) = next_move else { return Ok(None) };
        if self.intent.drain == Drain::Unknown {
            return Ok(None);
        }
        let Some(order) = self.find_order(transfer) else { return Ok(None) };
        Ok((self.check_destination(transfer)? == Outcome::Done).then_some(order))
    }

    /// Takes the next step of a move that holds the cluster.
    pub(super) fn copy_volumes(&mut self, transfer: &Transfer, hold: &Hold) -> Result<(), Need> {
        let order = self.find_order(transfer);
        let is_order_known = self.intent.drain != Drain::Unknown;
        if is_order_known && order.is_none() {
            return self.abandon_transfer();
        }

        let current = self.continue_hold(hold)?;
        self.plan.next.state = State::Moving { transfer: transfer.clone(), hold: current };
        if self.has_transition() {
            return Ok(());
        }

        // The hold lasts until the hosts have been listed, because only they say whether the move goes on.
        let (Some(order), true) = (order, is_order_known) else {
            self.recheck_after(POLL_INTERVAL);
            return Ok(());
        };

        match self.check_destination(transfer)? {
            Outcome::Done => self.copy_under_hold(transfer, hold, &order),
            obstacle => self.record_outcome(transfer, &order, transfer.attempt.clone(), obstacle),
        }
    }

    fn copy_under_hold(&mut self, transfer: &Transfer, hold: &Hold, order: &MoveOrder) -> Result<(), Need> {
        let record = self.record;
        let has_stopped = match record.hold_status(self.now) {
            Some(HoldStatus::Overdue(obstacle)) => return self.fail_transfer(order, obstacle),
            // After a restore, the state can be older than the Pods on the host.
            Some(HoldStatus::Stopped { .. }) => self.facts.ask(Question::IsHostEmpty)?,
            Some(HoldStatus::Stopping) | None => false,
        };
        if !has_stopped {
            let progress = record.pod_obstacle().unwrap_or(STOPPING).to_owned();
            return self.record_outcome(transfer, order, None, Outcome::Running(progress));
        }

        // Pods may have run between two holds, so each hold copies everything.
        let content = self.facts.content_id.clone().ok_or_else(|| Need::ContentId { hold: hold.id.clone() })?;
        let attempt = format!("{content}-{}", transfer.to);
        match self.facts.outcome(Task::Copy { to: transfer.to.clone(), attempt: attempt.clone() })? {
            Outcome::Done => self.commit_transfer(transfer, hold, order, attempt),
            running @ Outcome::Running(_) => self.record_outcome(transfer, order, Some(attempt), running),
            obstacle => self.record_outcome(transfer, order, transfer.attempt.clone(), obstacle),
        }
    }

    fn commit_transfer(
        &mut self,
        transfer: &Transfer,
        hold: &Hold,
        order: &MoveOrder,
        attempt: String,
    ) -> Result<(), Need> {
        let host = match self.facts.select_host(Some(&transfer.to))? {
            Selection::Host(host) => host,
            Selection::Unpublished(cause) => {
                return self.record_outcome(transfer, order, Some(attempt), Outcome::Stalled(cause));
            }
            Selection::Refused(cause) => return self.fail_transfer(order, Obstacle::Move(cause)),
        };

        let is_requested = order.is_requested();
        let transfer = Transfer { is_requested, attempt: Some(attempt), progress: None, ..transfer.clone() };
        self.depart(host, Cargo::Volumes { transfer, hold: hold.clone() }, order);
        Ok(())
    }

    /// Returns the order that still asks for a transfer.
    fn find_order(&self, transfer: &Transfer) -> Option<MoveOrder> {
        self.intent.move_order(self.record).filter(|order| order.wants(transfer))
    }

    fn check_destination(&self, transfer: &Transfer) -> Result<Outcome, Need> {
        let hosts = self.facts.outcome(Task::CheckHosts { to: transfer.to.clone() })?;
        if hosts != Outcome::Done {
            return Ok(hosts);
        }

        Ok(match self.facts.preview_host(Some(&transfer.to))? {
            Selection::Host(_) => Outcome::Done,
            Selection::Unpublished(cause) => Outcome::Stalled(cause),
            Selection::Refused(cause) => Outcome::Failed(cause),
        })
    }

    /// Says what a transfer waits for before its hold.
    fn find_queue(&self, order: &MoveOrder) -> Result<Option<String>, Need> {
        let power = match self.record.state.pods() {
            Pods::Free(power) => power,
            Pods::HeldForSnapshot(..) | Pods::HeldForMove(_) => {
                return Ok(self.record.holder().as_ref().map(describe_wait));
            }
        };

        let is_next = self.select_holder(power, Some(order))? == Some(Holder::Move);
        let lacks_turn = is_next && self.facts.outcome(Task::TakeTurn)? != Outcome::Done;
        Ok(lacks_turn.then(|| WITHOUT_TURN.to_owned()))
    }

    /// Records the progress of a transfer, or ends it if it has failed or has stalled for too long.
    fn record_outcome(
        &mut self,
        transfer: &Transfer,
        order: &MoveOrder,
        attempt: Option<String>,
        outcome: Outcome,
    ) -> Result<(), Need> {
        let progress = match outcome {
            Outcome::Done => return Ok(()),
            Outcome::Running(progress) => progress,
            Outcome::Stalled(cause) if !self.has_stalled(transfer, &cause) => {
                self.recheck_after(REPORT_INTERVAL);
                cause
            }
            Outcome::Stalled(cause) | Outcome::Failed(cause) => {
                return self.fail_transfer(order, Obstacle::Move(cause));
            }
        };

        let mut next = Transfer { is_requested: order.is_requested(), attempt, ..transfer.clone() };
        if next == *transfer {
            if transfer.progress.as_ref() == Some(&progress) {
                return Ok(());
            }
            if transfer.reported_at.is_some_and(|time| self.now.duration_since(time).unsigned_abs() < REPORT_INTERVAL) {
                self.recheck_after(REPORT_INTERVAL);
                return Ok(());
            }
        }

        next.progress = Some(progress);
        next.reported_at = Some(self.now);
        match &mut self.plan.next.state {
            State::Moving { transfer, .. } => *transfer = next,
            _ => self.set_next_move(Some(NextMove::Reserved(next))),
        }
        Ok(())
    }

    fn has_stalled(&self, transfer: &Transfer, cause: &str) -> bool {
        let is_unchanged = transfer.progress.as_deref() == Some(cause);
        is_unchanged && transfer.reported_at.is_some_and(|since| self.now.duration_since(since) > STALL_TIMEOUT)
    }

    /// Ends a transfer that cannot go on. Once it has stopped the Pods, only a new request or drain starts another.
    fn fail_transfer(&mut self, order: &MoveOrder, obstacle: Obstacle) -> Result<(), Need> {
        self.discard_copies();
        let State::Moving { hold, .. } = &self.record.state else {
            self.reject_move(order, obstacle);
            return Ok(());
        };

        let cause = self.report(obstacle);
        let next_move = match order {
            MoveOrder::Request(target) => {
                self.finish_request(target, MoveOutcome::Failed(cause));
                None
            }
            MoveOrder::Drain(drain) => {
                let cause = format!("{cause}. Its Pods return; to try again, repeat the drain");
                Some(NextMove::FailedDrain { drain: drain.clone(), cause })
            }
        };
        self.release(hold, next_move)
    }

    /// Ends a transfer without recording an outcome, so that a move that is still requested starts again.
    pub(super) fn abandon_transfer(&mut self) -> Result<(), Need> {
        self.discard_copies();
        match &self.record.state {
            State::Moving { hold, .. } => self.release(hold, None),
            _ => {
                self.set_next_move(None);
                Ok(())
            }
        }
    }

    fn discard_copies(&mut self) {
        if let Some(Transfer { to, attempt, .. }) = self.record.state.open_transfer() {
            self.plan.effects.push(Effect::DiscardTransfer { to: to.clone(), attempt: attempt.clone() });
        }
    }
}
