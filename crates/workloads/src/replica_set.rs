//! The controllers for ReplicaSets and ReplicationControllers. They keep a number of identical Pods.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::selector::LabelSelector;
use allotment_machinery::{json, time};
use jiff::Timestamp;

use crate::pods::{self, Availability};
use crate::{Action, Controller, Kind, Object, Observed, Plan, Related, Write, ownership, sleep, status};

pub(crate) const REPLICA_SET: Controller = Controller {
    name: "replicaset-controller",
    kind: Kind::ReplicaSet,
    related: &[Related::Owned(Kind::Pod), Related::Read(Kind::ReplicaSet)],
    decide: |observed| decide(observed, Kind::ReplicaSet, &ownership::selector(observed.object)),
};

pub(crate) const REPLICATION_CONTROLLER: Controller = Controller {
    name: "replication-controller",
    kind: Kind::ReplicationController,
    related: &[Related::Owned(Kind::Pod), Related::Read(Kind::ReplicationController)],
    decide: |observed| {
        decide(observed, Kind::ReplicationController, &ownership::with_labels(observed.object, "spec.selector"))
    },
};

/// The condition that reports a rejected creation or deletion.
pub(crate) const REPLICA_FAILURE: &str = "ReplicaFailure";
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

fn decide(observed: &Observed<'_>, kind: Kind, selector: &LabelSelector) -> Plan {
    let set = observed.object;
    let all = ownership::candidates(observed, Kind::Pod, selector);
    let matches = |pod: &Object| selector.matches(pod.labels());
    let claim =
        ownership::claim((kind, set), Kind::Pod, all.iter().copied().filter(|pod| pods::is_active(pod)), matches);
    let active = claim.owned;
    let mut writes = claim.writes;
    if !set.is_terminating() {
        writes.extend(scale(observed, kind, &active));
    }

    let availability = Availability::new(set, observed.now);
    let template_labels = ownership::with_labels(set, "spec.template.metadata.labels");
    let count = |test: &dyn Fn(&Object) -> bool| active.iter().filter(|pod| test(pod)).count() as i64;
    let mut status = set.field("status").clone();
    status.set("replicas", active.len() as i64);
    status::set_count(&mut status, "fullyLabeledReplicas", count(&|pod| template_labels.matches(pod.labels())));
    status::set_count(&mut status, "readyReplicas", count(&pods::is_ready));
    status::set_count(&mut status, "availableReplicas", count(&|pod| availability.includes(pod)));
    status.set("observedGeneration", set.field("metadata.generation").clone());
    if kind == Kind::ReplicaSet {
        let terminating = all.iter().filter(|pod| pod.is_terminating() && !pods::is_finished(pod));
        let terminating = terminating.filter(|pod| ownership::is_controlled_by(pod, set) && matches(pod));
        status.set("terminatingReplicas", terminating.count() as i64);
    }
    sleep::record_pods(&mut status, active.iter().copied(), observed.now);
    status::replace_condition(&mut status, REPLICA_FAILURE, failure_condition(observed));
    let events = observed.failure.map(pods::failure_event).into_iter().collect();
    Plan { writes, status: Some(status), events, requeue_at: availability.next_change(&active) }
}

/// Keeps the first failure's condition, because later messages differ in the generated name.
fn failure_condition(observed: &Observed<'_>) -> Option<Value> {
    let failure = observed.failure?;
    let (reason, message) = match failure.write.action {
        Action::Create(_) => ("FailedCreate", failure.message.clone()),
        Action::Delete(_) => ("FailedDelete", format!("unable to delete pods: {}", failure.message)),
        _ => return None,
    };
    let current = observed.object.condition(REPLICA_FAILURE).filter(|current| current.text("reason") == reason);
    Some(current.cloned().unwrap_or_else(|| {
        json!({
            "type": REPLICA_FAILURE, "status": "True", "reason": reason, "message": message,
            "lastTransitionTime": (time::format(observed.now))
        })
    }))
}

fn scale(observed: &Observed<'_>, kind: Kind, active: &[&Object]) -> Vec<Write> {
    let set = observed.object;
    let desired = usize::try_from(set.int("spec.replicas").unwrap_or(1)).unwrap_or_default();
    if active.len() == desired {
        return Vec::new();
    }
    if active.len() < desired {
        let template = set.field("spec.template");
        let count = (desired - active.len()).min(pods::max_creations(template));
        return vec![pods::create(pods::from_template(kind, set, template)); count];
    }
    let neighbors = pods_per_node(observed, kind);
    let mut pods = active.to_vec();
    pods.sort_by_cached_key(|&pod| deletion_order(pod, &neighbors, observed.now));
    pods.into_iter().take((active.len() - desired).min(pods::MAX_BURST)).map(pods::delete).collect()
}

/// Counts the active Pods of all sets that have the same controller, such as a Deployment.
fn pods_per_node<'a>(observed: &Observed<'a>, kind: Kind) -> BTreeMap<&'a str, usize> {
    let mut counts = BTreeMap::new();
    let Some(parent) = observed.object.controller() else { return counts };
    let siblings = observed.select(kind, |set| set.controller().is_some_and(|it| it.uid == parent.uid));
    let siblings: BTreeSet<&str> = siblings.into_iter().map(Object::uid).collect();
    for pod in observed.select(Kind::Pod, |pod| pod.controller().is_some_and(|owner| siblings.contains(owner.uid))) {
        if pods::is_active(pod) {
            *counts.entry(pod.text("spec.nodeName")).or_default() += 1;
        }
    }
    counts
}

/// Returns a key that sorts the least valuable Pod first.
fn deletion_order<'a>(pod: &'a Object, neighbors: &BTreeMap<&str, usize>, now: Timestamp) -> impl Ord + use<'a> {
    // Ages of the same magnitude are equal, so the choice among Pods of one rollout is random.
    let age = |since: Option<Timestamp>| Some(now.duration_since(since?).as_nanos().max(1).ilog2());
    let node = pod.text("spec.nodeName");
    let phase = ["Unknown", "Running"].iter().position(|phase| *phase == pod.text("status.phase"));
    let cost = pod.annotation(DELETION_COST).and_then(|cost| cost.parse::<i32>().ok()).unwrap_or_default();
    let is_sidecar = |status: &&Value| {
        let mut containers = pod.list("spec.initContainers").iter();
        containers.any(|it| it.text("name") == status.text("name") && it.text("restartPolicy") == "Always")
    };
    let restarts = |status: &Value| status.int("restartCount").unwrap_or_default();
    let regular = pod.list("status.containerStatuses").iter().map(restarts).max().unwrap_or_default();
    let sidecars = pod.list("status.initContainerStatuses").iter().filter(is_sidecar).map(restarts).max();
    (
        (!node.is_empty(), phase, pods::is_ready(pod), cost),
        Reverse(neighbors.get(node).copied()),
        age(pods::ready_since(pod)),
        Reverse((regular, sidecars.unwrap_or_default())),
        age(pod.time("metadata.creationTimestamp")),
        pod.uid(),
    )
}
