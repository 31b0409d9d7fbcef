//! Removes the host namespaces of clusters that no longer exist, or have moved to another host.

use std::sync::Weak;
use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_controllers::providers::ClusterContext;
use allotment_core::requests::RETENTION;
use allotment_framework::{Next, ObjectKey, ReconcileError, is_conflict};
use allotment_lifecycle::Whereabouts;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_workloads::{Kind, Object, is_finished};
use jiff::{SignedDuration, Timestamp};
use tracing::{debug, info};

use super::kept_volumes::{Age, Retention, recorded_end};
use super::state::ClusterState;
use super::{Result, Syncer};
use crate::api::Api;
use crate::connections::{REQUEST_TIMEOUT, within_timeout};
use crate::names::{CLUSTER, CLUSTER_ID, CLUSTER_UID, VirtualCluster};
use crate::snapshot_data::DATA_RECORD;

const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The interval while a cluster moves. The move does not wait for a lost host.
const MOVE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval while a move fills the namespace. The move may end without telling this host.
const ARRIVAL_INTERVAL: Duration = Duration::from_secs(10);

impl Syncer {
    /// Deletes the namespace of a cluster that has another host, or whose Cluster and data are both gone. Either alone
    /// can be missing after a partial restore.
    pub(super) async fn sweep(&self, name: &str) -> Result<Next> {
        let Some(namespace) = self.cache.get(Kind::Namespace, "", name) else { return Ok(Next::Change) };
        if namespace.annotation(DATA_RECORD).is_some() {
            return self.sweep_snapshot_data(&namespace).await;
        }
        if namespace.is_terminating() {
            return Ok(Next::Change);
        }
        let key = namespace.annotation(CLUSTER).and_then(ObjectKey::parse);
        let Some((key, id)) = key.zip(namespace.annotation(CLUSTER_ID)) else { return Ok(Next::Change) };
        // A claim that is known before the Cluster is read cannot belong to a later move.
        let incoming = self.incoming_claims(name);
        let cluster =
            kube::Api::<Cluster>::namespaced(self.leader.platform.clone(), &key.namespace).get_opt(&key.name).await?;
        let is_owner = |it: &Cluster| Some(&*ClusterContext::of(it, None).uid) == namespace.annotation(CLUSTER_UID);
        let end = self.retention_end(recorded_end(&namespace)).await?;
        let retention = match cluster.filter(is_owner) {
            // With a damaged record, the move may be unfinished.
            Some(cluster) if !Whereabouts::of(&cluster).is_ok_and(|hosts| hosts.origin.is_none()) => {
                return Ok(Next::After(MOVE_INTERVAL));
            }
            Some(cluster) if Whereabouts::known(&cluster).destination.as_ref() == Some(&self.name) => {
                return Ok(Next::After(ARRIVAL_INTERVAL));
            }
            Some(cluster) if cluster.spec.cluster_provider_ref.profile != self.name => {
                Retention { end, has_moved: true, age: self.age_of(&namespace, &cluster, end).await? }
            }
            None if self.leader.tenants.is_absent(id).await.map_err(ReconcileError::other)? => {
                Retention { end, has_moved: false, age: Age::Older }
            }
            _ => return Ok(Next::After(CHECK_INTERVAL)),
        };
        self.delete_claims(&incoming).await?;
        let Some(deadline) = self.retire(&namespace, &key, retention).await? else { return Ok(Next::Change) };
        // No watch tells this host when the cluster goes back to older volumes.
        let remaining = self.leader.env.until(deadline);
        Ok(Next::After(if retention.has_moved { remaining.min(CHECK_INTERVAL) } else { remaining }))
    }

    /// Returns the Pods of a cluster that moves to another host, once no reconcile can create another.
    pub(crate) async fn observe_departure(&self, cluster: &VirtualCluster) -> Option<Vec<Object>> {
        let is_reconciling =
            |state: &Weak<ClusterState>| state.upgrade().is_some_and(|it| it.cluster.key == cluster.key);
        if !self.is_listed() || self.clusters.lock().ignore_poison().leaving.iter().any(is_reconciling) {
            return None;
        }
        self.list_live(Kind::Pod, cluster).await
    }

    /// Starts to end the workloads of a cluster that moves to another host. Returns whether the host has accepted that.
    /// The results of the finished `copies` must have been recorded.
    pub(crate) async fn vacate(&self, cluster: &VirtualCluster, copies: &[Object]) -> bool {
        let attempt = async {
            let mut awaits_results = false;
            for copy in copies.iter().filter(|copy| !is_finished(copy)) {
                awaits_results |= self.end_copy(copy).await?.is_some();
            }
            if awaits_results {
                return Ok(());
            }
            let namespace = self.connection.api.get(Kind::Namespace, "", &cluster.namespace).await?;
            if let Some(namespace) = namespace.filter(|it| cluster.owns(it) && !it.is_terminating()) {
                // A deadline from an earlier stay on this host does not count.
                let earliest = self.leader.env.now() + RETENTION - SignedDuration::from_hours(1);
                let end = recorded_end(&namespace).filter(|end| *end > earliest);
                self.retire(&namespace, &cluster.key, Retention { end, has_moved: true, age: Age::Older }).await?;
            }
            Result::Ok(())
        };
        let result = tokio::time::timeout(REQUEST_TIMEOUT, attempt).await.map_err(ReconcileError::other).flatten();
        result.inspect_err(|error| debug!(host = self.name, %error, "failed to stop a cluster's Pods")).is_ok()
    }

    /// Returns a cluster's objects from the host itself, or `None` if that does not respond.
    pub(crate) async fn list_live(&self, kind: Kind, cluster: &VirtualCluster) -> Option<Vec<Object>> {
        let mut objects = list(&self.connection.api, kind, &cluster.namespace).await.ok()?;
        objects.retain(|object| cluster.owns(object));
        Some(objects)
    }

    /// Deletes a namespace, or returns until when its volumes stay.
    async fn retire(&self, namespace: &Object, cluster: &ObjectKey, retention: Retention) -> Result<Option<Timestamp>> {
        if let Some(deadline) = self.retain_volumes(namespace, cluster, retention).await? {
            return Ok(Some(deadline));
        }
        match self.connection.api.delete(Kind::Namespace, namespace, None).await {
            Err(error) if is_conflict(&error) => {}
            result => result?,
        }
        info!(host = self.name, namespace = namespace.name(), %cluster, "deleted the namespace of a former Cluster");
        Ok(None)
    }
}

/// Lists objects on a host. The cache of a host that has just returned can lack some.
pub(super) async fn list(api: &Api, kind: Kind, namespace: &str) -> kube::Result<Vec<Object>> {
    within_timeout(api.list(kind, namespace)).await
}
