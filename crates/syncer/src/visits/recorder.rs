//! Records visits in the background, because a request can end before its write has succeeded.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use allotment_controllers::cluster_id;
use allotment_framework::ObjectKey;
use allotment_machinery::sync::IgnorePoison as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::observation::observe_cluster;
use crate::replica::VirtualClusters;

/// The time for which a visit is retried. It covers a restart of the controllers.
const RECORD_TIMEOUT: Duration = Duration::from_secs(30);
/// `VirtualClusters::report` limits the rate of the writes, so most retries only read the cache.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The tasks that record visits. They end when the last clone is dropped.
#[derive(Clone, Default)]
pub(super) struct Recorder {
    /// The clusters that have a task. Each has one, however many visitors it has.
    clusters: Arc<Mutex<BTreeSet<ObjectKey>>>,
    tasks: Arc<Mutex<JoinSet<()>>>,
}

/// The task of one cluster.
struct Recording {
    clusters: Arc<Mutex<BTreeSet<ObjectKey>>>,
    replica: Arc<VirtualClusters>,
    key: ObjectKey,
}

impl Recorder {
    /// Starts to record a visit, unless the cluster already has a task for that.
    pub(super) fn record(&self, replica: &Arc<VirtualClusters>, key: &ObjectKey) {
        let is_first = self.clusters.lock().ignore_poison().insert(key.clone());
        if !is_first {
            return;
        }
        let recording = Recording { clusters: self.clusters.clone(), replica: replica.clone(), key: key.clone() };
        let mut tasks = self.tasks.lock().ignore_poison();
        // The set keeps a finished task until it is joined.
        while tasks.try_join_next().is_some() {}
        tasks.spawn(recording.run());
    }
}

impl Recording {
    async fn run(self) {
        let deadline = Instant::now() + RECORD_TIMEOUT;
        while Instant::now() < deadline {
            if let Ok(observation) = observe_cluster(&self.replica, &self.key) {
                let Some(cluster) = observation.unreported else { return };
                if let Some(tenant) = self.replica.directory.tenant(&self.key, &cluster_id(&cluster)) {
                    self.replica.report(&tenant, &cluster).await;
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.clusters.lock().ignore_poison().remove(&self.key);
    }
}
