//! Tells a stand-in for a kubelet when it has work.

use std::time::Duration;

use allotment_framework::watch_json;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use kube::Client;
use tokio::time::{sleep, timeout};

const COLLECTIONS: [&str; 2] = ["/api/v1/pods", "/api/v1/persistentvolumeclaims"];
/// The longest wait, after which the caller repeats a write that has failed.
const RESYNC_INTERVAL: Duration = Duration::from_secs(1);
/// Collects a burst of changes, and paces the retries while the host is unavailable.
const BATCH_INTERVAL: Duration = Duration::from_millis(25);

/// A watch of a host's Pods and claims. Polling them would take more CPU time than a typical test.
pub struct Changes(BoxStream<'static, bool>);

impl Changes {
    pub fn watch(host: &Client) -> Self {
        let watches = COLLECTIONS.map(|path| watch_json(host.clone(), path, Default::default()));
        Changes(stream::select_all(watches).map(|event| event.is_ok()).boxed())
    }

    /// Returns after a Pod or a claim may have changed.
    pub async fn wait(&mut self) {
        let _ = timeout(RESYNC_INTERVAL, self.0.next()).await;
        sleep(BATCH_INTERVAL).await;

        // The caller lists everything next, which covers the events that have arrived.
        while self.0.next().now_or_never() == Some(Some(true)) {}
    }
}
