//! Keeps the volume of a deleted claim while a Pod holds it (docs/adr/volumes.md#deleted-claims).
//!
//! # Guarantees
//! - The host's claim is deleted only after a read of the store has shown no holder, whether or not the Pods run.
//! - No sleep or hold stops a Pod that is the last protection of a volume on the host, or that its Job may
//!   delete together with the last hold on a claim.

use allotment_framework::ReconcileError;
use allotment_store::{StoreError, Tenant};
use allotment_workloads::{Kind, Object};

use super::state::ClusterState;
use super::{Result, Scope, Syncer, Work};
use crate::names::{Source, VirtualCluster};
use crate::replica::Sources;
use crate::translate::claim_deletion::{
    Stake, describe_loss, describe_release, is_doomed, is_holder, may_vanish_when_stopped,
};
use crate::{cache, replica};

const CLAIM: Kind = Kind::PersistentVolumeClaim;

impl Scope<'_> {
    /// Postpones the deletion of a terminating claim if a Pod holds it, and returns whether one does.
    pub(super) async fn postpone_deletion(&self, claim: &Object, copy: Option<&Object>) -> Result<bool> {
        // Register first, so that a Pod's deletion during the search causes another reconcile.
        let source = Source::of(CLAIM, claim);
        self.state.memory().held_claims.insert(source.clone());
        let Some(holder) = self.find_holder(claim, Stake::of(claim, copy)).await? else {
            self.state.memory().held_claims.remove(&source);
            return Ok(false);
        };

        if !holder.is_terminating() {
            let message = format!(
                "the claim is deleted, but keeps its data until Pod {} is deleted too; to save the data, run `allot \
                 create snapshot --with-volumes`, or remove the claim's finalizers to undo the deletion",
                holder.name()
            );
            self.warn(CLAIM, claim, "DeletionPostponed", &message).await;
        }
        Ok(true)
    }

    /// Reads the Pods of a claim's namespace, with one of them parsed at a time.
    async fn find_holder(&self, claim: &Object, stake: Stake) -> Result<Option<Object>> {
        let sources = &self.syncer.leader.replica.sources;
        let entries = sources.entries(&self.cluster.tenant, Kind::Pod, Some(claim.namespace())).await;
        for entry in entries.map_err(ReconcileError::other)? {
            let body = entry.body();
            self.turn.spend(body.len()).await;
            if let Some(holder) = replica::parse(&body).filter(|pod| is_holder(pod, claim, stake)) {
                return Ok(Some(holder));
            }
        }
        Ok(None)
    }

    /// Returns whether a volume could be erased if a Pod lost its copy.
    pub(super) async fn is_last_protection(&self, pod: &Object, copy: &Object) -> Result<bool> {
        if copy.is_terminating() {
            return Ok(false);
        }
        if describe_loss(pod, &self.syncer.doomed_claims(&self.cluster.namespace)).is_some() {
            return Ok(true);
        }
        if !may_vanish_when_stopped(pod) {
            return Ok(false);
        }

        let sources = &self.syncer.leader.replica.sources;
        let deleted = sources.deleted_claims(&self.cluster.tenant).await.map_err(ReconcileError::other)?;
        Ok(describe_release(pod, &deleted).is_some())
    }
}

impl Syncer {
    /// Enqueues the claims that a Pod of this namespace may have held until its deletion.
    pub(super) fn enqueue_held_claims(&self, state: &ClusterState, namespace: &str) {
        let mut memory = state.memory();
        let claims: Vec<Source> = memory.held_claims.extract_if(.., |claim| claim.namespace == namespace).collect();
        drop(memory);

        for claim in claims {
            self.enqueue_as(state, &Work::Object(claim), true);
        }
    }

    /// Describes the data that a stop of a cluster's Pods would erase, according to the cache.
    pub(crate) async fn find_loss(&self, cluster: &VirtualCluster) -> std::result::Result<Option<String>, StoreError> {
        let doomed = self.doomed_claims(&cluster.namespace);
        self.leader.replica.sources.find_loss(&cluster.tenant, &doomed).await
    }

    fn doomed_claims(&self, namespace: &str) -> Vec<Object> {
        let texts = self.cache.texts(CLAIM, namespace, usize::MAX);
        let terminating = texts.iter().filter(|text| text.contains("\"deletionTimestamp\""));
        terminating.filter_map(|text| cache::parse(text)).filter(is_doomed).collect()
    }
}

impl Sources {
    /// Describes the data that a stop of a tenant's Pods could erase. `doomed` are claims on its host.
    pub(crate) async fn find_loss(
        &self,
        tenant: &Tenant,
        doomed: &[Object],
    ) -> std::result::Result<Option<String>, StoreError> {
        let deleted = self.deleted_claims(tenant).await?;
        if doomed.is_empty() && deleted.is_empty() {
            return Ok(None);
        }
        self.find_map(tenant, Kind::Pod, |pod| describe_loss(pod, doomed).or_else(|| describe_release(pod, &deleted)))
            .await
    }

    async fn deleted_claims(&self, tenant: &Tenant) -> std::result::Result<Vec<Object>, StoreError> {
        let entries = self.entries(tenant, CLAIM, None).await?;
        let claims = entries.iter().filter_map(|entry| replica::parse(&entry.body()));
        Ok(claims.filter(Object::is_terminating).collect())
    }
}
