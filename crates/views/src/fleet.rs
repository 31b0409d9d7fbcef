//! The rollout of a fleet.

use allotment_api::names::SKIP_ROLLOUT;
use allotment_core::fleet::{ClusterView, FleetView, RolloutState};
use allotment_machinery::printable;

use crate::format;

/// Describes how far a rollout has come.
pub fn rollout_progress(fleet: &FleetView) -> String {
    match &fleet.desired_version {
        Some(version) => format!("{} of {} up to date with {version}", fleet.up_to_date, fleet.clusters.len()),
        None => "the payload is not usable".to_owned(),
    }
}

/// Describes how to continue a rollout that has stopped.
pub fn rollout_hint(fleet: &FleetView) -> Option<String> {
    (fleet.state == RolloutState::Stopped).then(|| {
        format!(
            "to continue, correct the ProviderConfig's spec.release, repair the failed cluster, or annotate its \
             Cluster with {SKIP_ROLLOUT}=true"
        )
    })
}

/// Formats a fleet as a summary line and a table.
pub fn as_text(fleet: &FleetView) -> String {
    let FleetView { provider, provider_config, state, clusters, .. } = fleet;
    let summary = format!("Fleet {provider}/{provider_config}: {state:?}, {}", rollout_progress(fleet));
    let rows: Vec<_> = clusters.iter().map(row).collect();
    let table = format::table(&["CLUSTER", "TENANTS", "VERSION", "PROFILE", "STATE", "MESSAGE"], &rows);
    format!("{}\n{}", printable::sanitize(&summary), table.trim_end())
}

fn row(cluster: &ClusterView) -> Vec<String> {
    vec![
        format!("{}/{}", cluster.namespace, cluster.name),
        if cluster.spare { "spare".to_owned() } else { cluster.tenants.to_string() },
        cluster.release.version.as_deref().unwrap_or("-").to_owned(),
        cluster.release.cluster_profile.as_deref().unwrap_or("-").to_owned(),
        cluster.reason.clone(),
        cluster.message.clone(),
    ]
}
