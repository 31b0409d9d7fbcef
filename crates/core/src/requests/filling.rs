//! The state of a copy whose claims do not have the snapshot's data yet (docs/adr/volumes.md#copies).
//!
//! A Cluster has this state from its creation, and loses it once. Its Pods wait until then.

use allotment_api::catalog::Amount;
use allotment_api::requests::{Cluster, SnapshotContent};
use allotment_api::state::{self, DamagedState};
use allotment_api::tenancy::TeamQuota;
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::copies::copied_snapshot;
use super::index::RequestIndex;
use crate::metadata::annotation;
use crate::write::ObjectKey;

/// Annotation on a Cluster: its [`Filling`].
pub const FILLING: &str = "virtual.allotment.dev/filling";

/// The time after its creation for which a copy keeps data that its snapshot no longer needs.
const KEEP_TIMEOUT_SECS: i64 = 3600;
/// The additional time for each GiB that the data reserves, so that a large transfer can finish.
const KEEP_SECS_PER_GIB: i64 = 60;
/// The time after its Grant for which a copy can be missing in its team's reported usage. Reports are seconds apart.
const REPORT_DELAY_SECS: i64 = 30;
const GIB: i64 = 1 << 30;

/// How far the claims of a copy are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Filling {
    /// The text is like `120 MiB of 500 MiB`, or says what the transfer waits for.
    Progress(String),
    /// The last attempt has failed, for this cause.
    Failure(String),
}

impl Filling {
    /// Returns the state with which a copy of this content starts.
    pub fn initial(content: &SnapshotContent) -> Option<Self> {
        let has_data = content.volumes.as_ref().is_some_and(|volumes| volumes.claims > 0);
        has_data.then(|| Filling::Progress("waiting for the transfer to start".to_owned()))
    }

    pub fn of(cluster: &Cluster) -> Result<Option<Self>, DamagedState> {
        state::read(&cluster.metadata, FILLING)
    }

    /// Returns whether a Cluster's claims may lack the snapshot's data. A damaged state counts, too.
    pub fn is_unfinished(cluster: &Cluster) -> bool {
        annotation(&cluster.metadata, FILLING).is_some()
    }

    /// Returns whether the deletion of a snapshot's data must wait for this copy of it.
    ///
    /// The wait is limited, because the data uses the quota of the snapshot's team, and a copy can be stuck for ever.
    pub fn keeps_data(cluster: &Cluster, reserved_bytes: i64, now: Timestamp) -> bool {
        let Some(created) = &cluster.metadata.creation_timestamp else { return false };
        let age_secs = now.as_second() - created.0.as_second();
        let timeout_secs = KEEP_TIMEOUT_SECS + reserved_bytes / GIB * KEEP_SECS_PER_GIB;
        Filling::is_unfinished(cluster) && age_secs < timeout_secs
    }

    /// Returns the value of the annotation.
    pub fn encode(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

impl RequestIndex {
    /// Returns whether the quota of a namespace's team has room for the volumes of a copy of this data.
    pub(super) fn has_room_for_copy(&self, data_id: &str, namespace: &str, now: Timestamp) -> bool {
        let storage = |quota: &TeamQuota| Some(Amount::quantity(quota.resources.storage.as_ref()?)?.units());
        let Some(team) = self.team_in(namespace) else { return true };
        let Some(limit) = team.project.spec.quota.as_ref().and_then(storage) else { return true };
        let Some(data) = self.snapshot_data(data_id) else { return true };
        let reported = team
            .project
            .status
            .as_ref()
            .and_then(|status| status.usage.clone())
            .as_ref()
            .and_then(storage)
            .unwrap_or(0);
        // A recent copy can count twice. The request then gets a new copy, whose claims pass the exact check.
        let used = reported.saturating_add(self.storage_of_recent_copies(namespace, now));
        used.saturating_add(data.reserved_bytes) <= limit
    }

    /// Returns the bytes of the copies that a namespace has got so recently that its reported usage can lack them.
    fn storage_of_recent_copies(&self, namespace: &str, now: Timestamp) -> i64 {
        let from_first = self.request_keys.range(ObjectKey::new(namespace, "")..);
        let mut bytes: i64 = 0;
        for key in from_first.take_while(|key| key.namespace == namespace) {
            // A request has its Cluster before it has a Grant.
            let granted_at = self.grants.get(key).and_then(|grant| grant.metadata.creation_timestamp.as_ref());
            if granted_at.is_some_and(|time| now.as_second() - time.0.as_second() > REPORT_DELAY_SECS) {
                continue;
            }
            let Some(cluster) = self.request(key).and_then(|request| self.cluster_of_tenant(request)) else { continue };
            if let Some(data) = copied_snapshot(cluster).and_then(|id| self.snapshot_data(id)) {
                bytes = bytes.saturating_add(data.reserved_bytes);
            }
        }
        bytes
    }
}
