//! Reports a Shoot in its Cluster's status. If the garden cannot say how the Shoot is, its API server does.

use allotment_api::requests::Cluster;
use allotment_core::providers::gardener::{ShootReport, is_health_unknown, is_version_confirmed, shoot_health};
use allotment_core::providers::served_version;
use allotment_core::requests::is_provisioned;
use allotment_framework::{ObjectKey, Operation, with_timeout};
use serde_json::Value;

use super::Gardener;
use crate::providers::{ClusterContext, Health, Provider as _};

impl Gardener {
    /// Returns the Cluster's health. Its version changes only when the garden or the API server confirms another one.
    pub(super) async fn health(&self, context: &ClusterContext, cluster: &Cluster, shoot: &Value) -> Health {
        let health = shoot_health(shoot, is_provisioned(cluster));
        if is_health_unknown(shoot) {
            return self.probe_health(context, cluster).await.unwrap_or(health);
        }

        match (health, reported_version(cluster)) {
            (Health::Healthy { version }, Some(previous)) if version != previous && !is_version_confirmed(shoot) => {
                Health::Healthy { version: self.probe_version(context).await.unwrap_or(previous) }
            }
            (health, _) => health,
        }
    }

    /// Returns the health of a Cluster that has been healthy, if its API server still responds.
    pub(super) async fn probe_health(&self, context: &ClusterContext, cluster: &Cluster) -> Option<Health> {
        let version = reported_version(cluster)?;
        self.probe_version(context).await?;
        Some(Health::Healthy { version })
    }

    pub(super) async fn write_report(&self, cluster: &Cluster, report: &ShootReport) -> kube::Result<()> {
        let Some(patch) = report.patch_for(cluster) else { return Ok(()) };

        let key = ObjectKey::of(&cluster.metadata);
        self.executor.write::<Cluster>(&key, &Operation::PatchStatus(patch.into())).await.map(drop)
    }

    async fn probe_version(&self, context: &ClusterContext) -> Option<String> {
        let client = self.admin_access(context).await.ok()?.client;
        served_version(&with_timeout(client.apiserver_version()).await.ok()?.git_version)
    }
}

fn reported_version(cluster: &Cluster) -> Option<String> {
    cluster.status.as_ref()?.kubernetes.as_ref()?.version.clone()
}
