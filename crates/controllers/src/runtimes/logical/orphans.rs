//! Finds and reattaches the logical clusters whose Cluster disappeared without its provider's cleanup.
//!
//! A new Cluster with the same name takes the former one's ID through [`MOVED_FROM`]. It then has the same record, data
//! and host namespace.

use std::collections::BTreeSet;

use allotment_api::requests::{Cluster, ClusterProviderRef};
use allotment_pki::PrivateKey;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde::Serialize;
use serde_json::json;

use super::record::{self, PAGE_SIZE, PLANES_NAMESPACE, SERVICE_ACCOUNT_KEY, SERVICE_ACCOUNT_PUBLIC_KEY};
use crate::contract::records::entry;
use crate::moved::{MOVED_FROM, cluster_id};

/// A logical cluster without a Cluster.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Orphan {
    /// The name of its record in `allot-planes`.
    pub id: String,
    /// The former Cluster's namespace.
    pub namespace: String,
    /// The former Cluster's name.
    pub name: String,
    /// The Kubernetes version that it reports.
    pub version: String,
    /// The time of its creation.
    pub created: Option<Timestamp>,
    /// The ID of its storage tenant.
    #[serde(skip)]
    pub tenant: String,
    #[serde(skip)]
    cluster_uid: String,
}

/// Lists the orphans.
///
/// # Errors
/// Fails if the records or the Clusters cannot be read.
pub async fn list(platform: &Client) -> Result<Vec<Orphan>, kube::Error> {
    let secrets = Api::<Secret>::namespaced(platform.clone(), PLANES_NAMESPACE);
    let (mut params, mut found) = (ListParams::default().labels(&record::selector()).limit(PAGE_SIZE), Vec::new());
    loop {
        let page = secrets.list(&params).await?;
        found.extend(page.items.iter().filter_map(Orphan::of));
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            break;
        }
    }
    // A Cluster is created before its record, so this order never reports a new one.
    let clusters = Api::<Cluster>::all(platform.clone()).list(&ListParams::default()).await?;
    let attached: BTreeSet<String> = clusters.iter().map(cluster_id).collect();
    found.retain(|orphan| !attached.contains(&orphan.cluster_uid));
    Ok(found)
}

impl Orphan {
    fn of(secret: &Secret) -> Option<Self> {
        let (cluster, uid) = record::owner(&secret.metadata)?;
        Some(Orphan {
            id: secret.name_any(),
            namespace: cluster.namespace,
            name: cluster.name,
            version: entry(secret, record::VERSION)?.to_owned(),
            created: secret.creation_timestamp().map(|time| time.0),
            tenant: entry(secret, record::TENANT)?.to_owned(),
            cluster_uid: uid.to_owned(),
        })
    }

    /// Replaces the key that signs tokens, because no revocation has reached the cluster while it was an orphan.
    ///
    /// # Errors
    /// Fails if the record cannot be written.
    pub async fn replace_token_key(&self, platform: &Client, key: &PrivateKey) -> Result<(), kube::Error> {
        let bytes = |pem: &str| ByteString(pem.as_bytes().to_vec());
        let (private, public) = (bytes(&key.to_pem()), bytes(&key.public_key().to_pem()));
        let patch = Patch::Merge(json!({"data": {SERVICE_ACCOUNT_KEY: private, SERVICE_ACCOUNT_PUBLIC_KEY: public}}));
        let secrets = Api::<Secret>::namespaced(platform.clone(), PLANES_NAMESPACE);
        secrets.patch(&self.id, &PatchParams::default(), &patch).await.map(drop)
    }

    /// Returns the Cluster that reattaches the data. It has no Purposes, so no request is placed on it.
    pub fn cluster(&self, profile: ClusterProviderRef) -> Cluster {
        let mut cluster = Cluster::new(&self.name, Default::default());
        cluster.metadata.namespace = Some(self.namespace.clone());
        cluster.annotations_mut().insert(MOVED_FROM.to_owned(), self.cluster_uid.clone());
        cluster.spec.cluster_provider_ref = profile;
        cluster.spec.kubernetes.version = Some(self.version.clone());
        cluster
    }
}
