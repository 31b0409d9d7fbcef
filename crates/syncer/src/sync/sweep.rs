//! Removes the host namespaces of clusters that no longer exist, or have moved to another host.

use std::sync::Weak;
use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_controllers::framework::{Next, ObjectKey, ReconcileError, is_conflict};
use allotment_controllers::instance::read_instance;
use allotment_controllers::providers::ClusterContext;
use allotment_core::requests::{Move, RETENTION};
use allotment_machinery::json::Value;
use allotment_machinery::sync::IgnorePoison as _;
use allotment_machinery::time;
use allotment_workloads::{Fields as _, Kind, Object};
use http::Method;
use jiff::{SignedDuration, Timestamp};
use tracing::{debug, info, warn};

use super::state::ClusterState;
use super::{Result, Syncer};
use crate::cache::parse;
use crate::connections::REQUEST_TIMEOUT;
use crate::names::{CLUSTER, CLUSTER_ID, CLUSTER_UID, DELETE_AFTER, VirtualCluster};

const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The interval while a cluster moves. The move does not wait for a lost host.
const MOVE_INTERVAL: Duration = Duration::from_secs(1);

impl Syncer {
    /// Deletes the namespace of a cluster that has another host, or whose Cluster and data are both gone. Either alone
    /// can be missing after a partial restore.
    pub(super) async fn sweep(&self, name: &str) -> Result<Next> {
        let namespace = self.cache.get(Kind::Namespace, "", name).filter(|namespace| !namespace.is_terminating());
        let Some(namespace) = namespace else { return Ok(Next::Change) };
        let key = namespace.annotation(CLUSTER).and_then(ObjectKey::parse);
        let Some((key, id)) = key.zip(namespace.annotation(CLUSTER_ID)) else { return Ok(Next::Change) };
        let cluster =
            kube::Api::<Cluster>::namespaced(self.leader.platform.clone(), &key.namespace).get_opt(&key.name).await?;
        let is_owner = |it: &Cluster| Some(&*ClusterContext::of(it, None).uid) == namespace.annotation(CLUSTER_UID);
        match cluster.filter(is_owner) {
            Some(cluster) if Move::of(&cluster).from.is_some() => return Ok(Next::After(MOVE_INTERVAL)),
            Some(cluster) if cluster.spec.cluster_provider_ref.profile != self.name => {}
            None if self.leader.tenants.is_absent(id).await.map_err(ReconcileError::other)? => {}
            _ => return Ok(Next::After(CHECK_INTERVAL)),
        }
        let recorded = namespace.annotation(DELETE_AFTER).and_then(|time| time.parse().ok());
        let deadline = self.retire(&namespace, &key, self.retention_end(recorded).await?).await?;
        Ok(deadline.map_or(Next::Change, |deadline| Next::After(self.leader.env.until(deadline))))
    }

    /// Ends the workloads of a cluster that moves to another host. Returns whether none of its Pods remains.
    pub(crate) async fn vacate(&self, cluster: &VirtualCluster) -> bool {
        let is_reconciling =
            |state: &Weak<ClusterState>| state.upgrade().is_some_and(|it| it.cluster.key == cluster.key);
        if !self.is_listed() || self.clusters.lock().ignore_poison().leaving.iter().any(is_reconciling) {
            return false;
        }
        let attempt = async {
            let namespace = self.connection.api.get(Kind::Namespace, "", &cluster.namespace).await?;
            if let Some(namespace) = namespace.filter(|it| cluster.owns(it) && !it.is_terminating()) {
                // A deadline from an earlier stay on this host does not count.
                let recorded = namespace.annotation(DELETE_AFTER).and_then(|time| time.parse().ok());
                let earliest = self.leader.env.now() + RETENTION - SignedDuration::from_hours(1);
                self.retire(&namespace, &cluster.key, recorded.filter(|end| *end > earliest)).await?;
            }
            let pods = self.connection.api.list_metadata(Kind::Pod, &cluster.namespace, "limit=1").await?;
            Result::Ok(pods.is_empty())
        };
        let result = tokio::time::timeout(REQUEST_TIMEOUT, attempt).await.map_err(ReconcileError::other).flatten();
        result.inspect_err(|error| debug!(host = self.name, %error, "failed to stop a cluster's Pods")).unwrap_or(false)
    }

    /// Deletes a namespace, or returns until when its volumes stay.
    async fn retire(
        &self,
        namespace: &Object,
        cluster: &ObjectKey,
        end: Option<Timestamp>,
    ) -> Result<Option<Timestamp>> {
        if let Some(deadline) = self.retain_volumes(namespace, cluster, end).await? {
            return Ok(Some(deadline));
        }
        match self.connection.api.delete(Kind::Namespace, namespace, None).await {
            Err(error) if is_conflict(&error) => {}
            result => result?,
        }
        info!(host = self.name, namespace = namespace.name(), %cluster, "deleted the namespace of a former Cluster");
        Ok(None)
    }

    /// Describes the namespaces and claims that the host keeps until a deadline.
    pub(crate) fn kept_volumes(&self) -> Vec<String> {
        let deadline = |it: &Object| it.annotation(DELETE_AFTER).filter(|_| !it.is_terminating()).map(str::to_owned);
        let mut kept = Vec::new();
        for namespace in self.cache.list(Kind::Namespace, "", usize::MAX) {
            let (name, cluster) = (namespace.name(), namespace.annotation(CLUSTER).unwrap_or_default());
            if let Some(end) = deadline(&namespace) {
                kept.push(format!("namespace {name} of Cluster {cluster} until {end}"));
                continue;
            }
            let claims = self.cache.texts(Kind::PersistentVolumeClaim, name, usize::MAX);
            for claim in claims.iter().filter(|text| text.contains(DELETE_AFTER)).filter_map(|text| parse(text)) {
                let describe = |end| format!("claim {name}/{} of Cluster {cluster} until {end}", claim.name());
                kept.extend(deadline(&claim).map(describe));
            }
        }
        kept
    }

    /// Returns the end of a retention on the host, which a takeover can postpone.
    pub(super) async fn retention_end(&self, recorded: Option<Timestamp>) -> Result<Option<Timestamp>> {
        let now = self.leader.env.now();
        let Some(passed) = recorded.filter(|end| *end <= now) else { return Ok(recorded) };
        Ok(Some(read_instance(&self.leader.platform).await?.retention_end(passed, now)))
    }

    /// Stops the workloads in a namespace that has volumes, and returns until when it must stay.
    async fn retain_volumes(
        &self,
        namespace: &Object,
        cluster: &ObjectKey,
        end: Option<Timestamp>,
    ) -> Result<Option<Timestamp>> {
        let (api, name, now) = (&self.connection.api, namespace.name(), self.leader.env.now());
        let active = |kind| self.cache.list(kind, name, usize::MAX).into_iter().filter(|it| !it.is_terminating());
        let recorded = namespace.annotation(DELETE_AFTER).and_then(|time| time.parse().ok());
        let deadline = end.unwrap_or(now + RETENTION);
        // The cache of a host that has just returned can lack a claim.
        let path = Kind::PersistentVolumeClaim.path(name, "");
        let is_kept = |claim: &Value| claim.has("spec.volumeName") && !claim.has("metadata.deletionTimestamp");
        if deadline <= now || !api.send(Method::GET, &path, None).await?.list("items").iter().any(is_kept) {
            return Ok(None);
        }
        for kind in [Kind::HTTPRoute, Kind::Ingress, Kind::Pod, Kind::Service] {
            for object in active(kind) {
                api.delete(kind, &object, None).await?;
            }
        }
        if recorded != Some(deadline) {
            let mut marked = namespace.to_value();
            marked.set_entry("metadata.annotations", DELETE_AFTER, time::format(deadline));
            api.update(Kind::Namespace, "", marked).await?;
            warn!(host = self.name, namespace = name, %cluster, %deadline,
                "keeping the volumes of a missing or moved Cluster until the deadline; to free them now, delete the namespace");
        }
        Ok(Some(deadline))
    }
}
