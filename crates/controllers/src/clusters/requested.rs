//! After a restart or a failover, puts the work that clients are waiting for ahead of the checks of existing objects.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::reasons::Verdict;
use allotment_api::requests::AccessRequest;
use tokio::time::timeout;

use crate::framework::{ObjectKey, error_chain};
use crate::requests::cache::RequestsCache;
use crate::runtimes::logical::LogicalRuntime;

/// A shorter backlog ends before a client would notice.
const MIN_BACKLOG: usize = 64;
/// How often the task checks whether the backlog has ended.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Moves the listed AccessRequests that are granted and unchanged into the backlog. Their next change takes them out.
pub(crate) async fn defer_granted_access(cache: Arc<RequestsCache>) {
    cache.barrier.wait().await;
    let state = cache.read();
    let is_settled = |access: &AccessRequest| {
        let is_granted = access.status.as_ref().is_some_and(|status| {
            status.status == Some(Verdict::Granted) && status.observed_generation == access.metadata.generation
        });
        is_granted && access.metadata.deletion_timestamp.is_none()
    };
    let settled = state.access.iter().filter(|(_, access)| is_settled(access));
    cache.queues.access.move_to_backlog(settled.map(|(key, _)| key.clone()).collect());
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
