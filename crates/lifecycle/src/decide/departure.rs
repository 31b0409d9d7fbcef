//! Takes a cluster off its old host (docs/adr/virtual-clusters.md#moves).
//!
//! One write names the new host and records the old one. No syncer has the cluster until the old host has stopped its
//! Pods, so they never run twice.

use allotment_api::requests::ClusterProviderRef;

use super::{Decision, POLL_INTERVAL, RECHECK_INTERVAL};
use crate::facts::{Custody, HostHealth, Need, Outcome, Task};
use crate::intent::MoveOrder;
use crate::obstacle::Obstacle;
use crate::plan::{Effect, Handover};
use crate::state::{Cargo, Departure, MoveOutcome, State};

/// The progress of a departure in one decision.
enum Progress {
    Complete,
    Underway,
    Blocked(Obstacle),
}

impl Decision<'_> {
    /// Makes the transition that names the new host.
    pub(super) fn depart(&mut self, host: ClusterProviderRef, cargo: Cargo, order: &MoveOrder) {
        self.plan.new_host = Some(host);
        self.plan.next.state = State::Leaving(Departure { from: self.intent.host.clone(), cargo, obstacle: None });
        if let MoveOrder::Request(target) = order {
            self.finish_request(target, MoveOutcome::Moved);
        }
    }

    pub(super) fn leave(&mut self, departure: &Departure) -> Result<(), Need> {
        let obstacle = match self.advance(departure)? {
            Progress::Complete => return self.arrive(&departure.cargo),
            Progress::Underway => {
                self.recheck_after(POLL_INTERVAL);
                None
            }
            Progress::Blocked(obstacle) => {
                self.recheck_after(RECHECK_INTERVAL);
                Some(self.report(obstacle))
            }
        };

        // A backup from this state still shows the Pods on the old host, which the original platform goes on to stop.
        if self.facts.custody.ok_or(Need::Custody)? == Custody::Taken {
            self.plan.effects.push(Effect::MarkPodsUnknown);
        }

        let has_volumes = matches!(departure.cargo, Cargo::Volumes { .. });
        self.plan.effects.push(if has_volumes { Effect::KeepTurn } else { Effect::ReleaseTurn });
        self.plan.handover = Handover::Withdraw;
        self.plan.next.state = State::Leaving(Departure { obstacle, ..departure.clone() });
        Ok(())
    }

    fn advance(&self, departure: &Departure) -> Result<Progress, Need> {
        let from = &departure.from;
        if let Cargo::Volumes { transfer, .. } = &departure.cargo
            && let Some(unfinished) =
                self.perform(Task::Receive { attempt: transfer.attempt.clone().unwrap_or_default() })?
        {
            return Ok(unfinished);
        }

        let asks_host = match (self.facts.health_of(from)?, &departure.cargo) {
            (HostHealth::Connecting | HostHealth::Ready, _) => true,
            // The Pods had stopped before the volumes were copied, so the old host is no longer needed.
            (HostHealth::Lost, _) | (HostHealth::Down, Cargo::Volumes { .. }) => false,
            (HostHealth::Down, Cargo::Nothing { .. }) => {
                return Ok(Progress::Blocked(Obstacle::OldHostDown(from.clone())));
            }
        };
        if let Some(unfinished) = self.perform(Task::Vacate { from: from.clone(), asks_host })? {
            return Ok(unfinished);
        }

        Ok(self.perform(Task::Forget { from: from.clone() })?.unwrap_or(Progress::Complete))
    }

    /// Returns `None` if the task is done.
    fn perform(&self, task: Task) -> Result<Option<Progress>, Need> {
        Ok(match self.facts.outcome(task)? {
            Outcome::Done => None,
            Outcome::Running(_) | Outcome::Stalled(_) => Some(Progress::Underway),
            Outcome::Failed(cause) => Some(Progress::Blocked(Obstacle::Move(cause))),
        })
    }

    fn arrive(&mut self, cargo: &Cargo) -> Result<(), Need> {
        match cargo {
            Cargo::Volumes { hold, .. } => self.release(hold, None),
            Cargo::Nothing { power } => self.serve_requests(power, None),
        }
    }
}
