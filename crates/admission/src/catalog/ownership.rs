//! Links the field managers of a Shoot's `cloudProfile` and `cloudProfileName`.
//!
//! The API server detects apply conflicts before admission removes one of the fields. A manager of one field therefore
//! also gets the part of the other that a switch must write, even if that is absent: `cloudProfile.kind` on a CloudProfile,
//! and `cloudProfileName` on a private profile. Each apply resets the applier's fields, so each write restores the link.

use allotment_core::catalog::ReferenceFields;
use allotment_machinery::apply::{FieldSet, Managers};
use allotment_machinery::json::Value;

const KIND: &str = "spec.cloudProfile.kind";
const NAME: &str = "spec.cloudProfile.name";
const LEGACY: &str = "spec.cloudProfileName";

/// Returns whether one field manager has written both fields, which therefore come from one manifest.
pub(super) fn has_writer_of_both(shoot: &Value) -> bool {
    let entries = shoot.at(&["metadata", "managedFields"]).and_then(Value::as_array);
    entries
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.at(&["fieldsV1", "f:spec"]))
        .any(|spec| spec.get("f:cloudProfileName").is_some() && spec.at(&["f:cloudProfile", "f:name"]).is_some())
}

/// Returns a Shoot's new field managers, or `None` if they are correct or undecodable. `reference` holds the values that
/// admission is about to set.
pub(super) fn desired_managers(shoot: &Value, reference: Option<&ReferenceFields>) -> Option<Managers> {
    let sent = |path: &str| path.split('.').try_fold(shoot, |value, name| value.get(name)).and_then(Value::as_str);
    let (kind, name, legacy) = match reference {
        Some(ReferenceFields { cloud_profile: Some(reference), legacy }) => {
            (reference.kind.as_deref(), Some(reference.name.as_str()), legacy.as_deref())
        }
        Some(ReferenceFields { cloud_profile: None, legacy }) => (None, None, legacy.as_deref()),
        None => (sent(KIND), sent(NAME), sent(LEGACY)),
    };
    let entries = shoot.at(&["metadata", "managedFields"])?;
    let owns_legacy = |entry: &Value| entry.at(&["fieldsV1", "f:spec", "f:cloudProfileName"]).is_some();
    let (source, linked) = match kind.unwrap_or("CloudProfile") {
        "PrivateCloudProfile" | "NamespacedCloudProfile" => {
            (FieldSet::from_dotted_paths([KIND, NAME]), FieldSet::from_dotted_paths([LEGACY]))
        }
        // Not the name: an apply could remove it and leave another manager's kind, which is an invalid reference.
        "CloudProfile" if entries.as_array()?.iter().any(owns_legacy) => {
            (FieldSet::from_dotted_paths([LEGACY]), FieldSet::from_dotted_paths([KIND]))
        }
        _ => return None,
    };
    // A field loses its managers if admission overwrites it. An absent one has managers only through the link.
    let values = [(KIND, kind), (NAME, name), (LEGACY, legacy)];
    let lost = values.into_iter().filter(|&(path, value)| value.is_none() || value != sent(path));
    let lost = FieldSet::from_dotted_paths(lost.map(|(path, _)| path));

    let mut managers = Managers::decode(Some(entries)).ok()?;
    let mut changed = false;
    managers.retain(|_, managed| {
        let mut fields = managed.fields.difference(&lost);
        if !fields.intersection(&source).is_empty() {
            fields = fields.union(&linked);
        }
        changed |= fields != managed.fields;
        managed.fields = fields;
        !managed.fields.is_empty()
    });
    changed.then_some(managers)
}
