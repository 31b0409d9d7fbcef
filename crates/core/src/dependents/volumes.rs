//! Finds the nodes whose disks hold the volumes of virtual clusters, control planes or the platform's store.

use allotment_api::names::{FORCE_DELETE, PLANES_NAMESPACE, SYSTEM_NAMESPACE};
use allotment_api::reasons::NodeReason;
use allotment_fields::Fields as _;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use crate::metadata::requests_force;
use crate::nodes::mounts::VOLUME_LABEL;
use crate::nodes::{Node, NodeProblem};

/// The prefixes of the namespaces that the platform creates on a host and on a Seed.
const NAMESPACE_PREFIXES: [&str; 2] = ["allot-v-", "shoot--"];
const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

/// Returns why the node must stay, given its cluster's PersistentVolumes or the failure to list them.
///
/// `in_doubt_until` is set while the pool's spec may be outdated by a restore. The cluster's own volumes then count too.
pub fn removal_problem(
    node: &Node,
    volumes: Result<&[Value], &NodeProblem>,
    in_doubt_until: Option<Timestamp>,
) -> Option<NodeProblem> {
    let held: Vec<&str> = match volumes {
        _ if requests_force(&node.metadata) => return None,
        Err(problem) => return Some(problem.clone()),
        Ok(volumes) => volumes.iter().filter(|volume| may_be_on(volume, node)).filter_map(claim_namespace).collect(),
    };
    let cause = match held.iter().filter(|namespace| is_hosted(namespace)).count() {
        0 if held.is_empty() => return None,
        0 => format!(" until {:.0}, because it may hold volumes, and its pool comes from a backup", in_doubt_until?),
        count => format!(", because it may hold volumes of hosted clusters ({count} in `kubectl get pv`)"),
    };
    let message = format!(
        "node {} stays{cause}; delete their claims, or annotate the Node with {FORCE_DELETE}=true to lose their data",
        node.name()
    );
    Some(NodeProblem::new(NodeReason::HoldsVolumes, message))
}

/// Returns the namespace of the claim that uses a volume.
fn claim_namespace(volume: &Value) -> Option<&str> {
    let is_released = matches!(volume.text("status.phase"), "Released" | "Failed");
    // The data of a mount is on the platform's machine, and every node has it.
    let is_mount = volume.entry("metadata.labels", VOLUME_LABEL).is_some();
    if is_released || is_mount {
        return None;
    }
    volume["spec"]["claimRef"]["namespace"].as_str()
}

fn is_hosted(namespace: &str) -> bool {
    [PLANES_NAMESPACE, SYSTEM_NAMESPACE].contains(&namespace)
        || NAMESPACE_PREFIXES.iter().any(|prefix| namespace.starts_with(prefix))
}

/// CSI drivers for local disks name the node under keys of their own. A directory that names no node can be on any.
fn may_be_on(volume: &Value, node: &Node) -> bool {
    let spec = &volume["spec"];
    let terms = spec.list("nodeAffinity.required.nodeSelectorTerms").iter();
    let requirements = terms.flat_map(|term| term.list("matchExpressions").iter().chain(term.list("matchFields")));
    let lists: Vec<&Value> = requirements.filter(|it| it["operator"] == "In").collect();
    let hostname = node.metadata.labels.as_ref().and_then(|labels| labels.get(HOSTNAME_LABEL));
    let is_own = |value: &Value| value == node.name() || hostname.is_some_and(|name| value == name);
    let names_a_node = lists.iter().any(|it| matches!(it.text("key"), HOSTNAME_LABEL | "metadata.name"));
    let is_directory = spec["hostPath"].is_object() || spec["local"].is_object();
    lists.iter().flat_map(|it| it.list("values")).any(is_own) || (is_directory && !names_a_node)
}
