//! The result of a decision.

use std::time::Duration;

use allotment_api::requests::ClusterProviderRef;

use crate::obstacle::Obstacle;
use crate::state::Record;

/// One transition, or what to do in a state that stays.
///
/// If `next` differs from the stored record, the caller writes it and `new_host` in one conditional write, carries out
/// the effects, and decides again. Otherwise it carries out the effects, the handover and the recheck.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub next: Record,
    /// The host that the Cluster names from now on.
    pub new_host: Option<ClusterProviderRef>,
    pub effects: Vec<Effect>,
    pub obstacle: Option<Obstacle>,
    pub handover: Handover,
    /// The delay after which the decision can change without an event.
    pub recheck: Option<Duration>,
}

/// Work that follows the write. A crash can lose it, so a later plan repeats it, or a host's sweep makes up for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Claims the cluster's turn among the transfers. A hold of an earlier leader continues without one if it must.
    KeepTurn,
    ReleaseTurn,
    /// Lets the snapshot with this name take its next step.
    NotifySnapshot(String),
    /// Stops a transfer whose record is gone, and deletes its copies.
    DiscardTransfer {
        to: String,
        attempt: Option<String>,
    },
    /// Reports that the state of the running Pods is unknown.
    MarkPodsUnknown,
}

/// The permission of the host's syncer to have the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Handover {
    Now,
    /// The syncer keeps the cluster if it has it, and does not get it otherwise.
    Later,
    /// The syncer must give the cluster up.
    Withdraw,
    /// The cluster cannot run until the obstacle is gone.
    Blocked(Obstacle),
}

impl Plan {
    /// Returns the plan that changes nothing.
    pub(crate) fn keep(record: &Record) -> Self {
        Plan {
            next: record.clone(),
            new_host: None,
            effects: Vec::new(),
            obstacle: None,
            handover: Handover::Later,
            recheck: None,
        }
    }
}
