//! Tells a tenant when a claim gets other data than it has written last, and asks before it gets older data
//! (docs/adr/virtual-clusters.md#older-volumes).
//!
//! # Guarantees
//! No Pod mounts a claim until its Warning exists, because each step comes before the write that lets Pods start.

use allotment_controllers::instance::read_instance;
use allotment_fields::Fields as _;
use allotment_machinery::time;
use allotment_workloads::{Kind, Object};

use super::{Result, Scope};
use crate::translate::volume_history::{self, ACCEPT, Left};

const CLAIM: Kind = Kind::PersistentVolumeClaim;
const VOLUME_CHANGED: &str = "VolumeChanged";
const OLDER_VOLUME: &str = "OlderVolume";

impl Scope<'_> {
    /// Takes the next step of a claim whose copy is not the volume that it has used last. Returns whether it has
    /// written anything, which causes the next reconcile.
    pub(super) async fn follow_volume_change(&self, claim: &Object, copy: &Object) -> Result<bool> {
        if let Some(kept) = Left::of(copy) {
            return self.follow_kept_volume(claim, copy, kept).await;
        }
        let Some(previous) = Left::of(claim) else { return Ok(false) };
        if !volume_history::was_taken_back(copy) {
            let message = format!(
                "the claim has had a new, empty volume since {}, because its cluster has moved; the former host keeps \
                 the data that was written until {} for seven days",
                copy.text("metadata.creationTimestamp"),
                previous.date()
            );
            self.try_warn(CLAIM, claim, VOLUME_CHANGED, &message).await?;
        }
        self.rewrite(CLAIM, claim, volume_history::settle).await?;
        self.syncer.wake(self.state);
        Ok(true)
    }

    async fn follow_kept_volume(&self, claim: &Object, copy: &Object, kept: Left<'_>) -> Result<bool> {
        let date = kept.date();
        let other_date = self.date_of_other_volume(claim).await?;
        if !kept.is_accepted_by(claim) {
            let message = format!(
                "the claim's volume on this host was last used at {date}, and another host may have the data that was \
                 written until {other_date}, so no Pod mounts the claim; {}, or accept the older data with \
                 `kubectl annotate pvc {} -n {} --overwrite {ACCEPT}={date}`",
                self.settings.audience().ask("drain the cluster to that host"),
                claim.name(),
                claim.namespace()
            );
            self.warn(CLAIM, claim, OLDER_VOLUME, &message).await;
            return Ok(false);
        }
        let message = format!(
            "the claim now has the volume that was last used at {date}, instead of the one that was used until \
             {other_date}; a volume with newer data stays on its host for as long as the claim uses this one"
        );
        self.try_warn(CLAIM, claim, VOLUME_CHANGED, &message).await?;
        let mut updated = copy.to_value();
        volume_history::take_back(&mut updated, self.now());
        self.host.update(CLAIM, "", updated).await?;
        Ok(true)
    }

    /// Returns until when the cluster has used another volume: until its move, or else until the takeover.
    async fn date_of_other_volume(&self, claim: &Object) -> Result<String> {
        if let Some(previous) = Left::of(claim) {
            return Ok(previous.date().to_owned());
        }
        let instance = read_instance(&self.syncer.leader.platform).await?;
        let takeover = instance.taken_over_at.map(time::format);
        Ok(takeover.unwrap_or_else(|| "the cluster's last move".to_owned()))
    }
}
