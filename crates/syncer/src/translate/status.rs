//! Renders the status of a tenant's Pod.

use allotment_fields::Fields as _;
use allotment_machinery::json::{Map, Value};
use allotment_machinery::{json, time};
use allotment_workloads::{Object, is_finished};
use jiff::Timestamp;

use super::environment::WAITER_NAME;
use super::pod::{CONTAINER_LISTS, resources};
use super::{entries, items_mut, list_of, pick, restarts};
use crate::views::Pod;

pub(super) const STATUS_LISTS: [&str; 3] = ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"];
const COPIED_FIELDS: &[&str] =
    &["hostIP", "hostIPs", "message", "phase", "podIP", "podIPs", "reason", "resize", "startTime"];
/// The conditions that Kubernetes sets. The host's controllers act on them, so a readiness gate cannot write them.
const BUILT_IN_CONDITIONS: [&str; 7] = [
    "AllContainersRestarting",
    "ContainersReady",
    "DisruptionTarget",
    "Initialized",
    "PodReadyToStartContainers",
    "PodScheduled",
    "Ready",
];
/// The condition that lists the limits which the Pod's spec does not show.
const HOST_LIMITS: &str = "virtual.allotment.dev/HostLimits";

/// Returns the status of `pod` according to its host Pod. `is_current` tells whether that has the Pod's latest spec.
/// `restore` puts the tenant's names into a message.
pub(crate) fn of_running(pod: &Object, host: &Object, is_current: bool, restore: &dyn Fn(&str) -> String) -> Value {
    let mut status = pick(Pod(host).status(), COPIED_FIELDS);
    if is_finished(pod) && !is_finished(host) {
        status.set("phase", pod.field("status.phase").clone());
    }
    // The default resources can change the class on the host, but the API server treats it as immutable.
    status.set("qosClass", pod.field("status.qosClass").clone());
    let generation = |observed: &Value| {
        let is_observed = observed.as_i64().is_none_or(|observed| Some(observed) >= host.int("metadata.generation"));
        pod.field(if is_current && is_observed { "metadata.generation" } else { "status.observedGeneration" })
    };
    status.set("observedGeneration", generation(host.field("status.observedGeneration")).clone());
    let restore_at = |holder: &mut Value, path: &str| {
        if holder.has(path) {
            holder.set(path, restore(holder.text(path)));
        }
    };
    restore_at(&mut status, "message");

    // The host reports the conditions, except for the readiness gates, which the tenant's controllers set.
    let reported = Pod(host).conditions().iter().filter(|condition| !is_gate(pod, condition));
    let mut conditions: Vec<Value> = reported.cloned().collect();
    for condition in &mut conditions {
        restore_at(condition, "message");
        if condition.has("observedGeneration") {
            condition.set("observedGeneration", generation(condition.field("observedGeneration")).clone());
        }
    }
    conditions.iter_mut().for_each(|condition| keep_later_disruption(pod, host, condition));
    let is_own = |condition: &&Value| {
        let type_ = condition.text("type");
        is_gate(pod, condition)
            || (host.condition(type_).is_none() && !type_.starts_with("PodResize") && type_ != HOST_LIMITS)
    };
    conditions.extend(Pod(pod).conditions().iter().filter(is_own).filter(|it| !is_waiting(it)).cloned());
    conditions.extend(host_limits(pod, host));
    status.set("conditions", list_of(conditions));

    // The tenant sees only its own containers and mounts, not those that the syncer or the host has added.
    let is_declared = |container: &&Value| declared(pod, container).is_some();
    for list in STATUS_LISTS {
        status.set(list, list_of(Pod(host).status().list(list).iter().filter(is_declared).cloned()));
        for container in items_mut(&mut status, list) {
            restore_at(container, "state.waiting.message");
            hide_defaults(container, declared(pod, container).unwrap_or(&Value::Null));
            let mounts = container.list("volumeMounts").iter().filter(|mount| mount.text("name") != WAITER_NAME);
            container.set("volumeMounts", list_of(mounts.cloned()));
        }
    }
    restarts::add_earlier(pod, &mut status);
    status
}

fn host_limits(pod: &Object, host: &Object) -> Option<Value> {
    let containers = CONTAINER_LISTS.iter().flat_map(|list| Pod(host).spec().list(list));
    let limits: Vec<String> = containers.filter_map(|it| resources::added_limits(declared(pod, it)?, it)).collect();
    (!limits.is_empty()).then(|| {
        json!({
            "type": HOST_LIMITS, "status": "True", "reason": "SetByHost", "message": (limits.join("; ")),
            "lastProbeTime": null, "lastTransitionTime": (host.field("metadata.creationTimestamp").clone()),
        })
    })
}

/// Both clusters set and reset `DisruptionTarget`. The later change counts, unless the host has carried its disruption out.
fn keep_later_disruption(pod: &Object, host: &Object, reported: &mut Value) {
    const TARGET: &str = "DisruptionTarget";
    if reported.text("type") == TARGET
        && !(host.is(TARGET) && (host.is_terminating() || is_finished(host)))
        && let Some(own) = pod.condition(TARGET)
        && own.time("lastTransitionTime") > reported.time("lastTransitionTime")
    {
        *reported = own.clone();
    }
}

/// Returns the container of `pod` that has this status.
fn declared<'a>(pod: &'a Object, status: &Value) -> Option<&'a Value> {
    let mut containers = CONTAINER_LISTS.iter().flat_map(|list| Pod(pod).spec().list(list));
    containers.find(|container| container.text("name") == status.text("name"))
}

/// Removes the resources that only the host's defaults set. Clients take a difference from the spec for a resize.
fn hide_defaults(status: &mut Value, container: &Value) {
    let requests = "resources.requests";
    let limits = "resources.limits";
    for (path, in_spec) in [("allocatedResources", requests), (requests, requests), (limits, limits)] {
        let kept = entries(status, path).filter(|(name, _)| container.entry(in_spec, name).is_some());
        let kept: Map = kept.map(|(name, amount)| (name.to_owned(), amount.clone())).collect();
        status.set(path, if kept.is_empty() { Value::Null } else { kept.into() });
    }
}

/// Returns a message for each container that the host's default memory limit has just killed.
pub(crate) fn killed_by_default_limit(pod: &Object, host: &Object) -> Vec<String> {
    let killed = |of: &Object| -> Vec<Value> {
        let statuses = STATUS_LISTS.iter().flat_map(|list| Pod(of).status().list(list));
        let is_killed = |it: &&Value| {
            ["state", "lastState"].iter().any(|state| it.field(state).text("terminated.reason") == "OOMKilled")
        };
        statuses.filter(is_killed).map(|status| pick(status, &["name"])).collect()
    };
    let known = killed(pod);
    let describe = |status: &Value| {
        let holders = [declared(pod, status)?, Pod(pod).spec()];
        // The default does not apply if the container or the Pod has a limit of its own.
        if holders.iter().any(|holder| holder.entry("resources.limits", "memory").is_some()) {
            return None;
        }
        let name = status.text("name");
        let limit = declared(host, status)?.entry("resources.limits", "memory")?;
        Some(format!("container {name} exceeded the default memory limit of {limit}; set resources.limits.memory"))
    };
    killed(host).iter().filter(|status| !known.contains(status)).filter_map(describe).collect()
}

/// Returns the host Pod with the tenant's readiness gate conditions, if they differ.
pub(crate) fn with_gates(pod: &Object, host: &Object) -> Option<Value> {
    let gates = |of: &Object| -> Vec<Value> {
        let conditions = Pod(of).conditions().iter().filter(|condition| is_gate(pod, condition));
        conditions.map(|condition| pick(condition, &["type", "status"])).collect()
    };
    let desired = gates(pod);
    let current = gates(host);
    if desired.len() == current.len() && desired.iter().all(|gate| current.contains(gate)) {
        return None;
    }
    let others = Pod(host).conditions().iter().filter(|condition| !is_gate(pod, condition));
    let mut updated = host.to_value();
    updated.set("status.conditions", others.cloned().chain(desired).collect::<Vec<_>>());
    Some(updated)
}

fn is_gate(pod: &Object, condition: &Value) -> bool {
    let type_ = condition.text("type");
    let is_reserved = BUILT_IN_CONDITIONS.contains(&type_) || type_.starts_with("PodResize") || type_ == HOST_LIMITS;
    !is_reserved && Pod(pod).has_readiness_gate(type_)
}

fn is_waiting(condition: &Value) -> bool {
    condition.text("type") == "PodScheduled" && condition.text("status") == "False"
}

/// Returns the status of a Pod that has no host Pod for the reason in `message`.
pub(crate) fn of_waiting(pod: &Object, message: &str, now: Timestamp) -> Value {
    let since = pod.condition("PodScheduled").filter(|condition| is_waiting(condition));
    let since =
        since.map_or_else(|| time::format(now).into(), |condition| condition.field("lastTransitionTime").clone());
    let waiting = json!({
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message,
        "lastProbeTime": null, "lastTransitionTime": since,
    });
    let others = Pod(pod).conditions().iter().filter(|condition| condition.text("type") != "PodScheduled");
    let mut status = Pod(pod).status().clone();
    status.set("conditions", others.cloned().chain([waiting]).collect::<Vec<_>>());
    status
}

/// Returns the status of a Pod whose host Pod is gone. Jobs wait for a final phase.
pub(crate) fn of_ended(pod: &Object, now: Timestamp) -> Value {
    let mut status = Pod(pod).status().clone();
    if !is_finished(pod) {
        status.set("phase", "Failed");
    }
    set_not_ready(&mut status, now);
    status
}

/// Returns the status of a Pod whose host cannot be asked about it, for the reason in `message`.
pub(crate) fn of_unknown(pod: &Value, message: &str, now: Timestamp) -> Value {
    let mut status = Pod(pod).status().clone();
    status.set("phase", "Unknown");
    status.set("message", message);
    set_not_ready(&mut status, now);
    for container in items_mut(&mut status, "containerStatuses") {
        container.set("ready", false);
    }
    status
}

pub(super) fn set_not_ready(status: &mut Value, now: Timestamp) {
    for condition in items_mut(status, "conditions") {
        if matches!(condition.text("type"), "Ready" | "ContainersReady") && condition.text("status") == "True" {
            condition.set("status", "False");
            condition.set("lastTransitionTime", time::format(now));
        }
    }
}
