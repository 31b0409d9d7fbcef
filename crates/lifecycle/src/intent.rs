//! The requests of users for a cluster, and their order of precedence.

use std::time::Duration;

use allotment_api::hosts::HostDrain;
use allotment_api::requests::MoveTarget;

use crate::state::{Holder, NextMove, Record, SnapshotId, Transfer};

/// The shortest idle time.
pub const MIN_IDLE_TIME: Duration = Duration::from_secs(1);
const MAX_REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Everything that users have asked of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Intent {
    /// The host that the Cluster names.
    pub host: String,
    pub sleep: SleepPolicy,
    /// The snapshots that need the cluster's volumes, in the order of their names.
    pub snapshots: Vec<SnapshotRequest>,
    pub requested_move: RequestedMove,
    pub drain: Drain,
    /// Whether the Cluster is being deleted, so that it moves nowhere.
    pub is_terminating: bool,
}

/// The sleep settings of a cluster's request and Purposes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SleepPolicy {
    pub has_request: bool,
    pub is_requested: bool,
    /// Whether a requested sleep starts even while a Job runs.
    pub interrupts_jobs: bool,
    pub idle_time: Option<Duration>,
    /// Whether only a Purpose asks for the sleep. It skips clusters with CronJobs, or with traffic that it cannot see.
    pub is_default: bool,
    pub woken_at: Option<jiff::Timestamp>,
    /// Whether an HTTP request to a published name is activity, and a write is not.
    pub on_visit: bool,
    /// Whether the cluster sleeps until its first activity.
    pub starts_asleep: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotRequest {
    pub snapshot: SnapshotId,
    /// Whether the Pods stop even while a Job runs.
    pub interrupts_jobs: bool,
}

/// The field `spec.moveTo` of the cluster's request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RequestedMove {
    /// The cluster has no request.
    #[default]
    Unknown,
    Unset,
    To(MoveTarget),
}

/// The drain of the cluster's host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Drain {
    /// The hosts have not been listed. That must not pass for a drain that has ended.
    Unknown,
    #[default]
    Unset,
    Set(HostDrain),
}

/// The reason why a cluster should leave its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveOrder {
    Request(MoveTarget),
    Drain(HostDrain),
}

/// An operation that asks for the cluster's Pods to stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contender {
    pub(crate) holder: Holder,
    pub(crate) interrupts_jobs: bool,
}

impl Intent {
    /// Returns the move to carry out.
    pub(crate) fn move_order(&self, record: &Record) -> Option<MoveOrder> {
        if self.is_terminating {
            return None;
        }
        let request = self.pending_target(record).cloned().map(MoveOrder::Request);
        let drain = if self.has_drain_failed(record) { None } else { self.drain().cloned().map(MoveOrder::Drain) };

        // This transfer already empties the host, and a drain without volumes would lose the data that it carries.
        if record.state.open_transfer().is_some_and(|transfer| transfer.is_requested) {
            return request.or(drain);
        }
        // A tenant must not delay a drain with a move that waits, or that it repeats.
        drain.or(request)
    }

    /// Returns the operations that ask for a hold, starting with the one that wins. All of them win over the sleep.
    ///
    /// Snapshots go first, because a snapshot fails if its source leaves the host, whereas a move can wait.
    pub(crate) fn contenders(&self, reserved_move: Option<&MoveOrder>) -> Vec<Contender> {
        let mut contenders = Vec::new();
        for request in &self.snapshots {
            let holder = Holder::Snapshot(request.snapshot.clone());
            contenders.push(Contender { holder, interrupts_jobs: request.interrupts_jobs });
        }
        if let Some(order) = reserved_move {
            contenders.push(Contender { holder: Holder::Move, interrupts_jobs: order.interrupts_jobs() });
        }
        contenders
    }

    /// Returns the request's `spec.moveTo`, unless it has been carried out.
    pub(crate) fn pending_target(&self, record: &Record) -> Option<&MoveTarget> {
        let RequestedMove::To(target) = &self.requested_move else { return None };
        let is_handled = record.handled_move.as_ref().is_some_and(|handled| handled.target == *target);
        (!is_handled).then_some(target)
    }

    pub(crate) fn drain(&self) -> Option<&HostDrain> {
        match &self.drain {
            Drain::Set(drain) => Some(drain),
            Drain::Unknown | Drain::Unset => None,
        }
    }

    /// Returns whether the transfer of the present drain has failed.
    pub(crate) fn has_drain_failed(&self, record: &Record) -> bool {
        match record.state.next_move() {
            Some(NextMove::FailedDrain { drain, .. }) => self.drain() == Some(drain),
            _ => false,
        }
    }
}

impl SleepPolicy {
    /// Returns whether a visit ends the cluster's sleep. No visit ends a requested sleep.
    pub fn wakes_on_visit(&self) -> bool {
        self.on_visit && !self.is_requested
    }

    /// Returns the age at which a recorded activity is replaced. A sleep is late by up to this time, and never early.
    pub(crate) fn report_interval(&self) -> Duration {
        self.idle_time.map_or(MAX_REPORT_INTERVAL, |idle| (idle / 10).clamp(MIN_IDLE_TIME, MAX_REPORT_INTERVAL))
    }

    /// Returns whether the cluster's activity decides about its sleep.
    pub(crate) fn needs_activity(&self) -> bool {
        self.idle_time.is_some() || self.starts_asleep
    }
}

impl MoveOrder {
    /// Returns whether the content of the claims follows the cluster.
    pub fn has_volumes(&self) -> bool {
        match self {
            MoveOrder::Request(_) => true,
            // Admission rejects both together, but an earlier release can have stored them.
            MoveOrder::Drain(drain) => drain.with_volumes && !drain.host_is_lost,
        }
    }

    /// Returns the new host, unless the platform selects it.
    pub(crate) fn host(&self) -> Option<&str> {
        match self {
            MoveOrder::Request(target) => Some(&target.host),
            MoveOrder::Drain(drain) => drain.to.as_deref(),
        }
    }

    pub(crate) fn is_requested(&self) -> bool {
        matches!(self, MoveOrder::Request(_))
    }

    pub(crate) fn interrupts_jobs(&self) -> bool {
        match self {
            MoveOrder::Request(target) => target.interrupt_jobs,
            MoveOrder::Drain(drain) => drain.interrupt_jobs,
        }
    }

    /// Returns whether the order still asks for a transfer that has begun.
    pub(crate) fn wants(&self, transfer: &Transfer) -> bool {
        self.has_volumes() && self.host().is_none_or(|host| host == transfer.to)
    }
}
