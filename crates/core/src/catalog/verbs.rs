//! Custom RBAC verbs that changes to a private profile require in addition to `create` or `update`.

use allotment_api::catalog::{GROUP, Kubernetes, MachineImage, PrivateCloudProfileSpec, Shared};
use serde::Serialize;

/// A custom verb that protects a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// Required to change `spec.kubernetes`.
    Kubernetes,
    /// Required to change `spec.machineImages`.
    MachineImages,
}

impl Verb {
    /// Returns the verb as it appears in RBAC rules.
    pub fn as_str(self) -> &'static str {
        match self {
            Verb::Kubernetes => "modify-spec-kubernetes",
            Verb::MachineImages => "modify-spec-machineImages",
        }
    }

    /// Returns the path of the protected field.
    pub fn field(self) -> &'static str {
        match self {
            Verb::Kubernetes => ".spec.kubernetes",
            Verb::MachineImages => ".spec.machineImages",
        }
    }
}

/// Returns the verbs required to change `old` (`None` for a create) to `new`. Any change to a field counts, including
/// its removal. Expired entries must already be dropped from both specs.
pub fn required_verbs(old: Option<&PrivateCloudProfileSpec>, new: &PrivateCloudProfileSpec) -> Vec<Verb> {
    fn kubernetes(spec: &PrivateCloudProfileSpec) -> Option<&Shared<Kubernetes>> {
        spec.kubernetes.as_ref().filter(|kubernetes| !kubernetes.versions.is_empty() || !kubernetes.other.is_empty())
    }
    fn images(spec: &PrivateCloudProfileSpec) -> &[Shared<MachineImage>] {
        &spec.machine_images
    }
    // Compare the serialized form, so that reformatting a date counts as a change.
    fn to_json(value: impl Serialize) -> Option<serde_json::Value> {
        serde_json::to_value(value).ok()
    }
    let mut verbs = Vec::new();
    if to_json(old.and_then(kubernetes)) != to_json(kubernetes(new)) {
        verbs.push(Verb::Kubernetes);
    }
    if to_json(old.map(images).unwrap_or_default()) != to_json(images(new)) {
        verbs.push(Verb::MachineImages);
    }
    verbs
}

/// Returns the denial message for the `missing` verbs, with the RBAC rules that would grant them.
///
/// `has_proposal_rule` adds a hint that the user has the rule from GEP-25, which names a different resource.
pub fn denial(user: &str, missing: &[Verb], has_proposal_rule: bool) -> String {
    let fields = missing
        .iter()
        .map(|verb| format!("user {user:?} is not allowed to modify {} for \"privatecloudprofiles\"", verb.field()));
    let rules = missing.iter().map(|verb| {
        format!("{{apiGroups: [\"{GROUP}\"], resources: [\"privatecloudprofiles\"], verbs: [\"{}\"]}}", verb.as_str())
    });
    let mut message = fields.collect::<Vec<_>>().join("; ");
    message.push_str("; required RBAC rules: ");
    message.push_str(&rules.collect::<Vec<_>>().join(" and "));
    if has_proposal_rule {
        message.push_str("; a bound rule has apiGroups: [\"\"], resources: [\"privatecloudprofile\"]");
    }
    message
}
