//! Tells the API server whether this process has filled its caches, and what it can serve until then
//! (docs/adr/operations.md#startup).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allotment_admission::signed_texts::ACCESS_REQUESTS;
use allotment_api::names::{GROUP, SYSTEM_NAMESPACE};
use allotment_api::requests::Cluster;
use allotment_apiserver::request::RequestInfo;
use allotment_apiserver::service::StartupCaches;
use allotment_macros::async_impl;
use allotment_store::Tenant;
use kube::Api;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::admission::owner_hosts::ACCESS_POLICIES;
use crate::blocks::USER_BLOCKS;
use crate::cluster_index::ClusterIndex;
use crate::directory::ClusterDirectory;
use crate::owners::sole_part;

const RBAC_GROUP: &str = "rbac.authorization.k8s.io";
const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The reads of Clusters that run at once. Requests cause them before they are authenticated.
const MAX_CONCURRENCY: usize = 16;

/// The progress of the first sync of this process.
pub(crate) struct Startup {
    index: Arc<ClusterIndex>,
    directory: Arc<ClusterDirectory>,
    /// On a shared store, cancelled once the index has all clusters.
    has_full_index: Option<CancellationToken>,
    have_synced: AtomicBool,
    /// Held by the one request that polls for all that wait.
    polling: Mutex<()>,
    lookups: Semaphore,
}

impl Startup {
    pub(crate) fn new(
        index: Arc<ClusterIndex>,
        directory: Arc<ClusterDirectory>,
        has_full_index: Option<CancellationToken>,
    ) -> Self {
        Startup {
            index,
            directory,
            has_full_index,
            have_synced: AtomicBool::new(false),
            polling: Mutex::new(()),
            lookups: Semaphore::new(MAX_CONCURRENCY),
        }
    }

    /// Reads the owner of a logical cluster from the platform API. In a shared Cluster, it depends on the user.
    async fn read_sole_owner(&self, id: &str) -> Option<String> {
        let key = self.index.served_cluster(id)?;
        let clusters = Api::<Cluster>::namespaced(self.directory.platform.get()?.clone(), &key.namespace);
        let _permit = self.lookups.acquire().await.ok()?;
        // After an error, the request waits for the caches.
        let cluster = clusters.get_opt(&key.name).await.ok()??;
        Some(sole_part(&cluster)?.owner)
    }
}

#[async_impl]
impl StartupCaches for Startup {
    fn have_synced(&self) -> bool {
        if self.have_synced.load(Ordering::Acquire) {
            return true;
        }
        let has_caches = self.directory.controllers.get().is_some_and(|controllers| controllers.is_synced());
        let has_full_index = self.has_full_index.as_ref().is_none_or(CancellationToken::is_cancelled);
        if !has_caches || !has_full_index {
            return false;
        }
        self.have_synced.store(true, Ordering::Release);
        true
    }

    async fn synced(&self) {
        let _polling = self.polling.lock().await;
        while !self.have_synced() {
            sleep(SYNC_POLL_INTERVAL).await;
        }
    }

    async fn look_up_party(&self, cluster: &Tenant) -> bool {
        let id = cluster.as_str();
        if self.index.share_owner(id).is_some() {
            return true;
        }
        let Some(owner) = self.read_sole_owner(id).await else { return false };
        self.index.set_share_owner(id, owner);
        true
    }

    fn is_revocation(&self, request: &RequestInfo) -> bool {
        let is_deletion = matches!(request.verb, "delete" | "deletecollection");
        match (request.group.as_str(), request.resource.as_str()) {
            // A team's block needs the caches, which show the owners of the team.
            (GROUP, USER_BLOCKS) => request.verb == "create" && request.namespace == SYSTEM_NAMESPACE,
            (GROUP, ACCESS_REQUESTS | ACCESS_POLICIES) | (RBAC_GROUP, _) => is_deletion,
            // Deleting a ClusterRequest ends access too, but only the caches show what depends on its cluster.
            _ => false,
        }
    }
}
