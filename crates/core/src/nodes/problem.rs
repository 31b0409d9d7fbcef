//! The reason why nodes cannot make progress.

use allotment_api::reasons::{NodeCondition, NodeReason};
use allotment_machinery::text::truncate;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;

/// Messages can quote a kubelet or a cluster's webhook.
pub(super) const MAX_MESSAGE_BYTES: usize = 1024;

/// The reason and message of a false condition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct NodeProblem {
    pub reason: NodeReason,
    /// The cause and the fix. It must not change while the problem lasts, because each change is a status write.
    pub message: String,
}

impl NodeProblem {
    pub fn new(reason: NodeReason, message: impl Into<String>) -> Self {
        NodeProblem { reason, message: message.into() }
    }

    /// Returns whether the problem is normal while a control plane or a machine starts.
    pub fn ends_without_help(&self) -> bool {
        matches!(
            self.reason,
            NodeReason::WaitingForControlPlane | NodeReason::ClusterUnreachable | NodeReason::WaitingForNodes
        )
    }

    /// Returns whether an add-on keeps failing, so that waiting is unlikely to help.
    pub fn is_add_on_failure(&self) -> bool {
        matches!(self.reason, NodeReason::AddOnFailing | NodeReason::ImagePullFailed)
    }
}

/// Builds a condition from its message, or from the problem that makes it false.
pub fn condition(
    kind: NodeCondition,
    outcome: Result<&str, &NodeProblem>,
    old: &[Condition],
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    let (reason, message) = match outcome {
        Ok(message) => (NodeReason::AsExpected, message),
        Err(problem) => (problem.reason, truncate(&problem.message, MAX_MESSAGE_BYTES)),
    };
    crate::conditions::build(kind.as_str(), Some(outcome.is_ok()), reason.as_str(), message, old, generation, now)
}
