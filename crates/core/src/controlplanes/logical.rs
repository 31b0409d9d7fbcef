//! The meaning of a component's spec on the logical runtime.

use allotment_api::controlplanes::{ComponentKind, ComponentSpec};

/// The `status.version` of a NestedEtcd on the logical runtime, which stores its data without etcd.
pub const BUILT_IN_VERSION: &str = "built-in";

/// The CPU limit that buys one concurrent request. Four CPUs exceed the server's own limit for a tenant.
const NANOCORES_PER_SEAT: i128 = 40_000_000;

/// The settings of one component that the logical runtime applies, and those that it does not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogicalSettings {
    /// The byte limit, from etcd's memory limit.
    pub max_bytes: Option<u64>,
    /// The number of concurrent requests, from the API server's CPU limit.
    pub seats: Option<usize>,
    /// The other settings, each as `field: reason`.
    pub not_applied: Vec<String>,
}

impl LogicalSettings {
    /// Interprets a component's spec.
    pub fn new(kind: ComponentKind, spec: &ComponentSpec) -> Self {
        let mut settings = LogicalSettings::default();
        let mut ignored = Vec::new();
        if spec.replicas() > 1 {
            settings.not_applied.push("spec.replicas: it runs one instance".to_owned());
        }
        if let Some(resources) = &spec.resources {
            for (name, amount) in &resources.limits {
                match (kind, name.as_str(), amount.quantity().filter(|quantity| quantity.nanos() > 0)) {
                    (ComponentKind::Etcd, "memory", Some(size)) => {
                        settings.max_bytes = Some(size.units().unsigned_abs())
                    }
                    (ComponentKind::ApiServer, "cpu", Some(cpu)) => {
                        settings.seats = usize::try_from((cpu.nanos() / NANOCORES_PER_SEAT).max(1)).ok();
                    }
                    _ => ignored.push(format!("spec.resources.limits.{name}")),
                }
            }
            ignored.extend(resources.requests.keys().map(|name| format!("spec.resources.requests.{name}")));
        }
        if !spec.patches.is_empty() {
            ignored.push("spec.patches".to_owned());
        }
        if !ignored.is_empty() {
            settings.not_applied.push(format!("{}: it runs no containers", ignored.join(", ")));
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn applies_or_reports_every_setting() {
        let resources = json!({"limits": {"cpu": "200m", "memory": "1Mi"}, "requests": {"cpu": 1}});
        let spec = from_value(json!({"replicas": 3, "patches": [{}], "resources": resources})).expect("a spec");
        for (kind, max_bytes, seats) in [
            (ComponentKind::Etcd, Some(1 << 20), None),
            (ComponentKind::ApiServer, None, Some(5)),
            (ComponentKind::ControllerManager, None, None),
        ] {
            let settings = LogicalSettings::new(kind, &spec);
            assert_eq!((settings.max_bytes, settings.seats), (max_bytes, seats));
            let reports = |field| settings.not_applied.concat().contains(field);
            assert_eq!((reports("limits.memory"), reports("limits.cpu")), (max_bytes.is_none(), seats.is_none()));
            assert!(reports("spec.replicas") && reports("spec.patches") && reports("requests.cpu"));
            assert_eq!(LogicalSettings::new(kind, &ComponentSpec::default()), LogicalSettings::default());
        }
    }
}
