//! Renders the Cluster API objects of a pool. Both have the pool's name.

use allotment_api::controlplanes::names::{API_VERSION, CLUSTER_NAME_LABEL};
use allotment_api::nodes::names::POOL_LABEL;
use allotment_api::nodes::{ClusterApiSource, NodePool};
use allotment_fields::Fields as _;
use serde_json::{Value, json};

use super::NodeNetwork;
use super::pool::name;

pub const CORE_API: &str = "cluster.x-k8s.io/v1beta2";
pub const BOOTSTRAP_API: &str = "bootstrap.cluster.x-k8s.io/v1beta2";

/// Returns the MachineDeployment. Cluster API copies the pool's label from each Machine to its Node.
pub fn render_machine_deployment(pool: &NodePool, source: &ClusterApiSource, cluster: &str, version: &str) -> Value {
    let labels = json!({CLUSTER_NAME_LABEL: cluster, POOL_LABEL: name(pool)});
    let template = source.bootstrap_template.as_deref().unwrap_or(name(pool));
    let bootstrap =
        json!({"apiGroup": "bootstrap.cluster.x-k8s.io", "kind": "KubeadmConfigTemplate", "name": template});
    json!({
        "apiVersion": CORE_API,
        "kind": "MachineDeployment",
        "metadata": metadata(pool, cluster),
        "spec": {
            "clusterName": cluster,
            "selector": {"matchLabels": labels},
            "rollout": {"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}},
            "template": {
                "metadata": {"labels": labels},
                "spec": {
                    "clusterName": cluster,
                    "version": version,
                    "bootstrap": {"configRef": bootstrap},
                    "infrastructureRef": source.infrastructure_ref,
                },
            },
        },
    })
}

/// Returns the next `spec.replicas` of the MachineDeployment, given its value and the number of Machines.
///
/// Cluster API would drain all surplus Machines at once, so the number falls by one after each has gone.
pub fn decide_replicas(desired: u64, current: Option<u64>, machines: u64) -> u64 {
    match current {
        Some(current) if current > desired && machines > current => current,
        Some(current) if current > desired => current - 1,
        _ => desired,
    }
}

/// Returns the default KubeadmConfigTemplate, with which a Node has the pool's taints from the start.
///
/// It names the API server, because the Cluster's endpoint can be one that only the platform reaches.
pub fn render_bootstrap_template(pool: &NodePool, cluster: &str, network: &NodeNetwork) -> Value {
    let join = json!({
        "nodeRegistration": {"taints": pool.spec.template.taints},
        "discovery": {"bootstrapToken": {"apiServerEndpoint": network.endpoint()}},
    });
    json!({
        "apiVersion": BOOTSTRAP_API,
        "kind": "KubeadmConfigTemplate",
        "metadata": metadata(pool, cluster),
        "spec": {"template": {"spec": {"joinConfiguration": join}}},
    })
}

/// Returns whether Cluster API would replace the Machines of the `live` MachineDeployment after this change.
pub fn replaces_machines(live: &Value, desired: &Value) -> bool {
    !live.is_null() && !contains(live.field("spec.template.spec"), desired.field("spec.template.spec"))
}

/// Returns whether a MachineSet still has Machines from another machine template than the `desired` MachineDeployment.
///
/// It ignores those of another version, because their Nodes show that they are outdated.
pub fn has_outdated_machines(set: &Value, desired: &Value) -> bool {
    let has_machines = set.int("spec.replicas") > Some(0) || set.int("status.replicas") > Some(0);
    let own = set.field("spec.template.spec");
    let wanted = desired.field("spec.template.spec");
    let has_template = contains(own.field("infrastructureRef"), wanted.field("infrastructureRef"));
    has_machines && own.field("version") == wanted.field("version") && !has_template
}

/// Returns whether a MachineDeployment or a MachineSet names a template.
pub fn uses_template(object: &Value, name: &str) -> bool {
    let machine = object.field("spec.template.spec");
    machine.text("infrastructureRef.name") == name || machine.text("bootstrap.configRef.name") == name
}

/// Returns whether `live` has every field of `desired`, so that applying it would change nothing.
pub fn contains(live: &Value, desired: &Value) -> bool {
    match desired {
        Value::Object(fields) => fields.iter().all(|(key, value)| contains(&live[key], value)),
        _ => live == desired,
    }
}

fn metadata(pool: &NodePool, cluster: &str) -> Value {
    let owner = json!({"apiVersion": API_VERSION, "kind": "NodePool", "name": name(pool), "uid": pool.metadata.uid});
    json!({"name": name(pool), "labels": {CLUSTER_NAME_LABEL: cluster}, "ownerReferences": [owner]})
}
