//! Waits for the local nodes of a cluster.

use std::time::Duration;

use allotment_api::requests::{Cluster, ExtendedClusterRequest};
use allotment_core::providers::node_pool::NodesSummary;
use allotment_system::exit::Failure;
use anyhow::anyhow;
use kube::ResourceExt;

use crate::errors;
use crate::request_status;
use crate::scope::Scope;
use crate::wait::{WaitStatus, until};

/// The time for which a command waits for add-ons that are starting, before it reports them.
const ADD_ON_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until a granted request's Cluster has its nodes, and briefly for its add-ons. Does nothing if the user cannot
/// read the Cluster.
pub async fn wait(scope: &Scope, request: &ExtendedClusterRequest) -> Result<(), Failure> {
    let Some(cluster) = request_status::cluster(&scope.platform, request).await else { return Ok(()) };
    let (api, name) = (scope.with_namespace(&cluster.namespace().unwrap_or_default()).api(), cluster.name_any());
    let pending = |subject: &str, problem: Option<String>| {
        problem.map_or(WaitStatus::Done, |problem| WaitStatus::Pending(format!("waiting for the {subject}: {problem}")))
    };
    let has_nodes = |cluster: &Cluster| {
        let current = NodesSummary::of(cluster).filter(|pool| pool.requested == request.spec.extensions.nodes);
        pending(
            "nodes",
            current.map_or_else(|| Some("the NodePool is missing or outdated".to_owned()), |pool| pool.problem),
        )
    };
    until(api.clone(), &name, scope.remaining(), has_nodes).await.map_err(|failure| {
        anyhow!(
            "{}\nhint: to get a kubeconfig without waiting for the nodes, omit --nodes",
            errors::describe(&failure.error)
        )
    })?;
    let has_add_ons =
        |cluster: &Cluster| pending("add-ons", NodesSummary::of(cluster).and_then(|it| it.add_on_problem));
    // The cluster is usable without them, and `request_status::notes` reports the problem.
    let _ = until(api, &name, ADD_ON_TIMEOUT.min(scope.remaining() / 2), has_add_ons).await;
    Ok(())
}
