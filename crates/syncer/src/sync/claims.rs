//! Copies a claim to the host, and shows the tenant the volume that the host has bound to it.
//!
//! A finalizer lets the syncer see each deletion. A bound copy whose source is simply missing, as after a restore, keeps
//! its volume and gets a new source.

use allotment_controllers::framework::Next;
use allotment_machinery::json;
use allotment_machinery::json::Value;
use allotment_workloads::{Fields as _, Kind, Object, finalizers};

use super::{REJECTION_RETRY_INTERVAL, Result, Scope};
use crate::names::{SOURCE_UID, Source};
use crate::translate::mirror;
use crate::translate::namespace::GUARD;
use crate::translate::objects;

const CLAIM: Kind = Kind::PersistentVolumeClaim;
const FINALIZER: &str = "virtual.allotment.dev/host-claim";
const SIZE: &str = "spec.resources.requests.storage";

impl Scope<'_> {
    pub(super) async fn sync_claim(&self, source: &Source) -> Result<Next> {
        let (claim, name) = (self.read(source).await?, source.host_name());
        let is_own = |copy: &Object| copy.annotation(SOURCE_UID) == claim.as_ref().map(Object::uid);
        let mut copy = self.host.cached(CLAIM, &name);
        let is_doubtful = match &copy {
            Some(copy) => !is_own(copy),
            None => claim.as_ref().is_some_and(|claim| is_bound(claim) || claim.is_terminating()),
        };
        if is_doubtful {
            copy = self.host.fetch(CLAIM, &name).await?;
        }
        let stale = copy.take_if(|copy| !is_own(copy));
        match (&stale, &claim) {
            (None, _) => {}
            (Some(stale), _) if !is_bound(stale) || stale.is_terminating() => self.host.delete(CLAIM, stale).await?,
            (Some(stale), None) => return self.recover(source, stale).await,
            (Some(stale), Some(claim)) if !is_bound(claim) && !claim.is_terminating() => {
                self.set_finalizer(claim, finalizers::add).await?;
                let mut adopted = stale.to_value();
                adopted.set_entry("metadata.annotations", SOURCE_UID, claim.uid());
                return Ok(self.host.update(CLAIM, "", adopted).await.map(|_| Next::Change)?);
            }
            (Some(_), Some(_)) => {}
        }
        for volume in self.list(Kind::PersistentVolume, None).await? {
            let user = volume.field("spec.claimRef");
            if (user.text("namespace"), user.text("name")) == (&source.namespace, &source.name)
                && claim.as_ref().is_none_or(|claim| claim.uid() != user.text("uid"))
            {
                self.tenant.delete(Kind::PersistentVolume, &volume, None).await?;
            }
        }
        let Some(claim) = claim else { return Ok(Next::Change) };
        if claim.is_terminating() {
            // The host keeps its claim for as long as a Pod uses it.
            if let Some(copy) = &copy {
                self.host.delete(CLAIM, copy).await?;
            }
            return self.set_finalizer(&claim, finalizers::remove).await.map(|_| Next::Change);
        }
        let claim = self.set_finalizer(&claim, finalizers::add).await?;
        let result = match copy {
            Some(copy) => self.follow_claim(&claim, &copy).await,
            None if is_bound(&claim) => return self.report_lost(&claim).await,
            None if stale.is_some() => return Ok(Next::Change),
            None => match self.violations(CLAIM, &claim) {
                Some(violations) => return Ok(self.report_rejection(source, &claim, &violations).await),
                None => {
                    // Register first, so that a change during this attempt causes another.
                    self.state.memory().waiting.insert(source.clone());
                    self.with_backoff(source, &claim, self.create_claim(&claim)).await
                }
            },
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

    /// Creates a source for a bound copy. The next reconcile connects the two.
    async fn recover(&self, source: &Source, copy: &Object) -> Result<Next> {
        if self.read(&Source::new(Kind::Namespace, "", &source.namespace)).await?.is_none() {
            self.tenant.create(Kind::Namespace, json!({"metadata": {"name": (source.namespace.as_str())}})).await?;
        }
        let claim = self.tenant.create(CLAIM, objects::source_claim(source, copy)).await?;
        let message = "the host has a volume for this claim, which the cluster's data lacked, for example after a \
                       restore; delete the claim if you do not need the volume";
        self.warn(CLAIM, &claim, "ClaimRecovered", message).await;
        Ok(Next::Change)
    }

    async fn create_claim(&self, claim: &Object) -> Result<Next> {
        self.prepare().await?;
        // The host enforces a quota only once it has a status.
        if self.host.cached(Kind::ResourceQuota, GUARD).is_none_or(|quota| !quota.has("status.used")) {
            return Ok(Next::After(REJECTION_RETRY_INTERVAL));
        }
        let default = self.storage_classes().into_iter().next().unwrap_or_default();
        let class = claim.field("spec.storageClassName").as_str().unwrap_or(&default);
        self.host.create(CLAIM, objects::claim(self.cluster, claim, class)).await?;
        Ok(Next::Change)
    }

    async fn follow_claim(&self, claim: &Object, copy: &Object) -> Result<Next> {
        let mut claim = claim.clone();
        if copy.text("status.phase") == "Bound" {
            let class = self.syncer.cache.get(Kind::StorageClass, "", copy.text("spec.storageClassName"));
            let policy = class.as_ref().map_or("Retain", |class| class.text("reclaimPolicy"));
            self.mirror(Kind::PersistentVolume, mirror::volume(&claim, copy, policy)).await?;
            if !is_bound(&claim) {
                let mut bound = claim.to_value();
                bound.set("spec.volumeName", copy.text("spec.volumeName"));
                bound.set_entry("metadata.annotations", "pv.kubernetes.io/bind-completed", "yes");
                claim = self.tenant.update(CLAIM, "", bound).await?;
            }
        }
        self.tenant.set_status(CLAIM, &claim, copy.field("status").clone()).await?;
        if claim.field(SIZE) != copy.field(SIZE) {
            let mut resized = copy.to_value();
            resized.set(SIZE, claim.field(SIZE).clone());
            let attempt = async { Ok(self.host.update(CLAIM, "", resized).await?) };
            self.with_backoff(&Source::of(CLAIM, &claim), &claim, attempt).await?;
        }
        Ok(Next::Change)
    }

    /// A new claim on the host would present an empty volume as the tenant's data.
    async fn report_lost(&self, claim: &Object) -> Result<Next> {
        let mut status = claim.field("status").clone();
        status.set("phase", "Lost");
        self.tenant.set_status(CLAIM, claim, status).await?;
        let message = "the claim was deleted on the host, with its volume; delete this claim and create it again";
        self.warn(CLAIM, claim, "ClaimLost", message).await;
        Ok(Next::Change)
    }
}

fn is_bound(claim: &Object) -> bool {
    !claim.text("spec.volumeName").is_empty()
}
