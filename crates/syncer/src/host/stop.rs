//! Returns the routes of awake clusters to their Pods before the leader stops (docs/adr/visits.md#two-idle-times).

use std::time::Duration;

use allotment_controllers::Controllers;
use allotment_lifecycle::{Phase, ROUTE_DELAY, Record};
use allotment_machinery::sync::IgnorePoison as _;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::Hosts;
use crate::names::VirtualCluster;

/// With [`ROUTE_DELAY`], this takes half of the 30 seconds that a Pod has to stop.
const RETURN_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Hosts {
    /// Returns whether the platform is about to stop, and so would miss the next visit.
    pub(crate) fn is_stopping(&self) -> bool {
        self.state.lock().ignore_poison().is_stopping
    }

    fn needs_listener_while_awake(&self, controllers: &Controllers, cluster: &VirtualCluster) -> bool {
        let Some(record) = controllers.cluster(&cluster.key).and_then(|it| Record::of(&it).ok()) else { return false };
        if record.phase() != Phase::Awake {
            return false;
        }

        let routes = self.syncer(&cluster.host).map(|syncer| syncer.published_routes(cluster)).unwrap_or_default();
        record.listening_since().is_some() || routes.iter().any(|route| route.leads_to_listener)
    }

    pub(super) async fn hand_back_routes(&self) {
        let has_term_ended = self.tasks.stopping().is_cancelled();
        let Some(controllers) = self.leader.controllers().filter(|_| !has_term_ended) else { return };

        self.state.lock().ignore_poison().is_stopping = true;
        let mut clusters: Vec<_> = self.state.lock().ignore_poison().clusters.values().cloned().collect();
        clusters.retain(|cluster| self.needs_listener_while_awake(&controllers, cluster));
        if clusters.is_empty() {
            return;
        }

        info!(clusters = clusters.len(), "returning the routes of awake clusters to their Pods");
        for cluster in &clusters {
            controllers.reconcile_cluster(&cluster.key, Duration::ZERO);
        }
        let returned = async {
            while !clusters.is_empty() {
                sleep(POLL_INTERVAL).await;
                clusters.retain(|cluster| self.needs_listener_while_awake(&controllers, cluster));
            }
        };
        if timeout(RETURN_TIMEOUT, returned).await.is_err() {
            warn!(clusters = clusters.len(), "some routes have not returned, and fail until a platform runs again");
        }

        // The listener answers until the ingress controllers have applied the routes.
        sleep(ROUTE_DELAY).await;
    }
}
