//! The short-lived namespaces in which the platform tries a host. The syncer does not see them, because of their mark.

use allotment_framework::ObjectKey;
use allotment_store::Tenant;
use allotment_workloads::Kind;

use super::HostNamespace;
use crate::names::{NAMESPACE_PREFIX, PLATFORM, VirtualCluster, digest};

impl VirtualCluster {
    /// Returns the stand-in for a cluster that owns such a namespace. All with one `purpose` on a host share a mark.
    pub(crate) fn scratch(purpose: &str, platform: &str, host: &str, uid: String) -> Self {
        VirtualCluster {
            tenant: Tenant::logical(purpose),
            key: ObjectKey::cluster_wide(purpose),
            namespace: format!("{NAMESPACE_PREFIX}{purpose}-{}", digest(uid.as_bytes())),
            uid,
            platform: format!("{purpose}-{}", digest(format!("{platform}/{host}").as_bytes())),
            host: host.to_owned(),
        }
    }
}

impl HostNamespace<'_> {
    /// Deletes this scratch namespace, and those that earlier work with the same purpose has left.
    pub(crate) async fn delete_scratch(&self) -> kube::Result<()> {
        let selector = format!("labelSelector={PLATFORM}%3D{}", self.cluster.platform);
        for namespace in self.api.list_metadata(Kind::Namespace, "", &selector).await? {
            self.delete(Kind::Namespace, &namespace).await?;
        }
        Ok(())
    }
}
