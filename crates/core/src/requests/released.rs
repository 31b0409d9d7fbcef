//! Selects the released data that a team has asked to delete (docs/adr/shares.md#the-ledger).
//!
//! Released data counts toward its namespace's share of the storage for as long as it exists. The team has no access to
//! it any more, so it asks the platform to delete it, with an annotation on any of its ClusterRequests.

use std::collections::BTreeSet;

use allotment_api::requests::{Cluster, ClusterRequest, Tenant};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::cluster::stores_landscape;
use super::index::{RequestIndex, in_namespace, once_dedicated};
use crate::access::released::released_prefixes;
use crate::metadata::annotation;
use crate::write::ObjectKey;

/// The annotation with which a ClusterRequest asks for the deletion of everything that its namespace has released.
pub const DELETE_RELEASED: &str = "allotment.dev/delete-released";

/// The annotation with which a ClusterRequest waives the `idleGrace` of its own dedicated Cluster.
pub const SKIP_IDLE_GRACE: &str = "allotment.dev/skip-idle-grace";

/// The annotation that keeps that waiver on the released Cluster. It holds the request's UID.
pub(super) const IDLE_GRACE_WAIVED_BY: &str = "cluster.openmcp.cloud/idle-grace-waived-by";

/// Returns whether a request's dedicated Cluster is deleted as soon as it is idle, unless it is retained.
pub fn waives_idle_grace(request: &ClusterRequest) -> bool {
    annotation(&request.metadata, SKIP_IDLE_GRACE) == Some("true")
}

/// Returns whether a request asks for the deletion of released data. A terminating one does not, because the fate of
/// its own data would depend on timing.
pub fn asks_to_delete_released(request: &ClusterRequest) -> bool {
    annotation(&request.metadata, DELETE_RELEASED) == Some("true") && request.metadata.deletion_timestamp.is_none()
}

impl RequestIndex {
    /// Returns the Clusters that have a released tenant from this namespace. It scans all Clusters.
    pub fn clusters_released_by(&self, namespace: &str) -> Vec<ObjectKey> {
        let has_tenant = |cluster: &Cluster| {
            cluster.spec.tenants.iter().any(|tenant| tenant.released && tenant.namespace == namespace)
        };
        self.cluster_keys
            .by_provider
            .values()
            .flatten()
            .filter(|key| self.cluster(key).is_some_and(has_tenant))
            .cloned()
            .collect()
    }

    /// Returns the prefixes whose objects must be deleted from a shared Cluster.
    pub fn prefixes_to_delete(&self, cluster: &Cluster) -> BTreeSet<String> {
        if self.deleting_released.is_empty() || stores_landscape(cluster) {
            return BTreeSet::new();
        }
        // A restored request may have lost its annotation after the backup.
        let is_new = |metadata: &ObjectMeta| !self.is_restored(metadata.creation_timestamp.as_ref());
        let asks = |namespace: &str| {
            let mut requests = in_namespace(&self.deleting_released, namespace).filter_map(|key| self.request(key));
            requests.any(|request| is_new(&request.metadata) || is_new(&cluster.metadata))
        };
        let asked = cluster.spec.tenants.iter().filter(|tenant| tenant.released && asks(&tenant.namespace));
        &asked.map(|tenant| tenant.prefix.clone()).collect() & &released_prefixes(cluster)
    }

    /// Returns whether the former tenant of an unused dedicated Cluster has waived its `idleGrace`.
    pub(super) fn skips_idle_grace(&self, cluster: &Cluster) -> bool {
        let waived_by = annotation(&cluster.metadata, IDLE_GRACE_WAIVED_BY);
        let has_waived = |tenant: &Tenant| {
            waived_by == Some(tenant.request_uid.as_str()) || self.deletes_released(&tenant.namespace)
        };
        once_dedicated(cluster) && cluster.spec.tenants.iter().all(has_waived)
    }

    pub(super) fn deletes_released(&self, namespace: &str) -> bool {
        in_namespace(&self.deleting_released, namespace).next().is_some()
    }
}
