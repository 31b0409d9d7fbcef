//! ClusterSnapshot: the objects of a cluster at one revision, from which new clusters are copied.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ClusterProviderRef, NameRef};
use crate::reasons::{ConditionType, SnapshotReason};

/// The source of the snapshot. The spec is immutable.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "cluster.openmcp.cloud",
    version = "v1alpha1",
    kind = "ClusterSnapshot",
    plural = "clustersnapshots",
    singular = "clustersnapshot",
    shortname = "csnap",
    category = "openmcp",
    namespaced,
    status = "ClusterSnapshotStatus",
    derive = "PartialEq",
    doc = "A ClusterSnapshot holds the objects of a dedicated logical or virtual cluster at one revision, including \
     its Secrets, and on request the content of its claims. It outlives its source. Copying it requires the verb \
     `use`.",
    printcolumn(name = "Source", type_ = "string", json_path = ".spec.clusterRequestRef.name"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.content.version"),
    printcolumn(name = "Objects", type_ = "integer", json_path = ".status.content.objects"),
    printcolumn(name = "Bytes", type_ = "integer", json_path = ".status.content.bytes", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterSnapshotSpec {
    /// The granted ClusterRequest in the same namespace whose cluster is the source. With `fromFile`, it only records
    /// the name that the source had.
    pub cluster_request_ref: NameRef,
    /// Raise this number to replace the snapshot's objects with those that the source has now. The source can change
    /// in the same write. Copies get the earlier objects until the new ones are stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub serial: Option<i64>,
    /// If true, the snapshot also holds the content of a virtual cluster's claims. The Pods that mount them stop
    /// meanwhile. If a claim has a volume, you must set this field, to true or to false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with_volumes: Option<bool>,
    /// If true, the source's Pods stop for `withVolumes` even while a Job runs, whose Pods then fail.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupt_jobs: bool,
    /// If true, the content comes from a snapshot file, which `allot create snapshot --from-file` uploads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_file: bool,
}

impl ClusterSnapshotSpec {
    /// Returns whether the snapshot holds the content of claims.
    pub fn has_volumes(&self) -> bool {
        self.with_volumes == Some(true)
    }
}

/// Observed state of the ClusterSnapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterSnapshotStatus {
    /// Conditions: `Ready`, which is true while new clusters can be copied from the snapshot, `Progressing`
    /// while its content is replaced, and `OutOfPolicy` if a location policy forbids the host that keeps its data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::conditions_schema")]
    pub conditions: Vec<Condition>,
    /// Summary of the stored objects. It is set while the snapshot is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<SnapshotContent>,
}

/// The description of a snapshot's data.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotContent {
    /// The source's provider and profile. Copies prefer the same profile.
    pub cluster_provider_ref: ClusterProviderRef,
    /// Whether the source and its copies are virtual clusters. Otherwise they are logical clusters.
    #[serde(rename = "virtual")]
    pub is_virtual: bool,
    /// The Kubernetes version of the source and its copies.
    pub version: String,
    /// The time at which the source was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_at: Option<Time>,
    /// The resource version at which the source was read.
    pub revision: String,
    /// The number of objects.
    pub objects: i64,
    /// How many of the objects are Secrets.
    pub secrets: i64,
    /// The size of the objects as JSON, in bytes.
    pub bytes: i64,
    /// The ID of the stored objects, if it is not the snapshot's UID.
    #[serde(default, rename = "dataID", skip_serializing_if = "Option::is_none")]
    pub data_id: Option<String>,
    /// The digest of each image that was loaded for the source, by the image's name. Copies run the same images.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
    /// How many of the objects are PersistentVolumeClaims.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claims: Option<i64>,
    /// The content of the claims. Without it, the claims of a copy are empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volumes: Option<SnapshotVolumes>,
}

/// The content of a snapshot's claims, which stays on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotVolumes {
    /// The host that keeps the data.
    pub host: String,
    /// The number of claims whose content the snapshot holds.
    pub claims: i64,
    /// The size of their files, in bytes.
    pub bytes: i64,
    /// The storage that the data reserves on the host, in bytes. It counts against the team's quota.
    pub reserved_bytes: i64,
}

impl ClusterSnapshot {
    /// The RBAC verb that allows copying a snapshot.
    pub const USE_VERB: &str = "use";
    /// The finalizer that releases a snapshot's data.
    pub const FINALIZER: &str = "cluster.openmcp.cloud/snapshot-data";
    /// Annotation with the reason why the objects for `spec.serial` could not be stored. The earlier ones stay.
    pub const REPLACEMENT_FAILURE: &str = "allotment.dev/snapshot-replacement-failure";
    /// Annotation with the age at which the snapshot counts as stale in the metrics, as a Go duration.
    pub const MAX_AGE: &str = "allotment.dev/max-age";
    /// Annotation that admission sets: the UID of the Cluster for which it checked the author's access.
    pub const SOURCE_UID: &str = "allotment.dev/snapshot-source-uid";
    /// Annotation that admission sets on an external API server, on a snapshot and on a request for a copy. It proves
    /// that the author's permissions were checked.
    pub const SIGNATURE: &str = "allotment.dev/snapshot-signature";
    /// Annotation of a snapshot that was taken. It is never taken again, even if its data is lost.
    pub const TAKEN: &str = "cluster.openmcp.cloud/snapshot-taken";
    /// Annotation of a snapshot that will never be taken. Its value is the cause.
    pub const FAILURE: &str = "cluster.openmcp.cloud/snapshot-failure";
    /// Annotation on a Cluster: `namespace/name` of the snapshot that it starts from. It is immutable.
    pub const COPY_OF: &str = "allotment.dev/copy-of";
    /// Annotation that the platform adds to [`Self::COPY_OF`]: the snapshot's UID.
    pub const COPY_OF_UID: &str = "allotment.dev/copy-of-uid";
    /// Annotation of a snapshot: if it is `true`, the team's members with the role `creator` can copy the snapshot.
    pub const FOR_CREATORS: &str = "allotment.dev/for-creators";
    /// Annotation that admission sets on a ClusterRequest that can copy only a snapshot with [`Self::FOR_CREATORS`].
    pub const COPIES_AS_CREATOR: &str = "allotment.dev/copies-as-creator";

    /// Returns whether the team's members with the role `creator` can copy the snapshot.
    pub fn is_for_creators(&self) -> bool {
        let value = self.metadata.annotations.as_ref().and_then(|all| all.get(Self::FOR_CREATORS));
        value.is_some_and(|value| value == "true")
    }

    /// Returns a new snapshot of the cluster of a ClusterRequest.
    pub fn of_request(name: &str, request: &str) -> Self {
        let cluster_request_ref = NameRef { name: request.to_owned() };
        ClusterSnapshot::new(name, ClusterSnapshotSpec { cluster_request_ref, ..ClusterSnapshotSpec::default() })
    }

    /// Returns the content, if new clusters can be copied from the snapshot.
    pub fn usable_content(&self) -> Option<&SnapshotContent> {
        self.status.as_ref()?.content.as_ref().filter(|_| self.metadata.deletion_timestamp.is_none())
    }

    /// Returns the reason and the message of the `Ready` condition, also before the controller has set it.
    pub fn state(&self) -> (&str, &str) {
        let mut conditions = self.status.iter().flat_map(|status| &status.conditions);
        match conditions.find(|condition| condition.type_ == ConditionType::Ready.as_str()) {
            _ if self.metadata.deletion_timestamp.is_some() => {
                (SnapshotReason::Deleting.as_str(), "the snapshot is being deleted; use another one")
            }
            Some(ready) => (&ready.reason, &ready.message),
            None => (SnapshotReason::Pending.as_str(), "the snapshot has not been taken yet; wait until it is ready"),
        }
    }
}

impl ClusterSnapshot {
    /// Returns the ID of the objects that copies get now.
    pub fn data_id(&self) -> &str {
        let replaced = self.status.as_ref().and_then(|status| status.content.as_ref()?.data_id.as_deref());
        replaced.or(self.metadata.uid.as_deref()).unwrap_or_default()
    }

    /// Returns the ID of the objects that the spec asks for. It starts with the snapshot's own ID.
    pub fn desired_data_id(&self) -> String {
        let id = crate::restored::id_of(&self.metadata);
        self.spec.serial.map_or_else(|| id.to_owned(), |serial| format!("{id}-{serial}"))
    }
}
