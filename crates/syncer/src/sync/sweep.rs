//! Removes the host namespaces of clusters that no longer exist.

use std::time::Duration;

use allotment_api::requests::Cluster;
use allotment_controllers::framework::{Next, ObjectKey, ReconcileError, is_conflict};
use allotment_controllers::instance::read_instance;
use allotment_controllers::providers::ClusterContext;
use allotment_core::requests::RETENTION;
use allotment_machinery::time;
use allotment_workloads::{Fields as _, Kind, Object};
use jiff::Timestamp;
use tracing::{info, warn};

use super::{Result, Syncer};
use crate::cache::parse;
use crate::names::{CLUSTER, CLUSTER_ID, CLUSTER_UID, DELETE_AFTER};

const CHECK_INTERVAL: Duration = Duration::from_secs(60);

impl Syncer {
    /// Deletes the namespace of a cluster that is not served, if both its Cluster and its data are gone. Either alone can
    /// be missing after a partial restore.
    pub(super) async fn sweep(&self, name: &str) -> Result<Next> {
        let namespace = self.cache.get(Kind::Namespace, "", name).filter(|namespace| !namespace.is_terminating());
        let Some(namespace) = namespace else { return Ok(Next::Change) };
        let key = namespace.annotation(CLUSTER).and_then(ObjectKey::parse);
        let Some((key, id)) = key.zip(namespace.annotation(CLUSTER_ID)) else { return Ok(Next::Change) };
        let cluster =
            kube::Api::<Cluster>::namespaced(self.leader.platform.clone(), &key.namespace).get_opt(&key.name).await?;
        let uid = cluster.map(|cluster| ClusterContext::of(&cluster, None).uid);
        if uid.as_deref() == namespace.annotation(CLUSTER_UID)
            || !self.leader.tenants.is_absent(id).await.map_err(ReconcileError::other)?
        {
            return Ok(Next::After(CHECK_INTERVAL));
        }
        if let Some(deadline) = self.retain_volumes(&namespace, &key).await? {
            return Ok(Next::After(self.leader.env.until(deadline)));
        }
        match self.connection.api.delete(Kind::Namespace, &namespace, None).await {
            Err(error) if is_conflict(&error) => {}
            result => result?,
        }
        info!(host = self.name, namespace = name, cluster = %key, "deleted the namespace of a deleted Cluster");
        Ok(Next::Change)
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
    async fn retain_volumes(&self, namespace: &Object, cluster: &ObjectKey) -> Result<Option<Timestamp>> {
        let (api, name, now) = (&self.connection.api, namespace.name(), self.leader.env.now());
        let active = |kind| self.cache.list(kind, name, usize::MAX).into_iter().filter(|it| !it.is_terminating());
        let recorded = namespace.annotation(DELETE_AFTER).and_then(|time| time.parse().ok());
        let deadline = self.retention_end(recorded).await?.unwrap_or(now + RETENTION);
        if deadline <= now || !active(Kind::PersistentVolumeClaim).any(|claim| claim.has("spec.volumeName")) {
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
                "keeping the volumes of a missing Cluster until the deadline; to free them now, delete the namespace");
        }
        Ok(Some(deadline))
    }
}
