//! Copies a claim to the host, and shows the tenant the volume that the host has bound to it.
//!
//! A finalizer lets the syncer see each deletion, and postpone it while a Pod holds the claim.
//!
//! A bound copy whose source is simply missing, as after a restore, keeps its volume and gets a new source. If restored
//! state may have caused a deletion, the copy stays for [`RETENTION`], and a new claim with the same name adopts it
//! (docs/adr/backups-and-snapshots.md#restored-decisions).

use allotment_controllers::instance::read_instance;
use allotment_core::requests::RETENTION;
use allotment_fields::Fields as _;
use allotment_framework::Next;
use allotment_machinery::json::Value;
use allotment_machinery::{json, time};
use allotment_volumes::is_unfilled;
use allotment_workloads::{Kind, Object, finalizers};
use jiff::Timestamp;
use tracing::warn;

use super::gate::Refusal;
use super::{REJECTION_RETRY_INTERVAL, Result, Scope};
use crate::names::{DELETE_AFTER, SOURCE_UID, Source};
use crate::settings::quantity;
use crate::translate::claim_deletion::{FINALIZER, is_released};
use crate::translate::mirror;
use crate::translate::namespace::GUARD;
use crate::translate::objects;
use crate::translate::room;
use crate::translate::volume_history::Left;
use crate::views::Claim;

const CLAIM: Kind = Kind::PersistentVolumeClaim;
/// Annotation on a copy: when a claim took it back from its retention. Until the next restore, it is not kept again.
const RECLAIMED_AT: &str = "virtual.allotment.dev/reclaimed-at";
const SIZE: &str = "spec.resources.requests.storage";

impl Scope<'_> {
    pub(super) async fn sync_claim(&self, source: &Source) -> Result<Next> {
        self.follow_filling();
        let name = source.copy_name();
        let mut copy = self.host.cached(CLAIM, &name);
        if copy.as_ref().is_some_and(|copy| self.is_overrun(copy)) {
            self.stop_overrun(source).await?;
        }
        let claim = self.read(source).await?;
        let is_own = |copy: &Object| copy.annotation(SOURCE_UID) == claim.as_ref().map(Object::uid);
        let is_doubtful = match &copy {
            // The cache can lack the volume that the deletion would erase.
            _ if claim.as_ref().is_some_and(Object::is_terminating) => true,
            Some(copy) => !is_own(copy),
            None => claim.as_ref().is_some_and(is_bound),
        };
        if is_doubtful {
            copy = self.host.fetch(CLAIM, &name).await?;
        }

        // A claim that a Pod holds is synced like any other, because that Pod can still stop, move and start.
        let mut is_ending = false;
        if let Some(claim) = claim.as_ref().filter(|claim| claim.is_terminating()) {
            let usable = copy.as_ref().filter(|copy| is_own(copy) || can_adopt(claim, copy));
            is_ending = !self.postpone_deletion(claim, usable).await?;

            // A claim from release 0.5 can lack the finalizer. Only a write to the store can give a terminating object one.
            if !is_ending && is_released(claim) {
                self.rewrite(CLAIM, claim, |claim| finalizers::add(claim, FINALIZER)).await?;
                return Ok(Next::Change);
            }
        }

        if let Some((claim, copy)) = claim.as_ref().zip(copy.as_ref())
            && !is_ending
            && can_adopt(claim, copy)
        {
            return self.adopt(claim, copy).await;
        }

        let stale = copy.take_if(|copy| !is_own(copy));
        let mut next = Next::Change;
        if let Some(stale) = &stale {
            match self.syncer.retention_end(time_in(stale, DELETE_AFTER)).await? {
                _ if !is_bound(stale) || stale.is_terminating() => self.host.delete(CLAIM, stale).await?,
                Some(end) if end <= self.now() => self.host.delete(CLAIM, stale).await?,
                Some(end) => next = Next::After(self.syncer.leader.env.until(end)),
                None if claim.is_none() => return self.recover(source, stale).await,
                None => {}
            }
        }
        for volume in self.list(Kind::PersistentVolume, None).await? {
            let user = volume.field("spec.claimRef");
            let has_replaced = |claim: &Object| is_bound(claim) && Claim(claim).volume_name() != volume.name();
            let is_stale = claim.as_ref().is_none_or(|claim| claim.uid() != user.text("uid") || has_replaced(claim));
            if is_stale && (user.text("namespace"), user.text("name")) == (&source.namespace, &source.name) {
                self.tenant.delete(Kind::PersistentVolume, &volume, None).await?;
            }
        }
        let Some(claim) = claim else { return Ok(next) };
        if is_ending {
            if let Some(copy) = &copy {
                self.release_volume(&claim, copy).await?;
            }
            return self.set_finalizer(&claim, finalizers::remove).await.map(|_| Next::Change);
        }
        let claim = self.set_finalizer(&claim, finalizers::add).await?;
        let result = match copy {
            Some(copy) if is_unfilled(&copy) && Claim(&claim).phase() == "Bound" => {
                self.end_filling(&claim, &copy).await
            }
            // The tenant sees nothing of a volume until it is filled.
            Some(copy) if is_unfilled(&copy) => Ok(Next::Change),
            Some(copy) => self.follow_claim(&claim, &copy).await,
            None if is_bound(&claim) => return self.report_lost(&claim, stale.as_ref()).await,
            None if stale.is_some() => return Ok(Next::Change),
            None if !room::counts_against_quota(CLAIM, &claim) => return self.request_room(CLAIM, &claim).await,
            None => {
                // Register first, so that a change during this attempt causes another.
                self.state.memory().waiting.insert(source.clone());
                match self.check_before_host(CLAIM, &claim).await? {
                    Some(Refusal::Waits(cause)) => return Ok(self.report_rejection(source, &claim, &cause).await),
                    Some(Refusal::Pending) => return Ok(Next::After(REJECTION_RETRY_INTERVAL)),
                    None => self.with_backoff(source, &claim, self.create_claim(&claim)).await,
                }
            }
        };
        match result {
            Ok(next) => Ok(next),
            Err(error) => {
                let message = self.rejection(error, &source.namespace, std::slice::from_ref(source))?;
                Ok(self.report_rejection(source, &claim, &message).await)
            }
        }
    }

    async fn set_finalizer(&self, claim: &Object, edit: fn(&mut Value, &str)) -> Result<Object> {
        let mut updated = claim.to_value();
        edit(&mut updated, FINALIZER);
        if updated.list("metadata.finalizers") == claim.list("metadata.finalizers") {
            return Ok(claim.clone());
        }
        Ok(self.tenant.update(CLAIM, "", updated).await?)
    }

    /// Makes `claim` the source of a copy. The copy's change causes the next reconcile.
    async fn adopt(&self, claim: &Object, copy: &Object) -> Result<Next> {
        self.set_finalizer(claim, finalizers::add).await?;
        let mut adopted = copy.to_value();
        adopted.set_entry("metadata.annotations", SOURCE_UID, claim.uid());
        let was_kept =
            adopted.field_mut("metadata.annotations").as_object_mut().and_then(|map| map.remove(DELETE_AFTER));
        // A bound claim has come back with a backup, which confirms nothing.
        if was_kept.is_some() && !is_bound(claim) {
            adopted.set_entry("metadata.annotations", RECLAIMED_AT, time::format(self.now()));
            let message = "the claim gets the volume that was kept after a restore; for an empty one, delete the claim \
                           and create it again";
            self.warn(CLAIM, claim, "ClaimRecovered", message).await;
        }
        Ok(self.host.update(CLAIM, "", adopted).await.map(|_| Next::Change)?)
    }

    /// Deletes the copy of a terminating claim, or starts its retention.
    async fn release_volume(&self, claim: &Object, copy: &Object) -> Result<()> {
        if copy.is_terminating() || time_in(copy, DELETE_AFTER).is_some() {
            return Ok(());
        }
        let instance = read_instance(&self.syncer.leader.platform).await?;
        let namespace = self.read(&Source::new(Kind::Namespace, "", claim.namespace())).await?;
        let deleted = namespace.iter().chain([claim]).filter_map(|it| it.time("metadata.deletionTimestamp")).min();
        let is_early = is_bound(copy) && deleted.is_some_and(|time| instance.predates_takeover(time, self.now()));
        let is_in_doubt = |restore| is_deletion_in_doubt(claim, namespace.as_ref(), copy, restore);
        if !is_early && !instance.restored_at.is_some_and(is_in_doubt) {
            return Ok(self.host.delete(CLAIM, copy).await?);
        }
        let mut kept = copy.to_value();
        let deadline = time::format(self.now() + RETENTION);
        kept.set_entry("metadata.annotations", DELETE_AFTER, deadline.as_str());
        self.host.update(CLAIM, "", kept).await?;
        let message = format!(
            "the host keeps the volume until {deadline}, because this deletion may predate a restore or takeover; to \
             get it back, create a claim with the same name"
        );
        warn!(cluster = %self.cluster.key, namespace = claim.namespace(), claim = claim.name(), "{message}");
        self.warn(CLAIM, claim, "VolumeKept", &message).await;
        Ok(())
    }

    /// Creates a source for a bound copy. The next reconcile connects the two.
    async fn recover(&self, source: &Source, copy: &Object) -> Result<Next> {
        if self.was_deleted_on_another_host(copy).await? {
            let mut expiring = copy.to_value();
            expiring.set_entry("metadata.annotations", DELETE_AFTER, time::format(self.now() + RETENTION));
            return Ok(self.host.update(CLAIM, "", expiring).await.map(|_| Next::Change)?);
        }
        if self.read(&Source::new(Kind::Namespace, "", &source.namespace)).await?.is_none() {
            self.tenant.create(Kind::Namespace, json!({"metadata": {"name": (source.namespace.as_str())}})).await?;
        }
        let claim = self.tenant.create(CLAIM, objects::source_claim(source, copy)).await?;
        let message = "the host has a volume for this claim, which the cluster's data lacked, for example after a \
                       restore; delete the claim if you do not need the volume";
        self.warn(CLAIM, &claim, "ClaimRecovered", message).await;
        Ok(Next::Change)
    }

    /// Returns whether a copy without a source is from an earlier stay, and no restore can explain the missing claim.
    async fn was_deleted_on_another_host(&self, copy: &Object) -> Result<bool> {
        let created = copy.time("metadata.creationTimestamp");
        Ok(Left::of(copy).is_some() && !self.syncer.predates_takeover(created).await?)
    }

    async fn create_claim(&self, claim: &Object) -> Result<Next> {
        self.prepare().await?;
        // The host enforces a quota only once it has a status.
        if self.host.cached(Kind::ResourceQuota, GUARD).is_none_or(|quota| !quota.has("status.used")) {
            return Ok(Next::After(REJECTION_RETRY_INTERVAL));
        }
        let default = self.storage_classes().into_iter().next().unwrap_or_default();
        let class = Claim(claim).storage_class().unwrap_or(&default);
        let mut copy = objects::claim(self.cluster, claim, class);
        self.attribute(&mut copy);
        self.mark_for_filling(claim, &mut copy).await?;
        self.host.create(CLAIM, copy).await?;
        Ok(Next::Change)
    }

    async fn follow_claim(&self, claim: &Object, copy: &Object) -> Result<Next> {
        if self.follow_volume_change(claim, copy).await? {
            return Ok(Next::Change);
        }
        // A restore can bring back the mark of a claim that has got its volume since.
        if !room::counts_against_quota(CLAIM, claim) {
            return self.rewrite(CLAIM, claim, |claim| room::take(CLAIM, claim)).await.map(|()| Next::Change);
        }

        // A move away and back has replaced the volume since the backup. The API server keeps the field immutable.
        let volume = Claim(copy).volume_name();
        if is_bound(claim) && is_bound(copy) && Claim(claim).volume_name() != volume {
            self.rewrite(CLAIM, claim, |claim| claim.set("spec.volumeName", volume)).await?;
            return Ok(Next::Change);
        }

        let mut claim = claim.clone();
        if Claim(copy).phase() == "Bound" {
            let class_name = Claim(copy).storage_class().unwrap_or_default();
            let class = self.syncer.cache.get(Kind::StorageClass, "", class_name);
            let policy = class.as_ref().map_or("Retain", |class| class.text("reclaimPolicy"));
            self.mirror(Kind::PersistentVolume, mirror::volume(&claim, copy, policy)).await?;
            if !is_bound(&claim) {
                let mut bound = claim.to_value();
                bound.set("spec.volumeName", Claim(copy).volume_name());
                // A move removes the old host's default class.
                if Claim(&claim).storage_class().is_none() && !class_name.is_empty() {
                    bound.set("spec.storageClassName", class_name);
                }
                bound.set_entry("metadata.annotations", "pv.kubernetes.io/bind-completed", "yes");
                claim = self.tenant.update(CLAIM, "", bound).await?;
            }
        }
        self.tenant.set_status(CLAIM, &claim, copy.field("status").clone()).await?;
        if Claim(&claim).phase() == "Lost" && Claim(copy).phase() == "Bound" {
            self.syncer.wake(self.state);
        }
        if needs_resize(&claim, copy) {
            let mut resized = copy.to_value();
            resized.set(SIZE, claim.field(SIZE).clone());
            let attempt = async { Ok(self.host.update(CLAIM, "", resized).await?) };
            self.with_backoff(&Source::of(CLAIM, &claim), &claim, attempt).await?;
        } else {
            self.ensure_attributed(CLAIM, copy).await?;
        }
        Ok(Next::Change)
    }

    /// A new claim on the host would present an empty volume as the tenant's data.
    async fn report_lost(&self, claim: &Object, other: Option<&Object>) -> Result<Next> {
        let mut status = claim.field("status").clone();
        status.set("phase", "Lost");
        self.tenant.set_status(CLAIM, claim, status).await?;
        let is_restored = self.syncer.predates_takeover(claim.time("metadata.creationTimestamp")).await?;
        let message = match other.filter(|other| is_bound(other) && !other.is_terminating()) {
            Some(_) => "the host has another volume for this name; to use it, delete this claim and create it again",
            None if is_restored => {
                "the host no longer has the volume that the platform's backup names; if `allot doctor` lists newer \
                 data of this cluster, it needs a drain to that host; otherwise, delete this claim and create it \
                 again"
            }
            None => "the claim was deleted on the host, with its volume; delete this claim and create it again",
        };
        self.warn(CLAIM, claim, "ClaimLost", message).await;
        Ok(Next::Change)
    }
}

/// A request can shrink only down to the volume's capacity, so a size that the host's admission has raised stays.
fn needs_resize(claim: &Object, copy: &Object) -> bool {
    let wanted = quantity(Claim(claim).requested_size());
    let granted = quantity(Claim(copy).requested_size());
    let capacity = Claim(copy).capacity().and_then(quantity);
    wanted > granted || (wanted < granted && capacity.is_some() && wanted >= capacity)
}

/// Returns whether a claim has a volume. One that a transfer has not filled is never adopted, recovered or kept.
fn is_bound(claim: &Object) -> bool {
    !Claim(claim).volume_name().is_empty() && !is_unfilled(claim)
}

fn time_in(copy: &Object, annotation: &str) -> Option<Timestamp> {
    copy.annotation(annotation)?.parse().ok()
}

/// Returns whether a claim can take a copy that is kept or has another source. A bound claim takes only its own volume.
fn can_adopt(claim: &Object, copy: &Object) -> bool {
    (copy.annotation(SOURCE_UID) != Some(claim.uid()) || copy.annotation(DELETE_AFTER).is_some())
        && is_bound(copy)
        && !copy.is_terminating()
        && ["", Claim(copy).volume_name()].contains(&Claim(claim).volume_name())
}

/// Returns whether the state that `restore` brought back may have caused the deletion of a claim with a volume.
fn is_deletion_in_doubt(claim: &Object, namespace: Option<&Object>, copy: &Object, restore: Timestamp) -> bool {
    let is_restored = |object: &Object, path: &str| object.time(path).is_some_and(|time| time <= restore);
    // Controllers delete an object that has an owner, for example by a StatefulSet's retention policy.
    let is_indirect = |object: &Object| !object.list("metadata.ownerReferences").is_empty();
    is_bound(copy)
        && [claim, copy].into_iter().any(|object| is_restored(object, "metadata.creationTimestamp"))
        && time_in(copy, RECLAIMED_AT).is_none_or(|time| time <= restore)
        && (is_indirect(claim) || namespace.is_some_and(|it| it.is_terminating() && is_indirect(it)))
}
