//! After a restart or a failover, puts the work that clients are waiting for ahead of the checks of existing objects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::reasons::Verdict;
use allotment_api::requests::AccessRequest;
use allotment_core::access::standby::due_revocation;
use allotment_framework::{Env, ObjectKey, error_chain};
use jiff::Timestamp;
use tokio::time::timeout;

use crate::requests::cache::RequestsCache;
use crate::runtimes::logical::LogicalRuntime;

/// A shorter backlog ends before a client would notice.
const MIN_BACKLOG: usize = 64;
/// How often the task checks whether the backlog has ended.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Limits how long the search for revocations keeps the watches from updating the cache.
const MAX_CHECKS_PER_LOCK: usize = 256;

/// Moves the listed AccessRequests that are granted and unchanged into the backlog. Their next change takes them out.
///
/// The status does not show a revocation that no leader has seen, so such requests then return to the queue.
pub(crate) async fn defer_granted_access(cache: Arc<RequestsCache>, env: Env) {
    cache.barrier.wait().await;
    let deferred = defer_settled(&cache);
    for keys in deferred.chunks(MAX_CHECKS_PER_LOCK) {
        enqueue_revoked(&cache, keys, env.now());
        tokio::task::yield_now().await;
    }
}

fn defer_settled(cache: &RequestsCache) -> Vec<ObjectKey> {
    let state = cache.read();
    let is_settled = |access: &AccessRequest| {
        let is_granted = access.status.as_ref().is_some_and(|status| {
            status.status == Some(Verdict::Granted) && status.observed_generation == access.metadata.generation
        });
        is_granted && access.metadata.deletion_timestamp.is_none()
    };
    let settled = state.access.iter().filter(|(_, access)| is_settled(access));
    let keys: Vec<ObjectKey> = settled.map(|(key, _)| key.clone()).collect();
    cache.queues.access.move_to_backlog(keys.clone());
    keys
}

fn enqueue_revoked(cache: &RequestsCache, keys: &[ObjectKey], now: Timestamp) {
    let state = cache.read();
    for key in keys {
        let Some(access) = state.access.get(key) else { continue };
        if due_revocation(&state.index, access, now).is_some() {
            cache.queues.access.add(key.clone());
        }
    }
}

/// Moves the Cluster of each requested tenant out of the provisioning backlog, until that backlog is short.
pub(crate) async fn serve_requested_first(cache: Arc<RequestsCache>, runtime: Arc<LogicalRuntime>) {
    cache.barrier.wait().await;
    let queue = &cache.queues.provisioning;
    let mut clusters: Option<BTreeMap<String, ObjectKey>> = None;
    while queue.backlog_len() >= MIN_BACKLOG {
        let Ok(requested) = timeout(CHECK_INTERVAL, runtime.tenants().next_requested()).await else { continue };
        let clusters = match &mut clusters {
            Some(clusters) => clusters,
            None => match runtime.clusters_by_tenant().await {
                Ok(listed) => clusters.insert(listed),
                Err(error) => {
                    let error = error_chain(&error);
                    return tracing::warn!(error, "failed to list the logical clusters, so they start in name order");
                }
            },
        };
        requested.iter().filter_map(|id| clusters.remove(id)).for_each(|key| queue.add(key));
    }
}

#[cfg(test)]
mod tests {
    use allotment_api::names::LIVE_IN;
    use kube::runtime::watcher::Event;
    use serde_json::json;

    use super::*;
    use allotment_framework::fixed_env;

    #[tokio::test]
    async fn revoked_access_does_not_wait_in_the_backlog() {
        let cache = Arc::<RequestsCache>::default();
        // The ClusterRequest does not exist, which matters only to access that is active in a cluster.
        for (name, annotations) in [("inactive", json!({})), ("revoked", json!({LIVE_IN: "c"}))] {
            let access = json!({"metadata": {"namespace": "team", "name": name, "uid": name, "annotations": annotations},
                "spec": {"requestRef": {"name": "deleted"}, "permissions": []}, "status": {"status": "Granted"}});
            cache.apply_event(Event::Apply(serde_json::from_value::<AccessRequest>(access).unwrap()));
        }
        defer_granted_access(cache.clone(), fixed_env()).await;
        assert_eq!(cache.queues.access.backlog_len(), 1);
        assert_eq!(cache.queues.access.take().await.name, "revoked");
    }
}
