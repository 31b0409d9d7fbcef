//! Tells the syncer which Cluster a virtual cluster belongs to.

use std::sync::Weak;
use std::sync::{Arc, OnceLock};

use allotment_apiserver::server::{ApiServer, WeakApiServer};
use allotment_controllers::providers::ClusterContext;
use allotment_framework::ObjectKey;
use allotment_store::Tenant;
use allotment_syncer::Directory;
use kube::Client;

use crate::cluster_index::ClusterIndex;
use crate::controllers::CurrentControllers;

pub(crate) struct ClusterDirectory {
    index: Arc<ClusterIndex>,
    pub(crate) controllers: CurrentControllers,
    pub(crate) platform: OnceLock<Client>,
}

/// The logical clusters of this replica, for the admission of the platform's own objects.
#[derive(Clone)]
pub(crate) struct ServedClusters(pub(crate) WeakApiServer, pub(crate) Weak<ClusterDirectory>);

impl ServedClusters {
    pub(crate) fn find(&self, cluster: &ObjectKey, uid: &str) -> Option<(ApiServer, Tenant)> {
        self.0.upgrade().zip(self.1.upgrade()?.tenant(cluster, uid))
    }
}

impl ClusterDirectory {
    pub(crate) fn new(index: Arc<ClusterIndex>) -> Self {
        ClusterDirectory { index, controllers: CurrentControllers::default(), platform: OnceLock::new() }
    }
}

impl Directory for ClusterDirectory {
    fn platform(&self) -> Option<Client> {
        self.platform.get().cloned()
    }

    fn controllers(&self) -> Option<Arc<allotment_controllers::Controllers>> {
        self.controllers.get()
    }

    fn is_synced(&self) -> bool {
        self.controllers.with_complete_index().is_some()
    }

    fn cluster(&self, tenant: &Tenant) -> Option<ClusterContext> {
        let (key, uid) = self.index.get(tenant.as_str())?;
        let cluster = self.controllers.get()?.cluster(&key)?;
        Some(ClusterContext::of(&cluster, None)).filter(|context| context.uid == uid)
    }

    fn tenant(&self, cluster: &ObjectKey, uid: &str) -> Option<Tenant> {
        self.index.id(cluster, uid).map(|id| Tenant::logical(&id))
    }
}
