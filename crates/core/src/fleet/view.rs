//! The view model of rollouts. It needs only the Clusters, which requesters can read in their own namespaces.

use std::collections::BTreeMap;

use allotment_api::reasons::{ConditionType, FleetReason};
use allotment_api::requests::{Cluster, ClusterReleaseStatus};
use serde::Serialize;

use super::record::is_live;
use crate::conditions::find;
use crate::requests::{is_spare, live_tenants};

/// The rollout of one fleet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FleetView {
    /// The ClusterProvider's name.
    pub provider: String,
    /// The ProviderConfig's name.
    pub provider_config: String,
    /// The payload's version, if the payload is usable.
    pub desired_version: Option<String>,
    /// The summary of the Clusters' states.
    pub state: RolloutState,
    /// The number of Clusters that run the desired release.
    pub up_to_date: usize,
    /// The Clusters.
    pub clusters: Vec<ClusterView>,
}

/// The state of a rollout, in order of increasing urgency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum RolloutState {
    /// Every Cluster runs the desired release.
    Complete,
    /// The remaining Clusters are skipped or have another release profile.
    Partial,
    /// Clusters are getting the release or waiting for it.
    Progressing,
    /// The payload is not usable, or the release failed on a Cluster.
    Stopped,
}

/// One Cluster of a fleet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ClusterView {
    /// The Cluster's namespace.
    pub namespace: String,
    /// The Cluster's name.
    pub name: String,
    /// Whether the Cluster is a spare.
    pub spare: bool,
    /// The number of requests that use the Cluster.
    pub tenants: usize,
    /// The versions and the release profile.
    #[serde(flatten)]
    pub release: ClusterReleaseStatus,
    /// The reason of the `ReleaseApplied` condition.
    pub reason: String,
    /// The message of that condition.
    pub message: String,
}

/// Groups the Clusters that report a release by fleet.
pub fn fleet_views<'a>(clusters: impl IntoIterator<Item = &'a Cluster>) -> Vec<FleetView> {
    let mut fleets: BTreeMap<(String, String), Vec<ClusterView>> = BTreeMap::new();
    for cluster in clusters {
        if let Some(view) = ClusterView::of(cluster) {
            let key = (cluster.spec.cluster_provider_ref.name.clone(), view.release.provider_config.clone());
            fleets.entry(key).or_default().push(view);
        }
    }
    let view = |((provider, provider_config), clusters): (_, Vec<ClusterView>)| FleetView {
        provider,
        provider_config,
        desired_version: clusters.iter().find_map(|cluster| cluster.release.desired_version.clone()),
        state: clusters.iter().map(ClusterView::state).max().unwrap_or(RolloutState::Complete),
        up_to_date: clusters.iter().filter(|cluster| cluster.state() == RolloutState::Complete).count(),
        clusters,
    };
    fleets.into_iter().map(view).collect()
}

impl ClusterView {
    fn of(cluster: &Cluster) -> Option<Self> {
        let status = cluster.status.as_ref().filter(|_| is_live(cluster))?;
        let condition = find(&status.conditions, ConditionType::ReleaseApplied)?;
        Some(ClusterView {
            namespace: cluster.metadata.namespace.clone()?,
            name: cluster.metadata.name.clone()?,
            spare: is_spare(cluster),
            tenants: live_tenants(cluster),
            release: status.release.clone()?,
            reason: condition.reason.clone(),
            message: condition.message.clone(),
        })
    }

    fn state(&self) -> RolloutState {
        match FleetReason::from_text(&self.reason) {
            Some(FleetReason::UpToDate) => RolloutState::Complete,
            Some(FleetReason::Skipped | FleetReason::ProfileMismatch) => RolloutState::Partial,
            Some(FleetReason::ReleaseFailed | FleetReason::RolloutStopped | FleetReason::PayloadNotUsable) => {
                RolloutState::Stopped
            }
            Some(_) | None => RolloutState::Progressing,
        }
    }
}
