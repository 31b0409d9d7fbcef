//! Decides whether a cluster with local nodes is still starting.
//!
//! After a restart of the machines, the cluster's API shows its Nodes and Pods as they were before. The start therefore
//! ends only when all of them have reported again. It then stays ended, so that a later fault is not mistaken for a start.

use allotment_api::nodes::NodePool;
use allotment_api::reasons::{NodeCondition, NodeReason};
use allotment_fields::Fields as _;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::pod_failure::{containers, is_ready};
use super::{Machine, NodeProblem};

/// The longest start. It includes the first pulls of the add-ons on a slow network.
const START_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// The latest start of a cluster's machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Start {
    /// The cluster has no machines with a kubelet yet, or they were not observed.
    #[default]
    Unknown,
    /// No machine runs.
    Pending,
    /// The start of the machine that has run the longest. While it runs, another machine's start is no outage.
    At(Timestamp),
}

impl Start {
    pub fn of(machines: &[Machine]) -> Self {
        // A waiting machine has no kubelet, so its node has not begun to start.
        let joined: Vec<&Machine> = machines.iter().filter(|machine| !machine.is_waiting).collect();
        match joined.iter().filter_map(|machine| machine.started).min() {
            Some(time) => Start::At(time),
            None if joined.is_empty() => Start::Unknown,
            None => Start::Pending,
        }
    }

    /// Returns the time before which Events and statuses describe an earlier start.
    pub fn time(self) -> Timestamp {
        match self {
            Start::Unknown => Timestamp::MIN,
            Start::Pending => Timestamp::MAX,
            Start::At(time) => time,
        }
    }

    /// Returns whether a pool has recorded the end of this start.
    pub fn has_ended(self, pool: &NodePool) -> bool {
        let mut conditions = pool.status.iter().flat_map(|status| &status.conditions);
        let started = conditions.find(|condition| condition.type_ == NodeCondition::Started.as_str());
        started.is_some_and(|condition| condition.status == "True" && condition.last_transition_time.0 >= self.time())
    }

    /// Returns whether a Pod claims to be ready with a container from before this start.
    pub fn is_stale(self, pod: &Value) -> bool {
        let start_of = |container: &Value| container.text("state.running.startedAt").parse::<Timestamp>().ok();
        is_ready(pod) && containers(pod).filter_map(start_of).any(|started| started < self.time())
    }

    /// Returns the outcome of the condition `Started`.
    ///
    /// `nodes` and `add_ons` are those of the conditions `Ready` and `AddOnsReady`. `awaited` names an add-on or a Pod
    /// that is starting.
    pub(super) fn decide(
        self,
        pool: &NodePool,
        nodes: &Result<(), NodeProblem>,
        add_ons: &Result<(), NodeProblem>,
        awaited: Option<&str>,
        now: Timestamp,
    ) -> Result<(), NodeProblem> {
        if self.has_ended(pool) {
            return Ok(());
        }
        if nodes.as_ref().is_err_and(|problem| !problem.ends_without_help()) {
            return nodes.clone();
        }
        if add_ons.as_ref().is_err_and(NodeProblem::is_add_on_failure) {
            return add_ons.clone();
        }
        if matches!(self, Start::At(time) if now.duration_since(time) > START_TIMEOUT) {
            return Ok(());
        }
        let waiting_for_nodes = nodes.as_ref().err().map(|problem| problem.message.as_str());
        match waiting_for_nodes.or(awaited) {
            Some(message) => Err(NodeProblem::new(NodeReason::Starting, message)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Returns the reason of the condition `Started` at second 200, for a pool whose last start ended at second 50.
    fn decide(start: Start, nodes: Option<NodeReason>, add_ons: Option<NodeReason>) -> NodeReason {
        let started =
            json!({"type": "Started", "status": "True", "reason": "", "message": "", "lastTransitionTime": time(50)});
        let spec = json!({"controlPlane": "c", "source": {"local": {}}});
        let pool = json!({"metadata": {}, "spec": spec, "status": {"conditions": [started]}});
        let outcome = |reason: Option<NodeReason>| reason.map_or(Ok(()), |reason| Err(NodeProblem::new(reason, "")));
        let awaited = add_ons.map(|_| "coredns");
        let pool = serde_json::from_value(pool).unwrap();
        let result = start.decide(&pool, &outcome(nodes), &outcome(add_ons), awaited, time(200));
        result.map_or_else(|problem| problem.reason, |()| NodeReason::AsExpected)
    }

    #[test]
    fn only_a_restart_of_every_machine_is_a_start() {
        let waiting = Some(NodeReason::WaitingForNodes);
        assert_eq!(decide(Start::At(time(10)), waiting, None), NodeReason::AsExpected);
        assert_eq!(decide(Start::Unknown, waiting, None), NodeReason::AsExpected);
        assert_eq!(decide(Start::Pending, waiting, None), NodeReason::Starting);
        assert_eq!(decide(Start::At(time(100)), waiting, None), NodeReason::Starting);
    }

    #[test]
    fn start_waits_for_add_ons_but_reports_a_failure() {
        let restart = Start::At(time(100));
        assert_eq!(decide(restart, None, Some(NodeReason::AddOnUnavailable)), NodeReason::Starting);
        assert_eq!(decide(restart, None, Some(NodeReason::AddOnFailing)), NodeReason::AddOnFailing);
        assert_eq!(decide(restart, Some(NodeReason::MachineFailed), None), NodeReason::MachineFailed);
        assert_eq!(decide(restart, None, None), NodeReason::AsExpected);
    }

    #[test]
    fn ready_pod_is_stale_until_its_containers_have_restarted() {
        let pod = |second| {
            json!({"status": {"conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{"state": {"running": {"startedAt": time(second)}}}]}})
        };
        assert!(Start::At(time(100)).is_stale(&pod(99)));
        assert!(!Start::At(time(100)).is_stale(&pod(100)));
    }
}
