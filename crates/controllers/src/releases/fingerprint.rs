//! Detects drift from an object's metadata, so that a pass can skip the write.
//!
//! A client that changes or removes a field takes it out of the updater's `managedFields` entry. While that entry and
//! the manifest stay the same, another apply has no effect, whatever the server has defaulted or normalized.

use allotment_api::releases::names::FIELD_MANAGER;
use allotment_core::releases::apply::{Entry, ObjectState, Task};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, ObjectMeta};
use serde_json::json;

/// The fingerprint of a Job that has completed. It does not run again after it is cleaned up.
pub(super) const COMPLETED: &str = "completed";

/// Returns the digest of a task's manifest.
pub(super) fn of_manifest(task: &Task, release_hash: &str) -> String {
    if task.manifest.is_delete() {
        // An edit of the manifest must not repeat the deletion.
        return "delete".to_owned();
    }
    // The digest of a single Secret would let readers of the inventory test guesses of its value.
    digest(if task.id.is("", "Secret") { release_hash.as_bytes() } else { task.manifest.json() })
}

/// Returns the fingerprint of an applied object. It is empty if the server does not track field managers.
pub(super) fn of_applied(live: &ObjectMeta) -> String {
    let applied = own_entries(live).find(|entry| entry.operation.as_deref() == Some("Apply"));
    applied
        .map(|entry| digest(json!([live.uid, entry.time, entry.fields_v1]).to_string().as_bytes()))
        .unwrap_or_default()
}

/// Returns a fingerprint that tells an object from a later one with the same name.
pub(super) fn of_identity(live: &ObjectMeta) -> String {
    digest(live.uid.as_deref().unwrap_or_default().as_bytes())
}

/// Returns whether the entry asks to delete this object, rather than an earlier one with the same name.
pub(super) fn is_deletion_target(entry: &Entry, live: &ObjectMeta) -> bool {
    entry.state == ObjectState::Deleting && (entry.fingerprint.is_empty() || entry.fingerprint == of_identity(live))
}

/// Returns whether the updater has written the object.
pub(super) fn is_managed(live: &ObjectMeta) -> bool {
    own_entries(live).next().is_some()
}

fn own_entries(live: &ObjectMeta) -> impl Iterator<Item = &ManagedFieldsEntry> {
    live.managed_fields.iter().flatten().filter(|entry| entry.manager.as_deref() == Some(FIELD_MANAGER))
}

fn digest(bytes: &[u8]) -> String {
    STANDARD.encode(&allotment_pki::sha256(bytes)[..12])
}
