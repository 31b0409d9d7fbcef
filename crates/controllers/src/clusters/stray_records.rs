//! Removes the provider records that no reconcile would find, because their Cluster was deleted before a crash.

use std::sync::Arc;
use std::time::Duration;

use allotment_framework::ObjectKey;
use kube::ResourceExt;

use crate::moved::has_cluster_id;
use crate::providers::ProviderRegistry;
use crate::requests::cache::RequestsCache;

/// A stray record does no harm, so a retry is not urgent.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Lets each built-in provider remove its stray records once.
pub(crate) async fn remove_stray_records(cache: Arc<RequestsCache>, providers: Arc<ProviderRegistry>) {
    cache.barrier.wait().await;
    for provider in providers.built_in() {
        let is_managed = |key: &ObjectKey, uid: &str| {
            cache.read().clusters.get(key).is_some_and(|cluster| {
                has_cluster_id(cluster, uid)
                    && cluster.finalizers().iter().any(|finalizer| finalizer == provider.finalizer())
            })
        };
        while let Err(error) = provider.remove_stray_records(&is_managed).await {
            tracing::warn!(provider = provider.package(), %error, "failed to remove stray records, retrying");
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
