//! Reads the Cluster behind a request, which not every user may do.

use allotment_api::reasons::ConditionType;
use allotment_api::requests::{Cluster, ClusterRequest};
use allotment_core::conditions;
use futures::future::LocalBoxFuture;
use kube::Api;

use crate::connection::PlatformClient;

/// Returns the Cluster that the request is bound to.
pub fn cluster<'a>(platform: &'a PlatformClient, request: &'a ClusterRequest) -> LocalBoxFuture<'a, Option<Cluster>> {
    Box::pin(async move {
        let reference = request.status.as_ref()?.cluster_ref.as_ref()?;
        Api::namespaced(platform.client.clone(), reference.namespace.as_ref()?).get(&reference.name).await.ok()
    })
}

/// Returns why a Cluster is not healthy, if its provider has said so.
pub(crate) fn health_problem(cluster: &Cluster) -> Option<&str> {
    let health = conditions::find(&cluster.status.as_ref()?.conditions, ConditionType::ClusterHealthy)?;
    (health.status != "True" && !health.message.is_empty()).then_some(&health.message)
}
