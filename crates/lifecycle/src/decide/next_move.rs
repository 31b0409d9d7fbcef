//! Checks a move, and takes its place on the new host, before any Pod stops (docs/adr/virtual-clusters.md#moves).

use std::time::Duration;

use allotment_api::hosts::HostDrain;
use allotment_api::requests::{ClusterProviderRef, MoveTarget};

use super::{Decision, POLL_INTERVAL, RECHECK_INTERVAL};
use crate::facts::{HostHealth, Need, Outcome, Question, Search, Selection, Task};
use crate::intent::{Drain, MoveOrder, RequestedMove};
use crate::obstacle::Obstacle;
use crate::state::{Cargo, HandledMove, Holder, MoveOutcome, NextMove, Pods, State, Transfer};

/// The interval while a move waits for something that passes by itself.
const WAIT_INTERVAL: Duration = Duration::from_secs(2);
const BUSY: &str = "waiting until the volumes of other clusters are copied";

/// The result of the checks of a move.
enum Start {
    /// The cluster can go to this host without its volumes.
    Leave(ClusterProviderRef),
    /// The volumes can be copied to this host.
    Reserve(String),
    /// The move cannot start, for a cause that passes by itself.
    Wait(String),
    /// The move starts as soon as the hosts have passed their trials.
    Prepare(String),
    Reject(Obstacle),
}

impl Decision<'_> {
    /// Keeps the record of the last requested move in step with the request.
    pub(super) fn update_handled_move(&mut self) {
        let intent = self.intent;
        // The same value counts as a new one once the field has been removed.
        if intent.requested_move == RequestedMove::Unset {
            self.plan.next.handled_move = None;
        }

        // Without a record, the cluster would return here after a later drain.
        if let Some(target) = intent.pending_target(self.record)
            && target.host == intent.host
        {
            self.finish_request(target, MoveOutcome::Moved);
        }
    }

    /// Takes the next step of a move that does not hold the cluster.
    pub(super) fn prepare_move(&mut self) -> Result<(), Need> {
        let (record, intent) = (self.record, self.intent);
        if intent.drain == Drain::Unknown {
            if record.state.next_move().is_some() || intent.pending_target(record).is_some() {
                self.recheck_after(POLL_INTERVAL);
            }
            return Ok(());
        }
        if let Some(NextMove::Reserved(transfer)) = record.state.next_move() {
            return self.wait_for_hold(transfer);
        }

        let Some(order) = intent.move_order(record) else {
            if !intent.has_drain_failed(record) {
                self.set_next_move(None);
            }
            return Ok(());
        };
        let start = self.check_move(&order)?;

        // The tenant can still move a cluster that the drain cannot move.
        if let (MoveOrder::Drain(_), Start::Reject(_), Some(target)) = (&order, &start, intent.pending_target(record)) {
            let order = MoveOrder::Request(target.clone());
            let start = self.check_move(&order)?;
            self.start_move(&order, start);
            return Ok(());
        }
        self.start_move(&order, start);
        Ok(())
    }

    fn start_move(&mut self, order: &MoveOrder, start: Start) {
        match start {
            Start::Leave(host) => {
                let power = match self.record.state.pods() {
                    Pods::Free(power) => power.clone(),
                    // Only a lost host lets a move overtake a snapshot, whose data is gone with it.
                    Pods::HeldForSnapshot(_, hold) | Pods::HeldForMove(hold) => hold.release(self.now),
                };
                self.depart(host, Cargo::Nothing { power }, order);
            }
            Start::Reserve(to) => {
                let is_requested = order.is_requested();
                let transfer = Transfer { to, is_requested, attempt: None, progress: None, reported_at: None };
                self.set_next_move(Some(NextMove::Reserved(transfer)));
            }
            // A waiting request would hide the drain's obstacle from the administrator.
            Start::Wait(cause) if order.is_requested() && self.intent.drain().is_some() => {
                self.reject_move(order, Obstacle::DrainFirst(cause));
            }
            Start::Wait(cause) | Start::Prepare(cause) => {
                self.recheck_after(WAIT_INTERVAL);
                self.set_next_move(Some(NextMove::Waiting(cause)));
            }
            Start::Reject(obstacle) => self.reject_move(order, obstacle),
        }
    }

    /// Records why a move has stopped no Pod. A drain tries again, and a request does not.
    pub(super) fn reject_move(&mut self, order: &MoveOrder, obstacle: Obstacle) {
        let cause = self.report(obstacle);
        self.recheck_after(RECHECK_INTERVAL);

        let MoveOrder::Request(target) = order else { return self.set_next_move(Some(NextMove::Blocked(cause))) };
        self.finish_request(target, MoveOutcome::Refused(cause));

        // A drain that has failed must not stop the Pods again because of this refusal.
        let is_of_drain =
            matches!(self.record.state.next_move(), Some(NextMove::Blocked(_) | NextMove::FailedDrain { .. }));
        if !is_of_drain {
            self.set_next_move(None);
        }
    }

    pub(super) fn finish_request(&mut self, target: &MoveTarget, outcome: MoveOutcome) {
        self.plan.next.handled_move = Some(HandledMove { target: target.clone(), outcome });
    }

    pub(super) fn set_next_move(&mut self, new: Option<NextMove>) {
        if let State::Serving { next_move, .. } | State::Snapshotting { next_move, .. } = &mut self.plan.next.state {
            *next_move = new;
        }
    }

    fn check_move(&self, order: &MoveOrder) -> Result<Start, Need> {
        match order {
            MoveOrder::Drain(drain) if !order.has_volumes() => self.check_departure(order, drain),
            _ => self.check_transfer(order),
        }
    }

    /// Checks a move that leaves the content of the volumes behind.
    fn check_departure(&self, order: &MoveOrder, drain: &HostDrain) -> Result<Start, Need> {
        if !drain.host_is_lost
            && let Some(obstacle) = self.check_old_host()?
        {
            return Ok(obstacle);
        }

        let to = match self.facts.preview_host(drain.to.as_deref())? {
            Selection::Host(host) => host.profile,
            Selection::Unpublished(cause) | Selection::Refused(cause) => {
                return Ok(Start::Reject(Obstacle::Move(cause)));
            }
        };
        if let Some(obstacle) = self.check(Task::AcceptVolumes { to: to.clone(), drain: drain.clone() })? {
            return Ok(obstacle);
        }

        // The Jobs of a lost host never report their end.
        if !drain.host_is_lost
            && let Some(obstacle) = self.find_work_in_move(order)?
        {
            return Ok(Start::Reject(obstacle));
        }

        let host = self.confirm_host(drain.to.as_deref(), &to)?;
        Ok(host.map_or_else(|| describe_lost_place(&to), Start::Leave))
    }

    /// Repeats the selection, which another cluster can have changed during the checks. Other moves wait from here on.
    fn confirm_host(&self, named: Option<&str>, checked: &str) -> Result<Option<ClusterProviderRef>, Need> {
        let Selection::Host(host) = self.facts.select_host(named)? else { return Ok(None) };
        Ok((host.profile == checked).then_some(host))
    }

    /// The old host must stop the Pods and keep the volumes, even if the cluster may go on without them.
    fn check_old_host(&self) -> Result<Option<Start>, Need> {
        let host = &self.intent.host;
        let health = self.facts.health_of(host)?;
        if matches!(health, HostHealth::Lost | HostHealth::Down) {
            return Ok(Some(Start::Reject(Obstacle::OldHostDown(host.clone()))));
        }

        if let Some(request) = self.intent.snapshots.first() {
            return Ok(Some(Start::Wait(describe_wait(&Holder::Snapshot(request.snapshot.clone())))));
        }
        if health == HostHealth::Connecting {
            return Ok(Some(Start::Wait(format!("host {host} is being checked"))));
        }
        Ok(self.facts.find(Search::Loss)?.map(|loss| Start::Reject(Obstacle::Loss(loss))))
    }

    /// Checks everything that can be known before the Pods stop.
    fn check_transfer(&self, order: &MoveOrder) -> Result<Start, Need> {
        if !order.is_requested() && self.facts.ask(Question::IsDrainBusy)? {
            return Ok(Start::Wait(BUSY.to_owned()));
        }
        // A host that is still being checked has no profile yet, so the selection would refuse it.
        if let Some(host) = order.host()
            && let Some(obstacle) = self.check(Task::CheckHost { host: host.to_owned() })?
        {
            return Ok(obstacle);
        }

        let to = match self.facts.preview_host(order.host())? {
            Selection::Host(host) => host.profile,
            Selection::Unpublished(cause) | Selection::Refused(cause) => {
                return Ok(Start::Reject(Obstacle::Move(cause)));
            }
        };
        if let Some(obstacle) = self.check(Task::CheckTransfer { to: to.clone() })? {
            return Ok(obstacle);
        }
        if let Some(obstacle) = self.find_work_in_move(order)? {
            return Ok(Start::Reject(obstacle));
        }

        match self.check(Task::Trial { to: to.clone(), order: order.clone() })? {
            Some(Start::Wait(cause)) => Ok(Start::Prepare(cause)),
            Some(obstacle) => Ok(obstacle),
            None => self.take_place(to, order),
        }
    }

    fn take_place(&self, to: String, order: &MoveOrder) -> Result<Start, Need> {
        // A cluster that waits for its team's turn must not take one of the drain's slots.
        if !order.is_requested() && self.facts.outcome(Task::TakeTurn)? != Outcome::Done {
            return Ok(Start::Wait(BUSY.to_owned()));
        }

        if self.confirm_host(order.host(), &to)?.is_none() {
            return Ok(describe_lost_place(&to));
        }
        Ok(Start::Reserve(to))
    }

    /// Names the work that the move would make fail. A snapshot's hold has its own check.
    pub(super) fn find_work_in_move(&self, order: &MoveOrder) -> Result<Option<Obstacle>, Need> {
        let Pods::Free(power) = self.record.state.pods() else { return Ok(None) };
        if order.interrupts_jobs() {
            return Ok(None);
        }
        Ok(self.find_running_work(power, &Holder::Move)?.map(Obstacle::WorkInMove))
    }

    /// Returns `None` if the task is done.
    fn check(&self, task: Task) -> Result<Option<Start>, Need> {
        Ok(match self.facts.outcome(task)? {
            Outcome::Done => None,
            Outcome::Running(cause) | Outcome::Stalled(cause) => Some(Start::Wait(cause)),
            Outcome::Failed(cause) => Some(Start::Reject(Obstacle::Move(cause))),
        })
    }
}

pub(super) fn describe_wait(holder: &Holder) -> String {
    format!("waiting until {holder} has copied the volumes")
}

fn describe_lost_place(host: &str) -> Start {
    Start::Prepare(format!("another cluster has changed the choice of host {host}"))
}
