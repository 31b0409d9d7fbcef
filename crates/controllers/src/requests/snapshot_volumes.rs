//! The interface through which the controller of ClusterSnapshots reaches their data on hosts.

use std::fmt::Debug;

use allotment_api::requests::{Cluster, ClusterSnapshot, SnapshotVolumes};
use allotment_core::snapshots::volumes::Presence;
use allotment_framework::ObjectKey;
use async_trait::async_trait;

use super::cache::State;
use crate::area::Controllers;

/// The hosts that keep the content of snapshots' claims. All methods are idempotent, and can change the snapshot's index.
#[async_trait]
pub trait SnapshotHosts: Debug + Send + Sync + 'static {
    /// Takes the next step to copy the volumes of `source` for the version `id`.
    async fn take(&self, snapshot: &ClusterSnapshot, id: &str, source: &Cluster) -> VolumeStep;

    /// Looks for the data of a version that was taken with these volumes.
    async fn observe(&self, snapshot: &ClusterSnapshot, id: &str, taken: &SnapshotVolumes) -> Presence;

    /// Deletes the data of a version, and then removes it from the index.
    ///
    /// # Errors
    /// Returns what the deletion waits for.
    async fn release(&self, snapshot: &ClusterSnapshot, id: &str) -> Result<(), String>;
}

/// The result of [`SnapshotHosts::take`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeStep {
    /// The copy goes on, with this progress.
    Waiting(String),
    /// The data is complete. The source's Pods stay stopped until the snapshot records its outcome.
    Complete {
        volumes: SnapshotVolumes,
        /// The UIDs of the claims whose content was copied.
        claims: Vec<String>,
    },
    /// The volumes cannot be copied, for this cause.
    Refused(String),
}

impl Controllers {
    /// Reconciles a ClusterSnapshot, because its source's Pods or its data have changed.
    pub fn reconcile_snapshot(&self, key: &ObjectKey) {
        self.cache::<State>().inspect(|cache| cache.queues.snapshots.add(key.clone()));
    }

    /// Caches the response to a write of a ClusterSnapshot.
    pub fn observe_snapshot(&self, snapshot: ClusterSnapshot) {
        self.cache::<State>().inspect(|cache| cache.apply_response(snapshot));
    }
}
