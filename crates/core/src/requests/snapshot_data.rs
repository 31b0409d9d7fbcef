//! The effects of the data of ClusterSnapshots on clusters, hosts and quotas (docs/adr/volumes.md#snapshot-data).

use std::sync::Arc;

use allotment_api::requests::{Cluster, ClusterSnapshot};
use allotment_lifecycle::{SnapshotId, SnapshotRequest};

use super::index::RequestIndex;
use crate::metadata::annotation;
use crate::snapshots::signatures::take_message;
use crate::snapshots::volumes::{DataEntry, DataIndex, holding_id, is_version_of};
use crate::write::ObjectKey;

impl RequestIndex {
    pub fn cluster_snapshot(&self, key: &ObjectKey) -> Option<&Arc<ClusterSnapshot>> {
        self.copies.snapshots.get(key)
    }

    /// Returns the holds that snapshots ask of a Cluster, in the order of their names.
    pub fn snapshot_holds(&self, cluster: &Cluster) -> Vec<SnapshotRequest> {
        let Some(tenant) = cluster.spec.tenants.iter().find(|tenant| !tenant.released) else { return Vec::new() };
        let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
        let mut requests = Vec::new();
        for (key, snapshot) in self.snapshots_in(&tenant.namespace) {
            if annotation(&snapshot.metadata, ClusterSnapshot::SOURCE_UID) != Some(uid) {
                continue;
            }
            let Some(id) = holding_id(snapshot) else { continue };
            // Only an author with full access to the cluster may stop its Pods.
            if self.is_signed(&snapshot.metadata, || take_message(&key.namespace, uid)) {
                let interrupts_jobs = snapshot.spec.interrupt_jobs;
                requests.push(SnapshotRequest { snapshot: SnapshotId { name: key.name.clone(), id }, interrupts_jobs });
            }
        }
        requests
    }

    /// Returns the storage that the snapshots of a namespace reserve on hosts, in bytes.
    pub fn snapshot_storage(&self, namespace: &str) -> i64 {
        let entries = self.snapshots_in(namespace).flat_map(|(_, it)| DataIndex::known(it).versions.into_values());
        entries.map(|entry| entry.reserved_bytes.max(0)).fold(0, i64::saturating_add)
    }

    /// Returns the snapshots that have data on a host, including terminating ones.
    pub fn snapshots_on_host<'a>(&'a self, host: &'a str) -> impl Iterator<Item = &'a ObjectKey> {
        let has_data = move |snapshot: &ClusterSnapshot| DataIndex::known(snapshot).hosts().any(|it| it == host);
        self.copies.snapshots.iter().filter(move |(_, snapshot)| has_data(snapshot)).map(|(key, _)| key)
    }

    /// Returns the place of the data with this ID.
    pub fn snapshot_data(&self, id: &str) -> Option<DataEntry> {
        let snapshot = self.copies.snapshots.values().find(|snapshot| is_version_of(snapshot, id))?;
        DataIndex::known(snapshot).versions.remove(id)
    }

    fn snapshots_in<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a ObjectKey, &'a Arc<ClusterSnapshot>)> {
        let from_first = self.copies.snapshots.range(ObjectKey::new(namespace, "")..);
        from_first.take_while(move |(key, _)| key.namespace == namespace)
    }
}
