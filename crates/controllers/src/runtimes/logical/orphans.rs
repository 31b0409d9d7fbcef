//! Finds and reattaches the logical clusters whose Cluster disappeared without its provider's cleanup.
//!
//! A new Cluster with the same name takes the former one's ID through [`MOVED_FROM`]. It then has the same record, data
//! and host namespace.
//!
//! The data of a NestedControlPlane is stored by its UID, so it can only be listed and deleted.

use std::collections::BTreeSet;

use allotment_api::requests::{Cluster, ClusterProviderRef};
use allotment_core::loaded_images::LOADED_IMAGES;
use allotment_pki::PrivateKey;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde::Serialize;
use serde_json::json;

use super::nested_orphans::{self, DELETE_DATA, ORPHAN};
use super::record::{self, PAGE_SIZE, PLANES_NAMESPACE, SERVICE_ACCOUNT_KEY, SERVICE_ACCOUNT_PUBLIC_KEY};
use crate::contract::records::entry;
use crate::moved::{MOVED_FROM, cluster_id};

/// A logical cluster without its Cluster or NestedControlPlane.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Orphan {
    /// The name of its record in `allot-planes`.
    pub id: String,
    /// Whether the former owner is a NestedControlPlane instead of a Cluster.
    pub nested: bool,
    /// The former owner's namespace.
    pub namespace: String,
    /// The former owner's name.
    pub name: String,
    /// The Kubernetes version that it reports. Empty if it is unknown.
    pub version: String,
    /// The creation time of its record.
    pub created: Option<Timestamp>,
    /// The ID of its storage tenant.
    #[serde(skip)]
    pub tenant: String,
    #[serde(skip)]
    cluster_uid: String,
    /// The former Cluster's annotation [`LOADED_IMAGES`].
    #[serde(skip)]
    loaded_images: Option<String>,
}

/// Lists the orphans.
///
/// # Errors
/// Fails if the records or the Clusters cannot be read.
pub async fn list(platform: &Client) -> Result<Vec<Orphan>, kube::Error> {
    let mut found = list_records(platform, &record::selector()).await?;
    // A Cluster is created before its record, so this order never reports a new one.
    let clusters = Api::<Cluster>::all(platform.clone()).list(&ListParams::default()).await?;
    let attached: BTreeSet<String> = clusters.iter().map(cluster_id).collect();
    found.retain(|orphan| !attached.contains(&orphan.cluster_uid));
    found.extend(list_records(platform, ORPHAN).await?);
    Ok(found)
}

async fn list_records(platform: &Client, selector: &str) -> Result<Vec<Orphan>, kube::Error> {
    let secrets = Api::<Secret>::namespaced(platform.clone(), PLANES_NAMESPACE);
    let mut params = ListParams::default().labels(selector).limit(PAGE_SIZE);
    let mut found = Vec::new();
    loop {
        let page = secrets.list(&params).await?;
        found.extend(page.items.iter().filter_map(Orphan::of));
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(found);
        }
    }
}

impl Orphan {
    fn of(secret: &Secret) -> Option<Self> {
        let plane = nested_orphans::owner(secret);
        let nested = plane.is_some();
        let (owner, uid) = plane.map(|key| (key, "")).or_else(|| record::owner(&secret.metadata))?;
        Some(Orphan {
            id: secret.name_any(),
            nested,
            namespace: owner.namespace,
            name: owner.name,
            version: record::version(secret)?.to_owned(),
            created: secret.creation_timestamp().map(|time| time.0),
            tenant: entry(secret, record::TENANT)?.to_owned(),
            cluster_uid: uid.to_owned(),
            loaded_images: secret.annotations().get(LOADED_IMAGES).cloned(),
        })
    }

    /// Replaces the key that signs tokens, because no revocation has reached the cluster while it was an orphan.
    ///
    /// # Errors
    /// Fails if the record cannot be written.
    pub async fn replace_token_key(&self, platform: &Client, key: &PrivateKey) -> Result<(), kube::Error> {
        let bytes = |pem: &str| ByteString(pem.as_bytes().to_vec());
        let private = bytes(&key.to_pem());
        let public = bytes(&key.public_key().to_pem());
        let patch = Patch::Merge(json!({"data": {SERVICE_ACCOUNT_KEY: private, SERVICE_ACCOUNT_PUBLIC_KEY: public}}));
        let secrets = Api::<Secret>::namespaced(platform.clone(), PLANES_NAMESPACE);
        secrets.patch(&self.id, &PatchParams::default(), &patch).await.map(drop)
    }

    /// Asks the control plane controller to delete a nested orphan. Returns the record, which is deleted last.
    ///
    /// # Errors
    /// Fails if the record cannot be written.
    pub async fn request_deletion(&self, platform: &Client) -> Result<Secret, kube::Error> {
        let patch = Patch::Merge(json!({"metadata": {"annotations": {DELETE_DATA: "true"}}}));
        let secrets = Api::<Secret>::namespaced(platform.clone(), PLANES_NAMESPACE);
        secrets.patch(&self.id, &PatchParams::default(), &patch).await
    }

    /// Returns the Cluster that reattaches the data. It has no Purposes, so no request is placed on it.
    pub fn cluster(&self, profile: ClusterProviderRef) -> Cluster {
        let mut cluster = Cluster::new(&self.name, Default::default());
        cluster.metadata.namespace = Some(self.namespace.clone());
        cluster.annotations_mut().insert(MOVED_FROM.to_owned(), self.cluster_uid.clone());
        if let Some(images) = &self.loaded_images {
            cluster.annotations_mut().insert(LOADED_IMAGES.to_owned(), images.clone());
        }
        cluster.spec.cluster_provider_ref = profile;
        cluster.spec.kubernetes.version = Some(self.version.clone());
        cluster
    }
}
