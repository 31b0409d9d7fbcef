//! Renders what `kubectl drain` and node autoscalers read on the host: the owner of a Pod, and disruption budgets.

use std::time::Duration;

use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use allotment_workloads::{Kind, Object};
use jiff::Timestamp;

use super::host_labels;
use crate::names::{VirtualCluster, tenant_key};
use crate::translate::mirror::UNAVAILABLE_TAINT;
use crate::translate::{list_of, pick};

const OWNERS: &str = "metadata.ownerReferences";
/// The Cluster Autoscaler keeps a node for a Pod whose controller it does not know, unless it has this annotation.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
/// Karpenter does not consolidate the node of a Pod with this annotation.
const DO_NOT_DISRUPT: &str = "karpenter.sh/do-not-disrupt";
/// Annotation on a Pod: since when its node is being drained.
pub(crate) const DRAIN_START: &str = "virtual.allotment.dev/drain-start";
/// Label on a Pod that has delayed a drain for long enough. No budget selects it.
pub(crate) const OVERDUE: &str = "virtual.allotment.dev/drain-overdue";

/// Marks a host Pod as one that a controller replaces. The owner is its namespace, because the host's garbage collector
/// deletes a Pod whose owner is missing.
pub(super) fn set_owner(copy: &mut Value, namespace: &Object) {
    let owner = json!({
        "apiVersion": "v1", "kind": "Namespace", "name": (namespace.name()), "uid": (namespace.uid()), "controller": true,
    });
    copy.set(OWNERS, vec![owner]);
    copy.set_entry("metadata.annotations", SAFE_TO_EVICT, "true");
}

/// Keeps node autoscalers from evicting a Pod that ends by itself, and whose work would have to start again.
pub(crate) fn forbid_eviction(pod: &mut Value) {
    pod.set_entry("metadata.annotations", SAFE_TO_EVICT, "false");
    pod.set_entry("metadata.annotations", DO_NOT_DISRUPT, "true");
}

/// Removes the effect of [`set_owner`] from `desired`. Applies it to `copy` if the source has gained or lost its controller.
pub(super) fn move_owner(desired: &mut Value, copy: &mut Value) {
    let is_own = |owner: &Value| owner.text("kind") == Kind::Namespace.name();
    let wanted = desired.take_field(OWNERS);
    let owners = copy.list(OWNERS).to_vec();
    remove_entry(desired, "metadata.annotations", SAFE_TO_EVICT);
    if wanted.is_null() && owners.iter().any(is_own) {
        copy.set(OWNERS, list_of(owners.into_iter().filter(|owner| !is_own(owner))));
        remove_entry(copy, "metadata.annotations", SAFE_TO_EVICT);
    } else if !wanted.is_null() && !owners.iter().any(|owner| owner.flag("controller")) {
        copy.set(OWNERS, [&owners, wanted.list("")].concat());
        copy.set_entry("metadata.annotations", SAFE_TO_EVICT, "true");
    }
}

fn remove_entry(object: &mut Value, path: &str, key: &str) {
    if let Some(map) = object.field_mut(path).as_object_mut() {
        map.remove(key);
    }
}

/// Returns the host's budget for a tenant's, unless that selects nothing.
///
/// The host cannot read the replicas of a tenant's workload, so it gets the resulting number of Pods. It counts the
/// healthy ones itself, so that concurrent evictions cannot exceed the budget.
pub(crate) fn budget(cluster: &VirtualCluster, source: &Object) -> Option<Value> {
    source.map("spec.selector")?;
    let mut expressions = source.list("spec.selector.matchExpressions").to_vec();
    expressions.iter_mut().for_each(|expression| expression.set("key", tenant_key(expression.text("key"))));
    expressions.push(json!({"key": OVERDUE, "operator": "DoesNotExist"}));
    let labels = host_labels(source.namespace(), source.map("spec.selector.matchLabels"));
    let has_failed = source.condition("DisruptionAllowed").is_some_and(|it| it.text("reason") == "SyncFailed");
    let is_computed = !has_failed && source.int("status.expectedPods") > Some(0);
    let computed = if is_computed { source.int("status.desiredHealthy") } else { None };
    let mut spec = pick(source.field("spec"), &["unhealthyPodEvictionPolicy"]);
    spec.set("selector", json!({"matchLabels": labels, "matchExpressions": expressions}));
    // As in Kubernetes, a budget that cannot be computed allows no eviction.
    spec.set("minAvailable", source.int("spec.minAvailable").or(computed).unwrap_or(i32::MAX.into()));
    let mut copy = cluster.copy_of(Kind::PodDisruptionBudget, source);
    copy.set("spec", spec);
    Some(copy)
}

/// Returns whether the copy of a Node takes no new Pods. `kubectl drain` cordons a node, and autoscalers taint it.
pub(crate) fn is_draining(node: &Object) -> bool {
    node.flag("spec.unschedulable") || node.list("spec.taints").iter().any(|it| it.text("key") == UNAVAILABLE_TAINT)
}

/// Returns a host Pod with the marks of its node's drain, and the time at which it becomes overdue.
pub(crate) fn marked(pod: &Object, is_draining: bool, delay: Duration, now: Timestamp) -> (Value, Option<Timestamp>) {
    let mut marked = pod.to_value();
    remove_entry(&mut marked, "metadata.labels", OVERDUE);
    if !is_draining {
        remove_entry(&mut marked, "metadata.annotations", DRAIN_START);
        return (marked, None);
    }
    let start = pod.annotation(DRAIN_START).and_then(|start| time::parse(start).ok()).unwrap_or(now);
    marked.set_entry("metadata.annotations", DRAIN_START, time::format(start));
    let end = start.checked_add(delay).unwrap_or(Timestamp::MAX);
    if end <= now {
        marked.set_entry("metadata.labels", OVERDUE, "true");
    }
    (marked, (end > now).then_some(end))
}
