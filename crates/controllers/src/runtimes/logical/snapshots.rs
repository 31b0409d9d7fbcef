//! The interface to the snapshots of logical control planes.

use std::collections::BTreeMap;
use std::fmt::Debug;

use allotment_api::requests::{Cluster, SnapshotVolumes};
use async_trait::async_trait;
use jiff::Timestamp;

/// The snapshots in the store of an API server. All methods are idempotent.
#[async_trait]
pub trait Snapshots: Debug + Send + Sync + 'static {
    /// Stores the objects of a served tenant at one revision, without its identity. If the snapshot exists, returns
    /// it unchanged, even if the source is gone.
    async fn take(&self, request: &SnapshotRequest) -> Result<SnapshotInfo, SnapshotError>;

    /// Returns the snapshot, or `None` if it is missing, unfinished or released.
    async fn describe(&self, id: &str) -> Result<Option<SnapshotInfo>, SnapshotError>;

    /// Returns the snapshots that are finished and not released.
    async fn list(&self) -> Result<Vec<SnapshotInfo>, SnapshotError>;

    /// Prevents further copies. The store erases the snapshot with its last copy. Succeeds if it does not exist.
    async fn release(&self, id: &str) -> Result<(), SnapshotError>;

    /// Returns whether a Cluster in `namespace` with this signature may be a copy of the snapshot.
    fn admits_copy(&self, id: &str, namespace: &str, signature: &str) -> bool;

    /// Creates the data of `tenant` from the snapshot, in one write. Call it before `Tenants::ensure`, with the same
    /// Kubernetes `version`. Does nothing if the tenant has data, even if the snapshot is gone.
    async fn create_copy(&self, id: &str, tenant: &str, version: &str) -> Result<(), SnapshotError>;

    /// Like [`Snapshots::create_copy`], within the storage share of the Cluster's owner.
    async fn create_copy_for(
        &self,
        _cluster: &Cluster,
        id: &str,
        tenant: &str,
        version: &str,
    ) -> Result<(), SnapshotError> {
        self.create_copy(id, tenant, version).await
    }
}

/// The parameters of [`Snapshots::take`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotRequest {
    /// The UID of the ClusterSnapshot.
    pub id: String,
    /// The ID of the source tenant.
    pub source: String,
    /// The namespace whose storage share the snapshot counts against.
    pub namespace: String,
    /// A short text that is stored for the caller. It must not contain secrets.
    pub record: String,
    /// The digests of the images that were loaded for the source, by name. They are stored for the caller.
    pub images: BTreeMap<String, String>,
    /// The data that was copied from the source's volumes. It is stored for the caller.
    pub volumes: Option<SnapshotVolumes>,
    /// The UIDs of the claims from which that data comes. The source must still have them.
    pub copied_claims: Vec<String>,
}

impl SnapshotRequest {
    /// Creates a request.
    pub fn new(id: &str, source: &str, namespace: &str, record: &str) -> Self {
        SnapshotRequest {
            id: id.into(),
            source: source.into(),
            namespace: namespace.into(),
            record: record.into(),
            images: BTreeMap::new(),
            volumes: None,
            copied_claims: Vec::new(),
        }
    }
}

/// The description of a finished snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// See [`SnapshotRequest::id`].
    pub id: String,
    /// See [`SnapshotRequest::namespace`].
    pub namespace: String,
    /// See [`SnapshotRequest::record`].
    pub record: String,
    /// See [`SnapshotRequest::images`].
    pub images: BTreeMap<String, String>,
    /// The resource version at which the source was read.
    pub revision: u64,
    /// When the source was read.
    pub taken: Timestamp,
    /// The source's Kubernetes version, such as `1.36.2`.
    pub version: String,
    /// The number of objects.
    pub objects: u64,
    /// How many of the objects are Secrets.
    pub secrets: u64,
    /// The size of the objects as JSON.
    pub bytes: u64,
    /// How many of the objects are PersistentVolumeClaims. Release 0.4 did not count them.
    pub claims: Option<u64>,
    /// See [`SnapshotRequest::volumes`].
    pub volumes: Option<SnapshotVolumes>,
}

/// A failure of a [`Snapshots`] method.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The source tenant is not served. Retry later.
    #[error("the source cluster is not being served")]
    SourceNotServed,
    /// The snapshot is missing, unfinished or released.
    #[error("the store does not hold the snapshot")]
    NotFound,
    /// The Cluster lacks a valid signature.
    #[error("the Cluster may have been written without the platform's admission webhooks")]
    NotAdmitted,
    /// The copy would have another Kubernetes version than the source.
    #[error("the snapshot is from Kubernetes {snapshot}, but the cluster would run {requested}")]
    VersionMismatch {
        /// The source's version.
        snapshot: String,
        /// The copy's version.
        requested: String,
    },
    /// The snapshot would exceed a storage limit. The message names the limit and the fix.
    #[error("{0}")]
    LimitExceeded(String),
    /// The snapshot is damaged, or a newer release wrote it. A retry does not help.
    #[error("the snapshot cannot be read: {0}")]
    Unreadable(String),
    /// The store failed. Retry later.
    #[error("{0}")]
    Unavailable(String),
    /// The source lacks one of [`SnapshotRequest::copied_claims`].
    #[error("a claim of the source was deleted while its content was being copied; take the snapshot again")]
    ClaimDeleted,
}
