//! Checks the storage that the data of a snapshot reserves on a host.

use allotment_api::requests::ClusterSnapshot;
use allotment_apiserver::server::AdmissionGuard;
use allotment_core::snapshots::volumes::DataIndex;
use allotment_machinery::quantity::Quantity;
use allotment_store::StoreError;
use allotment_volumes::Failure;
use allotment_workloads::Kind;
use kube::ResourceExt as _;

use super::Limit;
use crate::budget::{Budget, Excess};
use crate::replica::VirtualClusters;
use crate::settings::{Settings, quantity};
use crate::usage::Amounts;

/// Returns an amount of storage, with a binary unit if it has one.
pub(super) fn storage(bytes: i64) -> Amounts {
    let in_kib = if bytes != 0 && bytes % 1024 == 0 { quantity(&format!("{}Ki", bytes / 1024)) } else { None };
    Amounts { storage: in_kib.unwrap_or(Quantity::from_units(bytes)), ..Amounts::default() }
}

impl VirtualClusters {
    /// Checks that a version of a snapshot may grow by `growth` to `bytes`. Returns the lock of the team's quota.
    pub(crate) async fn check_snapshot_storage(
        &self,
        snapshot: &ClusterSnapshot,
        host: &Settings,
        bytes: i64,
        growth: i64,
    ) -> Result<AdmissionGuard, Failure> {
        let unknown = || Failure::transient("waiting to check the storage quota");
        if !self.knows_quotas() {
            return Err(unknown());
        }
        let namespace = snapshot.namespace().unwrap_or_default();
        let lock = self.lock_namespace(&namespace).await.map_err(|_| unknown())?;
        let team = self.read(|state| self.team_limit(state, &namespace));
        let excess = match team.filter(|limit| limit.hard.storage.is_some()) {
            Some(limit) => self.exceeds_team(&limit, growth).await.map_err(|_| unknown())?,
            None if growth > 0 => self.exceeds_host(snapshot, host, bytes),
            None => None,
        };
        let Some(excess) = excess else { return Ok(lock) };
        Err(Failure::permanent(format!(
            "the snapshot's data needs as much storage as its claims request: {excess}; delete claims or snapshots, or \
             {}",
            host.audience().ask("raise the quota")
        )))
    }

    async fn exceeds_team(&self, limit: &Limit, growth: i64) -> Result<Option<Excess>, StoreError> {
        let revision = self.sources.0.revision().await?;
        let claims = self.sum_for(limit, Kind::PersistentVolumeClaim, revision).await?;
        let budget = Budget { subject: &limit.subject, hard: &limit.hard, used: claims.plus(&limit.snapshots) };
        Ok(budget.find_excess(&storage(growth)))
    }

    /// Without a team's quota, the snapshots of a namespace can together reserve as much as one cluster on the host.
    fn exceeds_host(&self, snapshot: &ClusterSnapshot, host: &Settings, bytes: i64) -> Option<Excess> {
        let hard = quantity(host.quota.get("requests.storage")?.as_str()?)?;
        let namespace = snapshot.namespace().unwrap_or_default();
        let all = self.read(|state| Some(state.snapshot_storage(&namespace)))?;
        // A replacement frees the earlier version, so a snapshot that fits can always be replaced.
        let own: i64 = DataIndex::known(snapshot).versions.values().map(|entry| entry.reserved_bytes).sum();
        let others = storage(all.saturating_sub(own).max(0));
        let subject = format!("the snapshots of namespace {namespace}");
        Excess::find(&subject, "storage", storage(bytes).storage, others.storage, hard)
    }
}
