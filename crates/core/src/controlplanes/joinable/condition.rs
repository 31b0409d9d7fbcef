//! Computes a control plane's condition `Joinable`.

use allotment_api::controlplanes::ComponentKind;
use allotment_api::controlplanes::NestedControlPlane;
use allotment_api::reasons::{ControlPlaneReason, NodeCondition, NodeReason};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;

use crate::controlplanes::Problem;
use crate::controlplanes::status::Report;
use crate::nodes::{NodeProblem, condition};

/// Checks that the API server serves with `revision`, which covers the settings for nodes, and that no program is
/// missing. Nodes need not wait for the other components to start.
pub fn check_components(report: &Report, revision: Option<&str>) -> Result<(), NodeProblem> {
    let is_missing = |problem: &Problem| problem.reason == ControlPlaneReason::ProgramNotFound;
    let mut stopped = report.components.iter().filter(|it| !it.as_dependency().is_serving);
    if let Some(problem) = stopped.find_map(|it| it.not_ready().filter(is_missing)) {
        return Err(problem.into());
    }
    let apiserver = report.get(ComponentKind::ApiServer);
    let serving = apiserver.filter(|it| it.as_dependency().is_serving);
    // Without a revision, a rollout is in progress or a Secret is invalid.
    if revision.is_some() && serving.and_then(|it| it.state.secrets_revision.as_deref()) == revision {
        return Ok(());
    }
    let cause = report.problem.clone().or_else(|| apiserver?.not_ready());
    let cause = cause.map_or("it is restarting".to_owned(), |problem| problem.message);
    Err(NodeProblem::new(NodeReason::WaitingForControlPlane, format!("the API server is not ready for nodes: {cause}")))
}

pub fn joinable_condition(ncp: &NestedControlPlane, problem: Option<&NodeProblem>, now: Timestamp) -> Condition {
    let old = ncp.status.as_ref().map_or(&[][..], |status| &status.common.conditions);
    condition(NodeCondition::Joinable, problem.map_or(Ok("nodes can join"), Err), old, ncp.metadata.generation, now)
}

impl From<Problem> for NodeProblem {
    fn from(Problem { reason, message }: Problem) -> Self {
        let reason = match reason {
            ControlPlaneReason::ProgramNotFound => NodeReason::ProgramNotFound,
            ControlPlaneReason::RuntimeMismatch => NodeReason::RuntimeUnsupported,
            _ => NodeReason::WaitingForControlPlane,
        };
        NodeProblem { reason, message }
    }
}
