//! Checks the nodes of a kind cluster. `kind create cluster --wait` succeeds even if none becomes ready.

use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};

use crate::providers::connection::ClusterConnection;

/// Maximum number of nodes that a message names.
const MAX_NAMED_NODES: usize = 5;

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Nodes {
    Ready,
    /// Too few nodes are ready, as the message explains.
    NotReady(String),
}

/// Checks that the control plane node and `workers` workers are ready.
pub(super) async fn observe_nodes(connection: &ClusterConnection, workers: i32) -> Nodes {
    let listed = match connection.view() {
        (_, Some((client, _))) => Api::<Node>::all(client).list(&ListParams::default()).await.ok(),
        (_, None) => None,
    };
    match listed {
        Some(nodes) => evaluate(&nodes.items, usize::try_from(workers).unwrap_or_default() + 1),
        None => Nodes::NotReady("the cluster's nodes cannot be listed".to_owned()),
    }
}

fn evaluate(nodes: &[Node], expected: usize) -> Nodes {
    let is_ready = |node: &Node| {
        let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
    };
    let unready: Vec<String> = nodes.iter().filter(|node| !is_ready(node)).map(|node| node.name_any()).collect();
    let ready = nodes.len() - unready.len();
    if ready >= expected {
        return Nodes::Ready;
    }
    let detail = match &unready[..unready.len().min(MAX_NAMED_NODES)] {
        [] => "the others have not registered".to_owned(),
        names => format!("not ready: {}", names.join(", ")),
    };
    Nodes::NotReady(format!(
        "{ready} of {expected} nodes are ready ({detail}); if this lasts, check the machine's memory, disk space and \
         inotify limits"
    ))
}
