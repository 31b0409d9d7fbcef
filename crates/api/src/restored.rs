//! What an object keeps when a restore creates it again on an external API server
//! (docs/adr/backups-and-snapshots.md#objects-of-an-external-api-server).
//!
//! The API server gives the object a new UID and a new creation time. Only a restore can write these annotations.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;

/// Annotation with the UID that the object was first created with.
pub const ID: &str = "cluster.openmcp.cloud/id";
/// Annotation with the time (RFC 3339) at which the object was first created.
pub const CREATED: &str = "cluster.openmcp.cloud/created";
/// Annotation of an object whose status and owners the restore has yet to write.
pub const UNFINISHED: &str = "cluster.openmcp.cloud/unfinished-restore";

/// The ConfigMap in the system namespace that reports on the last restore of the API server's objects.
pub const REPORT_CONFIG_MAP: &str = "allot-restore";
/// Its key with the cause of the last attempt's failure.
pub const REPORT_ERROR: &str = "error";
/// Its key with the summary, which appears when all objects are restored.
pub const REPORT_RESULT: &str = "result";

/// Returns the ID after which an object's identities and data are named.
pub fn id_of(metadata: &ObjectMeta) -> &str {
    recorded_id(metadata).or(metadata.uid.as_deref()).unwrap_or_default()
}

/// Returns the ID of an object that a restore has created.
pub fn recorded_id(metadata: &ObjectMeta) -> Option<&str> {
    metadata.annotations.as_ref()?.get(ID).map(String::as_str)
}

/// Returns the time at which an object was first created.
pub fn created_at(metadata: &ObjectMeta) -> Option<Timestamp> {
    let recorded = metadata.annotations.as_ref().and_then(|annotations| annotations.get(CREATED)?.parse().ok());
    recorded.or(metadata.creation_timestamp.as_ref().map(|time| time.0))
}
