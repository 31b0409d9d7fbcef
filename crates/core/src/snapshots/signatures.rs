//! The signatures that prove that an object's author may take or use a ClusterSnapshot
//! (docs/adr/backups-and-snapshots.md#clustersnapshots).
//!
//! Only an external API server needs them, because it can store an object without the platform's admission.

use std::fmt::Debug;
use std::panic::RefUnwindSafe;

use allotment_api::requests::{ClusterSnapshot, Purpose, PurposeSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use crate::metadata::annotation;
use crate::write::ObjectKey;

/// The key with which admission signs.
pub trait SigningKey: Debug + RefUnwindSafe + Send + Sync {
    /// Returns the signature of `message`, or `None` if the platform has no key.
    fn sign(&self, message: &str) -> Option<String>;

    /// Returns whether `signature` is that of `message`, or none is required.
    fn verify(&self, message: &str, signature: &str) -> bool;
}

/// Returns an object's signature, which is empty if it has none.
pub fn signature_of(metadata: &ObjectMeta) -> &str {
    annotation(metadata, ClusterSnapshot::SIGNATURE).unwrap_or_default()
}

/// Returns the signed text that lets the objects in `namespace` take a snapshot of the Cluster with this UID.
pub fn take_message(namespace: &str, cluster_uid: &str) -> String {
    format!("take-snapshot/{namespace}/{cluster_uid}")
}

/// Returns the signed text that lets the requests in `namespace` copy a snapshot.
pub fn use_message(namespace: &str, snapshot: &ObjectKey) -> String {
    format!("use-snapshot/{namespace}/{snapshot}")
}

/// Returns the signed text that lets the Clusters in `namespace` start from the snapshot with this UID.
pub fn copy_message(namespace: &str, snapshot_uid: &str) -> String {
    format!("copy-snapshot/{namespace}/{snapshot_uid}")
}

/// Returns the signed text that gives a restored snapshot the data with this ID.
pub fn id_message(snapshot: &ObjectKey, id: &str) -> String {
    format!("snapshot-id/{snapshot}/{id}")
}

/// Returns the signed text that lets a Purpose offer its snapshot. It has the spec, which decides who gets a copy.
pub fn offer_message(purpose: &Purpose) -> String {
    // The mutating webhook does not know a generated name.
    let ObjectMeta { name, generate_name, .. } = &purpose.metadata;
    let name = name.as_ref().filter(|_| generate_name.is_none());
    let mut fields = json!([name, generate_name, signed_purpose(purpose.spec.clone()), purpose.spec.snapshot_ref]);
    fields.sort_all_objects();
    format!("offer-snapshot/{fields}")
}

/// Returns the fields of a Purpose that its signatures cover. Stored signatures were made without the others.
pub fn signed_purpose(spec: PurposeSpec) -> PurposeSpec {
    PurposeSpec {
        description: None,
        snapshot_ref: None,
        default_lifetime: None,
        max_lifetime: None,
        sleep_after_idle: None,
        wake_on_visit: false,
        tenant_api_groups: Vec::new(),
        ..spec
    }
}
