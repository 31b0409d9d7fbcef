//! Tests of the decisions about pools, and their fixtures.

mod add_ons;
mod certificates;
mod early_start;
mod health;
mod machine_fields;
mod pod_failure;
mod pools;
mod rollout;
mod templates;

use allotment_api::nodes::{NodePool, names};
use serde_json::{Value, json};

use super::NodeNetwork;

fn pool(name: &str, source: &str, mut spec: Value) -> NodePool {
    let template =
        json!({"apiGroup": "infrastructure.cluster.x-k8s.io", "kind": "TestMachineTemplate", "name": "small"});
    spec["controlPlane"] = json!("demo");
    spec["source"][source] = if source == "clusterAPI" { json!({"infrastructureRef": template}) } else { json!({}) };
    serde_json::from_value(json!({"metadata": {"name": name, "uid": format!("uid-{name}")}, "spec": spec})).unwrap()
}

fn ready_node(name: &str, pool: &str, address: &str) -> Value {
    json!({
        "metadata": {"name": name, "labels": {names::POOL_LABEL: pool}},
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "nodeInfo": {"kubeletVersion": "v1.36.3"},
            "addresses": [{"address": address}, {"address": name}],
        },
    })
}

fn network() -> NodeNetwork {
    let network = json!({
        "apiServer": "192.0.2.1:6443", "tunnel": "192.0.2.1:8132", "podCidr": "10.244.0.0/16",
        "serviceCidr": "10.96.0.0/16", "dns": "10.96.0.10", "isLocal": false,
    });
    serde_json::from_value(network).unwrap()
}

/// Applies a JSON merge patch.
fn merge(object: &mut Value, patch: &Value) {
    let Value::Object(fields) = patch else { return object.clone_from(patch) };
    for (key, value) in fields {
        merge(&mut object[key], value);
        object.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    }
}
