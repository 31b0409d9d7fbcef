//! Gives admission and the controllers of other areas the dependents of an object.

use std::collections::BTreeSet;
use std::convert::identity;
use std::sync::Arc;

use allotment_api::hosts::HostConfig;
use allotment_api::names::PLANES_NAMESPACE;
use allotment_api::placement::Seed;
use allotment_api::requests::{Cluster, ClusterSnapshot};
use allotment_core::dependents::{Item, blocked_message, describe};
use allotment_core::metadata::{annotation, is_forced};
use allotment_framework::ObjectKey;
use kube::Client;
use kube::api::ObjectMeta;

use crate::area::{Controllers, Refresher, Registry};
use crate::contract::records;
use crate::requests::cache::{RequestsCache, State};

/// Maximum number of Clusters that are read again before a deletion is refused.
const MAX_CONFIRMED: usize = 10;

/// Returns the item for an object that a provider has created for a Cluster. Tenants cannot write its namespace.
pub fn part_of_cluster(metadata: &ObjectMeta) -> Option<Item> {
    let cluster = ObjectKey::parse(annotation(metadata, records::CLUSTER)?)?;
    (metadata.namespace.as_deref() == Some(PLANES_NAMESPACE)).then_some(Item::PartOf(cluster))
}

/// The check behind a finalizer, for deletions that admission has missed. Without the requests area, it blocks nothing.
pub(crate) struct DeletionGuard(Option<Arc<RequestsCache>>);

impl DeletionGuard {
    pub(crate) fn new(registry: &Registry) -> Self {
        DeletionGuard(registry.cache())
    }

    /// Returns why an object must stay, without any names. Nothing reports a change, so the caller polls.
    pub(crate) fn blocker(&self, item: &Item, metadata: &ObjectMeta) -> Option<String> {
        let cache = self.0.as_ref().filter(|_| !is_forced(metadata))?;
        if !cache.barrier.is_open() {
            return Some("waiting for the list of its dependents".to_owned());
        }
        let dependents = cache.read().index.dependents(item);
        (!dependents.is_empty()).then(|| blocked_message(&describe(&dependents, |_| false)))
    }

    /// Works like [`Self::blocker`] for a control plane or a NodePool.
    pub(crate) fn blocker_of_part(&self, metadata: &ObjectMeta) -> Option<String> {
        self.blocker(&part_of_cluster(metadata)?, metadata)
    }
}

impl Controllers {
    /// Returns whether the cache has a Cluster of this ClusterProvider.
    pub fn provider_has_clusters(&self, name: &str) -> bool {
        self.cache::<State>().is_some_and(|cache| cache.read().index.clusters_of_provider(name).next().is_some())
    }

    /// Returns the dependents of an object, under the names that their users know.
    ///
    /// # Errors
    /// Fails if it cannot confirm that they exist. The caller may have just deleted them.
    pub async fn dependents(&self, client: &Client, subject: &Item) -> kube::Result<BTreeSet<Item>> {
        let Some(cache) = self.cache::<State>() else { return Ok(BTreeSet::new()) };
        let refresher = Refresher { cache, client };
        let cached = cache.read().index.dependents(subject);
        for item in cached.iter().take(MAX_CONFIRMED) {
            match item {
                Item::Cluster(key) => refresher.refresh_object(key, identity::<Cluster>).await?,
                Item::Seed(name) => refresher.refresh_object(&ObjectKey::cluster_wide(name), identity::<Seed>).await?,
                Item::Snapshot(key) => refresher.refresh_object(key, identity::<ClusterSnapshot>).await?,
                _ => {}
            }
        }
        if cached.iter().any(|item| matches!(item, Item::Cluster(_) | Item::Snapshot(_))) {
            refresher.refresh_kind(None, identity::<HostConfig>).await?;
        }
        let snapshot = &cache.read().index;
        Ok(snapshot.dependents(subject).into_iter().map(|item| snapshot.as_requested(item)).collect())
    }
}
