//! The settings of a component that a runtime ignores on every machine.

use allotment_api::controlplanes::{ComponentKind, ComponentSpec, RuntimeKind};
use serde_json::Value;

use super::LogicalSettings;

pub(super) const RETENTION_POLICY: &str = "spec.patches: persistentVolumeClaimRetentionPolicy would delete etcd's data";

/// Returns each ignored setting as `field: reason`. The process runtime lists its own, which depend on its programs.
pub fn ignored_settings(runtime: RuntimeKind, role: ComponentKind, spec: &ComponentSpec) -> Vec<String> {
    match (runtime, role) {
        (RuntimeKind::Logical, ComponentKind::Scheduler) => vec!["spec: it runs no scheduler".to_owned()],
        (RuntimeKind::Logical, _) => {
            let versioning = [
                ("version", spec.version().is_some()),
                ("channel", spec.channel.as_ref().is_some_and(|channel| !channel.is_empty())),
                ("updatePolicy", spec.update_policy.is_some()),
            ];
            let unused = versioning.into_iter().filter(|(_, is_set)| *is_set && role == ComponentKind::Etcd);
            let unused = unused.map(|(field, _)| format!("spec.{field}: it runs no etcd"));
            unused.chain(LogicalSettings::new(role, spec).not_applied).collect()
        }
        (RuntimeKind::Kubernetes, ComponentKind::Etcd) if spec.patches.iter().any(deletes_volumes) => {
            vec![RETENTION_POLICY.to_owned()]
        }
        (RuntimeKind::Kubernetes | RuntimeKind::Process, _) => Vec::new(),
    }
}

/// Returns the text of a warning or a `NotApplied` condition.
pub fn not_applied_message(runtime: RuntimeKind, settings: &str) -> String {
    format!("the {runtime} runtime does not apply {settings}")
}

fn deletes_volumes(patch: &Value) -> bool {
    let policy = &patch["spec"]["persistentVolumeClaimRetentionPolicy"];
    policy["whenDeleted"] == "Delete" || policy["whenScaled"] == "Delete"
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn names_the_settings_that_each_runtime_ignores() {
        let patch = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}});
        let spec = from_value(json!({"version": "1.0.0", "replicas": 3, "patches": [patch]})).unwrap();
        for (runtime, role, expected) in [
            (RuntimeKind::Logical, ComponentKind::Etcd, "spec.version spec.replicas spec.patches"),
            (RuntimeKind::Logical, ComponentKind::ApiServer, "spec.replicas spec.patches"),
            (RuntimeKind::Logical, ComponentKind::Scheduler, "spec"),
            (RuntimeKind::Kubernetes, ComponentKind::Etcd, "spec.patches"),
            (RuntimeKind::Kubernetes, ComponentKind::ApiServer, ""),
        ] {
            let notes = ignored_settings(runtime, role, &spec);
            let fields: Vec<_> = notes.iter().filter_map(|note| note.split(':').next()).collect();
            assert_eq!(fields.join(" "), expected, "{role} on {runtime}");
        }
    }
}
