//! The questions that other code asks about a cluster's state.

use allotment_api::requests::MoveTarget;
use jiff::{SignedDuration, Timestamp};

use crate::decide::READINESS_TIMEOUT;
use crate::intent::SleepPolicy;
use crate::obstacle::Obstacle;
use crate::state::{Cargo, Hold, Holder, MoveOutcome, NextMove, Pods, Power, Record, Sleep, State, Stop, Transfer};

/// The time in which the Pods of a hold must stop. One Pod on a broken node must not keep the others stopped.
const STOP_TIMEOUT: SignedDuration = SignedDuration::from_mins(15);

/// The progress of a cluster's Pods in a sleep or a hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Phase {
    #[default]
    Awake,
    Stopping,
    Asleep,
    Waking,
}

/// The Pods that must not run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StoppedPods {
    #[default]
    None,
    /// Only a snapshot reads the volumes, so the other Pods keep running.
    WithClaims,
    All,
}

/// A value that changes whenever the syncer may have to stop or start a Pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodOrders {
    phase: Phase,
    sleep: Option<Sleep>,
    hold: Option<String>,
    woken_since: Option<Timestamp>,
}

/// The hold of a cluster, as its holder sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HoldStatus<'a> {
    Stopping,
    /// The Pods have had their time to stop.
    Overdue(Obstacle),
    /// Data that was read under a hold with another ID may be outdated.
    Stopped {
        id: &'a str,
    },
}

/// The move of a cluster. The texts name causes and fixes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStatus<'a> {
    /// The move has not started, for a cause that passes by itself.
    Waiting(&'a str),
    /// A drain cannot move the cluster.
    Blocked(&'a str),
    /// The volumes are on their way to the host `to`. They are being copied once the Pods have stopped.
    Transferring { to: &'a str, is_requested: bool, has_stopped: bool, progress: Option<&'a str> },
    /// The Cluster names its new host, and the old one lets go of it.
    Leaving { from: &'a str, is_requested: bool, has_volumes: bool, obstacle: Option<&'a str> },
}

impl PodOrders {
    /// Returns whether every Pod must be reconciled to get from `previous` to these orders.
    pub fn concern_all_pods(&self, previous: &PodOrders) -> bool {
        // One reconcile can pass through a stop or a wake, if no Pod delays it.
        let is_underway = matches!(self.phase, Phase::Stopping | Phase::Waking);
        self != previous && (is_underway || self.stops_pods() != previous.stops_pods())
    }

    fn stops_pods(&self) -> bool {
        matches!(self.phase, Phase::Stopping | Phase::Asleep)
    }
}

impl StoppedPods {
    /// Returns whether a Pod is among them.
    pub fn includes(self, mounts_claim: bool) -> bool {
        match self {
            StoppedPods::None => false,
            StoppedPods::WithClaims => mounts_claim,
            StoppedPods::All => true,
        }
    }
}

impl Record {
    pub fn phase(&self) -> Phase {
        match self.state.pods() {
            Pods::Free(Power::Awake { .. } | Power::Listening { .. }) => Phase::Awake,
            Pods::Free(Power::Stopping { .. }) => Phase::Stopping,
            Pods::Free(Power::Asleep { .. }) => Phase::Asleep,
            Pods::Free(Power::Waking(_)) => Phase::Waking,
            Pods::HeldForSnapshot(_, hold) | Pods::HeldForMove(hold) => match hold.stop {
                Stop::Underway { .. } => Phase::Stopping,
                Stop::Complete => Phase::Asleep,
            },
        }
    }

    pub fn stopped_pods(&self) -> StoppedPods {
        match self.state.pods() {
            Pods::Free(power) if power.sleep().is_none() => StoppedPods::None,
            Pods::HeldForSnapshot(_, hold) if hold.keeps_room() => StoppedPods::WithClaims,
            Pods::Free(_) | Pods::HeldForSnapshot(..) | Pods::HeldForMove(_) => StoppedPods::All,
        }
    }

    /// Returns whether a sleep or a hold stops any of the Pods.
    pub fn is_stopped(&self) -> bool {
        self.stopped_pods() != StoppedPods::None
    }

    /// Returns whether the Pods stop only for a hold, and therefore keep their room in the quotas.
    pub fn keeps_room(&self) -> bool {
        self.state.pods().hold().is_some_and(Hold::keeps_room)
    }

    pub fn pod_orders(&self) -> PodOrders {
        let pods = self.state.pods();
        PodOrders {
            phase: self.phase(),
            sleep: pods.sleep().map(|sleep| Sleep { listening_since: None, ..*sleep }),
            hold: pods.hold().map(|hold| hold.id.clone()),
            woken_since: self.waking_since(),
        }
    }

    /// Returns whether the cluster sleeps until someone asks it to wake.
    pub fn is_sleep_requested(&self) -> bool {
        self.state.pods().sleep().is_some_and(|sleep| sleep.is_requested)
    }

    /// Returns the start of the wake that is underway.
    pub fn waking_since(&self) -> Option<Timestamp> {
        match self.state.pods() {
            Pods::Free(Power::Waking(wake)) => Some(wake.since),
            _ => None,
        }
    }

    /// Returns whether a Pod that runs to completion must wait for the Pods that were ready before the sleep or the hold.
    pub fn holds_back_jobs(&self, now: Timestamp) -> bool {
        self.waking_since().is_some_and(|since| now.duration_since(since).unsigned_abs() < READINESS_TIMEOUT)
    }

    /// Says why the cluster stays awake, why its Pods do not stop or start, or why no visit would wake it.
    pub fn pod_obstacle(&self) -> Option<&str> {
        let obstacle = match self.state.pods() {
            Pods::Free(Power::Awake { kept_by } | Power::Listening { kept_by, .. }) => kept_by,
            Pods::Free(Power::Stopping { obstacle, .. } | Power::Asleep { obstacle, .. }) => obstacle,
            Pods::Free(Power::Waking(wake)) => &wake.obstacle,
            Pods::HeldForSnapshot(_, hold) | Pods::HeldForMove(hold) => match &hold.stop {
                Stop::Underway { obstacle } => obstacle,
                Stop::Complete => &None,
            },
        };
        obstacle.as_deref()
    }

    /// Returns the time since which the cluster's routes lead to the listener for visits, if they do.
    pub fn listening_since(&self) -> Option<Timestamp> {
        match self.state.pods() {
            Pods::Free(power) => power.listening_since(),
            Pods::HeldForSnapshot(_, hold) | Pods::HeldForMove(hold) => hold.listening_since(),
        }
    }

    /// Returns whether the cluster sleeps with its routes at the listener. A hold of an awake cluster does not count.
    pub fn awaits_visit(&self) -> bool {
        self.state.pods().sleep().is_some_and(|sleep| sleep.listening_since.is_some())
    }

    /// Returns the last recorded activity.
    pub fn active_at(&self) -> Option<Timestamp> {
        self.active_at
    }

    /// Returns whether the recorded activity is too old to stand for an activity at `now`.
    pub fn is_report_due(&self, policy: &SleepPolicy, now: Timestamp) -> bool {
        let pods = self.state.pods();
        let seen = match pods {
            Pods::Free(Power::Listening { seen, .. }) => Some(seen),
            _ => pods.sleep().map(|sleep| &sleep.seen),
        };
        // Any other value than the one that the state has seen ends it.
        if let Some(seen) = seen {
            return seen.active_at == self.active_at;
        }
        self.active_at.is_some_and(|last| now.duration_since(last).unsigned_abs() >= policy.report_interval())
    }

    /// Returns the operation that keeps the Pods stopped for a transfer.
    pub fn holder(&self) -> Option<Holder> {
        match self.state.pods() {
            Pods::Free(_) => None,
            Pods::HeldForSnapshot(snapshot, _) => Some(Holder::Snapshot(snapshot.clone())),
            Pods::HeldForMove(_) => Some(Holder::Move),
        }
    }

    /// Returns how far the hold of [`Self::holder`] is.
    pub fn hold_status(&self, now: Timestamp) -> Option<HoldStatus<'_>> {
        let hold = self.state.pods().hold()?;
        Some(match hold.stop {
            Stop::Complete => HoldStatus::Stopped { id: &hold.id },
            Stop::Underway { .. } if now.duration_since(hold.since) > STOP_TIMEOUT => {
                HoldStatus::Overdue(Obstacle::StopTimeout(STOP_TIMEOUT.as_mins()))
            }
            Stop::Underway { .. } => HoldStatus::Stopping,
        })
    }

    pub fn move_status(&self) -> Option<MoveStatus<'_>> {
        match &self.state {
            State::Serving { next_move, .. } | State::Snapshotting { next_move, .. } => {
                Some(match next_move.as_ref()? {
                    NextMove::Waiting(cause) => MoveStatus::Waiting(cause),
                    NextMove::Blocked(cause) | NextMove::FailedDrain { cause, .. } => MoveStatus::Blocked(cause),
                    NextMove::Reserved(transfer) => transfer.status(),
                })
            }
            State::Moving { transfer, .. } => Some(transfer.status()),
            State::Leaving(departure) => {
                let transfer = match &departure.cargo {
                    Cargo::Volumes { transfer, .. } => Some(transfer),
                    Cargo::Nothing { .. } => None,
                };
                Some(MoveStatus::Leaving {
                    from: &departure.from,
                    is_requested: transfer.is_some_and(|transfer| transfer.is_requested),
                    has_volumes: transfer.is_some(),
                    obstacle: departure.obstacle.as_deref(),
                })
            }
        }
    }

    /// Returns how the move to `target` has ended, or `None` if it has not.
    pub fn move_outcome(&self, target: &MoveTarget) -> Option<&MoveOutcome> {
        let handled = self.handled_move.as_ref().filter(|handled| handled.target == *target)?;
        Some(&handled.outcome)
    }
}

impl Transfer {
    fn status(&self) -> MoveStatus<'_> {
        MoveStatus::Transferring {
            to: &self.to,
            is_requested: self.is_requested,
            has_stopped: self.attempt.is_some(),
            progress: self.progress.as_deref(),
        }
    }
}
