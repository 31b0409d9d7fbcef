//! After a restart, serves the logical clusters that clients are waiting for ahead of the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use crate::framework::{ObjectKey, error_chain};
use crate::requests::cache::RequestsCache;
use crate::runtimes::logical::LogicalRuntime;

/// A shorter backlog ends before a client would notice.
const MIN_BACKLOG: usize = 64;
/// How often the task checks whether the backlog has ended.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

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
