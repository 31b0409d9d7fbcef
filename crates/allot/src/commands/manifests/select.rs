//! Decides whether a command reads an object, and recognizes objects that it would skip only because of a mistake.

use allotment_core::kind_schema::KindSchema;
use allotment_core::spelling::intended_name;
use allotment_machinery::json::Value;

/// The API group of today's OpenMCP, which has kinds with the same names as ours.
const OPENMCP_GROUP: &str = "clusters.openmcp.cloud";
/// The kinds that Gardener has in `core.gardener.cloud` and the platform does not.
const GARDENER_KINDS: [&str; 11] = [
    "BackupBucket",
    "BackupEntry",
    "ControllerDeployment",
    "ControllerInstallation",
    "ControllerRegistration",
    "ExposureClass",
    "InternalSecret",
    "NamespacedCloudProfile",
    "Quota",
    "SecretBinding",
    "ShootState",
];

/// An API group and a kind.
pub(crate) type GroupKind = (&'static str, &'static str);

/// The list of kinds that selects every object.
pub(crate) const ALL_KINDS: &[GroupKind] = &[("*", "*")];

/// What a command does with a document.
pub(super) enum Selection {
    Wanted,
    /// An unrelated object.
    Other,
    /// The message for a document that `kubectl apply` would reject.
    Mistake(String),
}

pub(super) fn select(value: &Value, wanted: &[GroupKind]) -> Selection {
    if value.as_object().is_none() {
        let found = value.type_name();
        return Selection::Mistake(format!(
            "skipped a document: expected a Kubernetes object, not a value of type {found}"
        ));
    }
    let text = |path: &[&str]| value.at(path).and_then(Value::as_str).unwrap_or_default();
    let (api_version, kind) = (text(&["apiVersion"]), text(&["kind"]));
    let group = api_version.split('/').next().unwrap_or_default();
    if wanted.contains(&(group, kind)) || (wanted == ALL_KINDS && !kind.is_empty() && !api_version.is_empty()) {
        return Selection::Wanted;
    }
    let kinds: Vec<&str> = wanted.iter().map(|(_, kind)| *kind).collect();
    let is_wanted_group = wanted.iter().any(|(wanted, _)| *wanted == group);
    let cause = match wanted.iter().find(|(_, wanted)| *wanted == kind) {
        _ if kind.is_empty() => "it has no kind".to_owned(),
        _ if api_version.is_empty() => "it has no apiVersion".to_owned(),
        Some((expected, _)) if group == OPENMCP_GROUP => format!(
            "{api_version} is OpenMCP's API; convert the object to {expected}, as docs/tasks/convert-from-openmcp.md \
             describes"
        ),
        Some((expected, _)) => format!("its apiVersion is {api_version}; use the group {expected}"),
        None => match intended_name(kind, &kinds) {
            Some(intended) => format!("the kind is unknown; use {intended}"),
            None if is_wanted_group && !GARDENER_KINDS.contains(&kind) && KindSchema::find(group, kind).is_none() => {
                format!("{group} has no such kind; this command reads {}", kinds.join(", "))
            }
            None => return Selection::Other,
        },
    };
    let subject = format!("{} {}", if kind.is_empty() { "object" } else { kind }, text(&["metadata", "name"]));
    Selection::Mistake(format!("skipped {}: {cause}", subject.trim_end()))
}
