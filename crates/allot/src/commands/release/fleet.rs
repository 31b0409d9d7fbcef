//! `allot release status --all`: shows the rollout of each fleet.

use allotment_api::names::SKIP_ROLLOUT;
use allotment_api::requests::Cluster;
use allotment_core::fleet::{ClusterView, FleetView, RolloutState, fleet_views};

use crate::cli::{ExplainFormat, Target};
use crate::client::Platform;
use crate::commands::listing::{self, ListError};
use crate::exit::Outcome;
use crate::output;

pub(super) async fn run(target: &Target, namespace: Option<&str>, format: ExplainFormat) -> Outcome {
    let platform = Platform::connect(target).await?;
    let clusters = match listing::all::<Cluster>(&platform, namespace).await {
        Err(ListError::Forbidden(_)) if namespace.is_none() => {
            output::note(&format!(
                "Showing only namespace {}, because you cannot list all Clusters.",
                platform.namespace
            ));
            listing::all::<Cluster>(&platform, Some(&platform.namespace)).await
        }
        listed => listed,
    };
    let fleets = fleet_views(&clusters.map_err(anyhow::Error::from)?);
    match format {
        ExplainFormat::Json => output::data(&output::json(&fleets)?),
        ExplainFormat::Yaml => output::data(&output::yaml(&fleets)?),
        ExplainFormat::Text if fleets.is_empty() => {
            output::note("No Cluster gets a release from its ProviderConfig. An operator can set spec.release there.");
            Ok(())
        }
        ExplainFormat::Text => {
            output::data(&fleets.iter().map(as_text).collect::<Vec<_>>().join("\n\n"))?;
            if let Some(hint) = fleets.iter().find_map(rollout_hint) {
                output::note(&format!("hint: {hint}"));
            }
            Ok(())
        }
    }
}

/// Describes how far a rollout has come.
pub(crate) fn rollout_progress(fleet: &FleetView) -> String {
    match &fleet.desired_version {
        Some(version) => format!("{} of {} up to date with {version}", fleet.up_to_date, fleet.clusters.len()),
        None => "the payload is not usable".to_owned(),
    }
}

/// Describes how to continue a rollout that has stopped.
pub(crate) fn rollout_hint(fleet: &FleetView) -> Option<String> {
    (fleet.state == RolloutState::Stopped).then(|| {
        format!(
            "to continue, correct the ProviderConfig's spec.release, repair the failed cluster, or annotate its \
             Cluster with {SKIP_ROLLOUT}=true"
        )
    })
}

/// Formats a fleet as a summary line and a table.
fn as_text(fleet: &FleetView) -> String {
    let FleetView { provider, provider_config, state, clusters, .. } = fleet;
    let summary = format!("Fleet {provider}/{provider_config}: {state:?}, {}", rollout_progress(fleet));
    let rows: Vec<_> = clusters.iter().map(row).collect();
    let table = output::table(&["CLUSTER", "TENANTS", "VERSION", "PROFILE", "STATE", "MESSAGE"], &rows);
    format!("{}\n{}", output::sanitize(&summary), table.trim_end())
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
