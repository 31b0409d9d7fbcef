//! Takes the departures of UserBlocks and Projects to the logical clusters (docs/adr/access.md#names-in-role-bindings).

use std::collections::BTreeSet;
use std::sync::Arc;

use allotment_core::access::departures::{DepartureSource, Unbinding, recorded_departures};
use allotment_framework::{MAX_CONCURRENCY, Next, ObjectKey, Operation, Reconcile, ReconcileError};
use allotment_macros::async_impl;
use futures::StreamExt as _;
use kube::{Client, Resource};
use serde::de::DeserializeOwned;

use crate::area::{Cached, Executor};
use crate::providers::ProviderRegistry;
use crate::remote::departures::Unbinder;
use crate::requests::cache::{RequestsCache, State};

const MANAGER: &str = "allot-departures";

pub(crate) struct DeparturesController {
    executor: Executor<State>,
    cache: Arc<RequestsCache>,
    providers: Arc<ProviderRegistry>,
}

impl DeparturesController {
    pub(crate) fn new(client: Client, cache: Arc<RequestsCache>, providers: Arc<ProviderRegistry>) -> Self {
        let executor = Executor::new(client, MANAGER, cache.clone());
        DeparturesController { executor, cache, providers }
    }

    /// Applies or records an object's pending departures in each cluster, and then notes that in the object.
    async fn apply<K>(&self, key: &ObjectKey, source: &K) -> Result<(), ReconcileError>
    where
        K: DepartureSource + Cached<State> + Resource<DynamicType = ()> + DeserializeOwned,
    {
        let pending = source.pending_departures();
        if pending.is_empty() {
            return Ok(());
        }

        // One cluster's failure must not keep the names in the others.
        let plan = self.cache.read().index.plan_departures(&pending);
        let attempts = futures::stream::iter(plan).map(|(cluster, due)| self.unbind(cluster, due));
        let results: Vec<_> = attempts.buffer_unordered(MAX_CONCURRENCY).collect().await;
        results.into_iter().collect::<Result<(), _>>()?;

        self.executor.write::<K>(key, &Operation::Patch(source.mark_applied().into())).await?;
        Ok(())
    }

    async fn unbind(&self, cluster: ObjectKey, due: BTreeSet<Unbinding>) -> Result<(), ReconcileError> {
        let cluster = self.cache.read().clusters.get(&cluster).cloned();
        let Some(cluster) = cluster else { return Ok(()) };

        // Nobody gets a personal token for a cluster whose record is damaged, until its bindings have had a review.
        if recorded_departures(&cluster).is_err() {
            return Ok(());
        }

        let unbinder = Unbinder { cache: &self.cache, providers: &self.providers, executor: &self.executor };
        unbinder.apply_or_record(&cluster, &due).await.map(drop)
    }
}

#[async_impl]
impl Reconcile for DeparturesController {
    fn name(&self) -> &'static str {
        "departures"
    }

    async fn reconcile(&self, key: &ObjectKey) -> Result<Next, ReconcileError> {
        let block = self.cache.read().blocks.get(key).cloned();
        if let Some(block) = block {
            self.apply(key, &*block).await?;
        }

        let project = self.cache.read().project(key).cloned();
        if let Some(project) = project {
            self.apply(key, &*project).await?;
        }
        Ok(Next::Change)
    }
}
