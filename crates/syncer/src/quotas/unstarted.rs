//! Finds the data of the clusters that count against a team's quota, but that this replica does not serve.
//!
//! After a restart on the embedded store, the clusters start one by one, and the first ones already accept writes.

use std::sync::Arc;

use allotment_api::hosts::HostConfigSpec;
use allotment_api::requests::Cluster;
use allotment_controllers::cluster_id;
use allotment_controllers::runtimes::logical::read_tenant_id;
use allotment_core::requests::RequestIndex;
use allotment_framework::ObjectKey;
use allotment_store::{StoreError, Tenant};
use kube::Client;
use tracing::debug;

use crate::replica::ledger::Account;

/// A cluster that has data, but that this replica has not started yet.
pub(super) struct UnstartedCluster {
    key: ObjectKey,
    id: String,
    host: Arc<HostConfigSpec>,
}

impl UnstartedCluster {
    pub(super) fn new(index: &RequestIndex, key: &ObjectKey, cluster: &Cluster) -> Self {
        let host = index.host_spec(&cluster.spec.cluster_provider_ref.profile).unwrap_or_default();
        UnstartedCluster { key: key.clone(), id: cluster_id(cluster), host }
    }

    /// Reads the cluster's account from the platform API. Returns `None` if its control plane has been deleted.
    pub(super) async fn read_account(&self, platform: Option<Client>) -> Result<Option<Account>, StoreError> {
        let unknown = || StoreError::Unavailable { reason: "another cluster of the team has not started yet".into() };
        let platform = platform.ok_or_else(unknown)?;
        match read_tenant_id(platform, &self.key, &self.id).await {
            Ok(id) => Ok(id.map(|id| Account { tenant: Tenant::logical(&id), host: self.host.clone() })),
            Err(error) => {
                debug!(cluster = %self.key, %error, "failed to read the record of a cluster that has not started");
                Err(unknown())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use allotment_api::names::CLUSTER_UID;
    use k8s_openapi::ByteString;
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    /// Returns a client whose mock server answers each read with a record of the Cluster `n/a`.
    fn platform() -> Client {
        let service = tower::service_fn(|request: http::Request<Body>| async move {
            let name = request.uri().path().rsplit('/').next().unwrap_or_default();
            let annotations = json!({"cluster.openmcp.cloud/cluster": "n/a"});
            let metadata = json!({"name": name, "labels": {CLUSTER_UID: "u"}, "annotations": annotations});
            let data = json!({"tenant": ByteString(b"v-1".to_vec())});
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data});
            http::Response::builder().body(Body::from(secret.to_string().into_bytes()))
        });
        Client::new(service, "default")
    }

    #[tokio::test]
    async fn finds_the_data_only_through_the_clusters_own_record() {
        for (name, expected) in [("a", Some("v-1")), ("copy", None)] {
            let cluster = UnstartedCluster { key: ObjectKey::new("n", name), id: "u".to_owned(), host: Arc::default() };
            let account = cluster.read_account(Some(platform())).await.expect("a response");
            assert_eq!(account.as_ref().map(|account| account.tenant.as_str()), expected, "{name}");
            assert!(cluster.read_account(None).await.is_err());
        }
    }
}
