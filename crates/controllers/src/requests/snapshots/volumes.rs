//! The steps of a snapshot that also holds the content of its source's claims (docs/adr/volumes.md#snapshot-data).

use std::time::Duration;

use allotment_api::names::FORCE_DELETE;
use allotment_api::requests::{Cluster, ClusterSnapshot};
use allotment_core::metadata::is_forced;
use allotment_core::requests::Filling;
use allotment_core::snapshots::Stored;
use allotment_core::snapshots::volumes::{DataIndex, Presence, is_needed, with_data, without_data};
use allotment_framework::{ObjectKey, without_worker};

use super::SnapshotController;
use crate::requests::snapshot_volumes::VolumeStep;
use crate::runtimes::logical::SnapshotRequest;

/// The interval at which a snapshot compares its data with the caches of the hosts, and its place with the policy.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl SnapshotController {
    /// Adds the source's volumes to `request` once they are copied. Until then, it returns the snapshot's state.
    pub(super) async fn take_volumes(
        &self,
        snapshot: &ClusterSnapshot,
        source: &Cluster,
        request: &mut SnapshotRequest,
    ) -> Option<Stored> {
        let Some(hosts) = &self.hosts else {
            return Some(Stored::Refused("this platform runs no virtual clusters; omit spec.withVolumes".to_owned()));
        };
        match without_worker(hosts.take(snapshot, &request.id, source)).await {
            VolumeStep::Waiting(progress) => Some(Stored::TakingVolumes(progress)),
            VolumeStep::Refused(cause) => Some(Stored::Refused(cause)),
            VolumeStep::Complete { volumes, claims } => {
                request.volumes = Some(volumes);
                request.copied_claims = claims;
                None
            }
        }
    }

    /// Completes the store's answer for the version `id` with the state of its data.
    pub(super) async fn observe_volumes(&self, snapshot: &ClusterSnapshot, id: &str, stored: Stored) -> Stored {
        let Stored::Present(content) = stored else { return stored };
        let Some(volumes) = &content.volumes else { return without_data(snapshot, id, content) };
        let presence = match &self.hosts {
            Some(hosts) => without_worker(hosts.observe(snapshot, id, volumes)).await,
            None => Presence::Unknown,
        };
        with_data(snapshot, content, presence)
    }

    /// Deletes the data that neither the snapshot nor a recent copy needs. Returns what the rest of it waits for.
    pub(super) async fn release_volumes(&self, key: &ObjectKey) -> Option<String> {
        let hosts = self.hosts.as_ref()?;
        let versions = DataIndex::known(&*self.cached(key)?).versions;
        let now = self.env.now();
        let mut obstacle = None;
        for (id, entry) in versions {
            // Each release changes the snapshot.
            let snapshot = self.cached(key)?;
            if is_needed(&snapshot, &id) {
                continue;
            }
            let keeps_data = |copy: &Cluster| Filling::keeps_data(copy, entry.reserved_bytes, now);
            let cause = if !is_forced(&snapshot.metadata) && self.has_copy(&id, keeps_data).await {
                Err("waiting a limited time for the copies whose claims are being filled".to_owned())
            } else {
                without_worker(hosts.release(&snapshot, &id)).await
            };
            if let Err(cause) = cause {
                obstacle = Some(format!("{cause}; to stop waiting, set the annotation {FORCE_DELETE}=true"));
            }
        }
        obstacle
    }
}
