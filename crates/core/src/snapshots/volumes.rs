//! The data of a snapshot's volumes, as far as the ClusterSnapshot knows it (docs/adr/volumes.md#snapshot-data).
//!
//! The host has the data and its description. The ClusterSnapshot has an index, from which every replica knows the
//! hosts and the reserved storage.
//!
//! # Guarantees
//! - The index lists a version before its host gets it, and until its deletion has started there.
//! - An index names only its own snapshot's data, even if it is forged.

use std::collections::BTreeMap;

use allotment_api::hosts::HostDrain;
use allotment_api::reasons::SnapshotReason;
use allotment_api::requests::{ClusterSnapshot, SnapshotContent};
use allotment_api::restored::id_of;
use serde::{Deserialize, Serialize};

use super::{Stored, needs_replacement, taken_id};
use crate::metadata::annotation;
use crate::write::ObjectKey;

/// The annotation with a [`DataIndex`]. Only the platform can write it.
pub const DATA_INDEX: &str = "allotment.dev/snapshot-volumes";

/// The versions of one snapshot that have data on a host, by their ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DataIndex {
    pub versions: BTreeMap<String, DataEntry>,
}

/// The place of one version's data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DataEntry {
    /// The host from which copies read the data, once it is complete.
    pub host: String,
    /// During a drain, the host that gets the data, and then the one that has yet to delete it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_host: Option<String>,
    /// The storage that counts against the team's quota, in bytes.
    pub reserved_bytes: i64,
    /// The progress or the obstacle of a drain that moves the data.
    #[serde(default, skip_serializing_if = "DrainState::is_empty")]
    pub drain: DrainState,
}

/// How far a drain has come with the data of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DrainState {
    /// Why the data cannot move, with the fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The current step, if it needs no action from a user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// The drain whose transfer has failed for the cause in `obstacle`. Only other settings start another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_drain: Option<HostDrain>,
}

impl DrainState {
    fn is_empty(&self) -> bool {
        *self == DrainState::default()
    }
}

/// An index that does not parse.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("annotation {DATA_INDEX} of ClusterSnapshot {0} is damaged; delete the snapshot and create it again")]
pub struct DamagedIndex(ObjectKey);

/// The state of a snapshot version's volume data on the hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Presence {
    /// This host has all of the data.
    OnHost(String),
    /// The host that should have it cannot be asked now.
    Unknown,
    /// The data is gone or incomplete, for this cause.
    Lost(String),
}

impl DataIndex {
    pub fn of(snapshot: &ClusterSnapshot) -> Result<Self, DamagedIndex> {
        let Some(text) = annotation(&snapshot.metadata, DATA_INDEX) else { return Ok(DataIndex::default()) };
        let parsed = serde_json::from_str(text);
        let mut index: DataIndex = parsed.map_err(|_| DamagedIndex(ObjectKey::of(&snapshot.metadata)))?;
        // Another snapshot's data would belong to another team.
        index.versions.retain(|id, _| is_version_of(snapshot, id));
        Ok(index)
    }

    /// Returns the entries that are known. It is for sums and indexes; an action needs [`Self::of`].
    pub fn known(snapshot: &ClusterSnapshot) -> Self {
        DataIndex::of(snapshot).unwrap_or_default()
    }

    /// Returns the value of the annotation.
    pub fn encode(&self) -> Option<String> {
        if self.versions.is_empty() {
            return None;
        }
        serde_json::to_string(self).ok()
    }

    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.versions.values().flat_map(DataEntry::hosts)
    }
}

impl DataEntry {
    pub fn new(host: &str, reserved_bytes: i64) -> Self {
        DataEntry { host: host.to_owned(), other_host: None, reserved_bytes, drain: DrainState::default() }
    }

    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.host.as_str()).chain(self.other_host.as_deref())
    }
}

/// Returns whether `id` is that of one of the snapshot's versions. No user can choose the ID with which it starts.
pub fn is_version_of(snapshot: &ClusterSnapshot, id: &str) -> bool {
    let Some(rest) = id.strip_prefix(id_of(&snapshot.metadata)) else { return false };
    rest.is_empty() || rest.strip_prefix('-').is_some_and(|serial| serial.parse::<u64>().is_ok())
}

/// Returns the ID of the version that is being taken.
pub fn pending_id(snapshot: &ClusterSnapshot) -> Option<String> {
    let metadata = &snapshot.metadata;
    if metadata.deletion_timestamp.is_some() || annotation(metadata, ClusterSnapshot::FAILURE).is_some() {
        return None;
    }
    let is_first = annotation(metadata, ClusterSnapshot::TAKEN).is_none();
    (is_first || needs_replacement(snapshot)).then(|| snapshot.desired_data_id())
}

/// Returns the ID of the version for which the source's Pods must stop. Its checks have passed once it has an entry.
pub fn holding_id(snapshot: &ClusterSnapshot) -> Option<String> {
    if !snapshot.spec.has_volumes() || snapshot.spec.from_file {
        return None;
    }
    pending_id(snapshot).filter(|id| DataIndex::known(snapshot).versions.contains_key(id))
}

/// Returns whether new copies get the data of a version, or will once it is complete.
pub fn is_needed(snapshot: &ClusterSnapshot, id: &str) -> bool {
    if snapshot.metadata.deletion_timestamp.is_some() {
        return false;
    }
    let is_taken = annotation(&snapshot.metadata, ClusterSnapshot::TAKEN).is_some() && taken_id(snapshot) == id;
    // The status follows the annotation a moment later.
    let is_reported = snapshot.usable_content().is_some() && snapshot.data_id() == id;
    is_taken || is_reported || pending_id(snapshot).as_deref() == Some(id)
}

/// Combines the stored objects of a version that has volumes with the state of their data.
pub fn with_data(snapshot: &ClusterSnapshot, mut content: SnapshotContent, presence: Presence) -> Stored {
    let (reason, message) = snapshot.state();
    let id = content.data_id.as_ref().or(snapshot.metadata.uid.as_ref()).cloned().unwrap_or_default();
    let host = match presence {
        Presence::OnHost(host) => Some(host),
        Presence::Lost(cause) => return Stored::Refused(format!("{cause}; take the snapshot again with --replace")),
        // An outage brings no data back.
        Presence::Unknown if reason == SnapshotReason::DataLost.as_str() && id == taken_id(snapshot) => {
            return Stored::Refused(message.to_owned());
        }
        Presence::Unknown => DataIndex::known(snapshot).versions.remove(&id).map(|entry| entry.host),
    };
    if let Some((volumes, host)) = content.volumes.as_mut().zip(host) {
        volumes.host = host;
    }
    Stored::Present(content)
}

/// Checks stored objects that have no volumes against the spec. Release 0.4 ignores `spec.withVolumes`.
pub fn without_data(snapshot: &ClusterSnapshot, id: &str, content: SnapshotContent) -> Stored {
    if !snapshot.spec.has_volumes() || snapshot.spec.from_file || id != snapshot.desired_data_id() {
        return Stored::Present(content);
    }
    let cause = "an earlier release took the snapshot without its volumes; take it again with --replace";
    Stored::Refused(cause.to_owned())
}

/// Returns the warning for a copy of a snapshot that has claims, but not their content.
pub fn warn_of_empty_claims(key: &ObjectKey, content: &SnapshotContent) -> Option<String> {
    // A snapshot of an earlier release does not say whether it has claims.
    if !content.is_virtual || content.volumes.is_some() || content.claims == Some(0) {
        return None;
    }
    Some(format!(
        "the claims of a copy are empty, because ClusterSnapshot {key} has no volumes; to copy their data, take the \
         snapshot with --with-volumes (spec.withVolumes)"
    ))
}

#[cfg(test)]
mod tests {
    use allotment_api::requests::SnapshotVolumes;
    use k8s_openapi::jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;
    use crate::snapshots::{SnapshotPlan, decide_snapshot};

    fn snapshot(serial: Option<i64>, mut annotations: Value) -> ClusterSnapshot {
        let entry = json!({"host": "lab", "reservedBytes": 1});
        annotations[DATA_INDEX] = json!({"u": entry, "u-2": entry, "other": entry, "u-x": entry}).to_string().into();
        let metadata = json!({"uid": "u", "finalizers": [ClusterSnapshot::FINALIZER], "annotations": annotations});
        let mut snapshot = ClusterSnapshot::of_request("golden", "base");
        snapshot.metadata = serde_json::from_value(metadata).unwrap();
        snapshot.spec.with_volumes = Some(true);
        snapshot.spec.serial = serial;
        snapshot
    }

    #[test]
    fn index_names_only_the_data_of_its_snapshot() {
        let index = DataIndex::of(&snapshot(None, json!({}))).unwrap();
        assert_eq!(Vec::from_iter(index.versions.keys()), ["u", "u-2"]);
    }

    #[test]
    fn pods_stop_and_data_stays_only_while_a_version_needs_that() {
        use ClusterSnapshot as It;
        for (serial, annotations, holding, needed) in [
            (None, json!({}), Some("u"), &["u"][..]),
            (None, json!({It::FAILURE: "full"}), None, &[]),
            (None, json!({It::TAKEN: "true"}), None, &["u"]),
            (Some(2), json!({It::TAKEN: "true"}), Some("u-2"), &["u", "u-2"]),
            (Some(2), json!({It::TAKEN: "true", It::REPLACEMENT_FAILURE: "full"}), None, &["u"]),
            (Some(2), json!({It::TAKEN: "2"}), None, &["u-2"]),
            (Some(3), json!({It::TAKEN: "2"}), None, &["u-2"]),
        ] {
            let snapshot = snapshot(serial, annotations.clone());
            assert_eq!(holding_id(&snapshot).as_deref(), holding, "{annotations}");
            assert_eq!(Vec::from_iter(["u", "u-2"].into_iter().filter(|id| is_needed(&snapshot, id))), needed);
        }
    }

    #[test]
    fn outage_neither_loses_data_nor_brings_it_back() {
        let mut snapshot = snapshot(None, json!({ClusterSnapshot::TAKEN: "true"}));
        let content = SnapshotContent { volumes: Some(SnapshotVolumes::default()), ..SnapshotContent::default() };
        for (presence, reason) in [
            (Presence::Unknown, "Taken"),
            (Presence::Lost("gone".to_owned()), "DataLost"),
            (Presence::Unknown, "DataLost"),
            (Presence::OnHost("lab".to_owned()), "Taken"),
        ] {
            let stored = with_data(&snapshot, content.clone(), presence);
            let SnapshotPlan::Report(reported) = decide_snapshot(&snapshot, &stored, Timestamp::UNIX_EPOCH) else {
                panic!("expected a status");
            };
            snapshot = reported;
            assert_eq!(snapshot.state().0, reason);
        }
        assert_eq!(snapshot.usable_content().unwrap().volumes.as_ref().unwrap().host, "lab");
        assert!(matches!(without_data(&snapshot, "u", SnapshotContent::default()), Stored::Refused(_)));
    }
}
