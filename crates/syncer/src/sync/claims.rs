//! Copies a claim to the host, and shows the tenant the volume that the host has bound to it.

use allotment_controllers::framework::Next;
use allotment_workloads::{Fields as _, Kind, Object};

use super::{REJECTION_RETRY_INTERVAL, Result, Scope};
use crate::names::{SOURCE_UID, Source};
use crate::translate::mirror;
use crate::translate::namespace::GUARD;
use crate::translate::objects;

const CLAIM: Kind = Kind::PersistentVolumeClaim;
const SIZE: &str = "spec.resources.requests.storage";

impl Scope<'_> {
    pub(super) async fn sync_claim(&self, source: &Source) -> Result<Next> {
        let (claim, name) = (self.read(source).await?, source.host_name());
        let mut copy = self.host.cached(CLAIM, &name);
        if copy.is_none() && claim.as_ref().is_some_and(is_bound) {
            copy = self.host.fetch(CLAIM, &name).await?;
        }
        let stale = copy.take_if(|copy| copy.annotation(SOURCE_UID) != claim.as_ref().map(Object::uid));
        if let Some(stale) = &stale {
            self.host.delete(CLAIM, stale).await?;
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
        let result = match copy {
            Some(copy) => self.follow_claim(&claim, &copy).await,
            None if is_bound(&claim) => return self.report_lost(&claim).await,
            None if stale.is_some() || claim.is_terminating() => return Ok(Next::Change),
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
