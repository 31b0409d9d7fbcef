//! Removes what a host has given to the objects of a virtual cluster, so that its workloads start again in a copy,
//! after a sleep or on another host.

use allotment_api::hosts::{SHARED_SERVICE, SOURCE_HOST_NAMES};
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_machinery::time;
use allotment_workloads::{Fields as _, Kind};
use jiff::Timestamp;

use super::mirror::is_host_class;
use super::traffic::host_names;
use super::{items_mut, list_of};

/// The `status.reason` of a Pod that is stopped while its cluster sleeps. Such a Pod uses no quota.
pub(crate) const SLEEPING: &str = "Sleeping";
/// The `status.reason` of a Pod that is stopped while its cluster moves. It keeps its quota.
pub(crate) const MOVING: &str = "Moving";

/// Resets an object. Returns `false` if a copy must not have it.
type Rule = fn(&mut Value) -> bool;

/// Returns the rule for the copies of a resource, if it has one.
pub fn copy_rule(resource: &str) -> Option<Rule> {
    Some(match resource {
        "nodes" | "persistentvolumes" => |_| false,
        "storageclasses.storage.k8s.io" | "ingressclasses.networking.k8s.io" => |class| !is_host_class(class),
        "endpoints" | "endpointslices.discovery.k8s.io" => |endpoints| !lists_pods(endpoints) && !is_shared(endpoints),
        "pods" => reset_pod,
        "services" => reset_service,
        "persistentvolumeclaims" => reset_claim,
        "ingresses.networking.k8s.io" => {
            |ingress| mark_host_names(Kind::Ingress, ingress) && reset_load_balancer(ingress)
        }
        "httproutes.gateway.networking.k8s.io" => |route| {
            route.take("status");
            mark_host_names(Kind::HTTPRoute, route)
        },
        "deployments.apps"
        | "replicasets.apps"
        | "statefulsets.apps"
        | "daemonsets.apps"
        | "replicationcontrollers" => reset_readiness,
        _ => return None,
    })
}

/// Returns whether an object stands for a Service of the host, which the host may not share with a copy.
fn is_shared(object: &Value) -> bool {
    object.entry("metadata.labels", SHARED_SERVICE).is_some()
}

/// Returns whether Endpoints or an EndpointSlice hold addresses of the source's Pods.
fn lists_pods(object: &Value) -> bool {
    let subsets = object.list("subsets").iter();
    let addresses = subsets.flat_map(|subset| [subset.list("addresses"), subset.list("notReadyAddresses")]).flatten();
    addresses.chain(object.list("endpoints")).any(|address| address.text("targetRef.kind") == "Pod")
}

/// A finished Pod keeps its result, so that its Job does not run again. A terminating one may not be counted yet.
fn reset_pod(pod: &mut Value) -> bool {
    remove(pod, &["spec.nodeName", "status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs"]);
    let is_finished = has_final_phase(pod);
    if !is_finished {
        let class = pod.take("status.qosClass");
        remove(pod, &["spec.ephemeralContainers", "status"]);
        pod.set("status.phase", "Pending");
        pod.set("status.qosClass", class);
    }
    is_finished || !pod.has("metadata.deletionTimestamp")
}

fn has_final_phase(pod: &Value) -> bool {
    matches!(pod.text("status.phase"), "Succeeded" | "Failed")
}

/// Returns [`SLEEPING`] or [`MOVING`] for a Pod that waits to start again.
pub(crate) fn stop_reason(pod: &Value) -> Option<&'static str> {
    [SLEEPING, MOVING].into_iter().find(|reason| pod.text("status.reason") == *reason && !has_final_phase(pod))
}

/// Returns whether a Pod must not have a host Pod. It survives the loss of one.
pub(crate) fn is_stopped(pod: &Value) -> bool {
    stop_reason(pod).is_some() || (has_final_phase(pod) && !pod.has("spec.nodeName"))
}

/// Detaches a Pod from its host Pod. One that runs to completion fails instead if it may have started, because it must
/// not run twice. A sleeping Pod keeps the Node that its author has named.
pub(crate) fn stop_pod(pod: &mut Value, reason: &str, has_copy: bool, now: Timestamp) {
    let condition = |type_: &str, status: &str, reason: &str, message: &str| {
        json!({"type": type_, "status": status, "reason": reason, "message": message,
            "lastProbeTime": null, "lastTransitionTime": (time::format(now))})
    };
    let message = if reason == SLEEPING { "the cluster sleeps" } else { "the cluster moves to another host" };
    if !has_final_phase(pod) && pod.text("spec.restartPolicy") != "Always" && (has_copy || pod.has("status.startTime"))
    {
        let message = format!("the Pod was stopped, because {message}");
        pod.set("status.phase", "Failed");
        pod.set("status.reason", "Terminated");
        pod.set("status.message", message.as_str());
        pod.set("status.conditions", vec![condition("DisruptionTarget", "True", "TerminationByKubelet", &message)]);
        for container in items_mut(pod, "status.containerStatuses") {
            container.set("ready", false);
            container.set("state", json!({"terminated": {"exitCode": 137_i64, "reason": "Terminated"}}));
        }
    }
    let is_named = pod.list("metadata.managedFields").iter().any(|it| it.has("fieldsV1.f:spec.f:nodeName"));
    let node = pod.take("spec.nodeName");
    let gate = pod.list("status.conditions").iter().find(|it| it.text("reason") == "SchedulingGated").cloned();
    reset_pod(pod);
    if !has_final_phase(pod) {
        pod.set("spec.nodeName", if is_named && reason == SLEEPING { node } else { Value::Null });
        pod.set("status.reason", reason);
        pod.set("status.message", message);
        pod.set("status.conditions", list_of(gate));
    }
}

/// The syncer gets new addresses from the host. It also creates the DNS Service, whose address cannot change.
pub(crate) fn reset_service(service: &mut Value) -> bool {
    if service.text("spec.clusterIP") != "None" {
        remove(service, &["spec.clusterIP", "spec.clusterIPs", "spec.healthCheckNodePort"]);
    }
    for port in service.field_mut("spec").get_mut("ports").and_then(Value::as_array_mut).into_iter().flatten() {
        port.take("nodePort");
    }
    reset_load_balancer(service)
        && !is_shared(service)
        && (service.text("metadata.namespace"), service.text("metadata.name")) != ("kube-system", "kube-dns")
}

pub(crate) fn reset_claim(claim: &mut Value) -> bool {
    claim.take("spec.volumeName");
    claim.set("status", json!({"phase": "Pending"}));
    if let Some(annotations) = claim.field_mut("metadata").get_mut("annotations").and_then(Value::as_object_mut) {
        annotations.retain(|key, _| !key.starts_with("pv.kubernetes.io/"));
    }
    true
}

/// Records the source's host names, so that a copy never takes them, even after the source has released them.
fn mark_host_names(kind: Kind, object: &mut Value) -> bool {
    let names = host_names(kind, object).join(" ");
    if !names.trim().is_empty() {
        object.set_entry("metadata.annotations", SOURCE_HOST_NAMES, names);
    }
    true
}

pub(crate) fn reset_load_balancer(object: &mut Value) -> bool {
    object.set("status", json!({"loadBalancer": {}}));
    true
}

/// The rest of the status stays, because it holds the state of a rollout.
fn reset_readiness(workload: &mut Value) -> bool {
    remove(workload, &["status.observedGeneration", "status.conditions", "status.readyReplicas"]);
    for path in ["status.availableReplicas", "status.numberAvailable", "status.numberReady"] {
        if workload.has(path) {
            workload.set(path, 0_i64);
        }
    }
    true
}

fn remove(object: &mut Value, paths: &[&str]) {
    for path in paths {
        object.take(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_services_of_the_host_are_left_out() {
        for resource in ["services", "endpointslices.discovery.k8s.io"] {
            let is_kept = |key: &str| copy_rule(resource).unwrap()(&mut json!({"metadata": {"labels": {key: "true"}}}));
            assert!(is_kept("app") && !is_kept(SHARED_SERVICE), "{resource}");
        }
    }
}
