//! The records of a virtual Cluster's move, and the choice of the move to carry out (docs/adr/volumes.md#moves).

use allotment_api::hosts::HostDrain;
use allotment_api::names::MOVE;
use allotment_api::requests::{Cluster, MoveTarget};
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::state::{self, DamagedState};

/// The content of the Cluster's annotation. A Cluster that neither moves nor should move has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Move {
    /// The previous host, once the Cluster names the new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Why the move cannot start or finish, with the fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The current step of the move, if it needs no action from a user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// The copy of the volumes. It exists from before the Pods stop until the new host has the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transfer: Option<MoveTransfer>,
    /// The drain whose transfer has failed for the cause in `obstacle`. Only other settings start another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_drain: Option<HostDrain>,
}

/// The copy of a moving cluster's volumes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MoveTransfer {
    /// The new host.
    pub to: String,
    /// Whether the cluster's request asks for the move. Otherwise a drain does.
    pub is_requested: bool,
    /// The ID of the copies, once the Pods have stopped. Copies with another ID are stale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<String>,
    /// The time of the last change of [`Move::progress`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reported_at: Option<Timestamp>,
}

/// The value of `spec.moveTo` that has been carried out.
///
/// It has its own annotation, because earlier releases replace that of a [`Move`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandledMove {
    pub target: MoveTarget,
    pub outcome: MoveOutcome,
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

/// The reason why a cluster should leave its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveOrder<'a> {
    Request(&'a MoveTarget),
    Drain(&'a HostDrain),
}

impl Move {
    pub fn of(cluster: &Cluster) -> Result<Self, DamagedState> {
        state::read(&cluster.metadata, MOVE)
    }

    /// Returns the host that the Cluster is known to be leaving. It is for indexes; an action needs [`Self::of`].
    pub fn known_origin(cluster: &Cluster) -> Option<String> {
        Move::of(cluster).ok()?.from
    }

    /// Returns the host to which the Cluster's volumes are known to be on their way. It is for indexes too.
    pub(crate) fn known_destination(cluster: &Cluster) -> Option<String> {
        Move::of(cluster).ok()?.destination().map(str::to_owned)
    }

    /// Returns the host that gets the volumes, for as long as the Cluster names the old one.
    pub fn destination(&self) -> Option<&str> {
        match (&self.from, &self.transfer) {
            (None, Some(transfer)) => Some(&transfer.to),
            _ => None,
        }
    }

    /// Returns the move to carry out. `requested` is a value of `spec.moveTo` that has not been handled.
    pub fn next_order<'a>(
        &self,
        requested: Option<&'a MoveTarget>,
        drain: Option<&'a HostDrain>,
    ) -> Option<MoveOrder<'a>> {
        let drain = drain.filter(|drain| self.failed_drain.as_ref() != Some(drain)).map(MoveOrder::Drain);
        let request = requested.map(MoveOrder::Request);
        // This transfer already empties the host, and a drain without volumes would lose the data that it carries.
        if self.transfer.as_ref().is_some_and(|transfer| transfer.is_requested) {
            return request.or(drain);
        }
        // A tenant must not delay a drain with a move that waits, or that it repeats.
        drain.or(request)
    }

    pub fn is_empty(&self) -> bool {
        *self == Move::default()
    }

    /// Returns the value of the annotation.
    pub fn encode(&self) -> Option<String> {
        if self.is_empty() {
            return None;
        }
        serde_json::to_string(self).ok()
    }
}

impl MoveTransfer {
    pub fn new(to: &str, order: MoveOrder<'_>) -> Self {
        MoveTransfer { to: to.to_owned(), is_requested: order.is_requested(), attempt: None, reported_at: None }
    }

    /// Returns whether an order still asks for this transfer.
    pub fn serves(&self, order: MoveOrder<'_>) -> bool {
        order.has_volumes() && order.host().is_none_or(|host| host == self.to)
    }
}

impl HandledMove {
    pub const ANNOTATION: &'static str = "cluster.openmcp.cloud/handled-move";

    pub fn new(target: &MoveTarget, outcome: MoveOutcome) -> Self {
        HandledMove { target: target.clone(), outcome }
    }

    pub fn of(cluster: &Cluster) -> Result<Option<Self>, DamagedState> {
        state::read(&cluster.metadata, HandledMove::ANNOTATION)
    }

    /// Returns the value of the annotation.
    pub fn encode(&self) -> Option<String> {
        serde_json::to_string(self).ok()
    }
}

impl<'a> MoveOrder<'a> {
    /// Returns the new host, unless the platform selects it.
    pub fn host(self) -> Option<&'a str> {
        match self {
            MoveOrder::Request(target) => Some(&target.host),
            MoveOrder::Drain(drain) => drain.to.as_deref(),
        }
    }

    pub fn is_requested(self) -> bool {
        matches!(self, MoveOrder::Request(_))
    }

    /// Returns whether the content of the claims follows the cluster.
    pub fn has_volumes(self) -> bool {
        match self {
            MoveOrder::Request(_) => true,
            // Admission rejects both together, but an earlier release can have stored them.
            MoveOrder::Drain(drain) => drain.with_volumes && !drain.host_is_lost,
        }
    }

    pub fn interrupts_jobs(self) -> bool {
        match self {
            MoveOrder::Request(target) => target.interrupt_jobs,
            MoveOrder::Drain(drain) => drain.interrupt_jobs,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn drain_goes_first_unless_a_request_copies_and_a_failed_drain_waits_for_a_change() {
        let target: MoveTarget = from_value(json!({"host": "b"})).unwrap();
        let copying = json!({"transfer": {"to": "c", "isRequested": false}});
        let moving = json!({"transfer": {"to": "b", "isRequested": true}});
        let waiting = json!({"progress": "waiting until the cluster's own claims are filled"});
        let failed = json!({"failedDrain": {"withVolumes": true}});
        for (state, requested, drain, expected) in [
            (&json!({}), None, Value::Null, "none"),
            (&json!({}), Some(&target), Value::Null, "request"),
            (&json!({}), Some(&target), json!({}), "drain"),
            (&waiting, Some(&target), json!({"acceptEmptyVolumes": true}), "drain"),
            (&moving, Some(&target), json!({"acceptEmptyVolumes": true}), "request"),
            (&moving, None, json!({"withVolumes": true}), "drain"),
            (&copying, Some(&target), json!({"withVolumes": true}), "drain"),
            (&copying, Some(&target), json!({"withVolumes": true, "hostIsLost": true}), "drain"),
            (&copying, None, Value::Null, "none"),
            (&failed, None, json!({"withVolumes": true}), "none"),
            (&failed, Some(&target), json!({"withVolumes": true}), "request"),
            (&failed, None, json!({"withVolumes": true, "requestedAt": "2026-01-01T00:00:00Z"}), "drain"),
        ] {
            let state: Move = from_value(state.clone()).unwrap();
            let drain: Option<HostDrain> = from_value(drain).unwrap();
            let actual = match state.next_order(requested, drain.as_ref()) {
                None => "none",
                Some(MoveOrder::Request(_)) => "request",
                Some(MoveOrder::Drain(_)) => "drain",
            };
            assert_eq!(actual, expected, "{state:?} {requested:?} {drain:?}");
        }
    }
}
