//! The inventory: a cluster's durable record of its profile, its release and the objects that releases have written.

use std::collections::{BTreeMap, BTreeSet};

use allotment_api::reasons::UpdaterReason;
use allotment_api::releases::ReleaseRef;
use allotment_api::releases::names::{INVENTORY, NAMESPACE, PROFILE_LABEL};
use k8s_openapi::api::core::v1::ConfigMap;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::plan::is_record;
use super::selection::adds_manifests;
use super::status::MAX_HISTORY;
use super::{Accepted, ApplyError, Kinds, Task};
use crate::releases::ObjectId;

/// The size limit of the object list, which must fit into a ConfigMap.
const MAX_BYTES: usize = 1_000_000;
/// The most that a row needs in addition to the object's ID.
const ROW_BYTES: usize = 66;

/// The content of the inventory ConfigMap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The value of the profile label.
    pub label: Option<String>,
    /// The release that was last accepted.
    pub release: AcceptedRelease,
    /// The objects of that release, and those that earlier releases have left behind.
    pub objects: BTreeMap<ObjectId, Entry>,
}

/// The facts about a release that must survive the loss of the ClusterVersion's status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AcceptedRelease {
    /// The cluster profile.
    pub profile: String,
    /// The version. Empty for a plain directory.
    pub version: String,
    /// The location of the payload.
    pub image: String,
    /// The hash of the selected manifests.
    pub hash: String,
    /// Whether the release contains the updater's Deployment.
    pub has_updater: bool,
    /// Whether a fleet manages the cluster's release.
    pub is_fleet: bool,
    /// Whether a user applied this release in place of the fleet's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_forced: bool,
    /// The flags that selected the manifests, with their values.
    pub feature_flags: BTreeMap<String, String>,
    /// The manifests that overrides exclude, including those that were never applied.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unmanaged: BTreeSet<ObjectId>,
    /// Whether this or an earlier release was completed.
    pub installed: bool,
    /// Whether this release was completed.
    pub complete: bool,
    /// The other versions that the cluster has had, newest first.
    pub superseded: Vec<String>,
}

/// The record of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The object's relation to the release.
    pub state: ObjectState,
    /// A digest of the manifest.
    pub digest: String,
    /// A digest of the object after the manifest was applied, or of its UID after it was deleted. Empty before that.
    pub fingerprint: String,
}

/// An object's relation to the cluster's release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectState {
    /// The release includes the object.
    Included,
    /// An override excludes the object.
    Unmanaged,
    /// Only an earlier release included the object.
    Orphaned,
    /// The object must be deleted and may still exist.
    Deleting,
    /// The object was deleted. A new object with the same name is left alone.
    Deleted,
}

/// Group, kind, namespace, name, state, digest and fingerprint.
type Row = (String, String, String, String, ObjectState, String, String);

impl AcceptedRelease {
    /// Returns whether both records select the same manifests of the same version.
    pub fn is_same(&self, other: &Self) -> bool {
        (&self.profile, &self.version, &self.hash) == (&other.profile, &other.version, &other.hash)
    }

    pub(super) fn reference(&self) -> ReleaseRef {
        ReleaseRef { version: self.version.clone(), image: self.image.clone() }
    }

    pub(super) fn superseded_by(&self, version: &str) -> Vec<String> {
        let earlier = std::iter::once(&self.version).chain(&self.superseded);
        earlier.filter(|earlier| *earlier != version).take(MAX_HISTORY).cloned().collect()
    }
}

impl Inventory {
    /// Decodes the ConfigMap.
    ///
    /// # Errors
    /// Fails if the data is damaged.
    pub fn decode(map: &ConfigMap) -> Result<Self, ApplyError> {
        let text = |key: &str| map.data.as_ref().and_then(|data| data.get(key)).map_or("", String::as_str);
        let damaged = |error: serde_json::Error| {
            let fix = "restore it, or delete it to forget the orphaned objects";
            let message = format!("ConfigMap {NAMESPACE}/{INVENTORY} cannot be decoded: {error}; {fix}");
            ApplyError::new(UpdaterReason::InventoryConflict, message)
        };
        let mut objects = BTreeMap::new();
        for line in text("objects").lines() {
            let (group, kind, namespace, name, state, digest, fingerprint): Row =
                serde_json::from_str(line).map_err(damaged)?;
            objects.insert(ObjectId { group, kind, namespace, name }, Entry { state, digest, fingerprint });
        }
        let label = map.metadata.labels.as_ref().and_then(|labels| labels.get(PROFILE_LABEL)).cloned();
        let mut release: AcceptedRelease = serde_json::from_str(text("release")).map_err(damaged)?;
        if !text("selection").is_empty() {
            release.feature_flags.append(&mut serde_json::from_str(text("selection")).map_err(damaged)?);
        }
        Ok(Inventory { label, release, objects })
    }

    /// Writes the inventory into the stored ConfigMap, or into an empty one.
    pub fn encode(&self, mut map: ConfigMap) -> ConfigMap {
        let mut rows = String::new();
        for (id, entry) in &self.objects {
            rows += &json!([id.group, id.kind, id.namespace, id.name, entry.state, entry.digest, entry.fingerprint])
                .to_string();
            rows.push('\n');
        }
        map.metadata.name = Some(INVENTORY.to_owned());
        map.metadata.labels.get_or_insert_default().insert(PROFILE_LABEL.to_owned(), self.release.profile.clone());
        // Earlier releases refuse to prune without every flag in `release`. They drop the key `selection`.
        let (feature_flags, selection): (_, BTreeMap<_, _>) =
            self.release.feature_flags.clone().into_iter().partition(|(flag, _)| adds_manifests(flag));
        let release = json!(AcceptedRelease { feature_flags, ..self.release.clone() });
        let data = [("release", release.to_string()), ("selection", json!(selection).to_string()), ("objects", rows)];
        map.data = Some(data.map(|(key, text)| (key.to_owned(), text)).into());
        map
    }

    /// Returns the inventory to store before the first task runs.
    ///
    /// It lists every object that the pass can create and drops the fingerprints of changed manifests. After a crash,
    /// no object is forgotten and none is mistaken for current.
    ///
    /// # Errors
    /// Fails if the inventory would not fit into a ConfigMap.
    pub fn begin(
        &self,
        accepted: &Accepted,
        tasks: &[Task],
        kinds: &Kinds,
        digest: impl Fn(&Task) -> String,
    ) -> Result<Self, ApplyError> {
        use ObjectState::{Deleted, Deleting, Included, Orphaned, Unmanaged};
        let new_entry = |state, digest| Entry { state, digest, fingerprint: String::new() };
        let mut old: BTreeMap<_, _> = self.objects.iter().map(|(id, it)| (kinds.normalize(id), it.clone())).collect();
        let mut objects = BTreeMap::new();
        for task in tasks {
            let new = new_entry(if task.manifest.is_delete() { Deleting } else { Included }, digest(task));
            objects.insert(task.id.clone(), old.remove(&task.id).filter(|old| old.digest == new.digest).unwrap_or(new));
        }
        for id in accepted.release.unmanaged.iter().map(|id| kinds.normalize(id)) {
            if old.remove(&id).is_some_and(|old| old.state != Deleted) {
                objects.insert(id, new_entry(Unmanaged, String::new()));
            }
        }
        // The remaining objects can be the user's, which a fleet must never prune.
        if self.release.is_forced && !accepted.record.is_forced {
            old.clear();
        }
        for (id, entry) in old.into_iter().filter(|(id, entry)| entry.state != Deleted && !is_record(id)) {
            // A rollback cancels the deletions that a failed update never reached.
            let is_terminating = entry.state == Deleting && !entry.fingerprint.is_empty();
            objects.insert(id, if is_terminating { entry } else { new_entry(Orphaned, String::new()) });
        }
        let row = |id: &ObjectId| id.group.len() + id.kind.len() + id.namespace.len() + id.name.len() + ROW_BYTES;
        if objects.keys().map(row).sum::<usize>() > MAX_BYTES {
            let count = objects.len();
            let message =
                format!("the inventory of {count} objects would exceed {MAX_BYTES} bytes; select fewer manifests");
            return Err(ApplyError::invalid(message));
        }
        Ok(Inventory { label: Some(accepted.record.profile.clone()), release: accepted.record.clone(), objects })
    }

    /// Returns the objects in one state.
    pub fn in_state(&self, state: ObjectState) -> Vec<ObjectId> {
        self.objects.iter().filter(|(_, entry)| entry.state == state).map(|(id, _)| id.clone()).collect()
    }
}
