//! Reads the images that were loaded for a cluster, and reports the problems of the Pods that use them.

use allotment_api::requests::Cluster;
use allotment_core::loaded_images::LoadedImages;
use allotment_core::state::DamagedState;
use allotment_fields::Fields as _;
use allotment_machinery::json::Value;
use allotment_workloads::{Kind, Object};

use super::{Result, Scope};
use crate::connections::within_timeout;
use crate::translate::images;

impl Scope<'_> {
    /// Returns the images as the cache of Clusters has them.
    pub(super) fn cached_images(&self) -> std::result::Result<LoadedImages, DamagedState> {
        let cluster = self.syncer.leader.controllers().and_then(|controllers| controllers.cluster(&self.cluster.key));
        cluster.map_or_else(|| Ok(LoadedImages::default()), |cluster| LoadedImages::of(&cluster.metadata))
    }

    /// Returns the images for a new container. They include every load that has finished.
    pub(super) async fn current_images(&self) -> Result<std::result::Result<LoadedImages, DamagedState>> {
        // Only local nodes get loaded images. Other hosts are spared the request.
        if !self.has_local_nodes() {
            return Ok(self.cached_images());
        }
        let key = &self.cluster.key;
        let clusters = kube::Api::<Cluster>::namespaced(self.syncer.leader.platform.clone(), &key.namespace);
        let cluster = within_timeout(clusters.get(&key.name)).await?;
        Ok(LoadedImages::of(&cluster.metadata))
    }

    fn has_local_nodes(&self) -> bool {
        let Some(controllers) = self.syncer.leader.controllers() else { return false };
        let Some(host) = self.syncer.leader.cluster_of(&self.syncer.connection.config) else { return false };
        controllers.pools_of_cluster(&host).iter().any(|pool| pool.spec.template.source.local.is_some())
    }

    /// Completes the new status of a Pod with loaded images.
    pub(super) async fn restore_images(&self, status: &mut Value, pod: &Object, copy: &Object) {
        // A damaged record stops new containers, but not the status of those that run.
        let loaded = self.cached_images().unwrap_or_default();
        let warnings = images::restore(status, pod, copy, &loaded);
        if pod.field("status") == &*status {
            return;
        }
        for message in warnings {
            self.warn(Kind::Pod, pod, "LoadedImage", &message).await;
        }
    }
}
