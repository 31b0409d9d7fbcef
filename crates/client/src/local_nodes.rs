//! Requests local nodes for a cluster, and waits for them.

use std::time::Duration;

use allotment_api::nodes::names::{MAY_USE_LOCAL_NODES, REQUESTED_NODES};
use allotment_api::nodes::{ExtendedClusterRequest, ExtendedClusterRequestSpec};
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_core::providers::node_pool::NodesSummary;
use allotment_core::requests::requested_nodes;
use allotment_system::exit::Failure;
use anyhow::{anyhow, ensure};
use kube::ResourceExt;
use kube::api::{Patch, PatchParams, ValidationDirective};
use serde_json::json;

use crate::errors;
use crate::request_status;
use crate::scope::{Scope, post_params};
use crate::wait::{WaitStatus, until};

/// The time for which a command waits for add-ons that are starting, before it reports them.
const ADD_ON_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates a request with `spec.nodes`, unless one with its name exists.
pub async fn create(scope: &Scope, request: &ClusterRequest, nodes: i32) -> anyhow::Result<()> {
    let mut spec = ExtendedClusterRequestSpec::default();
    (spec.base, spec.nodes) = (request.spec.clone(), Some(nodes));
    let mut extended = ExtendedClusterRequest::new("", spec);
    extended.metadata = request.metadata.clone();
    // Admission sets both, except for a user who shares the controllers' identity in external mode.
    let annotations = [(REQUESTED_NODES, nodes.to_string()), (MAY_USE_LOCAL_NODES, "true".to_owned())];
    extended.annotations_mut().extend(annotations.map(|(key, value)| (key.to_owned(), value)));
    let stored = scope.ensure(&extended).await?;
    if stored.spec.nodes.is_none() && requested_nodes(&stored.metadata).is_some() {
        scope.delete(&stored).await?;
        return Err(anyhow!("this platform does not know the field spec.nodes; upgrade it"));
    }
    let is_same = stored.spec == extended.spec;
    ensure!(is_same, request_status::conflict(&scope.namespace, &request.name_any()));
    Ok(())
}

/// Changes the `spec.nodes` of a request that has the field.
pub async fn scale(scope: &Scope, request: &ClusterRequest, nodes: i32) -> anyhow::Result<()> {
    let metadata = json!({"uid": request.uid(), "annotations": {REQUESTED_NODES: nodes.to_string()}});
    let patch = Patch::Merge(json!({"metadata": metadata, "spec": {"nodes": nodes}}));
    let (field_manager, field_validation) = (post_params().field_manager, Some(ValidationDirective::Strict));
    let (name, params) =
        (request.name_any(), PatchParams { field_manager, field_validation, ..PatchParams::default() });
    let patched = scope.api::<ClusterRequest>().patch(&name, &params, &patch).await;
    patched.map(drop).map_err(|error| scope.error::<ClusterRequest>(&name, &error))
}

/// Waits until a granted request's Cluster has its nodes, and briefly for its add-ons. Does nothing if the user cannot
/// read the Cluster.
pub async fn wait(scope: &Scope, request: &ClusterRequest) -> Result<(), Failure> {
    let Some(cluster) = request_status::cluster(&scope.platform, request).await else { return Ok(()) };
    let (api, name) = (scope.with_namespace(&cluster.namespace().unwrap_or_default()).api(), cluster.name_any());
    let pending = |subject: &str, problem: Option<String>| {
        problem.map_or(WaitStatus::Done, |problem| WaitStatus::Pending(format!("waiting for the {subject}: {problem}")))
    };
    let has_nodes = |cluster: &Cluster| {
        let current = NodesSummary::of(cluster).filter(|pool| pool.requested == requested_nodes(&request.metadata));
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
