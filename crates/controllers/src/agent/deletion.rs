//! Removes the control planes of a deleted Shoot, and then its record.

use allotment_api::catalog::Shoot;
use allotment_api::reasons::AgentReason;
use allotment_core::agent::{Outcome, Record, Site};
use allotment_core::dependents::Item;
use allotment_core::metadata::is_forced;
use allotment_framework::{ObjectKey, emit, new_event, with_timeout};
use kube::Resource;

use super::records::StoredRecord;
use super::shoots::{Applied, ShootController};
use crate::controlplanes::RuntimeError;

impl ShootController {
    pub(super) async fn delete(&self, key: &ObjectKey, shoot: &Shoot, stored: &StoredRecord) -> Applied {
        if let Some(message) = self.guard.blocker(&Item::Shoot(key.clone()), &shoot.metadata) {
            return Ok(Some(Outcome::Blocked(message)));
        }
        for site in stored.record.sites() {
            if is_forced(&shoot.metadata) && self.host(site).is_err() {
                self.report_leftover(key, &stored.record, site).await?;
            } else if !self.remove(key, &stored.record, site).await? {
                let machines = if self.uses_cluster_api(site) { " and the Cluster API machines" } else { "" };
                let message = format!("removing the control plane{machines} from Seed {}", site.seed);
                return Ok(Some(Outcome::Waiting { progress: 50, message }));
            }
        }
        self.delete_record(stored).await?;
        Ok(None)
    }

    /// Forgets a Shoot that disappeared without its finalizer, as after a restore with new UIDs. Its data is kept.
    pub(super) async fn abandon(&self, key: &ObjectKey, stored: &StoredRecord) -> kube::Result<()> {
        for site in stored.record.sites() {
            self.report_leftover(key, &stored.record, site).await?;
        }
        self.delete_record(stored).await
    }

    /// Removes the control plane at one site. Returns whether it is gone, or out of reach because its Seed is.
    pub(super) async fn remove(&self, key: &ObjectKey, record: &Record, site: &Site) -> Result<bool, RuntimeError> {
        if !self.cache.read().is_managed(&site.seed) {
            self.report_leftover(key, record, site).await?;
            return Ok(true);
        }
        Ok(self.host(site)?.remove(record, self.uses_cluster_api(site)).await?)
    }

    fn uses_cluster_api(&self, site: &Site) -> bool {
        self.cache.read().machines(&site.seed).is_some_and(|machines| machines.source.cluster_api.is_some())
    }

    async fn report_leftover(&self, shoot: &ObjectKey, record: &Record, site: &Site) -> kube::Result<()> {
        let message = format!("Shoot {shoot} left NestedControlPlane {} behind; delete it on the Seed", record.key());
        tracing::warn!(seed = site.seed, "{message}");
        let seed = self.cache.read().seeds.get(&ObjectKey::cluster_wide(&site.seed)).map(|seed| seed.object_ref(&()));
        let Some(seed) = seed else { return Ok(()) };
        let event = new_event(self.env.now(), seed, "Warning", AgentReason::ControlPlaneLeftBehind, &message);
        with_timeout(emit(&self.client, &event)).await
    }
}
