//! Fills the claims of a copy from its snapshot's data (docs/adr/volumes.md#copies).
//!
//! # Guarantees
//! - A claim of the snapshot reaches the host through the same check as any other, but marked as filling.
//! - Only a claim with the UID that the snapshot has recorded gets data, and only until it has had a volume.
//! - No Pod but CoreDNS starts before the Cluster has lost its [`Filling`], which never returns.

use std::collections::BTreeMap;
use std::time::Duration;

use allotment_core::requests::{FILLING, Filling, copied_snapshot};
use allotment_fields::Fields as _;
use allotment_framework::{Next, ReconcileError};
use allotment_machinery::backoff::exponential;
use allotment_machinery::json::Value;
use allotment_volumes::{FILL, Failure, Fill, Place, Status, Transfer, is_unfilled};
use allotment_workloads::{Kind, Object};
use tokio::time::Instant;
use tracing::debug;

use super::{Result, Scope, Work};
use crate::names::{SOURCE_UID, Source, VirtualCluster};
use crate::replica::request_of;
use crate::snapshot_data::{DataStore, SnapshotData};
use crate::translate::volume_history::has_left_a_volume;
use crate::translate::{objects, remove_annotation};
use crate::views::Claim;

const CLAIM: Kind = Kind::PersistentVolumeClaim;
/// The shortest time between two reports of progress. Each report causes a reconcile.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The interval while the transfer waits for something that may pass without a change of the cluster.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(15);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(900);

/// The syncer's in-memory state for the filling of one copy.
#[derive(Clone, Default)]
pub(super) struct FillMemory {
    /// Whether this syncer has ended the filling. The cached Cluster can be behind.
    is_done: bool,
    /// Whether the transfer has passed its checks since its last failure.
    is_checked: bool,
    reported_at: Option<Instant>,
    failures: u32,
    /// When the failed transfer of these claims is repeated.
    retry: Option<(Instant, BTreeMap<String, Value>)>,
    /// The failure that was last reported on the waiting Pods.
    announced: Option<String>,
}

/// A copy whose claims are not filled.
struct Unfilled {
    /// The version of the snapshot.
    data_id: String,
    team: String,
    /// `None` if the annotation is damaged. The next report replaces it, because it holds nothing but a report.
    state: Option<Filling>,
}

/// A claim that has had no volume with data.
struct Candidate {
    claim: Object,
    is_on_host: bool,
}

/// The result of one reconcile.
enum Outcome {
    Filled,
    Reports(Filling),
    /// The last failure stands for this long.
    BacksOff(Duration),
}

/// Returns the ID of the transfer that fills a copy. A snapshot's data never changes, so it is the same on all hosts.
pub(super) fn transfer_id(cluster: &VirtualCluster) -> String {
    format!("copy/{}", cluster.uid)
}

impl Scope<'_> {
    /// Enqueues the filling, if the cluster needs it.
    pub(super) fn follow_filling(&self) {
        if self.unfilled().is_some() {
            self.enqueue(&Work::Filling);
        }
    }

    /// Returns why no Pod of the cluster may start yet.
    pub(super) fn describe_filling(&self) -> Option<String> {
        Some(match self.unfilled()?.state {
            Some(Filling::Failure(cause)) => format!("the snapshot's volumes were not copied: {cause}"),
            _ => "the Pod starts once the cluster's claims have the snapshot's data".to_owned(),
        })
    }

    /// Marks the new copy of a claim as filling, if the snapshot has data for it.
    pub(super) async fn mark_for_filling(&self, claim: &Object, copy: &mut Value) -> Result<()> {
        let Some(unfilled) = self.unfilled() else { return Ok(()) };
        if !may_be_filled(claim) {
            return Ok(());
        }
        // Without the snapshot's record, an empty volume could pass for the data.
        let data = self.find_data(&unfilled).await.map_err(ReconcileError::other)?;
        if has_data_for(&data, claim) {
            Fill::Filling { transfer: transfer_id(self.cluster) }.record_on(copy);
        }
        Ok(())
    }

    /// Gives up the filling of a claim that release 0.4 has bound. Pods may have written to it, so no fill may empty it.
    pub(super) async fn end_filling(&self, claim: &Object, copy: &Object) -> Result<Next> {
        let message = "an earlier release has used the claim before it had all of the snapshot's data, so files may be \
                       missing; for complete data, create the cluster again";
        self.try_warn(CLAIM, claim, "IncompleteVolume", message).await?;
        let mut released = copy.to_value();
        remove_annotation(&mut released, FILL);
        self.host.update(CLAIM, "", released).await?;
        Ok(Next::Change)
    }

    pub(super) async fn sync_filling(&self) -> Result<Next> {
        let Some(unfilled) = self.unfilled() else { return Ok(Next::Change) };
        self.announce(unfilled.state.as_ref());
        let mut candidates = Vec::new();
        for claim in self.list(CLAIM, None).await?.into_iter().filter(may_be_filled) {
            let copy = self.host.cached(CLAIM, &Source::of(CLAIM, &claim).copy_name());
            let is_own = |copy: &Object| copy.annotation(SOURCE_UID) == Some(claim.uid()) && !copy.is_terminating();
            let copy = copy.filter(is_own);
            if copy.as_deref().is_none_or(is_unfilled) {
                candidates.push(Candidate { claim, is_on_host: copy.is_some() });
            }
        }
        let state = match self.advance(&unfilled, &candidates).await {
            Ok(Outcome::Filled) => return self.finish_filling().await.map(|()| Next::Change),
            Ok(Outcome::BacksOff(delay)) => return Ok(Next::After(delay)),
            Ok(Outcome::Reports(state)) => state,
            Err(failure) if failure.is_transient => Filling::Progress(failure.message),
            Err(failure) => Filling::Failure(failure.message),
        };
        if unfilled.state.as_ref() == Some(&state) {
            return Ok(Next::After(RECHECK_INTERVAL));
        }
        let reported_at = self.state.memory().filling.reported_at;
        if let Filling::Failure(cause) = &state {
            for Candidate { claim, .. } in &candidates {
                self.warn(CLAIM, claim, "TransferFailed", &format!("the snapshot's volumes were not copied: {cause}"))
                    .await;
            }
        } else if let Some(remaining) = reported_at.and_then(|time| REPORT_INTERVAL.checked_sub(time.elapsed())) {
            return Ok(Next::After(remaining));
        }
        self.annotate_cluster(FILLING, Some(state.encode())).await?;
        self.state.memory().filling.reported_at = Some(Instant::now());
        Ok(Next::After(RECHECK_INTERVAL))
    }

    fn unfilled(&self) -> Option<Unfilled> {
        let cluster = self.cached_cluster()?;
        if !Filling::is_unfinished(&cluster) || self.state.memory().filling.is_done {
            return None;
        }
        Some(Unfilled {
            data_id: copied_snapshot(&cluster).unwrap_or_default().to_owned(),
            team: request_of(&cluster).map_or_else(|| self.cluster.key.namespace.clone(), |it| it.namespace),
            state: Filling::of(&cluster).ok().flatten(),
        })
    }

    async fn find_data(&self, unfilled: &Unfilled) -> std::result::Result<SnapshotData, Failure> {
        let leader = &self.syncer.leader;
        DataStore::new(leader.replica.clone(), leader.platform.clone()).find(&unfilled.data_id).await
    }

    /// Lets the waiting Pods report a failure, or its end.
    fn announce(&self, state: Option<&Filling>) {
        let failure = match state {
            Some(Filling::Failure(cause)) => Some(cause.clone()),
            _ => None,
        };
        let previous = std::mem::replace(&mut self.state.memory().filling.announced, failure.clone());
        if previous != failure {
            self.syncer.wake(self.state);
        }
    }

    async fn advance(&self, unfilled: &Unfilled, candidates: &[Candidate]) -> std::result::Result<Outcome, Failure> {
        // After a restore, all claims can be filled although the snapshot is gone.
        if candidates.is_empty() {
            return Ok(Outcome::Filled);
        }
        let data = self.find_data(unfilled).await?;
        let wanted: Vec<&Candidate> = candidates.iter().filter(|it| has_data_for(&data, &it.claim)).collect();
        if wanted.is_empty() {
            return Ok(Outcome::Filled);
        }
        if let Some(missing) = wanted.iter().find(|candidate| !candidate.is_on_host) {
            if self.has_foreign_default_class(&data, &missing.claim) {
                return self.replace_default_class(&missing.claim).await;
            }
            return Err(self.explain_missing_copy(&missing.claim).await);
        }
        let transfer = self.transfer(unfilled, &data, &wanted);
        let memory = self.state.memory().filling.clone();
        // Without the claim that has failed, the others may succeed at once.
        if let Some((time, failed)) = &memory.retry
            && *failed == transfer.targets
            && Instant::now() < *time
            && matches!(unfilled.state, Some(Filling::Failure(_)))
        {
            return Ok(Outcome::BacksOff(time.saturating_duration_since(Instant::now())));
        }
        let transfers = &self.syncer.leader.transfers;
        if !memory.is_checked {
            transfers.volumes.check(&transfer, None).await?;
            self.state.memory().filling.is_checked = true;
        }
        let queue = self.syncer.queue.clone();
        let key = Work::Filling.key(&self.cluster.namespace);
        Ok(Outcome::Reports(match transfers.drive(&transfer, move || queue.add(key.clone())) {
            Status::Waiting(cause) => Filling::Progress(format!("waiting for {cause}")),
            Status::Running(progress) => Filling::Progress(progress.to_string()),
            Status::Done(_) => return self.confirm_filled(&transfer).await,
            Status::Failed(failure) => {
                transfers.forget(&transfer.id).await;
                let delay = exponential(FIRST_RETRY_DELAY, MAX_RETRY_DELAY, memory.failures);
                let filling = &mut self.state.memory().filling;
                filling.retry = Some((Instant::now() + delay, transfer.targets));
                filling.failures = filling.failures.saturating_add(1);
                filling.is_checked = false;
                Filling::Failure(failure.message)
            }
        }))
    }

    /// Checks the claims of a finished transfer on the host itself, because one can have been replaced since.
    async fn confirm_filled(&self, transfer: &Transfer) -> std::result::Result<Outcome, Failure> {
        for name in transfer.targets.keys() {
            if !self.host.fetch(CLAIM, name).await.is_ok_and(|copy| copy.is_some_and(|copy| !is_unfilled(&copy))) {
                self.syncer.leader.transfers.forget(&transfer.id).await;
                return Err(Failure::transient("waiting for the host to confirm the claims"));
            }
        }
        Ok(Outcome::Filled)
    }

    /// Returns whether a claim has the default class of the snapshot's host, which its own host does not offer.
    fn has_foreign_default_class(&self, data: &SnapshotData, claim: &Object) -> bool {
        let Some(class) = Claim(claim).storage_class() else { return false };
        let spec = data.record.specs.get(&Source::of(CLAIM, claim).copy_name());
        let is_default = spec.is_some_and(|spec| spec.is_default_class);
        is_default && !self.syncer.storage_classes().iter().any(|offered| offered == class)
    }

    /// Lets a claim get the default class of its own host, as a move does.
    async fn replace_default_class(&self, claim: &Object) -> std::result::Result<Outcome, Failure> {
        let title = format!("{}/{}", claim.namespace(), claim.name());
        let rewritten = self.rewrite(CLAIM, claim, |claim| drop(claim.take_field("spec.storageClassName"))).await;
        if let Err(error) = rewritten {
            debug!(claim = %title, ?error, "failed to replace the StorageClass of a claim");
            return Err(Failure::transient("waiting for the platform's store"));
        }
        let progress = format!("changing claim {title} to the host's default StorageClass");
        Ok(Outcome::Reports(Filling::Progress(progress)))
    }

    /// Explains why a claim has not been created on the host.
    async fn explain_missing_copy(&self, claim: &Object) -> Failure {
        let title = format!("{}/{}", claim.namespace(), claim.name());
        if let Some(violations) = self.violations(CLAIM, claim) {
            return Failure::permanent(format!("claim {title}: {violations}"));
        }
        let wanted = if self.lacks_room(CLAIM, claim).await { "room in the quota for" } else { "the host to take" };
        Failure::transient(format!("waiting for {wanted} claim {title}; see its Events"))
    }

    /// Returns the transfer into the snapshot's claims on the host. It includes the filled ones, so that it stays the same.
    fn transfer(&self, unfilled: &Unfilled, data: &SnapshotData, wanted: &[&Candidate]) -> Transfer {
        let mut targets = BTreeMap::new();
        for claim in data.record.claims() {
            let is_own = |copy: &Object| copy.annotation(SOURCE_UID) == Some(&claim.uid) && !copy.is_terminating();
            let Some(copy) = self.host.cached(CLAIM, &claim.name).filter(is_own) else { continue };
            // A fill empties its claim, so it must not reach one that a Pod may have used.
            let is_wanted = wanted.iter().any(|candidate| candidate.claim.uid() == claim.uid);
            if is_wanted || !is_unfilled(&copy) {
                targets.insert(claim.name.clone(), objects::claim_like(self.cluster, &copy));
            }
        }
        let mut groups = data.record.groups.clone();
        for group in &mut groups {
            group.claims.retain(|claim| targets.contains_key(&claim.name));
        }
        groups.retain(|group| !group.claims.is_empty());
        Transfer {
            id: transfer_id(self.cluster),
            team: unfilled.team.clone(),
            source: data.place.clone(),
            target: Place { host: self.cluster.host.clone(), namespace: self.cluster.namespace.clone() },
            groups,
            targets,
            is_source_shared: true,
            replaces_targets: false,
        }
    }

    async fn finish_filling(&self) -> Result<()> {
        self.annotate_cluster(FILLING, None).await?;
        self.state.memory().filling = FillMemory { is_done: true, ..FillMemory::default() };
        self.syncer.wake(self.state);
        self.syncer.leader.transfers.forget(&transfer_id(self.cluster)).await;
        Ok(())
    }
}

/// Returns whether a claim has never had a volume with data. A tenant sees its volume only once that is filled.
fn may_be_filled(claim: &Object) -> bool {
    !claim.is_terminating() && Claim(claim).volume_name().is_empty() && !has_left_a_volume(claim)
}

/// Returns whether a claim is the snapshot's own. A copy keeps the UIDs, and no tenant can choose one.
fn has_data_for(data: &SnapshotData, claim: &Object) -> bool {
    data.record.claims().any(|recorded| recorded.uid == claim.uid())
}
