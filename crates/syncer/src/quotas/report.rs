//! Reports what each team uses, in the status of its Project.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use allotment_api::catalog::Amount;
use allotment_api::tenancy::{Project, Quota, TeamQuota};
use allotment_core::requests::RequestIndex;
use allotment_store::StoreError;
use allotment_workloads::Kind;
use kube::api::{Patch, PatchParams};
use kube::{Client, ResourceExt as _};
use tracing::debug;

use super::snapshots::storage;
use crate::replica::VirtualClusters;
use crate::replica::ledger::Account;
use crate::usage::Amounts;

const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// A team whose status may need a change.
struct Team {
    name: String,
    reported: Option<TeamQuota>,
    has_quota: bool,
    requests: usize,
    accounts: Vec<Account>,
    snapshots: Amounts,
}

impl VirtualClusters {
    /// Keeps `status.usage` of all Projects current. Never returns.
    pub(crate) async fn report_team_usage(self: Arc<Self>, platform: Client) {
        let projects = kube::Api::<Project>::all(platform);
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            for team in self.read(|index| Some(self.observe_teams(index))).unwrap_or_default() {
                let Ok(usage) = self.usage_of(&team).await else { continue };
                if usage == team.reported {
                    continue;
                }
                let patch = Patch::Merge(serde_json::json!({"status": {"usage": usage}}));
                if let Err(error) = projects.patch_status(&team.name, &PatchParams::default(), &patch).await {
                    debug!(project = team.name, %error, "failed to report the usage of a team, retrying");
                }
            }
        }
    }

    fn observe_teams(&self, index: &RequestIndex) -> Vec<Team> {
        let mut by_namespace = BTreeMap::<&str, Vec<Account>>::new();
        for (key, cluster, namespace) in index.virtual_clusters() {
            if index.team_in(namespace).is_some() {
                by_namespace.entry(namespace).or_default().extend(self.account_of(index, key, cluster));
            }
        }
        let mut teams = Vec::new();
        for team in index.teams() {
            let namespace = team.project.namespace_name();
            let accounts = by_namespace.remove(namespace.as_str()).unwrap_or_default();
            let reported = team.project.status.as_ref().and_then(|status| status.usage.clone());
            let has_quota = team.project.spec.quota.is_some();
            let snapshots = storage(index.snapshot_storage(&namespace));
            if has_quota || reported.is_some() || !accounts.is_empty() || !snapshots.is_zero() {
                let requests = index.count_requests(&namespace);
                teams.push(Team { name: team.project.name_any(), reported, has_quota, requests, accounts, snapshots });
            }
        }
        teams
    }

    async fn usage_of(&self, team: &Team) -> Result<Option<TeamQuota>, StoreError> {
        let revision = self.sources.0.revision().await?;
        let pods = self.sum(&team.accounts, Kind::Pod, revision).await?;
        let claims = self.sum(&team.accounts, Kind::PersistentVolumeClaim, revision).await?;
        let used = pods.plus(&claims).plus(&team.snapshots);
        if !team.has_quota && used.is_zero() {
            return Ok(None);
        }
        let resources = Quota {
            pods: Some(Amount::new(used.pods.to_string())),
            cpu: Some(Amount::new(used.cpu.to_string())),
            memory: Some(Amount::new(used.memory.to_string())),
            storage: Some(Amount::new(used.storage.to_string())),
        };
        let clusters = Amount::new(team.requests.to_string());
        Ok(Some(TeamQuota::new(Some(clusters), resources)))
    }
}
