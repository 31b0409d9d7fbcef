//! The reason why nodes cannot make progress.

use allotment_api::reasons::NodeReason;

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
}
