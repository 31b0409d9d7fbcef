//! Keeps the volume of a deleted claim while a Pod holds it (docs/adr/volumes.md#deleted-claims).
//!
//! # Guarantees
//! - The host's claim is deleted only after a read of the store has shown no holder, whether or not the Pods run.
//! - No sleep or hold stops a Pod that is the last protection of a volume on the host.

use allotment_controllers::framework::ReconcileError;
use allotment_store::StoreError;
use allotment_workloads::{Kind, Object};

use super::state::ClusterState;
use super::{Result, Scope, Syncer, Work};
use crate::names::{Source, VirtualCluster};
use crate::translate::claim_deletion::{Stake, describe_loss, is_doomed, is_holder};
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
                "the claim is deleted, but keeps its data until Pod {} is deleted too; to save the data, take a \
                 snapshot with --with-volumes",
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

    /// Returns whether the host would erase a volume if a Pod lost its copy.
    pub(super) fn is_last_protection(&self, pod: &Object, copy: &Object) -> bool {
        !copy.is_terminating() && describe_loss(pod, &self.syncer.doomed_claims(&self.cluster.namespace)).is_some()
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
        if doomed.is_empty() {
            return Ok(None);
        }
        self.leader.replica.sources.find_map(&cluster.tenant, Kind::Pod, |pod| describe_loss(pod, &doomed)).await
    }

    fn doomed_claims(&self, namespace: &str) -> Vec<Object> {
        let texts = self.cache.texts(CLAIM, namespace, usize::MAX);
        let terminating = texts.iter().filter(|text| text.contains("\"deletionTimestamp\""));
        terminating.filter_map(|text| cache::parse(text)).filter(is_doomed).collect()
    }
}
