//! Renders the Shoot of a Cluster.

use allotment_api::catalog::API_VERSION;
use allotment_api::gardener::{ClusterConfigSpec, ShootTemplate};
use allotment_api::names::CLUSTER_UID;
use allotment_api::placement::MACHINES_LABEL;
use allotment_fields::Fields as _;
use serde_json::{Value, json};

use crate::write::{ObjectKey, merge_apply};

/// The workers, their source, and what Gardener forbids without them, by the JSON pointer to their parent in the spec.
const WORKER_FIELDS: [(&str, &[&str]); 8] = [
    ("", &["addons", "credentialsBindingName", "secretBindingName", "systemComponents"]),
    ("/provider", &["workers", "workersSettings", "infrastructureConfig", "controlPlaneConfig"]),
    ("/seedSelector/matchLabels", &[MACHINES_LABEL]),
    ("/networking", &["type", "providerConfig", "pods", "nodes"]),
    ("/maintenance/autoUpdate", &["machineImageVersion"]),
    ("/maintenance/autoRotation/credentials", &["sshKeypair"]),
    ("/kubernetes", &["kubeScheduler", "kubeProxy", "kubelet", "clusterAutoscaler", "verticalPodAutoscaler"]),
    (
        "/kubernetes/kubeControllerManager",
        &[
            "nodeCIDRMaskSize",
            "nodeCIDRMaskSizeIPv6",
            "horizontalPodAutoscaler",
            "podEvictionTimeout",
            "nodeMonitorGracePeriod",
        ],
    ),
];

/// The values that differ between the Shoots of one template.
#[derive(Clone, Copy, Debug)]
pub struct Placeholders<'a> {
    /// The Cluster.
    pub cluster: &'a ObjectKey,
    /// The Cluster's UID.
    pub cluster_uid: &'a str,
    /// The Shoot's name.
    pub shoot: &'a str,
    /// The full Kubernetes version.
    pub version: &'a str,
}

/// Returns a name of 11 characters. Gardener allows 21 for project and Shoot together, and 10 for the project.
pub fn shoot_name(uid_hash: &str) -> String {
    format!("s{uid_hash:.10}")
}

/// Returns the template of the workerless profile.
pub fn without_workers(template: &ShootTemplate) -> ShootTemplate {
    let mut spec = json!(template.spec);
    for (parent, fields) in WORKER_FIELDS {
        if let Some(Value::Object(parent)) = spec.pointer_mut(parent) {
            parent.retain(|field, _| !fields.contains(&field.as_str()));
        }
    }
    ShootTemplate { metadata: template.metadata.clone(), spec: spec.as_object().cloned().unwrap_or_default() }
}

/// Returns the Shoot. A ClusterConfig cannot change its identity or version.
pub fn render_shoot(template: &ShootTemplate, config: Option<&ClusterConfigSpec>, values: &Placeholders<'_>) -> Value {
    let mut merged = json!(template);
    if let Some(config) = config {
        let changes = json!(config.shoot_template);
        // Gardener rejects a Shoot with both fields.
        for (field, other) in [("cloudProfile", "cloudProfileName"), ("cloudProfileName", "cloudProfile")] {
            if changes["spec"].has(field) {
                merge_apply(&mut merged, &json!({"spec": {other: null}}));
            }
        }
        merge_apply(&mut merged, &changes);
    }
    substitute(&mut merged, values);
    // An empty map instead of none, so that a later patch removes only the annotations that came from here.
    let annotations = merged["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    let metadata = json!({"namespace": template.metadata.namespace, "name": values.shoot,
        "labels": merged["metadata"]["labels"], "annotations": annotations});
    let mut shoot = json!({"apiVersion": API_VERSION, "kind": "Shoot", "metadata": metadata, "spec": merged["spec"]});
    let fixed = json!({"metadata": {"labels": {CLUSTER_UID: values.cluster_uid}},
        "spec": {"kubernetes": {"version": values.version}}});
    merge_apply(&mut shoot, &fixed);
    shoot
}

/// Keeps the image versions that the maintenance has set in the `stored` Shoot, unless `patch` changes a pool's image
/// from the one that was `sent`. A merge patch replaces all pools, so it would otherwise revert them.
pub fn keep_image_versions(patch: &mut Value, sent: &Value, stored: &Value) {
    let Some(pools) = patch.pointer_mut("/spec/provider/workers").and_then(Value::as_array_mut) else { return };
    for pool in pools {
        let image_in = |shoot: &Value| {
            let mut pools = shoot.list("spec.provider.workers").iter();
            pools.find(|other| other["name"] == pool["name"]).map(|other| other.field("machine.image").clone())
        };
        let Some(current) = image_in(stored) else { continue };
        let image = pool.field("machine.image");
        if image_in(sent).as_ref() == Some(image) && current["name"] == image["name"] && current.has("version") {
            pool.set("machine.image.version", current["version"].clone());
        }
    }
}

fn substitute(value: &mut Value, values: &Placeholders<'_>) {
    match value {
        Value::String(text) if text.contains("${") => {
            *text = text
                .replace("${CLUSTER_NAME}", &values.cluster.name)
                .replace("${CLUSTER_NAMESPACE}", &values.cluster.namespace)
                .replace("${SHOOT_NAME}", values.shoot)
                .replace("${KUBERNETES_VERSION}", values.version);
        }
        Value::Array(items) => items.iter_mut().for_each(|item| substitute(item, values)),
        Value::Object(fields) => fields.values_mut().for_each(|field| substitute(field, values)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_config_replaces_either_field_of_the_profile() {
        let template = json!({"metadata": {"namespace": "garden-dev"}, "spec": {"cloudProfileName": "central"}});
        let config = json!({"shootTemplate": {"spec": {"cloudProfile": {"name": "own"}}}});
        let config: ClusterConfigSpec = serde_json::from_value(config).unwrap();
        let cluster = ObjectKey::new("team", "shop");
        let values = Placeholders { cluster: &cluster, cluster_uid: "1", shoot: "s1", version: "1.35.0" };

        let shoot = render_shoot(&serde_json::from_value(template).unwrap(), Some(&config), &values);
        assert_eq!(shoot["spec"], json!({"cloudProfile": {"name": "own"}, "kubernetes": {"version": "1.35.0"}}));
    }

    #[test]
    fn patch_keeps_an_updated_image_unless_it_changes_the_image() {
        let shoot = |version: &str, maximum: u32| {
            let pool =
                json!({"name": "a", "maximum": maximum, "machine": {"image": {"name": "os", "version": version}}});
            json!({"spec": {"provider": {"workers": [pool]}}})
        };
        for (patched, expected) in [("1.0.0", "1.0.1"), ("2.0.0", "2.0.0")] {
            let mut patch = shoot(patched, 5);
            keep_image_versions(&mut patch, &shoot("1.0.0", 3), &shoot("1.0.1", 3));
            assert_eq!(patch, shoot(expected, 5));
        }
    }
}
