//! Finds what does not work on running nodes, and the machines that fail to join.

use allotment_api::nodes::names::{ADDRESS_LABEL, POOL_LABEL, PROBLEM};
use allotment_api::reasons::NodeReason;
use allotment_fields::Fields as _;
use allotment_machinery::text::truncate;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::addresses::rival;
use super::certificates::{Approver, GRACE_PERIOD, NODE_USER_PREFIX, RequestState, SigningRequest, Verdict};
use super::pod_failure::waits_for_image;
use super::problem::MAX_MESSAGE_BYTES;
use super::{AddOnWorkload, Node, NodeNetwork, NodeProblem};

/// Time for which a denied join is reported. It exceeds the time for which kubeadm waits.
const DENIAL_TTL: SignedDuration = SignedDuration::from_mins(10);

/// Returns the first problem of a running node. `pods` are those of [`AddOnWorkload::ON_EVERY_NODE`].
pub fn diagnose(cluster: &Approver<'_>, node: &Node, pods: &[Value]) -> Option<NodeProblem> {
    if node.is_offline {
        return None;
    }
    let add_on = || {
        let mut own = pods.iter().filter(|pod| pod.text("spec.nodeName") == node.name());
        own.find_map(|pod| pod_problem(pod, cluster.network, cluster.now))
    };
    pool_problem(cluster, node)
        .or_else(|| address_problem(cluster.nodes, node))
        .or_else(|| certificate_problem(cluster, node))
        .or_else(add_on)
}

/// Returns the merge patch that records a node's address label and its problem.
pub fn patch(node: &Node, label: Option<&str>, problem: Option<&NodeProblem>) -> Option<Value> {
    let message = problem.map(|problem| truncate(&problem.message, MAX_MESSAGE_BYTES));
    (node.label(ADDRESS_LABEL) != label || node.problem() != message).then(|| {
        json!({"metadata": {"uid": node.metadata.uid, "labels": {ADDRESS_LABEL: label}, "annotations": {PROBLEM: message}}})
    })
}

/// Returns why machines have recently failed to join.
pub fn denied_joins(requests: &[SigningRequest], now: Timestamp) -> Vec<NodeProblem> {
    let recent = requests.iter().filter(|it| it.is_join() && now.duration_since(it.created) < DENIAL_TTL);
    let denial = |request: &SigningRequest| match &request.state {
        RequestState::Denied(cause) if !request.is_superseded(requests) => {
            Some(NodeProblem::new(NodeReason::CertificateDenied, format!("a machine cannot join: {cause}")))
        }
        _ => None,
    };
    recent.filter_map(denial).collect()
}

/// Returns the image that a Pod cannot pull.
pub fn missing_image(pod: &Value) -> Option<&str> {
    let container = pod.list("status.containerStatuses").iter().find(|container| waits_for_image(container))?;
    container.field("image").as_str()
}

/// Returns the node that keeps an add-on with these Pods from being available. A running node comes first.
pub fn blocking_node<'a>(pods: &[Value], nodes: &'a [Node]) -> Option<&'a Node> {
    let node_of = |pod: &Value| nodes.iter().find(|node| pod.text("spec.nodeName") == node.name());
    let blocks = |pod: &Value| node_of(pod).filter(|node| node.is_offline || unready_since(pod).is_some());
    pods.iter().filter_map(blocks).min_by_key(|node| node.is_offline)
}

fn pool_problem(cluster: &Approver<'_>, node: &Node) -> Option<NodeProblem> {
    let has_joined = node.version.is_some() && cluster.now.duration_since(node.created()) >= GRACE_PERIOD;
    (has_joined && cluster.pool_of(node.name()).is_none()).then(|| {
        let message = format!(
            "the node belongs to no valid pool, so it gets no certificates; run `kubeadm reset` and join again, or \
             set its label {POOL_LABEL}"
        );
        NodeProblem::new(NodeReason::WaitingForNodes, message)
    })
}

fn address_problem(nodes: &[Node], node: &Node) -> Option<NodeProblem> {
    let address = node.address?.to_string();
    let holder = rival(nodes, node, &address)?.name();
    let message = format!(
        "node {holder} already has the address {address}, so logs and exec fail; add another address to an interface, \
         and set the kubelet's --node-ip to it"
    );
    Some(NodeProblem::new(NodeReason::AddressConflict, message))
}

fn certificate_problem(cluster: &Approver<'_>, node: &Node) -> Option<NodeProblem> {
    // An earlier Node can have had the same name.
    let is_own = |it: &&SigningRequest| {
        it.user.strip_prefix(NODE_USER_PREFIX) == Some(node.name())
            && it.node == node.name()
            && it.created >= node.created()
    };
    let mut last = cluster.requests.iter().filter(is_own).filter(|it| !it.is_superseded(cluster.requests));
    last.find_map(|request| {
        let is_late = request.is_late(cluster.now);
        let (reason, cause) = match &request.state {
            RequestState::Denied(cause) => (NodeReason::CertificateDenied, cause.clone()),
            RequestState::Approved if is_late => {
                let cause = "the controller manager has not signed it; see `allot explain controlplane`";
                (NodeReason::CertificatePending, cause.to_owned())
            }
            RequestState::Pending if is_late => match cluster.decide(request) {
                Verdict::Wait(cause) => (NodeReason::CertificatePending, cause),
                Verdict::Approve | Verdict::Deny(_) => return None,
            },
            _ => return None,
        };
        let effect = if request.is_serving {
            "the kubelet gets no serving certificate, which logs and exec need"
        } else {
            "the kubelet cannot renew its client certificate"
        };
        Some(NodeProblem::new(reason, format!("{effect}: {cause}")))
    })
}

fn pod_problem(pod: &Value, network: &NodeNetwork, now: Timestamp) -> Option<NodeProblem> {
    let name = pod.entry("metadata.labels", "k8s-app").unwrap_or_default();
    unready_since(pod).filter(|since| now.duration_since(*since) >= GRACE_PERIOD)?;
    let is_running = pod.list("status.containerStatuses").iter().any(|it| it.field("state.running").is_object());
    let message = match (missing_image(pod), network.tunnel) {
        (Some(image), _) => format!("{name} cannot pull {image}; load the image, or set spec.addOns.images"),
        (None, Some(tunnel)) if is_running && name == AddOnWorkload::AGENT.name => format!(
            "the tunnel is not connected, so logs and exec fail; let the machine reach {}:{}",
            network.host(),
            tunnel.port()
        ),
        _ => format!("{name} is not ready; see `kubectl describe pods -n kube-system -l k8s-app={name}`"),
    };
    Some(NodeProblem::new(NodeReason::AddOnUnavailable, message))
}

fn unready_since(pod: &Value) -> Option<Timestamp> {
    let ready = pod.list("status.conditions").iter().find(|it| it.text("type") == "Ready");
    let since = match ready {
        _ if pod.field("metadata.deletionTimestamp").is_string() => pod.field("metadata.deletionTimestamp"),
        Some(ready) if ready.text("status") == "True" => return None,
        Some(ready) => ready.field("lastTransitionTime"),
        None => pod.field("metadata.creationTimestamp"),
    };
    Some(since.text("").parse().unwrap_or_default())
}
