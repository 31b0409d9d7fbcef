//! Decides whether a cluster's NetworkPolicies are enforced.
//!
//! They are, unless a label in the cluster itself says otherwise. So the setting is ordered with the policies, every
//! replica can read it, and it moves with snapshots and backups.

use allotment_api::hosts::{HostConfig, NETWORK_POLICIES};
use allotment_api::reasons::{HostCondition, HostReason, NetworkPolicyMode};
use allotment_fields::Fields as _;
use allotment_machinery::field::{FieldError, Path};
use allotment_machinery::json::Value;
use allotment_workloads::Object;

use crate::connections::{has_passed, has_reason, is_starting};
use crate::views::Metadata;

/// The namespace that has the label.
pub(crate) const MODE_NAMESPACE: &str = "kube-system";

/// `namespace` is the cluster's [`MODE_NAMESPACE`].
pub(crate) fn is_enforced(namespace: Option<&Object>) -> bool {
    namespace.and_then(|it| it.label(NETWORK_POLICIES)) != Some(NetworkPolicyMode::Ignored.as_str())
}

/// Whether a host enforces NetworkPolicies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Enforcement {
    Enforced,
    /// The host's local nodes are starting.
    Starting,
    /// An add-on of the host's local nodes does not work.
    AddOnFails,
    Missing,
}

impl Enforcement {
    pub(crate) fn of(host: &HostConfig) -> Self {
        if has_passed(host, HostCondition::NetworkIsolated) {
            Enforcement::Enforced
        } else if is_starting(host) {
            Enforcement::Starting
        } else if has_reason(host, HostCondition::AddOns, HostReason::NodesDegraded) {
            Enforcement::AddOnFails
        } else {
            Enforcement::Missing
        }
    }
}

/// Returns the warning for a NetworkPolicy that has no effect. `namespace` is the cluster's [`MODE_NAMESPACE`].
pub(crate) fn warning(namespace: Option<&Object>, host: Enforcement) -> Option<String> {
    let cause = match host {
        Enforcement::Enforced => None,
        Enforcement::Starting => Some("until the host's add-ons have started"),
        Enforcement::AddOnFails => Some("while the host does not enforce them; `allot doctor` names the failed add-on"),
        Enforcement::Missing => {
            Some("because the host does not enforce them; the host needs a network plugin that does")
        }
    };
    if let Some(cause) = cause {
        return Some(format!("this NetworkPolicy has no effect, {cause}"));
    }
    (!is_enforced(namespace)).then(|| {
        format!(
            "this cluster does not enforce its NetworkPolicies; to enforce all of them, run `kubectl label namespace \
             {MODE_NAMESPACE} {NETWORK_POLICIES}={} --overwrite`",
            NetworkPolicyMode::Enforced
        )
    })
}

/// Rejects a write of a Namespace that would set the label without effect.
pub(crate) fn check_mode(namespace: &Value, old: &Value) -> Option<FieldError> {
    let mode = namespace.entry("metadata.labels", NETWORK_POLICIES)?;
    if old.entry("metadata.labels", NETWORK_POLICIES) == Some(mode) {
        return None;
    }

    let path = Path::new("metadata").child("labels").key(NETWORK_POLICIES);
    if Metadata(namespace).name() != MODE_NAMESPACE {
        return Some(FieldError::forbidden(&path, format!("applies to the whole cluster; set it on {MODE_NAMESPACE}")));
    }
    if NetworkPolicyMode::from_text(mode).is_none() {
        return Some(FieldError::invalid(&path, mode, "must be Enforced or Ignored"));
    }
    None
}

#[cfg(test)]
mod tests {
    use allotment_machinery::json;

    use super::*;

    fn namespace(name: &str, mode: Option<&str>) -> Object {
        let mut namespace = json!({"metadata": {"name": name}});
        mode.inspect(|mode| namespace.set_entry("metadata.labels", NETWORK_POLICIES, *mode));
        Object::new(namespace)
    }

    #[test]
    fn warns_only_where_policies_are_not_enforced() {
        let warn = |mode, host| warning(Some(&namespace(MODE_NAMESPACE, mode)), host);
        assert_eq!(warn(Some("Enforced"), Enforcement::Enforced), None);
        assert!(warn(Some("Enforced"), Enforcement::Missing).unwrap().contains("the host does not enforce"));
        assert!(warn(Some("Enforced"), Enforcement::Starting).unwrap().ends_with("add-ons have started"));
        assert_eq!(warn(None, Enforcement::Enforced), None);
        let command = "kubectl label namespace kube-system virtual.allotment.dev/network-policies=Enforced";
        assert!(warn(Some("Ignored"), Enforcement::Enforced).unwrap().contains(command));
    }

    #[test]
    fn enforcement_ends_only_on_purpose() {
        for (name, old, new, is_valid) in [
            (MODE_NAMESPACE, None, None, true),
            (MODE_NAMESPACE, None, Some("Enforced"), true),
            (MODE_NAMESPACE, Some("Enforced"), Some("Ignored"), true),
            (MODE_NAMESPACE, Some("Ignored"), None, true),
            (MODE_NAMESPACE, Some("Enforced"), Some("enforced"), false),
            ("shop", None, Some("Enforced"), false),
            ("shop", Some("Enforced"), None, true),
        ] {
            let error = check_mode(&namespace(name, new), &namespace(name, old));
            assert_eq!(error.is_none(), is_valid, "{name}: {old:?} to {new:?}");
        }
    }
}
