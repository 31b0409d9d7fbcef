//! The states of a virtual cluster.
//!
//! Only one operation has a cluster at a time, and each hold belongs to the operation that contains it. The texts in
//! these types are for the cluster's conditions.

use std::fmt;

use allotment_api::hosts::HostDrain;
use allotment_api::requests::MoveTarget;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Everything that the platform stores about the life cycle of one Cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    pub(crate) state: State,
    /// The last activity. Every replica writes it, so it is no part of the state.
    pub(crate) active_at: Option<Timestamp>,
    /// The value of `spec.moveTo` that has been carried out.
    pub(crate) handled_move: Option<HandledMove>,
    /// The last takeover after which the other hosts have let go of the cluster.
    pub(crate) checked_takeover: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// No operation has the cluster, so its Pods follow its sleep settings.
    Serving { power: Power, next_move: Option<NextMove> },
    /// A snapshot reads the volumes.
    Snapshotting { snapshot: SnapshotId, hold: Hold, next_move: Option<NextMove> },
    /// A move copies the volumes. The Cluster still names the old host, to which the Pods return after a failure.
    Moving { transfer: Transfer, hold: Hold },
    /// The Cluster names the new host, which gets the cluster once the old one has let go of it.
    Leaving(Departure),
}

/// The state of a cluster's Pods and routes while no operation holds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Power {
    Awake {
        kept_by: Option<String>,
    },
    /// The Pods run, while the routes lead to the listener, which finds out whether the cluster has visitors.
    Listening {
        since: Timestamp,
        seen: Activity,
        kept_by: Option<String>,
    },
    Stopping {
        sleep: Sleep,
        obstacle: Option<String>,
    },
    /// The obstacle says why a visit would not wake the cluster.
    Asleep {
        sleep: Sleep,
        obstacle: Option<String>,
    },
    Waking(Wake),
}

/// The signs of life before a sleep. Any other value ends it, so waking compares no clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Activity {
    pub(crate) active_at: Option<Timestamp>,
    /// The request's `wokenAt`.
    pub(crate) woken_at: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sleep {
    /// Whether activity leaves the cluster asleep.
    pub(crate) is_requested: bool,
    pub(crate) seen: Activity,
    /// Set while the routes lead to the listener.
    pub(crate) listening_since: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wake {
    pub(crate) since: Timestamp,
    /// Set while the routes lead to the listener.
    pub(crate) listening_since: Option<Timestamp>,
    /// Set while no route can return to the Pods.
    pub(crate) failure: Option<WakeFailure>,
    /// Why the Pods cannot start.
    pub(crate) obstacle: Option<String>,
}

/// The reason why no route of a waking cluster can return to its Pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WakeFailure {
    /// A quota is full.
    NoRoom,
    /// The Pods fail, or do not become ready.
    NotReady,
}

/// One uninterrupted stop of a cluster's Pods for a transfer of its volumes (docs/adr/volumes.md#the-hold).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    /// A random ID. Pods may have changed the volumes between two holds, so their data must not be mixed.
    pub(crate) id: String,
    pub(crate) since: Timestamp,
    pub(crate) stop: Stop,
    pub(crate) resume: Resume,
}

/// The progress of a hold's Pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    Underway { obstacle: Option<String> },
    Complete,
}

/// The state that a hold has interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resume {
    /// The Pods start again, so they keep their room in the quotas.
    Wake {
        listening_since: Option<Timestamp>,
    },
    Sleep(Sleep),
}

/// One version of a ClusterSnapshot in the namespace of the cluster's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotId {
    pub name: String,
    pub id: String,
}

/// The operation that reads the volumes of a held cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Holder {
    Snapshot(SnapshotId),
    Move,
}

/// A move that has not stopped any Pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextMove {
    /// It waits for this cause, which passes by itself.
    Waiting(String),
    /// A drain tries again until someone removes this cause.
    Blocked(String),
    /// The transfer of this drain has failed. Only other settings start another, because each attempt stops the Pods.
    FailedDrain { drain: HostDrain, cause: String },
    /// It has its place on the new host, and waits for its hold.
    Reserved(Transfer),
}

/// The copy of a moving cluster's volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transfer {
    /// The new host.
    pub(crate) to: String,
    /// Whether the cluster's request asks for the move. Otherwise a drain does.
    pub(crate) is_requested: bool,
    /// The ID of the copies, once the Pods have stopped. Copies with another ID are stale.
    pub(crate) attempt: Option<String>,
    pub(crate) progress: Option<String>,
    /// The time of the last change of `progress`.
    pub(crate) reported_at: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Departure {
    /// The old host.
    pub(crate) from: String,
    pub(crate) cargo: Cargo,
    pub(crate) obstacle: Option<String>,
}

/// The data that a cluster takes to its new host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cargo {
    /// The verified copies of its volumes. The hold lasts, so that no Pod writes to a volume after its copy.
    Volumes { transfer: Transfer, hold: Hold },
    /// No data. The cluster continues with this power.
    Nothing { power: Power },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HandledMove {
    pub(crate) target: MoveTarget,
    pub(crate) outcome: MoveOutcome,
}

/// The end of a move that a request has asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveOutcome {
    Moved,
    /// No Pod has stopped, for this cause.
    Refused(String),
    /// The Pods have stopped and returned, for this cause.
    Failed(String),
}

/// The part of any state that decides whether the Pods run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pods<'a> {
    Free(&'a Power),
    HeldForSnapshot(&'a SnapshotId, &'a Hold),
    HeldForMove(&'a Hold),
}

impl Default for State {
    fn default() -> Self {
        State::Serving { power: Power::AWAKE, next_move: None }
    }
}

impl State {
    pub(crate) fn pods(&self) -> Pods<'_> {
        match self {
            State::Serving { power, .. } => Pods::Free(power),
            State::Snapshotting { snapshot, hold, .. } => Pods::HeldForSnapshot(snapshot, hold),
            State::Moving { hold, .. } => Pods::HeldForMove(hold),
            State::Leaving(departure) => match &departure.cargo {
                Cargo::Volumes { hold, .. } => Pods::HeldForMove(hold),
                Cargo::Nothing { power } => Pods::Free(power),
            },
        }
    }

    pub(crate) fn next_move(&self) -> Option<&NextMove> {
        match self {
            State::Serving { next_move, .. } | State::Snapshotting { next_move, .. } => next_move.as_ref(),
            State::Moving { .. } | State::Leaving(_) => None,
        }
    }

    /// Returns the transfer to a host that the Cluster does not name yet.
    pub(crate) fn open_transfer(&self) -> Option<&Transfer> {
        match (self, self.next_move()) {
            (State::Moving { transfer, .. }, _) | (_, Some(NextMove::Reserved(transfer))) => Some(transfer),
            _ => None,
        }
    }
}

impl Power {
    pub(crate) const AWAKE: Power = Power::Awake { kept_by: None };

    /// Returns the sleep that stops the Pods.
    pub(crate) fn sleep(&self) -> Option<&Sleep> {
        match self {
            Power::Stopping { sleep, .. } | Power::Asleep { sleep, .. } => Some(sleep),
            Power::Awake { .. } | Power::Listening { .. } | Power::Waking(_) => None,
        }
    }

    pub(crate) fn listening_since(&self) -> Option<Timestamp> {
        match self {
            Power::Awake { .. } => None,
            Power::Listening { since, .. } => Some(*since),
            Power::Stopping { sleep, .. } | Power::Asleep { sleep, .. } => sleep.listening_since,
            Power::Waking(wake) => wake.listening_since,
        }
    }
}

impl Wake {
    pub(crate) fn new(since: Timestamp, listening_since: Option<Timestamp>) -> Self {
        Wake { since, listening_since, failure: None, obstacle: None }
    }
}

impl Hold {
    /// Returns the power with which the cluster continues if the hold ends at `now`.
    pub(crate) fn release(&self, now: Timestamp) -> Power {
        match (self.resume, &self.stop) {
            (Resume::Wake { listening_since }, _) => Power::Waking(Wake::new(now, listening_since)),
            (Resume::Sleep(sleep), Stop::Underway { obstacle }) => {
                Power::Stopping { sleep, obstacle: obstacle.clone() }
            }
            (Resume::Sleep(sleep), Stop::Complete) => Power::Asleep { sleep, obstacle: None },
        }
    }

    pub(crate) fn keeps_room(&self) -> bool {
        matches!(self.resume, Resume::Wake { .. })
    }

    pub(crate) fn listening_since(&self) -> Option<Timestamp> {
        match self.resume {
            Resume::Wake { listening_since } => listening_since,
            Resume::Sleep(sleep) => sleep.listening_since,
        }
    }
}

impl<'a> Pods<'a> {
    pub(crate) fn hold(self) -> Option<&'a Hold> {
        match self {
            Pods::Free(_) => None,
            Pods::HeldForSnapshot(_, hold) | Pods::HeldForMove(hold) => Some(hold),
        }
    }

    /// Returns the sleep of the cluster, also if a hold has interrupted it.
    pub(crate) fn sleep(self) -> Option<&'a Sleep> {
        match self {
            Pods::Free(power) => power.sleep(),
            Pods::HeldForSnapshot(_, hold) | Pods::HeldForMove(hold) => match &hold.resume {
                Resume::Wake { .. } => None,
                Resume::Sleep(sleep) => Some(sleep),
            },
        }
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Holder::Snapshot(snapshot) => write!(formatter, "snapshot {}", snapshot.name),
            Holder::Move => formatter.write_str("a move to another host"),
        }
    }
}
