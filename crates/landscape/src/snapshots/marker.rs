//! The marker of a snapshot. It is written after the last object, so a snapshot without one is unfinished.

use std::collections::BTreeMap;

use allotment_api::requests::SnapshotVolumes;
use allotment_controllers::runtimes::logical::{SnapshotError, SnapshotInfo};
use allotment_machinery::json;
use allotment_machinery::object::Encoded;
use allotment_store::{Entry, Key, ListQuery, Resource, Scope, Tenant};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The version of the marker, and of the meaning of the snapshot's objects.
const FORMAT: u64 = 1;

/// The stored fields of a [`SnapshotInfo`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Marker {
    pub(super) id: String,
    pub(super) namespace: String,
    pub(super) record: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) images: BTreeMap<String, String>,
    pub(super) revision: u64,
    /// In Unix seconds.
    pub(super) taken: i64,
    pub(super) version: String,
    pub(super) objects: u64,
    pub(super) secrets: u64,
    pub(super) bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) claims: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) volumes: Option<SnapshotVolumes>,
}

impl Marker {
    pub(super) fn decode(entry: &Entry) -> Result<Marker, SnapshotError> {
        let mut object: serde_json::Value = serde_json::from_slice(&entry.body()).unwrap_or_default();
        if let Some(format) = object["format"].as_u64().filter(|format| *format > FORMAT) {
            return Err(SnapshotError::Unreadable(format!("it has format {format}; use a newer release")));
        }
        let marker = object.get_mut("snapshot").and_then(|marker| serde_json::from_value(marker.take()).ok());
        marker.ok_or_else(|| SnapshotError::Unreadable("its marker is damaged; take a new snapshot".to_owned()))
    }

    pub(super) fn encode(&self) -> Option<Encoded> {
        let object = serde_json::json!({"metadata": {"uid": self.id}, "format": FORMAT, "snapshot": self});
        let bytes = serde_json::to_vec(&object).ok()?;
        let parsed = json::parse(&bytes).ok()?;
        Encoded::of(parsed.as_object()?)
    }

    /// Returns the tenant that holds the objects.
    pub(super) fn base(&self) -> Tenant {
        Tenant::base(&self.namespace, &self.id)
    }

    pub(super) fn into_info(self) -> SnapshotInfo {
        SnapshotInfo {
            id: self.id,
            namespace: self.namespace,
            record: self.record,
            images: self.images,
            version: self.version,
            revision: self.revision,
            objects: self.objects,
            secrets: self.secrets,
            bytes: self.bytes,
            claims: self.claims,
            volumes: self.volumes,
            taken: Timestamp::from_second(self.taken).unwrap_or_default(),
        }
    }
}

/// Returns the tenant that holds all markers.
pub(super) fn tenant() -> Tenant {
    Tenant::logical(".snapshots")
}

pub(super) fn key(id: &str) -> Key {
    Key { tenant: tenant(), resource: resource(), namespace: "".into(), name: id.into() }
}

pub(super) fn all() -> ListQuery {
    let scope = Scope { tenant: tenant(), resource: resource(), namespace: None };
    ListQuery { scope, at: None, after: None, limit: 0 }
}

fn resource() -> Resource {
    Resource::new("markers", "")
}
