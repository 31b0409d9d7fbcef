//! The description of one version's data. It is an annotation on the data's namespace, which no tenant can write.

use std::collections::BTreeMap;

use allotment_fields::Fields as _;
use allotment_framework::ObjectKey;
use allotment_machinery::json::Value;
use allotment_volumes::{Claim, Failure, Group, Sizes};
use serde::{Deserialize, Serialize};

use crate::settings::quantity;

/// Annotation on a host's namespace: its [`DataRecord`].
pub(crate) const DATA_RECORD: &str = "virtual.allotment.dev/snapshot-data";
/// All annotations of an object can have 256 KiB.
const MAX_RECORD_BYTES: usize = 200 << 10;

/// The claims that hold the data of one version of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DataRecord {
    /// `NAMESPACE/NAME` of the ClusterSnapshot.
    pub(crate) snapshot: String,
    /// The version's `ClusterSnapshot::data_id`.
    pub(crate) id: String,
    /// The identity of the source's content, such as the ID of a hold. Data of two attempts is never mixed.
    pub(crate) attempt: String,
    pub(crate) groups: Vec<Group>,
    /// The spec of each claim, by [`Claim::name`].
    pub(crate) specs: BTreeMap<String, ClaimSpec>,
    /// Set once every claim is filled and verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sizes: Option<Sizes>,
}

/// The fields of a claim that its data's claim has too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClaimSpec {
    pub(crate) access_modes: Vec<String>,
    /// The requested storage, as a quantity.
    pub(crate) size: String,
    pub(crate) storage_class: String,
    /// Whether the class is its host's default, which can have another name on another host.
    #[serde(default)]
    pub(crate) is_default_class: bool,
    pub(crate) is_block: bool,
}

impl DataRecord {
    /// Returns the record of a host's namespace, if that holds the data of a snapshot.
    pub(crate) fn of(namespace: &Value) -> Result<Option<Self>, Failure> {
        let Some(text) = namespace.entry("metadata.annotations", DATA_RECORD) else { return Ok(None) };
        let damaged = |_| {
            Failure::permanent(format!(
                "the annotation {DATA_RECORD} on the host's namespace is damaged; an administrator must repair it"
            ))
        };
        serde_json::from_str(text).map(Some).map_err(damaged)
    }

    /// Returns the value of the annotation.
    pub(crate) fn encode(&self) -> Result<String, Failure> {
        let text = serde_json::to_string(self).unwrap_or_default();
        if text.len() > MAX_RECORD_BYTES {
            let message = "the cluster has too many claims, or their Pods have too many placement rules; remove some";
            return Err(Failure::permanent(message));
        }
        Ok(text)
    }

    /// Marks the claims that have the default class, which is the first that a host offers.
    pub(crate) fn mark_default_class(&mut self, offered: &[String]) {
        for spec in self.specs.values_mut() {
            spec.is_default_class = offered.first() == Some(&spec.storage_class);
        }
    }

    pub(crate) fn snapshot_key(&self) -> Option<ObjectKey> {
        ObjectKey::parse(&self.snapshot)
    }

    pub(crate) fn claims(&self) -> impl Iterator<Item = &Claim> {
        self.groups.iter().flat_map(|group| &group.claims)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.sizes.is_some()
    }

    /// Returns the bytes of the files in all claims.
    pub(crate) fn bytes(&self) -> u64 {
        self.sizes.iter().flat_map(BTreeMap::values).sum()
    }

    /// Returns the storage that the claims request, in bytes.
    pub(crate) fn reserved_bytes(&self) -> i64 {
        let sizes = self.specs.values().filter_map(|spec| quantity(&spec.size));
        sizes.map(|size| size.units()).fold(0, i64::saturating_add)
    }
}

impl ClaimSpec {
    pub(crate) fn of(claim: &Value) -> Self {
        let modes = claim.list("spec.accessModes").iter().filter_map(Value::as_str);
        ClaimSpec {
            access_modes: modes.map(str::to_owned).collect(),
            size: claim.text("spec.resources.requests.storage").to_owned(),
            storage_class: claim.text("spec.storageClassName").to_owned(),
            is_default_class: false,
            is_block: claim.text("spec.volumeMode") == "Block",
        }
    }

    pub(super) fn render(&self, claim: &mut Value) {
        let modes: Vec<Value> = self.access_modes.iter().map(|mode| Value::from(mode.as_str())).collect();
        claim.set("spec.accessModes", modes);
        claim.set("spec.resources.requests.storage", self.size.as_str());
        claim.set("spec.storageClassName", self.storage_class.as_str());
        claim.set("spec.volumeMode", if self.is_block { "Block" } else { "Filesystem" });
    }
}
