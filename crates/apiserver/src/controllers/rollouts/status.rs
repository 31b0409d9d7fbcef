//! The ready status of each simulated kind. It depends only on the object, so rendering it again changes nothing.

use allotment_machinery::json;
use allotment_machinery::json::{Map, Value};

/// A function that returns an object's ready status, or `None` to leave the status alone.
pub(super) type Renderer = fn(&Workload<'_>) -> Option<Value>;

pub(super) fn renderer(group: &str, resource: &str) -> Option<Renderer> {
    Some(match (group, resource) {
        ("apps", "deployments") => deployment,
        ("apps", "replicasets") | ("", "replicationcontrollers") => {
            |workload| Some(replicas(workload, &["fullyLabeledReplicas"]).into())
        }
        ("apps", "statefulsets") => |workload| Some(stateful_set(workload)),
        ("apps", "daemonsets") => |workload| Some(daemon_set(workload)),
        ("batch", "jobs") => job,
        ("", "pods") => pod,
        ("", "persistentvolumeclaims") => claim,
        ("", "services") => load_balancer,
        ("config.openshift.io", "clusteroperators") => |workload| Some(cluster_operator(workload)),
        _ => return None,
    })
}

/// A stored object.
pub(super) struct Workload<'a>(pub(super) &'a Map);

impl Workload<'_> {
    fn get(&self, section: &str, field: &str) -> Option<&Value> {
        self.0.get(section)?.get(field)
    }

    /// Returns a count or generation. All of them default to 1.
    fn number(&self, section: &str, field: &str) -> i64 {
        self.get(section, field).and_then(Value::as_i64).unwrap_or(1)
    }

    fn is_set(&self, field: &str) -> bool {
        self.get("spec", field).and_then(Value::as_bool) == Some(true)
    }

    fn created(&self) -> &str {
        self.get("metadata", "creationTimestamp").and_then(Value::as_str).unwrap_or_default()
    }

    /// Builds a condition. `time_field` is the kind's second timestamp, if it has one.
    fn condition(&self, type_: &str, status: bool, time_field: Option<&str>) -> Map {
        let mut condition = Map::new();
        condition.insert("type", type_);
        condition.insert("status", if status { "True" } else { "False" });
        condition.insert("reason", "Simulated");
        condition.insert("message", "the rollout is simulated; this cluster runs no Pods");
        for field in time_field.into_iter().chain(["lastTransitionTime"]) {
            condition.insert(field, self.created());
        }
        condition
    }
}

/// Returns a status in which the common counts and `other_counts` equal `spec.replicas`.
fn replicas(workload: &Workload<'_>, other_counts: &[&str]) -> Map {
    let count = workload.number("spec", "replicas");
    let mut status = Map::new();
    status.insert("observedGeneration", workload.number("metadata", "generation"));
    status.insert("replicas", count);
    for field in ["readyReplicas", "availableReplicas"].iter().chain(other_counts).filter(|_| count > 0) {
        status.insert(*field, count);
    }
    status
}

fn deployment(workload: &Workload<'_>) -> Option<Value> {
    let mut status = replicas(workload, &["updatedReplicas"]);
    status.retain(|_, count| count.as_i64() != Some(0));
    let [available, mut progressing] =
        ["Available", "Progressing"].map(|type_| workload.condition(type_, true, Some("lastUpdateTime")));
    // Helm 4 and other users of kstatus require this reason.
    progressing.insert("reason", "NewReplicaSetAvailable");
    status.insert("conditions", json!([available, progressing]));
    (!workload.is_set("paused")).then(|| status.into())
}

fn stateful_set(workload: &Workload<'_>) -> Value {
    let mut status = replicas(workload, &["currentReplicas", "updatedReplicas"]);
    status.insert("availableReplicas", workload.number("spec", "replicas"));
    status.insert("currentRevision", "simulated");
    status.insert("updateRevision", "simulated");
    status.into()
}

/// Reports a finished rollout to no nodes.
fn daemon_set(workload: &Workload<'_>) -> Value {
    json!({
        "observedGeneration": (workload.number("metadata", "generation")),
        "currentNumberScheduled": 0_i64, "desiredNumberScheduled": 0_i64,
        "numberMisscheduled": 0_i64, "numberReady": 0_i64,
    })
}

fn job(workload: &Workload<'_>) -> Option<Value> {
    let [criteria, complete] =
        ["SuccessCriteriaMet", "Complete"].map(|type_| workload.condition(type_, true, Some("lastProbeTime")));
    (!workload.is_set("suspend")).then(|| {
        json!({
            "startTime": (workload.created()), "completionTime": (workload.created()),
            "succeeded": (workload.number("spec", "completions")), "conditions": [criteria, complete],
        })
    })
}

/// Reports a long-running Pod as ready, and any other as succeeded.
fn pod(workload: &Workload<'_>) -> Option<Value> {
    let keeps_running = workload.get("spec", "restartPolicy")?.as_str() == Some("Always");
    let mut status = workload.0.get("status")?.as_object()?.clone();
    status.insert("phase", if keeps_running { "Running" } else { "Succeeded" });
    status.insert("conditions", json!([(workload.condition("Ready", keeps_running, Some("lastProbeTime")))]));
    Some(status.into())
}

fn claim(workload: &Workload<'_>) -> Option<Value> {
    let capacity = workload.get("spec", "resources")?.get("requests")?.clone();
    Some(json!({"phase": "Bound", "accessModes": (workload.get("spec", "accessModes")?.clone()), "capacity": capacity}))
}

fn load_balancer(workload: &Workload<'_>) -> Option<Value> {
    let is_load_balancer = workload.get("spec", "type")?.as_str() == Some("LoadBalancer");
    is_load_balancer.then(|| json!({"loadBalancer": {"ingress": [{"hostname": "simulated.invalid"}]}}))
}

fn cluster_operator(workload: &Workload<'_>) -> Value {
    let conditions = [("Available", true), ("Progressing", false), ("Degraded", false)];
    let conditions = conditions.map(|(type_, status)| Value::from(workload.condition(type_, status, None)));
    let mut status = workload.0.get("status").and_then(Value::as_object).cloned().unwrap_or_default();
    status.insert("conditions", conditions.to_vec());
    status.into()
}
