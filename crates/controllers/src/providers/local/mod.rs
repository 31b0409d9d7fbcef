//! The `local` provider: each Cluster is a logical control plane in this process, ready within milliseconds.

mod versions;

use std::sync::Arc;

use allotment_api::names::LOCAL_FINALIZER;
use allotment_api::reasons::ClusterConditionReason;
use allotment_framework::ObjectKey;
use allotment_macros::async_impl;

use super::{
    AdminAccess, ClusterContext, Config, Health, IsManaged, LOCAL, OfferedProfile, Offers, Provider, ProviderError,
    Removal,
};
use crate::runtimes::logical::LogicalRuntime;

/// The traits of every local cluster.
const TRAITS: [&str; 2] = ["cluster.openmcp.cloud/workerless", "infrastructure/vendor/local"];

/// The provider `builtin:local`.
#[derive(Debug)]
pub struct Local {
    runtime: Arc<LogicalRuntime>,
}

impl Local {
    /// Creates a provider that hosts its clusters in `runtime`.
    pub fn new(runtime: Arc<LogicalRuntime>) -> Self {
        Local { runtime }
    }
}

#[async_impl]
impl Provider for Local {
    fn package(&self) -> &'static str {
        LOCAL
    }

    fn finalizer(&self) -> &'static str {
        LOCAL_FINALIZER
    }

    fn offers(&self, configs: &[Config]) -> Offers {
        let offer = |config: &Config| OfferedProfile {
            name: config.name.clone(),
            config: config.name.clone(),
            versions: versions::offered(),
            traits: TRAITS.map(str::to_owned).to_vec(),
            max_clusters: None,
            oidc: None,
        };
        Offers { profiles: configs.iter().map(offer).collect(), ..Offers::default() }
    }

    async fn ensure(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        let version = match versions::resolve(&context.version) {
            Ok(version) => version,
            // An existing cluster keeps running even if its version is no longer offered.
            Err(_) if !matches!(self.runtime.observe(context).await?, Health::Progressing { .. }) => {
                context.version.clone()
            }
            Err(message) => {
                return Ok(Health::Unhealthy { reason: ClusterConditionReason::VersionNotOffered, message });
            }
        };
        let resolved = ClusterContext { version, ..context.clone() };
        match self.runtime.ensure(&resolved).await? {
            Health::Healthy { version } if versions::is_upgrade(&version, &context.version) => {
                self.runtime.upgrade(&resolved).await
            }
            health => Ok(health),
        }
    }

    async fn observe(&self, context: &ClusterContext) -> Result<Health, ProviderError> {
        self.runtime.observe(context).await
    }

    async fn remove(&self, context: &ClusterContext) -> Result<Removal, ProviderError> {
        self.runtime.remove(context).await
    }

    fn served_clusters(&self) -> Vec<ObjectKey> {
        self.runtime.tenants().served_clusters()
    }

    async fn stop_orphans(&self, cluster: &ObjectKey, uid: Option<&str>) {
        self.runtime.tenants().stop_orphans(cluster, uid).await;
    }

    async fn remove_stray_records(&self, is_managed: &IsManaged<'_>) -> Result<(), ProviderError> {
        self.runtime.remove_stray_records(is_managed).await
    }

    fn keeps_prefixes(&self) -> bool {
        true
    }

    async fn admin_access(&self, context: &ClusterContext) -> Result<AdminAccess, ProviderError> {
        self.runtime.admin_access(context).await
    }
}
