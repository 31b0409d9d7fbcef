//! Finds the nodes whose disks hold the volumes of virtual clusters, control planes or the platform's store.

use allotment_api::names::{FORCE_DELETE, PLANES_NAMESPACE, SYSTEM_NAMESPACE};
use allotment_api::reasons::NodeReason;
use serde_json::Value;

use crate::metadata::requests_force;
use crate::nodes::{Node, NodeProblem, items, text};

/// The prefixes of the namespaces that the platform creates on a host and on a Seed.
const NAMESPACE_PREFIXES: [&str; 2] = ["allot-v-", "shoot--"];
const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

/// Returns why the node must stay, given its cluster's PersistentVolumes or the failure to list them.
pub fn removal_problem(node: &Node, volumes: Result<&[Value], &NodeProblem>) -> Option<NodeProblem> {
    let count = match volumes {
        _ if requests_force(&node.metadata) => return None,
        Err(problem) => return Some(problem.clone()),
        Ok(volumes) => volumes.iter().filter(|volume| is_hosted(volume) && may_be_on(volume, node)).count(),
    };
    (count > 0).then(|| {
        let message = format!(
            "node {} stays, because it may hold volumes of hosted clusters ({count} in `kubectl get pv`); delete \
             their claims, or annotate the Node with {FORCE_DELETE}=true to lose their data",
            node.name()
        );
        NodeProblem::new(NodeReason::HoldsVolumes, message)
    })
}

fn is_hosted(volume: &Value) -> bool {
    let namespace = text(&volume["spec"]["claimRef"]["namespace"]);
    let is_platform = [PLANES_NAMESPACE, SYSTEM_NAMESPACE].contains(&namespace);
    !matches!(text(&volume["status"]["phase"]), "Released" | "Failed")
        && (is_platform || NAMESPACE_PREFIXES.iter().any(|prefix| namespace.starts_with(prefix)))
}

/// CSI drivers for local disks name the node under keys of their own. A directory that names no node can be on any.
fn may_be_on(volume: &Value, node: &Node) -> bool {
    let spec = &volume["spec"];
    let terms = items(&spec["nodeAffinity"]["required"]["nodeSelectorTerms"]).iter();
    let requirements =
        terms.flat_map(|term| items(&term["matchExpressions"]).iter().chain(items(&term["matchFields"])));
    let lists: Vec<&Value> = requirements.filter(|it| it["operator"] == "In").collect();
    let hostname = node.metadata.labels.as_ref().and_then(|labels| labels.get(HOSTNAME_LABEL));
    let is_own = |value: &Value| value == node.name() || hostname.is_some_and(|name| value == name);
    let names_a_node = lists.iter().any(|it| matches!(text(&it["key"]), HOSTNAME_LABEL | "metadata.name"));
    let is_directory = spec["hostPath"].is_object() || spec["local"].is_object();
    lists.iter().flat_map(|it| items(&it["values"])).any(is_own) || (is_directory && !names_a_node)
}
