//! The state of a ClusterSnapshot that gets its content from a file (docs/adr/volumes.md#snapshot-files).
//!
//! Any replica can receive the file. It records that in an annotation, from which the leader reports the progress and
//! learns that the replica has died.
//!
//! # Guarantees
//! A snapshot accepts one upload. If that ends early, the snapshot fails and its data is deleted.

use std::time::Duration;

use allotment_api::requests::ClusterSnapshot;
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Stored;
use crate::metadata::annotation;

/// The annotation with an [`Upload`]. Only the platform can change it.
pub const UPLOAD: &str = "allotment.dev/snapshot-upload";
/// The age at which an upload counts as interrupted. Its replica renews it many times as often.
pub const UPLOAD_TIMEOUT: Duration = Duration::from_secs(45);

const INTERRUPTED: &str =
    "the platform stopped while it received the file; run `allot create snapshot --from-file` again";

/// An upload that has started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Upload {
    /// The bytes so far, such as `120 MiB of 500 MiB`.
    pub progress: String,
    pub renewed_at: Timestamp,
}

impl Upload {
    pub fn new(progress: String, renewed_at: Timestamp) -> Self {
        Upload { progress, renewed_at }
    }

    /// Returns the value of the annotation.
    pub fn encode(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// Returns the state of a snapshot from a file whose objects are not stored.
pub fn observe_upload(snapshot: &ClusterSnapshot, now: Timestamp) -> Stored {
    let Some(text) = annotation(&snapshot.metadata, UPLOAD) else {
        let namespace = snapshot.metadata.namespace.as_deref().unwrap_or_default();
        let name = snapshot.metadata.name.as_deref().unwrap_or_default();
        return Stored::AwaitingFile(format!(
            "the snapshot has not received its file; run `allot create snapshot {name} -n {namespace} --from-file FILE`"
        ));
    };
    let Ok(upload) = serde_json::from_str::<Upload>(text) else {
        return Stored::Refused(format!("annotation {UPLOAD} is damaged; create the snapshot again"));
    };
    if now.duration_since(upload.renewed_at).unsigned_abs() > UPLOAD_TIMEOUT {
        return Stored::Refused(INTERRUPTED.to_owned());
    }
    Stored::AwaitingFile(format!("receiving the file: {}", upload.progress))
}

/// Returns whether an upload can start.
pub fn awaits_file(snapshot: &ClusterSnapshot) -> bool {
    accepts_data(snapshot) && annotation(&snapshot.metadata, UPLOAD).is_none()
}

/// Returns whether an upload that has started may go on.
pub fn accepts_data(snapshot: &ClusterSnapshot) -> bool {
    let has = |key| annotation(&snapshot.metadata, key).is_some();
    let has_ended = has(ClusterSnapshot::TAKEN) || has(ClusterSnapshot::FAILURE);
    snapshot.spec.from_file && !has_ended && snapshot.metadata.deletion_timestamp.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upload_that_is_not_renewed_fails() {
        let start = Timestamp::UNIX_EPOCH;
        let mut snapshot = ClusterSnapshot::of_request("golden", "base");
        snapshot.spec.from_file = true;
        assert!(awaits_file(&snapshot));
        assert!(matches!(observe_upload(&snapshot, start + UPLOAD_TIMEOUT * 9), Stored::AwaitingFile(_)));

        let upload = Upload::new("1 MiB of 2 MiB".to_owned(), start);
        snapshot.metadata.annotations = Some([(UPLOAD.to_owned(), upload.encode())].into());
        assert!(accepts_data(&snapshot) && !awaits_file(&snapshot));
        let receiving = Stored::AwaitingFile("receiving the file: 1 MiB of 2 MiB".to_owned());
        assert_eq!(observe_upload(&snapshot, start + UPLOAD_TIMEOUT), receiving);
        assert_eq!(observe_upload(&snapshot, start + UPLOAD_TIMEOUT * 2), Stored::Refused(INTERRUPTED.to_owned()));
    }
}
