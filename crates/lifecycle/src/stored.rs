//! The annotations of a Cluster in which its [`Record`] is stored.
//!
//! The Pods and the move each have an annotation, so an administrator can remove a damaged one without losing the
//! other. Every combination of their values therefore reads as a state, although a transition writes both at once.

use std::collections::BTreeMap;

use allotment_api::hosts::HostDrain;
use allotment_api::names::{ACTIVE_AT, HANDLED_MOVE, MOVE, SLEEP, TAKEOVER_CHECKED};
use allotment_api::requests::Cluster;
use allotment_api::state::{self, DamagedState};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::questions::Phase;
use crate::state::{
    Activity, Cargo, Departure, Hold, Holder, NextMove, Pods, Power, Record, Resume, Sleep, State, Stop, Transfer,
    Wake, WakeFailure,
};

/// The hosts that have a part of a Cluster, beside the one that it names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Whereabouts {
    /// The host that the Cluster is leaving.
    pub origin: Option<String>,
    /// The host that gets its volumes, for as long as the Cluster names the old one.
    pub destination: Option<String>,
}

/// The value of the annotation [`SLEEP`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StoredPods {
    phase: Phase,
    is_requested: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacle: Option<String>,
    /// The last activity before a sleep, or the start of a wake.
    #[serde(skip_serializing_if = "Option::is_none")]
    active_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    woken_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<StoredHold>,
    #[serde(skip_serializing_if = "Option::is_none")]
    listening_since: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<WakeFailure>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredHold {
    holder: Holder,
    id: String,
    since: Timestamp,
    was_asleep: bool,
}

/// The value of the annotation [`MOVE`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StoredMove {
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    obstacle: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transfer: Option<StoredTransfer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_drain: Option<HostDrain>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredTransfer {
    to: String,
    is_requested: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    attempt: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reported_at: Option<Timestamp>,
}

impl Record {
    /// Reads the record of a Cluster.
    ///
    /// # Errors
    /// Fails if an annotation does not parse. Nothing may then stop or start a Pod.
    pub fn of(cluster: &Cluster) -> Result<Self, DamagedState> {
        let metadata = &cluster.metadata;
        let pods: StoredPods = state::read(metadata, SLEEP)?;
        let moving: StoredMove = state::read(metadata, MOVE)?;

        Ok(Record {
            state: decode(&pods, moving),
            active_at: state::read_time(metadata, ACTIVE_AT)?,
            handled_move: state::read(metadata, HANDLED_MOVE)?,
            checked_takeover: metadata.annotations.as_ref().and_then(|all| all.get(TAKEOVER_CHECKED)).cloned(),
        })
    }

    /// Returns the annotations that store the record. Those with the value `None` must not exist.
    pub fn annotations(&self) -> BTreeMap<&'static str, Option<String>> {
        BTreeMap::from([
            (SLEEP, render(&StoredPods::of(self))),
            (MOVE, render(&StoredMove::of(&self.state))),
            (ACTIVE_AT, self.active_at.map(|time| time.to_string())),
            (HANDLED_MOVE, render(&self.handled_move)),
            (TAKEOVER_CHECKED, self.checked_takeover.clone()),
        ])
    }
}

impl Whereabouts {
    /// Reads the hosts of a Cluster, whatever the state of its Pods is.
    ///
    /// # Errors
    /// Fails if the record of the move does not parse. Any host may then have a part of the Cluster.
    pub fn of(cluster: &Cluster) -> Result<Self, DamagedState> {
        let moving: StoredMove = state::read(&cluster.metadata, MOVE)?;
        Ok(match moving.from {
            Some(origin) => Whereabouts { origin: Some(origin), destination: None },
            None => Whereabouts { origin: None, destination: moving.transfer.map(|transfer| transfer.to) },
        })
    }

    /// Returns the hosts that are known. It is for indexes, whereas an action needs [`Self::of`].
    pub fn known(cluster: &Cluster) -> Self {
        Whereabouts::of(cluster).unwrap_or_default()
    }
}

/// A default value needs no annotation.
fn render<T: Default + PartialEq + Serialize>(value: &T) -> Option<String> {
    if *value == T::default() {
        return None;
    }
    serde_json::to_string(value).ok()
}

fn decode(pods: &StoredPods, moving: StoredMove) -> State {
    let transfer = moving.transfer();
    if let Some(from) = moving.from {
        let cargo = match transfer {
            Some(transfer) => Cargo::Volumes { hold: pods.hold_of_arrival(&transfer), transfer },
            None => Cargo::Nothing { power: pods.power() },
        };
        return State::Leaving(Departure { from, cargo, obstacle: moving.obstacle });
    }

    match (pods.hold(), transfer) {
        (Some((Holder::Move, hold)), Some(transfer)) => State::Moving { transfer, hold },
        (Some((Holder::Snapshot(snapshot), hold)), _) => {
            State::Snapshotting { snapshot, hold, next_move: moving.next_move() }
        }
        _ => State::Serving { power: pods.power(), next_move: moving.next_move() },
    }
}

impl StoredPods {
    fn of(record: &Record) -> Self {
        let pods = record.state.pods();
        let mut stored = StoredPods {
            phase: record.phase(),
            is_requested: record.is_sleep_requested(),
            obstacle: record.pod_obstacle().map(str::to_owned),
            listening_since: record.listening_since(),
            ..StoredPods::default()
        };

        if let Some(sleep) = pods.sleep() {
            stored.set_seen(sleep.seen);
        }
        if let (Some(holder), Some(hold)) = (record.holder(), pods.hold()) {
            let was_asleep = !hold.keeps_room();
            stored.hold = Some(StoredHold { holder, id: hold.id.clone(), since: hold.since, was_asleep });
        }
        match pods {
            Pods::Free(Power::Listening { seen, .. }) => stored.set_seen(*seen),
            Pods::Free(Power::Waking(wake)) => {
                stored.active_at = Some(wake.since);
                stored.failure = wake.failure;
            }
            _ => {}
        }
        stored
    }

    fn set_seen(&mut self, seen: Activity) {
        self.active_at = seen.active_at;
        self.woken_at = seen.woken_at;
    }

    fn seen(&self) -> Activity {
        Activity { active_at: self.active_at, woken_at: self.woken_at }
    }

    fn sleep(&self) -> Sleep {
        Sleep { is_requested: self.is_requested, seen: self.seen(), listening_since: self.listening_since }
    }

    /// Returns the power of a cluster that no operation holds. A hold without its operation has ended.
    fn power(&self) -> Power {
        if let Some((_, hold)) = self.hold() {
            return hold.release(hold.since);
        }

        let obstacle = self.obstacle.clone();
        match (self.phase, self.listening_since) {
            (Phase::Awake, None) => Power::Awake { kept_by: obstacle },
            (Phase::Awake, Some(since)) => Power::Listening { since, seen: self.seen(), kept_by: obstacle },
            (Phase::Stopping, _) => Power::Stopping { sleep: self.sleep(), obstacle },
            (Phase::Asleep, _) => Power::Asleep { sleep: self.sleep(), obstacle },
            (Phase::Waking, listening_since) => {
                let since = self.active_at.unwrap_or_default();
                Power::Waking(Wake { since, listening_since, failure: self.failure, obstacle })
            }
        }
    }

    fn hold(&self) -> Option<(Holder, Hold)> {
        let stored = self.hold.as_ref()?;
        let stop = match self.phase {
            Phase::Asleep => Stop::Complete,
            _ => Stop::Underway { obstacle: self.obstacle.clone() },
        };
        let resume = if stored.was_asleep {
            Resume::Sleep(self.sleep())
        } else {
            Resume::Wake { listening_since: self.listening_since }
        };
        Some((stored.holder.clone(), Hold { id: stored.id.clone(), since: stored.since, stop, resume }))
    }

    /// The copies of a transfer must arrive even if an administrator has removed the annotation with its hold.
    fn hold_of_arrival(&self, transfer: &Transfer) -> Hold {
        if let Some((_, hold)) = self.hold() {
            return hold;
        }
        Hold {
            id: transfer.attempt.clone().unwrap_or_default(),
            since: transfer.reported_at.unwrap_or_default(),
            stop: Stop::Complete,
            resume: Resume::Wake { listening_since: None },
        }
    }
}

impl StoredMove {
    fn of(state: &State) -> Self {
        match state {
            State::Serving { next_move, .. } | State::Snapshotting { next_move, .. } => {
                next_move.as_ref().map(StoredMove::of_next_move).unwrap_or_default()
            }
            State::Moving { transfer, .. } => StoredMove::of_transfer(transfer),
            State::Leaving(Departure { from, cargo, obstacle }) => {
                let stored = match cargo {
                    Cargo::Volumes { transfer, .. } => StoredMove::of_transfer(transfer),
                    Cargo::Nothing { .. } => StoredMove::default(),
                };
                StoredMove { from: Some(from.clone()), obstacle: obstacle.clone(), ..stored }
            }
        }
    }

    fn of_next_move(next_move: &NextMove) -> Self {
        let none = StoredMove::default();
        match next_move.clone() {
            NextMove::Waiting(cause) => StoredMove { progress: Some(cause), ..none },
            NextMove::Blocked(cause) => StoredMove { obstacle: Some(cause), ..none },
            NextMove::FailedDrain { drain, cause } => {
                StoredMove { obstacle: Some(cause), failed_drain: Some(drain), ..none }
            }
            NextMove::Reserved(transfer) => StoredMove::of_transfer(&transfer),
        }
    }

    fn of_transfer(transfer: &Transfer) -> Self {
        let Transfer { to, is_requested, attempt, progress, reported_at } = transfer.clone();
        let transfer = Some(StoredTransfer { to, is_requested, attempt, reported_at });
        StoredMove { transfer, progress, ..StoredMove::default() }
    }

    fn transfer(&self) -> Option<Transfer> {
        let StoredTransfer { to, is_requested, attempt, reported_at } = self.transfer.clone()?;
        Some(Transfer { to, is_requested, attempt, progress: self.progress.clone(), reported_at })
    }

    fn next_move(self) -> Option<NextMove> {
        if let Some(transfer) = self.transfer() {
            return Some(NextMove::Reserved(transfer));
        }
        match (self.failed_drain, self.obstacle) {
            (Some(drain), cause) => Some(NextMove::FailedDrain { drain, cause: cause.unwrap_or_default() }),
            (None, Some(cause)) => Some(NextMove::Blocked(cause)),
            (None, None) => self.progress.map(NextMove::Waiting),
        }
    }
}
