//! Decides what a restore writes for each object of a backup.

use allotment_api::names::READABLE_SECRET;
use allotment_api::restored::{CREATED, ID, UNFINISHED, created_at, id_of};
use allotment_core::metadata::MOVED_FROM;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use crate::copies::{self, Uids, kind_of};

/// The kinds whose UIDs other objects hold as IDs, or else as owners.
const KINDS_WITH_IDS: [&str; 3] = ["AccessRequest", "ClusterSnapshot", "Shoot"];

/// The relation of an object on the API server to the object with its name in the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Existing {
    /// An interrupted restore has created it.
    Unfinished,
    /// It is the same object, and at least as recent.
    Same,
    /// It was created separately.
    Other,
}

impl Existing {
    pub(super) fn of(original: &DynamicObject, existing: &DynamicObject) -> Self {
        if id_of(&existing.metadata) != id_of(&original.metadata) {
            Existing::Other
        } else if existing.annotations().contains_key(UNFINISHED) {
            Existing::Unfinished
        } else {
            Existing::Same
        }
    }
}

/// Records that `copy` takes the place of `original`.
pub(super) fn record(uids: &mut Uids, original: &DynamicObject, copy: String) {
    let uid = original.uid().unwrap_or_default();
    if KINDS_WITH_IDS.contains(&kind_of(original).1) {
        uids.insert_owner(uid, copy);
    } else {
        uids.insert(uid, copy);
    }
}

/// Returns the copy of an object, without its status and owners.
pub(super) fn render_copy(original: &DynamicObject, uids: &Uids) -> DynamicObject {
    let mut copy = copies::render_content(original, uids);
    let annotations = copy.annotations_mut();
    annotations.insert(ID.to_owned(), id_of(&original.metadata).to_owned());
    annotations.extend(created_at(&original.metadata).map(|time| (CREATED.to_owned(), time.to_string())));
    annotations.extend(original.annotations().get(MOVED_FROM).map(|id| (MOVED_FROM.to_owned(), id.clone())));
    // A backup has no Roles, so the controller must create this one again.
    annotations.remove(READABLE_SECRET);
    copy
}

/// Returns the status for a copy with this generation, if the original has one.
pub(super) fn render_status(original: &DynamicObject, generation: i64, uids: &Uids) -> Option<Value> {
    let mut status = copies::render_status(original, generation, uids)?;
    // Without this field, a snapshot's UID identifies its data.
    if kind_of(original).1 == "ClusterSnapshot"
        && let Some(content) = status.get_mut("content").and_then(Value::as_object_mut)
    {
        content.entry("dataID").or_insert_with(|| json!(id_of(&original.metadata)));
    }
    Some(status)
}

/// Returns the merge patch that completes a copy. Its annotations can refer to objects that were created after it.
pub(super) fn render_completion(original: &DynamicObject, copy: &DynamicObject, uids: &Uids) -> Value {
    let mut metadata = copies::render_ownership(original, true, uids);
    metadata["annotations"] = json!(copy.annotations());
    metadata["annotations"][UNFINISHED] = Value::Null;
    json!({"metadata": metadata})
}
