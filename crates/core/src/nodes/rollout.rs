//! Plans the changes to a pool's machines and Nodes.
//!
//! Local machines are named `POOL-1` to `POOL-N`. An upgrade adds one more, so that disruption budgets can be met, and
//! then drains and upgrades the others in place.
//!
//! # Guarantees
//! - A pool drains one node at a time. An annotation on the Node records which.
//! - A machine is removed before its Node, because a running kubelet could register again.
//! - No change of a pool deletes a Pod without a controller unasked (docs/adr/nodes.md#changes-that-delete-pods).

use allotment_api::nodes::NodePool;
use allotment_api::nodes::names::CHECKED_UPGRADE;
use allotment_fields::Fields as _;
use allotment_machinery::text::join_truncated;
use allotment_machinery::version::Version;
use serde_json::Value;

use super::{MAX_LOCAL_NODES, Machine, Node, pool};
use crate::metadata::{annotation, is_forced};

/// Maximum number of Pods that a pool's status names.
const MAX_NAMED_PODS: usize = 5;

/// The observed state of one pool.
#[derive(Clone, Debug)]
pub struct ObservedPool<'a> {
    pub pool: &'a NodePool,
    /// The version for new and upgraded machines. Without one, machines keep theirs.
    pub version: Option<&'a Version>,
    pub machines: Vec<&'a Machine>,
    pub nodes: Vec<&'a Node>,
    /// Whether the cluster is losing all its pools, so that evicted Pods would have nowhere to go.
    pub is_last: bool,
}

/// One change.
#[derive(Clone, Debug, PartialEq)]
pub enum Action<'a> {
    /// Creates a local machine's Node, so that it has its taints and its Pod range from the start.
    CreateNode(Value),
    /// Applies a merge patch.
    PatchNode(&'a Node, Value),
    /// Keeps a local machine running.
    Run { name: String, version: String },
    /// Removes the machine with this name, if there is one, and then its Node.
    Remove(&'a str),
    /// Cordons a node and evicts its Pods. The second action follows once they are gone.
    Drain(&'a Node, Box<Action<'a>>),
}

/// The reason why nodes lose their Pods.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum DrainCause<'a> {
    /// A user has asked to remove this very node.
    Request,
    /// The nodes get another version, while the API server has this one.
    Upgrade { api_version: &'a Version },
    /// The pool shrinks, is deleted, or gets other machines.
    PoolChange,
}

impl<'a> ObservedPool<'a> {
    /// Returns the next actions. A Node occurs in at most one of those that write it.
    ///
    /// The nodes in `kept` are not removed.
    pub fn decide(&self, kept: &[&str]) -> Vec<Action<'a>> {
        let desired = self.desired_machines();
        let mut actions = self.decide_disruptions(&desired, kept);
        let is_disrupted = |name: &str| actions.iter().any(|action| action.disrupts() == Some(name));
        let undisturbed = self.nodes.iter().filter(|node| !is_disrupted(node.name()));
        let mut upkeep: Vec<_> =
            undisturbed.filter_map(|node| Some(Action::PatchNode(node, node.membership_patch(self.pool)?))).collect();
        for machine in self.machines.iter().filter(|machine| !actions.contains(&Action::Remove(&machine.name))) {
            upkeep.extend(self.ensure_node(&machine.name));
            // A node that is not ready serves nothing, so its upgrade needs no drain.
            let is_down = self.node(&machine.name).is_none_or(|node| !node.is_ready);
            let version = match self.version {
                Some(version) if is_down => version.to_string(),
                _ => machine.version.clone(),
            };
            upkeep.push(Action::Run { name: machine.name.clone(), version });
        }
        let version = self.version.map(Version::to_string).or_else(|| Some(self.machines.first()?.version.clone()));
        for name in desired.into_iter().filter(|name| self.machine(name).is_none() && !is_disrupted(name)) {
            let Some(version) = version.clone() else { break };
            upkeep.extend(self.ensure_node(&name));
            upkeep.push(Action::Run { name, version });
        }
        upkeep.append(&mut actions);
        upkeep
    }

    /// Returns the names of the local machines that should exist.
    pub(crate) fn desired_machines(&self) -> Vec<String> {
        if self.pool.spec.template.source.local.is_none() || self.pool.metadata.deletion_timestamp.is_some() {
            return Vec::new();
        }
        let replicas = self.pool.spec.template.replicas();
        let name = |index| format!("{}-{index}", pool::name(self.pool));
        let is_changing = |name: String| self.is_outdated(&name) || self.is_restarting(&name);
        let surge = (1..=replicas).map(name).any(is_changing);
        (1..=replicas + i32::from(surge)).take(MAX_LOCAL_NODES).map(name).collect()
    }

    /// Returns the nodes that would lose their disks. Cluster API chooses the machines to remove, and replaces outdated ones.
    pub fn endangered_nodes(&self) -> Vec<&'a Node> {
        let desired = self.desired_machines();
        let template = &self.pool.spec.template;
        let shrinks = self.nodes.len() > template.replicas().try_into().unwrap_or_default();
        let is_replaced = |node: &Node| {
            template.source.cluster_api.is_some()
                && (shrinks || self.version.is_some_and(|version| !node.runs(version)))
        };
        let is_endangered =
            |node: &&Node| self.is_surplus(&desired, node.name()) || node.is_removal_requested() || is_replaced(node);
        self.nodes.iter().copied().filter(is_endangered).collect()
    }

    /// Returns whether a drain may delete the Pods that have no controller. Otherwise it waits until they are gone.
    pub fn may_lose_pods(&self, cause: DrainCause<'_>) -> bool {
        if self.is_last || is_forced(&self.pool.metadata) {
            return true;
        }

        match cause {
            DrainCause::Request => true,
            DrainCause::Upgrade { api_version } => {
                let checked = annotation(&self.pool.metadata, CHECKED_UPGRADE).and_then(|text| text.parse().ok());
                let follows_api_server = self.pool.spec.version.is_none();
                follows_api_server && checked.as_ref() == Some(api_version)
            }
            DrainCause::PoolChange => false,
        }
    }

    pub fn node(&self, name: &str) -> Option<&'a Node> {
        self.nodes.iter().find(|node| node.name() == name).copied()
    }

    /// Returns whether the node is ready. Its Node says so for a while after its machine has stopped or restarted.
    pub(super) fn is_ready(&self, name: &str) -> bool {
        let Some(node) = self.node(name).filter(|node| node.is_ready) else { return false };
        if self.pool.spec.template.source.local.is_none() {
            return true;
        }
        let machine = self.machine(name).filter(|machine| machine.problem.is_none());
        machine.and_then(|machine| machine.started).is_some_and(|started| node.heartbeat >= started)
    }

    fn decide_disruptions(&self, desired: &[String], kept: &[&str]) -> Vec<Action<'a>> {
        let source = &self.pool.spec.template.source;
        if source.cluster_api.is_some() {
            return Vec::new();
        }
        let is_surplus = |name: &str| self.is_surplus(desired, name);
        let is_leaving =
            |node: &Node| (is_surplus(node.name()) || node.is_removal_requested()) && !kept.contains(&node.name());
        let needs_drain = |node: &Node| {
            !self.is_last && node.version.is_some() && (source.local.is_none() || self.machine(node.name()).is_some())
        };
        let unregistered = self.machines.iter().map(|it| it.name.as_str()).filter(|name| self.node(name).is_none());
        let mut actions: Vec<_> = unregistered.filter(|name| is_surplus(name)).map(Action::Remove).collect();
        let (idle, others): (Vec<&Node>, Vec<&Node>) =
            self.nodes.iter().partition(|it| is_leaving(it) && !needs_drain(it));
        actions.extend(idle.into_iter().map(|node| Action::Remove(node.name())));

        let has_room = desired.iter().all(|name| self.is_ready(name));
        let current = others.iter().find(|node| node.draining().is_some());
        let leaving = || others.iter().rfind(|node| is_leaving(node));
        let outdated = || others.iter().find(|node| has_room && self.is_outdated(node.name()));
        let Some(&node) = current.or_else(leaving).or_else(outdated) else { return actions };
        let name = node.name();
        if is_leaving(node) {
            actions.push(Action::Drain(node, Box::new(Action::Remove(name))));
        } else if let Some(version) = self.version
            && self.is_outdated(name)
        {
            let upgrade = Action::Run { name: name.to_owned(), version: version.to_string() };
            actions.push(Action::Drain(node, Box::new(upgrade)));
        } else if !self.is_restarting(name) {
            actions.push(Action::PatchNode(node, Node::drain_patch(None)));
        }
        actions
    }

    fn is_surplus(&self, desired: &[String], name: &str) -> bool {
        self.pool.metadata.deletion_timestamp.is_some()
            || (self.pool.spec.template.source.local.is_some() && !desired.iter().any(|it| it == name))
    }

    fn ensure_node(&self, name: &str) -> Option<Action<'a>> {
        if self.node(name).is_some() {
            return None;
        }
        let mut node = Node::default().membership_patch(self.pool)?;
        node.set("metadata.name", name);
        Some(Action::CreateNode(node))
    }

    fn machine(&self, name: &str) -> Option<&'a Machine> {
        self.machines.iter().find(|machine| machine.name == name).copied()
    }

    fn is_outdated(&self, name: &str) -> bool {
        self.machine(name).zip(self.version).is_some_and(|(machine, version)| machine.version != version.to_string())
    }

    /// Returns whether a drained machine has not yet returned with its new version.
    fn is_restarting(&self, name: &str) -> bool {
        self.machine(name).zip(self.node(name)).is_some_and(|(machine, node)| {
            let is_back = node.is_ready && machine.version.parse().is_ok_and(|version| node.runs(&version));
            node.draining().is_some() && !node.is_removal_requested() && !is_back
        })
    }
}

impl<'a> DrainCause<'a> {
    /// Returns the cause of an [`Action::Drain`] that ends with `next`.
    pub fn of(node: &Node, next: &Action<'_>, api_version: &'a Version) -> Self {
        if matches!(next, Action::Run { .. }) {
            DrainCause::Upgrade { api_version }
        } else if node.is_removal_requested() {
            DrainCause::Request
        } else {
            DrainCause::PoolChange
        }
    }
}

impl Action<'_> {
    fn disrupts(&self) -> Option<&str> {
        match self {
            Action::PatchNode(node, _) | Action::Drain(node, _) => Some(node.name()),
            Action::Remove(name) => Some(name),
            Action::CreateNode(_) | Action::Run { .. } => None,
        }
    }
}

/// Returns whether a drain waits for this Pod. Like `kubectl drain`, it leaves the Pods that belong to the node.
pub fn delays_drain(pod: &Value, node: &Node) -> bool {
    let metadata = pod.field("metadata");
    let is_bound = |owner: &Value| owner.flag("controller") && matches!(owner.text("kind"), "DaemonSet" | "Node");
    // A dead kubelet never confirms a deletion.
    let is_abandoned = !node.is_ready && metadata.field("deletionTimestamp").is_string();
    let has_ended = matches!(pod.text("status.phase"), "Succeeded" | "Failed");
    !(is_abandoned || has_ended || metadata.list("ownerReferences").iter().any(is_bound))
}

/// Returns whether a drain deletes this Pod for good, because no controller creates it again.
pub fn is_lost_in_drain(pod: &Value) -> bool {
    let is_placed = !pod.text("spec.nodeName").is_empty();
    let has_ended = matches!(pod.text("status.phase"), "Succeeded" | "Failed") || pod.has("metadata.deletionTimestamp");
    let has_controller = pod.list("metadata.ownerReferences").iter().any(|owner| owner.flag("controller"));
    is_placed && !has_ended && !has_controller
}

/// Returns why a node with these Pods must not be drained unasked.
pub fn describe_lost_pods(pods: &[Value]) -> Option<String> {
    let mut names = Vec::new();
    for pod in pods.iter().filter(|pod| is_lost_in_drain(pod)) {
        names.push(format!("{}/{}", pod.text("metadata.namespace"), pod.text("metadata.name")));
    }
    if names.is_empty() {
        return None;
    }

    let names = join_truncated(&names, MAX_NAMED_PODS);
    Some(format!("waiting for the Pods {names}, which no controller would create again; delete them to continue"))
}
