//! Watches the data of snapshots on a host, and removes the data that no snapshot knows.
//!
//! The controller of a ClusterSnapshot deletes its data. Data without a snapshot comes from a restore or a
//! forced deletion. No current decision covers it, so it stays for [`RETENTION`], like the volumes of a missing cluster.

use std::time::Duration;

use allotment_api::requests::ClusterSnapshot;
use allotment_core::requests::RETENTION;
use allotment_core::snapshots::volumes::{DataIndex, is_needed};
use allotment_fields::Fields as _;
use allotment_framework::{Next, ObjectKey};
use allotment_machinery::time;
use allotment_workloads::{Kind, Object};
use tracing::{info, warn};

use super::kept_volumes::recorded_end;
use super::{Result, Syncer};
use crate::names::DELETE_AFTER;
use crate::snapshot_data::{DataRecord, data_namespace, find_missing_claim};
use crate::translate::remove_annotation;

/// No watch tells this host about a change of a ClusterSnapshot.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

impl Syncer {
    /// Returns the record of a version whose data the host is known to have completely.
    pub(crate) fn complete_snapshot_data(&self, id: &str) -> Option<DataRecord> {
        let name = data_namespace(&self.leader.replica.platform, id);
        let namespace = self.cache.get(Kind::Namespace, "", &name).filter(|it| !it.is_terminating())?;
        let record = DataRecord::of(&namespace).ok()??;
        let claims = self.cache.list(Kind::PersistentVolumeClaim, &name, usize::MAX);
        let is_complete = record.id == id && record.is_complete() && find_missing_claim(&record, &claims).is_none();
        is_complete.then_some(record)
    }

    /// Reconciles a namespace with the data of a snapshot. One with a damaged record stays.
    pub(super) async fn sweep_snapshot_data(&self, namespace: &Object) -> Result<Next> {
        let Ok(Some(record)) = DataRecord::of(namespace) else { return Ok(Next::Change) };
        let Some(key) = record.snapshot_key() else { return Ok(Next::Change) };
        let Some(controllers) = self.leader.controllers() else { return Ok(Next::After(CHECK_INTERVAL)) };
        controllers.reconcile_snapshot(&key);
        if namespace.is_terminating() {
            return Ok(Next::Change);
        }
        let cached = controllers.try_with_index(|state| state.cluster_snapshot(&key).cloned()).flatten();
        let is_known = cached.is_some_and(|it| self.is_known_to(&it, &record)) || self.is_known(&key, &record).await?;
        let mut desired = namespace.to_value();
        let now = self.leader.env.now();
        match self.retention_end(recorded_end(namespace)).await? {
            _ if is_known => remove_annotation(&mut desired, DELETE_AFTER),
            Some(end) if now < end => {}
            Some(_) => {
                self.connection.api.delete(Kind::Namespace, namespace, None).await?;
                info!(host = self.name, namespace = namespace.name(), snapshot = %key, "deleted a former snapshot's data");
                return Ok(Next::Change);
            }
            None => {
                let deadline = time::format(now + RETENTION);
                warn!(host = self.name, namespace = namespace.name(), snapshot = %key, deadline,
                    "keeping the data of a missing snapshot; to free it now, delete the namespace");
                desired.set_entry("metadata.annotations", DELETE_AFTER, deadline);
            }
        }
        if desired != **namespace {
            self.connection.api.update(Kind::Namespace, "", desired).await?;
        }
        Ok(Next::After(CHECK_INTERVAL))
    }

    /// Asks the API server, because the cache can lack a snapshot.
    async fn is_known(&self, key: &ObjectKey, record: &DataRecord) -> Result<bool> {
        let snapshots = kube::Api::<ClusterSnapshot>::namespaced(self.leader.platform.clone(), &key.namespace);
        Ok(snapshots.get_opt(&key.name).await?.is_some_and(|snapshot| self.is_known_to(&snapshot, record)))
    }

    fn is_known_to(&self, snapshot: &ClusterSnapshot, record: &DataRecord) -> bool {
        let Ok(index) = DataIndex::of(snapshot) else { return true };
        match index.versions.get(&record.id) {
            Some(entry) => entry.hosts().any(|host| host == self.name),
            // A restore can drop the index, which the snapshot's controller then rebuilds.
            None => is_needed(snapshot, &record.id),
        }
    }
}
